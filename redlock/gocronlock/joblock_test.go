package gocronlock_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-co-op/gocron/v2"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/gocronlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

func TestJobLockReturnsTheLockOfItsOwnJob(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locker := gocronlock.NewLocker(redlocktest.New(t).Client, time.Minute)
		for _, name := range []string{"report", "cleanup", "main.unnamed"} {
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			_, err := gocronlock.JobLock(ctx)
			require.ErrorIs(t, err, redlock.ErrInvalid, "before the job has a lock")

			run, err := locker.Lock(ctx, name)
			require.NoError(t, err)
			defer run.Unlock(ctx)
			l, err := gocronlock.JobLock(ctx)
			require.NoError(t, err)
			assert.Equal(t, name, l.Name())
		}

		// "main.unnamed" looks like the name that gocron gives to an unnamed job. The locker keeps such a lock
		// open to other jobs for a while, so let its timer finish.
		time.Sleep(time.Minute)
	})
}

// startJob starts a scheduler that runs task every minute. A run's lock is extended for at most two
// minutes.
func startJob(t *testing.T, locks *redlocktest.Locks, task func(context.Context)) {
	locker := gocronlock.NewLocker(locks.NewClient(), time.Minute, redlock.WithAutoExtend(2*time.Minute))
	s, err := gocron.NewScheduler(gocron.WithDistributedLocker(locker))
	require.NoError(t, err)
	t.Cleanup(func() { s.Shutdown() })

	_, err = s.NewJob(gocron.DurationJob(time.Minute), gocron.NewTask(task), gocron.WithName("report"))
	require.NoError(t, err)
	s.Start()
}

// gocron gives all runs of a job the same context, so JobLock tells overlapping runs apart by their
// goroutines. The first run hangs and loses its lock, later runs go on beside it, and the ninth wakes it.
func TestJobLockGivesEachRunItsOwnLockWhileAnotherHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const hangingRun, wakingRun = 1, 9 // the ninth run comes after the five that are counted below
		wakeUp := make(chan struct{})
		hungRunChecked := make(chan struct{})

		hangThenCheckOwnLock := func(ctx context.Context, ownToken redlock.Token) {
			<-wakeUp
			l, err := gocronlock.JobLock(ctx)
			if assert.NoError(t, err) {
				assert.Equal(t, ownToken, l.Token(), "the run that hung must get its own lock again")
			}
			close(hungRunChecked)
		}
		wakeAndCheckOtherGoroutines := func(ctx context.Context) {
			assert.ErrorIs(t, jobLockOnOtherGoroutine(ctx), redlock.ErrInvalid, "with two active runs")
			close(wakeUp)
			<-hungRunChecked
			time.Sleep(time.Second) // lets the hung run return
			assert.NoError(t, jobLockOnOtherGoroutine(ctx), "with one active run")
		}

		var runs atomic.Int64
		worked := make(chan time.Time, 100)
		startJob(t, redlocktest.New(t), func(ctx context.Context) {
			l, err := gocronlock.JobLock(ctx)
			if !assert.NoError(t, err) {
				return
			}
			assert.NoError(t, l.Err(), "each run must start with a valid lock")

			switch runs.Add(1) {
			case hangingRun:
				hangThenCheckOwnLock(ctx, l.Token())
			case wakingRun:
				wakeAndCheckOtherGoroutines(ctx)
			}
			worked <- time.Now()
		})

		// The first run starts at minute 1, and its lock is extended until minute 3.
		time.Sleep(3*time.Minute + 30*time.Second)
		assert.Equal(t, 5, runsDuring(5*time.Minute, worked), "one run per minute beside the hung one")

		time.Sleep(5 * time.Minute) // past wakingRun
		<-hungRunChecked
	})
}

// jobLockOnOtherGoroutine calls JobLock on a new goroutine, and returns its error.
func jobLockOnOtherGoroutine(ctx context.Context) (err error) {
	var other sync.WaitGroup
	other.Go(func() { _, err = gocronlock.JobLock(ctx) })
	other.Wait()
	return err
}

// All runs of the first scheduler hang, so it must give the job up. The second scheduler must then run
// the job every minute, no matter how many seconds after the first one its runs are due.
func TestLockerHandsAJobThatHangsToAnotherScheduler(t *testing.T) {
	for _, seconds := range []int{0, 1, 20, 30, 50, 59} {
		offset := time.Duration(seconds) * time.Second
		t.Run(offset.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				locks, worked := redlocktest.New(t), make(chan time.Time, 100)
				startJob(t, locks, func(ctx context.Context) { <-ctx.Done() })
				time.Sleep(time.Minute + offset)

				startJob(t, locks, func(ctx context.Context) {
					if l, err := gocronlock.JobLock(ctx); err == nil && l.Err() == nil {
						worked <- time.Now()
					}
				})
				time.Sleep(6*time.Minute + 30*time.Second) // time for the second scheduler to take over

				assert.Equal(t, 5, runsDuring(5*time.Minute, worked), "runs of the second scheduler")
			})
		})
	}
}

// With a later run's token, a run that has lost its lock would pass a guard. Both runs start on the
// test's goroutine, so JobLock cannot tell which one is asking.
func TestJobLockNeverReturnsTheLockOfALaterRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, locks := t.Context(), redlocktest.New(t)
		locker := gocronlock.NewLocker(locks.Client, time.Minute)
		first, err := locker.Lock(ctx, "report")
		require.NoError(t, err)
		locks.Expire("report")
		second, err := locker.Lock(ctx, "report")
		require.NoError(t, err)

		// Until the first run unlocks, JobLock returns its expired lock.
		l, err := gocronlock.JobLock(ctx)
		require.NoError(t, err)
		require.ErrorIs(t, l.Err(), redlock.ErrExpired)

		// Only then does it return the second run's lock.
		require.ErrorIs(t, first.Unlock(ctx), redlock.ErrLost)
		l, err = gocronlock.JobLock(ctx)
		require.NoError(t, err)
		require.NoError(t, l.Err())

		require.NoError(t, second.Unlock(ctx))
		_, err = gocronlock.JobLock(ctx)
		require.ErrorIs(t, err, redlock.ErrInvalid)
	})
}
