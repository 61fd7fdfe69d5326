package scenarios_test

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/transport"
)

// A bug turns a lock into a control, by changing what it sees of its clock or its masters.
type bug func(chaos.Env) chaos.Env

func withBug(lock chaos.Scheme, b bug) chaos.Scheme {
	if open := lock.Open; b != nil {
		lock.Open = func(env chaos.Env) (chaos.Locker, error) { return open(b(env)) }
	}
	return lock
}

func omitsWait(env chaos.Env) chaos.Env {
	env.Wait = 0
	return env
}

// A wrongClock has its own readings, but the timers of the clock that it wraps.
type wrongClock struct {
	clock.Clock
	elapsed func() time.Duration
}

func (c wrongClock) Now() clock.Reading {
	elapsed := c.elapsed()
	return clock.Reading{Boot: elapsed, Wall: time.Unix(0, 0).Add(elapsed)}
}

func ignoresWallClock(env chaos.Env) chaos.Env {
	right := env.Clock
	env.Clock = wrongClock{right, func() time.Duration { return right.Now().Boot }}
	return env
}

// A wrongRedis replaces the commands of redlock-naive, which sends "SET key value NX PX ttl" to
// each master in turn.
type wrongRedis func(ctx context.Context, master int, command ...string) (string, bool, error)

func (f wrongRedis) Do(ctx context.Context, master int, command ...string) (string, bool, error) {
	return f(ctx, master, command...)
}

func ignoresFailedMasters(env chaos.Env) chaos.Env {
	redis := env.Redis
	env.Redis = wrongRedis(func(ctx context.Context, master int, command ...string) (string, bool, error) {
		text, granted, err := redis.Do(ctx, master, command...)
		return text, granted || err != nil, nil
	})
	return env
}

func needsEveryMaster(env chaos.Env) chaos.Env {
	redis := env.Redis
	env.Redis = wrongRedis(func(ctx context.Context, master int, command ...string) (string, bool, error) {
		for other := range env.Masters {
			if _, _, err := redis.Do(ctx, other, "GET", command[1]); err != nil {
				return "", false, err
			}
		}
		return redis.Do(ctx, master, command...)
	})
	return env
}

// keepsLeaseDuringOutage stops the client's clock once a master has failed.
func keepsLeaseDuringOutage(env chaos.Env) chaos.Env {
	redis, right, failed := env.Redis, env.Clock, false
	var elapsed time.Duration
	env.Redis = wrongRedis(func(ctx context.Context, master int, command ...string) (string, bool, error) {
		text, granted, err := redis.Do(ctx, master, command...)
		failed = failed || err != nil
		return text, granted, err
	})
	env.Clock = wrongClock{right, func() time.Duration {
		if !failed {
			elapsed = right.Now().Boot
		}
		return elapsed
	}}
	return env
}

// expiresKeysByOwnClock stores each lease's expiry, and deletes the key after that time.
func expiresKeysByOwnClock(env chaos.Env) chaos.Env {
	redis := env.Redis
	timeIn := func(d time.Duration) string { return fmt.Sprint(env.Clock.Now().Wall.Add(d).UnixNano()) }
	env.Redis = wrongRedis(func(ctx context.Context, master int, command ...string) (string, bool, error) {
		if expiry, _, _ := redis.Do(ctx, master, "GET", "expiry"); expiry < timeIn(0) {
			redis.Do(ctx, master, "DEL", command[1])
			redis.Do(ctx, master, "SET", "expiry", timeIn(env.TTL))
		}
		return redis.Do(ctx, master, command...)
	})
	return env
}

var countsErrorsAsGrants = changesReplies(func(c *transport.Call) {
	if c.Reply.Err != nil {
		c.Reply = transport.Reply{Status: transport.Done}
	}
})

// ignoresRefusals has the effect of a script that does not check the key's owner in op.
func ignoresRefusals(op transport.Op) bug {
	return changesReplies(func(c *transport.Call) {
		if c.Op == op && c.Reply.Err == nil {
			c.Reply.Status, c.Reply.Token = transport.Done, c.Token
		}
	})
}

func changesReplies(change func(*transport.Call)) bug {
	return func(env chaos.Env) chaos.Env {
		env.Masters = slices.Clone(env.Masters)
		for i, master := range env.Masters {
			env.Masters[i] = wrongMaster{master, change}
		}
		return env
	}
}

type wrongMaster struct {
	transport.Master
	change func(*transport.Call)
}

func (m wrongMaster) Serve(q transport.Queue) {
	m.Master.Serve(&wrongQueue{Queue: q, change: m.change})
}

type wrongQueue struct {
	transport.Queue
	change func(*transport.Call)
	taken  []transport.Call
}

func (q *wrongQueue) Take() (_ []transport.Call, timeout time.Duration) {
	q.changeTaken() // Take settles the previous batch
	q.taken, timeout = q.Queue.Take()
	return q.taken, timeout
}

func (q *wrongQueue) Settle() {
	q.changeTaken()
	q.Queue.Settle()
}

func (q *wrongQueue) changeTaken() {
	for i := range q.taken {
		q.change(&q.taken[i])
	}
	q.taken = nil
}
