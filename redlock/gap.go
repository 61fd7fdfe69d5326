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

// A busy lock is never free, because each release reserves it for the next ticket. So a client
// without a ticket would never get it. That is a client of another library, of version 0.1, or one
// whose user may not use channels. For these clients, some releases leave a gap: the client keeps
// its own callers back, and asks for the handover only when the gap ends.
//
//	gap    length  how often     for whom
//	long   300 ms  every 750 ms  another library, for 5 minutes after a waiter has seen it hold the lock
//	short    5 ms  every 100 ms  all other clients without a ticket
//
// A long gap leaves the lock free. A short gap usually keeps back only the callers of this client,
// and the release still wakes the next waiter. legacy.go has the exception.
//
// A gap has three parts. Waiters note which kinds of holders they meet (noteHolder). A release
// begins the gap (leaveGap). Callers stay back until the gap ends (awaitGap).
//
// Every gap ends with a handover, but any client may take the lock before that, and so pass the
// waiters. A holder that may have passed the waiters hands the lock over with its release, so that
// it cannot pass them again. Safety does not depend on gaps.
const (
	// A long gap takes the last longGap of each longPeriod. The periods follow the masters' time, so
	// that all clients pause together. longGap is longer than the pauses of redsync, which are up to
	// 250 ms.
	longGap    = 300 * time.Millisecond
	longPeriod = 750 * time.Millisecond

	// A short gap lasts at least minShortGap. A busy lock has one in each shortPeriod.
	minShortGap = 5 * time.Millisecond
	shortPeriod = 100 * time.Millisecond

	// otherLibraryWindow is how long the client leaves long gaps after it has seen another library
	// hold the lock.
	otherLibraryWindow = 5 * time.Minute
)

// shortGap returns how long a lock must stay free so that a client without a ticket can receive the
// message about the release, and take the lock.
func (c *core) shortGap() time.Duration { return minShortGap + 2*c.roundTrip() }

// sinceGap divides the masters' time into periods, each of which ends with a gap of the given
// length. It returns the time since the last of these gaps ended. During a gap the result is
// negative: -20 ms means that the gap lasts for another 20 ms.
func (c *core) sinceGap(gap, period time.Duration, now clock.Reading) time.Duration {
	sinceStart := (c.masters.Time(now) + gap.Microseconds()) % period.Microseconds()
	return time.Duration(sinceStart)*time.Microsecond - gap
}

// noteRivals calls noteHolder for each holder that has refused the waiter's last attempt.
func (w *waiter) noteRivals() {
	for _, master := range w.refusal.Masters() {
		if held, ok := master.Err.(*heldError); ok {
			w.noteHolder(held.value)
		}
	}
}

// noteHolder checks whether the lock's holder is a client that cannot wait in line: one of version
// 0.1, or of another library. If so, this client will leave the lock free at times, so that such a
// client can get it again.
//
// value is the value of the holder's key, or "" if the waiter does not know it. With
// [WithOtherLibraries], every holder counts as another library, unless it is of version 0.1.
func (w *waiter) noteHolder(value string) {
	records, now := &w.client.core.gaps, w.settings.clock.Now().Boot
	switch {
	case isOldVersionValue(value):
		records.update(w.name, now, func(r *gapRecord) { r.oldVersionUntil = now + oldVersionWindow })
	case w.settings.otherLibraries || isOtherLibraryValue(value):
		records.update(w.name, now, func(r *gapRecord) { r.otherLibraryUntil = now + otherLibraryWindow })
	}
}

// isOtherLibraryValue reports whether a key has a value that this version never writes.
func isOtherLibraryValue(value string) bool {
	isOurs := keyspace.OwnerOf(value) != "" || value == transport.SharedHolder || transport.IsReservation(value)
	return value != "" && !isOurs
}

// leaveGap runs before a release is sent, and checks whether a gap is due: a pause in which clients
// without a ticket can get the lock. If so, leaveGap adjusts the release and begins the gap.
func (g *grant) leaveGap(release *round) {
	now := release.start.Boot
	record := release.core.gaps.find(release.Name, now)
	sharedWithOtherLibrary := record.expectsOtherLibrary(now) && release.settings.exclusive()
	if sharedWithOtherLibrary && !record.hadLock {
		release.core.gaps.update(release.Name, now, func(r *gapRecord) { r.hadLock = true })
	}
	switch {
	case release.Keep > 0: // the minimum hold keeps the lock taken, so a gap would be of no use
	case sharedWithOtherLibrary && g.heldDuringLongGap(release):
		g.leaveLongGap(release)
	case record.owesGapToOldVersion(release) || g.heldAtEndOfShortPeriod(release):
		g.leaveShortGap(release, record)
	}
}

// heldDuringLongGap reports whether the time from the grant to the release overlaps a long gap.
func (g *grant) heldDuringLongGap(release *round) bool {
	held := release.start.Boot - g.grantedAt
	return release.core.sinceGap(longGap, longPeriod, release.start) < held
}

// heldAtEndOfShortPeriod reports whether a shortPeriod has ended while this holder used the lock,
// so that its release must leave a short gap. The holder's attempt and the handover before it count
// as use too. Otherwise a period could end between two holders, and neither would leave the gap.
func (g *grant) heldAtEndOfShortPeriod(release *round) bool {
	used := release.start.Boot - g.claim.start.Boot + release.core.roundTrip()
	return release.core.sinceGap(0, shortPeriod, release.start) < used
}

// leaveLongGap begins a long gap, in which the clients of another library can get the lock. Usually
// the release then wakes no waiter, so that the lock stays free. But a holder that has not waited
// in line may have passed the waiters, so its release hands the lock over to them at once.
func (g *grant) leaveLongGap(release *round) {
	tenure := g.endTenure(release)
	release.Wake = !tenure.waitedInLine
	release.core.beginGap(release.Name, longGap, release.settings)
}

// leaveShortGap makes the release hand the lock over, and keeps the waiting callers of this client
// back for a moment. If no other client has a ticket, the lock is free during that moment.
func (g *grant) leaveShortGap(release *round, record gapRecord) {
	tenure := g.endTenure(release)
	release.Wake = true
	offerToOldVersion(release, tenure)
	if !tenure.callersWait {
		return
	}
	length := minShortGap
	if release.Yield || record.expectsOldVersion(release.start.Boot) {
		length = release.core.shortGap()
	}
	release.core.beginGap(release.Name, length, release.settings)
}

// An endedTenure describes a tenure that has just ended because a gap is due. A tenure is the time
// for which a client passes a lock among its own callers.
type endedTenure struct {
	// origin says how the first caller of the tenure has got the lock.
	origin queue.Origin

	// waitedInLine is true if that caller or the last holder has waited with a ticket. Otherwise the
	// client may have taken the lock during a gap, and passed the waiters.
	waitedInLine bool

	// callersWait is true if more callers of this client wait for the lock.
	callersWait bool
}

// endTenure makes this release the last before the client stops passing the lock among its own
// callers, even if that tenure has time left.
func (g *grant) endTenure(release *round) endedTenure {
	origin, callersWait := g.queues.EndTenure(&g.lease, release.start.Boot)
	waitedInLine := origin == queue.FromList || g.claim.ticket != ""
	return endedTenure{origin: origin, waitedInLine: waitedInLine, callersWait: callersWait}
}

// beginGap keeps the client's callers away from a lock for a time, and then asks the masters to hand
// the lock over. The new gap replaces an earlier gap of the same lock.
func (c *core) beginGap(name string, length time.Duration, s *settings) {
	now := c.clock.Now().Boot
	end := now + length
	c.gaps.update(name, now, func(r *gapRecord) { r.gapEnd = end })
	c.runInBackground(func() {
		c.clock.Sleep(c.lifetime, end-c.clock.Now().Boot)
		c.endGap(name, end, s)
	})
}

// endGap asks for the handover that ends a gap, unless another gap has begun that ends later.
func (c *core) endGap(name string, end time.Duration, s *settings) {
	now := c.clock.Now().Boot
	if replaced := c.gaps.find(name, now).gapEnd > end; replaced {
		return
	}
	c.handOver(name, s)
	c.gaps.update(name, now, func(r *gapRecord) {
		if r.gapEnd == end {
			r.gapEnd = 0
		}
	})
}

// gapLeft returns how long a caller must wait before it asks for a lock, because the client is
// leaving a gap for other clients. owesHandover is true if the client has begun a gap, and has not
// yet asked the masters for the handover that ends it. Readers and callers for a slot ignore gaps.
func (c *core) gapLeft(name string, s *settings, now clock.Reading) (left time.Duration, owesHandover bool) {
	record := c.gaps.find(name, now.Boot)
	if !s.exclusive() {
		return 0, false
	}
	var longGapLeft time.Duration
	if record.hadLock && record.expectsOtherLibrary(now.Boot) {
		longGapLeft = -c.sinceGap(longGap, longPeriod, now)
	}
	ownGapLeft := record.gapEnd - now.Boot
	return max(longGapLeft, ownGapLeft, 0), record.gapEnd != 0
}

// awaitGap keeps the waiter from asking for the lock while the client leaves a gap for other
// clients. It returns when the gap has ended, when the masters hand the lock to the waiter, or when
// the caller is running out of time.
func (w *waiter) awaitGap(now clock.Reading) {
	core := w.client.core
	gap, owesHandover := core.gapLeft(w.name, w.settings, now)
	if gap == 0 && !owesHandover {
		return
	}
	pause := min(gap, w.spareTime())
	if isLong := pause > 2*core.shortGap(); isLong {
		w.prepareLongPause(pause)
	}
	w.sleepThroughGap(now, pause)
	leavesEarly := pause < gap || w.timeLeft() <= 0
	asksUncalled := !w.called && w.interrupted() == nil
	if asksUncalled && (owesHandover || leavesEarly) {
		core.handOver(w.name, w.settings) // the attempt must not overtake the handover
	}
}

// prepareLongPause runs before a waiter sleeps through a long gap. It records the gap as the reason
// for the wait, unless the waiter has a reason already. It also puts the waiter's ticket into the
// masters' lists, so that clients that do not observe the gap cannot pass the waiter meanwhile.
func (w *waiter) prepareLongPause(pause time.Duration) {
	if w.reason == nil {
		const format = "redlock: acquire %q: %w: or left free for a moment, for clients of another library"
		w.setReason(fmt.Errorf(format, w.name, ErrHeld))
	}
	needsPlace := !w.ticket.issued() && pause < w.timeLeft()
	if needsPlace && w.ensureTicket() {
		w.poll()
	}
}

// sleepThroughGap sleeps until stay has passed since start. It returns early if a quorum of the masters
// has handed the lock to the waiter, or if the caller may not wait any longer. The masters'
// messages may arrive at different times, so sleepThroughGap adds them up.
func (w *waiter) sleepThroughGap(start clock.Reading, pause time.Duration) {
	core := w.client.core
	for calls := 0; !w.called && core.since(start) < pause && w.mayWait(); {
		calls += w.queue.Inbox.Wait(w.ctx, min(pause-core.since(start), w.timeLeft()))
		w.called = calls >= w.client.settings.need
	}
}

// spareTime returns how long the caller can wait for the end of a gap, and still get a free lock
// before the deadline of its context. It sets aside the time for the requests that follow the gap,
// and returns half of the rest.
func (w *waiter) spareTime() time.Duration {
	const tripsAfterGap = 6 // a handover, a poll, and an attempt that may need a confirmation and a hold
	deadline, ok := w.ctx.Deadline()
	if !ok {
		return clock.Forever
	}
	return max(time.Until(deadline)-tripsAfterGap*w.client.core.roundTrip(), 0) / 2
}

// A gapRecord is what a client remembers about the gaps of one lock, which are the pauses that it
// leaves for clients without a ticket. Its times are on the boot-time clock. The zero value stands
// for a lock about which the client knows nothing.
type gapRecord struct {
	// otherLibraryUntil is the time until which the client expects another library to want the lock.
	otherLibraryUntil time.Duration

	// oldVersionUntil is the same for a client of version 0.1, see legacy.go.
	oldVersionUntil time.Duration

	// hadLock is true once the client has released the lock while it expected another library. Only
	// from then on do its callers stay back in every long gap.
	hadLock bool

	// gapEnd is the end of the gap that a release of this client has begun. It is 0 if there is no
	// such gap, or if the client has asked for the handover that ends it.
	gapEnd time.Duration
}

func (r gapRecord) expectsOtherLibrary(now time.Duration) bool { return now < r.otherLibraryUntil }

// neededUntil returns the time from which the client may drop the record. A record outlives its gap,
// because the timer that ends the gap may be late.
func (r gapRecord) neededUntil() time.Duration {
	forLateTimer := min(r.gapEnd, longGap) // 0 if there is no gap
	return max(r.otherLibraryUntil, r.oldVersionUntil, r.gapEnd+forLateTimer)
}

// maxGapRecords bounds the records of a client.
const maxGapRecords = 1024

// gapRecords has a [gapRecord] for each lock that is in a gap, or for which the client expects a
// client without a ticket.
type gapRecords struct {
	// neededUntil is the time from which none of the records is needed. Usually it has passed, and
	// find then needs no mutex.
	neededUntil atomic.Int64

	// mu guards byName.
	mu     checked.Mutex
	byName map[string]gapRecord
}

// find returns a copy of the record of a lock, or the zero value.
func (all *gapRecords) find(name string, now time.Duration) gapRecord {
	if int64(now) >= all.neededUntil.Load() {
		return gapRecord{}
	}
	all.mu.Lock()
	defer all.mu.Unlock()
	return all.byName[name]
}

// update changes the record of a lock, and drops the record if it is no longer needed. If the lock
// has no record yet and the map is full, the change is lost.
func (all *gapRecords) update(name string, now time.Duration, change func(*gapRecord)) {
	all.mu.Lock()
	defer all.mu.Unlock()
	record, known := all.byName[name]
	change(&record)
	if record.neededUntil() <= now {
		delete(all.byName, name)
		return
	}
	if known || all.makeRoom(now) {
		all.byName[name] = record
		all.neededUntil.Store(max(all.neededUntil.Load(), int64(record.neededUntil())))
	}
}

// makeRoom reports whether the map can take one more record. If the map is full, makeRoom first
// drops records, and keeps only those of locks that another library has held recently. The caller
// holds mu.
func (all *gapRecords) makeRoom(now time.Duration) bool {
	if all.byName == nil {
		all.byName = map[string]gapRecord{}
	}
	if len(all.byName) == maxGapRecords {
		maps.DeleteFunc(all.byName, func(_ string, r gapRecord) bool {
			return r.neededUntil() < now+otherLibraryWindow/2
		})
	}
	return len(all.byName) < maxGapRecords
}
