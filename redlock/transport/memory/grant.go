package memory

import (
	"strconv"
	"time"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

// This file follows scripts/grant.lua. It has the counter of a lock, from which the tokens come. The
// script's functions acquire and prolong are part of acquire and extend in lock.go.

// MaxCounter is the first number that a counter must not reach, because a Lua number loses digits
// from there on.
const MaxCounter = 1 << 53

// ErrCounter is the error of a request if the key of the lock's counter has other text than a valid
// counter, or if the counter would reach [MaxCounter].
var ErrCounter error = serverError("ERR the fence counter is not a whole number below 2^53")

// tolerance is how far a proposed token may be from the master's clock, in microseconds.
const tolerance = int64(transport.Tolerance / time.Microsecond)

// Counter returns the counter of a lock, or 0 if the lock has none.
func (s *Store) Counter(lock string, now time.Time) (transport.Token, error) {
	return tokenIn(s.find(transport.CounterKey(lock), now.UnixMilli()))
}

// tokenIn returns the number in a key. It returns 0 if the key is missing or has data of another
// type, and ErrCounter if the key has other text.
func tokenIn(e *entry) (transport.Token, error) {
	switch {
	case e == nil || e.kind == listKind:
		return 0, nil
	case e.kind == numberKind && 0 <= e.number && e.number < MaxCounter:
		return e.number, nil
	}
	n, err := strconv.ParseUint(e.String(), 10, 53)
	if err != nil {
		return 0, ErrCounter
	}
	return transport.Token(n), nil
}

// counter returns the largest token that this master has counted for the lock. Usually that is the
// number in the counter's key, or 0 without that key. A master that has been used in strict mode
// may return a larger number, see legacy.go.
func (r *request) counter() (transport.Token, error) {
	e := r.read(r.counterKey)
	if e == nil && !r.Strict {
		return r.initialCounter(), nil
	}
	counted, err := tokenIn(e)
	return max(r.floor, counted), err
}

// oldestProposal returns the smallest proposed token that the master accepts. All counters that have
// expired are below it.
func (r *request) oldestProposal() transport.Token { return r.now - tolerance }

// nextCounter returns the counter after one more grant. Usually that is the token that the client
// has proposed, but it is at least counted+1. If the proposal is far from the master's clock, the
// master uses its own time instead. A proposal of 0 always gives counted+1.
func (r *request) nextCounter(counted, proposal transport.Token) transport.Token {
	far := proposal < r.oldestProposal() || proposal > r.now+tolerance || r.now < r.EarliestTime()
	if far && proposal > 0 {
		proposal = r.now
	}
	return max(counted+1, proposal)
}

// setCounter writes the lock's counter, and returns the reply "done" with that counter, or a failure.
func (r *request) setCounter(counted transport.Token) reply {
	if counted >= MaxCounter {
		return reply{Err: ErrCounter}
	}
	stored := entry{key: r.counterKey, kind: numberKind, number: counted}
	ttl, forever := r.counterTTL(counted)
	if !forever {
		stored.expires = r.nowMs + ttl
	}
	stored.leadingZero = forever || needsLeadingZero(ttl)
	return r.set(stored, reply{Token: counted})
}

// counterTTL returns how many milliseconds the counter must live from now on. That is the
// request's retention, or the counter's remaining life if that is longer. Counters follow the time,
// so for a counter that is ahead of the master's clock, the retention begins only when the clock
// has caught up.
func (r *request) counterTTL(counted transport.Token) (ttl int64, forever bool) {
	var left int64
	if r.read(r.counterKey) != nil {
		left = r.remaining(r.counterKey)
	}
	retention := r.Retention.Milliseconds()
	if left == noExpiry || retention == 0 {
		return 0, true
	}
	aheadMs := (max(counted-r.now-tolerance, 0) + 999) / 1000
	return max(left, retention+aheadMs), false
}
