//go:build unix && !race

package chaos_test

// Properties that reach further than those of properties_test.go: faults inside a call, readers, and
// the border of fencing. Only the simulation plays their plans, which rapid draws from properties_plans_test.go.
// Some generators are biased toward a rare state, and the table of results says so.

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/sim"
)

// No guard helps here, so this property fails for a wrong lock. A test in chaos/mutants shows that for several of them.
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

// The old holder can still write between the read and the write of the new one. This break needs no aim, so a script shows it.
func TestExclusionBreaksIfOnlyWritesAreFenced(t *testing.T) {
	mustFind(t, scripts(fiveMasters, pause), losesUpdateWith(fiveMasters, chaos.GuardWrites))
	printRow("Fencing only the writes can lose an update", "pauses, partitions", exampleFound, "(not biased)")
}

// Fencing also holds if faults hit inside a call, with readers, and whatever the clients' clocks show.
func TestExclusionHoldsWithFencingUnderFaultsInsideCalls(t *testing.T) {
	played := mustHold(t, fencing, wrongClockOrLostData, oneRedis, fiveMasters, withReaders)
	printRow("Fencing loses no update, even with readers", "delays, and data loss OR wrong clocks", allOf(played), "repeated tokens")
}

// A token repeats if a counter is ahead of the clocks, so that a grant merely adds 1, and a master loses
// that step. Few plans get that far, so this property looks for the cause.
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

// A master's clock makes up for a lost counter, but only while all clocks are right. Otherwise two
// holders can get the same token. This also proves that the generator of plans reaches that state.
func TestExclusionBreaksDespiteFencingAfterAWrongClockAndLostData(t *testing.T) {
	losesUpdate := func(plan sim.Plan) bool { return play(plan).Verdict.LostUpdates > 0 }
	mustFind(t, plans(oneRedis, fencing, wrongClockAndLostData), losesUpdate)
	mustFind(t, plans(fiveMasters, fencing, smallOffsetAndLostData), losesUpdate)
	printRow("Fencing can lose an update", "data loss AND a wrong clock", exampleFound, "repeated tokens")
}

// A version comes from the database, so no fault of a master can repeat it.
func TestExclusionHoldsWithAVersionCheck(t *testing.T) {
	played := mustHold(t, chaos.GuardCAS, wrongClockAndLostData, oneRedis, fiveMasters)
	printRow("Optimistic locking loses no update", "data loss AND a wrong clock", allOf(played), "repeated tokens")
}

// mustHold has rapid look for a plan that damages the data, for each lock. It returns the number of all plans.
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

// checkPlans fails the test with the smallest plan that violates a rule.
func checkPlans(t *testing.T, plans *rapid.Generator[sim.Plan], violation func(sim.Plan) rule) {
	t.Helper()
	if plan, found := findViolation(t, plans, violation); found {
		t.Fatalf("VIOLATED: %s\nIn the simulation:\n%vTo repeat this: %s", violation(plan), play(plan).History, plan.Replay())
	}
}

func play(plan sim.Plan) sim.Outcome { return sim.Run(schemeOf(plan.Scheme), plan, nil) }

// grantsOf returns all grants of a plan. The history of a service would end at a failure of progress.
func grantsOf(plan sim.Plan) (all []chaos.Event) {
	sim.Run(schemeOf(plan.Scheme), plan, func(e chaos.Event) {
		if e.Kind == chaos.Acquired {
			all = append(all, e)
		}
	})
	return all
}

// timeOf returns what a right clock shows at an event. Every simulated run begins on 2026-01-01.
func timeOf(e chaos.Event) time.Time { return time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC).Add(e.At) }
