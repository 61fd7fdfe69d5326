//go:build long && !race

package sim

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
)

// There is no partition in this plan. Three clients race, and master A restarts empty at client 2's
// eleventh step.
func TestOneFaultStillBreaksFiveMasters(t *testing.T) {
	plan := mustParsePlan(t, "redlock master-disk-loss no-guard append 3x2 4092 waits 2@11:amnesia,A")
	require.Equal(t, 1, plan.FaultCount())

	run := Run(schemeNamed(t, plan.Scheme), plan, nil)

	assert.Positive(t, run.Verdict.Overlaps, "history:\n%v", run.History)
}

// Two quorums of five masters may share only one master, but two quorums of six share at least two, so
// one faulty master does no harm. This test covers semaphores and shared locks. The table of expected
// outcomes covers the exclusive lock, as redlock-six.
func TestSixthMasterSurvivesTheFaultsThatBreakFive(t *testing.T) {
	const schedules = 200
	tests := []struct {
		fault Fault
		guard chaos.Guard
	}{
		{fault: masterDiskLoss, guard: chaos.NoGuard},
		{fault: bareToken, guard: chaos.GuardReadsWrites},
	}
	for _, lock := range []string{"redlock-slots", "redlock-shared"} {
		for _, tt := range tests {
			t.Run(lock+"/"+tt.fault.Name, func(t *testing.T) {
				five := Cell{Scheme: schemeNamed(t, lock), Fault: tt.fault, Guard: tt.guard}
				six := Cell{Scheme: schemeNamed(t, lock+"/6"), Fault: tt.fault, Guard: tt.guard}

				fiveBreak := breaksWithin(five, schedules)
				onSix := searchFirstSeeds(six, schedules)

				assert.True(t, fiveBreak, "the fault must break five masters")
				assert.Equal(t, chaos.Holds, onSix.Outcome(), "plan: %v", onSix.Worst)
			})
		}
	}
}
