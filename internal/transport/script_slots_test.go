//go:build !race

package transport_test

import (
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/internal/transport"
)

// These are the rules for choosing among three slots, in the terms of script_waiting_test.go.

var threeSlots = transport.Kind{Slots: 3}

// in returns the lock's key or its counter as that of a slot.
func (k key) in(slot int) key {
	name := transport.SlotKey("lock", slot)
	if k.name != "lock" {
		name = transport.CounterKey(name)
	}
	return key{name, k.value, k.ttl}
}

// anySlot returns the request as one that lets the master choose the slot.
func anySlot(r request) request {
	r.Kind, r.AnySlot = threeSlots, r.Op != transport.OpLeave
	return r
}

// inSlot returns the request as one for this slot.
func inSlot(slot int16, r request) request {
	r.Kind = transport.Kind{Slots: 3, Slot: slot}
	return r
}

// takes returns the request of a waiter for any slot. A newcomer has no ticket.
func takes(ticket string) request { return anySlot(request{Op: acquire, Ticket: ticket}) }

func TestScriptGrantsTheBestSlotInTurn(t *testing.T) {
	checkRules(t, []rule{
		{
			name:    "the search begins at the requested slot, and wraps around",
			given:   keys{busy.in(2)},
			batch:   requests{{Op: acquire, Slots: 3, Slot: 2, AnySlot: true}},
			want:    "done token in slot 0 of ooh",
			changes: keys{mine, counter(token)},
		},
		{
			name:    "the requested slot among free ones",
			batch:   requests{{Op: acquire, Slots: 3, Slot: 1, AnySlot: true}},
			want:    "done token in slot 1 of ooo",
			changes: keys{mine.in(1), counter(token).in(1)},
		},
		{
			name:  "a duplicate request",
			given: keys{reserved(ann, reservation).in(1), mine.in(2), counter(token).in(2)},
			batch: requests{takes(ann)},
			want:  "done token in slot 2 of ooo",
		},
		{
			name:    "the waiter's reservation before a free slot",
			given:   keys{reserved(ann, reservation).in(2)},
			batch:   requests{takes(ann)},
			want:    "done token in slot 2 of ooo",
			changes: keys{mine.in(2), counter(token).in(2)},
		},
		{
			name:    "a free slot before a later waiter's reservation",
			given:   keys{reserved(bob, reservation)},
			batch:   requests{takes(ann)},
			want:    "done token in slot 1 of ooo",
			changes: keys{mine.in(1), counter(token).in(1)},
		},
		{
			name:    "a later waiter's reservation",
			given:   keys{busy, busy.in(1), reserved(bob, reservation).in(2)},
			batch:   requests{takes(ann)},
			want:    "done token in slot 2 of hho",
			changes: keys{mine.in(2), counter(token).in(2)},
		},
		{
			name:  "an earlier waiter's reservation",
			given: keys{busy, busy.in(1), reserved(ann, reservation).in(2)},
			batch: requests{takes(bob), takes("")},
			want:  "gone in slot -1 of hhr, gone in slot -1 of hhr",
		},
		{
			name:     "waiters go before a newcomer",
			given:    keys{busy.in(1), line(ann, bob)},
			batch:    requests{takes("")},
			want:     "gone in slot -1 of rhr",
			messages: "ann: go, bob: next, bob: go",
			changes:  keys{reserved(ann, reservation), reserved(bob, reservation).in(2), line()},
		},
		{
			name:     "a newcomer gets what the waiters leave",
			given:    keys{line(ann)},
			batch:    requests{takes("")},
			want:     "done token in slot 1 of roo",
			messages: "ann: go",
			changes:  keys{reserved(ann, reservation), mine.in(1), counter(token).in(1), line()},
		},
		{
			name:    "a waiter hands no slot over",
			given:   keys{line(ann, bob)},
			batch:   requests{takes(ann)},
			want:    "done token in slot 0 of ooo",
			changes: keys{mine, counter(token)},
		},
	})
}

func TestScriptFreesAClientsOtherSlots(t *testing.T) {
	slotOne := transport.Kind{Slots: 3, Slot: 1}
	checkRules(t, []rule{
		{
			name:    "an acquire of one slot",
			given:   keys{mine, reserved(ann, reservation).in(2)},
			batch:   requests{{Op: acquire, Kind: slotOne, Ticket: ann}},
			want:    "done token",
			changes: keys{free, mine.in(1), counter(token).in(1), free.in(2)},
		},
		{
			name:    "a repair",
			given:   keys{held("mine"+transport.RevokedSuffix, lease), mine.in(2)},
			batch:   requests{{Op: repair, Kind: slotOne}},
			want:    "done token",
			changes: keys{free, mine.in(1), counter(token).in(1), free.in(2)},
		},
		{
			name:     "a release",
			given:    keys{mine, mine.in(1), line(ann)},
			batch:    requests{{Op: release, Kind: slotOne, Wake: true}},
			want:     "done and passed on",
			messages: "ann: go",
			changes:  keys{free, reserved(ann, reservation).in(1), line()},
		},
		{
			name:    "the keys of other clients stay",
			given:   keys{busy, mine.in(1), reserved(bob, reservation).in(2)},
			batch:   requests{{Op: release, Kind: slotOne, Ticket: ann}},
			want:    "done",
			changes: keys{free.in(1)},
		},
		{
			name:     "a waiter that gives up hands over every slot",
			given:    keys{busy, reserved(ann, 500*ms).in(1), line(bob, cat)},
			batch:    requests{anySlot(givesUp(ann))},
			want:     "done",
			messages: "bob: go, cat: next, cat: go",
			changes:  keys{reserved(bob, reservation).in(1), reserved(cat, reservation).in(2), line()},
		},
		{
			name:     "a waiter that only leaves hands nothing over",
			given:    keys{reserved(ann, 500*ms).in(1), line(ann, bob)},
			batch:    requests{anySlot(leaves(ann))},
			want:     "done",
			messages: "bob: next",
			changes:  keys{line(bob)},
		},
		{
			name:     "the handover begins at the first slot, and skips a later waiter's reservation",
			given:    keys{reserved(dan, reservation).in(1), busy.in(2), line(ann, bob, cat)},
			batch:    requests{inSlot(2, givesUp(ann))},
			want:     "done",
			messages: "bob: next, bob: go, cat: next",
			changes:  keys{reserved(bob, reservation), line(cat)},
		},
		{
			name:     "a handover that comes after newcomers",
			given:    keys{busy, busy.in(1), busy.in(2), line(ann)},
			batch:    requests{inSlot(1, givesUp(""))},
			want:     "done",
			messages: "ann: next",
		},
	})
}

func TestScriptOffersAWaiterASlotInTurn(t *testing.T) {
	checkRules(t, []rule{
		{
			name:    "the waiter sleeps until the first slot expires",
			given:   keys{busy, busy.in(1).withTTL(time.Second), busy.in(2)},
			batch:   requests{anySlot(waits(ann))},
			want:    "held in slot -1 of hhh until +1001",
			changes: keys{line(ann)},
		},
		{
			name:  "the waiter's reservation",
			given: keys{busy, reserved(bob, reservation).in(2), line(ann)},
			batch: requests{anySlot(waits(bob))},
			want:  "done in slot 2 of hoo",
		},
		{
			name:  "as many open slots as waiters",
			given: keys{busy, line(ann, bob, cat)},
			batch: requests{anySlot(waits(bob)), anySlot(waits(cat))},
			want:  "held in slot 1 of hoo until +5001, held in slot -1 of hoo until +5001",
		},
		{
			name:  "more waiters than slots",
			given: keys{line(ann, bob, cat, dan)},
			batch: requests{anySlot(waits(cat)), anySlot(waits(dan))},
			want:  "gone in slot 0 of ooo, gone in slot -1 of ooo",
		},
		{
			name:    "a later waiter's reservation is open",
			given:   keys{busy, busy.in(1), reserved(bob, reservation).in(2)},
			batch:   requests{anySlot(waits(ann))},
			want:    "held in slot 2 of hho until +5001",
			changes: keys{line(ann)},
		},
		{
			name:  "only the first waiter watches a reservation",
			given: keys{busy, busy.in(1), reserved(ann, reservation).in(2), line(bob, cat)},
			batch: requests{anySlot(waits(bob)), anySlot(waits(cat))},
			want:  "held for ann in slot -1 of hhr until +601, held in slot -1 of hhr until +5001",
		},
		{
			name:  "a newcomer behind a reservation from the future",
			given: keys{reserved(dan, reservation).in(2)},
			batch: requests{anySlot(joins(bob))},
			want:  "held for dan in slot -1 of rrr",
		},
		{
			name:     "even the next waiter starts a roll call",
			given:    keys{busy, busy.in(1), reserved(ann, 399*ms).in(2), line(bob)},
			batch:    requests{anySlot(waits(bob))},
			want:     "held in slot -1 of hhr until +151",
			messages: "bob: roll call",
			changes:  keys{rollCall.in(2)},
		},
		{
			name:     "a waiter that leaves starts a roll call",
			given:    keys{reserved(ann, 399*ms).in(2), line(bob, cat)},
			batch:    requests{anySlot(leaves(cat))},
			want:     "done",
			messages: "bob: roll call, cat: roll call",
			changes:  keys{rollCall.in(2), line()},
		},
		{
			name:    "a new first waiter watches a reservation",
			given:   keys{busy, busy.in(1).withTTL(time.Second), reserved(ann, reservation).in(2)},
			batch:   requests{anySlot(waits(bob))},
			want:    "held for ann in slot -1 of hhr until +601",
			changes: keys{line(bob)},
		},
		{
			name:  "the slots before the requested one count too",
			given: keys{busy.in(1), line(ann, bob, cat)},
			batch: requests{{Op: transport.OpWait, Value: cat, Slots: 3, Slot: 2, AnySlot: true}},
			want:  "held in slot -1 of oho until +5001",
		},
		{
			name:  "a reservation from the future in the first slot",
			given: keys{reserved(dan, reservation)},
			batch: requests{anySlot(joins(bob))},
			want:  "held for dan in slot -1 of rrr",
		},
		{
			name:     "several reservations are overdue",
			given:    keys{reserved(ann, 399*ms), reserved(bob, 399*ms).in(1), busy.in(2), line(cat)},
			batch:    requests{anySlot(waits(cat))},
			want:     "held in slot -1 of rrh until +151",
			messages: "cat: roll call",
			changes:  keys{rollCall, rollCall.in(1)},
		},
	})
}
