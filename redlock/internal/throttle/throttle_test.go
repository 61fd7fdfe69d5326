package throttle_test

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock/internal/throttle"
)

func TestStartHoldsBackTasksBeyondTheLimitInTheOrderOfTheirDeadlines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		th := throttle.New(clock.Runtime(), 2)
		var started []time.Duration
		run := func(deadlines ...time.Duration) {
			for _, deadline := range deadlines {
				th.Start(throttle.Task{Deadline: deadline, Run: func() { started = append(started, deadline) }})
			}
		}
		finish := func(tasks int) {
			for range tasks {
				th.Done(true)
				synctest.Wait()
			}
		}

		run(9, 8, 5, 7, 1)
		assert.Equal(t, []time.Duration{9, 8}, started, "before any task is done")

		finish(1)
		run(6)
		assert.Equal(t, []time.Duration{9, 8, 1}, started, "after one task is done")

		finish(5)
		assert.Equal(t, []time.Duration{9, 8, 1, 5, 6, 7}, started, "after all tasks are done")

		started = nil
		run(3, 2, 1)
		assert.Equal(t, []time.Duration{3, 2}, started, "in the next burst")
	})
}

func TestLimitGivesWayOnlyAfterTheDeadlineAndAStall(t *testing.T) {
	tests := map[string]struct{ lastSuccess, want time.Duration }{
		"stalled before the deadline": {lastSuccess: 2 * time.Second, want: 5 * time.Second},
		"stalled after the deadline":  {lastSuccess: 7 * time.Second, want: 8 * time.Second},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c := clock.Runtime()
				th := throttle.New(c, 1)
				started := make(chan time.Duration, 1)
				const gap = time.Second / 2
				for range 1 + test.lastSuccess/gap { // these tasks are ahead, and the last never ends
					th.Start(throttle.Task{Run: func() {}, Stall: time.Second})
				}
				th.Start(throttle.Task{Run: func() { started <- c.Now().Boot }, Deadline: 5 * time.Second, Stall: time.Second})

				for range test.lastSuccess / gap {
					time.Sleep(gap)
					th.Done(true)
				}

				assert.Equal(t, test.want, <-started)
			})
		})
	}
}

func TestFailureStartsTheTasksThatHaveSeenNoSuccessForTheirStall(t *testing.T) {
	tests := map[string]struct {
		failsAfter time.Duration
		want       int64
	}{
		"before the stall": {failsAfter: time.Second - 1, want: 1}, // in the turn of the failed task
		"after the stall":  {failsAfter: time.Second, want: 3},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				th := throttle.New(clock.Runtime(), 1)
				time.Sleep(time.Minute) // an idle time is not a stall
				th.Start(throttle.Task{Run: func() {}})
				var started atomic.Int64
				for range 3 {
					th.Start(throttle.Task{Run: func() { started.Add(1) }, Deadline: time.Hour, Stall: time.Second})
				}

				time.Sleep(test.failsAfter)
				th.Done(false)

				synctest.Wait()
				assert.Equal(t, test.want, started.Load())
			})
		})
	}
}

func TestStalledThrottleStartsEachTaskAtItsOwnDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clock.Runtime()
		th := throttle.New(c, 1)
		th.Start(throttle.Task{Run: func() {}}) // never ends
		started := make(chan time.Duration, 3)

		for _, deadline := range []time.Duration{time.Hour, time.Minute, 2 * time.Hour} {
			th.Start(throttle.Task{Run: func() { started <- c.Now().Boot }, Deadline: deadline})
		}

		assert.Equal(t, []time.Duration{time.Minute, time.Hour, 2 * time.Hour}, []time.Duration{<-started, <-started, <-started})
	})
}

func TestLimitHoldsAgainOnceItHasGivenWay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		th := throttle.New(clock.Runtime(), 1)
		th.Start(throttle.Task{Run: func() {}})
		th.Start(throttle.Task{Run: func() {}, Deadline: time.Second})
		var started atomic.Bool
		th.Start(throttle.Task{Run: func() { started.Store(true) }, Deadline: time.Hour})
		time.Sleep(time.Minute) // two tasks run now

		th.Done(true)
		synctest.Wait()
		assert.False(t, started.Load(), "while one task still runs")

		th.Done(true)
		synctest.Wait()
		assert.True(t, started.Load(), "after both")
	})
}

// Further tasks keep arriving, as they do in a client with many locks.
func TestNewTasksDoNotHideAStall(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := clock.Runtime()
		th := throttle.New(c, 1)
		th.Start(throttle.Task{Run: func() {}}) // never ends
		started := make(chan time.Duration, 1)
		th.Start(throttle.Task{Run: func() { started <- c.Now().Boot }, Stall: time.Minute})

		for range 10 {
			time.Sleep(10 * time.Second)
			th.Start(throttle.Task{Run: func() {}, Deadline: time.Hour})
		}

		assert.Equal(t, time.Minute, <-started)
	})
}
