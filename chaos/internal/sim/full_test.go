//go:build full && !race

package sim

import "testing"

func TestFullMillionSchedulesLeaveNoGoroutineAndNoMemory(t *testing.T) {
	assertSchedulesLeakNothing(t, 1_000_000)
}

// Unlike TestSearchConfirmsWhatIsExpected, this test also shrinks each break.
func TestFullSearchConfirmsWhatIsExpected(t *testing.T) {
	const schedules = 40
	assertExpectedOutcomes(t, boundaryCells(), schedules)
}
