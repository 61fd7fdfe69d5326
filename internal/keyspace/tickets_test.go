package keyspace

import (
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

func TestCountTicketsAndHasWriterReadEachKindOfTicket(t *testing.T) {
	reader := transport.ReadingTicket(1, time.Second, "a") + " "
	for _, c := range []struct {
		list    string
		tickets int
		writer  bool
	}{
		{"", 0, false},
		{reader, 1, false},
		{transport.Ticket(2, "b") + " ", 1, true},
		{reader + transport.ReservingTicket(2, time.Second, "b") + " ", 2, true},
	} {
		if tickets, writer := CountTickets(c.list), HasWriter(c.list); tickets != c.tickets || writer != c.writer {
			t.Errorf("%q: %d tickets, writer %v", c.list, tickets, writer)
		}
	}
}
