package keyspace

import "regexp"

var (
	ticket       = regexp.MustCompile(`\d{16,}-\S+ `)      // see transport.Ticket
	writerTicket = regexp.MustCompile(`(^| )\d{16}[1-9-]`) // in a reader's ticket, the 17th digit is 0
)

// CountTickets returns the number of tickets in a list of waiters.
func CountTickets(list string) int { return len(ticket.FindAllStringIndex(list, -1)) }

// HasWriter reports whether a list of waiters has a ticket that is not a reader's.
func HasWriter(list string) bool { return writerTicket.MatchString(list) }
