package memory

import (
	"strconv"
	"time"

	"github.com/quorumlock/quorumlock/internal/transport"
)

// This file mirrors scripts/grant.lua and maintains the counter that a lock's tokens come from. The
// script's acquire and extend_lease functions are folded into acquire and extend in lock.go.

// MaxCounter is the exclusive upper bound of a counter. Lua numbers lose precision from this value
// on.
const MaxCounter = 1 << 53

// ErrCounter is the error in a reply if the lock's counter key holds a string that is not a valid
// counter, or if the counter would reach [MaxCounter].
var ErrCounter error = serverError("ERR the fence counter is not a whole number below 2^53")

// tolerance is how far a proposed token may be from the master's clock, in microseconds.
const tolerance = int64(transport.Tolerance / time.Microsecond)

// Counter returns the counter of a lock, or 0 if the lock has none.
func (s *Store) Counter(lock string, now time.Time) (transport.Token, error) {
	return tokenIn(s.find(transport.CounterKey(lock), now.UnixMilli()))
}

// tokenIn returns the number stored in e. It returns 0 if the key is missing or is not a string,
// and ErrCounter if the string is not a valid counter.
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

// counter returns the highest token that this master has counted for the lock. This is normally the
// value of the counter key, or 0 if the key is missing, but it can be higher on a master that has
// been used in strict mode; see floor.go.
func (r *request) counter() (transport.Token, error) {
	e := r.read(r.counterKey)
	if e == nil {
		return r.initialCounter(), nil
	}
	return tokenIn(e)
}

// oldestProposal returns the lowest proposed token that the master accepts. It exceeds every
// expired counter.
func (r *request) oldestProposal() transport.Token { return r.now - tolerance }

// nextCounter returns the counter after one more grant: normally the client's proposal, but at
// least counted+1. A proposal that is too far from the master's clock, or whose
// [transport.Request.EarliestTime] has not come, is replaced by the master's own time. A proposal
// of 0 always yields counted+1.
func (r *request) nextCounter(counted, proposal transport.Token) transport.Token {
	far := proposal < r.oldestProposal() || proposal > r.now+tolerance || r.now < r.EarliestTime()
	if far && proposal > 0 {
		proposal = r.now
	}
	return max(counted+1, proposal)
}

// setCounter writes the lock's counter. On success, it returns a Done reply carrying the new value.
func (r *request) setCounter(counted transport.Token) reply {
	if counted >= MaxCounter {
		return reply{Err: ErrCounter}
	}
	stored := entry{key: r.counterKey, kind: numberKind, number: counted}
	ttl, forever := r.counterTTL(counted)
	if !forever {
		stored.expires = r.nowMs + ttl
	}
	stored.leadingZero = forever || ttl > (24*time.Hour).Milliseconds() // see set_counter in grant.lua
	return r.set(stored, reply{Status: transport.Done, Token: counted})
}

// counterTTL returns the counter's new TTL in milliseconds: the request's retention or the current
// TTL, whichever is longer. Counters track time, so if a counter is ahead of the master's clock,
// its retention starts only once the clock is within tolerance of it. forever is true if the
// retention is 0 or the existing counter never expires.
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
