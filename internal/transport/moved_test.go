package transport

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/simredis"
)

// A DNS change can move a master's host name to another server, while pooled connections still lead
// to the former one. These tests check how the client detects that.
//
// Follow records the target, which is the server that the name now leads to. If an old connection
// reports another server, the client dials the name again to see which is right. That is a lookup.

// runIDOf returns a server's run_id, which changes at each restart.
func runIDOf(server *simredis.Server) string {
	return infoField(server.Do("INFO", "server").(string), "run_id")
}

func TestCanFollowNeedsAHostNameAndAPlainClient(t *testing.T) {
	tests := []struct {
		name string
		addr string
		want bool
	}{
		{name: "host name", addr: "master.test:6379", want: true},
		{name: "IP address", addr: "127.0.0.1:6379", want: false},
		{name: "Unix socket", addr: "/redis.sock", want: false},
		{name: "Sentinel", addr: failoverAddr, want: false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			client := closeOnCleanup(t, redis.NewClient(&redis.Options{Addr: tt.addr, Dialer: neverDial}))
			wrapped := struct{ redis.UniversalClient }{client}

			assert.Equal(t, tt.want, NewRedis(client, 1).CanFollow(), "plain client")
			assert.False(t, NewRedis(wrapped, 1).CanFollow(), "wrapped client")
		})
	}
}

// The lock is free on the former server, and a rival holds it on the current one. A reply that names
// the rival therefore shows that the client did not settle for its pooled connection.
func TestReplyFromAHostNamesFormerServerDoesNotCount(t *testing.T) {
	var route atomic.Pointer[simredis.Link] // where the host name leads
	dialRoute := func(o *redis.Options) {
		o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			return route.Load().Dial(ctx, network, addr)
		}
	}
	withFixture(t, dialRoute, func(f *fixture) {
		network := simredis.NewNetwork(2)
		defer network.Close()
		network.NewServer() // skipped, because its run_id equals that of the fixture's server
		current := network.NewServer()
		current.Do("SET", "lock", "rival")

		route.Store(f.link)
		require.NoError(f, f.client.Ping(f.Context()).Err()) // leaves a connection to the former server in the pool
		route.Store(current.NewLink(time.Millisecond))
		f.master.Follow(runIDOf(current))

		reply := f.ask(Request{Op: OpAcquire})

		assert.Equal(f, "rival", reply.Holder, "reply: %+v", reply)
		assert.Equal(f, serverOf(runIDOf(current)), reply.Server)
	})
}

// A minute ago, the host name led to the server "known". A server that has certainly started since
// then counts as its restart.
func TestHostMovedTrustsOnlyANewConnectionALookUpOrARestart(t *testing.T) {
	tests := []struct {
		name          string
		runID, uptime string // the run_id and the uptime in seconds that the connection reports
		isNew         bool   // whether the connection has just been dialed
		lookUpFinds   string // empty if the lookup fails
		wantMoved     bool   // whether the name has moved away from the connection's server
		wantTarget    string
	}{
		{name: "the same server", runID: "known", wantTarget: "known"},
		{name: "a server without a run_id", runID: "", wantTarget: "known"},
		{name: "a new connection", runID: "other", isNew: true, wantTarget: "other"},
		{name: "the lookup finds the same server", runID: "other", lookUpFinds: "other", wantTarget: "other"},
		{
			name: "the lookup finds a third server", runID: "other", uptime: "5", lookUpFinds: "third",
			wantMoved: true, wantTarget: "third",
		},
		// The uptime is rounded down to seconds, so 59 may mean a full minute.
		{name: "a restart", runID: "other", uptime: "58", wantTarget: "other"},
		{name: "perhaps an older server", runID: "other", uptime: "59", wantMoved: true, wantTarget: "known"},
		{name: "no uptime", runID: "other", wantMoved: true, wantTarget: "known"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				r := &Redis{endpoint: new(endpoint)}
				r.Follow("known")
				r.SetLookUp(func(context.Context) {
					if tt.lookUpFinds != "" {
						r.Follow(tt.lookUpFinds)
					}
				})
				time.Sleep(time.Minute)
				conn := &connection{
					inspection: &r.inspection,
					timeout:    time.Second,
					taken:      time.Now(),
					before:     new(redis.PoolStats),
				}
				conn.handshake.begun.Store(tt.isNew)

				moved := conn.hostMoved(t.Context(), serverOf(tt.runID), "\nuptime_in_seconds:"+tt.uptime+"\r\n")

				assert.Equal(t, tt.wantMoved, moved)
				assert.Equal(t, tt.wantTarget, r.inspection.target.Load().server.Value())
			})
		})
	}
}

// go-redis does not say whether it has just dialed a connection. isNew infers that from the handshake,
// and from the pool's statistics before and after the worker took the connection.
func TestIsNewOnlyIfThePoolHasDialedForTheWorker(t *testing.T) {
	tests := []struct {
		name      string
		handshake bool
		before    redis.PoolStats // the pool has no misses now, so any other number means a dial
		minIdle   int
		want      bool
	}{
		{name: "no handshake, so the connection was used before", before: redis.PoolStats{}, want: false},
		{name: "the pool was empty", handshake: true, before: redis.PoolStats{}, want: true},
		{name: "the pool had an idle connection", handshake: true, before: redis.PoolStats{IdleConns: 1}, want: false},
		{name: "the pool has dialed", handshake: true, before: redis.PoolStats{IdleConns: 1, Misses: 1}, want: true},
		{
			name:      "the dial may be for another use",
			handshake: true,
			before:    redis.PoolStats{IdleConns: 1, Misses: 1},
			minIdle:   1,
			want:      false,
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			client := closeOnCleanup(t, redis.NewClient(&redis.Options{Dialer: neverDial}))
			client.Options().MinIdleConns = tt.minIdle // only now, so that the pool does not dial
			conn := &connection{lender: client, before: &tt.before}
			conn.handshake.begun.Store(tt.handshake)

			assert.Equal(t, tt.want, conn.isNew())
		})
	}
}

// The lookup hangs. The server started 5 s ago, well after the name last led to "known", so the client
// can recognize the restart without the lookup.
func TestHostMovedWaitsOnlyBrieflyForALookUpAfterARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &Redis{endpoint: new(endpoint)}
		r.Follow("known")
		r.SetLookUp(func(ctx context.Context) { <-ctx.Done() })
		time.Sleep(time.Minute)
		conn := &connection{inspection: &r.inspection, timeout: time.Second, taken: time.Now()}

		moved := conn.hostMoved(t.Context(), serverOf("other"), "\nuptime_in_seconds:5\r\n")

		assert.False(t, moved)
		assert.Equal(t, time.Second/4, time.Since(conn.taken), "a quarter of the timeout")
	})
}

func TestLookUpIsRateLimitedForTheSameServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, lookUps := &Redis{endpoint: new(endpoint)}, 0
		r.SetLookUp(func(context.Context) { lookUps++ })
		trigger := func(runID string) { r.inspection.lookUp.Load().trigger(t.Context(), serverOf(runID)) }

		trigger("a")
		assert.Equal(t, 1, lookUps)

		time.Sleep(lookUpPause - time.Nanosecond)
		trigger("a")
		assert.Equal(t, 1, lookUps, "just before the pause ends")

		time.Sleep(time.Nanosecond)
		trigger("a")
		assert.Equal(t, 2, lookUps, "after the pause")

		trigger("b")
		assert.Equal(t, 3, lookUps, "another server needs no pause")
	})
}
