package transport

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// Ticket returns a client's entry for a lock's wait list, given the time in microseconds at which
// it began waiting and the channel on which masters should wake it. Tickets sort lexically by start
// time.
func Ticket(since int64, channel string) string { return ReservingTicket(since, 0, channel) }

// ReservingTicket returns a [Ticket] that also requests a reservation: after waking the client, a
// master withholds the lock from other clients for the given duration.
func ReservingTicket(since int64, reservation time.Duration, channel string) string {
	// %.0d prints nothing for 0. A zero after the timestamp would mark a reader's ticket.
	return fmt.Sprintf("%016d%.0d-%s", max(since, 0), reservation.Milliseconds(), channel)
}

// ReadingTicket returns a [ReservingTicket] for a reader. Unlike a writer's ticket, it does not
// block new readers. The reservation must be at least one millisecond.
func ReadingTicket(since int64, reservation time.Duration, channel string) string {
	return fmt.Sprintf("%016d0%d-%s", max(since, 0), reservation.Milliseconds(), channel)
}

// timeDigits is the width of the timestamp at the start of a ticket.
const timeDigits = 16

// Since returns the time in microseconds at which the ticket's client began waiting, or 0 if the
// string is not a ticket.
func Since(ticket string) int64 {
	since, _ := strconv.ParseInt(ticket[:min(timeDigits, len(ticket))], 10, 64)
	return since
}

// Reads reports whether a ticket is a [ReadingTicket].
func Reads(ticket string) bool { return len(ticket) > timeDigits && ticket[timeDigits] == '0' }

// ReservationOf returns the length of the reservation that ticket requests, or 0 if it requests
// none.
func ReservationOf(ticket string) time.Duration {
	digits, _, _ := strings.Cut(ticket[min(timeDigits, len(ticket)):], "-")
	ms, _ := strconv.Atoi(digits)
	return time.Duration(ms) * time.Millisecond
}

// OverdueTime is how long a reservation key outlives the deadline for the woken client to take the
// lock. During that time, an OpWait or OpLeave from any other client cancels the reservation. If
// the key simply expired, the master could not tell that the woken client never showed up.
//
// The duration in a ticket includes OverdueTime. A reservation no longer than OverdueTime just
// expires. The value must match the one in scripts/tickets.lua.
const OverdueTime = 400 * time.Millisecond

// ReservedPrefix, followed by a ticket, is the value of a lock's key while the lock is reserved for
// a waiter.
const ReservedPrefix = "reserved for "

// IsReservation reports whether a key's value represents a reservation.
func IsReservation(value string) bool { return strings.HasPrefix(value, ReservedPrefix) }

// NextSuffix is appended to a lock name to form the message that tells a client it is now next in
// line. This is unambiguous because no lock name ends with the suffix.
const NextSuffix = CounterSuffix
