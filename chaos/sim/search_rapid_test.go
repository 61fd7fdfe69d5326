//go:build !race

package sim

import (
	"flag"
	"fmt"
	"strconv"
	"testing"
	"time"

	"pgregory.net/rapid"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/schemes"
)

// A failed test prints its plan, so it needs no file.
func init() { flag.Set("rapid.nofailfile", "true") }

// plans returns plans with a stale write and any combination of other faults. A search combines only the injections of one fault.
func plans(s chaos.Scheme, guard chaos.Guard) *rapid.Generator[Plan] {
	return rapid.Custom(func(t *rapid.T) Plan {
		p := Plan{
			Scheme: s.Name, Fault: "any", Guard: guard, Waits: s.Waits, Work: TTL / 2,
			Faults:   []Injection{{Client: "1", BeforeWrite: true, Fault: pauses.name, Amount: TTL * 3 / 4}},
			Workload: rapid.SampledFrom(chaos.Workloads()).Draw(t, "workload"),
			Clients:  rapid.IntRange(2, 3).Draw(t, "clients"),
			Rounds:   rapid.IntRange(1, 2).Draw(t, "rounds"),
			Seed:     rapid.Uint64Range(0, 1000).Draw(t, "seed"),
		}
		for i := range rapid.IntRange(0, 4).Draw(t, "faults") {
			kind := rapid.SampledFrom(injections).Draw(t, fmt.Sprintf("fault %d", i))
			f := Injection{
				Client: strconv.Itoa(rapid.IntRange(1, p.Clients).Draw(t, "client")),
				Step:   rapid.IntRange(1, 24).Draw(t, "step"),
				Fault:  kind.name,
			}
			if kind.onMaster {
				f.Master = string(rune('A' + rapid.IntRange(0, s.Masters-1).Draw(t, "master")))
			}
			if kind.amount != noAmount {
				f.Amount = time.Duration(rapid.Int64Range(1, longest.Milliseconds()).Draw(t, "ms")) * time.Millisecond
			}
			p.Faults = append(p.Faults, f)
		}
		return p
	})
}

// Tokens must also be unique and ordered, and no client may get the lock after its validity has ended by its own clock. The amounts are
// positive, so no clock of a client goes back: see lostMemoryAndClock.
func TestReadWriteGuardHoldsUnderAnyFaults(t *testing.T) {
	s := schemeNamed(t, "redlock")
	var r Runner
	defer r.Close()
	rapid.Check(t, func(t *rapid.T) {
		plan := plans(s, chaos.GuardReadsWrites).Draw(t, "plan")
		o := r.Run(s, plan, nil)
		if v := o.Verdict; v.Corruptions > 0 || v.Overdue > 0 || v.TokenFaults > 0 {
			t.Fatalf("make replay PLAN='%v'\n%s", plan, Story(o.History))
		}
	})
}

// For each scheme and fault, this test searches only under the strongest guard that breaks and the weakest that holds.
// Only the full test shortens each break, because that takes most of the time.
func TestSearchConfirmsWhatIsExpected(t *testing.T) {
	var others []Cell
	for _, c := range boundaryCells() {
		if c.Expected != chaos.Breaks {
			others = append(others, c)
		} else if !breaksWithin(c, 4000) {
			t.Errorf("%s/%s/%s does not break", c.Scheme.Name, c.Fault.Name, c.Guard)
		}
	}
	assertExpectedOutcomes(t, others, 12)
}

// breaksWithin reports whether one of the first schedules of a cell breaks.
func breaksWithin(c Cell, schedules uint64) bool {
	var r Runner
	defer r.Close()
	for seed := range schedules {
		if r.Run(c.Scheme, c.Draw(seed), nil).Verdict.Outcome == chaos.Breaks {
			return true
		}
	}
	return false
}

// assertExpectedOutcomes searches the cells, and wants the expected outcome of each.
func assertExpectedOutcomes(t *testing.T, cells []Cell, schedules int) {
	for c, f := range SearchAll(t.Context(), cells, Budget{Schedules: schedules}, new(Progress)) {
		name := fmt.Sprintf("%s/%s/%s", c.Scheme.Name, c.Fault.Name, c.Guard)
		switch {
		case f.Outcome() == c.Expected:
		case f.Worst != nil:
			t.Errorf("%s breaks:\n%s", name, describeRun(c, *f.Worst))
		default:
			t.Errorf("%s %s after %d schedules, want %s", name, f.Outcome(), f.Runs, c.Expected)
		}
	}
}

// boundaryCells returns, for each scheme and fault, the last cell that breaks and the first that holds, in the order of the guards.
func boundaryCells() (cells []Cell) {
	all := Cells(schemes.All(), Faults(), chaos.Guards(), "")
	for i, c := range all {
		first, last := c.Guard == chaos.Guards()[0], i+1 == len(all) || all[i+1].Guard == chaos.Guards()[0]
		breaks := c.Expected == chaos.Breaks
		if breaks && (last || all[i+1].Expected != chaos.Breaks) || !breaks && (first || all[i-1].Expected == chaos.Breaks) {
			cells = append(cells, c)
		}
	}
	return cells
}
