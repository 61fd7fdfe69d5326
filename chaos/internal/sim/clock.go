package sim

import (
	"context"
	"time"

	"github.com/quorumlock/quorumlock/clock"
)

// A hostClock implements [clock.Clock] for a simulated client. Its wall clock and boot-time clock
// can both run at the wrong rate, and the wall clock can also jump.
type hostClock struct {
	kernel *kernel
	host   *host
	rate   float64       // speed of both clocks; 1 is accurate
	offset time.Duration // wall clock minus boot-time clock
	since  time.Duration // simulation time at which rate was set
	boot   time.Duration // boot-time reading at that moment
	wall   struct {      // cached reading; most readings occur at the same instant
		since time.Duration // time since epoch
		shown time.Time
	}
}

// elapsed reads the boot-time clock.
func (c *hostClock) elapsed() time.Duration {
	if c.rate == 1 {
		return c.boot + (c.kernel.now - c.since)
	}
	return c.boot + time.Duration(float64(c.kernel.now-c.since)*c.rate)
}

// setRate changes the rate of both clocks without making them jump.
func (c *hostClock) setRate(rate float64) {
	c.boot = c.elapsed()
	c.since = c.kernel.now
	c.rate = rate
}

// Now implements clock.Clock.
func (c *hostClock) Now() clock.Reading {
	boot := c.elapsed()
	if since := boot + c.offset; since != c.wall.since || c.wall.shown.IsZero() {
		c.wall.since, c.wall.shown = since, epoch.Add(since)
	}
	return clock.Reading{Wall: c.wall.shown, Boot: boot}
}

// real converts a duration on this clock to simulation time.
func (c *hostClock) real(d time.Duration) time.Duration {
	if c.rate == 1 || d == clock.Forever {
		return d
	}
	// Round up, so that a sleep never ends early by this clock. The cap prevents overflow.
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
