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
	"weak"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/quorumlock/quorumlock/clock"
)

// A Skewed clock (s) follows a base clock, which is usually virtual (v). A wait is a pending Sleep or
// AfterFunc. It ends as soon as its duration has passed on either the wall clock or the boot clock.
// Step and Freeze affect only the wall clock.

func TestNewSkewedShowsTheTimeOfItsBase(t *testing.T) {
	v := clock.NewVirtual(noon)
	s := clock.NewSkewed(v)

	for range 3 {
		assert.Equal(t, v.Now(), s.Now())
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
	assert.Equal(t, clock.Reading{Wall: past, Boot: 5 * time.Second}, s.Now())
	assert.False(t, fired, "after 5 s")

	v.Advance(5 * time.Second)
	assert.True(t, fired, "after 10 s")

	s.Step(time.Hour)
	assert.Equal(t, past.Add(time.Hour), s.Now().Wall, "Step must move a frozen clock")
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
	assert.Equal(t, want, s.Now())
}

func TestSetRateChangesBothClocks(t *testing.T) {
	tests := map[string]struct {
		rate       float64
		wantPassed time.Duration
	}{
		"slower": {rate: 0.8, wantPassed: 8 * time.Second},
		"faster": {rate: 2, wantPassed: 20 * time.Second},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			v := clock.NewVirtual(noon)
			s := clock.NewSkewed(v)
			began := s.Now()

			require.NoError(t, s.SetRate(test.rate))
			assert.Error(t, s.SetRate(-1)) // must leave the rate unchanged
			v.Advance(10 * time.Second)

			assert.Equal(t, began.Add(test.wantPassed), s.Now())
		})
	}
}

func TestSkewedAppliesAChangeToEveryPendingWait(t *testing.T) {
	const (
		wait      = 10 * time.Second
		changeAt  = 2 * time.Second
		remaining = wait - changeAt
		jump      = 3 * time.Second
	)
	tests := map[string]struct {
		change func(*testing.T, *clock.Skewed)
		want   time.Duration
	}{
		"slower": {
			change: func(t *testing.T, s *clock.Skewed) { assert.NoError(t, s.SetRate(0.8)) },
			want:   changeAt + remaining*10/8,
		},
		"faster": {
			change: func(t *testing.T, s *clock.Skewed) { assert.NoError(t, s.SetRate(2)) },
			want:   changeAt + remaining/2,
		},
		"a forward step": {
			change: func(_ *testing.T, s *clock.Skewed) { s.Step(jump) },
			want:   wait - jump,
		},
		"a backward step": {
			change: func(_ *testing.T, s *clock.Skewed) { s.Step(-time.Hour) },
			want:   wait, // by the boot clock
		},
		"frozen ahead": {
			change: func(_ *testing.T, s *clock.Skewed) { s.Freeze(time.Now().Add(jump)) },
			want:   wait, // by the boot clock
		},
		"thawed ahead": {
			change: func(_ *testing.T, s *clock.Skewed) {
				s.Freeze(time.Now().Add(jump))
				s.Thaw()
			},
			want: wait - jump,
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				s, began := clock.NewSkewed(clock.Runtime()), time.Now()
				var sleepers sync.WaitGroup
				for range 3 {
					sleepers.Go(func() {
						assert.NoError(t, s.Sleep(t.Context(), wait))
						assert.Equal(t, test.want, time.Since(began))
					})
				}

				time.Sleep(changeAt)
				test.change(t, s)
				sleepers.Wait()
			})
		})
	}
}

// A frozen wall clock can stay a nanosecond short of a deadline forever. A wait that always set its
// timer to the remaining time would then wake up every nanosecond.
//
// The inner clock knows that it is frozen, so it waits for the boot clock. The outer clock does not
// know, so it must back off.
func TestFreezeCausesNoBusyLoop(t *testing.T) {
	const wait, maxBackoff = 10 * time.Second, 100 * time.Millisecond
	v := clock.NewVirtual(noon)
	c := &countingClock{Clock: v}
	inner := clock.NewSkewed(c)
	outer := clock.NewSkewed(inner)
	var ended []time.Duration
	for _, s := range []*clock.Skewed{inner, outer} {
		s.AfterFunc(wait, func() { ended = append(ended, v.Now().Boot) })
	}

	inner.Freeze(noon.Add(wait - time.Nanosecond))
	outer.Step(0) // restarts the timers with a nanosecond left on the frozen clock
	v.Advance(time.Minute)

	require.Len(t, ended, 2)
	assert.Equal(t, wait, ended[0], "the first wait ends on time")
	assert.LessOrEqual(t, ended[1], wait+maxBackoff, "the second may be late")
	assert.LessOrEqual(t, c.created.Load(), 2*int64(wait/maxBackoff), "timers for the two waits")
}

func TestSetRateRefusesInvalidRates(t *testing.T) {
	s := clock.NewSkewed(clock.NewVirtual(noon))

	for _, rate := range []float64{0, -1, math.NaN(), math.Inf(1), math.Inf(-1)} {
		assert.Error(t, s.SetRate(rate), "rate %v", rate)
	}
}

func TestSetRateAcceptsExtremeRates(t *testing.T) {
	s := clock.NewSkewed(clock.NewVirtual(noon))

	for _, rate := range []float64{math.SmallestNonzeroFloat64, math.MaxFloat64} {
		assert.NoError(t, s.SetRate(rate), "rate %v", rate)
	}
}

func TestSetRateCausesNoOverflow(t *testing.T) {
	v := clock.NewVirtual(noon)
	s := clock.NewSkewed(v)

	// At the highest rate, the reading stops at the largest duration.
	require.NoError(t, s.SetRate(math.MaxFloat64))
	v.Advance(time.Hour)
	assert.Equal(t, clock.Forever, s.Now().Boot)

	// At the lowest rate, a second takes longer than the largest duration. An overflow would make it due
	// at once.
	require.NoError(t, s.SetRate(math.SmallestNonzeroFloat64))
	s.AfterFunc(time.Second, func() { assert.Fail(t, "a second has passed on the slowest possible clock") })
	v.Advance(time.Hour)
}

// Under random changes, a skewed clock's time jumps only when it should, and each wait ends when
// Reading.Since says that its time has passed.
func TestSkewedWaitsMatchItsReadings(t *testing.T) {
	// A step goes up to 10 s in either direction.
	step := rapid.Map(durationsUpTo(20*time.Second), func(d time.Duration) time.Duration { return d - 10*time.Second })

	rapid.Check(t, func(t *rapid.T) {
		v := clock.NewVirtual(noon)
		s := clock.NewSkewed(v)
		var waits []*checkedWait

		t.Repeat(map[string]func(*rapid.T){
			"": func(t *rapid.T) { // rapid runs this after every action
				v.Advance(time.Nanosecond) // runs what the action has made due
				for _, w := range waits {
					w.requireNotOverdue(t)
				}
			},
			"advance": func(t *rapid.T) {
				v.Advance(durationsUpTo(10*time.Second).Draw(t, "by"))
			},
			"base wall steps": func(t *rapid.T) {
				v.StepWall(step.Draw(t, "by"))
			},
			"wall steps": func(t *rapid.T) {
				before, by := s.Now(), step.Draw(t, "by")
				s.Step(by)
				require.Equal(t, clock.Reading{Wall: before.Wall.Add(by), Boot: before.Boot}, s.Now())
			},
			"rate": func(t *rapid.T) {
				before := s.Now()
				rate := rapid.SampledFrom([]float64{1, 0.8, 1.08, 0.1, 7}).Draw(t, "rate")
				require.NoError(t, s.SetRate(rate))
				require.Equal(t, before, s.Now())
			},
			"freeze": func(t *rapid.T) {
				before, at := s.Now(), noon.Add(step.Draw(t, "at"))
				s.Freeze(at)
				require.Equal(t, clock.Reading{Wall: at, Boot: before.Boot}, s.Now())
			},
			"wait": func(t *rapid.T) {
				d := durationsUpTo(20*time.Second).Draw(t, "d")
				waits = append(waits, startCheckedWait(t, s, d))
			},
			"stop": func(t *rapid.T) {
				if len(waits) == 0 {
					return
				}
				w := waits[rapid.IntRange(0, len(waits)-1).Draw(t, "which")]
				wasPending := !w.over
				stopped := w.stop()
				require.Equal(t, wasPending, stopped, "stop must report whether the wait was pending")
				w.over = true
			},
		})
	})
}

// A checkedWait is a call of AfterFunc that fails the test if it ends early or twice.
type checkedWait struct {
	clock clock.Clock
	began clock.Reading
	d     time.Duration
	over  bool // fired or stopped
	stop  func() bool
}

func startCheckedWait(t *rapid.T, c clock.Clock, d time.Duration) *checkedWait {
	w := &checkedWait{clock: c, began: c.Now(), d: d}
	w.stop = c.AfterFunc(d, func() {
		require.False(t, w.over, "a wait of %v ended twice", d)
		w.over = true
		require.GreaterOrEqual(t, c.Now().Since(w.began), d, "a wait ended early")
	})
	return w
}

func (w *checkedWait) requireNotOverdue(t *rapid.T) {
	const slack = time.Microsecond // readings are rounded down to nanoseconds
	if !w.over {
		require.LessOrEqual(t, w.clock.Now().Since(w.began), w.d+slack, "a wait is overdue")
	}
}

func durationsUpTo(longest time.Duration) *rapid.Generator[time.Duration] {
	return rapid.Map(rapid.Int64Range(1, int64(longest)), func(ns int64) time.Duration { return time.Duration(ns) })
}

func TestStepWakesASleeper(t *testing.T) {
	v := clock.NewVirtual(noon)
	s := clock.NewSkewed(v)
	slept := make(chan error)
	go func() { slept <- s.Sleep(context.Background(), time.Hour) }()
	awaitSleepers(v, 1)

	s.Step(time.Hour)
	v.Advance(time.Nanosecond) // runs the timer that the step has made due

	assert.NoError(t, <-slept)
}

func TestStopFreesTheTimerOfTheBaseClock(t *testing.T) {
	c := &countingClock{Clock: clock.NewVirtual(noon)}
	s := clock.NewSkewed(c)

	stop := s.AfterFunc(time.Hour, func() {})
	s.Step(time.Minute) // replaces the base timer with a shorter one
	assert.Equal(t, int64(1), c.pending.Load(), "timers before stop")

	stop()
	assert.Zero(t, c.pending.Load(), "timers after stop")
}

func TestSkewedKeepsNoCallbackThatHasRun(t *testing.T) {
	v := clock.NewVirtual(noon)
	s := clock.NewSkewed(v)
	captured := new([100]byte)
	kept := weak.Make(captured)
	s.AfterFunc(time.Second, func() { captured[0]++ })

	v.Advance(time.Second)
	runtime.GC()

	assert.Nil(t, kept.Value())
	runtime.KeepAlive(s)
}

func TestCanceledSleepLeavesNoTimerOnTheBaseClock(t *testing.T) {
	c := &countingClock{Clock: clock.NewVirtual(noon)}
	s := clock.NewSkewed(c)
	canceled, cancel := context.WithCancel(context.Background())
	cancel()

	assert.Same(t, context.Canceled, s.Sleep(canceled, time.Hour))
	assert.Zero(t, c.pending.Load())

	created := c.created.Load()
	assert.Same(t, context.Canceled, s.Sleep(canceled, clock.Forever))
	assert.Equal(t, created, c.created.Load(), "Sleep(Forever) must not create a timer")
}

// On a lateStopClock, stop always comes too late: f has started, and continues when the test calls
// fire.
type lateStopClock struct {
	clock.Clock
	fire func()
}

func (c *lateStopClock) AfterFunc(_ time.Duration, f func()) func() bool {
	c.fire = f
	return func() bool { return false }
}

// The base timer has fired, but the skewed clock has not yet called the function. If stop returns true
// at that moment, the function must never run.
func TestStopWinsAfterTheBaseClockHasFired(t *testing.T) {
	c := &lateStopClock{Clock: clock.NewVirtual(noon)}
	s := clock.NewSkewed(c)

	stop := s.AfterFunc(time.Hour, func() { assert.Fail(t, "a stopped function ran") })
	s.Step(2 * time.Hour)
	assert.True(t, stop(), "stop before the base clock's function continues")
	c.fire()

	// Another step runs a new function, but does not revive the stopped one.
	var ran int
	stop = s.AfterFunc(time.Hour, func() { ran++ })
	s.Step(2 * time.Hour)
	c.fire()
	assert.False(t, stop(), "stop after the function has run")
	assert.Equal(t, 1, ran)
}

func TestSkewedWorksOnASkewedClock(t *testing.T) {
	v := clock.NewVirtual(noon)
	inner := clock.NewSkewed(v)
	outer := clock.NewSkewed(inner)
	require.NoError(t, inner.SetRate(0.5))
	require.NoError(t, outer.SetRate(0.5))
	var fired bool
	outer.AfterFunc(time.Second, func() { fired = true })

	v.Advance(4*time.Second - time.Nanosecond)
	assert.False(t, fired, "just before 4 s")

	v.Advance(time.Nanosecond)
	assert.True(t, fired, "at a quarter of the speed, a second takes 4 s")
}

func TestSystemIsSafeForConcurrentUse(t *testing.T) { checkConcurrentTimers(t, clock.System()) }

func TestSkewedIsSafeForConcurrentUse(t *testing.T) {
	s := clock.NewSkewed(clock.System())
	var changers sync.WaitGroup
	ctx, cancel := context.WithCancel(t.Context())
	changers.Go(func() {
		rates := []float64{0.5, 3, 1}
		for i := 0; ctx.Err() == nil; i++ {
			s.Step(time.Duration(i%7-3) * time.Microsecond) // from -3 to 3 µs
			assert.NoError(t, s.SetRate(rates[i%len(rates)]))
		}
	})

	checkConcurrentTimers(t, s)

	cancel()
	changers.Wait()
}

// checkConcurrentTimers checks, from several goroutines at once, that a function either runs or is
// stopped, and that the time never goes back.
func checkConcurrentTimers(t *testing.T, c clock.Clock) {
	t.Helper()
	const goroutines, timersEach = 4, 1000
	var ran, stopped atomic.Int64
	var callers, running sync.WaitGroup

	for range goroutines {
		callers.Go(func() {
			// Assertions lock t, which would serialize the goroutines, so the check comes last.
			readings := []time.Duration{c.Now().Boot}
			// The timers are so short that stop, which is called on every second one, races with them.
			for i := range timersEach {
				running.Add(1)
				stop := c.AfterFunc(time.Duration(i%50)*time.Microsecond, func() {
					ran.Add(1)
					running.Done()
				})
				if i%2 == 0 && stop() {
					stopped.Add(1)
					running.Done()
				}
				readings = append(readings, c.Now().Boot)
			}
			assert.IsNonDecreasing(t, readings, "Boot went backward")
		})
	}
	callers.Wait()
	running.Wait()

	assert.Equal(t, int64(goroutines*timersEach), ran.Load()+stopped.Load(),
		"%d ran and %d were stopped", ran.Load(), stopped.Load())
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
