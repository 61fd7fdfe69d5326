package redlock

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock/internal/checked"
	"github.com/quorumlock/quorumlock/redlock/internal/queue"
	"github.com/quorumlock/quorumlock/redlock/internal/timer"
	"github.com/quorumlock/quorumlock/redlock/internal/vote"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

const (
	// maxQuiet bounds the time for which a waiter relies on a message. A message may be lost, and an operator may delete a key.
	maxQuiet = 4 * time.Second

	// The TTL of a waiter bounds that time too, because the clients that would wake it may vanish. minQuiet limits the load of a short TTL.
	minQuiet = 250 * time.Millisecond

	// maxRejoinPause bounds the extra pause between two attempts while restarted masters do not count.
	maxRejoinPause = time.Second

	// operatorPause is the extra pause between two attempts while only an operator can help.
	operatorPause = time.Second

	// maxListPause keeps the list of waiting clients alive, which expires after a minute.
	maxListPause = 50 * time.Second
)

// A waiter is the caller at the front of a queue while other clients have the lock. It keeps one ticket in the masters' lists, so no
// later client passes it twice. It makes an attempt only if the masters call it, or if it has seen that the lock is free.
type waiter struct {
	acquisition
	since        clock.Reading // when the caller came to the front
	inbox        *queue.Inbox
	ticket       string        // "" until the waiter has joined the lists
	channel      string        // in the ticket
	place        int64         // the time in the ticket
	called       bool          // a quorum has taken the ticket from its list, and has reserved the lock
	retries      int           // since the waiter last knew how long to wait
	refusals     int           // of attempts in that time
	refusal      *QuorumError  // of the last attempt, or nil
	lastHeld     time.Duration // how long it had waited when it last stopped waiting for a holder
	foundFree    time.Duration // how long it had waited when it last handed a free lock over; 0 if it has not
	nextNote     time.Duration // how long it will have waited when it calls keptOut again
	attemptEvery time.Duration // even if the lock looks taken
	reason       error         // why the caller does not have the lock yet
	placed       bool          // the masters have seen its ticket

	priority writerPriority // see readers.go
	follower follower       // see polling.go
}

// run returns the lock, or the reason for the wait. If the client knows that the lock is taken, it begins at the end of the lists.
func (w *waiter) run(taken bool) (l *Lock, err error) {
	defer func() { w.leave(l != nil) }()
	if w.reason != nil { // it has waited for another caller
		w.noteHolder("")
	}
	w.awaitGap(w.since)
	if (taken || w.ticket != "") && w.timeLeft() > 0 {
		w.reason = cmp.Or(w.reason, fmt.Errorf("redlock: acquire %q: %w: it has waited longer", w.name, ErrHeld))
		if w.settings.exclusive() && !w.client.subscriptions.Connected() { // the next client needs this time to take the lock
			w.settings.clock.Sleep(w.ctx, minShortGap)
		}
		if err := w.awaitTurn(); err != nil {
			return nil, err
		}
	}
	for {
		l, failure := w.compete(w.ticket)
		if failure == nil {
			return l, nil
		}
		if err := w.noteFailure(failure); err != nil {
			return nil, err
		}
		if err := w.awaitRetry(); err != nil {
			return nil, err
		}
	}
}

// noteFailure stores why an attempt has failed. It returns an error if the caller must give up.
func (w *waiter) noteFailure(err error) error {
	if w.endedByContext(err) {
		if w.reason != nil && !errors.Is(err, ErrHeld) {
			return withLastFailure(w.interrupted(), w.reason) // this attempt was too short to find out more
		}
		return err
	}
	if !errors.As(err, &w.refusal) {
		return withLastFailure(err, w.reason)
	}
	lasted := w.waited()-w.lastHeld >= min(w.settings.ttl, DefaultTTL)
	if errors.Is(err, ErrClosed) || w.givesUp(lasted) || w.timeLeft() <= 0 {
		return err
	}
	w.reason, w.called = err, false
	w.refusals++
	w.noteRivals()
	w.settings.kind.refused(w)
	return nil
}

// givesUp reports whether the last refusal ends the wait.
func (w *waiter) givesUp(lasted bool) bool {
	if w.settings.outlastsFaults {
		return w.refusal.blockedBy(isPermanent)
	}
	return w.refusal.needsOperator(lasted)
}

// awaitRetry waits after a failed attempt, for the holder or for the masters.
func (w *waiter) awaitRetry() error {
	if w.refusal.needsOperator(false) {
		return w.backOff(operatorPause, clock.Forever)
	}
	if !errors.Is(w.reason, ErrHeld) && !w.priority.lockedOut {
		return w.backOff(min(w.refusal.rejoinsIn(), maxRejoinPause), clock.Forever)
	}
	err := w.awaitTurn()
	w.lastHeld = w.waited()
	return err
}

// awaitTurn waits until an attempt is worth its cost.
func (w *waiter) awaitTurn() error {
	if !w.join() {
		return w.backOff(0, clock.Forever)
	}
	w.retries++
	if w.retries > 2 { // the lock looks free, and attempts fail
		w.poll() // a call has taken the ticket from the lists, and later clients must not pass during the backoff
		if err := w.backOff(0, w.soon()); err != nil {
			return err
		}
	}
	began, wasFree := w.waited(), false
	for !w.called && w.timeLeft() > 0 && w.interrupted() == nil {
		v := w.poll()
		holder, _ := v.Holder()
		w.noteHolder(holder)
		w.followIfNeeded(&v)
		if v.worthAttempt(wasFree) {
			break
		}
		if err := w.awaitChange(&v); err != nil {
			return err
		}
		if w.waited()-began >= w.attemptEvery {
			break
		}
		// A slot may be reserved again and again for a client that knows fewer.
		wasFree = v.Free() || wasFree && (w.settings.slots > 1 || v.reservedWithoutRollCall())
	}
	return nil
}

// A view is what a waiter knows after a poll of the lock. The ballot is won if it is the waiter's turn.
type view struct {
	vote.Ballot
	connected  bool // the masters can wake the waiter
	connecting bool // they cannot, but the subscriptions are still new
}

// worthAttempt reports whether the waiter should ask for the lock now. wasFree is from the poll before.
func (v *view) worthAttempt(wasFree bool) bool {
	if v.Won() || v.Unreachable() {
		return true
	}
	noCallComes := wasFree || !v.connected
	return v.Free() && noCallComes
}

// poll puts the ticket into the lists that lack it, and returns what the masters say about the lock.
func (w *waiter) poll() view {
	r := &round{Request: transport.WaitRequest(w.settings.kind.onMasters(), w.name, w.ticket)}
	r.init(w.client.core, w.settings)
	w.settings.kind.adjustPoll(w, r)
	r.LimitReservations(w.reservationLimit())
	if !w.placed {
		r.RefuseIfTicketAfter(r.core.masters.Time(r.start) + r.core.reservation().Microseconds())
	}
	r.send()
	r.wait(w.ctx, untilWonOrTaken)
	if !w.placed && w.moveBehindLaterTickets(r) {
		return w.poll()
	}
	r.mu.Lock()
	if r.Taken() {
		held := r.newError(ErrHeld)
		held.Op = transport.OpAcquire.String()
		w.reason = held
	}
	r.mu.Unlock()
	v := view{Ballot: r.snapshot(), connected: w.client.subscriptions.Connected()}
	v.connecting = !v.connected && w.waited() < w.client.core.reservation()
	return v
}

// awaitChange pauses until the lock may look different.
func (w *waiter) awaitChange(v *view) error {
	switch quiet := v.QuietFor(maxListPause); {
	case v.Free(): // no release has woken the client that has waited longer
		w.client.core.leave(w.name, "", true, w.settings)
		w.foundFree = w.waited()
		w.pause(w.client.core.reservation())
	case v.connecting || !v.Taken() && !w.priority.awaitsReaders(v): // clients compete, or keys are left over
		return w.backOff(0, w.soon())
	case quiet == 0 || !v.connected: // no message will come
		return w.backOff(0, maxListPause)
	default:
		w.retries, w.refusals = 0, 0
		quiet = min(quiet, max(w.settings.ttl, minQuiet))
		w.pause(min(quiet, max(maxQuiet, w.settings.retryMax)))
	}
	return nil
}

// backOff pauses for least and a random time. Its bound doubles with each retry ("full jitter").
func (w *waiter) backOff(least, most time.Duration) error {
	s := w.settings
	bound := s.retryMax
	if w.retries < 32 && s.retryMin < s.retryMax>>w.retries {
		bound = s.retryMin << w.retries
	}
	w.retries++
	pause, err := randomUpTo(bound, s)
	if err == nil {
		w.pause(min(least+pause, most))
	}
	return err
}

// pause waits for d, or for a message. Then it waits for the end of a gap.
func (w *waiter) pause(d time.Duration) {
	if waited := w.waited(); waited >= max(w.nextNote, firstStuckCheck) && errors.Is(w.reason, ErrHeld) {
		w.client.core.keptOut(w.name, w.settings, waited)
		w.nextNote = w.waited() + stuckCheckPause
	}
	w.called = w.inbox.Wait(w.ctx, min(d, w.timeLeft()), w.reason) >= w.client.settings.need
	w.awaitGap(w.settings.clock.Now())
}

// soon bounds a backoff while the state of the lock is about to change.
func (w *waiter) soon() time.Duration { return DefaultRetryMin << min(w.retries, 9) }

func (w *waiter) waited() time.Duration { return w.client.core.since(w.since) }

// join draws a ticket if the waiter has none, and a ticket is of use. It reports whether the waiter has one.
func (w *waiter) join() bool {
	if w.ticket == "" && w.needsTicket() {
		if w.channel = w.client.subscriptions.Open(w.settings.random); w.channel != "" {
			w.place = w.client.core.masters.Time(w.since)
			w.ticket = w.settings.kind.drawTicket(w)
		}
	}
	return w.ticket != ""
}

// needsTicket reports whether masters can wake the waiter, or must keep new holders from passing it.
func (w *waiter) needsTicket() bool {
	return w.client.subscriptions.Possible() || !w.settings.exclusive() || w.metReaders()
}

// leave ends the wait. A waiter that gives up passes its reservation on.
func (w *waiter) leave(granted bool) {
	if w.ticket == "" {
		return
	}
	if granted {
		w.settings.kind.returnTicket(w)
	} else {
		w.removeTicket(true)
	}
	w.follower.stop()
	w.client.subscriptions.Done()
}

// removeTicket removes the ticket from the lists. With wake, the masters hand the lock over if it is free.
func (w *waiter) removeTicket(wake bool) { w.client.core.leave(w.name, w.ticket, wake, w.settings) }

// shortReservation is the longest default master timeout, so a client that is still there needs no more. With a roll call, it is less
// than a second.
const shortReservation = 500 * time.Millisecond

// reservationLimit returns how long the waiter lets the masters reserve the lock for another client, whatever its ticket asks for. That
// client may have vanished. If the waiter has just found the lock free, it may have slept for its TTL already.
func (w *waiter) reservationLimit() time.Duration {
	if w.foundFree > 0 && w.waited()-w.foundFree < shortReservation+transport.OverdueTime {
		return shortReservation
	}
	return max(w.settings.ttl, shortReservation)
}

// moveBehindLaterTickets follows the first poll. If a master has a ticket from the waiter's future, the two clients disagree on the masters'
// time. The waiter then draws a ticket behind that one, and reports true.
func (w *waiter) moveBehindLaterTickets(r *round) bool {
	ballot, latest := r.snapshot(), int64(0)
	for _, v := range ballot.Votes {
		latest = max(latest, transport.Since(reservedFor(v)))
	}
	if w.placed = ballot.Quorate(); latest <= r.Token {
		return false
	}
	w.removeTicket(false)
	w.place, w.placed = latest+1, true
	w.ticket = w.settings.kind.drawTicket(w)
	return true
}

// reservedWithoutRollCall reports whether the lock is reserved for a waiter of version 0.3. No roll call follows if that waiter stays away.
func (v *view) reservedWithoutRollCall() bool {
	return slices.ContainsFunc(v.Votes, func(v vote.Vote) bool {
		asked := transport.ReservationOf(reservedFor(v))
		return 0 < asked && asked <= transport.OverdueTime
	})
}

// reservedFor returns the ticket for which a master has reserved the lock, or "".
func reservedFor(v vote.Vote) string {
	if ticket, ok := strings.CutPrefix(v.Holder, transport.ReservedPrefix); ok {
		return ticket
	}
	return ""
}

const (
	// checkDelay is the time from a handover to its first check, and between two checks. One of them must reach the masters while the
	// reservation is overdue.
	checkDelay = 350 * time.Millisecond

	// watchTime allows two checks, because the reservation of a distant waiter is overdue only after the first.
	watchTime = 2 * checkDelay
)

// handovers has the locks that this client has just handed over. The next clients in the list may all have vanished, the later ones sleep,
// and a master has no timers. So this client sends further requests, at which the masters skip the clients that have not come.
type handovers struct {
	mu     checked.Mutex
	byName map[string]*handover
}

type handover struct {
	due   time.Duration // of the last check for the latest handover, on the boot-time clock
	timer timer.Timer
}

// watchHandover plans the checks. The handovers of a busy lock share their checks.
func (c *core) watchHandover(name string, s *settings) {
	all := &c.handovers
	all.mu.Lock()
	defer all.mu.Unlock()
	if c.closed() {
		return
	}
	if all.byName == nil {
		all.byName = map[string]*handover{}
	}
	due := c.clock.Now().Boot + watchTime
	if h := all.byName[name]; h != nil {
		h.due = due
		return
	}
	all.byName[name] = &handover{due, c.clock.AfterFunc(checkDelay, func() { c.checkHandover(name, s) })}
}

func (c *core) checkHandover(name string, s *settings) {
	all := &c.handovers
	all.mu.Lock()
	if c.closed() {
		all.mu.Unlock()
		return
	}
	h := all.byName[name]
	if left := h.due - c.clock.Now().Boot; left > 0 {
		h.timer = c.clock.AfterFunc(min(left, checkDelay), func() { c.checkHandover(name, s) })
	} else if delete(all.byName, name); len(all.byName) == 0 {
		all.byName = nil // a map does not shrink
	}
	all.mu.Unlock()
	c.leave(name, "", false, s)
}

// close stops the timers after the client has been closed.
func (all *handovers) close() {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, h := range all.byName {
		h.timer.Stop()
	}
}
