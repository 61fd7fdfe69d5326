package redlock

import (
	"strings"

	"github.com/quorumlock/quorumlock/redlock/internal/vote"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// A ticket is a waiter's place in the list of waiting clients that each master keeps for a lock. The
// masters sort their lists by the tickets' times, so they all call the same waiter next.
type ticket struct {
	// text is what the masters store. It is "" until the waiter has drawn the ticket.
	text string

	// time is when the wait began, in microseconds of the masters' time.
	time int64

	// channel is the channel on which the masters wake the waiter.
	channel string

	// listed is true once the ticket's time is final: a quorum has answered a poll, or the waiter has
	// moved the ticket behind a later one.
	listed bool
}

func (t *ticket) drawn() bool { return t.text != "" }

// drawTicket draws a ticket if the waiter has none and one is of use. It reports whether the waiter
// has a ticket now. The masters get it with the next poll.
func (w *waiter) drawTicket() bool {
	if w.ticket.drawn() || !w.needsTicket() {
		return w.ticket.drawn()
	}
	channel := w.client.subscriptions.Open(w.settings.random)
	if channel == "" {
		return false
	}
	w.ticket = ticket{time: w.client.core.masters.Time(w.since), channel: channel}
	w.ticket.text = w.settings.kind.ticketText(w)
	return true
}

// needsTicket reports whether a ticket is of use to the waiter. It is if the masters can wake the
// waiter. It also is if the lock has several holders, because the ticket keeps new holders from
// passing the waiter.
func (w *waiter) needsTicket() bool {
	lockHasSeveralHolders := !w.settings.exclusive() || w.metReaders()
	return w.client.subscriptions.Possible() || lockHasSeveralHolders
}

// removeTicket removes the ticket from the lists. With wake, the masters hand the lock over if it is free.
func (w *waiter) removeTicket(wake bool) {
	w.client.core.leave(w.name, w.ticket.text, wake, w.settings)
}

// moveBehindLaterTickets runs after each poll until the ticket's time is final, and reports whether
// it has replaced the ticket. A master may have the ticket of another client with a time that is
// still in the future for this client. The two clients then disagree on the masters' time, and this
// client would pass the other one again and again. So the waiter takes a ticket just behind the
// other client's.
func (w *waiter) moveBehindLaterTickets(poll *round) bool {
	ballot, latest := poll.snapshot(), int64(0)
	for _, v := range ballot.Votes {
		latest = max(latest, transport.Since(reservedFor(v)))
	}
	if latest <= poll.Token {
		w.ticket.listed = ballot.Quorate()
		return false
	}
	w.removeTicket(false)
	w.ticket.time, w.ticket.listed = latest+1, true
	w.ticket.text = w.settings.kind.ticketText(w)
	return true
}

// reservedFor returns the ticket for which a master has reserved the lock, or "".
func reservedFor(v vote.Vote) string {
	if text, ok := strings.CutPrefix(v.Holder, transport.ReservedPrefix); ok {
		return text
	}
	return ""
}
