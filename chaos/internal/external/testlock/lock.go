package testlock

import (
	"context"
	"crypto/rand"
	"errors"
	"math/bits"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"
)

// A step is the part of a call that runs on one master. It returns redis.Nil if the master refuses.
// The checks isOwn, isFree and isPast also return redis.Nil if their request fails, so a network
// error there counts as a refusal.
type step func(master *redis.Client) error

// votes tallies the results of a step across the masters.
type votes struct {
	yes, failed, all int
	agreed           uint // bit set of the masters that agreed
}

func majority(v votes) bool { return v.yes > v.all/2 }

// A lock is a Redlock client built from replaceable parts.
type lock struct {
	masters    []*redis.Client
	key, value string
	ttl        time.Duration
	until      time.Time
	token      int64

	// Variants override these fields.
	set, renew, remove step
	granted, extended  func(votes) bool
	begin, cleanUp     func()
	release            func()
	reenters           func() bool      // whether to grant the lock without a request
	enough             func(votes) bool // with inTurn, whether to skip the remaining masters
	retries            int              // extra attempts per acquisition
	drift              time.Duration    // subtracted from the lease
	extraLease         time.Duration    // added to the current round's lease
	held               bool             // granted and not yet released
	firstAnswer        bool             // stop at the first master that replies; requires inTurn
	inTurn             bool             // contact the masters sequentially
	fromReply          bool             // measure the lease from the reply
	unchecked          bool             // return a grant even if the lease has expired
}

// Placeholders for command arguments that change with each attempt.
type (
	value     struct{}
	timestamp struct{} // lease expiry
)

func newLock(key string, ttl time.Duration) *lock {
	l := &lock{key: key, ttl: ttl, drift: ttl / 100, granted: majority, extended: majority}
	l.enough = func(votes) bool { return false }
	l.set = l.command("SET", value{}, "NX", "PX", l.ms())
	l.renew = l.ifOwn("PEXPIRE", key, l.ms())
	l.remove = l.ifOwn("DEL", key)
	l.begin = func() { l.value = rand.Text() }
	l.reenters = func() bool { return false }
	l.release = func() { l.ask(l.remove) }
	l.cleanUp = l.release
	return l
}

func (l *lock) ms() int64 { return l.ttl.Milliseconds() }

func (l *lock) acquire() bool {
	if l.held && l.reenters() {
		return true
	}
	for range 1 + l.retries {
		l.begin()
		if l.held = l.lease(l.set, l.granted); l.held {
			break
		}
		l.cleanUp()
	}
	return l.held
}

func (l *lock) extend() bool { return l.lease(l.renew, l.extended) }

// lease runs s on the masters and starts a new lease if enough of them agree. It reports whether
// they did and, unless l.unchecked is set, whether the new lease is still valid.
func (l *lock) lease(s step, enough func(votes) bool) bool {
	start := time.Now()
	l.extraLease = 0
	if !enough(l.askUntil(s, l.enough)) {
		return false
	}
	if l.fromReply {
		start = time.Now()
	}
	l.until = start.Add(l.ttl - l.drift + l.extraLease)
	return l.unchecked || time.Now().Before(l.until)
}

func (l *lock) ask(s step) votes { return l.askUntil(s, func(votes) bool { return false }) }

// askUntil runs s on the masters and counts their votes. Once enough returns true, it contacts no
// further masters, but still waits for outstanding replies. With l.firstAnswer, only the first
// master that replies is counted.
func (l *lock) askUntil(s step, enough func(votes) bool) votes {
	var agreed, failed atomic.Uint32
	count := func() votes {
		yes := uint(agreed.Load())
		return votes{yes: bits.OnesCount(yes), failed: int(failed.Load()), all: len(l.masters), agreed: yes}
	}
	var asking sync.WaitGroup
	for i, master := range l.masters {
		asking.Go(func() {
			if err := s(master); err == nil {
				agreed.Or(1 << i)
			} else if !errors.Is(err, redis.Nil) {
				failed.Add(1)
			}
		})
		if l.inTurn {
			asking.Wait()
		}
		// firstAnswer relies on inTurn to have waited for this master. All i earlier masters
		// failed, so exactly i failures mean that this one replied.
		if l.firstAnswer && int(failed.Load()) == i {
			return votes{yes: count().yes, all: 1}
		}
		if enough(count()) {
			break
		}
	}
	asking.Wait()
	return count()
}

// send fills in the placeholders and sends a command. It treats a reply of 0 as a refusal.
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

// ifOwn returns a step that uses a script to run command only if the key holds the client's value.
func (l *lock) ifOwn(command ...any) step {
	const script = "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call(unpack(ARGV, 2)) end return 0"
	return func(m *redis.Client) error {
		return l.send(m, append([]any{"EVAL", script, 1, l.key, value{}}, command...)...).Err()
	}
}

// isOwn checks the key's owner in a separate round trip.
func (l *lock) isOwn(m *redis.Client) error {
	return refuseUnless(l.send(m, "GET", l.key).Val() == l.value)
}

func (l *lock) isFree(m *redis.Client) error {
	return refuseUnless(errors.Is(l.command("EXISTS")(m), redis.Nil))
}

// isPast returns a step that succeeds only if the command returns a timestamp in the past.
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

// all returns a step that runs steps in order until one fails. With no steps, it succeeds without
// contacting the master.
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

// either returns a step that runs first and, if that fails, second.
func either(first, second step) step {
	return func(m *redis.Client) error {
		if first(m) == nil {
			return nil
		}
		return second(m)
	}
}
