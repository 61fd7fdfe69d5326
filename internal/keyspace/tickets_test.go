package keyspace

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/internal/transport"
)

func TestCountTicketsAndHasWriterReadEachKindOfTicket(t *testing.T) {
	reader := transport.ReadingTicket(1, time.Second, "a") + " "
	writer := transport.Ticket(2, "b") + " "
	reservingWriter := transport.ReservingTicket(2, time.Second, "b") + " "

	for name, test := range map[string]struct {
		list      string
		tickets   int
		hasWriter bool
	}{
		"empty queue":                 {list: "", tickets: 0},
		"reader":                      {list: reader, tickets: 1},
		"writer":                      {list: writer, tickets: 1, hasWriter: true},
		"reader and reserving writer": {list: reader + reservingWriter, tickets: 2, hasWriter: true},
	} {
		t.Run(name, func(t *testing.T) {
			assert.Equal(t, test.tickets, CountTickets(test.list))
			assert.Equal(t, test.hasWriter, HasWriter(test.list))
		})
	}
}
