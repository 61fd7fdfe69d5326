//go:build !race

package transport_test

import (
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/internal/transport"
)

// These are the rules for the turns of readers and writers, in the terms of script_waiting_test.go and
// script_readers_test.go.

// reads returns a writer's ticket as that of a reader.
func reads(ticket string) string {
	_, channel, _ := strings.Cut(ticket, "-")
	return transport.ReadingTicket(transport.Since(ticket), transport.ReservationOf(ticket), channel)
}

// shared returns a list with these entries, on which waiting writers have priority for the given time.
func shared(priority time.Duration, entries ...transport.Reader) key {
	return listWithPriority(token, priority, entries)
}

// These are the entries of the requests' client, and of another reader.
var myEntry, yourEntry = marked("mine", lease), marked("yours", lease/2)

func asReader(r request) request {
	r.Kind = reader
	return r
}

// enters returns the acquire of a reader. A newcomer has no ticket.
func enters(ticket string) request { return request{Op: acquire, Kind: reader, Ticket: ticket} }

func TestScriptAdmitsAReaderOnlyInTurn(t *testing.T) {
	joinsEntry := request{Op: acquire, Kind: reader, Joins: true}
	checkRules(t, []rule{
		{
			name:  "behind a writer in the last millisecond of its priority",
			given: keys{shared(0, yourEntry), counter(token), line(reads(ann), bob)},
			batch: requests{enters(""), enters(reads(cat))},
			want:  "held, held",
		},
		{
			name:    "behind a writer whose priority has expired",
			given:   keys{shared(-ms, yourEntry), counter(token), line(ann)},
			batch:   requests{enters("")},
			want:    "done token",
			changes: keys{shared(-ms, myEntry, yourEntry)},
		},
		{
			name:    "ahead of a writer",
			given:   keys{shared(ms, yourEntry), counter(token), line(bob)},
			batch:   requests{enters(reads(ann))},
			want:    "done token",
			changes: keys{shared(ms, myEntry, yourEntry)},
		},
		{
			name:    "behind readers",
			given:   keys{shared(ms, yourEntry), counter(token), line(reads(ann))},
			batch:   requests{enters("")},
			want:    "done token",
			changes: keys{shared(ms, myEntry, yourEntry)},
		},
		{
			name:  "a client's second reader does not overtake a writer",
			given: keys{shared(ms, myEntry), counter(token), line(ann)},
			batch: requests{joinsEntry},
			want:  "held",
		},
		{
			name:    "a client's second reader prolongs their entry",
			given:   keys{shared(ms, marked("mine", time.Second)), counter(token)},
			batch:   requests{joinsEntry},
			want:    "done token",
			changes: keys{shared(ms, myEntry)},
		},
		{
			name:  "an earlier writer's reservation",
			given: keys{reserved(ann, reservation)},
			batch: requests{enters(""), enters(reads(bob))},
			want:  "held for ann, held for ann",
		},
		{
			name:    "a later writer's reservation",
			given:   keys{reserved(bob, reservation)},
			batch:   requests{enters(reads(ann))},
			want:    "done token",
			changes: keys{list(token, myEntry), counter(token)},
		},
		{
			name:    "another reader's reservation",
			given:   keys{reserved(reads(ann), reservation)},
			batch:   requests{enters("")},
			want:    "done token",
			changes: keys{list(token, myEntry), counter(token)},
		},
		{
			name:  "another reader's reservation, behind a writer",
			given: keys{reserved(reads(ann), reservation), line(bob)},
			batch: requests{enters(reads(cat))},
			want:  "held for ann",
		},
		{
			name:    "a repair during a writer's reservation",
			given:   keys{reserved(ann, reservation), counter(token)},
			batch:   requests{{Op: repair, Kind: reader}},
			want:    "done token",
			changes: keys{list(token, myEntry)},
		},
		{
			name:    "another reader's reservation, ahead of a writer",
			given:   keys{reserved(reads(ann), reservation), line(cat)},
			batch:   requests{enters(reads(bob))},
			want:    "done token",
			changes: keys{list(token, myEntry), counter(token)},
		},
		{
			name:    "in a batch that ends with a writer's poll",
			given:   keys{busy},
			batch:   requests{enters(""), waits(ann)},
			want:    "held, held until +5001",
			changes: keys{line(ann)},
		},
	})
}

func TestScriptTellsAReaderWhenToPollAgain(t *testing.T) {
	checkRules(t, []rule{
		{
			name:    "a writer holds the lock",
			given:   keys{busy},
			batch:   requests{asReader(waits(reads(ann)))},
			want:    "held until +5001",
			changes: keys{line(reads(ann))},
		},
		{
			name:    "a writer has priority",
			given:   keys{shared(700*ms, yourEntry), line(ann)},
			batch:   requests{asReader(waits(reads(bob)))},
			want:    "held until +701",
			changes: keys{line(ann, reads(bob))},
		},
		{
			name:  "a writer's priority is in its last millisecond",
			given: keys{shared(0, yourEntry), line(ann, reads(bob))},
			batch: requests{asReader(waits(reads(bob)))},
			want:  "held until +1",
		},
		{
			name:  "a writer's priority has expired",
			given: keys{shared(-ms, yourEntry), line(ann, reads(bob))},
			batch: requests{asReader(waits(reads(bob)))},
			want:  "done",
		},
		{
			name:  "a free lock, behind a reader",
			given: keys{line(reads(ann), reads(bob))},
			batch: requests{asReader(waits(reads(bob)))},
			want:  "done",
		},
		{
			name:  "a free lock, behind a writer",
			given: keys{line(ann, reads(bob))},
			batch: requests{asReader(waits(reads(bob)))},
			want:  "gone",
		},
		{
			name:     "even the next reader starts a roll call",
			given:    keys{reserved(ann, 399*ms), line(reads(bob))},
			batch:    requests{asReader(waits(reads(bob)))},
			want:     "held until +151",
			messages: "bob: roll call",
			changes:  keys{rollCall},
		},
		{
			name:  "a free lock, ahead of a writer",
			given: keys{line(reads(ann), reads(bob), cat)},
			batch: requests{asReader(waits(reads(bob)))},
			want:  "done",
		},
	})
}

func TestScriptKeepsAWritersPriorityOnlyWhileItPolls(t *testing.T) {
	checkRules(t, []rule{
		{
			name:    "a fresh priority",
			given:   keys{shared(1501*ms, yourEntry)},
			batch:   requests{waits(ann)},
			want:    "held until +501",
			changes: keys{line(ann)},
		},
		{
			name:    "an older priority is renewed",
			given:   keys{shared(1500*ms, yourEntry)},
			batch:   requests{waits(ann)},
			want:    "held until +1000",
			changes: keys{shared(2000*ms, yourEntry), line(ann)},
		},
		{
			name:    "an expired priority is renewed",
			given:   keys{shared(-ms, yourEntry), line(ann)},
			batch:   requests{waits(ann)},
			want:    "held until +1000",
			changes: keys{shared(2000*ms, yourEntry)},
		},
		{
			name:  "the readers expire first",
			given: keys{shared(2000*ms, marked("yours", 100*ms)), line(ann)},
			batch: requests{waits(ann)},
			want:  "held until +101",
		},
		{
			name:    "a reader with a writer's ticket",
			given:   keys{shared(ms, yourEntry), line(ann)},
			batch:   requests{asReader(waits(ann))},
			want:    "done",
			changes: keys{shared(2000*ms, yourEntry)},
		},
		{
			name:    "a writer that is ahead of the blocked readers",
			given:   keys{shared(ms, yourEntry), line(ann, bob, reads(cat))},
			batch:   requests{waits(bob)},
			want:    "held until +1000",
			changes: keys{shared(2000*ms, yourEntry)},
		},
		{
			name:    "a writer behind a reader that no writer blocks",
			given:   keys{shared(ms, yourEntry), line(reads(ann), bob, cat)},
			batch:   requests{waits(cat)},
			want:    "held until +1000",
			changes: keys{shared(2000*ms, yourEntry)},
		},
		{
			name:  "a writer behind a blocked reader only watches",
			given: keys{shared(751*ms, yourEntry), line(ann, reads(bob), cat)},
			batch: requests{waits(cat)},
			want:  "held until +1",
		},
		{
			name:  "it looks again before the priority expires",
			given: keys{shared(750*ms, yourEntry), line(ann, reads(bob), cat)},
			batch: requests{waits(cat)},
			want:  "held until +350",
		},
		{
			name:     "it drops the writers that have stopped",
			given:    keys{shared(400*ms, yourEntry), line(ann, reads(bob), cat, dan)},
			batch:    requests{waits(cat)},
			want:     "held until +1000",
			messages: "ann: next",
			changes:  keys{shared(2000*ms, yourEntry), line(reads(bob), cat, dan)},
		},
		{
			name:     "a writer that gives up wakes the readers behind it",
			given:    keys{shared(ms, yourEntry), line(ann, reads(bob), cat, reads(dan))},
			batch:    requests{givesUp(ann)},
			want:     "done",
			messages: "bob: next, bob: go",
			changes:  keys{line(reads(bob), cat, reads(dan))},
		},
		{
			name:     "a writer that only leaves does not",
			given:    keys{shared(ms, yourEntry), line(ann, reads(bob))},
			batch:    requests{leaves(ann)},
			want:     "done",
			messages: "bob: next",
			changes:  keys{line(reads(bob))},
		},
		{
			name:    "a reader that gives up while a writer holds the lock",
			given:   keys{busy, line(reads(ann), reads(bob))},
			batch:   requests{asReader(givesUp(reads(bob)))},
			want:    "done",
			changes: keys{line(reads(ann))},
		},
		{
			name:    "a writer behind two readers that no writer blocks",
			given:   keys{shared(time.Second, yourEntry), line(reads(ticketOf("eve", 0)), reads(ann), bob, cat)},
			batch:   requests{waits(cat)},
			want:    "held until +1000",
			changes: keys{shared(2000*ms, yourEntry)},
		},
		{
			name:     "a reader that gives up a writer's ticket wakes the readers behind it",
			given:    keys{shared(ms, yourEntry), line(ann, reads(bob))},
			batch:    requests{asReader(givesUp(ann))},
			want:     "done",
			messages: "bob: next, bob: go",
			changes:  keys{line(reads(bob))},
		},
	})
}

func TestScriptHandsOverBetweenReadersAndWriters(t *testing.T) {
	const forPolling = 900 * ms        // half a second, and the time in which a reservation is overdue
	hasty := deaf(asking(cat, 300*ms)) // its reservation never becomes overdue
	checkRules(t, []rule{
		{
			name:     "a writer wakes the readers ahead of the next writer",
			given:    keys{mine, line(reads(ann), reads(bob), cat, reads(dan))},
			batch:    requests{handsOver},
			want:     "done and passed on",
			messages: "ann: go, bob: next, bob: go",
			changes:  keys{reserved(reads(ann), reservation), line(reads(bob), cat, reads(dan))},
		},
		{
			name:     "a writer wakes no reader behind the next writer",
			given:    keys{mine, line(ann, reads(bob))},
			batch:    requests{handsOver},
			want:     "done and passed on",
			messages: "ann: go, bob: next",
			changes:  keys{reserved(ann, reservation), line(reads(bob))},
		},
		{
			name:    "a reader that is not the last",
			given:   keys{shared(ms, myEntry, yourEntry), line(ann)},
			batch:   requests{asReader(handsOver)},
			want:    "done",
			changes: keys{shared(ms, yourEntry)},
		},
		{
			name:     "the last reader",
			given:    keys{shared(ms, myEntry), line(ann)},
			batch:    requests{asReader(handsOver)},
			want:     "done and passed on",
			messages: "ann: go",
			changes:  keys{reserved(ann, reservation), line(), lastToken(token)},
		},
		{
			name:     "the last reader whose entry has not expired",
			given:    keys{shared(ms, myEntry, marked("yours", -ms), marked("theirs", -ms)), line(ann)},
			batch:    requests{asReader(handsOver)},
			want:     "done and passed on",
			messages: "ann: go",
			changes:  keys{reserved(ann, reservation), line(), lastToken(token)},
		},
		{
			name:     "the last reader, which is revoked",
			given:    keys{shared(ms, marked("mine"+transport.RevokedSuffix, lease)), line(ann)},
			batch:    requests{asReader(handsOver)},
			want:     "held",
			messages: "ann: go",
			changes:  keys{reserved(ann, reservation), line(), lastToken(token)},
		},
		{
			name:    "the list cannot be deleted",
			refuses: []string{"DEL"},
			given:   keys{shared(ms, myEntry), line(ann)},
			batch:   requests{asReader(handsOver)},
			want:    "error",
			changes: keys{lastToken(token)},
		},
		{
			name:  "a reader whose entry has expired",
			given: keys{shared(ms, yourEntry, marked("mine", -ms)), line(ann)},
			batch: requests{asReader(handsOver)},
			want:  "gone",
		},
		{
			name:     "a reader for which this master has only a reservation",
			given:    keys{reserved(reads(ann), 500*ms), line(bob)},
			batch:    requests{{Op: release, Kind: reader, Ticket: reads(ann), Wake: true}},
			want:     "gone",
			messages: "bob: go",
			changes:  keys{reserved(bob, reservation), line()},
		},
		{
			name:    "a writer with priority that gets no messages",
			given:   keys{shared(0, myEntry), line(deaf(ann))},
			batch:   requests{asReader(handsOver)},
			want:    "done",
			changes: keys{reserved(deaf(ann), forPolling), line(), lastToken(token)},
		},
		{
			name:    "such a writer without priority",
			given:   keys{shared(-ms, myEntry), line(deaf(ann))},
			batch:   requests{asReader(handsOver)},
			want:    "done",
			changes: keys{free, line(), lastToken(token)},
		},
		{
			name:    "such a writer that asks for no reservation",
			given:   keys{shared(ms, myEntry), line(deaf(asking(ann, 0)))},
			batch:   requests{asReader(handsOver)},
			want:    "done",
			changes: keys{free, line(), lastToken(token)},
		},
		{
			name:    "the last reader keeps its turn",
			given:   keys{shared(ms, myEntry), line(ann)},
			batch:   requests{asReader(request{Op: release})},
			want:    "done",
			changes: keys{free, lastToken(token)},
		},
		{
			name:    "the last reader's own ticket is a writer's",
			given:   keys{shared(ms, myEntry), line(ann)},
			batch:   requests{{Op: release, Kind: reader, Ticket: ann, Wake: true}},
			want:    "done",
			changes: keys{free, line(), lastToken(token)},
		},
		{
			name:     "a writer wakes every reader",
			given:    keys{mine, line(reads(ann), reads(bob), reads(cat))},
			batch:    requests{handsOver},
			want:     "done and passed on",
			messages: "ann: go, bob: next, bob: go, cat: go",
			changes:  keys{reserved(reads(ann), reservation), line(reads(bob), reads(cat))},
		},
		{
			name:    "a writer without messages behind the last reader's ticket and another's",
			given:   keys{shared(ms, myEntry), line(deaf(reads(bob)), hasty)},
			batch:   requests{{Op: release, Kind: reader, Ticket: reads(ann), Wake: true}},
			want:    "done",
			changes: keys{reserved(hasty, 500*ms), line(), lastToken(token)},
		},
	})
}
