package sql_test

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// These tests cover the manual's runScheduled, which is in recipes_test.go. It runs a job on one of
// several instances with a minimum hold.

// These are the settings of runScheduled.
const (
	scheduledHold  = 30 * time.Second // the lock stays taken for this long, even after a short job
	scheduledWait  = 15 * time.Second // another instance waits this long, then skips the job and returns nil
	scheduledLimit = time.Hour        // a job is canceled after this time
)

// Two instances start the same job. The table includes a limit of the guarantee: if the second is still
// waiting when the hold ends, a short job runs twice.
func TestRunScheduledRunsOnceOrReportsAnError(t *testing.T) {
	tests := map[string]struct {
		spread   time.Duration // how much later the second instance starts
		outage   time.Duration // how long the masters are down at first
		work     time.Duration
		wantRuns int64
		wantErr  error
	}{
		"a short job":                {wantRuns: 1},
		"a late instance":            {spread: scheduledHold - scheduledWait - time.Second, wantRuns: 1},
		"a wait beyond the hold":     {spread: scheduledHold - scheduledWait + time.Second, wantRuns: 2},
		"a job longer than the hold": {work: scheduledLimit - 10*time.Minute, wantRuns: 1},
		"a hung job":                 {work: 2 * scheduledLimit, wantErr: redlock.ErrExpired},
		"a short outage":             {outage: scheduledWait - 5*time.Second, wantRuns: 1},
		"a long outage":              {outage: 4 * scheduledWait, wantErr: redlock.ErrNoQuorum},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				locks := redlocktest.New(t)
				first, second := locks.Client, locks.NewClient()
				var runs atomic.Int64
				job := func(ctx context.Context, _ *redlock.Lock) error {
					select {
					case <-time.After(test.work):
						runs.Add(1)
						return nil
					case <-ctx.Done():
						return ctx.Err()
					}
				}
				if test.outage > 0 {
					locks.Stop()
				}

				var firstErr, secondErr error
				var instances sync.WaitGroup
				instances.Go(func() { firstErr = runScheduled(t.Context(), first, "lock:report", job) })
				instances.Go(func() {
					time.Sleep(test.spread)
					secondErr = runScheduled(t.Context(), second, "lock:report", job)
				})
				time.Sleep(test.outage)
				locks.Start()
				instances.Wait()

				assert.Equal(t, test.wantRuns, runs.Load(), "completed runs")
				assert.ErrorIs(t, errors.Join(firstErr, secondErr), test.wantErr)
			})
		})
	}
}

// runScheduled ignores ErrHeld for the job's own lock, but must not ignore it for a lock that the job
// needs.
func TestRunScheduledReportsErrHeldFromInsideTheJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := redlocktest.New(t)
		locks.Steal("lock:item:mug")

		err := runScheduled(t.Context(), locks.Client, "lock:report", func(ctx context.Context, _ *redlock.Lock) error {
			return withItem(ctx, locks.Client, nil, "mug", noStatements)
		})

		require.ErrorIs(t, err, redlock.ErrHeld)
	})
}

// The second instance waits scheduledWait for each job that the first has run. These waits add up to more
// than scheduledHold, so it finds the later locks free and runs their jobs again.
func TestRunScheduledRepeatsJobsThatRunInALoop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const jobs int64 = 4 // enough to outlast the hold in a loop
		locks := redlocktest.New(t)
		var runs atomic.Int64
		job := func(context.Context, *redlock.Lock) error {
			runs.Add(1)
			return nil
		}

		for _, instance := range []*redlock.Client{locks.Client, locks.NewClient()} {
			for i := range jobs {
				assert.NoError(t, runScheduled(t.Context(), instance, fmt.Sprint("lock:report:", i), job))
			}
		}

		assert.Greater(t, runs.Load(), jobs)
	})
}

func TestRunScheduledRepeatsNoJobThatHasItsOwnGoroutine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const jobs int64 = 4 // enough to outlast the hold in a loop
		locks := redlocktest.New(t)
		var runs atomic.Int64
		job := func(context.Context, *redlock.Lock) error {
			runs.Add(1)
			return nil
		}

		for _, instance := range []*redlock.Client{locks.Client, locks.NewClient()} {
			var running sync.WaitGroup
			for i := range jobs {
				running.Go(func() {
					assert.NoError(t, runScheduled(t.Context(), instance, fmt.Sprint("lock:report:", i), job))
				})
			}
			running.Wait()
		}

		assert.LessOrEqual(t, runs.Load(), jobs)
	})
}

// The waiter is paused before it gives up, wakes after the minimum hold, and finds the lock free.
func TestRunScheduledRepeatsAJobIfAWaiterIsPaused(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := redlocktest.New(t)
		pausePastHold := pausingClock{
			Clock: clock.Runtime(),
			from:  time.Now().Add(scheduledWait - 5*time.Second),
			until: time.Now().Add(2 * scheduledHold),
		}
		runs := 0
		job := func(context.Context, *redlock.Lock) error {
			runs++
			return nil
		}

		for _, instance := range []*redlock.Client{locks.Client, locks.NewClient(redlock.WithClock(pausePastHold))} {
			require.NoError(t, runScheduled(t.Context(), instance, "lock:report", job))
		}

		assert.Equal(t, 2, runs)
	})
}

// A pausingClock pauses a sleeping client: a timer that is due between from and until fires at until.
type pausingClock struct {
	clock.Clock
	from, until time.Time
}

func (c pausingClock) Sleep(ctx context.Context, d time.Duration) error {
	return c.Clock.Sleep(ctx, c.postpone(d))
}

func (c pausingClock) AfterFunc(d time.Duration, f func()) (stop func() bool) {
	return c.Clock.AfterFunc(c.postpone(d), f)
}

func (c pausingClock) postpone(d time.Duration) time.Duration {
	if d < time.Until(c.from) {
		return d
	}
	return max(d, time.Until(c.until))
}
