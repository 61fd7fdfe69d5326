package simtest

import (
	"bytes"
	"context"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/testenv/goredis"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/internal/simredis"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

func TestClientTriesOnlyOneOfItsDeadConnections(t *testing.T) {
	const idle = 8
	for kind, open := range goredis.Kinds {
		t.Run(kind, func(t *testing.T) {
			inWorld(t, 1, 1, func(w *world) {
				wall := &firewall{link: w.masters[0].NewLink(time.Millisecond)}
				options := wall.link.Options()
				options.Dialer = wall.dial
				master := open(*options)
				defer transport.Unwrap(master).Close()
				client, err := redlock.New([]redis.UniversalClient{master}, redlock.WithClock(clock.Runtime()))
				must(w, err)
				defer client.Close()
				_, err = client.Acquire(w.Context(), "before")
				must(w, err)
				var users sync.WaitGroup
				for range idle {
					users.Go(func() { transport.Unwrap(master).Get(w.Context(), "key") })
				}
				users.Wait()
				if n := wall.dials.Load(); n < idle {
					w.Fatalf("the client has %d connections, want at least %d", n, idle)
				}

				wall.dropAll()
				_, err = client.Acquire(w.Context(), "after")
				must(w, err)
				if n := wall.lost.Load(); n != 1 {
					w.Errorf("%d batches were sent on dead connections, want 1", n)
				}
			})
		})
	}
}

// A firewall counts the batches that a client sends on connections that were dropped.
type firewall struct {
	link                 *simredis.Link
	dials, dropped, lost atomic.Int32
}

func (f *firewall) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := f.link.Dial(ctx, network, addr)
	return watchedConn{conn, f, f.dials.Add(1)}, err
}

func (f *firewall) dropAll() {
	f.dropped.Store(f.dials.Load())
	f.link.Drop()
}

type watchedConn struct {
	net.Conn
	firewall *firewall
	number   int32
}

func (c watchedConn) Write(p []byte) (int, error) {
	if c.number <= c.firewall.dropped.Load() && bytes.Contains(p, []byte("eval")) {
		c.firewall.lost.Add(1)
	}
	return c.Conn.Write(p)
}
