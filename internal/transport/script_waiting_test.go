//go:build !race

package transport_test

import (
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/internal/transport"
)

// These are the rules for joining, polling and leaving a wait list. For their terms, see
// docs/design/how-it-works.md. A reply such as "held until +5001" lets the waiter sleep for 5,001 ms.

const (
	ms = time.Millisecond

	// reservation is what a ticket asks for. It is overdue in its last 400 ms.
	reservation = time.Second
)

// These are the tickets of four writers, in the order of their arrival.
var ann, bob, cat, dan = ticketOf("ann", 10), ticketOf("bob", 20), ticketOf("cat", 30), ticketOf("dan", 40)

var (
	busy = held("yours", 5*time.Second)
	free = held("", 0)

	// rollCall blocks the lock while the waiters rejoin.
	rollCall = reserved("0", 150*ms)
)

func ticketOf(waiter string, arrival int64) string {
	return transport.ReservingTicket(now+arrival, reservation, "to:"+waiter)
}

// asking returns the ticket with another reservation.
func asking(ticket string, reservation time.Duration) string {
	_, channel, _ := strings.Cut(ticket, "-")
	return transport.ReservingTicket(transport.Since(ticket), reservation, channel)
}

// deaf returns the ticket with a channel to which no client subscribes.
func deaf(ticket string) string { return ticket + "!" }

// line returns a wait list that has just been written.
func line(tickets ...string) key {
	list := key{name: transport.WaitersKey("lock"), ttl: time.Minute}
	for _, ticket := range tickets {
		list.value += ticket + " "
	}
	return list
}

// crowd returns the tickets of n waiters that came before ann. Each takes 32 bytes in a list.
func crowd(n int) (tickets []string) {
	for i := range n {
		tickets = append(tickets, ticketOf("someone", int64(i-n)))
	}
	return tickets
}

func (k key) withTTL(ttl time.Duration) key { return key{k.name, k.value, ttl} }

func reserved(ticket string, ttl time.Duration) key {
	return held(transport.ReservedPrefix+ticket, ttl)
}

func waits(ticket string) request { return request{Op: transport.OpWait, Value: ticket} }

// waitsWithLimit is the poll of a waiter that accepts no reservation that is older than limit.
func waitsWithLimit(ticket string, limit time.Duration) request {
	r := waits(ticket)
	r.LimitReservations(limit)
	return r
}

// joins is a waiter's first poll, which a master refuses if it has a later ticket.
func joins(ticket string) request {
	r := waits(ticket)
	r.RefuseIfTicketAfter(transport.Since(ticket))
	return r
}

func leaves(ticket string) request { return request{Op: transport.OpLeave, Value: ticket} }

// givesUp is like leaves, but also hands the lock over.
func givesUp(ticket string) request { return request{Op: transport.OpLeave, Value: ticket, Wake: true} }

func TestScriptKeepsWaitersInOrderOfArrival(t *testing.T) {
	abe, an := ticketOf("abe", 10), ticketOf("an", 10)
	usual := strings.Repeat("x", 40) // a client's channel is about that long
	long := ticketOf(strings.Repeat("x", 200), 20)
	few, full := crowd(10), crowd(2048) // the latter fill the list's 64 KiB
	early := ticketOf("eve", -5000)
	unrelated := key{transport.WaitersKey("lock"), "another program's data", forever}
	checkRules(t, []rule{
		{
			name:    "the first waiter",
			given:   keys{busy},
			batch:   requests{waits(bob)},
			want:    "held until +5001",
			changes: keys{line(bob)},
		},
		{
			name:    "a later waiter",
			given:   keys{busy, line(ann)},
			batch:   requests{waits(bob)},
			want:    "held until +5001",
			changes: keys{line(ann, bob)},
		},
		{
			name:    "an earlier waiter",
			given:   keys{busy, line(bob, cat)},
			batch:   requests{waits(ann)},
			want:    "held until +5001",
			changes: keys{line(ann, bob, cat)},
		},
		{
			name:    "a waiter between others",
			given:   keys{busy, line(ann, bob, dan)},
			batch:   requests{waits(cat)},
			want:    "held until +5001",
			changes: keys{line(ann, bob, cat, dan)},
		},
		{
			name:    "waiters of the same microsecond",
			given:   keys{busy, line(ann)},
			batch:   requests{waits(an), waits(abe)},
			want:    "held until +5001, held until +5001",
			changes: keys{line(abe, an, ann)},
		},
		{
			name:    "a long list",
			given:   keys{busy, line(few...)},
			batch:   requests{waits(cat), waits(ann)},
			want:    "held until +5001, held until +5001",
			changes: keys{line(append(few, ann, cat)...)},
		},
		{
			name:    "a list that ends in a long ticket",
			given:   keys{busy, line(long)},
			batch:   requests{waits(cat), waits(ann)},
			want:    "held until +5001, held until +5001",
			changes: keys{line(ann, long, cat)},
		},
		{
			name:  "a full list",
			given: keys{busy, line(full...)},
			batch: requests{waits(ann)},
			want:  "held until +5001",
		},
		{
			name:  "a list that is full up to the waiter's place",
			given: keys{busy, line(append(full, dan)...)},
			batch: requests{waits(ann)},
			want:  "held until +5001",
		},
		{
			name:    "an early waiter and a full list",
			given:   keys{busy, line(full...)},
			batch:   requests{waits(early)},
			want:    "held until +5001",
			changes: keys{line(append([]string{early}, full...)...)},
		},
		{
			name:  "a poll does not rewrite a fresh list",
			given: keys{busy, line(ann, bob).withTTL(55001 * ms)},
			batch: requests{waits(ann), waits(bob)},
			want:  "held until +5001, held until +5001",
		},
		{
			name:    "a poll renews an older list",
			given:   keys{busy, line(ann).withTTL(55000 * ms)},
			batch:   requests{waits(ann)},
			want:    "held until +5001",
			changes: keys{line(ann)},
		},
		{
			name:  "a newcomer behind a ticket from the future",
			given: keys{busy, line(ann, cat)},
			batch: requests{joins(bob)},
			want:  "held for cat",
		},
		{
			name:  "a newcomer behind a reservation from the future",
			given: keys{reserved(dan, reservation), line(ann)},
			batch: requests{joins(bob)},
			want:  "held for dan",
		},
		{
			name:  "a newcomer behind such a reservation, without a list",
			given: keys{reserved(dan, reservation)},
			batch: requests{joins(bob)},
			want:  "held for dan",
		},
		{
			name:  "a newcomer behind an old reservation and a ticket from the future",
			given: keys{reserved(ann, reservation), line(cat)},
			batch: requests{joins(bob)},
			want:  "held for cat",
		},
		{
			name:    "a newcomer behind a ticket of the same microsecond",
			given:   keys{busy, line(abe)},
			batch:   requests{joins(ann)},
			want:    "held until +5001",
			changes: keys{line(abe, ann)},
		},
		{
			name:    "unrelated data under the list's name",
			given:   keys{held("mine", lease), unrelated},
			batch:   requests{waits(ann), givesUp(ann), {Op: release, Wake: true}, waits(ann)},
			want:    "held, done, done, done",
			changes: keys{free},
		},
		{
			name:    "a reader's longer ticket",
			given:   keys{busy, line(bob)},
			batch:   requests{asReader(waits(reads(ann)))},
			want:    "held until +5001",
			changes: keys{line(reads(ann), bob)},
		},
		{
			name:    "a waiter between two of the same microsecond",
			given:   keys{busy, line(abe, ann)},
			batch:   requests{waits(an)},
			want:    "held until +5001",
			changes: keys{line(abe, an, ann)},
		},
		{
			name:  "a newcomer behind a future ticket of the usual length",
			given: keys{busy, line(ticketOf(usual, 30))},
			batch: requests{joins(bob)},
			want:  "held for " + usual,
		},
		{
			name:  "a number under the list's name",
			given: keys{busy, {transport.WaitersKey("lock"), "42", forever}},
			batch: requests{waits(ann)},
			want:  "held",
		},
	})
}

func TestScriptTellsAWaiterWhenToPollAgain(t *testing.T) {
	checkRules(t, []rule{
		{
			name:    "a free lock",
			batch:   requests{waits(ann)},
			want:    "done",
			changes: keys{line(ann)},
		},
		{
			name:  "a free lock, for the first waiter",
			given: keys{line(ann, bob)},
			batch: requests{waits(ann)},
			want:  "done",
		},
		{
			name:    "a free lock, for a waiter that becomes the first",
			given:   keys{line(bob)},
			batch:   requests{waits(ann)},
			want:    "done",
			changes: keys{line(ann, bob)},
		},
		{
			name:    "a free lock, for later waiters",
			given:   keys{line(ann, cat)},
			batch:   requests{waits(cat), waits(bob), waits(dan)},
			want:    "gone, gone, gone",
			changes: keys{line(ann, bob, cat, dan)},
		},
		{
			name:  "the waiter's own reservation",
			given: keys{reserved(ann, reservation), line(bob)},
			batch: requests{waits(ann)},
			want:  "done",
		},
		{
			name:    "a later waiter's reservation",
			given:   keys{reserved(bob, reservation)},
			batch:   requests{waits(ann)},
			want:    "done",
			changes: keys{line(ann)},
		},
		{
			name:  "only the first waiter watches a reservation",
			given: keys{reserved(ann, reservation), line(bob, cat)},
			batch: requests{waits(bob), waits(cat)},
			want:  "held for ann until +601, held for ann until woken",
		},
		{
			name:  "a waiter with a long limit",
			given: keys{reserved(ann, 900*ms), line(bob, cat)},
			batch: requests{waitsWithLimit(bob, 2000*ms), waitsWithLimit(cat, 2000*ms)},
			want:  "held for ann until +501, held for ann until +1901",
		},
		{
			name:  "a waiter with a short limit",
			given: keys{reserved(ann, 900*ms), line(bob, cat)},
			batch: requests{waitsWithLimit(bob, 300*ms), waitsWithLimit(cat, 300*ms)},
			want:  "held for ann until +201, held for ann until +201",
		},
		{
			name:  "a reservation that is too short to become overdue",
			given: keys{reserved(asking(ann, 400*ms), 100*ms), line(bob, cat)},
			batch: requests{waits(bob), waits(cat)},
			want:  "held for ann until +101, held for ann until +101",
		},
		{
			name:    "a key that never expires",
			given:   keys{held("yours", forever)},
			batch:   requests{waits(ann)},
			want:    "held",
			changes: keys{line(ann)},
		},
		{
			name:    "the key's TTL cannot be read",
			refuses: []string{"PTTL"},
			given:   keys{busy},
			batch:   requests{waits(ann)},
			want:    "held",
			changes: keys{line(ann)},
		},
		{
			name:    "a reservation's TTL cannot be read",
			refuses: []string{"PTTL"},
			given:   keys{reserved(ann, 100*ms)},
			batch:   requests{waits(bob)},
			want:    "held for ann",
			changes: keys{line(bob)},
		},
		{
			name:    "no message can be sent",
			refuses: []string{"PUBLISH"},
			given:   keys{busy},
			batch:   requests{waits(ann)},
			want:    "held",
			changes: keys{line(ann)},
		},
		{
			name:    "the list cannot be written",
			refuses: []string{"SET"},
			given:   keys{busy},
			batch:   requests{waits(ann)},
			want:    "held",
		},
		{
			name:  "a limit counts from the start of the other waiter's reservation",
			given: keys{reserved(ann, 900*ms), line(asking(bob, 2000*ms))},
			batch: requests{waitsWithLimit(asking(bob, 2000*ms), 300*ms)},
			want:  "held for ann until +201",
		},
		{
			name:    "a later waiter's reservation, for a waiter that is not the first",
			given:   keys{reserved(cat, reservation), line(ann)},
			batch:   requests{waits(bob)},
			want:    "done",
			changes: keys{line(ann, bob)},
		},
	})
}

func TestScriptRemovesAWaiterThatLeaves(t *testing.T) {
	checkRules(t, []rule{
		{
			name:    "the only waiter",
			given:   keys{busy, line(ann)},
			batch:   requests{leaves(ann)},
			want:    "done",
			changes: keys{line()},
		},
		{
			name:     "the first waiter",
			given:    keys{busy, line(ann, bob, cat)},
			batch:    requests{leaves(ann)},
			want:     "done",
			messages: "bob: next",
			changes:  keys{line(bob, cat)},
		},
		{
			name:    "a later waiter",
			given:   keys{busy, line(ann, bob, cat)},
			batch:   requests{leaves(bob)},
			want:    "done",
			changes: keys{line(ann, cat)},
		},
		{
			name:  "a waiter that is not listed",
			given: keys{busy, line(ann).withTTL(time.Second)},
			batch: requests{leaves(bob)},
			want:  "done",
		},
		{
			name:    "a waiter that only leaves hands nothing over",
			given:   keys{line(ann, bob)},
			batch:   requests{leaves(bob)},
			want:    "done",
			changes: keys{line(ann)},
		},
		{
			name:  "a waiter that only leaves keeps its reservation",
			given: keys{reserved(ann, reservation), line(bob)},
			batch: requests{leaves(ann)},
			want:  "done",
		},
		{
			name:    "giving up while the lock is held",
			given:   keys{busy, line(ann, bob, cat)},
			batch:   requests{givesUp(bob)},
			want:    "done",
			changes: keys{line(ann, cat)},
		},
		{
			name:     "giving up while the lock is free",
			given:    keys{line(ann, bob, cat)},
			batch:    requests{givesUp(ann)},
			want:     "done and passed on",
			messages: "bob: go, cat: next",
			changes:  keys{reserved(bob, reservation), line(cat)},
		},
		{
			name:     "giving up a reservation",
			given:    keys{reserved(ann, 500*ms), line(bob)},
			batch:    requests{givesUp(ann)},
			want:     "done and passed on",
			messages: "bob: go",
			changes:  keys{reserved(bob, reservation), line()},
		},
		{
			name:    "giving up the last reservation",
			given:   keys{reserved(ann, 500*ms)},
			batch:   requests{givesUp(ann)},
			want:    "done",
			changes: keys{free},
		},
		{
			name:    "giving up during another waiter's reservation",
			given:   keys{reserved(ann, 500*ms), line(bob, cat)},
			batch:   requests{givesUp(cat)},
			want:    "done",
			changes: keys{line(bob)},
		},
		{
			name:     "a handover after a turn",
			given:    keys{line(ann)},
			batch:    requests{givesUp("")},
			want:     "done and passed on",
			messages: "ann: go",
			changes:  keys{reserved(ann, reservation), line()},
		},
		{
			name:     "a handover that comes after a newcomer",
			given:    keys{busy, line(ann, bob)},
			batch:    requests{givesUp("")},
			want:     "done",
			messages: "ann: next",
		},
		{
			name:  "a handover that comes after another",
			given: keys{reserved(ann, reservation), line(bob)},
			batch: requests{givesUp("")},
			want:  "done",
		},
	})
}

func TestScriptDropsAnOverdueReservation(t *testing.T) {
	checkRules(t, []rule{
		{
			name:  "a reservation in its last millisecond before it is overdue",
			given: keys{reserved(ann, 400*ms), line(bob)},
			batch: requests{waits(bob)},
			want:  "held for ann until +1",
		},
		{
			name:    "the next waiter takes over",
			given:   keys{reserved(ann, 399*ms), line(bob, cat)},
			batch:   requests{waits(bob)},
			want:    "done",
			changes: keys{free},
		},
		{
			name:    "the only waiter takes over",
			given:   keys{reserved(ann, 399*ms)},
			batch:   requests{waits(bob)},
			want:    "done",
			changes: keys{free, line(bob)},
		},
		{
			name:     "a later waiter starts a roll call",
			given:    keys{reserved(ann, 399*ms), line(bob, cat, dan)},
			batch:    requests{waits(cat)},
			want:     "held until +151",
			messages: "bob: roll call, cat: roll call, dan: roll call",
			changes:  keys{rollCall, line(cat)},
		},
		{
			name:     "a client that checks on its handover starts a roll call",
			given:    keys{reserved(ann, 399*ms), line(bob)},
			batch:    requests{leaves("")},
			want:     "done",
			messages: "bob: roll call",
			changes:  keys{rollCall, line()},
		},
		{
			name:  "a roll call keeps every client out",
			given: keys{rollCall},
			batch: requests{{Op: acquire}, {Op: acquire, Ticket: ann}},
			want:  "held, held",
		},
		{
			name:  "a waiter keeps its own overdue reservation",
			given: keys{reserved(ann, 100*ms), line(bob)},
			batch: requests{waits(ann)},
			want:  "done",
		},
		{
			name:    "a reservation beyond the waiter's limit",
			given:   keys{reserved(ann, 899*ms), line(bob)},
			batch:   requests{waitsWithLimit(bob, 100*ms)},
			want:    "done",
			changes: keys{free},
		},
		{
			name:    "the reservation cannot be deleted",
			refuses: []string{"DEL"},
			given:   keys{reserved(ann, 100*ms), line(bob, cat)},
			batch:   requests{waits(cat)},
			want:    "held for ann until woken",
		},
		{
			name:     "a waiter that gives up starts a roll call, which passes a deaf waiter",
			given:    keys{reserved(ann, 399*ms), line(deaf(bob), cat, dan)},
			batch:    requests{givesUp(dan)},
			want:     "done",
			messages: "cat: roll call, dan: roll call",
			changes:  keys{rollCall, line()},
		},
	})
}
