package simtest

import (
	"slices"
	"time"
)

// The judge of this file watches that a waiter sends almost nothing.

// checkLoad counts the requests of waiters while nothing happens to their lock.
func (r *run) checkLoad(l *lock, waiters []*call) {
	const window = 4 * time.Second

	// A window may also have requests that are too rare to be a load: a check whether the lock is
	// stuck, or the first short backoffs of a series.
	const burst = 8
	w := &l.watch
	contest := 3 * waiters[0].process.longestTimeout // a new call first competes with what may be a rival
	if waiters[0].Shared {
		contest += time.Second // a reader first asks a few times, with backoffs, whether the present readers admit it
	}
	counting := w.requests != nil && w.windowStart > w.lastChange+contest
	if counting && r.now()-w.windowStart < window {
		return
	}
	before := w.requests
	w.windowStart, w.requests = r.now(), map[[2]int]int{}
	for _, c := range waiters {
		for master, link := range c.process.links {
			way := [2]int{c.process.number, master}
			w.requests[way] = link.Requests(l.name)
			cleanUp := 2 * max(c.ttl, c.MinHold) // for so long, a client repeats the releases of attempts that got no answer
			if n, counted := before[way]; counting && counted && r.healthy(master, r.now()-cleanUp) {
				rate, allowed := float64(w.requests[way]-n)/window.Seconds(), r.allowedRate(l, c, waiters)+burst/window.Seconds()
				r.check(waitersAreQuiet, rate <= allowed, l.name, "%v sends %.1f requests a second to master %d; allowed: %.1f", c.process, rate, master, allowed)
			}
		}
	}
}

// allowedRate returns how many requests per second the client of a waiter may send for the lock.
func (r *run) allowedRate(l *lock, c *call, waiters []*call) float64 {
	const few = 4
	period, others := time.Second, 0.0
	for i, caller := range r.plan.Callers {
		if !slices.Contains(caller.Locks, l.name) {
			continue
		}
		ttl := r.plan.Clients[caller.Client].TTL
		period = min(period, ttl) // a waiter polls when a lease ends, and at least once per TTL
		if caller.Client != c.Client || c.callerPlan == &r.plan.Callers[i] {
			continue
		}
		// The link also counts the requests of the client's other callers.
		const extensionsPerTTL, revocationsPerSecond = 7, 8
		others += extensionsPerTTL / ttl.Seconds()
		if caller.Call == "revoke" {
			others += revocationsPerSecond
		}
	}
	// The holder of each further slot has a lease of its own, whose end the waiter may poll twice a TTL.
	rate := float64(few+2*(c.slots()-1))/period.Seconds() + others
	seesHolder := r.heldByQuorum(l, c) && !awaitsWriterWithOtherMasters(c, waiters)
	if getsNoMessage := c.process.NoMessages || ownerOf(l.watch.blocker) == "" || !seesHolder; getsNoMessage {
		const backoffsPerLongest = 3 // two on average, because a backoff is random
		rate += backoffsPerLongest / c.process.retry().Seconds()
		if c.process.NoMessages { // it asks for the lock instead of polling it, and then releases it on the masters that have not answered yet
			rate += backoffsPerLongest / c.process.retry().Seconds()
		}
	}
	return rate
}

// awaitsWriterWithOtherMasters reports whether a reader waits together with a writer that lacks one of
// the reader's masters, as during a change of the masters. The present readers do not keep a reader
// out, only the writer's ticket does. So the reader may see no quorum that refuses it.
func awaitsWriterWithOtherMasters(c *call, waiters []*call) bool {
	return c.Shared && slices.ContainsFunc(waiters, func(other *call) bool {
		for master := range c.process.links {
			if !other.Shared && other.process.links[master] == nil {
				return true
			}
		}
		return false
	})
}

// heldByQuorum reports whether a waiter can see that the lock has a holder.
func (r *run) heldByQuorum(l *lock, c *call) bool {
	for slot := range c.slots() {
		masters := 0
		for _, g := range l.grants {
			for master := range c.process.links {
				if g.Slot() == slot && g.ended == never && r.healthy(master, r.now()) && r.keyTTL(master, g.key(), g.call.owner) > 0 {
					masters++
				}
			}
			if masters < c.process.quorum() {
				masters = 0
			}
		}
		if masters == 0 {
			return false
		}
	}
	return true
}
