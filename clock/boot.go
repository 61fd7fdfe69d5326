package clock

import (
	"sync/atomic"
	"time"
)

// A bootClock reads the wall clock and CLOCK_BOOTTIME. Since reading CLOCK_BOOTTIME takes a system
// call, it usually extrapolates from its last measurement using Go's monotonic clock. It measures
// again after checkInterval, and whenever the wall clock shifts relative to the monotonic clock, as
// it does across a suspend.
type bootClock struct {
	// start is the origin from which monotonic times are measured.
	start time.Time

	// bootTime reads CLOCK_BOOTTIME.
	bootTime func() (time.Duration, bool)

	// last is the latest measurement, or nil before the first one.
	last atomic.Pointer[bootReading]
}

// A bootReading records the offsets of CLOCK_BOOTTIME and the wall clock from Go's monotonic clock.
type bootReading struct {
	// at is the monotonic time of the measurement, relative to bootClock.start.
	at time.Duration

	// bootOffset is CLOCK_BOOTTIME minus the monotonic clock.
	bootOffset time.Duration

	// wallOffset is the wall clock minus the monotonic clock.
	wallOffset time.Duration
}

// tolerance is the measurement error a bootClock accepts. It measures again if the wall clock
// shifts by more than this relative to the monotonic clock, or if a measurement takes this long.
const tolerance = time.Millisecond

// now returns the current time, taking a new measurement if the last one is out of date.
func (c *bootClock) now() Reading {
	now := time.Now()
	at := now.Sub(c.start)
	last := c.last.Load()
	if last == nil || at-last.at > checkInterval || (wallOffset(now, at)-last.wallOffset).Abs() > tolerance {
		now, last = c.measure() // use the measurement's own time, so this reading is exact
		at, last = last.at, c.store(last)
	}
	return Reading{Wall: now.Round(0), Boot: at + last.bootOffset}
}

// measure reads all three clocks and returns the measurement and the time it was completed. A pause
// between the reads makes bootOffset too small (never too large), so measure starts over after a
// long pause, for at most ten attempts.
func (c *bootClock) measure() (end time.Time, r *bootReading) {
	for range 10 {
		begin := time.Now()
		// System has already checked that this clock can be read.
		boot, _ := c.bootTime()
		end = time.Now()
		at := end.Sub(c.start)
		r = &bootReading{at, boot - at, wallOffset(begin, begin.Sub(c.start))}
		if end.Sub(begin) < tolerance {
			break
		}
	}
	return end, r
}

// store makes r the latest measurement and returns it. The true bootOffset never decreases, so r
// inherits the previous offset if that was larger. Otherwise Boot would lag behind the timers of
// package time, and a wait would finish too early.
func (c *bootClock) store(r *bootReading) *bootReading {
	for {
		last := c.last.Load()
		if last != nil {
			r.bootOffset = max(r.bootOffset, last.bootOffset)
		}
		if c.last.CompareAndSwap(last, r) {
			return r
		}
	}
}

// wallOffset returns the wall clock minus the monotonic clock, given simultaneous readings of both.
func wallOffset(now time.Time, at time.Duration) time.Duration {
	return time.Duration(now.UnixNano()) - at
}
