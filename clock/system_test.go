package clock

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"
)

// A wait is a pending Sleep or AfterFunc. The timers of package time ignore suspends and steps of the
// wall clock, so the system clock also looks for overdue waits every 100 ms (checkInterval). These
// tests call that a check.

// A fakeMachine has clocks that a test can step or suspend. As on a real machine, this does not
// move the timers of package time.
type fakeMachine struct {
	*system
	began     time.Time
	wall      atomic.Int64 // the sum of the wall clock's steps, in nanoseconds
	reads     atomic.Int64 // how often the clocks were read
	suspended atomic.Int64 // the total time spent suspended, in nanoseconds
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

// advance lets time pass, and returns once all due functions have run.
func (m *fakeMachine) advance(d time.Duration) {
	<-time.After(d)
	synctest.Wait()
}

// stepWall moves the wall clock by d.
func (m *fakeMachine) stepWall(d time.Duration) { m.wall.Add(d.Nanoseconds()) }

// suspend moves both clocks by d.
func (m *fakeMachine) suspend(d time.Duration) { m.suspended.Add(d.Nanoseconds()) }

// assertIdle checks that the clock does nothing without pending waits.
func (m *fakeMachine) assertIdle(t *testing.T) {
	t.Helper()
	m.advance(checkInterval) // one last check may still be scheduled
	reads := m.reads.Load()
	m.advance(time.Hour)
	assert.Equal(t, reads, m.reads.Load(), "the clocks were read with no wait pending")
}

// A timer and a sleeper wait for 10 s. The clocks change after one second.
func TestWaitsFollowTheClockThatHasAdvancedFurther(t *testing.T) {
	tests := map[string]struct {
		step, suspend            time.Duration
		wantEarliest, wantLatest time.Duration // when the waits may end, as measured by package time
	}{
		"a forward step": { // skips 8 of the 10 s
			step: 8 * time.Second, wantEarliest: 2 * time.Second, wantLatest: 2*time.Second + checkInterval,
		},
		"a step beyond the end": {
			step: time.Hour, wantEarliest: time.Second, wantLatest: time.Second + checkInterval,
		},
		"a suspend hidden by a backward step": { // only the boot clock is ahead
			step:         -2 * time.Hour,
			suspend:      time.Hour,
			wantEarliest: time.Second,
			wantLatest:   time.Second + checkInterval,
		},
		"a backward step": { // does not affect the boot clock
			step: -time.Hour, wantEarliest: 10 * time.Second, wantLatest: 10 * time.Second,
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				m := newFakeMachine()
				ended := make(chan error)
				m.AfterFunc(10*time.Second, func() { ended <- nil })
				go func() { ended <- m.Sleep(t.Context(), 10*time.Second) }()

				m.advance(time.Second)
				m.stepWall(test.step)
				m.suspend(test.suspend)

				for range 2 { // the timer and the sleeper
					assert.NoError(t, <-ended)
					took := time.Since(m.began)
					assert.GreaterOrEqual(t, took, test.wantEarliest)
					assert.LessOrEqual(t, took, test.wantLatest)
				}
			})
		})
	}
}

// The documentation promises 100 ms, so this test does not use checkInterval. Each function blocks,
// which must not delay the others.
func TestSuspendEndsEveryWaitWithin100ms(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newFakeMachine()
		const limit = 100 * time.Millisecond
		var started atomic.Int64
		waits := []time.Duration{limit, limit + 1, time.Second, time.Minute}
		for _, d := range waits {
			m.AfterFunc(d, func() {
				started.Add(1)
				<-t.Context().Done()
			})
		}

		m.suspend(time.Hour)
		m.advance(limit)

		assert.Equal(t, int64(len(waits)), started.Load())
	})
}

func TestStopReturnsFalseAfterAStepEndedTheWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newFakeMachine()
		var ran atomic.Int64
		stop := m.AfterFunc(time.Minute, func() { ran.Add(1) })

		m.stepWall(time.Hour)
		m.advance(checkInterval)
		assert.False(t, stop(), "stop after the function has run")

		m.advance(time.Hour)
		assert.Equal(t, int64(1), ran.Load())
	})
}

func TestSystemDoesNothingWithoutWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newFakeMachine()
		stop := m.AfterFunc(time.Hour, func() { assert.Fail(t, "a stopped function ran") })
		m.advance(time.Second)
		assert.GreaterOrEqual(t, m.reads.Load(), int64(10), "a pending wait must be checked every 100 ms")

		stop()
		m.assertIdle(t)

		var fired atomic.Bool
		m.AfterFunc(time.Minute, func() { fired.Store(true) })
		m.stepWall(time.Hour)
		m.advance(checkInterval)
		assert.True(t, fired.Load(), "the checks must resume for a new wait")
		m.assertIdle(t)
	})
}

func TestCanceledSleepLeavesNothingBehind(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newFakeMachine()
		ctx, cancel := context.WithCancel(t.Context())
		slept := make(chan error)
		go func() { slept <- m.Sleep(ctx, time.Hour) }()
		m.advance(time.Second)

		cancel()

		assert.Same(t, context.Canceled, <-slept)
		m.assertIdle(t)
	})
}

func TestSleepForeverNeverReadsTheClock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newFakeMachine()
		ctx, cancel := context.WithCancel(t.Context())
		slept := make(chan error)
		go func() { slept <- m.Sleep(ctx, Forever) }()

		m.advance(1000 * time.Hour)
		assert.Zero(t, m.reads.Load())

		cancel()
		assert.Same(t, context.Canceled, <-slept)
	})
}

func TestCheckEndsAWaitWhoseTimeHasJustPassed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newFakeMachine()
		var due, early atomic.Bool
		m.AfterFunc(time.Second, func() { due.Store(true) })
		m.AfterFunc(time.Second+1, func() { early.Store(true) })

		// At the first check, the clocks have advanced by exactly one second. The timers have seen only 100
		// ms, so only the check can end a wait.
		m.suspend(time.Second - checkInterval)
		m.advance(checkInterval)

		assert.True(t, due.Load(), "the wait that is due")
		assert.False(t, early.Load(), "the wait with a nanosecond left")
	})
}

// The clocks at one check equal those at the last, so only the wait itself knows of the step.
func TestCheckSeesAStepThatUndoesAnotherSinceTheLastCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newFakeMachine()
		defer m.AfterFunc(time.Hour, func() { assert.Fail(t, "the earlier wait ended") })()
		var fired atomic.Bool

		m.stepWall(-time.Minute)
		m.AfterFunc(time.Minute+time.Second, func() { fired.Store(true) })
		m.stepWall(time.Minute)

		m.advance(time.Second - checkInterval)
		assert.False(t, fired.Load(), "before its time")
		m.advance(checkInterval)
		assert.True(t, fired.Load(), "at its time")
	})
}

func TestCheckSeesASuspendAfterAPauseAtTheStartOfAWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newFakeMachine()
		read, pause := m.read, sync.OnceFunc(func() { time.Sleep(time.Hour) })
		m.read = func() Reading { pause(); return read() }
		var fired atomic.Bool
		m.AfterFunc(time.Minute, func() { fired.Store(true) })

		m.suspend(time.Minute)
		m.advance(checkInterval)

		assert.True(t, fired.Load())
	})
}

func TestCheckEndsExactlyTheOverdueWaitsAmongMany(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newFakeMachine()
		var fired [100]atomic.Bool
		var stops []func() bool
		for i := range fired {
			stops = append(stops, m.AfterFunc(time.Duration(1+i%2)*time.Hour, func() { fired[i].Store(true) }))
		}
		for i := 0; i < len(stops); i += 3 {
			stops[i]()
		}

		m.suspend(time.Hour)
		m.advance(checkInterval)

		for i := range fired {
			assert.Equal(t, i%2 == 0 && i%3 != 0, fired[i].Load(), "wait %d", i)
			stops[i]()
		}
		m.assertIdle(t)
	})
}

func TestWaitEndsWithinOneCheckOfItsTime(t *testing.T) {
	rapid.Check(t, func(rt *rapid.T) {
		const maxEach = 8 // the most steps, and the most suspends
		steps := rapid.SliceOfN(durationsBetween(-time.Minute, time.Minute), 0, maxEach).Draw(rt, "wall steps")
		suspends := rapid.SliceOfN(durationsBetween(0, 20*time.Second), 0, maxEach).Draw(rt, "suspends")
		gaps := rapid.SliceOfN(durationsBetween(0, 5*time.Second), 2*maxEach, 2*maxEach).Draw(rt, "gaps")
		d := durationsBetween(time.Nanosecond, 30*time.Second).Draw(rt, "d")

		// rapid cannot fail from inside the bubble, so the checks come after it.
		var fired, firedEarly, overdue atomic.Bool
		synctest.Test(t, func(*testing.T) {
			m := newFakeMachine()
			began := m.read()
			m.AfterFunc(d, func() {
				fired.Store(true)
				if m.read().Since(began) < d {
					firedEarly.Store(true)
				}
			})

			// Steps and suspends take turns.
			for turn, gap := range gaps {
				switch {
				case turn%2 == 0 && len(steps) > 0:
					m.stepWall(steps[0])
					steps = steps[1:]
				case turn%2 == 1 && len(suspends) > 0:
					m.suspend(suspends[0])
					suspends = suspends[1:]
				}

				due := m.read().Since(began) >= d
				m.advance(checkInterval)
				if due && !fired.Load() {
					overdue.Store(true)
				}
				m.advance(gap)
			}

			m.advance(d) // long enough to end the wait in any case
		})

		require.True(rt, fired.Load(), "the wait never ended")
		require.False(rt, firedEarly.Load(), "the wait ended early")
		require.False(rt, overdue.Load(), "the wait was still pending one check after it was due")
	})
}

// The stops come at the same instants as the checks, so they race. Each wait must count exactly once,
// as either run or stopped.
func TestStopAndChecksNeverBothEndAWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newFakeMachine()
		const n = 500
		var ran, stopped atomic.Int64
		for i := range n {
			length := time.Second + time.Duration(i%3)*checkInterval // from 1 s to 1.2 s
			stopAt := time.Duration(i%13) * checkInterval            // from 0 to 1.2 s

			stop := m.AfterFunc(length, func() { ran.Add(1) })
			time.AfterFunc(stopAt, func() {
				if stop() {
					stopped.Add(1)
				}
			})
		}

		// The step makes the waits due before their timers fire, so that the checks end them.
		m.advance(500 * time.Millisecond)
		m.stepWall(500 * time.Millisecond)
		m.advance(time.Minute)

		assert.Positive(t, ran.Load(), "the test needs waits that run")
		assert.Positive(t, stopped.Load(), "the test needs waits that are stopped")
		assert.Equal(t, int64(n), ran.Load()+stopped.Load())
		m.assertIdle(t)
	})
}

// NewSignal may reuse a freed Signal, but a channel or timer from one synctest bubble must never be
// used in another. The real check is that the runtime does not abort the test for such a use.
func TestSignalWorksInOneBubbleAfterAnother(t *testing.T) {
	for range 3 {
		synctest.Test(t, func(t *testing.T) {
			signal := NewSignal(Runtime())
			defer signal.Free()

			assert.False(t, signal.Wait(t.Context(), time.Hour))
		})
	}
}

func durationsBetween(least, most time.Duration) *rapid.Generator[time.Duration] {
	nanoseconds := rapid.Int64Range(int64(least), int64(most))
	return rapid.Map(nanoseconds, func(ns int64) time.Duration { return time.Duration(ns) })
}

func TestWaitsShareOneCheck(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newFakeMachine()
		for range 10 {
			defer m.AfterFunc(time.Hour, func() {})()
		}
		m.reads.Store(0)

		m.advance(checkInterval)

		assert.Equal(t, int64(1), m.reads.Load(), "clock readings")
	})
}

func TestRuntimeChecksOnlyOutsideABubble(t *testing.T) {
	checks := func() bool {
		c := Runtime().(*system)
		defer c.AfterFunc(time.Hour, func() {})()
		c.mu.Lock()
		defer c.mu.Unlock()
		return c.checking
	}

	assert.True(t, checks())
	synctest.Test(t, func(t *testing.T) { assert.False(t, checks()) })
}
