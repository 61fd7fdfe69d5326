//go:build full && !race

package sim

import "testing"

func TestFullMillionSchedulesLeaveNoGoroutineAndNoMemory(t *testing.T) {
	leaveNothingBehind(t, 1_000_000)
}

func TestFullSearchConfirmsWhatIsExpected(t *testing.T) { confirm(t, boundaries(), 40) }
