//go:build unix && !race

package chaos_test

// These properties go beyond properties_test.go to cover faults inside a call, readers, and the
// limits of fencing. They run only in virtual time, with the generators in
// properties_plans_test.go. The results table notes which generators are biased toward a rare
// state.
//
// go test runs files in name order, so this file must sort after properties_test.go.

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/sim"
)

// This property uses no guard, so nothing masks a bug in the lock. A test in chaos/mutants verifies
// that it fails for several such bugs.
func TestExclusionHoldsWithinRedlocksAssumptions(t *testing.T) {
	played, grants, extended := 0, 0, 0
	checkPlans(t, plansWithinAssumptions, func(plan sim.Plan) rule {
		run := play(plan)
		switch v := run.Verdict; {
		case v.Overlaps > 0:
			return oneHolder
		case v.TokenFaults > 0:
			return tokensGrow
		case v.Overdue > 0:
			return noOverlongLease
		case v.Unfinished:
			return clientsFinish
		}
		played++
		for _, e := range run.History {
			if e.Kind == chaos.Acquired {
				grants++
			}
		}
		wrote := slices.ContainsFunc(run.History, func(e chaos.Event) bool { return e.Kind == chaos.Wrote })
		if wrote && plan.Work > sim.TTL {
			extended++
		}
		return none
	})
	printRow("Redlock alone has one holder at a time", "network faults, restarts with data", allOf(played), "failed extensions")
	if grants < 2*played || extended < played/20 {
		t.Error("too few clients got the lock or extended it, so the plans show nothing")
	}
}

// The previous holder can still write between the new holder's read and write. An unbiased
// generator is enough to find this.
func TestExclusionBreaksIfOnlyWritesAreFenced(t *testing.T) {
	mustFind(t, scripts(fiveMasters, pause), losesUpdateWith(fiveMasters, chaos.GuardWrites))
	printRow("Fencing only the writes can lose an update", "pauses, partitions", exampleFound, "(not biased)")
}

// Fencing also tolerates faults inside a call, readers, and arbitrary client clocks.
func TestExclusionHoldsWithFencingUnderFaultsInsideCalls(t *testing.T) {
	played := mustHold(t, fencing, wrongClockOrLostData, oneRedis, fiveMasters, withReaders)
	printRow("Fencing loses no update, even with readers", "delays, and data loss OR wrong clocks", allOf(played), "repeated tokens")
}

// When a counter is ahead of the clocks, a grant only increments it, and the token repeats if a
// master loses that increment. Few plans get that far, so this property tests for the precondition.
func TestTokensAreNotAheadOfRightClocks(t *testing.T) {
	const margin = time.Millisecond
	played, afterLongReaders := 0, 0
	checkPlans(t, plansWithRightClocks, func(plan sim.Plan) rule {
		hadLongReader, hadWriterNext := false, false
		for _, grant := range grantsOf(plan) {
			if grant.Reader {
				hadLongReader = plan.Work >= 2*time.Second
				continue
			}
			if lead := time.UnixMicro(grant.Token).Sub(timeOf(grant)); lead > margin {
				return tokensFollowClocks
			}
			hadWriterNext = hadWriterNext || hadLongReader
		}
		played++
		if hadWriterNext {
			afterLongReaders++
		}
		return none
	})
	printRow(fmt.Sprintf("A writer's token is at most the time + %v", margin), "pauses, restarts; no wrong clock", allOf(played), "long read locks")
	if afterLongReaders < played/10 {
		t.Error("too few writers followed a long reader, so the plans show nothing")
	}
}

// A master recovers a lost counter from its clock, which works only while all clocks are correct.
// Otherwise two holders can get the same token. This test also shows that the generator reaches
// that state.
func TestExclusionBreaksDespiteFencingAfterAWrongClockAndLostData(t *testing.T) {
	losesUpdate := func(plan sim.Plan) bool { return play(plan).Verdict.LostUpdates > 0 }
	mustFind(t, plans(oneRedis, fencing, wrongClockAndLostData), losesUpdate)
	mustFind(t, plans(fiveMasters, fencing, smallOffsetAndLostData), losesUpdate)
	printRow("Fencing can lose an update", "data loss AND a wrong clock", exampleFound, "repeated tokens")
}

// The database assigns the version, so no master fault can repeat it.
func TestExclusionHoldsWithAVersionCheck(t *testing.T) {
	played := mustHold(t, chaos.GuardCAS, wrongClockAndLostData, oneRedis, fiveMasters)
	printRow("Optimistic locking loses no update", "data loss AND a wrong clock", allOf(played), "repeated tokens")
}

// mustHold checks that no generated plan corrupts the data with any of the locks. It returns the
// total number of plans checked.
func mustHold(t *testing.T, guard chaos.Guard, allowed masterFaults, locks ...string) (total int) {
	for _, lock := range locks {
		played, refused := 0, 0
		checkPlans(t, plans(lock, guard, allowed), func(plan sim.Plan) rule {
			v := play(plan).Verdict
			switch {
			case v.Corruptions > 0:
				return noLostUpdate
			case v.Overdue > 0:
				return noOverlongLease
			case v.Unfinished:
				return clientsFinish
			}
			played++
			refused += min(v.Refusals, 1)
			return none
		})
		if refused < played/10 {
			t.Errorf("%s: too few plans needed the guard, so they show nothing", lock)
		}
		total += played
	}
	return total
}

// checkPlans fails the test with the smallest plan that violates a rule. Shrinking keeps the safety
// rule that was violated first.
func checkPlans(t *testing.T, plans *rapid.Generator[sim.Plan], violation func(sim.Plan) rule) {
	t.Helper()
	first := none
	sameViolation := func(plan sim.Plan) rule {
		violated := violation(plan)
		if first != none && violated != first {
			return none
		}
		if violated != clientsFinish {
			first = violated
		}
		return violated
	}
	if plan, found := findViolation(t, plans, sameViolation); found {
		t.Fatalf("VIOLATED: %s\nIn the simulation:\n%vTo repeat this: %s", violation(plan), play(plan).History, plan.Replay())
	}
}

func play(plan sim.Plan) sim.Outcome { return sim.Run(schemeOf(plan.Scheme), plan, nil) }

// grantsOf runs a plan and returns its grants. It collects them as they happen, because a service's
// history is truncated at the first liveness failure.
func grantsOf(plan sim.Plan) (all []chaos.Event) {
	sim.Run(schemeOf(plan.Scheme), plan, func(e chaos.Event) {
		if e.Kind == chaos.Acquired {
			all = append(all, e)
		}
	})
	return all
}

// timeOf returns the true wall time of an event. Every simulated run starts on 2026-01-01.
func timeOf(e chaos.Event) time.Time { return time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC).Add(e.At) }
