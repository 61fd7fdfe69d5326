//go:build unix && !race

package chaos_test

// Properties that reach further than those of properties_test.go: faults inside a call, readers, and
// the border of fencing. Only the simulation plays their plans, which rapid draws from plans_test.go.
// Some plans aim at a rare state, and the results say so.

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
	rapid.Check(t, func(rt *rapid.T) {
		plan := plansWithinAssumptions.Draw(rt, "plan")
		run := play(plan)
		if v := run.Verdict; v.Overlaps > 0 || v.TokenFaults > 0 || v.Overdue > 0 || v.Unfinished {
			rt.Fatal(v.Summary(), plan.Replay())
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
	})
	fmt.Printf("Faults that Redlock is designed for: no two holders in %d plans, some aimed at extensions.\n", played)
	if grants < 2*played || extended < played/20 {
		t.Error("too few clients got the lock or extended it, so the plans show nothing")
	}
}

// The old holder can still write between the read and the write of the new one. This break needs no aim, so a script shows it.
func TestExclusionBreaksIfOnlyWritesAreFenced(t *testing.T) {
	mustFind(t, scripts(fiveMasters, pause), func(s script) bool { return simulate(s, fiveMasters, chaos.GuardWrites).losesUpdate() })
	fmt.Println("A guard that checks only writes: a pause still loses an update.")
}

// Fencing also holds if faults hit inside a call, with readers, and whatever the clients' clocks show.
func TestExclusionHoldsWithFencingUnderFaultsInsideCalls(t *testing.T) {
	played := mustHold(t, fencing, wrongClockOrLostData, oneRedis, fiveMasters, withReaders)
	fmt.Printf("Fencing, with faults inside calls and with readers: no damage in %d plans, some aimed at equal tokens.\n", played)
}

// A token repeats if a counter is ahead of the clocks, so that a grant merely adds 1, and a master loses
// that step. Few plans get that far, so this property looks for the cause.
func TestTokensAreNotAheadOfRightClocks(t *testing.T) {
	const margin = time.Millisecond
	played, afterLongReaders := 0, 0
	rapid.Check(t, func(rt *rapid.T) {
		plan := plansWithRightClocks.Draw(rt, "plan")
		hadLongReader, hadWriterNext := false, false
		for _, grant := range grantsOf(plan) {
			if grant.Reader {
				hadLongReader = plan.Work >= 2*time.Second
				continue
			}
			if lead := time.UnixMicro(grant.Token).Sub(timeOf(grant)); lead > margin {
				rt.Fatalf("a writer's token is %v ahead in %s", lead, plan.Replay())
			}
			hadWriterNext = hadWriterNext || hadLongReader
		}
		played++
		if hadWriterNext {
			afterLongReaders++
		}
	})
	fmt.Printf("Right clocks: no writer's token was over %v ahead of them in %d plans, some aimed at readers.\n", margin, played)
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
	fmt.Println("Where fencing ends, with lost data and a wrong clock: an update is lost in plans aimed at equal tokens.")
}

// A version comes from the database, so no fault of a master can repeat it.
func TestExclusionHoldsWithAVersionCheck(t *testing.T) {
	played := mustHold(t, chaos.GuardCAS, wrongClockAndLostData, oneRedis, fiveMasters)
	fmt.Printf("A version check, with both faults together: no damage in %d plans, some aimed at equal tokens.\n", played)
}

// mustHold has rapid look for a plan that damages the data, for each lock. It returns the number of all plans.
func mustHold(t *testing.T, guard chaos.Guard, allowed masterFaults, locks ...string) (total int) {
	for _, lock := range locks {
		played, refused := 0, 0
		generator := plans(lock, guard, allowed)
		rapid.Check(t, func(rt *rapid.T) {
			plan := generator.Draw(rt, "plan")
			v := play(plan).Verdict
			if v.Corruptions > 0 || v.Unfinished {
				rt.Fatal(v.Summary(), plan.Replay())
			}
			played++
			refused += min(v.Refusals, 1)
		})
		if refused < played/10 {
			t.Errorf("%s: too few plans needed the guard, so they show nothing", lock)
		}
		total += played
	}
	return total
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
