package keyspace

import "regexp"

var (
	// ticket matches the format of transport.Ticket.
	ticket = regexp.MustCompile(`\d{16,}-\S+ `)
	// writerTicket excludes readers' tickets, whose 17th digit is 0.
	writerTicket = regexp.MustCompile(`(^| )\d{16}[1-9-]`)
)

// CountTickets returns the number of tickets in a wait list. A ticket marks a waiter's place in
// line; see transport.Ticket.
func CountTickets(list string) int { return len(ticket.FindAllStringIndex(list, -1)) }

// HasWriter reports whether a wait list contains a ticket that does not belong to a reader.
func HasWriter(list string) bool { return writerTicket.MatchString(list) }
