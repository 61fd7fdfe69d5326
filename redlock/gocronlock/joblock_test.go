package gocronlock_test

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/go-co-op/gocron/v2"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
	"github.com/quorumlock/quorumlock/redlock/gocronlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

const (
	jobInterval    = time.Minute
	jobExtendLimit = 2 * jobInterval // for how long the lock of a run is extended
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

func TestJobLockGivesAGuardTheHolderOfEachRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		holders := make(chan string, 2)
		startJob(t, redlocktest.New(t), func(ctx context.Context) {
			l, err := gocronlock.JobLock(ctx)
			if !assert.NoError(t, err) {
				return
			}
			ctx, cancel := l.Bind(ctx)
			defer cancel()
			holders <- fence.HolderFrom(ctx, l.Token())
		})

		first, second := <-holders, <-holders

		assert.NotEmpty(t, first)
		assert.NotEmpty(t, second)
		assert.NotEqual(t, first, second)
	})
}

// gocron gives all runs of a job the same context, so JobLock tells overlapping runs apart by their
// goroutines. It answers any other goroutine, such as the test's, only while a single run is active.
func TestJobLockGivesEachRunItsOwnLockWhileAnotherHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		job := &hangingJob{t: t, hung: make(chan *hungRun)}
		startJob(t, redlocktest.New(t), job.run)

		first := job.hangNextRun()
		time.Sleep(jobExtendLimit + jobInterval/2)
		assert.Equal(t, 5, runsDuring(5*jobInterval, &job.finished), "runs beside the hung one")

		second := job.hangNextRun()
		_, err := gocronlock.JobLock(second.ctx)
		assert.ErrorIs(t, err, redlock.ErrInvalid, "with two active runs")

		first.finish()
		assert.Equal(t, first.tokenBefore, first.tokenAfter, "the run that hung must get its own lock again")
		_, err = gocronlock.JobLock(second.ctx)
		assert.NoError(t, err, "with one active run")

		second.finish()
		time.Sleep(5 * jobInterval) // the later runs check their locks too
	})
}

// All runs of the first scheduler hang, so it must give the job up. The second scheduler must then run
// the job every minute, no matter how many seconds after the first one its runs are due.
func TestLockerHandsAJobThatHangsToAnotherScheduler(t *testing.T) {
	// The first scheduler gives up when it starts a run beside a hung one. So two runs block the job, each until
	// its lock expires and the next run is due.
	const takeover = 2 * (jobExtendLimit + jobInterval)

	for _, seconds := range []int{0, 1, 20, 30, 50, 59} {
		offset := time.Duration(seconds) * time.Second
		t.Run(offset.String(), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				locks := redlocktest.New(t)
				startJob(t, locks, func(ctx context.Context) { <-ctx.Done() })
				time.Sleep(jobInterval + offset)

				var validRuns atomic.Int64
				startJob(t, locks, func(ctx context.Context) {
					if l, err := gocronlock.JobLock(ctx); err == nil && l.Err() == nil {
						validRuns.Add(1)
					}
				})
				time.Sleep(takeover + jobInterval/2)

				assert.Equal(t, 5, runsDuring(5*jobInterval, &validRuns), "runs of the second scheduler")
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

// startJob starts a scheduler that runs task once per jobInterval.
func startJob(t *testing.T, locks *redlocktest.Locks, task func(context.Context)) {
	t.Helper()
	locker := gocronlock.NewLocker(locks.NewClient(), jobInterval, redlock.WithAutoExtend(jobExtendLimit))
	s, err := gocron.NewScheduler(gocron.WithDistributedLocker(locker))
	require.NoError(t, err)
	t.Cleanup(func() { s.Shutdown() })

	_, err = s.NewJob(gocron.DurationJob(jobInterval), gocron.NewTask(task), gocron.WithName("report"))
	require.NoError(t, err)
	s.Start()
}

// A hangingJob is a job whose runs return at once, unless the test makes one hang.
type hangingJob struct {
	t        *testing.T
	hung     chan *hungRun
	finished atomic.Int64
}

// hangNextRun waits for the next run, which then hangs until the test finishes it.
func (j *hangingJob) hangNextRun() *hungRun { return <-j.hung }

// run is the job's task. It checks that it starts with a valid lock.
func (j *hangingJob) run(ctx context.Context) {
	l, err := gocronlock.JobLock(ctx)
	if !assert.NoError(j.t, err) {
		return
	}
	assert.NoError(j.t, l.Err(), "each run must start with a valid lock")

	r := &hungRun{ctx: ctx, tokenBefore: l.Token(), resume: make(chan struct{})}
	select {
	case j.hung <- r: // the test is waiting in hangNextRun
		<-r.resume
		if again, err := gocronlock.JobLock(ctx); assert.NoError(j.t, err) {
			r.tokenAfter = again.Token()
		}
	default:
	}
	j.finished.Add(1)
}

// A hungRun is a run of a hangingJob that waits for the test.
type hungRun struct {
	ctx         context.Context
	tokenBefore redlock.Token // from JobLock, before the run hung
	tokenAfter  redlock.Token // from JobLock, after the run has resumed
	resume      chan struct{}
}

// finish resumes the run, and waits until it has returned.
func (r *hungRun) finish() {
	close(r.resume)
	synctest.Sleep(time.Second)
}
