package redlock

import (
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/redlock/internal/vote"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// shortReservation is the longest default master timeout, so a client that is still there needs no more. With a roll call, it is less
// than a second.
const shortReservation = 500 * time.Millisecond

// reservationLimit returns how long the waiter lets the masters reserve the lock for another client, whatever its ticket asks for. That
// client may have vanished. If the waiter has just found the lock free, it may have slept for its TTL already.
func (w *waiter) reservationLimit() time.Duration {
	if w.foundFree > 0 && w.waited()-w.foundFree < shortReservation+transport.Grace {
		return shortReservation
	}
	return max(w.settings.ttl, shortReservation)
}

// moveBehindLaterTickets follows the first look. If a master has a ticket from the waiter's future, the two clients disagree on the masters'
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

// reservedWithoutGrace reports whether the lock is reserved for a waiter of version 0.3. No roll call follows if that waiter stays away.
func (v *view) reservedWithoutGrace() bool {
	return slices.ContainsFunc(v.Votes, func(v vote.Vote) bool {
		asked := transport.ReservationOf(reservedFor(v))
		return 0 < asked && asked <= transport.Grace
	})
}

// reservedFor returns the ticket for which a master has reserved the lock, or "".
func reservedFor(v vote.Vote) string {
	if ticket, ok := strings.CutPrefix(v.Holder, transport.ReservedPrefix); ok {
		return ticket
	}
	return ""
}
