package memory

import (
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

// This file follows scripts/tickets.lua. It has the list of waiting clients, and reservations. The
// list has the tickets in their order, so that all masters choose the same client. Safety does not
// depend on this file, handover.go or waiting.go: they write the key of a lock only if it is free,
// and delete only reservations.

// listTTL is how long a list of waiting clients lives after its last write.
const listTTL = time.Minute

// A waiter is what a ticket says about its client.
type waiter struct {
	// reads is true for the ticket of a reader.
	reads bool

	// reservation is how long the client may need to take a lock that is handed over to it.
	reservation time.Duration

	// overdueTime is how long the key of a reservation stays after that time, so that the master can
	// tell that the client has not come. It is 0 if the ticket asks for a very short reservation.
	overdueTime time.Duration

	// channel is the channel on which the master wakes the client.
	channel string
}

// parseTicket reads a ticket that [transport.ReservingTicket] or [transport.ReadingTicket] has made.
func parseTicket(ticket string) waiter {
	_, channel, _ := strings.Cut(ticket, "-")
	w := waiter{reads: transport.Reads(ticket), reservation: transport.ReservationOf(ticket), channel: channel}
	if w.reservation > transport.OverdueTime {
		w.reservation, w.overdueTime = w.reservation-transport.OverdueTime, transport.OverdueTime
	}
	return w
}

// tickets returns the list of waiting clients. It returns nil if the key of the list has other data.
func (r *request) tickets() []string {
	list := r.text(r.Waiters())
	if digits, _, ok := strings.Cut(list, "-"); !ok || digits == "" || strings.Trim(digits, "0123456789") != "" {
		return nil
	}
	return strings.Fields(list)
}

// listEntry returns the key of the list with these tickets, and with a new life.
func (r *request) listEntry(list []string) entry {
	return entry{key: r.Waiters(), text: strings.Join(list, " ") + " ", expires: r.nowMs + listTTL.Milliseconds()}
}

// storeTickets replaces the list of waiting clients. It writes nothing if the list is unchanged, and
// deletes the key of an empty list.
func (r *request) storeTickets(list []string) {
	switch {
	case slices.Equal(list, r.tickets()):
	case len(list) == 0:
		r.keys.remove(r.Waiters())
	default:
		r.keys.put(r.listEntry(list))
	}
}

// reservedFor returns the ticket for which the lock is reserved, or "" if the lock is not reserved.
func (r *request) reservedFor() string {
	if ticket, ok := strings.CutPrefix(r.text(r.key), transport.ReservedPrefix); ok {
		return ticket
	}
	return ""
}

// reserve keeps the lock for the client with this ticket, if the lock is free. The client is overdue
// after life.
func (r *request) reserve(ticket string, ttl time.Duration) {
	if r.free() {
		ttl += parseTicket(ticket).overdueTime
		r.set(entry{key: r.key, text: transport.ReservedPrefix + ticket, expires: r.nowMs + ttl.Milliseconds()}, reply{})
	}
}

// mayTake reports whether the lock is reserved for this client, or for a client that has not waited
// as long.
func (r *request) mayTake() bool { return r.ticket != "" && r.ticket <= r.reservedFor() }
