package sim

import (
	"context"
	"time"

	"github.com/quorumlock/quorumlock/clock"
)

// hostClock is the clock of a simulated client. Both its clocks may have a wrong rate, and its wall clock may also jump. It implements
// clock.Clock.
type hostClock struct {
	kernel *kernel
	host   *host
	rate   float64       // of both clocks; 1 is right
	offset time.Duration // of the wall clock from the boot-time clock
	since  time.Duration // the real time at which the rate was set
	boot   time.Duration // the boot-time clock at that time
	wall   struct {      // the last reading, because most readings come at the same time
		since time.Duration // the epoch
		shown time.Time
	}
}

func (c *hostClock) elapsed() time.Duration {
	if c.rate == 1 {
		return c.boot + (c.kernel.now - c.since)
	}
	return c.boot + time.Duration(float64(c.kernel.now-c.since)*c.rate)
}

// setRate changes the rate of both clocks without a jump.
func (c *hostClock) setRate(rate float64) {
	c.boot, c.since, c.rate = c.elapsed(), c.kernel.now, rate
}

// Now implements clock.Clock.
func (c *hostClock) Now() clock.Reading {
	boot := c.elapsed()
	if since := boot + c.offset; since != c.wall.since || c.wall.shown.IsZero() {
		c.wall.since, c.wall.shown = since, epoch.Add(since)
	}
	return clock.Reading{Wall: c.wall.shown, Boot: boot}
}

// real returns how long a wait of d by this clock takes.
func (c *hostClock) real(d time.Duration) time.Duration {
	if c.rate == 1 || d == clock.Forever {
		return d
	}
	return time.Duration(min(float64(d)/c.rate, float64(clock.Forever/2))) + 1
}

// Sleep implements clock.Clock.
func (c *hostClock) Sleep(ctx context.Context, d time.Duration) error {
	return c.kernel.sleep(ctx, c.real(d), nil)
}

// SleepFor implements clock.Waker.
func (c *hostClock) SleepFor(s *clock.Signal, ctx context.Context, d time.Duration) {
	c.kernel.sleep(ctx, c.real(d), s)
}

// Wake implements clock.Waker.
func (c *hostClock) Wake(s *clock.Signal) { c.kernel.set(s) }

// AfterFunc implements clock.Clock.
func (c *hostClock) AfterFunc(d time.Duration, f func()) (stop func() bool) {
	if c.kernel.over || c.host.crashed {
		return func() bool { return true }
	}
	return c.kernel.spawn(c.host, c.real(d), f).stop
}
