//go:build !race

package sim

import (
	"testing"

	"github.com/quorumlock/quorumlock/chaos"
)

// No client is cut off from a master. One master restarts empty while clients race.
func TestOneFaultStillBreaksFiveMasters(t *testing.T) {
	plan, err := ParsePlan("redlock master-amnesia no-guard append 3x2 4092 waits 2@11:amnesia,A")
	must(t, err)
	if v := Run(schemeNamed(t, plan.Scheme), plan, nil).Verdict; plan.FaultCount() != 1 || v.Overlaps == 0 {
		t.Errorf("%d faults, %+v", plan.FaultCount(), v)
	}
}

// The table of expected results has the ordinary lock, as redlock-six.
func TestSixthMasterSurvivesTheFaultsThatBreakFive(t *testing.T) {
	for _, name := range []string{"redlock-slots", "redlock-shared"} {
		for _, c := range []Cell{
			{Fault: masterAmnesia, Guard: chaos.NoGuard},
			{Fault: lostMemoryAndClock, Guard: chaos.GuardReadsWrites},
		} {
			const schedules = 200
			c.Scheme = schemeNamed(t, name)
			fiveBreak := breaksWithin(c, schedules)
			c.Scheme = schemeNamed(t, name+"/6")
			if six := c.Search(0, 1, schedules); !fiveBreak || six.Outcome() != chaos.Holds {
				t.Errorf("%s, %s: five break: %v, six: %s: %v", name, c.Fault.Name, fiveBreak, six.Outcome(), six.Worst)
			}
		}
	}
}
