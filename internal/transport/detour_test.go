package transport

import (
	"context"
	"fmt"
	"net"
	"os"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/simredis"
)

// A detour is a connection outside the pool, which the client uses while go-redis refuses to dial.
// go-redis still dials for a subscription, so withNewConnection starts one on a copy of the client. It
// runs its commands in the OnConnect callback, and then fails that callback to close the connection.
//
// detour.go relies on behavior that go-redis does not document. Each test in this file checks a part
// of that behavior, and names the assumption if a new version of go-redis breaks it.

// assumes returns the failure message for a broken assumption about go-redis.
func assumes(assumption string) string {
	return fmt.Sprintf("detour.go assumes that %s. That is not true of go-redis %s.", assumption, redis.Version())
}

const onDetourTimeout = time.Second

// onDetour calls use with a connection from withNewConnection.
func (f *fixture) onDetour(use func(*redis.Conn)) {
	f.Helper()
	var calls atomic.Int32
	withNewConnection(f.Context(), f.client, onDetourTimeout, func(conn *redis.Conn) {
		calls.Add(1)
		use(conn)
	})

	require.NotZero(f, calls.Load(),
		assumes("PubSub.Ping connects, and calls the OnConnect of the copy from WithTimeout before it returns"))
	require.Equal(f, int32(1), calls.Load(), assumes("a subscription does not reconnect after OnConnect has failed"))
}

func TestGoRedisPausesThePoolButNotASubscription(t *testing.T) {
	withFixture(t, defaultOptions, func(f *fixture) {
		f.pausePool()

		err := f.client.Ping(f.Context()).Err()
		require.Error(f, err, assumes("a pool pauses after PoolSize failed dials (without that pause, delete detour.go)"))
		require.True(f, failedIn("dial", err), assumes("a paused pool returns the net.OpError of its last dial"))

		subscription := f.client.Subscribe(f.Context())
		defer subscription.Close()
		assert.NoError(f, subscription.Ping(f.Context()), assumes("a subscription dials while the pool is paused"))
	})
}

func TestGoRedisGivesACopyOfAClientItsOwnOptions(t *testing.T) {
	withFixture(t, defaultOptions, func(f *fixture) {
		copied := f.client.WithTimeout(time.Second)
		require.NotSame(f, f.client.Options(), copied.Options(), assumes("WithTimeout copies the application's options"))

		copied.Options().ClientName = "changed"
		assert.Equal(f, "changed", copied.Options().ClientName, assumes("Options returns the options in use, not a copy"))
	})
}

func TestGoRedisAppliesTheHooksToADetour(t *testing.T) {
	withFixture(t, defaultOptions, func(f *fixture) {
		hook := new(countingHook)
		f.client.AddHook(hook)
		f.server.Do("SET", "key", "value")

		var single, pipelined *redis.StringCmd
		f.onDetour(func(conn *redis.Conn) {
			single = conn.Get(f.Context(), "key")
			pipe := conn.Pipeline()
			pipelined = pipe.Get(f.Context(), "key")
			pipe.Exec(f.Context()) // the result is checked through pipelined
		})

		assert.Equal(f, "value", single.Val(), assumes("a subscription accepts commands in OnConnect"))
		assert.Equal(f, "value", pipelined.Val(), assumes("a subscription accepts pipelines in OnConnect"))
		assert.Equal(f, int32(1), hook.dials.Load(), assumes("a subscription dials once, through the dial hooks"))
		assert.Equal(f, int32(2), hook.gets.Load(), assumes("each command in OnConnect passes through the hooks once"))
	})
}

func TestGoRedisPreparesADetourAsAnyOtherConnection(t *testing.T) {
	configure := func(o *redis.Options) {
		o.Password, o.ClientName = "password", "application"
		o.OnConnect = func(ctx context.Context, conn *redis.Conn) error { return conn.Time(ctx).Err() }
	}
	withFixture(t, configure, func(f *fixture) {
		var authenticated atomic.Bool
		f.server.Ran = func(_ *simredis.Link, words []string, _ any) {
			if slices.Contains(words, "password") {
				authenticated.Store(true)
			}
		}
		commands := f.recordCommands()

		f.onDetour(func(conn *redis.Conn) { conn.Get(f.Context(), "key") })

		assert.True(f, authenticated.Load(), assumes("a subscription authenticates"))
		got := commands()
		f.Log("the server ran", got)
		wantFirst := []string{
			"hello",  // authenticates
			"client", // sets the client's name
			"time",   // the application's OnConnect
			"get",    // the detour's own command
		}
		assert.Equal(f, wantFirst, got[:min(len(wantFirst), len(got))],
			assumes("OnConnect follows authentication and the pipeline that names the client and selects the database"))
	})
}

func TestGoRedisSendsNothingElseOnADetourAndClosesIt(t *testing.T) {
	enableNotifications := func(o *redis.Options) {
		o.MaintNotificationsConfig = &maintnotifications.Config{
			Mode:         maintnotifications.ModeAuto,
			EndpointType: maintnotifications.EndpointTypeNone,
		}
	}
	withFixture(t, enableNotifications, func(f *fixture) {
		hook := new(countingHook)
		f.client.AddHook(hook)
		commands := f.recordCommands()

		f.onDetour(func(conn *redis.Conn) { conn.Get(f.Context(), "key") })

		assert.NotZero(f, hook.closes.Load(), assumes("a subscription closes its connection if OnConnect fails"))
		got := commands()
		require.NotContains(f, got, "client",
			assumes("the copy's options switch off CLIENT SETINFO and maintenance notifications"))
		assert.Equal(f, []string{"hello", "get"}, got, assumes("a subscription sends nothing after OnConnect has failed"))
		assert.NoError(f, f.client.Ping(f.Context()).Err(),
			assumes("a copy's failed subscription leaves the application's client usable"))
	})
}

func TestGoRedisAppliesTheCopiedClientsTimeoutToADetour(t *testing.T) {
	waitAndRetry := func(o *redis.Options) {
		o.ReadTimeout = time.Hour
		o.MaxRetries = 3
	}
	withFixture(t, waitAndRetry, func(f *fixture) {
		var err error
		var took time.Duration
		f.onDetour(func(conn *redis.Conn) {
			f.link.Drop() // the GET will never be answered
			start := time.Now()
			err = conn.Get(f.Context(), "key").Err()
			took = time.Since(start)
		})

		assert.ErrorIs(f, err, os.ErrDeadlineExceeded, assumes("a command in OnConnect can time out"))
		assert.Equal(f, onDetourTimeout, took,
			assumes("a command in OnConnect has the copy's timeout, and is not retried"))
	})
}

func TestGoRedisKeepsADetourFromTheLimiter(t *testing.T) {
	limiter := new(countingLimiter)
	withFixture(t, func(o *redis.Options) { o.Limiter = limiter }, func(f *fixture) {
		f.onDetour(func(conn *redis.Conn) { conn.Get(f.Context(), "key") })

		assert.Zero(f, limiter.calls.Load(), assumes("a subscription uses the Limiter of the copy, which has none"))
	})
}

// recordCommands returns a function that lists the commands that the server has run since this call.
func (f *fixture) recordCommands() func() []string {
	var names []string
	f.server.Tap(func(_ *simredis.Link, words []string, ran bool) {
		if ran {
			names = append(names, words[0])
		}
	})
	return func() []string {
		time.Sleep(time.Minute) // in virtual time, so that any late command arrives
		f.server.Tap(nil)
		return names
	}
}

// A countingHook is an application's hook. It counts dials, closed connections and GET commands.
type countingHook struct{ dials, closes, gets atomic.Int32 }

// A countedConn counts the calls of its Close method.
type countedConn struct {
	net.Conn
	closes *atomic.Int32
}

func (c countedConn) Close() error {
	c.closes.Add(1)
	return c.Conn.Close()
}

func (h *countingHook) DialHook(next redis.DialHook) redis.DialHook {
	return func(ctx context.Context, network, addr string) (net.Conn, error) {
		h.dials.Add(1)
		conn, err := next(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return countedConn{conn, &h.closes}, nil
	}
}

func (h *countingHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		h.count(cmd)
		return next(ctx, cmd)
	}
}

func (h *countingHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		h.count(cmds...)
		return next(ctx, cmds)
	}
}

func (h *countingHook) count(cmds ...redis.Cmder) {
	for _, cmd := range cmds {
		if cmd.Name() == "get" {
			h.gets.Add(1)
		}
	}
}

// A countingLimiter is an application's circuit breaker that counts its calls.
type countingLimiter struct{ calls atomic.Int32 }

func (l *countingLimiter) Allow() error {
	l.calls.Add(1)
	return nil
}

func (l *countingLimiter) ReportResult(error) { l.calls.Add(1) }
