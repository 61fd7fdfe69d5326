package verify

import (
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/plan"
)

// The checker in this file verifies that a waiter sends almost nothing while another client holds
// the lock. It counts the requests on each link between a client and a master.
//
// r.check(guarantee, condition, ...) reports a violation of the guarantee if the condition is false.

// A linkID identifies the link from a client to a master.
type linkID struct{ client, master int }

// checkLoad checks the waiters' request rate over windows in which nothing happens to their lock.
func (r *recorder) checkLoad(l *lock, waiters []*call) {
	const window = 4 * time.Second

	// A window may also have requests that are too rare to be a load: a check whether the lock is
	// stuck, or the first short backoffs of a series.
	const burst = 8

	w := &l.watch

	// A new call first retries, in case the holder is only a rival that will give way. A window
	// counts only if it began after those retries.
	startup := 3 * waiters[0].process.longestTimeout
	if waiters[0].Shared {
		// A reader first asks a few times, with backoffs, whether the current readers admit it.
		startup += time.Second
	}
	counting := w.requests != nil && w.windowStart > w.lastChange+startup
	if counting && r.Now()-w.windowStart < window {
		return
	}

	// Start a new window, and check the previous one if it was complete.
	before := w.requests
	w.windowStart = r.Now()
	w.requests = map[linkID]int{}
	for _, c := range waiters {
		cleanUp := 2 * max(c.ttl, c.MinHold) // how long a client retries the releases of unanswered attempts
		for master, link := range c.process.Links {
			id := linkID{client: c.process.Number, master: master}
			w.requests[id] = link.Requests(l.name)
			earlier, counted := before[id]
			hasFullWindow := counting && counted
			if !hasFullWindow || !r.healthy(master, r.Now()-cleanUp) {
				continue
			}

			rate := float64(w.requests[id]-earlier) / window.Seconds()
			allowed := r.allowedRate(l, c, waiters) + burst/window.Seconds()
			r.check(waitersAreQuiet, rate <= allowed, l.name,
				"%v sends %.1f requests a second to master %d; allowed: %.1f", c.process, rate, master, allowed)
		}
	}
}

// allowedRate returns how many requests per second the client of a waiter may send for the lock.
func (r *recorder) allowedRate(l *lock, c *call, waiters []*call) float64 {
	const requestsPerPeriod = 4 // what the guarantee's "a few requests a second" means
	period := time.Second
	otherCallersRate := 0.0
	for i, caller := range r.plan.Callers {
		if !slices.Contains(caller.Locks, l.name) {
			continue
		}
		ttl := r.plan.Clients[caller.Client].TTL
		period = min(period, ttl) // a waiter polls when a lease ends, and at least once per TTL
		if caller.Client != c.Client || c.CallerSpec == &r.plan.Callers[i] {
			continue
		}

		// The link also counts the requests of the client's other callers.
		const extensionsPerTTL, revocationsPerSecond = 7, 8
		otherCallersRate += extensionsPerTTL / ttl.Seconds()
		if caller.Call == plan.CallRevoke {
			otherCallersRate += revocationsPerSecond
		}
	}

	// The holder of each further slot has a lease of its own, whose end the waiter may poll twice a
	// TTL.
	rate := float64(requestsPerPeriod+2*(c.SlotCount()-1))/period.Seconds() + otherCallersRate

	seesHolder := r.heldByQuorum(l, c) && !awaitsWriterWithOtherMasters(c, waiters)
	heldByOtherLibrary := ownerOf(l.watch.blocker) == ""
	getsNoMessage := c.process.NoMessages || heldByOtherLibrary || !seesHolder
	if getsNoMessage {
		const retriesPerMaxBackoff = 3 // two on average, because a backoff is random
		rate += retriesPerMaxBackoff / c.process.MaxBackoff().Seconds()
		if c.process.NoMessages {
			// Such a client makes attempts instead of polling, and then releases the lock on the
			// masters that have not answered yet.
			rate += retriesPerMaxBackoff / c.process.MaxBackoff().Seconds()
		}
	}
	return rate
}

// awaitsWriterWithOtherMasters reports whether a reader waits together with a writer that lacks one of
// the reader's masters, as during a change of the masters. The current readers do not keep a reader
// out, only the writer's ticket does. So the reader may see no quorum that refuses it.
func awaitsWriterWithOtherMasters(c *call, waiters []*call) bool {
	return c.Shared && slices.ContainsFunc(waiters, func(other *call) bool {
		for master := range c.process.Links {
			if !other.Shared && other.process.Links[master] == nil {
				return true
			}
		}
		return false
	})
}

// heldByQuorum reports whether a waiter can see that each of its slots has a holder.
func (r *recorder) heldByQuorum(l *lock, c *call) bool {
	for slot := range c.SlotCount() {
		holdsSlot := func(g *grant) bool { return g.Slot() == slot && g.ended == plan.Never && r.visibleTo(c, g) }
		if !slices.ContainsFunc(l.grants, holdsSlot) {
			return false
		}
	}
	return true
}

// visibleTo reports whether a quorum of a waiter's healthy masters has the key of a grant.
func (r *recorder) visibleTo(c *call, g *grant) bool {
	masters := 0
	for master := range c.process.Links {
		if r.healthy(master, r.Now()) && r.keyTTL(master, g.key(), g.call.owner) > 0 {
			masters++
		}
	}
	return masters >= c.process.QuorumSize()
}
