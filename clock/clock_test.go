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

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/testenv"
	"pgregory.net/rapid"
)

var must = testenv.NoError

var noon = time.Date(2016, 2, 8, 12, 0, 0, 0, time.UTC)

func TestSinceReturnsTheLargerDifference(t *testing.T) {
	began := clock.Reading{Wall: noon, Boot: time.Hour}
	for name, tt := range map[string]struct {
		wall, boot, want time.Duration
	}{
		"both agree":                       {10 * time.Second, 10 * time.Second, 10 * time.Second},
		"the wall clock was set forward":   {time.Hour, 10 * time.Second, time.Hour},
		"the wall clock was set back":      {-time.Hour, 10 * time.Second, 10 * time.Second},
		"the other stopped during suspend": {time.Hour, 0, time.Hour},
		"an earlier reading":               {-2 * time.Second, -time.Second, -time.Second},
	} {
		now := clock.Reading{Wall: began.Wall.Add(tt.wall), Boot: began.Boot + tt.boot}
		if got := now.Since(began); got != tt.want {
			t.Errorf("%s: since = %v, want %v", name, got, tt.want)
		}
	}
}

func TestSinceIgnoresBackwardSteps(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		span := rapid.Int64Range(0, int64(100*365*24*time.Hour))
		began := clock.Reading{Wall: noon, Boot: time.Duration(span.Draw(t, "boot"))}
		passed := time.Duration(span.Draw(t, "passed"))
		step := time.Duration(rapid.Int64Range(int64(-100*365*24*time.Hour), int64(100*365*24*time.Hour)).Draw(t, "step"))
		now := began.Add(passed)
		now.Wall = now.Wall.Add(step)
		if got, want := now.Since(began), passed+max(step, 0); got != want {
			t.Fatalf("%v passed, wall stepped by %v: since = %v, want %v", passed, step, got, want)
		}
	})
}

func TestAddDoesNotOverflow(t *testing.T) {
	late := clock.Reading{Wall: noon, Boot: time.Hour}.Add(clock.Forever)
	if late.Boot != clock.Forever {
		t.Errorf("an hour plus Forever is %v", late.Boot)
	}
	if early := (clock.Reading{Wall: noon, Boot: -time.Hour}).Add(math.MinInt64); early.Boot != math.MinInt64 {
		t.Errorf("the negative sum is %v", early.Boot)
	}
	if got := (clock.Reading{Wall: noon}).Add(-time.Second); got.Boot != -time.Second || !got.Wall.Equal(noon.Add(-time.Second)) {
		t.Errorf("a second earlier is %v", got)
	}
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

func TestNowReturnsAWallTimeWithoutAMonotonicPart(t *testing.T) {
	forEachClock(t, func(t *testing.T, c clock.Clock) {
		if wall := c.Now().Wall; wall != wall.Round(0) {
			t.Errorf("%v has a monotonic part", wall)
		}
	})
}

func TestSleepReturnsAtOnceWithoutADuration(t *testing.T) {
	ended, cancel := context.WithCancel(context.Background())
	cancel()
	forEachClock(t, func(t *testing.T, c clock.Clock) {
		for _, d := range []time.Duration{0, -1, math.MinInt64} {
			if err := c.Sleep(context.Background(), d); err != nil {
				t.Errorf("Sleep(%d): %v", d, err)
			}
			if err := c.Sleep(ended, d); err != context.Canceled {
				t.Errorf("Sleep(%d) on an ended context: %v", d, err)
			}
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
			if err := <-slept; err != context.Canceled {
				t.Errorf("Sleep(%v): %v", d, err)
			}
			if err := c.Sleep(ctx, d); err != context.Canceled {
				t.Errorf("Sleep(%v) on an ended context: %v", d, err)
			}
		}
	})
}

func TestAfterFuncNeverRunsInsideTheCall(t *testing.T) {
	forEachClock(t, func(t *testing.T, c clock.Clock) {
		for _, d := range []time.Duration{0, -time.Second} {
			ran := make(chan struct{})
			handed := make(chan struct{})
			stop := c.AfterFunc(d, func() {
				<-handed
				close(ran)
			})
			close(handed)
			<-ran
			if stop() {
				t.Error("stop returned true after the function had run")
			}
		}
	})
}

func TestStopPreventsTheFunction(t *testing.T) {
	forEachClock(t, func(t *testing.T, c clock.Clock) {
		for _, d := range []time.Duration{time.Minute, time.Hour, clock.Forever} {
			stop := c.AfterFunc(d, func() { t.Errorf("AfterFunc(%v) ran", d) })
			if !stop() {
				t.Errorf("AfterFunc(%v): the first stop returned false", d)
			}
			if stop() {
				t.Errorf("AfterFunc(%v): the second stop returned true", d)
			}
		}
	})
}

func TestSleepIsNeverTooShort(t *testing.T) {
	for name, c := range map[string]clock.Clock{"System": clock.System(), "Skewed": clock.NewSkewed(clock.System())} {
		for _, d := range []time.Duration{time.Microsecond, time.Millisecond, 101 * time.Millisecond} {
			began := c.Now()
			must(t, c.Sleep(context.Background(), d))
			if passed := c.Now().Since(began); passed < d {
				t.Errorf("%s: Sleep(%v) returned after %v", name, d, passed)
			}
		}
	}
}

func TestRuntimeFollowsPackageTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clock.Runtime()
		began, wall := c.Now(), time.Now()
		must(t, c.Sleep(t.Context(), 3*time.Hour))
		now := c.Now()
		if got := now.Boot - began.Boot; got != 3*time.Hour {
			t.Errorf("boot moved by %v", got)
		}
		if got := now.Wall.Sub(began.Wall); got != 3*time.Hour {
			t.Errorf("wall moved by %v", got)
		}
		if got := time.Since(wall); got != 3*time.Hour {
			t.Errorf("package time moved by %v", got)
		}
	})
}

// forEachMovableClock runs a test in a bubble with each clock that can be faked. The function advance
// lets time pass, and returns when all other goroutines are blocked.
func forEachMovableClock(t *testing.T, test func(t *testing.T, c clock.Clock, advance func(time.Duration))) {
	for name, kind := range map[string]struct{ virtual, skewed bool }{
		"Runtime":        {},
		"Virtual":        {virtual: true},
		"Skewed Runtime": {skewed: true},
		"Skewed Virtual": {virtual: true, skewed: true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, move := clock.Runtime(), time.Sleep
				if kind.virtual {
					v := clock.NewVirtual(noon)
					c, move = v, func(d time.Duration) { go v.Advance(d) }
				}
				if kind.skewed {
					c = clock.NewSkewed(c)
				}
				test(t, c, func(d time.Duration) {
					synctest.Wait()
					move(d)
					synctest.Wait()
				})
			})
		})
	}
}

// The system clock has separate code for waits of up to 100 ms.
var shortAndLong = []time.Duration{time.Millisecond, time.Second}

func TestWaitsEndOnceAndOnTimeUnlessStopped(t *testing.T) {
	forEachMovableClock(t, func(t *testing.T, c clock.Clock, advance func(time.Duration)) {
		for _, d := range shortAndLong {
			var ended atomic.Int64
			c.AfterFunc(d, func() { ended.Add(1) })
			stop := c.AfterFunc(d, func() { t.Errorf("AfterFunc(%v) ran after stop", d) })
			go func() {
				if c.Sleep(t.Context(), d) == nil {
					ended.Add(1)
				}
			}()
			advance(d - 1)
			if !stop() || ended.Load() != 0 {
				t.Errorf("a wait of %v ended early", d)
			}
			for _, more := range []time.Duration{1, 2 * d} {
				advance(more)
				if got := ended.Load(); got != 2 {
					t.Errorf("%d waits of %v have ended, want 2", got, d)
				}
			}
		}
	})
}

func TestStopDoesNotWaitForARunningFunction(t *testing.T) {
	forEachMovableClock(t, func(t *testing.T, c clock.Clock, advance func(time.Duration)) {
		for _, d := range shortAndLong {
			finish := make(chan struct{})
			stop := c.AfterFunc(d, func() { <-finish })
			advance(d)
			if stop() {
				t.Errorf("AfterFunc(%v): stop returned true while the function was running", d)
			}
			close(finish)
		}
	})
}

func TestSleepReturnsTheErrorOfItsContextAndNotTheCause(t *testing.T) {
	forEachMovableClock(t, func(t *testing.T, c clock.Clock, _ func(time.Duration)) {
		for _, d := range []time.Duration{time.Hour, clock.Forever} {
			ctx, cancel := context.WithTimeoutCause(t.Context(), time.Second, errors.New("cause"))
			if err := c.Sleep(ctx, d); err != context.DeadlineExceeded {
				t.Errorf("Sleep(%v) = %v, want %v", d, err, context.DeadlineExceeded)
			}
			cancel()
		}
	})
}

func TestAfterFuncNeedsNoGoroutineWhileItWaits(t *testing.T) {
	forEachClock(t, func(t *testing.T, c clock.Clock) {
		const waits = 1000
		before := runtime.NumGoroutine()
		for range waits {
			defer c.AfterFunc(time.Hour, func() {})()
		}
		// The count covers the whole process, so a few unrelated goroutines may come and go.
		if added := runtime.NumGoroutine() - before; added > waits/2 {
			t.Errorf("%d waits started %d goroutines", waits, added)
		}
	})
}

func TestNewVirtualAndFreezeDropTheMonotonicPart(t *testing.T) {
	now := time.Now()
	frozen := clock.NewSkewed(clock.NewVirtual(noon))
	frozen.Freeze(now)
	for _, c := range []clock.Clock{clock.NewVirtual(now), frozen} {
		if got, want := c.Now().Wall, now.Round(0); got != want {
			t.Errorf("%T shows %v, want %v", c, got, want)
		}
	}
}
