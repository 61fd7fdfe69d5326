package memory

import (
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/internal/transport"
)

// This file mirrors scripts/tickets.lua and implements the wait list and reservations. The list is
// kept sorted so that all masters choose the same waiter. Safety does not depend on this file,
// handover.go or waiting.go: they write a lock key only if it is free, and delete it only if it
// holds a reservation.

// listTTL is how long a wait list outlives its last write.
const listTTL = time.Minute

// A waiter is a parsed ticket.
type waiter struct {
	// reads is true if the ticket is a reader's.
	reads bool

	// reservation is how long the client may need to take the lock after a handover.
	reservation time.Duration

	// overdueTime is how long the key outlives the reservation, which lets the master detect that
	// the client never took the lock. It is 0 for very short reservations.
	overdueTime time.Duration

	// channel is where the master publishes to wake the client.
	channel string
}

// parseTicket parses a ticket created by [transport.ReservingTicket] or [transport.ReadingTicket].
func parseTicket(ticket string) waiter {
	_, channel, _ := strings.Cut(ticket, "-")
	w := waiter{
		reads:       transport.Reads(ticket),
		reservation: transport.ReservationOf(ticket),
		channel:     channel,
	}
	if w.reservation > transport.OverdueTime {
		w.reservation, w.overdueTime = w.reservation-transport.OverdueTime, transport.OverdueTime
	}
	return w
}

// tickets returns the wait list, or nil if its key is missing or holds unrelated data.
func (r *request) tickets() []string {
	list := r.text(r.Waiters())
	if digits, _, ok := strings.Cut(list, "-"); !ok || digits == "" || strings.Trim(digits, "0123456789") != "" {
		return nil
	}
	return strings.Fields(list)
}

// listEntry returns an entry that stores list as the wait list, with a fresh TTL.
func (r *request) listEntry(list []string) entry {
	return entry{key: r.Waiters(), text: strings.Join(list, " ") + " ", expires: r.nowMs + listTTL.Milliseconds()}
}

// storeTickets replaces the wait list. It writes nothing if the list is unchanged, and deletes the
// key if the list is empty.
func (r *request) storeTickets(list []string) {
	switch {
	case slices.Equal(list, r.tickets()):
	case len(list) == 0:
		r.keys.remove(r.Waiters())
	default:
		r.keys.put(r.listEntry(list))
	}
}

// reservedFor returns the ticket that the lock is reserved for, or "" if it is not reserved.
func (r *request) reservedFor() string {
	if ticket, ok := strings.CutPrefix(r.text(r.key), transport.ReservedPrefix); ok {
		return ticket
	}
	return ""
}

// reserve sets the lock aside for ticket, provided that the lock is free. The reservation becomes
// overdue after ttl, or simply expires then if the ticket has no overdueTime.
func (r *request) reserve(ticket string, ttl time.Duration) {
	if r.free() {
		ttl += parseTicket(ticket).overdueTime
		e := entry{key: r.key, text: transport.ReservedPrefix + ticket, expires: r.nowMs + ttl.Milliseconds()}
		r.set(e, success)
	}
}

// mayTake reports whether the lock is reserved for this client or a later waiter.
func (r *request) mayTake() bool { return r.ticket != "" && r.ticket <= r.reservedFor() }
