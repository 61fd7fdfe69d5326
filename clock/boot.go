package clock

import (
	"sync/atomic"
	"time"
)

// A bootClock reads the wall clock and CLOCK_BOOTTIME. Reading CLOCK_BOOTTIME needs a system call,
// so the bootClock usually adds the time that has passed on Go's monotonic clock to its last
// measurement. It measures again after checkInterval, and whenever the wall clock has moved against
// the monotonic clock, as it does during suspend.
type bootClock struct {
	// start is the origin of the times on the monotonic clock.
	start time.Time

	// bootTime reads CLOCK_BOOTTIME.
	bootTime func() (time.Duration, bool)

	// last is the latest measurement, or nil before the first one.
	last atomic.Pointer[bootReading]
}

// A bootReading is one measurement of the other two clocks against Go's monotonic clock.
type bootReading struct {
	// at is the time of the measurement on the monotonic clock, since the bootClock's start.
	at time.Duration

	// bootOffset is what must be added to the monotonic clock to get CLOCK_BOOTTIME.
	bootOffset time.Duration

	// wallOffset is what must be added to the monotonic clock to get the wall clock.
	wallOffset time.Duration
}

// tolerance is the error that a bootClock accepts. The bootClock measures again if the wall clock
// has moved by more than this against the monotonic clock, or if a measurement has taken this long.
const tolerance = time.Millisecond

// now returns the current time, and measures first if the last measurement is out of date.
func (c *bootClock) now() Reading {
	now := time.Now()
	at := now.Sub(c.start)
	last := c.last.Load()
	if last == nil || at-last.at > checkInterval || (wallOffset(now, at)-last.wallOffset).Abs() > tolerance {
		now, last = c.measure() // use the time of the measurement, so that this reading is exact
		at, last = last.at, c.store(last)
	}
	return Reading{Wall: now.Round(0), Boot: at + last.bootOffset}
}

// measure reads all clocks, and returns the measurement and the time at which it ended. If the
// process is paused between the reads, bootOffset comes out too small, but never too large. So
// measure starts over after a long pause, up to ten times.
func (c *bootClock) measure() (end time.Time, r *bootReading) {
	for range 10 {
		begin := time.Now()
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

// store makes r the latest measurement, and returns it. If an earlier measurement had a larger
// bootOffset, r gets that offset, because the true offset never falls. With a smaller offset, Boot
// would fall behind the timers of package time, and a wait would end too early.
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

// wallOffset returns the wall clock minus the monotonic clock, at the moment when they show now and
// at.
func wallOffset(now time.Time, at time.Duration) time.Duration {
	return time.Duration(now.UnixNano()) - at
}
