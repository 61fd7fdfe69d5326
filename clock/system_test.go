package clock

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"pgregory.net/rapid"
)

// A fakeMachine has clocks that a test can step or suspend. As on a real machine, this does not move the timers of package time.
type fakeMachine struct {
	*system
	began     time.Time
	wall      atomic.Int64 // the sum of the wall clock's steps, ns
	reads     atomic.Int64 // how often the clocks were read
	suspended atomic.Int64 // time of suspend, ns
}

func newFakeMachine() *fakeMachine {
	m := &fakeMachine{began: time.Now()}
	m.system = newSystem(func() Reading {
		m.reads.Add(1)
		now, suspended := time.Now(), time.Duration(m.suspended.Load())
		return Reading{
			Wall: now.Round(0).Add(suspended + time.Duration(m.wall.Load())),
			Boot: now.Sub(m.began) + suspended,
		}
	})
	return m
}

// assertIdle checks that the clock does nothing without pending waits.
func (m *fakeMachine) assertIdle(t *testing.T, advance func(time.Duration)) {
	advance(checkInterval)
	reads := m.reads.Load()
	advance(time.Hour)
	if got := m.reads.Load() - reads; got != 0 {
		t.Errorf("read the clocks %d times with nothing pending", got)
	}
}

// withFakeMachine runs a test with a machine, and with a function that lets time pass. That function returns when all due functions have run.
func withFakeMachine(t *testing.T, test func(t *testing.T, m *fakeMachine, advance func(time.Duration))) {
	synctest.Test(t, func(t *testing.T) {
		test(t, newFakeMachine(), func(d time.Duration) {
			<-time.After(d)
			synctest.Wait()
		})
	})
}

// A timer and a sleeper wait for 10 s. The clocks change after one second.
func TestWaitsFollowTheClockThatHasAdvancedFurther(t *testing.T) {
	for name, tt := range map[string]struct{ step, suspend, earliest, latest time.Duration }{
		"a forward step":               {8 * time.Second, 0, 2 * time.Second, 2*time.Second + checkInterval},
		"a step beyond the end":        {time.Hour, 0, time.Second, time.Second + checkInterval},
		"a suspend that only Boot has": {-2 * time.Hour, time.Hour, time.Second, time.Second + checkInterval},
		"a backward step":              {-time.Hour, 0, 10 * time.Second, 10 * time.Second},
	} {
		withFakeMachine(t, func(t *testing.T, m *fakeMachine, advance func(time.Duration)) {
			ended := make(chan error)
			m.AfterFunc(10*time.Second, func() { ended <- nil })
			go func() { ended <- m.Sleep(t.Context(), 10*time.Second) }()
			advance(time.Second)
			m.wall.Add(int64(tt.step))
			m.suspended.Add(int64(tt.suspend))
			for range 2 {
				err := <-ended
				if took := time.Since(m.began); err != nil || took < tt.earliest || took > tt.latest {
					t.Errorf("%s: a wait ended after %v, with error %v", name, took, err)
				}
			}
		})
	}
}

// The documentation promises 100 ms, so this test does not use checkInterval. Each function blocks,
// which must not delay the others.
func TestSuspendEndsEveryWaitWithin100ms(t *testing.T) {
	withFakeMachine(t, func(t *testing.T, m *fakeMachine, advance func(time.Duration)) {
		const limit = 100 * time.Millisecond
		var started atomic.Int64
		for _, d := range []time.Duration{limit, limit + 1, time.Second, time.Minute} {
			m.AfterFunc(d, func() {
				started.Add(1)
				<-t.Context().Done()
			})
		}
		m.suspended.Add(int64(time.Hour))
		advance(limit)
		if got := started.Load(); got != 4 {
			t.Errorf("%d of 4 functions have started", got)
		}
	})
}

func TestStopReturnsFalseAfterAStepEndedTheWait(t *testing.T) {
	withFakeMachine(t, func(t *testing.T, m *fakeMachine, advance func(time.Duration)) {
		var ran atomic.Int64
		stop := m.AfterFunc(time.Minute, func() { ran.Add(1) })
		m.wall.Add(int64(time.Hour))
		advance(checkInterval)
		if stop() {
			t.Error("stop returned true after the function had run")
		}
		advance(time.Hour)
		if got := ran.Load(); got != 1 {
			t.Errorf("ran %d times", got)
		}
	})
}

func TestSystemDoesNothingWithoutWaits(t *testing.T) {
	withFakeMachine(t, func(t *testing.T, m *fakeMachine, advance func(time.Duration)) {
		stop := m.AfterFunc(time.Hour, func() { t.Error("ran") })
		advance(time.Second)
		if m.reads.Load() < 10 {
			t.Errorf("read the clocks %d times in a second for a pending wait", m.reads.Load())
		}
		stop()
		m.assertIdle(t, advance)

		var fired atomic.Bool
		m.AfterFunc(time.Minute, func() { fired.Store(true) })
		m.wall.Add(int64(time.Hour))
		advance(checkInterval)
		if !fired.Load() {
			t.Error("a wait after an idle time does not end by the clocks")
		}
		m.assertIdle(t, advance)
	})
}

func TestCanceledSleepLeavesNothingBehind(t *testing.T) {
	withFakeMachine(t, func(t *testing.T, m *fakeMachine, advance func(time.Duration)) {
		ctx, cancel := context.WithCancel(t.Context())
		slept := make(chan error)
		go func() { slept <- m.Sleep(ctx, time.Hour) }()
		advance(time.Second)
		cancel()
		if err := <-slept; err != context.Canceled {
			t.Error(err)
		}
		m.assertIdle(t, advance)
	})
}

func TestSleepForeverNeverReadsTheClock(t *testing.T) {
	withFakeMachine(t, func(t *testing.T, m *fakeMachine, advance func(time.Duration)) {
		ctx, cancel := context.WithCancel(t.Context())
		slept := make(chan error)
		go func() { slept <- m.Sleep(ctx, Forever) }()
		advance(1000 * time.Hour)
		if got := m.reads.Load(); got != 0 {
			t.Errorf("read the clock %d times", got)
		}
		cancel()
		if err := <-slept; err != context.Canceled {
			t.Error(err)
		}
	})
}

func TestCheckEndsAWaitWhoseTimeHasJustPassed(t *testing.T) {
	withFakeMachine(t, func(t *testing.T, m *fakeMachine, advance func(time.Duration)) {
		var due, early atomic.Bool
		m.AfterFunc(time.Second, func() { due.Store(true) })
		m.AfterFunc(time.Second+1, func() { early.Store(true) })
		m.suspended.Add(int64(time.Second - checkInterval))
		advance(checkInterval)
		if !due.Load() || early.Load() {
			t.Errorf("the wait that is due has ended: %t; the one that is not: %t", due.Load(), early.Load())
		}
	})
}

func TestWaitEndsWithinOneCheckOfItsTime(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		steps := rapid.SliceOfN(rapid.Int64Range(-int64(time.Minute), int64(time.Minute)), 0, 8).Draw(rt, "wall steps")
		sleeps := rapid.SliceOfN(rapid.Int64Range(0, int64(20*time.Second)), 0, 8).Draw(rt, "suspends")
		gaps := rapid.SliceOfN(rapid.Int64Range(0, int64(5*time.Second)), 16, 16).Draw(rt, "gaps")
		d := time.Duration(rapid.Int64Range(1, int64(30*time.Second)).Draw(rt, "d"))
		var failure string
		withFakeMachine(t, func(_ *testing.T, m *fakeMachine, advance func(time.Duration)) {
			began := m.read()
			var fired atomic.Bool
			m.AfterFunc(d, func() {
				fired.Store(true)
				if m.read().Since(began) < d {
					failure = "ended early"
				}
			})
			for i, gap := range gaps {
				if i%2 == 0 && i/2 < len(steps) {
					m.wall.Add(steps[i/2])
				}
				if i%2 == 1 && i/2 < len(sleeps) {
					m.suspended.Add(sleeps[i/2])
				}
				due := m.read().Since(began) >= d
				advance(checkInterval)
				if due && !fired.Load() {
					failure = "still pending one check after its end"
				}
				advance(time.Duration(gap))
			}
			advance(d)
			if !fired.Load() {
				failure = "never ended"
			}
		})
		if failure != "" {
			rt.Fatalf("a wait of %v: %s", d, failure)
		}
	})
}

func TestStopAndChecksNeverBothEndAWait(t *testing.T) {
	withFakeMachine(t, func(t *testing.T, m *fakeMachine, advance func(time.Duration)) {
		const n = 500
		var ran, stopped atomic.Int64
		for i := range n {
			stop := m.AfterFunc(time.Second+time.Duration(i%3)*checkInterval, func() { ran.Add(1) })
			// Stop it at the same times at which timers fire and checks run.
			time.AfterFunc(time.Duration(i%13)*checkInterval, func() {
				if stop() {
					stopped.Add(1)
				}
			})
		}
		advance(500 * time.Millisecond)
		m.wall.Add(int64(500 * time.Millisecond))
		advance(time.Minute)
		if ran.Load() == 0 || stopped.Load() == 0 || ran.Load()+stopped.Load() != n {
			t.Errorf("%d ran and %d were stopped of %d", ran.Load(), stopped.Load(), n)
		}
		m.assertIdle(t, advance)
	})
}

func TestSignalWorksInOneBubbleAfterAnother(t *testing.T) {
	for range 3 {
		synctest.Test(t, func(t *testing.T) {
			signal := NewSignal(Runtime())
			defer signal.Free()
			if signal.Wait(t.Context(), time.Hour) {
				t.Error("the signal is set")
			}
		})
	}
}
