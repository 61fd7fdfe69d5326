package transport

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// Ticket returns a client's entry for the list of waiting clients. since is the start of the wait
// in microseconds, and channel is where the masters send the message that wakes the client. Tickets
// sort as texts in the order in which their waits began.
func Ticket(since int64, channel string) string { return ReservingTicket(since, 0, channel) }

// ReservingTicket returns a [Ticket] that also asks for a reservation. When a master wakes the
// client, the master keeps other clients from the lock for that long.
func ReservingTicket(since int64, reservation time.Duration, channel string) string {
	return fmt.Sprintf("%016d%.0d-%s", max(since, 0), reservation.Milliseconds(), channel)
}

// ReadingTicket returns the [ReservingTicket] of a reader. Unlike the ticket of a writer, it does
// not keep new readers out. The reservation must be at least a millisecond.
func ReadingTicket(since int64, reservation time.Duration, channel string) string {
	return fmt.Sprintf("%016d0%d-%s", max(since, 0), reservation.Milliseconds(), channel)
}

// timeDigits is the number of digits with which a ticket states the start of the wait.
const timeDigits = 16

// Since returns the time at which the ticket's client began to wait, in microseconds. It returns 0
// for a text that is not a ticket.
func Since(ticket string) int64 {
	since, _ := strconv.ParseInt(ticket[:min(timeDigits, len(ticket))], 10, 64)
	return since
}

// Reads reports whether a ticket is a [ReadingTicket].
func Reads(ticket string) bool { return len(ticket) > timeDigits && ticket[timeDigits] == '0' }

// ReservationOf returns how long a reservation for this ticket lasts, or 0 if the ticket asks for
// none.
func ReservationOf(ticket string) time.Duration {
	digits, _, _ := strings.Cut(ticket[min(timeDigits, len(ticket)):], "-")
	ms, _ := strconv.Atoi(digits)
	return time.Duration(ms) * time.Millisecond
}

// OverdueTime is how long the key of a reservation stays after the woken client should have taken
// the lock. During this time, any other client's request to wait or to leave ends the reservation.
// If the key simply expired, the master could not tell that the woken client has stayed away.
//
// The time that a ticket asks for includes OverdueTime. If a ticket asks for no more than
// OverdueTime, its reservation just expires. scripts/tickets.lua has the same number.
const OverdueTime = 400 * time.Millisecond

// Deprecated: use [OverdueTime].
const Grace = OverdueTime

// ReservedPrefix begins the value of a lock's key while a master reserves the lock for a waiting
// client. That client's ticket follows.
const ReservedPrefix = "reserved for "

// IsReservation reports whether the value of a key is a reservation.
func IsReservation(value string) bool { return strings.HasPrefix(value, ReservedPrefix) }

// NextSuffix marks the message that tells a client that it has become the first in the list. The
// message is the lock's name with this suffix, and no lock has such a name.
const NextSuffix = CounterSuffix
