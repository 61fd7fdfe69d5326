//go:build full && !race

package sim

import "testing"

func TestFullMillionSchedulesLeaveNoGoroutineAndNoMemory(t *testing.T) {
	assertSchedulesLeakNothing(t, 1_000_000)
}

func TestFullSearchConfirmsWhatIsExpected(t *testing.T) {
	assertExpectedOutcomes(t, boundaryCells(), 40)
}
