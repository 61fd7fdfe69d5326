package simtest

import (
	"errors"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
)

// The judge of this file watches that no waiter is passed over forever.

// checkOvertaking counts for each waiter the turns of callers that came after its requests had the time to reach the masters.
func (r *run) checkOvertaking(l *lock, g *grant) {
	const turn = 30 * time.Millisecond
	r.checkSuccession(l, g.call)
	l.watch.idleSince = r.now()
	l.watch.vanished = l.watch.vanished && r.hasOrphanedTicket(l)
	if r.missedHandover(l, g) {
		return // any client may get a lock first that no release has handed over
	}
	for _, c := range l.waiters() {
		if !r.hasHealthyQuorums(r.now()) {
			c.passes = 0
		}
		queued := c.since + 2*r.settleTime() // for a first attempt, and then for a subscription and a poll
		if !r.undisturbed(c.since) {         // its first attempt may wait for a slow master
			queued += 2 * c.timeout
		}
		passed := c != g.call && g.call.start > queued && !(c.Shared && g.call.Shared)
		// A waiter that the masters cannot wake has no place in their lists.
		if !passed || c.process.NoMessages || r.now()-c.lastPass < turn {
			continue
		}
		c.passes, c.lastPass = c.passes+1, r.now()
		all, own, exclusive := 0, 0, true
		for _, caller := range r.plan.Callers {
			if slices.Contains(caller.Locks, l.name) {
				all, exclusive = all+caller.slots(), exclusive && caller.slots() == 1 && !caller.Shared
				if caller.Client == c.Client {
					own++
				}
			}
		}
		allowed := 2*all*own + 2
		if exclusive && own == 1 { // the waiter has its ticket at once, so only a caller that finds the lock free gets it first
			allowed = all
		}
		r.check(waitersAreServed, c.passes <= allowed, l.name, "%v is passed %d times", c, c.passes)
	}
}

// missedHandover reports whether the lock of a new grant may have become free without a handover: a
// key has expired, or another library has deleted its key. That excuses the first grant of the slot
// after that moment, however late a gap or a backoff makes it. It also excuses the grants that
// follow at once, because readers enter together.
func (r *run) missedHandover(l *lock, g *grant) bool {
	previous := -never // the time of the slot's last grant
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
		return expires && (isFirst || r.now() < end+r.settleTime())
	})
}

// keyExpiry reports whether the key of a grant that has ended is left to expire, and returns about
// when it does. A release leaves the key for the rest of a minimum hold. A holder that has lost its
// lock may release it too late, or never.
func (g *grant) keyExpiry() (end time.Duration, expires bool) {
	c := g.call
	if g.loss != nil { // the key outlasts the lease by the drift
		drift := time.Duration(float64(c.ttl) * max(c.process.DriftFactor, redlock.DefaultDriftFactor))
		end, expires = g.until+drift+slack(c.ttl), c.End == abandons || errors.Is(g.loss, redlock.ErrExpired) || c.process.running.Err() != nil
	}
	holdEnd := g.at + c.MinHold + slack(c.MinHold)
	if c.MinHold > 0 && g.keepHold && g.ended < holdEnd {
		return max(end, holdEnd), true
	}
	return end, expires
}
