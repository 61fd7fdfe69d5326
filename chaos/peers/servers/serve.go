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

// request is one line of the harness.
type request struct {
	Do string `json:"do"`
}

type reply struct {
	Time  int64  `json:"time_us,omitempty"` // the wall clock of the server, in microseconds since 1970
	Error string `json:"error,omitempty"`
}

const (
	timeTimeout = 5 * time.Second  // for the reply to "time"
	bindTimeout = 10 * time.Second // for the end of a killed server with the same addresses
)

// Serve runs a server until it fails or ctx ends. It writes each event, and a reply to each request, as a line of JSON:
//
//	{"ready":true}                 the server replies to clients, so most servers of its cluster run
//	{"leader":true}                the server leads its cluster; false if another server does
//	{"do":"time"}                  a request
//	{"time_us":1767225600000000}   its reply: the wall clock as the server reads it
//	{"error":"text"}               or why the clock cannot be read or changed
func Serve(ctx context.Context, kind Kind, c Config, in io.Reader, out io.Writer) error {
	var mu sync.Mutex // held while a line is written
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
			write(carryOut(ctx, kind, c, r))
		}
	}()
	return kind.Run(ctx, c, func(e Event) { write(e) })
}

func carryOut(ctx context.Context, kind Kind, c Config, r request) reply {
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

// awaitFree waits until a server can listen on these addresses.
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
