package redlock

import (
	"errors"
	"fmt"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock/internal/queue"
	"github.com/quorumlock/quorumlock/redlock/internal/vote"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// A waiterState says what a [waiter] is doing. A waiter begins as arriving, and returns from
// competing, either with the lock or with the reason why it gives up.
//
//	from        to          when
//	arriving    competing   the lock may be free, which is the usual case
//	arriving    joining     the waiter knows that other clients come first
//	competing   joining     another client has the lock
//	competing   backingOff  too few masters have answered, or they need an operator
//	joining     inLine      the waiter has a ticket
//	joining     backingOff  a ticket is of no use, because the masters cannot wake the waiter
//	inLine      competing   the masters call the waiter, or a poll shows that the lock is free
//	backingOff  competing   the backoff has passed
//
// A pause also ends if the caller's context ends, its maximum wait has passed, or the client is closed.
// The waiter then moves on to competing, which makes the last attempt or returns the error.
type waiterState uint8

const (
	arriving   waiterState = iota // it stays back if the lock has a gap, see gap.go
	competing                     // it asks the masters for the lock
	joining                       // it draws a ticket, unless it has one
	inLine                        // it keeps its ticket in the masters' lists, and sleeps between polls
	backingOff                    // it sleeps for a random time, because no message will wake it
)

// A waiter is the caller at the front of a lock's queue: the only one in that queue that talks to
// the masters about this lock. [waiterState] shows its states, and handover.go shows how the lock
// gets from a holder to the next waiter.
type waiter struct {
	acquisition

	// since is when the caller came to the front of the queue. All times below count from here.
	since clock.Reading

	// queue is the lock's queue. Its inbox receives the masters' messages about the lock.
	queue *queue.Queue

	// ticket is the waiter's place among the waiting clients. The waiter keeps it until it has the
	// lock or gives up, so that no later client passes it twice.
	ticket ticket

	// called is true from the moment at which a quorum has reserved the lock for this waiter, until
	// the next pause or failed attempt.
	called bool

	// reason says why the caller does not have the lock yet. It is nil until the waiter knows of any.
	reason error

	// refusal has the masters' answers to the last failed attempt. It is nil before the first one.
	refusal *QuorumError

	// retries counts the backoffs and the returns to the line. Each retry doubles the limit of the
	// next backoff. The count starts again at 0 whenever the waiter can sleep behind a holder that
	// will wake it, or some masters have reserved a slot for it.
	retries int

	// refusals counts the failed attempts, and starts again at 0 whenever the waiter can sleep behind a holder.
	refusals int

	// lastHeldAt is the last time at which the waiter was waiting for another client. Since then, only
	// failures of the masters have kept it from the lock.
	lastHeldAt time.Duration

	// handedOverAt is when the waiter last found the lock free, and asked the masters to hand it over
	// to the first client in line. It is 0 if that has never happened.
	handedOverAt time.Duration

	// nextStuckCheck is the earliest time at which the waiter checks again whether the lock is stuck.
	nextStuckCheck time.Duration

	// priority is used only by a reader that fails again and again, see readers_priority.go.
	priority writerPriority

	// releases is used only beside clients of version 0.1, see legacy.go.
	releases releaseSubscription
}

// run returns the lock, or the reason for the wait. taken says that the client already knows of
// another client that has the lock or comes first.
func (w *waiter) run(taken bool) (l *Lock, err error) {
	defer func() { w.leave(l != nil) }()
	for state := arriving; l == nil && err == nil; {
		switch state {
		case arriving:
			state = w.arrive(taken)
		case competing:
			l, state, err = w.ask()
		case joining:
			state, err = w.join()
		case inLine:
			state, err = competing, w.awaitTurn()
		case backingOff:
			state, err = competing, w.awaitRetry()
		}
	}
	return l, err
}

// arrive returns the state in which a new waiter goes on. Usually that is competing. It is joining
// if other clients are known to come first, because an attempt would then pass them or be in vain.
func (w *waiter) arrive(taken bool) waiterState {
	if waitedInQueue := w.reason != nil; waitedInQueue {
		w.noteHolder("")
	}
	w.awaitGap(w.since)
	othersComeFirst := taken || w.ticket.issued()
	if !othersComeFirst || w.timeLeft() <= 0 {
		return competing
	}
	if w.reason == nil {
		w.setReason(fmt.Errorf("redlock: acquire %q: %w: it has waited longer", w.name, ErrHeld))
	}
	if w.settings.exclusive() && !w.client.subscriptions.Connected() {
		w.client.core.sleep(w.ctx, minShortGap) // the next client needs this time to take the lock
	}
	return joining
}

// ask competes for the lock. It returns the lock, or the next state, or the error with which the
// caller gives up.
func (w *waiter) ask() (*Lock, waiterState, error) {
	l, failure := w.compete(w.ticket.text)
	if failure == nil {
		return l, competing, nil
	}
	if err := w.noteFailure(failure); err != nil {
		return nil, competing, err
	}
	if w.blockedByMasters() {
		return nil, backingOff, nil
	}
	return nil, joining, nil
}

// blockedByMasters reports whether the last attempt has failed because of the masters, so that the
// release of another client would not help.
func (w *waiter) blockedByMasters() bool {
	if w.refusal == nil {
		return false
	}
	anotherClientHolds := errors.Is(w.reason, ErrHeld) || w.priority.lockedOut
	return !anotherClientHolds || w.refusal.needsOperator(false)
}

// noteFailure stores why an attempt has failed. It returns an error if the caller must give up.
func (w *waiter) noteFailure(err error) error {
	if w.reason != nil {
		w.reason = w.client.queues.Reason(w.queue, w.reason) // another caller may know better
	}
	if w.endedByContext(err) {
		return w.withReason(err, w.reason)
	}
	if !errors.As(err, &w.refusal) {
		return withLastFailure(err, w.reason)
	}
	if errors.Is(err, ErrClosed) || w.mustGiveUp() || w.timeLeft() <= 0 {
		return err
	}
	w.reason, w.called = err, false
	w.refusals++
	w.noteRivals()
	w.settings.kind.refused(w)
	return nil
}

// mustGiveUp reports whether the waiter must give up, because waiting will not end the masters'
// last refusal. Some errors of a master may pass by themselves. Such errors count as hopeless only
// after they have lasted for the TTL, or for DefaultTTL if that is shorter.
func (w *waiter) mustGiveUp() bool {
	if w.settings.outlastsFaults {
		return w.refusal.blockedBy(isPermanent)
	}
	failuresLasted := w.waited()-w.lastHeldAt >= min(w.settings.ttl, DefaultTTL)
	return w.refusal.needsOperator(failuresLasted)
}

// retriesWithoutBackoff is how often a waiter goes straight back to the line after a failed attempt.
// If it fails more often, the lock looks free but cannot be had, and attempts would only add load.
const retriesWithoutBackoff = 2

// join returns inLine if the waiter has a ticket or can draw one, and otherwise backingOff.
func (w *waiter) join() (waiterState, error) {
	if !w.ensureTicket() {
		return backingOff, nil
	}
	w.retries++
	if w.retries <= retriesWithoutBackoff {
		return inLine, nil
	}
	// A master removes the ticket from its list when it calls the waiter. The poll puts the ticket
	// back, so that later clients do not pass the waiter during the backoff.
	w.poll()
	return inLine, w.backOff(0, w.shortBackoff())
}

// awaitTurn waits in line: it polls the lock, and sleeps between the polls. It returns when an
// attempt has a chance to succeed, or when the caller may not wait any longer.
func (w *waiter) awaitTurn() error {
	defer func() { w.lastHeldAt = w.waited() }()
	began, wasFree := w.waited(), false
	for !w.called && w.mayWait() {
		v := w.poll()
		holder, _ := v.Holder()
		w.noteHolder(holder)
		w.subscribeToReleasesIfNeeded(&v)
		if v.worthAttempt(wasFree) {
			return nil
		}
		if err := w.awaitChange(&v); err != nil {
			return err
		}
		if w.priority.attemptIsDue(w.waited(), w.waited()-began) {
			return nil
		}
		// A lock that was free still counts as free if it has since been reserved for a client that may
		// never come. A slot may be reserved again and again for a client that knows fewer slots.
		reservationMayGoUnused := w.settings.slots > 1 || v.reservedWithoutRollCall()
		wasFree = v.Free() || wasFree && reservationMayGoUnused
	}
	return nil
}

// A pollResult is what a waiter knows after a poll of the lock. The ballot is won if a quorum says that
// the waiter's turn has come.
type pollResult struct {
	vote.Ballot
	connected  bool // the masters can wake the waiter
	connecting bool // the masters cannot wake it yet, but its subscriptions have only just begun
}

// worthAttempt reports whether the waiter should ask for the lock now. wasFree says that the lock was
// already free at the poll before.
func (v *pollResult) worthAttempt(wasFree bool) bool {
	if v.Won() || v.Unreachable() {
		return true
	}
	noWakeupExpected := wasFree || !v.connected
	return v.Free() && noWakeupExpected
}

// poll puts the ticket into the lists that lack it, and returns what the masters say about the lock.
func (w *waiter) poll() pollResult {
	core := w.client.core
	r := &round{Request: transport.WaitRequest(w.settings.kind.onMasters(), w.name, w.ticket.text)}
	r.init(core, w.settings)
	w.settings.kind.adjustPoll(w, r)
	r.LimitReservations(w.reservationLimit())
	if !w.ticket.listed {
		r.RefuseIfTicketAfter(core.masters.Time(r.start) + core.reservation().Microseconds())
	}
	r.send()
	r.wait(w.ctx, w.untilKnownOrWoken())
	if !w.ticket.listed && w.moveBehindLaterTickets(r) {
		return w.poll()
	}
	v := pollResult{Ballot: r.snapshot(), connected: w.client.subscriptions.Connected()}
	if failure := r.reportFailure(w.client.queues); v.Taken() {
		w.reason = failure
	}
	v.connecting = !v.connected && w.waited() < core.reservation()
	return v
}

// untilKnownOrWoken returns the rule for how long a poll waits for replies. It works like
// untilWonOrTaken, but once a quorum has answered, a message from a master ends the wait too.
// Otherwise a waiter that waits for a slow master could miss its reservation at each handover.
func (w *waiter) untilKnownOrWoken() waitPolicy {
	until := untilWonOrTaken
	until.inbox = &w.queue.Inbox
	until.decided = func(b *vote.Ballot) bool {
		return untilWonOrTaken.decided(b) || b.Quorate() && w.queue.Inbox.HasMessage()
	}
	return until
}

const (
	// maxQuiet bounds how long a waiter sleeps behind a holder that will wake it, because the message
	// may be lost, and an operator may delete the key. A longer backoff ([WithRetry]) replaces it.
	maxQuiet = 4 * time.Second

	// A waiter also sleeps for at most its own TTL, because the clients that would wake it may vanish.
	// minQuiet is the least such bound, so that a waiter with a short TTL does not poll all the time.
	minQuiet = 250 * time.Millisecond

	// maxListPause bounds any pause of a waiter in line, because the masters' list expires a minute
	// after its last use.
	maxListPause = 50 * time.Second
)

// awaitChange sleeps after the poll v, until the state of the lock may have changed. If v shows a
// free lock, awaitChange first asks the masters to hand the lock to the first client in line.
func (w *waiter) awaitChange(v *pollResult) error {
	quiet := v.QuietFor(maxListPause)
	hasHolder := v.Taken() || w.priority.awaitsReaders(v) // otherwise clients compete, or keys are left over
	messageWillCome := quiet > 0 && v.connected
	switch {
	case v.Free(): // an earlier client is first in line, and no release has woken it
		w.client.core.handOver(w.name, w.settings)
		w.handedOverAt = w.waited()
		w.pause(w.client.core.reservation())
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

const (
	// operatorPause is added to the backoff while only an operator can help.
	operatorPause = time.Second

	// maxRejoinPause bounds what is added to the backoff while restarted masters do not count.
	maxRejoinPause = time.Second
)

// awaitRetry backs off before the next attempt. It pauses longer if the masters would only repeat
// their refusal.
func (w *waiter) awaitRetry() error {
	switch {
	case !w.blockedByMasters():
		defer func() { w.lastHeldAt = w.waited() }()
		return w.backOff(0, clock.Forever)
	case w.refusal.needsOperator(false):
		return w.backOff(operatorPause, clock.Forever)
	}
	return w.backOff(min(w.refusal.rejoinsIn(), maxRejoinPause), clock.Forever)
}

// shortBackoff returns the longest pause for a waiter that expects the state of the lock to change
// soon. The result ignores [WithRetry], because that option is meant for masters that fail.
func (w *waiter) shortBackoff() time.Duration { return DefaultRetryMin << min(w.retries, 9) }

// backOff pauses for the time least plus a random time, and the whole pause is no longer than the
// time most. The upper bound of the random time doubles with each retry ("full jitter").
func (w *waiter) backOff(least, most time.Duration) error {
	s := w.settings
	bound := s.retryMax
	if belowMaximum := w.retries < 32 && s.retryMin < s.retryMax>>w.retries; belowMaximum {
		bound = s.retryMin << w.retries
	}
	w.retries++
	jitter, err := randomUpTo(bound, s)
	if err == nil {
		w.pause(min(least+jitter, most))
	}
	return err
}

// pause sleeps for d, or until a message arrives. If a gap has begun meanwhile, pause also waits for
// the end of the gap.
func (w *waiter) pause(d time.Duration) {
	w.checkIfStuck()
	calls := w.queue.Inbox.Wait(w.ctx, min(d, w.timeLeft()))
	w.called = calls >= w.client.settings.need
	// Masters that reserve different slots do not call together. Their slots stay idle until the waiter
	// returns, so its next backoff must be shorter than their reservations.
	if partlyCalled := calls > 0 && !w.called; partlyCalled && w.settings.slots > 1 {
		w.retries = 0
	}
	w.awaitGap(w.settings.clock.Now())
}

// checkIfStuck lets the client find out, from time to time, whether the holder will never let go.
func (w *waiter) checkIfStuck() {
	waited := w.waited()
	if isDue := waited >= max(w.nextStuckCheck, firstStuckCheck); isDue && errors.Is(w.reason, ErrHeld) {
		w.client.core.keptOut(w.name, w.settings, waited)
		w.nextStuckCheck = w.waited() + stuckCheckPause
	}
}

// waited returns the time since the caller came to the front of the queue.
func (w *waiter) waited() time.Duration { return w.client.core.since(w.since) }

// leave ends the wait. A waiter that gives up passes its reservation on to the next client.
func (w *waiter) leave(granted bool) {
	if !w.ticket.issued() {
		return
	}
	if granted {
		w.settings.kind.returnTicket(w)
	} else {
		w.removeTicket(true)
	}
	w.releases.stop()
	w.client.subscriptions.Done()
}
