package clock_test

import (
	"context"
	"errors"
	"math"
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/quorumlock/quorumlock/clock"
)

// noon is the wall time at which the virtual clocks start.
var noon = time.Date(2016, 2, 8, 12, 0, 0, 0, time.UTC)

// A Reading has two times. Wall is the time of day, which can be set forward or back (a step), and
// Boot is the time since the machine started.
func TestSinceReturnsTheLargerDifference(t *testing.T) {
	began := clock.Reading{Wall: noon, Boot: time.Hour}
	tests := map[string]struct {
		wall, boot, want time.Duration
	}{
		"both agree":                  {wall: 10 * time.Second, boot: 10 * time.Second, want: 10 * time.Second},
		"wall clock set forward":      {wall: time.Hour, boot: 10 * time.Second, want: time.Hour},
		"wall clock set back":         {wall: -time.Hour, boot: 10 * time.Second, want: 10 * time.Second},
		"Boot stopped during suspend": {wall: time.Hour, boot: 0, want: time.Hour},
		"earlier reading":             {wall: -2 * time.Second, boot: -time.Second, want: -time.Second},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			now := clock.Reading{Wall: began.Wall.Add(test.wall), Boot: began.Boot + test.boot}

			assert.Equal(t, test.want, now.Since(began))
		})
	}
}

func TestSinceIgnoresBackwardSteps(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		const century = int64(100 * 365 * 24 * time.Hour)
		span := rapid.Int64Range(0, century)
		began := clock.Reading{Wall: noon, Boot: time.Duration(span.Draw(t, "boot"))}
		passed := time.Duration(span.Draw(t, "passed"))
		step := time.Duration(rapid.Int64Range(-century, century).Draw(t, "step"))

		now := began.Add(passed)
		now.Wall = now.Wall.Add(step)

		forwardStep := max(step, 0)
		require.Equal(t, passed+forwardStep, now.Since(began))
	})
}

func TestAddDoesNotOverflow(t *testing.T) {
	late := clock.Reading{Wall: noon, Boot: time.Hour}.Add(clock.Forever)
	early := clock.Reading{Wall: noon, Boot: -time.Hour}.Add(math.MinInt64)

	assert.Equal(t, clock.Forever, late.Boot)
	assert.Equal(t, time.Duration(math.MinInt64), early.Boot)
}

func TestAddAcceptsANegativeDuration(t *testing.T) {
	got := clock.Reading{Wall: noon}.Add(-time.Second)

	assert.Equal(t, clock.Reading{Wall: noon.Add(-time.Second), Boot: -time.Second}, got)
}

// If two times have a monotonic part, package time subtracts those parts, which would hide a step of
// the wall clock.
func TestNowReturnsAWallTimeWithoutAMonotonicPart(t *testing.T) {
	forEachClock(t, func(t *testing.T, c clock.Clock) {
		wall := c.Now().Wall

		assert.Equal(t, wall.Round(0), wall) // Round(0) strips the monotonic part
	})
}

func TestSleepReturnsAtOnceWithoutADuration(t *testing.T) {
	canceled, cancel := context.WithCancel(context.Background())
	cancel()

	forEachClock(t, func(t *testing.T, c clock.Clock) {
		for _, d := range []time.Duration{0, -1, math.MinInt64} {
			assert.NoError(t, c.Sleep(context.Background(), d), "Sleep(%v)", d)
			assert.Same(t, context.Canceled, c.Sleep(canceled, d), "Sleep(%v)", d)
		}
	})
}

func TestSleepReturnsWhenItsContextIsCanceled(t *testing.T) {
	forEachClock(t, func(t *testing.T, c clock.Clock) {
		for _, d := range []time.Duration{time.Hour, clock.Forever} {
			ctx, cancel := context.WithCancel(context.Background())
			slept := make(chan error)
			go func() { slept <- c.Sleep(ctx, d) }()

			cancel()

			assert.Same(t, context.Canceled, <-slept, "Sleep(%v)", d)
			assert.Same(t, context.Canceled, c.Sleep(ctx, d), "Sleep(%v) after the cancellation", d)
		}
	})
}

func TestAfterFuncNeverRunsInsideTheCall(t *testing.T) {
	forEachClock(t, func(t *testing.T, c clock.Clock) {
		for _, d := range []time.Duration{0, -time.Second} {
			ran := make(chan struct{})
			returned := make(chan struct{})

			stop := c.AfterFunc(d, func() {
				<-returned // deadlocks if AfterFunc calls the function itself
				close(ran)
			})
			close(returned)
			<-ran

			assert.False(t, stop(), "stop after the function has run")
		}
	})
}

func TestStopPreventsTheFunction(t *testing.T) {
	forEachClock(t, func(t *testing.T, c clock.Clock) {
		for _, d := range []time.Duration{time.Minute, time.Hour, clock.Forever} {
			stop := c.AfterFunc(d, func() { assert.Fail(t, "a stopped function ran", "AfterFunc(%v)", d) })

			assert.True(t, stop(), "first stop of AfterFunc(%v)", d)
			assert.False(t, stop(), "second stop of AfterFunc(%v)", d)
		}
	})
}

func TestSleepIsNeverTooShort(t *testing.T) {
	clocks := map[string]clock.Clock{
		"System": clock.System(),
		"Skewed": clock.NewSkewed(clock.System()),
	}
	for name, c := range clocks {
		// The system clock has separate code for waits of more than 100 ms.
		for _, d := range []time.Duration{time.Microsecond, time.Millisecond, 101 * time.Millisecond} {
			t.Run(name+"/"+d.String(), func(t *testing.T) {
				began := c.Now()
				require.NoError(t, c.Sleep(context.Background(), d))

				assert.GreaterOrEqual(t, c.Now().Since(began), d)
			})
		}
	}
}

// Under synctest, the time of package time is fake and exact, so three hours pass at once.
func TestRuntimeFollowsPackageTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clock.Runtime()
		began, wall := c.Now(), time.Now()

		require.NoError(t, c.Sleep(t.Context(), 3*time.Hour))

		now := c.Now()
		assert.Equal(t, 3*time.Hour, now.Boot-began.Boot)
		assert.Equal(t, 3*time.Hour, now.Wall.Sub(began.Wall))
		assert.Equal(t, 3*time.Hour, time.Since(wall))
	})
}

// shortAndLong covers both code paths of the system clock, which treats waits of up to 100 ms
// separately.
var shortAndLong = []time.Duration{time.Millisecond, time.Second}

func TestWaitsEndOnceAndOnTimeUnlessStopped(t *testing.T) {
	forEachMovableClock(t, func(t *testing.T, c clock.Clock, advance func(time.Duration)) {
		for _, d := range shortAndLong {
			// Three waits have the same length. One timer is stopped in time, which leaves two waits that must
			// end: the other timer and the sleeper.
			var ended atomic.Int64
			c.AfterFunc(d, func() { ended.Add(1) })
			stop := c.AfterFunc(d, func() { assert.Fail(t, "a stopped function ran", "AfterFunc(%v)", d) })
			go func() {
				if c.Sleep(t.Context(), d) == nil {
					ended.Add(1)
				}
			}()

			advance(d - time.Nanosecond)
			assert.True(t, stop(), "stop just before %v", d)
			assert.Zero(t, ended.Load(), "waits that ended before %v", d)

			advance(time.Nanosecond)
			assert.Equal(t, int64(2), ended.Load(), "waits that ended at %v", d)

			advance(2 * d)
			assert.Equal(t, int64(2), ended.Load(), "a wait of %v ended twice", d)
		}
	})
}

func TestStopDoesNotWaitForARunningFunction(t *testing.T) {
	forEachMovableClock(t, func(t *testing.T, c clock.Clock, advance func(time.Duration)) {
		for _, d := range shortAndLong {
			finish := make(chan struct{})
			stop := c.AfterFunc(d, func() { <-finish })
			advance(d)

			assert.False(t, stop(), "stop while the function of AfterFunc(%v) is running", d)
			close(finish)
		}
	})
}

func TestSleepReturnsTheErrorOfItsContextAndNotTheCause(t *testing.T) {
	forEachMovableClock(t, func(t *testing.T, c clock.Clock, _ func(time.Duration)) {
		for _, d := range []time.Duration{time.Hour, clock.Forever} {
			ctx, cancel := context.WithTimeoutCause(t.Context(), time.Second, errors.New("cause"))

			err := c.Sleep(ctx, d)

			assert.Equal(t, context.DeadlineExceeded, err, "Sleep(%v)", d)
			cancel()
		}
	})
}

func TestAfterFuncNeedsNoGoroutineWhileItWaits(t *testing.T) {
	forEachClock(t, func(t *testing.T, c clock.Clock) {
		const waits = 1000
		before := runtime.NumGoroutine()

		for range waits {
			stop := c.AfterFunc(time.Hour, func() {})
			defer stop()
		}

		// The count covers the whole process, so a few unrelated goroutines may come and go.
		assert.LessOrEqual(t, runtime.NumGoroutine()-before, waits/2, "new goroutines")
	})
}

func TestNewVirtualAndFreezeDropTheMonotonicPart(t *testing.T) {
	now := time.Now()
	frozen := clock.NewSkewed(clock.NewVirtual(noon))
	frozen.Freeze(now)

	assert.Equal(t, now.Round(0), clock.NewVirtual(now).Now().Wall)
	assert.Equal(t, now.Round(0), frozen.Now().Wall)
}

// forEachClock runs a test with each kind of clock.
func forEachClock(t *testing.T, test func(t *testing.T, c clock.Clock)) {
	t.Run("System", func(t *testing.T) { test(t, clock.System()) })
	t.Run("Runtime", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { test(t, clock.Runtime()) })
	})
	t.Run("Virtual", func(t *testing.T) { test(t, clock.NewVirtual(noon)) })
	t.Run("Skewed System", func(t *testing.T) { test(t, clock.NewSkewed(clock.System())) })
	t.Run("Skewed Virtual", func(t *testing.T) { test(t, clock.NewSkewed(clock.NewVirtual(noon))) })
}

// forEachMovableClock runs a test in a bubble with each clock that can be faked. The function advance
// lets time pass, and returns when all other goroutines are blocked.
func forEachMovableClock(t *testing.T, test func(t *testing.T, c clock.Clock, advance func(time.Duration))) {
	kinds := map[string]struct{ virtual, skewed bool }{
		"Runtime":        {},
		"Virtual":        {virtual: true},
		"Skewed Runtime": {skewed: true},
		"Skewed Virtual": {virtual: true, skewed: true},
	}
	for name, kind := range kinds {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, move := clock.Runtime(), time.Sleep
				if kind.virtual {
					v := clock.NewVirtual(noon)
					// Advance runs due functions itself, and some tests block in them, so it gets its own goroutine.
					c, move = v, func(d time.Duration) { go v.Advance(d) }
				}
				if kind.skewed {
					c = clock.NewSkewed(c)
				}
				advance := func(d time.Duration) {
					synctest.Wait()
					move(d)
					synctest.Wait()
				}

				test(t, c, advance)
			})
		})
	}
}
