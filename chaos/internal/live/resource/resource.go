// Package resource provides the shared resource that the locks under test protect. It is an
// implementation detail of the chaos harness.
//
// The resource is a single value per run, behind a [chaos.Guard] that may refuse operations.
// [Stores] creates such values in memory, in a file, in Redis or in PostgreSQL. A [Server] exposes
// a value over HTTP, and client processes access it through a [Client].
package resource

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/redlock"
)

// A Server serves a [chaos.Register] over HTTP on the loopback interface. It accepts POST /read and
// POST /write with a JSON-encoded operation, and responds with the resulting value, or with status
// 409 if the guard refuses the operation.
type Server struct {
	listener net.Listener
	http     *http.Server
}

// Serve starts serving register on a free port.
func Serve(register *chaos.Register) (*Server, error) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		return nil, fmt.Errorf("serve the resource: %w", err)
	}
	mux := http.NewServeMux()
	mux.HandleFunc("POST /read", handle(func(op operation) (chaos.Snapshot, error) {
		return register.Read(op.Caller)
	}))
	mux.HandleFunc("POST /write", handle(func(op operation) (chaos.Snapshot, error) {
		return register.Write(op.Caller, op.Base, op.Value)
	}))
	s := &Server{listener: listener, http: &http.Server{Handler: mux, ReadHeaderTimeout: 10 * time.Second}}
	go s.http.Serve(listener) // returns on Close
	return s, nil
}

// Addr returns the server's host:port.
func (s *Server) Addr() string { return s.listener.Addr().String() }

// Close shuts down the server.
func (s *Server) Close() error { return s.http.Close() }

// An operation is the body of a request.
type operation struct {
	chaos.Caller
	Base  chaos.Snapshot `json:",omitzero"` // writes only: the snapshot the client read earlier
	Value int            `json:",omitzero"` // writes only
}

func handle(apply func(operation) (chaos.Snapshot, error)) http.HandlerFunc {
	const maxBodyBytes = 4 << 10
	return func(w http.ResponseWriter, req *http.Request) {
		var op operation
		if err := json.NewDecoder(http.MaxBytesReader(w, req.Body, maxBodyBytes)).Decode(&op); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		found, err := apply(op)
		switch {
		case errors.Is(err, chaos.ErrStale):
			http.Error(w, err.Error(), http.StatusConflict)
		case err != nil:
			http.Error(w, err.Error(), http.StatusInternalServerError)
		default:
			json.NewEncoder(w).Encode(found) // ignore errors; the client may have exited
		}
	}
}

// A Client accesses a [Server] on behalf of one lock client.
type Client struct {
	URL  string // http://host:port
	Name string // name of the lock client
	Mark int64  // mark of the client's current holding; 0 unless the guard is [chaos.GuardMark]
}

// Read returns the current value. If the guard refuses, the error matches [chaos.ErrStale].
func (c Client) Read(token redlock.Token, holder string) (chaos.Snapshot, error) {
	return c.send("/read", operation{Caller: c.caller(token, holder)})
}

// Write sets the value and returns it with its new version. If the guard refuses, the error matches
// [chaos.ErrStale].
func (c Client) Write(token redlock.Token, holder string, base chaos.Snapshot, value int) (chaos.Snapshot, error) {
	return c.send("/write", operation{Caller: c.caller(token, holder), Base: base, Value: value})
}

func (c Client) caller(token redlock.Token, holder string) chaos.Caller {
	return chaos.Caller{Client: c.Name, Token: token, Holder: holder, Mark: c.Mark}
}

// send posts op to the resource. If the guard refuses it, the error matches [chaos.ErrStale].
func (c Client) send(path string, op operation) (found chaos.Snapshot, err error) {
	body, err := json.Marshal(op)
	if err != nil {
		return found, err
	}
	resp, err := http.Post(c.URL+path, "application/json", bytes.NewReader(body))
	if err != nil {
		return found, err
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusOK {
		err = json.NewDecoder(resp.Body).Decode(&found)
		return found, err
	}
	text, err := io.ReadAll(resp.Body)
	switch {
	case err != nil:
		return found, err
	case resp.StatusCode == http.StatusConflict:
		return found, fmt.Errorf("%w (%s)", chaos.ErrStale, bytes.TrimSpace(text))
	}
	return found, fmt.Errorf("the resource returned %s: %s", resp.Status, bytes.TrimSpace(text))
}
