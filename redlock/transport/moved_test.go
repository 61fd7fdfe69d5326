package transport

import (
	"context"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock/internal/simredis"
)

func runIDOf(server *simredis.Server) string {
	return infoField(server.Do("INFO", "server").(string), "run_id")
}

func TestCanFollowNeedsAHostNameAndAPlainClient(t *testing.T) {
	for addr, want := range map[string]bool{"master.test:6379": true, "127.0.0.1:6379": false, "/redis.sock": false, failoverAddr: false} {
		client := closeOnCleanup(t, redis.NewClient(&redis.Options{Addr: addr, Dialer: neverDial}))
		if got := NewRedis(client, 1).CanFollow(); got != want {
			t.Errorf("%s: got %t", addr, got)
		}
		if NewRedis(struct{ redis.UniversalClient }{client}, 1).CanFollow() {
			t.Errorf("%s: a wrapped client can follow", addr)
		}
	}
}

func TestReplyFromAHostNamesFormerServerDoesNotCount(t *testing.T) {
	var route atomic.Pointer[simredis.Link]
	dialRoute := func(o *redis.Options) {
		o.Dialer = func(ctx context.Context, network, addr string) (net.Conn, error) {
			return route.Load().Dial(ctx, network, addr)
		}
	}
	withFixture(t, dialRoute, func(f *fixture) {
		network := simredis.NewNetwork(2)
		defer network.Close()
		network.NewServer() // it has the same run_id as the server of the fixture
		current := network.NewServer()
		current.Do("SET", "lock", "rival")

		route.Store(f.link)
		testenv.NoError(f, f.client.Ping(f.Context()).Err()) // leaves a connection to the former server in the pool
		route.Store(current.NewLink(time.Millisecond))
		f.master.Follow(runIDOf(current))

		if reply := f.ask(Request{Op: OpAcquire}); reply.Holder != "rival" || reply.Server != serverOf(runIDOf(current)) {
			f.Errorf("got %+v, want the refusal of the current server", reply)
		}
	})
}

// The master knows the server "known" since a minute. The connection shows another one.
func TestHostMovedTrustsOnlyANewConnectionALookUpOrARestart(t *testing.T) {
	for about, c := range map[string]struct {
		shown, uptime string
		isNew         bool
		lookUpFinds   string // "" if the look-up fails
		left          bool
		target        string
	}{
		"the same server":          {shown: "known", target: "known"},
		"an unknown server":        {shown: "", target: "known"},
		"a new connection":         {shown: "other", isNew: true, target: "other"},
		"the name leads there":     {shown: "other", lookUpFinds: "other", target: "other"},
		"the name leads elsewhere": {shown: "other", uptime: "5", lookUpFinds: "third", left: true, target: "third"},
		"a restart":                {shown: "other", uptime: "58", target: "other"},
		"perhaps an older server":  {shown: "other", uptime: "59", left: true, target: "known"},
		"no uptime":                {shown: "other", left: true, target: "known"},
	} {
		synctest.Test(t, func(t *testing.T) {
			r := &Redis{endpoint: new(endpoint)}
			r.Follow("known")
			r.SetLookUp(func(context.Context) {
				if c.lookUpFinds != "" {
					r.Follow(c.lookUpFinds)
				}
			})
			time.Sleep(time.Minute)
			conn := &connection{inspection: &r.inspection, timeout: time.Second, taken: time.Now(), before: new(redis.PoolStats)}
			conn.handshake.begun.Store(c.isNew)
			left := conn.hostMoved(t.Context(), serverOf(c.shown), "\nuptime_in_seconds:"+c.uptime+"\r\n")
			if target := r.inspection.target.Load().server.Value(); left != c.left || target != c.target {
				t.Errorf("%s: got %t and the target %q, want %t and %q", about, left, target, c.left, c.target)
			}
		})
	}
}

func TestIsNewOnlyIfThePoolHasDialedForTheWorker(t *testing.T) {
	for about, c := range map[string]struct {
		handshake bool
		before    redis.PoolStats // now the pool has no misses
		minIdle   int
		want      bool
	}{
		"it was used before":              {false, redis.PoolStats{}, 0, false},
		"the pool was empty":              {true, redis.PoolStats{}, 0, true},
		"the pool had it":                 {true, redis.PoolStats{IdleConns: 1}, 0, false},
		"the pool has dialed":             {true, redis.PoolStats{IdleConns: 1, Misses: 1}, 0, true},
		"the dial may be for another use": {true, redis.PoolStats{IdleConns: 1, Misses: 1}, 1, false},
	} {
		client := closeOnCleanup(t, redis.NewClient(&redis.Options{Dialer: neverDial}))
		client.Options().MinIdleConns = c.minIdle // only now, so that the pool does not dial
		conn := &connection{lender: client, before: &c.before}
		if conn.handshake.begun.Store(c.handshake); conn.isNew() != c.want {
			t.Errorf("%s: got %t", about, !c.want)
		}
	}
}

func TestHostMovedWaitsOnlyBrieflyForALookUpAfterARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := &Redis{endpoint: new(endpoint)}
		r.Follow("known")
		r.SetLookUp(func(ctx context.Context) { <-ctx.Done() })
		time.Sleep(time.Minute)
		conn := &connection{inspection: &r.inspection, timeout: time.Second, taken: time.Now()}
		left := conn.hostMoved(t.Context(), serverOf("other"), "\nuptime_in_seconds:5\r\n")
		if took := time.Since(conn.taken); left || took != time.Second/4 {
			t.Errorf("got %t after %v, want false after a quarter of the timeout", left, took)
		}
	})
}

func TestLookUpIsRateLimitedForTheSameServer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, lookUps := &Redis{endpoint: new(endpoint)}, 0
		r.SetLookUp(func(context.Context) { lookUps++ })
		for i, step := range []struct {
			after  time.Duration
			server string
			want   int
		}{{0, "a", 1}, {lookUpPause - 1, "a", 1}, {1, "a", 2}, {0, "b", 3}} {
			time.Sleep(step.after)
			if r.inspection.lookUp.Load().trigger(t.Context(), serverOf(step.server)); lookUps != step.want {
				t.Errorf("%d look-ups after step %d, want %d", lookUps, i, step.want)
			}
		}
	})
}
