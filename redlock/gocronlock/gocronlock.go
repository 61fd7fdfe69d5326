package gocronlock

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/go-co-op/gocron/v2"

	"github.com/quorumlock/quorumlock/redlock"
)

// NewLocker returns a locker for [gocron.WithDistributedLocker] and [gocron.WithDistributedJobLocker]. Each run of a job starts on one
// scheduler, even if the job takes less time than the clocks of the schedulers differ.
//
// gocron does not tell a locker when a run was due. So in these cases a job may run too often or lose runs, and needs [StartElector] instead:
//   - A [gocron.DurationRandomJob] runs too often, because each scheduler draws its own times.
//   - A job with [gocron.WithLimitedRuns], or one that starts immediately, runs too often, because each
//     scheduler counts its own runs and makes its own first run.
//   - With [gocron.WithLimitConcurrentJobs], a run may wait longer than the time between two runs, or may
//     wait behind a job that does not use this locker. A scheduler that is late may then repeat a run
//     that another scheduler has finished.
//   - With that limit and [gocron.LimitModeReschedule], more jobs may be due than the limit allows. A run
//     may then be lost, because one scheduler drops the run, while the locker does not let the other
//     schedulers start it.
//   - With that limit, jobs that have no name and the same function may lose runs, because they share
//     one lock.
//
// every is the shortest time between two runs of a job. The clocks of the schedulers may differ by a quarter of it, and by 15 s at most.
// Pauses of a scheduler count as a part of this difference. NewLocker panics if every is below 16 ms, because no job could run.
//
// The lock has the name of the job, so set it with [gocron.WithName]. If a scheduler dies, the lock of its job is free within five eighths
// of every, and within 38 s at most. gocron cannot end a job whose lock was lost. So a job whose scheduler was paused may run beside the
// next one. To protect its data, pass the context of [JobLock] to a guard of package fence.
//
// A job with a steady interval stays on one scheduler, which keeps a second lock with ":turn" after the name. So a [gocron.DurationJob] runs
// once per interval, even if the schedulers have started at different times. If its interval is not every, a scheduler learns it from its
// first ticks, and may run the job at two of them too. To avoid that, give the job its own locker with [gocron.WithDistributedJobLocker].
// The same holds with [gocron.WithIntervalFromCompletion], and for runs that wait in gocron's queue.
//
// A job without a name has that of its function. Such jobs of one function share a lock: if they start together, one scheduler runs all of
// them. So give each scheduler its own locker.
//
// The options apply to each lock. For example, redlock.WithAutoExtend(time.Hour) lets the next run start beside one that hangs,
// and another scheduler then takes over the job. The locker does not wait for the run of another scheduler, even with [redlock.WithMaxWait].
// The client reports a lock that would skip every run, see [redlock.WithStuckAfter].
func NewLocker(locks *redlock.Client, every time.Duration, opts ...redlock.Option) gocron.Locker {
	// A scheduler that is late by a quarter must not start the job again: 1/4 + the wait < the hold. One that is early by a quarter must be
	// able to start the next run: 3/4 > the hold.
	eighth := min(every, time.Minute) / 8
	if 5*eighth < redlock.MinTTL {
		panic(fmt.Sprintf("gocronlock: a job cannot run every %v; is a unit missing, as in 60*time.Second?", every))
	}
	return &locker{
		locks: locks, opts: slices.Clone(opts), every: every, eighth: eighth, created: time.Now(), queue: queue{handover: min(eighth/4, maxHandover)},
		joinable: map[string]*sharedLock{}, turns: map[string]*turn{},
	}
}

type locker struct {
	locks         *redlock.Client
	opts          []redlock.Option
	every, eighth time.Duration
	created       time.Time
	queue         queue

	mu       sync.Mutex
	joinable map[string]*sharedLock
	turns    map[string]*turn
}

func (l *locker) Lock(ctx context.Context, job string) (gocron.Lock, error) {
	acquire, due := l.lock, l.queue.earliestDue()
	if functionName.MatchString(job) {
		acquire = l.lockShared
	}
	held, err := acquire(ctx, strings.Clone(job), due)
	if err != nil {
		l.queue.leave(due)
		return nil, err
	}
	return startRun(ctx, queuedLock{held, &l.queue, due}, held.lease()), nil
}

// lock never waits for the run of another scheduler, because gocron may have no other runner for the remaining jobs.
func (l *locker) lock(ctx context.Context, job string, due time.Time) (jobLock, error) {
	t, delay := l.turnOf(ctx, job), time.Since(due)
	if needsTurn := t.recordTick(due); needsTurn {
		if err := t.await(ctx, due); err != nil {
			return nil, err
		}
	}
	hold := 5 * l.eighth
	if t.isHeld() {
		hold = max(0, hold-delay).Truncate(time.Millisecond) // or the hold of a run that has waited in gocron's queue would keep the next run out
	}
	opts := slices.Concat([]redlock.Option{
		redlock.WithTTL(5 * l.eighth),
		redlock.WithMinHold(hold),
		redlock.WithMasterTimeout(l.eighth), // so that a busy machine does not miss a run
		redlock.WithAutoExtend(redlock.NoLimit),
	}, l.opts, []redlock.Option{redlock.WithMaxWait(l.eighth), redlock.WithExclusive()}) // a longer wait could outlast the hold of this run elsewhere
	running := t.isRunning()
	held, err := l.locks.TryAcquire(ctx, job, opts...)
	if isOutage(err) || running && errors.Is(err, redlock.ErrHeld) {
		held, err = l.locks.Acquire(ctx, job, opts...) // a short outage, or the previous run of this scheduler, may be about to end
	}
	if errors.Is(err, redlock.ErrHeld) {
		t.firstRefusal.Do(func() { go l.reportIfStuck(ctx, job, opts) })
	}
	if err != nil {
		logFault(ctx, err)
		return nil, err
	}
	if previousHangs := t.recordStart(held); previousHangs {
		t.yield(ctx)
	} else {
		t.take(ctx, l.locks.TryAcquire, l.eighth/2) // so that a scheduler on which this run still waits does not repeat it
	}
	return lock{held, t}, nil
}

// reportIfStuck waits for a stuck lock, so that the client reports it. Without a wait, it would do so only at the job's next tick.
func (l *locker) reportIfStuck(ctx context.Context, job string, opts []redlock.Option) {
	if !errors.As(l.locks.CheckStuck(ctx, job, opts...), new(*redlock.StuckError)) {
		return
	}
	if held, err := l.locks.Acquire(ctx, job, opts...); err == nil {
		held.CancelMinHold()
		held.Release(context.WithoutCancel(ctx))
	}
}

// isOutage reports whether an attempt has failed because masters were down or slow.
func isOutage(err error) bool {
	return errors.Is(err, redlock.ErrNoQuorum) || errors.Is(err, redlock.ErrExpired)
}

// logFault logs a fault of the masters, or a wrong option or name. gocron takes each error for the lock of another scheduler, and says nothing.
func logFault(ctx context.Context, err error) {
	ending := ctx.Err() != nil || errors.Is(err, redlock.ErrClosed)
	if err != nil && !ending && !errors.Is(err, redlock.ErrHeld) {
		slog.Error("gocronlock: a job cannot run", "error", err)
	}
}

// A jobLock is a lock or a sharedLock.
type jobLock interface {
	gocron.Lock
	lease() *redlock.Lock
}

// A lock is the job's own lock, during one run.
type lock struct {
	held *redlock.Lock
	turn *turn
}

func (l lock) lease() *redlock.Lock { return l.held }

func (l lock) Unlock(ctx context.Context) error {
	l.turn.recordEnd(l.held)
	return l.held.Release(ctx)
}
