//go:build long && !race

package sim

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/schemes"
)

// Besides its row's fault, a plan has work, skewed clocks and often a partition. If those alone broke
// a lock, the matrix would blame the wrong fault. The test removes the fault from many plans, because
// a single counterexample could hold merely through its changed timing.
func TestEveryBreakNeedsTheFaultOfItsRow(t *testing.T) {
	cells := slices.DeleteFunc(Cells(schemes.All(), Faults(), chaos.Guards(), randomWorkloads), func(c Cell) bool {
		return c.Expected != chaos.Breaks || breaksUnder(c.Scheme, noFault)
	})

	parallel(len(cells), func(i int) {
		cell := cells[i]
		var runner Runner
		defer runner.Close()
		for seed := range uint64(200) {
			plan := withoutFaultOfRow(cell.Draw(seed))
			if likeNoFault := len(plan.Faults) == 0 && plan.Work <= TTL*9/10; likeNoFault {
				continue
			}
			if runner.Run(cell.Scheme, plan, nil).Verdict.Outcome == chaos.Breaks {
				t.Errorf("%s breaks without its fault: %s", cellName(cell), plan.Replay())
				return
			}
		}
	})
}

// A row in which every lock holds may just be too gentle. TestSearchConfirmsWhatIsExpected finds the
// breaks that this test reads from the table.
func TestEveryFaultBreaksSomeLock(t *testing.T) {
	harmless := []string{
		noFault.Name,         // the control for the other rows
		masterClockBack.Name, // leases only get longer, and the master keeps its counter
	}
	for _, fault := range Faults() {
		breaksALock := slices.ContainsFunc(schemes.All(), func(s chaos.Scheme) bool {
			return breaksUnder(s, fault) && !breaksUnder(s, noFault)
		})

		assert.Equal(t, !slices.Contains(harmless, fault.Name), breaksALock, "whether %s breaks a lock", fault.Name)
	}
}

func TestSearchCountsNoPartitionAsAnotherFault(t *testing.T) {
	var runner Runner
	defer runner.Close()
	// Client 1 never takes 900 steps.
	for restart, wantReached := range map[string]int{"": 1, "1@2:amnesia,B": 1, "1@900:amnesia,B": 0} {
		plan := mustParsePlan(t, "redlock any no-guard counter 2x1 1 1@1:cut,A "+restart)

		found := runner.try(schemeNamed(t, plan.Scheme), plan)

		assert.Equal(t, wantReached, found.Reached, "plan: %v", plan)
	}
}

func breaksUnder(s chaos.Scheme, f Fault) bool {
	return Expected(s.Name, f.Name, chaos.NoGuard) == chaos.Breaks
}

func withoutFaultOfRow(p Plan) Plan {
	p.Faults = slices.DeleteFunc(p.Faults, func(i Injection) bool {
		return i.isMainFault() || i.Fault == cuts.name && p.Fault == lostPackets.Name
	})
	return p
}
