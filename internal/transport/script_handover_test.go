//go:build !race

package transport_test

import (
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/internal/transport"
)

// These are the rules for handing a lock to the next waiter, in the terms of script_waiting_test.go.

var (
	mine = held("mine", lease)

	handsOver = request{Op: release, Wake: true}
)

func TestScriptHandsAReleasedLockToTheFirstWaiter(t *testing.T) {
	checkRules(t, []rule{
		{
			name:    "no waiter",
			given:   keys{mine},
			batch:   requests{handsOver},
			want:    "done",
			changes: keys{free},
		},
		{
			name:     "one waiter",
			given:    keys{mine, line(ann)},
			batch:    requests{handsOver},
			want:     "done and passed on",
			messages: "ann: go",
			changes:  keys{reserved(ann, reservation), line()},
		},
		{
			name:     "the second waiter learns that it is next",
			given:    keys{mine, line(ann, bob, cat).withTTL(time.Second)},
			batch:    requests{handsOver},
			want:     "done and passed on",
			messages: "ann: go, bob: next",
			changes:  keys{reserved(ann, reservation), line(bob, cat)},
		},
		{
			name:     "a waiter that asks for a short reservation",
			given:    keys{mine, line(asking(ann, 100*ms))},
			batch:    requests{handsOver},
			want:     "done and passed on",
			messages: "ann: go",
			changes:  keys{reserved(asking(ann, 100*ms), 100*ms), line()},
		},
		{
			name:     "a waiter that asks for no reservation",
			given:    keys{mine, line(asking(ann, 0))},
			batch:    requests{handsOver},
			want:     "done and passed on",
			messages: "ann: go",
			changes:  keys{free, line()},
		},
		{
			name:     "waiters without a connection are dropped",
			given:    keys{mine, line(deaf(ann), bob, deaf(cat), dan)},
			batch:    requests{handsOver},
			want:     "done and passed on",
			messages: "bob: go, dan: next",
			changes:  keys{reserved(bob, reservation), line(dan)},
		},
		{
			name:     "a malformed ticket is dropped",
			given:    keys{mine, line("1-", ann)},
			batch:    requests{handsOver},
			want:     "done and passed on",
			messages: "ann: go",
			changes:  keys{reserved(ann, reservation), line()},
		},
		{
			name:    "no waiter has a connection",
			given:   keys{mine, line(deaf(ann), deaf(bob))},
			batch:   requests{handsOver},
			want:    "done",
			changes: keys{free, line()},
		},
		{
			name:      "a monitor is not a waiter",
			monitored: true,
			given:     keys{mine, line(deaf(ann), bob, deaf(cat))},
			batch:     requests{handsOver},
			want:      "done and passed on",
			messages:  "bob: go",
			changes:   keys{reserved(bob, reservation), line()},
		},
		{
			name:    "no message can be sent",
			refuses: []string{"PUBLISH"},
			given:   keys{mine, line(ann, bob)},
			batch:   requests{handsOver},
			want:    "done and passed on",
			changes: keys{free, line(bob)},
		},
		{
			name:    "a holder that keeps its turn",
			given:   keys{mine, line(ann)},
			batch:   requests{{Op: release}},
			want:    "done",
			changes: keys{free},
		},
		{
			name:     "the holder's own ticket is skipped",
			given:    keys{mine, line(ann, bob)},
			batch:    requests{{Op: release, Ticket: ann, Wake: true}},
			want:     "done and passed on",
			messages: "bob: go",
			changes:  keys{reserved(bob, reservation), line()},
		},
		{
			name:     "a holder that keeps its turn removes its ticket",
			given:    keys{mine, line(ann, bob)},
			batch:    requests{{Op: release, Ticket: ann}},
			want:     "done",
			messages: "bob: next",
			changes:  keys{free, line(bob)},
		},
		{
			name:    "a client that does not hold the lock",
			given:   keys{busy, line(ann, bob)},
			batch:   requests{{Op: release, Ticket: bob, Wake: true}},
			want:    "held",
			changes: keys{line(ann)},
		},
		{
			name:  "a holder whose key has expired",
			given: keys{line(ann)},
			batch: requests{handsOver},
			want:  "gone",
		},
		{
			name:     "a holder for which this master has only a reservation",
			given:    keys{reserved(ann, 500*ms), line(bob)},
			batch:    requests{{Op: release, Ticket: ann, Wake: true}},
			want:     "gone",
			messages: "bob: go",
			changes:  keys{reserved(bob, reservation), line()},
		},
		{
			name:  "a release during another waiter's reservation",
			given: keys{reserved(ann, 500*ms), line(cat)},
			batch: requests{{Op: release, Ticket: bob, Wake: true}},
			want:  "held for ann",
		},
		{
			name:     "a revoked holder",
			given:    keys{held("mine"+transport.RevokedSuffix, lease), line(ann)},
			batch:    requests{handsOver},
			want:     "held",
			messages: "ann: go",
			changes:  keys{reserved(ann, reservation), line()},
		},
		{
			name:     "a revoked minimum hold",
			given:    keys{held("mine"+transport.KeptSuffix, lease), line(ann)},
			batch:    requests{{Op: revoke, Wake: true}},
			want:     "done and passed on",
			messages: "ann: go",
			changes:  keys{reserved(ann, reservation), line()},
		},
		{
			name:     "after a release of a lock without waiters in the same batch",
			given:    keys{mine, line(ann), {"other", "mine", lease}},
			batch:    requests{{Op: release, Name: "other", Wake: true}, handsOver},
			want:     "done, done and passed on",
			messages: "ann: go",
			changes:  keys{{name: "other"}, reserved(ann, reservation), line()},
		},
		{
			name:     "in a batch with every kind of lock",
			given:    keys{busy, busy.in(1), mine.in(2), line(ann)},
			batch:    requests{asReader(waits(bob)), inSlot(2, handsOver), waits(bob)},
			want:     "held until +5001, done and passed on, held until +5001",
			messages: "ann: go, bob: next",
			changes:  keys{reserved(ann, reservation).in(2), line(bob)},
		},
	})
}

func TestScriptKeepsTheWaitersListedDuringAMinimumHold(t *testing.T) {
	keeps, kept := request{Op: release, Keep: time.Second}, held("mine"+transport.KeptSuffix, time.Second)
	checkRules(t, []rule{
		{
			name:     "writers",
			given:    keys{mine, line(deaf(ann), bob, cat, dan)},
			batch:    requests{keeps},
			want:     "done and passed on",
			messages: "bob: go, cat: next",
			changes:  keys{kept, line(bob, cat, dan)},
		},
		{
			name:     "all readers are reminded",
			given:    keys{mine, line(ann, bob, cat, reads(dan))},
			batch:    requests{keeps},
			want:     "done and passed on",
			messages: "ann: go, bob: next, dan: next",
			changes:  keys{kept},
		},
		{
			name:    "no message can be sent",
			refuses: []string{"PUBLISH"},
			given:   keys{mine, line(ann, bob)},
			batch:   requests{keeps},
			want:    "done and passed on",
			changes: keys{kept, line(bob)},
		},
		{
			name:     "several readers",
			given:    keys{mine, line(reads(ann), reads(bob), reads(cat))},
			batch:    requests{keeps},
			want:     "done and passed on",
			messages: "ann: go, bob: next, bob: next, cat: next",
			changes:  keys{kept},
		},
		{
			name:     "a slot",
			given:    keys{mine.in(1), line(ann, bob)},
			batch:    requests{inSlot(1, keeps)},
			want:     "done and passed on",
			messages: "ann: go, bob: next",
			changes:  keys{kept.in(1)},
		},
	})
}

func TestScriptGrantsAReservedLockOnlyInTurn(t *testing.T) {
	checkRules(t, []rule{
		{
			name:  "a client without a ticket",
			given: keys{reserved(bob, reservation)},
			batch: requests{{Op: acquire}},
			want:  "held for bob",
		},
		{
			name:  "a later waiter",
			given: keys{reserved(bob, reservation)},
			batch: requests{{Op: acquire, Ticket: cat}},
			want:  "held for bob",
		},
		{
			name:    "the waiter itself",
			given:   keys{reserved(bob, reservation)},
			batch:   requests{{Op: acquire, Ticket: bob}},
			want:    "done token",
			changes: keys{mine, counter(token)},
		},
		{
			name:    "the waiter itself, outside the fast path",
			given:   keys{reserved(bob, reservation)},
			batch:   requests{waits(bob), {Op: acquire, Ticket: bob}},
			want:    "done, done token",
			changes: keys{mine, counter(token)},
		},
		{
			name:    "an earlier waiter",
			given:   keys{reserved(bob, reservation)},
			batch:   requests{{Op: acquire, Ticket: ann}},
			want:    "done token",
			changes: keys{mine, counter(token)},
		},
		{
			name:  "a holder that has lost its key",
			given: keys{reserved(bob, reservation)},
			batch: requests{{Op: confirm}, {Op: extend}},
			want:  "gone, gone",
		},
		{
			name:    "a repair",
			given:   keys{reserved(bob, reservation)},
			batch:   requests{{Op: repair}},
			want:    "done token",
			changes: keys{mine, counter(token)},
		},
		{
			name:    "a repair of a slot",
			given:   keys{reserved(bob, reservation).in(1)},
			batch:   requests{inSlot(1, request{Op: repair})},
			want:    "done token",
			changes: keys{mine.in(1), counter(token).in(1)},
		},
	})
}
