package redlock

import (
	"context"
	"fmt"
	"strings"

	"github.com/quorumlock/quorumlock/redlock/internal/queue"
	"github.com/quorumlock/quorumlock/redlock/internal/vote"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// A kind has the steps that differ between an ordinary lock, a lock with slots (slots.go) and a reader (readers.go).
// Some methods take structs by value, because a pointer would move them to the heap.
type kind interface {
	onMasters() transport.Kind // names the kind in requests

	// For a call that may wait:
	wait(acquisition) (*Lock, error)                 // carries it out
	granted(q *queue.Queue, g *grant, ticket string) // updates the queue when the caller at its front has the lock

	// For an attempt:
	ownValue(*Client, *claim) valueOwner           // may replace the value of a new claim
	ask(context.Context, *attempt)                 // runs one round that asks for the lock
	nextMove(vote.Ballot, vote.Standing) vote.Move // decides on such a round if it is not won
	chooseToken(*round) vote.Step                  // decides on the last such round
	adjustRetry(contest, *attempt, retry) retry    // may change what follows a failed attempt
	adjustRound(*round)                            // may change a round of a claim before it is sent
	roundEnded(*round)                             // follows up on such a round; it does not block

	// For a waiter:
	ticketText(*waiter) string  // returns its entry for the masters' lists
	adjustPoll(*waiter, *round) // may change the round that polls the lock
	refused(*waiter)            // runs after each failed contest
	returnTicket(*waiter)       // removes the ticket of a waiter that has the lock
}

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

// covers reports whether a holder has all that a nested call asks for.
func (s *settings) covers(inner *settings) bool {
	return s.exclusive() || s.slots == inner.slots && s.shared == inner.shared
}

// moreKeys returns the keys of a lock beyond those of an ordinary one.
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

// adviseKeys tells an operator which keys a user needs.
func (s *settings) adviseKeys(name string) string {
	counter, waiters := transport.CounterKey(name), transport.WaitersKey(name)
	if !s.exclusive() {
		return fmt.Sprintf("it needs the key %q and all keys that begin with %q", name, strings.TrimSuffix(counter, transport.CounterSuffix)+":")
	}
	return fmt.Sprintf("it needs the keys %q, %q and %q; grant them with ACL SETUSER <user> %s, or use another name",
		name, counter, waiters, transport.KeyRules(name, counter, waiters))
}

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

// ordinary is the [kind] of a lock with one holder. The other kinds embed it, and replace what differs.
type ordinary struct{}

func (ordinary) onMasters() transport.Kind { return transport.Kind{} }

// wait waits behind the other callers of this client, and then for other clients.
func (ordinary) wait(a acquisition) (*Lock, error) {
	return a.waitAt(a.enterQueue(a.settings.maxWait, queue.Caller{Exclusive: true}))
}

// granted keeps the holder at the front of the queue.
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

// returnTicket saves the request if a quorum has called the waiter. The release then removes the ticket from the other lists.
func (ordinary) returnTicket(w *waiter) {
	if !w.called {
		w.removeTicket(false)
	}
}
