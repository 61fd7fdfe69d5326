//go:build full

package sim

import (
	"flag"
	"testing"
)

var leakSchedules = flag.Int("leak-schedules", 100_000, "how many schedules to search for a leak")

func TestFullSchedulesLeaveNoGoroutineAndNoMemory(t *testing.T) {
	assertSchedulesLeakNothing(t, *leakSchedules)
}

// Unlike TestSearchConfirmsWhatIsExpected, this test also shrinks each break.
func TestFullSearchConfirmsWhatIsExpected(t *testing.T) {
	const schedules = 40
	assertExpectedOutcomes(t, boundaryCells(), schedules)
}
