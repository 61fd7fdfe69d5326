package agent

import (
	"runtime"
	"time"

	"github.com/quorumlock/quorumlock/clock"
)

// A Stopwatch measures the time since the start of a run. The harness shares it with the client
// processes. Their readings are comparable because they all use the machine's clock, which is
// unaffected by faults.
type Stopwatch struct {
	Boot time.Duration // start time on the boot-time clock
	Wall time.Time     // start time on the wall clock, used where boot time is per process
}

// StartStopwatch returns a Stopwatch that starts now.
func StartStopwatch() Stopwatch {
	now := clock.System().Now()
	return Stopwatch{Boot: now.Boot, Wall: now.Wall}
}

// Elapsed returns the time since the start. It creates a new clock on every call because only a
// clock's first reading is exact.
func (s Stopwatch) Elapsed() time.Duration {
	now := clock.System().Now()
	if runtime.GOOS == "linux" {
		return now.Boot - s.Boot
	}
	return now.Wall.Sub(s.Wall)
}
