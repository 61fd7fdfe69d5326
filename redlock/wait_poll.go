package redlock

import (
	"time"

	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock/internal/round"
	"github.com/quorumlock/quorumlock/redlock/internal/vote"
)

// This file has what a [waiter] does in line: it polls the masters, and sleeps until the lock may have changed.

// awaitTurn waits in line, alternately polling and sleeping. It returns when an attempt could
// succeed, a poll cannot reach a quorum, or the caller cannot wait any longer. See [waiterState]
// for the full list.
func (w *waiter) awaitTurn() error {
	defer func() { w.lastHeldAt = w.waited() }()
	began, wasFree := w.waited(), false
	for !w.called && w.mayWait() {
		v, sent := w.poll()
		if !sent {
			return nil
		}
		holder, _ := v.Holder()
		w.noteHolder(holder)
		if v.worthAttempt(wasFree) {
			return nil
		}
		if err := w.awaitChange(&v); err != nil {
			return err
		}
		if w.priority.attemptIsDue(w.waited(), w.waited()-began) {
			return nil
		}
		// A poll that does not find the lock free normally resets wasFree. But a slot can be reserved
		// again and again for a client that is configured with fewer slots and never takes it, so a
		// waiter for a slot might never find it free twice in a row.
		wasFree = v.Free() || wasFree && w.settings.slots > 1
	}
	return nil
}

// A pollResult is what a waiter learns from polling the lock. The ballot is won if a quorum reports
// that it is the waiter's turn.
type pollResult struct {
	vote.Ballot
	connected  bool // the masters can wake the waiter
	connecting bool // not connected, but the caller has only just reached the front of the queue
}

// worthAttempt reports whether the waiter should try to acquire the lock now. It should if its turn
// has come, or if a quorum is unreachable, since only a failed attempt leads to backingOff or to
// giving up.
//
// A free lock alone is not enough, because an earlier client is first in line. The waiter tries it
// only if the masters cannot wake the waiter, or if wasFree is true: an earlier poll, normally the
// previous one, also found the lock free, and the waiter has already requested a handover.
func (v *pollResult) worthAttempt(wasFree bool) bool {
	if v.Won() || v.Unreachable() {
		return true
	}
	noWakeupExpected := wasFree || !v.connected
	return v.Free() && noWakeupExpected
}

// poll adds the ticket to any wait lists that lack it and returns the lock's state on the masters.
// It reports a held lock or an outage to the queue, and updates w.reason if the lock is taken. It sends
// nothing if the caller's time runs out at the gate.
func (w *waiter) poll() (_ pollResult, sent bool) {
	core := w.core
	w.urgent = true // the lock may be reserved for its ticket meanwhile
	p, err := w.awaitPermit(1, w.timeLeft)
	if err != nil {
		return pollResult{}, false
	}
	r := newRequest(core, w.settings, transport.WaitRequest(w.kind.onMasters(), w.name, w.ticket.text))
	w.kind.adjustPoll(w, r)
	r.expectVetoes()
	r.LimitReservations(w.reservationLimit())
	if !w.ticket.listed {
		r.RefuseIfTicketAfter(core.Masters.Time(r.Start) + core.handovers.Reservation().Microseconds())
	}
	r.Allowed = p.allowed
	r.Send()
	p.End()
	r.Wait(w.ctx, w.untilKnownOrWoken())
	if !w.ticket.listed && w.moveBehindLaterTickets(r) {
		return w.poll()
	}
	r.vetoForReaders(w.ctx)
	v := pollResult{Ballot: r.Snapshot(), connected: w.core.subscriptions.Connected()}
	if failure := r.reportFailure(); v.Taken() {
		w.reason = failure
	}
	v.connecting = !v.connected && w.waited() < core.handovers.Reservation()
	return v, true
}

// untilKnownOrWoken returns the wait policy for a poll. It is like untilWonOrTaken, except that
// once a quorum has replied, a message from a master also stops the wait. Otherwise a waiter held
// up by a slow master could miss its reservation at every handover.
func (w *waiter) untilKnownOrWoken() round.Policy {
	until := untilWonOrTaken
	until.Inbox = &w.front.Inbox
	until.Decided = func(b *vote.Ballot) bool {
		return untilWonOrTaken.Decided(b) || b.Quorate() && w.front.Inbox.HasMessage()
	}
	return until
}

const (
	// maxQuiet limits how long a waiter sleeps while expecting the holder to wake it, because the
	// message may be lost or an operator may delete the key. A longer [WithRetry] backoff overrides
	// it.
	maxQuiet = 4 * time.Second

	// The sleep is also limited to the waiter's own TTL, because the clients that would wake it may
	// disappear. minQuiet is a floor on that limit, so that a short TTL does not cause constant
	// polling.
	minQuiet = 250 * time.Millisecond

	// maxListPause limits every sleep while in line, because the wait list expires a minute after
	// its last use. Package otherlist remembers a misfit for no longer than that either.
	maxListPause = 50 * time.Second
)

// awaitChange sleeps until the lock's state may have changed since the poll v. If v found the lock
// free, it first asks the masters to hand it to the first client in line.
func (w *waiter) awaitChange(v *pollResult) error {
	quiet := v.QuietFor(maxListPause)
	// If there is no holder, any keys are leftovers or belong to competing clients.
	hasHolder := v.Taken() || w.priority.awaitsReaders(&v.Ballot)
	messageWillCome := quiet > 0 && v.connected
	switch {
	case v.Free(): // an earlier client is first in line, and no release has woken it
		w.core.handovers.HandOver(w.target())
		w.handedOverAt = w.waited()
		w.pause(w.core.handovers.Reservation())
	case v.connecting || !hasHolder:
		return w.backOff(0, w.shortBackoff())
	case !messageWillCome:
		return w.backOff(0, maxListPause)
	default:
		w.retries, w.refusals = 0, 0
		quiet = min(quiet, max(w.settings.ttl, minQuiet))
		w.pause(min(quiet, max(maxQuiet, w.settings.retryMax)))
	}
	return nil
}

// shortReservation is the tightest limit that a waiter places on another client's reservation (see
// reservationLimit). A live client responds within its master timeout, which by default is no longer
// than this. With this limit, the lock reaches the next waiter in under a second if the first has
// disappeared.
const shortReservation = maxMasterTimeout

// reservationLimit returns how long the waiter lets the masters reserve the lock for another
// client, which may have disappeared. This is usually the waiter's TTL, because the progress
// guarantee allows a delay of one TTL.
//
// If the waiter just found the lock free and requested the handover itself, the limit is only
// shortReservation, because the lock may already have been free for a full TTL while the waiter
// slept.
func (w *waiter) reservationLimit() time.Duration {
	justHandedOver := w.handedOverAt > 0 && w.waited()-w.handedOverAt < shortReservation+transport.OverdueTime
	if justHandedOver {
		return shortReservation
	}
	return max(w.settings.ttl, shortReservation)
}
