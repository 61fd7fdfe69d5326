package redlock

import (
	"fmt"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock/internal/gap"
)

// This file makes a [waiter] leave the gaps that package gap schedules for clients without a ticket.

// noteRivals calls noteHolder for each holder that blocked the waiter's last attempt.
func (w *waiter) noteRivals() {
	for _, master := range w.refusal.Masters() {
		if held, ok := master.Err.(*heldError); ok {
			w.noteHolder(held.value)
		}
	}
}

// noteHolder records whether the lock's holder uses another library; see package gap. value is the
// value of the holder's key, or "" if unknown. With [WithOtherLibraries], any holder counts as another
// library.
func (w *waiter) noteHolder(value string) {
	if w.settings.otherLibraries || gap.IsOtherLibraryValue(value) {
		w.core.gaps.ExpectOtherLibrary(w.name)
	}
}

// awaitGap blocks while the client is leaving a gap. It returns when the gap is over, the masters
// hand the lock to the waiter, or the caller is running out of time. If the waiter's next attempt
// could precede the handover that closes the gap, awaitGap requests that handover first.
func (w *waiter) awaitGap(now clock.Reading) {
	core := w.core
	left, owesHandover := w.gapLeft(now)
	if left == 0 && !owesHandover {
		return
	}
	w.endEarlyPermit()
	pause := min(left, w.spareTime())
	if isLong := pause > 2*core.gaps.Linger(); isLong {
		w.prepareLongPause(pause)
	}
	w.sleepThroughGap(now, pause)
	leavesEarly := pause < left || w.timeLeft() <= 0
	asksUncalled := !w.called && w.interrupted() == nil
	if asksUncalled && (owesHandover || leavesEarly) {
		core.handovers.HandOver(w.target()) // the attempt must not overtake the handover
	}
}

// prepareLongPause is called before a waiter sleeps through a long gap. It records the gap as the
// reason for the wait, unless there already is one. It also adds the waiter's ticket to the wait
// lists, so that clients that ignore the gap cannot overtake it.
func (w *waiter) prepareLongPause(pause time.Duration) {
	if w.reason == nil {
		const format = "redlock: acquire %q: %w, or briefly left free for clients of another library"
		w.setReason(fmt.Errorf(format, w.name, ErrHeld))
	}
	needsPlace := !w.ticket.issued() && pause < w.timeLeft()
	if needsPlace && w.ensureTicket() {
		w.poll()
	}
}

// sleepThroughGap sleeps until pause has elapsed since start. It returns early if a quorum hands
// the lock to the waiter or the caller cannot wait any longer. The masters' messages may arrive
// separately, so it keeps a running count.
func (w *waiter) sleepThroughGap(start clock.Reading, pause time.Duration) {
	core := w.core
	for calls := 0; !w.called && core.Since(start) < pause && w.mayWait(); {
		calls += w.front.Inbox.Wait(w.ctx, min(pause-core.Since(start), w.timeLeft()))
		w.called = calls >= w.core.settings.need
	}
}

// spareTime returns how long the caller can spend in a gap and still acquire a free lock before its
// context's deadline: half of what remains after allowing for the requests that follow.
func (w *waiter) spareTime() time.Duration {
	const tripsAfterGap = 6 // a handover, a poll, an attempt, and perhaps a confirmation and a hold
	deadline, ok := w.ctx.Deadline()
	if !ok {
		return clock.Forever
	}
	return max(time.Until(deadline)-tripsAfterGap*w.core.RoundTrip(), 0) / 2
}
