package agent

import (
	"runtime"
	"time"

	"github.com/quorumlock/quorumlock/clock"
)

// Stopwatch measures the time since the start of a run. The harness passes it to its clients. All read the clock of the
// machine, which no fault changes, so their times can be compared.
type Stopwatch struct {
	Boot time.Duration // the start by the boot-time clock
	Wall time.Time     // the start by the wall clock, for systems on which each process has a boot-time clock of its own
}

// StartStopwatch returns a Stopwatch that starts now.
func StartStopwatch() Stopwatch {
	now := clock.System().Now()
	return Stopwatch{Boot: now.Boot, Wall: now.Wall}
}

// Elapsed returns the time since the start. It uses a new clock, because only the first reading of a clock is exact.
func (s Stopwatch) Elapsed() time.Duration {
	now := clock.System().Now()
	if runtime.GOOS == "linux" {
		return now.Boot - s.Boot
	}
	return now.Wall.Sub(s.Wall)
}
