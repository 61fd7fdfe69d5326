package verify

import (
	"slices"
	"time"
)

// The checker in this file looks at the waiters of each lock at every tick. While every client has a
// quorum of healthy masters, one of two things must hold:
//   - If a holder keeps a waiter out, the waiters send almost nothing. See checkLoad.
//   - Otherwise the lock is free for them, and one of them gets it soon. See checkIdleTime.
//
// A master is healthy once its faults no longer affect waiters. A ticket is a waiter's entry in a
// master's wait list.

// tick is the interval between the periodic checks of waiters and keys.
const tick = 50 * time.Millisecond

// A watch follows the waiters of one lock.
type watch struct {
	used           bool          // the lock has been requested at least once
	lastChange     time.Duration // when a call last began or returned, or a grant ended
	values         []string      // the values in the lock's keys at the last tick
	blocker        string        // the value that last kept a waiter out
	idleSince      time.Duration // since when a waiter could have had the lock
	waiterVanished bool          // a waiter has died, and its ticket may still have been there at the last grant

	otherLibraries   int           // the processes that now ask for the lock with another library, or have it
	otherLibraryHeld time.Duration // when such a process last got the lock, or 0

	windowStart time.Duration  // when checkLoad last counted the requests
	requests    map[linkID]int // the counts at that time, or nil
}

func (w *watch) changed(now time.Duration) { w.used, w.lastChange = true, now }

// waiters returns the calls that wait for a lock now. A call whose maximum wait has passed no longer
// waits for its turn: it makes its last attempts, and checkMaxWait bounds those.
func (l *lock) waiters() []*call {
	return slices.DeleteFunc(slices.Clone(l.asking), func(c *call) bool {
		gaveUp := c.overdue() || c.process.closed()
		return !c.waits() || gaveUp || c.missing[0] != l.name
	})
}

// checkWaiters runs at every tick. It checks the load of blocked waiters, and the delay of all others.
func (r *recorder) checkWaiters() {
	r.mu.Lock()
	defer r.mu.Unlock()

	for _, l := range r.locks {
		if len(l.asking) == 0 {
			continue
		}

		waiters := l.waiters()
		for _, c := range waiters {
			r.checkLaterLocks(c)
		}
		if slices.ContainsFunc(l.asking, (*call).overdue) {
			l.watch.requests = nil // a link cannot tell last attempts from the requests of a waiter
		}

		getsNoAnswer := func(c *call) bool { return r.usedDeadConnectionSince(c, r.Now()) }
		if len(waiters) == 0 || !r.hasHealthyQuorums(r.Now()) || slices.ContainsFunc(waiters, getsNoAnswer) {
			// No progress is guaranteed, so both measurements start over.
			l.watch.idleSince = r.Now()
			l.watch.requests = nil
			continue
		}
		r.checkLoadOrIdleTime(l, waiters)
	}
}

// checkLoadOrIdleTime takes a new sample of a lock's keys. It checks the waiters' load if the keys
// block a waiter, and the lock's idle time otherwise.
func (r *recorder) checkLoadOrIdleTime(l *lock, waiters []*call) {
	values, stable := r.sampleKeys(l.name, l.watch.values)
	l.watch.values = values

	if blocker := r.firstBlocker(l, waiters, stable); blocker != "" {
		l.watch.blocker = blocker
		l.watch.idleSince = r.Now()
		r.checkLoad(l, waiters)
	} else {
		l.watch.requests = nil
		r.checkIdleTime(l, waiters)
	}
}
