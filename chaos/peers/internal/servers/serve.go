//go:build unix

package servers

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net"
	"sync"
	"time"

	"github.com/quorumlock/quorumlock/internal/await"
)

// A request is one line of input from the harness.
type request struct {
	Do string `json:"do"`
}

type reply struct {
	Time  int64  `json:"time_us,omitempty"` // server's wall clock, in Unix microseconds
	Error string `json:"error,omitempty"`
}

const (
	timeTimeout = 5 * time.Second  // limit for handling a "time" request
	bindTimeout = 10 * time.Second // limit for a killed server to free the same addresses
)

// Serve runs a server until it fails or ctx is done. It writes each event, and the reply to each
// request, as a line of JSON:
//
//	{"ready":true}                 the server is serving clients, so a majority of its cluster is up
//	{"leader":true}                the server is the cluster's leader; false if it is not
//	{"do":"time"}                  a request
//	{"time_us":1767225600000000}   the reply: the wall clock as seen by the server
//	{"error":"text"}               the reply if the clock cannot be read or changed
func Serve(ctx context.Context, kind Kind, c Config, in io.Reader, out io.Writer) error {
	var mu sync.Mutex // serializes writes to out
	lines := json.NewEncoder(out)
	write := func(line any) {
		mu.Lock()
		defer mu.Unlock()
		lines.Encode(line)
	}
	if c.Index >= len(c.Peers) {
		return fmt.Errorf("server %d is not among the %d peers", c.Index, len(c.Peers))
	}
	if err := awaitFree(ctx, c.Client, c.Peers[c.Index]); err != nil {
		return err
	}
	go func() {
		requests := json.NewDecoder(in)
		for r := (request{}); requests.Decode(&r) == nil; {
			write(handle(ctx, kind, c, r))
		}
	}()
	return kind.Run(ctx, c, func(e Event) { write(e) })
}

func handle(ctx context.Context, kind Kind, c Config, r request) reply {
	if r.Do != "time" {
		return reply{Error: fmt.Sprintf("unknown request %q", r.Do)}
	}
	ctx, cancel := context.WithTimeout(ctx, timeTimeout)
	defer cancel()
	now, err := kind.Time(ctx, c)
	if err != nil {
		return reply{Error: err.Error()}
	}
	return reply{Time: now.UnixMicro()}
}

// awaitFree waits until all of addrs are available to listen on.
func awaitFree(ctx context.Context, addrs ...string) (err error) {
	ctx, cancel := context.WithTimeout(ctx, bindTimeout)
	defer cancel()
	await.Until(ctx, 50*time.Millisecond, func() bool {
		for _, addr := range addrs {
			var listener net.Listener
			if listener, err = net.Listen("tcp", addr); err != nil {
				return false
			}
			listener.Close()
		}
		return true
	})
	return err
}
