package clock_test

import (
	"context"
	"fmt"
	"math"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"pgregory.net/rapid"
)

func TestNewSkewedShowsTheTimeOfItsBase(t *testing.T) {
	v := clock.NewVirtual(noon)
	s := clock.NewSkewed(v)
	for range 3 {
		if s.Now() != v.Now() {
			t.Errorf("%v instead of %v", s.Now(), v.Now())
		}
		v.Advance(time.Second)
		v.StepWall(time.Hour)
	}
}

func TestFreezeLetsWaitsEndByTheBootClock(t *testing.T) {
	v := clock.NewVirtual(noon)
	s := clock.NewSkewed(v)
	past := noon.Add(-24 * time.Hour)
	var fired bool
	s.AfterFunc(10*time.Second, func() { fired = true })
	s.Freeze(past)
	v.Advance(5 * time.Second)
	v.StepWall(time.Minute) // does not change the frozen clock
	if now := s.Now(); !now.Wall.Equal(past) || now.Boot != 5*time.Second {
		t.Errorf("frozen: %v", now)
	}
	if fired {
		t.Error("the frozen wall clock ended a wait")
	}
	v.Advance(5 * time.Second)
	if !fired {
		t.Error("the boot clock has not ended a wait")
	}
	s.Step(time.Hour)
	if now := s.Now(); !now.Wall.Equal(past.Add(time.Hour)) {
		t.Errorf("the frozen time is %v", now.Wall)
	}
}

func TestThawContinuesFromTheFrozenTime(t *testing.T) {
	v := clock.NewVirtual(noon)
	s := clock.NewSkewed(v)
	s.Freeze(noon)
	s.Step(time.Minute)
	v.Advance(time.Hour)
	s.Thaw()
	v.Advance(time.Second)
	want := clock.Reading{Wall: noon.Add(time.Minute + time.Second), Boot: time.Hour + time.Second}
	if got := s.Now(); got != want {
		t.Errorf("Now = %v, want %v", got, want)
	}
}

func TestSetRateChangesBothClocks(t *testing.T) {
	for rate, passed := range map[float64]time.Duration{0.8: 8 * time.Second, 2: 20 * time.Second} {
		v := clock.NewVirtual(noon)
		s := clock.NewSkewed(v)
		want := s.Now().Add(passed)
		must(t, s.SetRate(rate))
		if s.SetRate(-1) == nil { // must leave the rate unchanged
			t.Error("rate -1 was accepted")
		}
		v.Advance(10 * time.Second)
		if got := s.Now(); got != want {
			t.Errorf("at rate %v, Now = %v, want %v", rate, got, want)
		}
	}
}

// Three goroutines sleep for 10 s. The clock changes after 2 s.
func TestSkewedAppliesAChangeToEveryPendingWait(t *testing.T) {
	const second = time.Second
	for name, tt := range map[string]struct {
		change func(*clock.Skewed)
		want   time.Duration
	}{
		"slower":          {func(s *clock.Skewed) { s.SetRate(0.8) }, 12 * second},
		"faster":          {func(s *clock.Skewed) { s.SetRate(2) }, 6 * second},
		"a forward step":  {func(s *clock.Skewed) { s.Step(3 * second) }, 7 * second},
		"a backward step": {func(s *clock.Skewed) { s.Step(-time.Hour) }, 10 * second},
		"frozen ahead":    {func(s *clock.Skewed) { s.Freeze(time.Now().Add(3 * second)) }, 10 * second},
		"thawed ahead":    {func(s *clock.Skewed) { s.Freeze(time.Now().Add(3 * second)); s.Thaw() }, 7 * second},
	} {
		synctest.Test(t, func(t *testing.T) {
			s, began := clock.NewSkewed(clock.Runtime()), time.Now()
			var sleepers sync.WaitGroup
			for range 3 {
				sleepers.Go(func() {
					err := s.Sleep(t.Context(), 10*second)
					if took := time.Since(began); err != nil || took != tt.want {
						t.Errorf("%s: Sleep returned %v after %v, want nil after %v", name, err, took, tt.want)
					}
				})
			}
			time.Sleep(2 * second)
			tt.change(s)
			sleepers.Wait()
		})
	}
}

func TestFreezeCausesNoBusyLoop(t *testing.T) {
	c := &countingClock{Clock: clock.NewVirtual(noon)}
	v := c.Clock.(*clock.Virtual)
	inner := clock.NewSkewed(c)
	outer := clock.NewSkewed(inner)
	var ended []time.Duration
	for _, s := range []*clock.Skewed{inner, outer} {
		s.AfterFunc(10*time.Second, func() { ended = append(ended, v.Now().Boot) })
	}
	inner.Freeze(noon.Add(10*time.Second - 1))
	outer.Step(0) // restarts the timers with a nanosecond left on the frozen clock
	v.Advance(time.Minute)
	if len(ended) != 2 || ended[0] != 10*time.Second || ended[1] > 10*time.Second+100*time.Millisecond {
		t.Errorf("waits of 10 s ended at %v", ended)
	}
	if got := c.created.Load(); got > 200 {
		t.Errorf("two waits of 10 s created %d timers", got)
	}
}

func TestSetRateRefusesInvalidRates(t *testing.T) {
	s := clock.NewSkewed(clock.NewVirtual(noon))
	for _, rate := range []float64{0, -1, math.NaN(), math.Inf(1), math.Inf(-1)} {
		if err := s.SetRate(rate); err == nil {
			t.Errorf("rate %v was accepted", rate)
		}
	}
	for _, rate := range []float64{math.SmallestNonzeroFloat64, math.MaxFloat64} {
		if err := s.SetRate(rate); err != nil {
			t.Errorf("rate %v: %v", rate, err)
		}
	}
}

func TestSetRateCausesNoOverflow(t *testing.T) {
	v := clock.NewVirtual(noon)
	s := clock.NewSkewed(v)
	must(t, s.SetRate(math.MaxFloat64))
	v.Advance(time.Hour)
	if boot := s.Now().Boot; boot != clock.Forever {
		t.Errorf("boot = %v", boot)
	}
	must(t, s.SetRate(math.SmallestNonzeroFloat64))
	s.AfterFunc(time.Second, func() { t.Error("a second on the slowest clock has ended") })
	v.Advance(time.Hour)
}

// After random changes of a skewed clock, its time jumps only where it should. A wait ends when its time has passed by Reading.Since, within a
// microsecond.
func TestSkewedWaitsMatchItsReadings(t *testing.T) {
	span := func(longest time.Duration) *rapid.Generator[time.Duration] {
		return rapid.Map(rapid.Int64Range(1, int64(longest)), func(ns int64) time.Duration { return time.Duration(ns) })
	}
	rapid.Check(t, func(t *rapid.T) {
		v := clock.NewVirtual(noon)
		s := clock.NewSkewed(v)
		type wait struct {
			began clock.Reading
			d     time.Duration
			over  bool
			stop  func() bool
		}
		var waits []*wait
		checkWaits := func() {
			v.Advance(1) // runs what a change has made due
			for _, w := range waits {
				// Readings are rounded down to nanoseconds, hence the microsecond.
				if passed := s.Now().Since(w.began); !w.over && passed > w.d+time.Microsecond {
					t.Fatalf("a wait of %v has not ended after %v", w.d, passed)
				}
			}
		}
		wantReading := func(what string, want, got clock.Reading) {
			if want != got {
				t.Fatalf("%s: want %v, got %v", what, want, got)
			}
		}
		t.Repeat(map[string]func(*rapid.T){
			"": func(*rapid.T) { checkWaits() },
			"advance": func(t *rapid.T) {
				v.Advance(span(10*time.Second).Draw(t, "by"))
			},
			"base wall steps": func(t *rapid.T) {
				v.StepWall(span(20*time.Second).Draw(t, "by") - 10*time.Second)
			},
			"wall steps": func(t *rapid.T) {
				before, by := s.Now(), span(20*time.Second).Draw(t, "by")-10*time.Second
				s.Step(by)
				before.Wall = before.Wall.Add(by)
				wantReading("Step", before, s.Now())
			},
			"rate": func(t *rapid.T) {
				before := s.Now()
				if err := s.SetRate(rapid.SampledFrom([]float64{1, 0.8, 1.08, 0.1, 7}).Draw(t, "rate")); err != nil {
					t.Fatal(err)
				}
				wantReading("SetRate", before, s.Now())
			},
			"freeze": func(t *rapid.T) {
				before, at := s.Now(), noon.Add(span(20*time.Second).Draw(t, "at")-10*time.Second)
				s.Freeze(at)
				wantReading("Freeze", clock.Reading{Wall: at, Boot: before.Boot}, s.Now())
			},
			"wait": func(t *rapid.T) {
				w := &wait{began: s.Now(), d: span(20*time.Second).Draw(t, "d")}
				w.stop = s.AfterFunc(w.d, func() {
					if w.over {
						t.Fatalf("a wait of %v ended twice", w.d)
					}
					w.over = true
					if passed := s.Now().Since(w.began); passed < w.d {
						t.Fatalf("a wait of %v ended after %v", w.d, passed)
					}
				})
				waits = append(waits, w)
			},
			"stop": func(t *rapid.T) {
				if len(waits) == 0 {
					return
				}
				w := waits[rapid.IntRange(0, len(waits)-1).Draw(t, "which")]
				if prevented := w.stop(); prevented == w.over {
					t.Fatalf("ended %v, prevented %v", w.over, prevented)
				}
				w.over = true
			},
		})
	})
}

func TestStepWakesASleeper(t *testing.T) {
	v := clock.NewVirtual(noon)
	s := clock.NewSkewed(v)
	slept := make(chan error)
	go func() { slept <- s.Sleep(context.Background(), time.Hour) }()
	for v.Waiters() < 1 {
		runtime.Gosched()
	}
	s.Step(time.Hour)
	v.Advance(1)
	if err := <-slept; err != nil {
		t.Error(err)
	}
}

func TestStopFreesTheTimerOfTheBaseClock(t *testing.T) {
	c := &countingClock{Clock: clock.NewVirtual(noon)}
	s := clock.NewSkewed(c)
	stop := s.AfterFunc(time.Hour, func() {})
	s.Step(time.Minute)
	if got := c.pending.Load(); got != 1 {
		t.Errorf("%d timers for one wait", got)
	}
	stop()
	if got := c.pending.Load(); got != 0 {
		t.Errorf("%d timers for a stopped wait", got)
	}
	ended, cancel := context.WithCancel(context.Background())
	cancel()
	if err := s.Sleep(ended, time.Hour); err != context.Canceled {
		t.Error(err)
	}
	if got := c.pending.Load(); got != 0 {
		t.Errorf("%d timers for a sleep that has ended", got)
	}
	created := c.created.Load()
	if err := s.Sleep(ended, clock.Forever); err != context.Canceled || c.created.Load() != created {
		t.Errorf("Sleep(Forever): %v, with %d timers", err, c.created.Load()-created)
	}
}

// On a lateStopClock, stop always comes too late: f has started, and continues when the test calls fire.
type lateStopClock struct {
	clock.Clock
	fire func()
}

func (c *lateStopClock) AfterFunc(_ time.Duration, f func()) func() bool {
	c.fire = f
	return func() bool { return false }
}

func TestStopWinsAfterTheBaseClockHasFired(t *testing.T) {
	c := &lateStopClock{Clock: clock.NewVirtual(noon)}
	s := clock.NewSkewed(c)
	stop := s.AfterFunc(time.Hour, func() { t.Error("ran") })
	s.Step(2 * time.Hour)
	if !stop() {
		t.Error("stop returned false")
	}
	c.fire()

	var ran int
	stop = s.AfterFunc(time.Hour, func() { ran++ })
	s.Step(2 * time.Hour)
	c.fire()
	if stop() || ran != 1 {
		t.Errorf("ran %d times", ran)
	}
}

func TestSkewedWorksOnASkewedClock(t *testing.T) {
	v := clock.NewVirtual(noon)
	inner := clock.NewSkewed(v)
	outer := clock.NewSkewed(inner)
	must(t, inner.SetRate(0.5))
	must(t, outer.SetRate(0.5))
	var fired bool
	outer.AfterFunc(time.Second, func() { fired = true })
	v.Advance(4*time.Second - 1)
	if fired {
		t.Error("early")
	}
	v.Advance(1)
	if !fired {
		t.Error("late")
	}
}

// checkConcurrentTimers checks, from several goroutines at once, that a function either runs or is stopped, and that the time never goes back.
func checkConcurrentTimers(t *testing.T, c clock.Clock) {
	t.Helper()
	const each = 1000
	var ran, stopped atomic.Int64
	var callers, running sync.WaitGroup
	for range 4 {
		callers.Go(func() {
			last := c.Now()
			for i := range each {
				running.Add(1)
				stop := c.AfterFunc(time.Duration(i%50)*time.Microsecond, func() { ran.Add(1); running.Done() })
				if i%2 == 0 && stop() {
					stopped.Add(1)
					running.Done()
				}
				now := c.Now()
				if now.Boot < last.Boot {
					t.Errorf("boot went back from %v to %v", last.Boot, now.Boot)
				}
				last = now
			}
		})
	}
	callers.Wait()
	running.Wait()
	if got := ran.Load() + stopped.Load(); got != 4*each {
		t.Errorf("%d ran and %d were stopped of %d", ran.Load(), stopped.Load(), 4*each)
	}
}

func TestSystemIsSafeForConcurrentUse(t *testing.T) { checkConcurrentTimers(t, clock.System()) }

func TestSkewedIsSafeForConcurrentUse(t *testing.T) {
	s := clock.NewSkewed(clock.System())
	var changers sync.WaitGroup
	done := make(chan struct{})
	changers.Go(func() {
		rates := []float64{0.5, 3, 1}
		for i := 0; ; i++ {
			select {
			case <-done:
				return
			default:
			}
			s.Step(time.Duration(i%7-3) * time.Microsecond)
			if err := s.SetRate(rates[i%len(rates)]); err != nil {
				t.Error(err)
			}
		}
	})
	checkConcurrentTimers(t, s)
	close(done)
	changers.Wait()
}

func ExampleSkewed() {
	base := clock.NewVirtual(time.Date(2016, 2, 8, 12, 0, 0, 0, time.UTC))
	slow := clock.NewSkewed(base)
	if err := slow.SetRate(0.8); err != nil {
		fmt.Println(err)
		return
	}
	began := slow.Now()
	base.Advance(10 * time.Second)
	fmt.Println("after 10 s it shows", slow.Now().Since(began))
	slow.Step(time.Minute)
	fmt.Println("after a step of its wall clock it shows", slow.Now().Since(began))
	// Output:
	// after 10 s it shows 8s
	// after a step of its wall clock it shows 1m8s
}
