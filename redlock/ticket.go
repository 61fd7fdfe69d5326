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

// issued reports whether the waiter has a ticket yet.
func (t *ticket) issued() bool { return t.text != "" }

// ensureTicket gives the waiter a ticket, unless it has one already or [waiter.needsTicket] says that
// it needs none. It reports whether the waiter has a ticket now. The masters get a new ticket with
// the next poll.
func (w *waiter) ensureTicket() bool {
	if w.ticket.issued() || !w.needsTicket() {
		return w.ticket.issued()
	}
	channel := w.client.subscriptions.Open(w.settings.random)
	if channel == "" {
		return false
	}
	w.ticket = ticket{time: w.client.core.masters.Time(w.since), channel: channel}
	w.ticket.text = w.settings.kind.ticketText(w)
	return true
}

// needsTicket reports whether a ticket is of use to the waiter. Usually it is, because the masters
// use the ticket to wake the waiter. If they cannot send messages, a ticket helps only on a lock
// with several holders, where it keeps new holders from passing the waiter.
func (w *waiter) needsTicket() bool {
	lockHasSeveralHolders := !w.settings.exclusive() || w.metReaders()
	return w.client.subscriptions.Possible() || lockHasSeveralHolders
}

// removeTicket removes the ticket from the lists. With wake, the masters hand the lock over if it is free.
func (w *waiter) removeTicket(wake bool) {
	w.client.core.leave(w.name, w.ticket.text, wake, w.settings)
}

// moveBehindLaterTickets keeps a new waiter from passing a client that has waited longer, but whose
// estimate of the masters' time is ahead of this client's. It runs after each poll until the
// ticket's time is final.
//
// If the poll shows a ticket whose time is still in the future for this client, the waiter replaces
// its own ticket with one just behind that ticket. The result says whether it has done so.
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
