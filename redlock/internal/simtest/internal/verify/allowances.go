package verify

import (
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/plan"
)

// This file defines what the checkers allow beyond the time bounds in docs/design/guarantees.md. Those
// bounds leave out network latency and clock drift, and assume a connection that works.

// Measurement tolerances. All but the first are numbers of round trips.
const (
	localDelay   = 20 * time.Millisecond // the client's own short pauses, such as a short gap
	acquireTrips = 12                    // a handshake, the script's text, and three rounds, each behind another batch
	requestTrips = 6                     // the same for one round
	settleTrips  = 8                     // the requests that are still in flight when a call returns
)

// waitsAtGate reports whether a client's limit is so low that a call may wait at the gate for any number of
// earlier rounds. The documented time bounds exclude that wait.
func (p *process) waitsAtGate() bool { return p.Limit > 0 }

// slack returns the measurement error of a wait of d: clocks drift, and masters round to milliseconds.
func slack(d time.Duration) time.Duration { return d/100 + 2*time.Millisecond }

// rounding is the error in a lease's expiry time that results from converting a drifting clock.
const rounding = time.Millisecond

// settleTime returns how long a call's requests may still be in flight after it has returned.
func (r *recorder) settleTime() (d time.Duration) {
	for _, p := range r.processes {
		d = max(d, settleTrips*p.LongestTrip())
	}
	return d + localDelay
}

// otherLibraryPause returns how long a call may hold back to give other libraries a chance. It may
// leave such a gap once per lock.
func (r *recorder) otherLibraryPause(c *call) (d time.Duration) {
	const gap = 300 * time.Millisecond // see "The order of waiters" in guarantees.md
	expected := slices.ContainsFunc(r.plan.Clients, func(client plan.ClientSpec) bool { return client.OtherLibraries })

	for _, name := range c.Locks {
		usesOtherLibrary := func(caller plan.CallerSpec) bool {
			return caller.Call == plan.CallOtherLibrary && slices.Contains(caller.Locks, name)
		}
		if expected || slices.ContainsFunc(r.plan.Callers, usesOtherLibrary) {
			d += gap
		}
	}
	return d
}

// usedDeadConnection reports whether the client has written to a connection that a fault has killed,
// during a call or in a batch for which the call may have waited. Such a request gets no answer,
// although its master is up.
func (r *recorder) usedDeadConnection(c *call) bool { return r.usedDeadConnectionSince(c, c.start) }

// usedDeadConnectionSince is like usedDeadConnection, but for the part of the call from the given
// time on.
func (r *recorder) usedDeadConnectionSince(c *call, since time.Duration) bool {
	for _, link := range c.process.Links {
		if link.Traffic().LastLostWrite.After(r.Start.Add(since - timeoutsPerRound*c.process.longestTimeout)) {
			return true
		}
	}
	return false
}

// handshakeExceedsTimeout reports whether a call has needed a new connection to a master that is so distant
// that the handshake and the answer together take longer than the timeout.
func (r *recorder) handshakeExceedsTimeout(c *call, since time.Duration) bool {
	for master, link := range c.process.Links {
		if link.Traffic().LastConnect.Sub(r.Start) >= since && plan.HandshakeTrips*c.process.Trips[master] > c.timeout {
			return true
		}
	}
	return false
}
