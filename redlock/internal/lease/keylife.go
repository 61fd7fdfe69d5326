package lease

import (
	"time"

	"github.com/quorumlock/quorumlock/clock"
)

// KeepUntil returns the time remaining in a minimum hold, or 0 if it is over. It uses only the
// boot-time clock, because a forward jump of the wall clock would shorten the hold.
func KeepUntil(end time.Duration, now clock.Reading) time.Duration {
	return RoundUp(max(end-now.Boot, 0))
}

// RoundUp rounds d up to whole milliseconds, the resolution of key TTLs on the masters.
func RoundUp(d time.Duration) time.Duration {
	if whole := d.Truncate(time.Millisecond); whole < d {
		return whole + time.Millisecond
	}
	return d
}
