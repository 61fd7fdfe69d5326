package clock

import (
	"sync/atomic"
	"time"
)

// A bootClock reads the wall clock and CLOCK_BOOTTIME. CLOCK_BOOTTIME needs a system call. To save calls, the bootClock adds the time on Go's
// monotonic clock to the last result. It repeats the call after checkInterval. It also repeats it when the offset between the wall clock and
// the monotonic clock changes, which happens during suspend.
type bootClock struct {
	start    time.Time
	bootTime func() (time.Duration, bool)
	last     atomic.Pointer[bootReading]
}

type bootReading struct {
	at         time.Duration // on the monotonic clock, since start
	bootOffset time.Duration // from the monotonic clock to CLOCK_BOOTTIME
	wallOffset time.Duration // from the monotonic clock to the wall clock
}

// tolerance is the error of the offsets that needs no new measurement.
const tolerance = time.Millisecond

func (c *bootClock) now() Reading {
	now := time.Now()
	at := now.Sub(c.start)
	last := c.last.Load()
	if last == nil || at-last.at > checkInterval || (wallOffset(now, at)-last.wallOffset).Abs() > tolerance {
		now, last = c.measure() // so the first reading of a clock is exact
		at, last = last.at, c.store(last)
	}
	return Reading{Wall: now.Round(0), Boot: at + last.bootOffset}
}

// measure reads all clocks, and returns the time at which it has ended. A pause of the process can make bootOffset too small, and never too
// large. After a long pause, measure reads the clocks again.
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

// store makes r the last reading, with the largest bootOffset so far. The true offset never falls. A smaller offset would put Boot
// behind the timers of package time, and a wait would end before its time.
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

func wallOffset(now time.Time, at time.Duration) time.Duration {
	return time.Duration(now.UnixNano()) - at
}
