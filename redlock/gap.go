package redlock

import (
	"fmt"
	"maps"
	"sync/atomic"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/keyspace"
	"github.com/quorumlock/quorumlock/redlock/internal/checked"
	"github.com/quorumlock/quorumlock/redlock/internal/queue"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// A poller is a client without a ticket: one of another library, of version 0.1, or without the rights for channels. It never finds a lock
// free that goes from handover to handover. So some releases begin a gap, in which the client's own callers stay back.
//
// Every gap ends with a handover. But any client may take the lock before that. So a holder that may have done so hands the lock over at once.

const (
	// Other libraries get long gaps. They follow the masters' time, so that all clients leave the same ones.
	longGap    = 300 * time.Millisecond // longer than the pauses of redsync, which are up to 250 ms
	longPeriod = 750 * time.Millisecond

	// All other pollers get short gaps.
	minShortGap = 5 * time.Millisecond
	shortPeriod = 100 * time.Millisecond

	// For so long, the client expects a poller after it has seen such a holder.
	otherLibraryStay = 5 * time.Minute
	oldVersionStay   = 10 * time.Second

	maxPolledLocks = 1024
)

// polledLocks has the locks that have a gap, or for which the client expects pollers. Its times are on the boot-time clock.
type polledLocks struct {
	until atomic.Int64 // the latest of all, so that other locks need no mutex

	mu     checked.Mutex
	byName map[string]polledLock
}

type polledLock struct {
	otherLibrary, oldVersion time.Duration // until when the client expects each
	served                   bool          // it has had the lock beside the other library; until then, it does not stay back
	gapEnd                   time.Duration // of the client's own gap; 0 once the handover is sent
}

// until returns when the entry is no longer needed. The timer of a gap may be late.
func (l polledLock) until() time.Duration {
	return max(l.otherLibrary, l.oldVersion, l.gapEnd+min(l.gapEnd, longGap))
}

func (all *polledLocks) find(name string, now time.Duration) polledLock {
	if int64(now) >= all.until.Load() {
		return polledLock{}
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	return all.byName[name]
}

func (all *polledLocks) update(name string, now time.Duration, change func(*polledLock)) {
	all.mu.Lock()
	defer all.mu.Unlock()
	lock, known := all.byName[name]
	if change(&lock); lock.until() <= now {
		delete(all.byName, name)
		return
	}
	if all.byName == nil {
		all.byName = map[string]polledLock{}
	}
	if !known && len(all.byName) == maxPolledLocks {
		maps.DeleteFunc(all.byName, func(_ string, other polledLock) bool { return other.until() < now+otherLibraryStay/2 })
	}
	if known || len(all.byName) < maxPolledLocks {
		all.byName[name] = lock
		all.until.Store(max(all.until.Load(), int64(lock.until())))
	}
}

// noteRivals notes the holders that have refused the last attempt.
func (w *waiter) noteRivals() {
	for _, master := range w.refusal.Masters() {
		if held, ok := master.Err.(*heldError); ok {
			w.noteHolder(held.value)
		}
	}
}

// noteHolder runs when the waiter finds the lock taken. value is "" if it is not known.
func (w *waiter) noteHolder(value string) {
	polled, now := &w.client.core.polled, w.settings.clock.Now().Boot
	switch {
	case keyspace.IsRandomPart(value):
		polled.update(w.name, now, func(l *polledLock) { l.oldVersion = now + oldVersionStay })
	case w.settings.otherLibraries || isOfOtherLibrary(value):
		polled.update(w.name, now, func(l *polledLock) { l.otherLibrary = now + otherLibraryStay })
	}
}

func isOfOtherLibrary(value string) bool {
	return value != "" && keyspace.OwnerOf(value) == "" && value != transport.SharedHolder && !transport.IsReservation(value)
}

// shortGap returns how long a lock must stay free so that a waiter of version 0.1 can take it.
func (c *core) shortGap() time.Duration { return minShortGap + 2*c.roundTrip() }

// sinceGap returns how long ago a gap has ended, if each period of the masters' time ends with one. During a gap, it is negative.
func (c *core) sinceGap(gap, period time.Duration, now clock.Reading) time.Duration {
	sinceStart := (c.masters.Time(now) + gap.Microseconds()) % period.Microseconds()
	return time.Duration(sinceStart)*time.Microsecond - gap
}

// leaveGap lets a release begin a gap if one is due.
func (g *grant) leaveGap(r *round) {
	core, now := r.core, r.start.Boot
	lock := core.polled.find(r.Name, now)
	otherLibrary, oldVersion := now < lock.otherLibrary && r.settings.exclusive(), now < lock.oldVersion
	if otherLibrary && !lock.served {
		core.polled.update(r.Name, now, func(l *polledLock) { l.served = true })
	}
	used := now - g.claim.start.Boot + core.roundTrip() // with the handover before it, so that the holds of a busy lock cover all its time
	long := otherLibrary && core.sinceGap(longGap, longPeriod, r.start) < now-g.grantedAt
	short := oldVersion && r.Wake || core.sinceGap(0, shortPeriod, r.start) < used
	if r.Keep > 0 || !long && !short {
		return
	}
	from, callersWait := g.queues.EndTenure(&g.lease, now)
	inOrder := from == queue.FromList || g.claim.ticket != ""
	if long {
		r.Wake = !inOrder
		core.beginGap(r.Name, longGap, r.settings)
		return
	}
	// Only the masters know whether a waiter of version 0.1 is there. A lone caller that awaits their reply can still stay back.
	awaitsReply := from == queue.FromQueue && !callersWait && r.settings.maxWait > 0 && !r.settings.releaseReturnsAtOnce
	r.Wake, r.Announce = true, r.Announce || inOrder || callersWait
	r.Yield = r.Announce && (inOrder || awaitsReply)
	if callersWait && (r.Yield || oldVersion) {
		core.beginGap(r.Name, core.shortGap(), r.settings)
	} else if callersWait {
		core.beginGap(r.Name, minShortGap, r.settings)
	}
}

// beginGap keeps the client's callers back for a time, and then hands the lock over. It replaces an earlier gap.
func (c *core) beginGap(name string, length time.Duration, s *settings) {
	now := c.clock.Now().Boot
	end := now + length
	c.polled.update(name, now, func(l *polledLock) { l.gapEnd = end })
	c.runInBackground(func() {
		c.clock.Sleep(c.lifetime, end-c.clock.Now().Boot)
		now := c.clock.Now().Boot
		if c.polled.find(name, now).gapEnd > end {
			return
		}
		c.leave(name, "", true, s)
		c.polled.update(name, now, func(l *polledLock) {
			if l.gapEnd == end {
				l.gapEnd = 0
			}
		})
	})
}

// gapLeft returns for how long callers must stay back, and whether the client owes the handover.
func (c *core) gapLeft(name string, s *settings, now clock.Reading) (left time.Duration, owed bool) {
	lock := c.polled.find(name, now.Boot)
	if !s.exclusive() {
		return 0, false
	}
	if lock.served && now.Boot < lock.otherLibrary {
		left = -c.sinceGap(longGap, longPeriod, now)
	}
	return max(left, lock.gapEnd-now.Boot, 0), lock.gapEnd != 0
}

// awaitGap waits until the present gap has ended, the masters call the waiter, or the waiter can
// spare no more time.
func (w *waiter) awaitGap(now clock.Reading) {
	core := w.client.core
	gap, owesHandover := core.gapLeft(w.name, w.settings, now)
	if gap == 0 && !owesHandover {
		return
	}
	stay := min(gap, w.spareTime())
	isLong := stay > 2*core.shortGap()
	if isLong && w.reason == nil {
		w.reason = fmt.Errorf("redlock: acquire %q: %w: or left free for a moment, for clients of another library", w.name, ErrHeld)
	}
	if isLong && !w.ticket.drawn() && stay < w.timeLeft() && w.drawTicket() {
		w.poll() // clients that know of no gap must not pass the waiter meanwhile
	}
	for calls := 0; !w.called && core.since(now) < stay && w.mayWait(); {
		calls += w.inbox.Wait(w.ctx, min(stay-core.since(now), w.timeLeft()), w.reason) // the masters may call at different times
		w.called = calls >= w.client.settings.need
	}
	leavesEarly := stay < gap || w.timeLeft() <= 0
	if !w.called && w.interrupted() == nil && (owesHandover || leavesEarly) {
		core.leave(w.name, "", true, w.settings) // the attempt must not overtake the handover
	}
}

// spareTime returns how long the caller can stay back, and still get a free lock before the deadline
// of its context. That is half of what remains after the requests that follow a gap.
func (w *waiter) spareTime() time.Duration {
	const tripsAfterGap = 6 // a handover, a poll, and an attempt that may need a confirmation and a hold
	deadline, ok := w.ctx.Deadline()
	if !ok {
		return clock.Forever
	}
	return max(time.Until(deadline)-tripsAfterGap*w.client.core.roundTrip(), 0) / 2
}
