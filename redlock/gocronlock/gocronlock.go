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

// NewLocker returns a locker for [gocron.WithDistributedLocker] and
// [gocron.WithDistributedJobLocker]. Each run of a job normally starts on only one scheduler, even
// if the job is shorter than the clock skew between schedulers. A long pause or data loss can still
// repeat a run; see the package documentation.
//
// gocron does not tell a locker when a run was due, so in the following cases a job may run too
// often or miss runs. Use [StartElector] for these instead:
//   - A [gocron.DurationRandomJob] runs too often, because each scheduler picks its own random
//     times.
//   - A job that uses [gocron.WithLimitedRuns] or starts immediately runs too often, because each
//     scheduler counts its own runs and performs its own first run.
//   - With [gocron.WithLimitConcurrentJobs], a run may be queued for longer than the job's
//     interval, or behind a job that does not use this locker. The delayed scheduler may then
//     repeat a run that another has already finished.
//   - With that limit and [gocron.LimitModeReschedule], a run may be missed when more jobs are due
//     than the limit allows: one scheduler drops the run while the locker keeps the others from
//     starting it.
//   - With that limit, unnamed jobs that have the same function may miss runs, because they share a
//     lock.
//
// The every argument is the shortest interval between two runs of a job. The schedulers' clocks may
// differ by a quarter of that interval, up to a maximum of 15 s; scheduler pauses count toward this
// allowance. NewLocker panics if every is less than 16 ms, because no job could run.
//
// The lock is named after the job, so name the job with [gocron.WithName]. If a scheduler dies, its
// job's lock becomes free within five eighths of every or 38 s, whichever is less. gocron cannot
// stop a job that has lost its lock, so a run on a paused scheduler may overlap the next one. To
// protect its data, get its lock from [JobLock] and pass that lock's context to a guard from
// package fence.
//
// A job with a regular interval sticks to one scheduler, which holds a second lock named after the
// job with the suffix ":turn", so no other job or lock may have that name. A [gocron.DurationJob]
// thus runs once per interval even if the schedulers started at different times. If the job's
// interval differs from every, each scheduler learns it from its first few ticks, and may also run
// the job on two of them. To avoid this, give the job its own locker with
// [gocron.WithDistributedJobLocker]. The same applies with [gocron.WithIntervalFromCompletion] and
// to runs that wait in gocron's queue.
//
// Until a scheduler has had a tick of a job, the locker cannot tell RunNow from the first tick after
// a late Start. Once the locker is older than every, it therefore skips such a call if another
// scheduler has the job and may have started it within twice that time.
//
// A job that finishes just before another is due can cancel that job's minimum hold, which lets its
// run repeat, so give each job its own locker, or use StartElector under WithLimitConcurrentJobs.
//
// An unnamed job takes the name of its function, so unnamed jobs with the same function share a
// lock: if they start together, one scheduler runs them all. For this reason, give each scheduler
// its own locker.
//
// The options apply to every lock. For example, redlock.WithAutoExtend(time.Hour) allows the next
// run to start alongside a hung one, after which another scheduler takes over the job. The ":turn"
// lock keeps its own timings, however. The locker does not wait for another scheduler's run, even
// with [redlock.WithMaxWait]. The client reports a stuck lock that would cause every run to be
// skipped; see [redlock.WithStuckAfter].
func NewLocker(locks *redlock.Client, every time.Duration, opts ...redlock.Option) gocron.Locker {
	// The minimum hold is 5/8 of the interval. A scheduler that is a quarter interval late must not
	// repeat the run, so 1/4 + wait < hold. One that is a quarter interval early must be able to
	// start the next run, so hold < 3/4.
	eighth := min(every, time.Minute) / 8
	if 5*eighth < redlock.MinTTL {
		panic(fmt.Sprintf("gocronlock: a job cannot run every %v; is a unit missing, as in 60*time.Second?", every))
	}
	return &locker{
		locks:    locks,
		opts:     slices.Clone(opts),
		every:    every,
		eighth:   eighth,
		created:  time.Now(),
		queue:    queue{handover: min(eighth/4, maxHandover)},
		joinable: map[string]*sharedLock{},
		turns:    map[string]*turn{},
	}
}

// locker implements gocron.Locker. Its timings are expressed in units of eighth, which is one
// eighth of every or of a minute, whichever is shorter.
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

// Lock acquires the lock for one run of job and makes it available to JobLock.
func (l *locker) Lock(ctx context.Context, job string) (gocron.Lock, error) {
	if err := l.checkName(job); err != nil {
		logFault(ctx, err)
		return nil, err
	}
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

// lock acquires the job's lock, first taking its turn if necessary. It does not wait for another
// scheduler's run, because gocron may have no other runner for the remaining jobs. It waits for the
// job's lock, for at most l.eighth, only during an outage or if this scheduler's previous run still
// holds it.
func (l *locker) lock(ctx context.Context, job string, due time.Time) (jobLock, error) {
	t, delay := l.turnOf(ctx, job), time.Since(due)
	if needsTurn, lateFirst := t.recordTick(due); needsTurn || lateFirst && t.mayHaveRunRecently(ctx) {
		if err := t.await(ctx, due); err != nil {
			return nil, err
		}
	}
	hold := 5 * l.eighth
	if t.isHeld() {
		// Deduct the time spent in gocron's queue, or the hold would lock out the next run.
		hold = max(0, hold-delay).Truncate(time.Millisecond)
	}
	// The caller's options cannot override the maximum wait, since a longer wait could outlast
	// another scheduler's minimum hold for the same run.
	opts := slices.Concat([]redlock.Option{
		redlock.WithTTL(5 * l.eighth),
		redlock.WithMinHold(hold),
		redlock.WithMasterTimeout(l.eighth), // so that a busy machine does not miss a run
		redlock.WithAutoExtend(redlock.NoLimit),
	}, l.opts, []redlock.Option{redlock.WithMaxWait(l.eighth), redlock.WithExclusive()})
	running := t.isRunning()
	held, err := l.locks.TryAcquire(ctx, job, opts...)
	if isOutage(err) || running && errors.Is(err, redlock.ErrHeld) {
		// The outage may be brief, or this scheduler's previous run may be about to finish.
		held, err = l.locks.Acquire(ctx, job, opts...)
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
		// Take the turn, so that a scheduler that still has this run queued does not repeat it.
		t.take(ctx, l.locks.TryAcquire, l.eighth/2)
	}
	return lock{held, t}, nil
}

// reportIfStuck waits on the job's lock if it is stuck, which prompts the client to report it.
// Otherwise the report would not come until the job's next tick.
func (l *locker) reportIfStuck(ctx context.Context, job string, opts []redlock.Option) {
	if !errors.As(l.locks.CheckStuck(ctx, job, opts...), new(*redlock.StuckError)) {
		return
	}
	if held, err := l.locks.Acquire(ctx, job, opts...); err == nil {
		held.CancelMinHold()
		held.Release(context.WithoutCancel(ctx))
	}
}

// isOutage reports whether an attempt failed because masters were down or slow.
func isOutage(err error) bool {
	return errors.Is(err, redlock.ErrNoQuorum) || errors.Is(err, redlock.ErrExpired)
}

// logFault logs errors caused by failing masters or by an invalid option or name. gocron assumes
// that any error means another scheduler holds the lock, and logs nothing.
func logFault(ctx context.Context, err error) {
	ending := ctx.Err() != nil || errors.Is(err, redlock.ErrClosed)
	if err != nil && !ending && !errors.Is(err, redlock.ErrHeld) {
		slog.Error("gocronlock: a job cannot run", "error", err)
	}
}

// A jobLock is either a lock or a *sharedLock.
type jobLock interface {
	gocron.Lock
	lease() *redlock.Lock
}

// A lock is the job's own lock (as opposed to its turn), held for a single run.
type lock struct {
	held *redlock.Lock
	turn *turn
}

func (l lock) lease() *redlock.Lock { return l.held }

func (l lock) Unlock(ctx context.Context) error {
	l.turn.recordEnd(l.held)
	return l.held.Release(ctx)
}
