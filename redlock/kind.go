package redlock

import (
	"context"
	"fmt"
	"strings"

	"github.com/quorumlock/quorumlock/redlock/internal/queue"
	"github.com/quorumlock/quorumlock/redlock/internal/vote"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// A kind has the steps in which the kinds of lock differ. [ordinary] is the lock with one holder, and
// is the one to read first. [slotted] and [reader] embed it, and replace some of its steps.
//
// Some methods take a struct by value, because a pointer in a call of an interface's method would move
// that struct to the heap.
type kind interface {
	// onMasters returns what each request tells the masters about the kind of lock.
	onMasters() transport.Kind

	callSteps
	attemptSteps
	waiterSteps
}

// callSteps are the steps of a call that may wait for the lock.
type callSteps interface {
	// wait gets the lock for the call. It decides whether the caller enters the client's queue first,
	// or asks the masters first.
	wait(acquisition) (*Lock, error)

	// granted updates the client's queue after the caller at its front has got the lock.
	granted(q *queue.Queue, g *grant, ticket string)
}

// attemptSteps are the steps of an [attempt], and of its [claim].
type attemptSteps interface {
	// ownValue returns the [valueOwner] of a new claim. For a reader, it also replaces the claim's
	// value with the one that the client's readers share.
	ownValue(*Client, *claim) valueOwner

	// ask runs one round that asks the masters for the lock.
	ask(context.Context, *attempt)

	// nextMove decides how the contest goes on after a round of ask has not won the lock.
	nextMove(vote.Ballot, vote.Standing) vote.Move

	// chooseToken decides from the last round of ask whether the attempt has failed, has its token, or
	// must first have a token confirmed.
	chooseToken(*round) vote.Step

	// adjustRetry gets the retry that an ordinary lock would make after a failed attempt, and returns
	// the retry for this kind.
	adjustRetry(contest, *attempt, retry) retry

	// adjustRound adds what this kind needs to any round of a claim, before the round is sent.
	adjustRound(*round)

	// roundEnded runs after the last reply to any round of a claim, and plans repairs or repeated
	// releases. It must not block.
	roundEnded(*round)
}

// waiterSteps are the steps of a [waiter].
type waiterSteps interface {
	// ticketText returns the waiter's ticket in the form in which the masters store it.
	ticketText(*waiter) string

	// adjustPoll adds what this kind needs to the round with which the waiter polls the lock.
	adjustPoll(*waiter, *round)

	// refused runs each time that the waiter has competed for the lock in vain.
	refused(*waiter)

	// returnTicket removes the waiter's ticket from the masters' lists after it has got the lock.
	returnTicket(*waiter)
}

// chooseKind returns the kind of lock that the options ask for.
func (s *settings) chooseKind() kind {
	switch {
	case s.shared:
		return reader{}
	case s.slots > 1:
		return slotted{slots: int16(s.slots)}
	}
	return ordinary{}
}

// exclusive reports whether the lock has at most one holder.
func (s *settings) exclusive() bool { return s.slots == 1 && !s.shared }

// covers reports whether the holder of a lock with the settings s already has what a nested call
// with the settings inner asks for. An exclusive lock covers every call. A slot covers only a call
// with the same number of slots, and a reader's lock only another reader.
func (s *settings) covers(inner *settings) bool {
	return s.exclusive() || s.slots == inner.slots && s.shared == inner.shared
}

// moreKeys returns the Redis keys that a lock with slots or readers uses in addition to those of an
// ordinary lock.
func (s *settings) moreKeys(name string) (keys []string) {
	if s.shared {
		return []string{transport.LastSharedKey(name)}
	}
	for slot := 1; slot < s.slots; slot++ {
		key := transport.SlotKey(name, slot)
		keys = append(keys, key, transport.CounterKey(key))
	}
	return keys
}

// adviseKeys returns the part of an error message that tells an operator to which keys a Redis user
// needs access for this lock.
func (s *settings) adviseKeys(name string) string {
	counter, waiters := transport.CounterKey(name), transport.WaitersKey(name)
	if !s.exclusive() {
		return fmt.Sprintf("it needs the key %q and all keys that begin with %q", name, strings.TrimSuffix(counter, transport.CounterSuffix)+":")
	}
	return fmt.Sprintf("it needs the keys %q, %q and %q; grant them with ACL SETUSER <user> %s, or use another name",
		name, counter, waiters, transport.KeyRules(name, counter, waiters))
}

// checkKind returns an error if the options for slots and readers contradict each other, or another
// option.
func (s *settings) checkKind() error {
	switch {
	case s.slots < 1 || s.slots > MaxSlots:
		return invalid("the number of slots %d is not between 1 and %d", s.slots, MaxSlots)
	case s.shared && s.slots > 1:
		return invalid("a shared lock has no slots: it does not count its readers")
	case s.shared && s.minHold > 0:
		return invalid("a shared lock has no minimum hold: it would not keep another reader out")
	case s.strict && !s.exclusive():
		return invalid("strict mode has no slots and no shared locks; use a rejoin delay")
	}
	return nil
}

// ordinary is the [kind] of a lock with one holder. The other kinds embed it, and replace what
// differs.
type ordinary struct{}

func (ordinary) onMasters() transport.Kind { return transport.Kind{} }

// wait waits behind the other callers of this client, and then for other clients.
func (ordinary) wait(a acquisition) (*Lock, error) {
	return a.waitAt(a.enterQueue(a.settings.maxWait, queue.Caller{Exclusive: true}))
}

// granted keeps the holder at the front of the queue, so that the client's other callers wait until
// its lock ends.
func (ordinary) granted(q *queue.Queue, g *grant, ticket string) {
	from := queue.FromQueue
	if ticket != "" {
		from = queue.FromList
	}
	g.queues.Hold(q, &g.lease, from)
}

func (ordinary) ownValue(*Client, *claim) valueOwner { return soleOwner{} }

func (ordinary) ask(ctx context.Context, a *attempt) { a.nextRound().run(ctx, untilWonOrTaken) }

func (ordinary) nextMove(b vote.Ballot, s vote.Standing) vote.Move { return vote.NextMove(&b, s) }

func (ordinary) chooseToken(r *round) vote.Step { return decide(r, vote.ChooseToken) }

func (ordinary) adjustRetry(_ contest, _ *attempt, next retry) retry { return next }

func (ordinary) adjustRound(*round) {}

// roundEnded lets the claim follow up on the masters that have not agreed. Usually all masters have
// agreed, and there is nothing to do.
func (ordinary) roundEnded(r *round) {
	if r.No() > 0 {
		r.claim.roundEnded(r)
	}
}

func (ordinary) ticketText(w *waiter) string {
	return transport.ReservingTicket(w.ticket.time, w.client.core.reservationLife(), w.ticket.channel)
}

func (ordinary) adjustPoll(*waiter, *round) {}

func (ordinary) refused(*waiter) {}

// returnTicket removes the waiter's ticket from the masters' lists. It sends nothing if a quorum
// has handed the lock to the waiter, because those masters have already removed the ticket. The
// release will then remove the ticket from the other masters.
func (ordinary) returnTicket(w *waiter) {
	if !w.called {
		w.removeTicket(false)
	}
}
