package verify

import (
	"errors"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/plan"
)

// The checker in this file verifies that no waiter is passed over forever.
//
// Each waiting client has a ticket in the masters' wait lists. In a handover, a release reserves
// the lock for the next ticket, which keeps later callers out. A pass is a grant to a later caller
// despite that order.
//
// r.check(guarantee, condition, ...) reports a violation of the guarantee if the condition is false.

// checkOvertaking counts a new grant against each waiter that it overtakes, and checks that count.
func (r *recorder) checkOvertaking(l *lock, g *grant) {
	const turn = 30 * time.Millisecond // grants within this time count as one

	if r.missedHandover(l, g) {
		return // without a handover, any client may get the lock first
	}

	for _, c := range l.waiters() {
		if !r.hasHealthyQuorums(r.Now()) {
			c.passes = 0
		}
		hasTicket := !c.process.NoMessages // the masters do not queue a waiter that they cannot wake
		newTurn := r.Now()-c.lastPass >= turn
		if hasTicket && newTurn && r.overtakes(g.call, c) {
			c.passes++
			c.lastPass = r.Now()
			r.check(waitersAreServed, c.passes <= r.allowedPasses(l, c), l.name, "%v is passed %d times", c, c.passes)
		}
	}
}

// overtakes reports whether the winner started after the waiter must have been queued on the
// masters. Readers do not overtake each other.
func (r *recorder) overtakes(winner, waiter *call) bool {
	bothRead := winner.Shared && waiter.Shared
	if winner == waiter || bothRead {
		return false
	}

	queued := waiter.since + 2*r.settleTime() // a first attempt, and then a subscription and a poll
	if !r.allHealthySince(waiter.since) {
		queued += timeoutsPerRound * waiter.timeout // the first attempt may wait for a slow master
	}
	return winner.start > queued
}

// allowedPasses returns how often a waiter may be overtaken, given the plan's callers of its lock.
func (r *recorder) allowedPasses(l *lock, c *call) int {
	callers := 0      // the callers, each counted once per slot
	localCallers := 0 // the callers in the waiter's client, with their crowds
	exclusive := true
	for _, caller := range r.plan.Callers {
		if !slices.Contains(caller.Locks, l.name) {
			continue
		}
		callers += caller.SlotCount()
		if caller.Client == c.Client {
			localCallers += len(caller.Members())
		}
		if caller.Shared || caller.SlotCount() > 1 {
			exclusive = false
		}
	}

	if exclusive && localCallers == 1 {
		// The waiter has its ticket at once, so only a caller that finds the lock free gets it first.
		return callers
	}
	// The waiter may be behind all of its client's callers. For each of those, allow two turns of
	// every caller, and add a margin of two.
	return 2*callers*localCallers + 2
}

// missedHandover reports whether the lock of a new grant may have become free without a handover: a
// key has expired, or another library has deleted its key. That excuses the first grant of the slot
// after that moment, however late a gap or a backoff makes it. It also excuses the grants that
// follow at once, because readers enter together.
func (r *recorder) missedHandover(l *lock, g *grant) bool {
	previous := -plan.Never // the time of the slot's last grant
	for _, earlier := range l.grants {
		if earlier.Slot() == g.Slot() {
			previous = earlier.at
		}
	}
	if l.watch.otherLibraryHeld > max(previous, 0) {
		return true
	}

	return slices.ContainsFunc(l.grants, func(earlier *grant) bool {
		end, expires := earlier.keyExpiry()
		isFirst := earlier.Slot() == g.Slot() && previous < end
		return expires && (isFirst || r.Now() < end+r.settleTime())
	})
}

// keyExpiry reports whether the key of a grant that has ended is left to expire, and returns about
// when it does. A release leaves the key for the rest of a minimum hold. A holder that has lost its
// lock may release it too late, or never.
func (g *grant) keyExpiry() (end time.Duration, expires bool) {
	c := g.call
	if g.loss != nil { // the key outlasts the lease by the drift
		drift := time.Duration(float64(c.ttl) * max(c.process.DriftFactor, redlock.DefaultDriftFactor))
		end = g.until + drift + slack(c.ttl)
		neverReleased := c.End == plan.Abandons || c.process.closed()
		expires = neverReleased || errors.Is(g.loss, redlock.ErrExpired)
	}

	holdEnd := g.at + c.MinHold + slack(c.MinHold)
	if c.MinHold > 0 && g.keepHold && g.ended < holdEnd {
		return max(end, holdEnd), true
	}
	return end, expires
}
