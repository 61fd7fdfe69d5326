package sql_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	_ "time/tzdata" // for machines without a time zone database

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// These tests cover two recipes of the manual, which are in recipes_test.go. runScheduled runs a job on one
// of several instances with a minimum hold, and runIdempotent stores an ID for each run in the
// database instead.

// These are the settings of runScheduled.
const (
	scheduledHold  = 30 * time.Second // the lock stays taken for this long, even after a short job
	scheduledWait  = 15 * time.Second // another instance waits this long, then skips the job and returns nil
	scheduledLimit = time.Hour        // a job is canceled after this time
)

// These are the settings of runIdempotent.
const (
	idempotentTTL   = 30 * time.Second // a killed holder keeps the lock for this long
	idempotentLimit = time.Hour        // a job is canceled after this time
	idempotentWait  = 2 * time.Hour    // another instance waits this long, then returns an error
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

// The waiter is paused before it gives up, wakes after the minimum hold, and finds the lock free. Only an ID
// that is the same in both instances then keeps it from repeating the job.
func TestPausedWaiterRepeatsAJobUnlessItsIDHasTheScheduledTime(t *testing.T) {
	server := postgresTestbed(t)
	tests := map[string]struct {
		run      func(jobService, context.Context) error
		wantRuns int
	}{
		"no ID":              {run: jobService.runWithoutID, wantRuns: 2},
		"the current time":   {run: jobService.runWithCurrentTime, wantRuns: 2},
		"the scheduled time": {run: jobService.runWithScheduledTime, wantRuns: 1},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				locks := redlocktest.New(t)
				first := newJobService(t, server, locks.Client)
				pausePastHold := pausingClock{
					Clock: clock.Runtime(),
					from:  first.due.Add(scheduledWait - 5*time.Second),
					until: first.due.Add(2 * scheduledHold),
				}
				waiter := first
				waiter.locks = locks.NewClient(redlock.WithClock(pausePastHold))
				waiter.due = first.due.In(time.FixedZone("another zone", 90*60)) // must not change the ID

				require.NoError(t, test.run(first, t.Context()))
				time.Sleep(2 * time.Second) // so that the current time gives another ID
				require.NoError(t, test.run(waiter, t.Context()))

				first.assertRuns(t, test.wantRuns)
			})
		})
	}
}

// A run's ID must include both the job's name and its time, or some of these runs would be skipped as repeats.
func TestRunIdempotentRunsBothJobsOfEveryTick(t *testing.T) {
	server := postgresTestbed(t)
	synctest.Test(t, func(t *testing.T) {
		const ticks = 3
		names := []string{"lock:report", "lock:invoices"}
		s := newJobService(t, server, redlocktest.New(t).Client)

		for range ticks {
			due := documentedDue(t)(time.Now())
			for _, name := range names {
				require.NoError(t, runIdempotent(t.Context(), s.locks, s.db, name, due, s.add))
			}
			time.Sleep(time.Hour)
		}

		s.assertRuns(t, ticks*len(names))
	})
}

// Both runs have the same ID, so the second would be skipped if the first had stored it.
func TestRunIdempotentDoesNotRecordAFailedRun(t *testing.T) {
	server := postgresTestbed(t)
	synctest.Test(t, func(t *testing.T) {
		s := newJobService(t, server, redlocktest.New(t).Client)
		failure := errors.New("the work has failed")
		fail := func(context.Context, *sql.Tx) error { return failure }

		require.ErrorIs(t, runIdempotent(t.Context(), s.locks, s.db, "lock:report", s.due, fail), failure)
		require.NoError(t, s.runWithScheduledTime(t.Context()))

		s.assertRuns(t, 1)
	})
}

// The first instance is interrupted after its work has written, while a second instance waits for
// the lock.
func TestRunIdempotentTakesOverAJobThatHasNotCommitted(t *testing.T) {
	server := postgresTestbed(t)
	type holder struct {
		masters *redlocktest.Locks
		client  *redlock.Client
		cancel  context.CancelFunc
	}
	tests := map[string]struct {
		interrupt func(holder)
		wantAfter time.Duration // the longest time from the interruption to the commit
	}{
		"a shutdown": {
			interrupt: func(h holder) { h.cancel() },
			wantAfter: time.Second,
		},
		"a kill": { // a closed client cannot release its lock
			interrupt: func(h holder) { h.client.Close(); h.cancel() },
			wantAfter: idempotentTTL + time.Second,
		},
		"a hung job": {
			interrupt: func(holder) {},
			wantAfter: idempotentLimit + idempotentTTL,
		},
		"an outage of ten minutes": {
			interrupt: func(h holder) {
				h.masters.Stop()
				time.AfterFunc(10*time.Minute, func() { h.masters.Start() })
			},
			wantAfter: 10*time.Minute + idempotentTTL,
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				locks := redlocktest.New(t)
				s := newJobService(t, server, locks.Client)
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				first := holder{masters: locks, client: locks.NewClient(), cancel: cancel}

				var firstErr, secondErr error
				var instances sync.WaitGroup
				instances.Go(func() {
					firstErr = runIdempotent(ctx, first.client, s.db, "lock:report", s.due, s.addSlowly(24*time.Hour))
				})
				time.Sleep(time.Second)
				instances.Go(func() { secondErr = s.runWithScheduledTime(t.Context()) })
				time.Sleep(time.Second)
				interrupted := time.Now()
				test.interrupt(first)
				instances.Wait()

				require.Error(t, firstErr)
				require.NoError(t, secondErr)
				s.assertRuns(t, 1)
				assert.LessOrEqual(t, time.Since(interrupted), test.wantAfter)
			})
		})
	}
}

func TestRunIdempotentRetriesAFailedJobOnEachInstance(t *testing.T) {
	server := postgresTestbed(t)
	synctest.Test(t, func(t *testing.T) {
		const instances int64 = 3
		locks := redlocktest.New(t)
		s := newJobService(t, server, locks.Client)
		failure := errors.New("the work has failed")
		var attempts atomic.Int64
		fail := func(context.Context, *sql.Tx) error {
			attempts.Add(1)
			return failure
		}

		var running sync.WaitGroup
		for range instances {
			client := locks.NewClient()
			running.Go(func() {
				assert.ErrorIs(t, runIdempotent(t.Context(), client, s.db, "lock:report", s.due, fail), failure)
			})
		}
		running.Wait()

		assert.Equal(t, instances, attempts.Load())
	})
}

// Each run takes two and a half periods, so the later ticks find the lock held on both instances.
func TestRunIdempotentQueuesOverrunningRuns(t *testing.T) {
	server := postgresTestbed(t)
	synctest.Test(t, func(t *testing.T) {
		const ticks, period = 4, 2 * time.Minute
		locks := redlocktest.New(t)
		s := newJobService(t, server, locks.Client)
		instances := []*redlock.Client{locks.Client, locks.NewClient()}

		var running sync.WaitGroup
		for range ticks {
			due := time.Now()
			for _, client := range instances {
				running.Go(func() {
					assert.NoError(t, runIdempotent(t.Context(), client, s.db, "lock:report", due, s.addSlowly(5*period/2)))
				})
			}
			time.Sleep(period)
		}
		running.Wait()

		s.assertRuns(t, ticks)
	})
}

func TestRunIdempotentLogsAndReturnsTheErrorOfARunThatCannotStart(t *testing.T) {
	tests := map[string]struct {
		block   func(*testing.T, *redlocktest.Locks)
		wantErr error
	}{
		"a lock that stays held, as under redlock run": {
			block: func(t *testing.T, locks *redlocktest.Locks) {
				_, err := locks.NewClient().Acquire(t.Context(), "lock:report", redlock.WithTTL(2*idempotentWait))
				require.NoError(t, err)
			},
			wantErr: redlock.ErrHeld,
		},
		"an outage longer than the wait": {
			block:   func(_ *testing.T, locks *redlocktest.Locks) { locks.Stop() },
			wantErr: redlock.ErrNoQuorum,
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var logged strings.Builder
				defer log.SetOutput(log.Writer())
				log.SetOutput(&logged)
				locks := redlocktest.New(t)
				test.block(t, locks)
				due := time.Now()

				err := runIdempotent(t.Context(), locks.Client, nil, "lock:report", due, nil)

				require.ErrorIs(t, err, test.wantErr)
				assert.Contains(t, logged.String(), err.Error())
				assert.WithinDuration(t, due.Add(idempotentWait), time.Now(), time.Minute)
			})
		})
	}
}

// The ticks cover a year, so that they include both changes of summer time. Lord Howe Island
// changes by half an hour.
func TestDocumentedDueIsTheScheduledHourInEveryZone(t *testing.T) {
	delays := map[string]time.Duration{
		"early":        -10 * time.Second,
		"on time":      0,
		"late":         time.Minute,
		"a manual run": 59 * time.Minute, // must not take the next run's ID
	}
	dueAt := documentedDue(t)
	for _, name := range []string{"UTC", "Europe/London", "Asia/Kolkata", "Australia/Lord_Howe"} {
		zone, err := time.LoadLocation(name)
		require.NoError(t, err)

		for tick := time.Date(2027, time.January, 1, 0, 0, 0, 0, time.UTC); tick.Year() == 2027; tick = tick.Add(time.Hour) {
			for start, delay := range delays {
				due := dueAt(tick.Add(delay).In(zone))

				require.Equal(t, tick, due.UTC(), "%s in %s", start, name)
			}
		}
	}
}

// idempotentRecipe returns the section of the manual that has runIdempotent.
func idempotentRecipe(t *testing.T) testenv.Page {
	t.Helper()
	return testenv.ReadPage(t, "../../../docs/guide/go-recipes.md").Section("If a repeat does harm")
}

// documentedDue returns a function that evaluates the manual's expression for an hourly job's due
// time.
func documentedDue(t *testing.T) func(now time.Time) time.Time {
	t.Helper()
	seconds := idempotentRecipe(t).Find(`time\.Now\(\)\.Add\((\d+)\*time\.Second\)\.Truncate\(time\.Hour\)`)
	early, err := time.ParseDuration(seconds + "s")
	require.NoError(t, err)
	return func(now time.Time) time.Time { return now.Add(early).Truncate(time.Hour) }
}

// A jobService runs a job that adds 1 to the stock. due is the job's scheduled time.
type jobService struct {
	service
	due time.Time
}

// newJobService creates new tables, including the manual's table of job runs.
func newJobService(t *testing.T, server testbed, locks *redlock.Client) jobService {
	b := server.withNewTables(t)
	db := b.open()
	create := idempotentRecipe(t).Code("CREATE TABLE job_run")
	mustExec(t, db, `DROP TABLE IF EXISTS job_run`, create)
	return jobService{service: b.newService(locks, db), due: documentedDue(t)(time.Now())}
}

func (s jobService) runWithoutID(ctx context.Context) error {
	return runScheduled(ctx, s.locks, "lock:report", func(ctx context.Context, _ *redlock.Lock) error {
		return tokens.Transact(ctx, s.db, func(tx *sql.Tx) error { return s.add(ctx, tx) })
	})
}

func (s jobService) runWithCurrentTime(ctx context.Context) error {
	return runIdempotent(ctx, s.locks, s.db, "lock:report", time.Now(), s.add)
}

func (s jobService) runWithScheduledTime(ctx context.Context) error {
	return runIdempotent(ctx, s.locks, s.db, "lock:report", s.due, s.add)
}

// addSlowly returns work that adds to the stock, and then takes d more unless it is canceled.
func (s jobService) addSlowly(d time.Duration) func(context.Context, *sql.Tx) error {
	return func(ctx context.Context, tx *sql.Tx) error {
		if err := s.add(ctx, tx); err != nil {
			return err
		}
		return clock.Runtime().Sleep(ctx, d)
	}
}

// assertRuns checks how often the job has committed.
func (s jobService) assertRuns(t *testing.T, want int) {
	t.Helper()
	stock, err := s.read(t.Context(), s.db)
	require.NoError(t, err)
	assert.Equal(t, want, stock-initialStock, "runs of the job")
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
