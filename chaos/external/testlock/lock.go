package testlock

import (
	"context"
	"crypto/rand"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

// A step is what a call does on one master. It returns redis.Nil if the master refuses.
type step func(master *redis.Client) error

// votes counts the results of a step.
type votes struct{ yes, failed, all int }

func majority(v votes) bool { return v.yes > v.all/2 }

type lock struct {
	masters    []*redis.Client
	key, value string
	ttl        time.Duration
	until      time.Time
	token      int64

	// The parts that variants replace.
	set, renew, remove step
	granted, extended  func(votes) bool
	begin, cleanUp     func()
	reenters           func() bool // it grants the lock without a request
	held               bool        // since a grant, until its release
	firstAnswer        bool        // it asks no further master after a reply
	inTurn             bool        // it asks one master after the other
	fromReply          bool        // it counts the lease from the reply
	unchecked          bool        // it returns a grant even after the lease
}

// Placeholders in commands for what changes with each attempt.
type (
	value     struct{}
	timestamp struct{} // the end of the lease
)

func newLock(key string, ttl time.Duration) *lock {
	l := &lock{key: key, ttl: ttl, granted: majority, extended: majority}
	l.set = l.command("SET", value{}, "NX", "PX", l.ms())
	l.renew = l.ifOwn("PEXPIRE", key, l.ms())
	l.remove = l.ifOwn("DEL", key)
	l.begin = func() { l.value = rand.Text() }
	l.reenters = func() bool { return false }
	l.cleanUp = func() { l.ask(l.remove) }
	return l
}

func (l *lock) ms() int64 { return l.ttl.Milliseconds() }

func (l *lock) acquire() bool {
	if l.held && l.reenters() {
		return true
	}
	l.begin()
	if l.held = l.lease(l.set, l.granted); !l.held {
		l.cleanUp()
	}
	return l.held
}

func (l *lock) extend() bool { return l.lease(l.renew, l.extended) }

// lease begins a new lease if enough masters agree in time.
func (l *lock) lease(s step, enough func(votes) bool) bool {
	start := time.Now()
	if !enough(l.ask(s)) {
		return false
	}
	if l.fromReply {
		start = time.Now()
	}
	l.until = start.Add(l.ttl * 99 / 100)
	return l.unchecked || time.Now().Before(l.until)
}

func (l *lock) ask(s step) votes {
	var yes, failed atomic.Int32
	var asking sync.WaitGroup
	for i, master := range l.masters {
		asking.Go(func() {
			if err := s(master); err == nil {
				yes.Add(1)
			} else if !errors.Is(err, redis.Nil) {
				failed.Add(1)
			}
		})
		if l.inTurn {
			asking.Wait()
		}
		if l.firstAnswer && int(failed.Load()) == i {
			return votes{yes: int(yes.Load()), all: 1}
		}
	}
	asking.Wait()
	return votes{int(yes.Load()), int(failed.Load()), len(l.masters)}
}

// send sends a command. It treats the reply 0 as a refusal.
func (l *lock) send(master *redis.Client, args ...any) *redis.Cmd {
	for i, arg := range args {
		switch arg.(type) {
		case value:
			args[i] = l.value
		case timestamp:
			args[i] = time.Now().Add(l.ttl).UnixMilli()
		}
	}
	cmd := master.Do(context.Background(), args...)
	if cmd.Val() == int64(0) {
		cmd.SetErr(redis.Nil)
	}
	return cmd
}

// command returns a step that sends one command for the lock's key.
func (l *lock) command(name string, args ...any) step {
	return func(m *redis.Client) error { return l.send(m, append([]any{name, l.key}, args...)...).Err() }
}

// ifOwn returns a step whose script runs a command only if the key has the client's value.
func (l *lock) ifOwn(command ...any) step {
	const script = "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call(unpack(ARGV, 2)) end return 0"
	return func(m *redis.Client) error {
		return l.send(m, append([]any{"EVAL", script, 1, l.key, value{}}, command...)...).Err()
	}
}

// isOwn compares the key in a round trip of its own.
func (l *lock) isOwn(m *redis.Client) error {
	return refuseUnless(l.send(m, "GET", l.key).Val() == l.value)
}

func (l *lock) isFree(m *redis.Client) error {
	return refuseUnless(errors.Is(l.command("EXISTS")(m), redis.Nil))
}

// isPast returns a step whose command must reply with a timestamp in the past.
func (l *lock) isPast(name string, args ...any) step {
	return func(m *redis.Client) error {
		end, err := l.send(m, append([]any{name, l.key}, args...)...).Int64()
		return refuseUnless(err == nil && end < time.Now().UnixMilli())
	}
}

func refuseUnless(ok bool) error {
	if !ok {
		return redis.Nil
	}
	return nil
}

// all runs steps until one fails.
func all(steps ...step) step {
	return func(m *redis.Client) error {
		for _, s := range steps {
			if err := s(m); err != nil {
				return err
			}
		}
		return nil
	}
}

// either runs the second step if the first one fails.
func either(first, second step) step {
	return func(m *redis.Client) error {
		if first(m) == nil {
			return nil
		}
		return second(m)
	}
}
