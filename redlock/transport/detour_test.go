package transport

import (
	"context"
	"errors"
	"net"
	"os"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"

	"github.com/quorumlock/quorumlock/redlock/internal/simredis"
)

// detour.go relies on behavior that go-redis does not document. Each test in this file checks a part
// of that behavior, and names the assumption if a new version of go-redis breaks it.

// assume ends the test unless an assumption about go-redis holds.
func (f *fixture) assume(holds bool, assumption string) {
	f.Helper()
	if !holds {
		f.Fatalf("detour.go assumes that %s. That is not true of go-redis %s.", assumption, redis.Version())
	}
}

// onDetour calls use with a connection from withNewConnection.
func (f *fixture) onDetour(use func(*redis.Conn)) {
	f.Helper()
	var calls atomic.Int32
	withNewConnection(f.Context(), f.client, time.Second, func(conn *redis.Conn) {
		calls.Add(1)
		use(conn)
	})
	f.assume(calls.Load() > 0, "PubSub.Ping connects, and calls the OnConnect of the copy from WithTimeout before it returns")
	f.assume(calls.Load() == 1, "a subscription does not connect again after OnConnect has failed")
}

// commands returns a function that lists the commands that the server has run since this call.
func (f *fixture) commands() func() []string {
	var names []string
	f.server.Tap(func(_ *simredis.Link, words []string, ran bool) {
		if ran {
			names = append(names, words[0])
		}
	})
	return func() []string {
		time.Sleep(time.Minute)
		f.server.Tap(nil)
		return names
	}
}

// A countingHook is an application's hook. It counts dials, closed connections and GET commands.
type countingHook struct{ dials, closes, gets atomic.Int32 }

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

func TestGoRedisPausesThePoolButNotASubscription(t *testing.T) {
	withFixture(t, nil, func(f *fixture) {
		f.pausePool()
		err := f.client.Ping(f.Context()).Err()
		f.assume(err != nil, "a pool pauses after PoolSize failed dials (without that pause, delete detour.go)")
		f.assume(failedIn("dial", err), "a pool that pauses returns the net.OpError of its last dial")
		subscription := f.client.Subscribe(f.Context())
		defer subscription.Close()
		f.assume(subscription.Ping(f.Context()) == nil, "a subscription dials while the pool pauses")
	})
}

func TestGoRedisGivesACopyOfAClientItsOwnOptions(t *testing.T) {
	withFixture(t, nil, func(f *fixture) {
		copied := f.client.WithTimeout(time.Second)
		f.assume(copied.Options() != f.client.Options(), "WithTimeout copies the options, so that the application's stay as they are")
		copied.Options().ClientName = "changed"
		f.assume(copied.Options().ClientName == "changed", "Options returns the options that a client uses, and not a copy")
	})
}

func TestGoRedisAppliesTheHooksToADetour(t *testing.T) {
	withFixture(t, nil, func(f *fixture) {
		hook := new(countingHook)
		f.client.AddHook(hook)
		f.server.Do("SET", "key", "value")
		var single, pipelined *redis.StringCmd
		f.onDetour(func(conn *redis.Conn) {
			single = conn.Get(f.Context(), "key")
			pipe := conn.Pipeline()
			pipelined = pipe.Get(f.Context(), "key")
			pipe.Exec(f.Context())
		})
		f.assume(single.Val() == "value" && pipelined.Val() == "value", "a subscription accepts commands and pipelines in OnConnect")
		f.assume(hook.dials.Load() == 1, "a subscription dials once, through the application's dial hooks")
		f.assume(hook.gets.Load() == 2, "each command in OnConnect passes the application's hooks once")
	})
}

func TestGoRedisPreparesADetourAsAnyOtherConnection(t *testing.T) {
	withFixture(t, func(o *redis.Options) {
		o.Password, o.ClientName = "password", "application"
		o.OnConnect = func(ctx context.Context, conn *redis.Conn) error { return conn.Time(ctx).Err() }
	}, func(f *fixture) {
		var loggedIn atomic.Bool
		f.server.Ran = func(_ *simredis.Link, words []string, _ any) {
			if slices.Contains(words, "password") {
				loggedIn.Store(true)
			}
		}
		commands := f.commands()
		f.onDetour(func(conn *redis.Conn) { conn.Get(f.Context(), "key") })
		f.assume(loggedIn.Load(), "a subscription logs in")
		got := commands()
		f.Log("the server has run", got)
		f.assume(slices.Equal(got[:min(4, len(got))], []string{"hello", "client", "time", "get"}),
			"OnConnect comes after the login and after the pipeline that names the client and selects the database")
	})
}

func TestGoRedisSendsNothingElseOnADetourAndClosesIt(t *testing.T) {
	withFixture(t, func(o *redis.Options) {
		o.MaintNotificationsConfig = &maintnotifications.Config{Mode: maintnotifications.ModeAuto, EndpointType: maintnotifications.EndpointTypeNone}
	}, func(f *fixture) {
		hook := new(countingHook)
		f.client.AddHook(hook)
		commands := f.commands()
		f.onDetour(func(conn *redis.Conn) { conn.Get(f.Context(), "key") })
		f.assume(hook.closes.Load() > 0, "a subscription closes its connection if OnConnect fails")
		got := commands()
		f.Log("the server has run", got)
		f.assume(!slices.Contains(got, "client"), "the options of the copy switch off CLIENT SETINFO and maintenance notifications")
		f.assume(slices.Equal(got, []string{"hello", "get"}), "a subscription sends nothing after OnConnect has failed")
		f.assume(f.client.Ping(f.Context()).Err() == nil, "the failed subscription of a copy leaves the application's client usable")
	})
}

func TestGoRedisBoundsADetourByTheTimeoutOfTheCopy(t *testing.T) {
	withFixture(t, func(o *redis.Options) { o.ReadTimeout, o.MaxRetries = time.Hour, 3 }, func(f *fixture) {
		var err error
		var took time.Duration
		f.onDetour(func(conn *redis.Conn) {
			f.link.Drop()
			start := time.Now()
			err = conn.Get(f.Context(), "key").Err()
			took = time.Since(start)
		})
		f.assume(errors.Is(err, os.ErrDeadlineExceeded) && took == time.Second, "a command in OnConnect has the timeout of the copy, and no retry")
	})
}

// A countingLimiter is an application's circuit breaker that counts its calls.
type countingLimiter struct{ calls atomic.Int32 }

func (l *countingLimiter) Allow() error       { l.calls.Add(1); return nil }
func (l *countingLimiter) ReportResult(error) { l.calls.Add(1) }

func TestGoRedisKeepsADetourFromTheLimiter(t *testing.T) {
	limiter := new(countingLimiter)
	withFixture(t, func(o *redis.Options) { o.Limiter = limiter }, func(f *fixture) {
		f.onDetour(func(conn *redis.Conn) { conn.Get(f.Context(), "key") })
		f.assume(limiter.calls.Load() == 0, "a subscription uses the Limiter of the copy, which has none")
	})
}
