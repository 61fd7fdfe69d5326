package clock

import (
	"context"
	"math"
	"time"
)

// Clock reads the time and waits. Its methods may be called from several goroutines.
//
// A wait of d ends as soon as d has passed on either clock of a [Reading]. So a forward step of the
// wall clock ends the wait early, and a backward step changes nothing.
type Clock interface {
	// Now reads the clock.
	Now() Reading

	// Sleep returns nil after d, or ctx.Err() if ctx ends first. If d is not positive, it returns
	// ctx.Err() at once.
	Sleep(ctx context.Context, d time.Duration) error

	// AfterFunc runs f once after d, in its own goroutine unless the clock says otherwise. It never
	// runs f inside the call of AfterFunc, even if d is not positive. stop reports whether it
	// prevented f. It returns false if f has started or was stopped before. It does not wait for f.
	AfterFunc(d time.Duration, f func()) (stop func() bool)
}

// Forever is the longest duration, 292 years. Sleep(ctx, Forever) waits only for ctx.
const Forever time.Duration = math.MaxInt64

// Reading is the time on two clocks. Compare it only with readings of the same [Clock].
type Reading struct {
	// Wall is the time on the wall clock. It has no monotonic part, so it shows each step of that
	// clock.
	Wall time.Time

	// Boot is the time since a fixed moment. Its clock cannot be set. On Linux it includes the time
	// that the machine was suspended.
	Boot time.Duration
}

// Since returns the time from earlier to r. It takes the larger result of the two clocks, because
// either may show too little. The wall clock does so after a backward step. Boot does so after
// suspend, on systems where Boot is the monotonic clock of Go.
func (r Reading) Since(earlier Reading) time.Duration {
	return max(r.Boot-earlier.Boot, r.Wall.Sub(earlier.Wall))
}

// Add returns r with d added to both clocks.
func (r Reading) Add(d time.Duration) Reading {
	return Reading{Wall: r.Wall.Add(d), Boot: sum(r.Boot, d)}
}

// sum returns a + b. If that overflows, it returns the longest duration of the same sign.
func sum(a, b time.Duration) time.Duration {
	switch c := a + b; {
	case b > 0 && c < a:
		return math.MaxInt64
	case b < 0 && c > a:
		return math.MinInt64
	default:
		return c
	}
}

// System returns the clock of this machine. On Linux, Boot is CLOCK_BOOTTIME. Other systems have no
// such clock, and System returns [Runtime].
//
// A wait may end up to 100 ms late if its time ended during suspend or by a forward step of the
// wall clock.
func System() Clock {
	if _, ok := bootTime(); !ok {
		return Runtime()
	}
	return newSystem((&bootClock{start: time.Now(), bootTime: bootTime}).now)
}

// Runtime returns a clock that uses only package time. Boot is the monotonic clock of Go, which
// stops during suspend on most systems. Use it in tests with testing/synctest, and call it inside
// the bubble.
func Runtime() Clock {
	start := time.Now()
	return newSystem(func() Reading {
		now := time.Now()
		return Reading{Wall: now.Round(0), Boot: now.Sub(start)}
	})
}

// WithTimeout works like context.WithTimeout, but measures d with the clock c. When d has passed,
// Err and context.Cause return context.DeadlineExceeded. For derived contexts, only context.Cause
// does; their Err may return context.Canceled. The caller must call cancel.
//
// WithTimeout starts no goroutine. When a call that ends the context returns, all derived contexts
// have ended too.
//
// The context's Deadline is in real time, because network connections and other users compare it
// with time.Now. If c does not wait in real time, like [Virtual], Deadline returns the deadline of
// the parent.
func WithTimeout(parent context.Context, c Clock, d time.Duration) (ctx context.Context, cancel context.CancelFunc) {
	inner, end := context.WithCancelCause(parent)
	ctx = &timeout{Context: inner, deadline: deadlineOf(parent, c, d)}
	if d <= 0 {
		end(context.DeadlineExceeded)
	}
	if inner.Err() != nil {
		return ctx, func() { end(nil) }
	}
	stop := c.AfterFunc(d, func() { end(context.DeadlineExceeded) })
	return ctx, func() {
		stop()
		end(nil)
	}
}
