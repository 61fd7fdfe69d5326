package transport

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// Ticket returns the entry of a client in the list of waiting clients. It has the start of the wait, in microseconds, and the channel on
// which masters wake the client. The text order of tickets is the order of their starts.
func Ticket(since int64, channel string) string { return ReservingTicket(since, 0, channel) }

// ReservingTicket returns a [Ticket] for which a master reserves the lock when it wakes the client.
func ReservingTicket(since int64, reservation time.Duration, channel string) string {
	return fmt.Sprintf("%016d%.0d-%s", max(since, 0), reservation.Milliseconds(), channel)
}

// ReadingTicket returns a [ReservingTicket] that does not keep readers out. The reservation must be at least a millisecond.
func ReadingTicket(since int64, reservation time.Duration, channel string) string {
	return fmt.Sprintf("%016d0%d-%s", max(since, 0), reservation.Milliseconds(), channel)
}

// timeDigits is the length of the first part of a ticket.
const timeDigits = 16

// Since returns the start of the wait that a ticket has, or 0.
func Since(ticket string) int64 {
	since, _ := strconv.ParseInt(ticket[:min(timeDigits, len(ticket))], 10, 64)
	return since
}

// Reads reports whether a ticket is a [ReadingTicket].
func Reads(ticket string) bool { return len(ticket) > timeDigits && ticket[timeDigits] == '0' }

// ReservationOf returns the reservation for which a ticket asks, or 0.
func ReservationOf(ticket string) time.Duration {
	digits, _, _ := strings.Cut(ticket[min(timeDigits, len(ticket)):], "-")
	ms, _ := strconv.Atoi(digits)
	return time.Duration(ms) * time.Millisecond
}

// OverdueTime is the last part of a reservation that is longer than this. The client is overdue then, and a request to wait or to leave ends
// the reservation. If the key expired instead, a master could not tell that the client has stayed away. scripts/tickets.lua has the same number.
const OverdueTime = 400 * time.Millisecond

// Deprecated: use [OverdueTime].
const Grace = OverdueTime

// ReservedPrefix and a ticket are the value of a key while a master reserves the lock for a waiting client.
const ReservedPrefix = "reserved for "

// IsReservation reports whether the value of a key is a reservation.
func IsReservation(value string) bool { return strings.HasPrefix(value, ReservedPrefix) }

// NextSuffix follows the name of a lock in the message to a client that has become the first in the list. No name ends like this.
const NextSuffix = CounterSuffix
