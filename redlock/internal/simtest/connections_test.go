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
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/testing/goredis"
	"github.com/quorumlock/quorumlock/internal/testing/simredis"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/world"
)

// A firewall may silently drop all idle connections at once. Trying them one after the other would
// cost the client a timeout for each.
func TestClientTriesOnlyOneOfItsDeadConnections(t *testing.T) {
	const (
		seed    = 1
		masters = 1
		idle    = 8 // connections in the pool when the firewall drops them
	)
	for kind, open := range goredis.Kinds {
		t.Run(kind, func(t *testing.T) {
			world.Run(t, seed, masters, func(w *world.World) {
				wall := &firewall{link: w.Masters[0].NewLink(time.Millisecond)}
				options := wall.link.Options()
				options.Dialer = wall.dial
				master := open(*options)
				defer transport.Unwrap(master).Close()

				client, err := redlock.New([]redis.UniversalClient{master}, redlock.WithClock(clock.Runtime()))
				require.NoError(w, err)
				defer client.Close()
				_, err = client.Acquire(w.Context(), "before")
				require.NoError(w, err)

				// The application's concurrent commands leave idle connections in the pool.
				var users sync.WaitGroup
				for range idle {
					users.Go(func() { transport.Unwrap(master).Get(w.Context(), "key") })
				}
				users.Wait()
				require.GreaterOrEqual(w, int(wall.dials.Load()), idle, "open connections")

				// The first batch is lost on a dead connection. The next one must use a new connection.
				wall.dropAll()
				_, err = client.Acquire(w.Context(), "after")

				require.NoError(w, err)
				assert.Equal(w, int32(1), wall.lost.Load(), "batches sent on dead connections")
			})
		})
	}
}

// A firewall silently drops connections, and counts the batches that a client still sends on them.
type firewall struct {
	link    *simredis.Link
	dials   atomic.Int32 // the connections opened so far
	dropped atomic.Int32 // the connections up to this number are dead
	lost    atomic.Int32 // the batches sent on dead connections
}

func (f *firewall) dial(ctx context.Context, network, addr string) (net.Conn, error) {
	conn, err := f.link.Dial(ctx, network, addr)
	return watchedConn{Conn: conn, firewall: f, number: f.dials.Add(1)}, err
}

// dropAll kills the open connections. New connections still work.
func (f *firewall) dropAll() {
	f.dropped.Store(f.dials.Load())
	f.link.Drop()
}

// A watchedConn is a connection through a firewall.
type watchedConn struct {
	net.Conn
	firewall *firewall
	number   int32
}

func (c watchedConn) Write(p []byte) (int, error) {
	dead := c.number <= c.firewall.dropped.Load()
	if dead && bytes.Contains(p, []byte("eval")) { // a batch of lock requests is one script call
		c.firewall.lost.Add(1)
	}
	return c.Conn.Write(p)
}
