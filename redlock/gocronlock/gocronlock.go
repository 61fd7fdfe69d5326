// Package gocronlock runs each job of several gocron schedulers on one of them.
package gocronlock

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/go-co-op/gocron/v2"

	"github.com/quorumlock/quorumlock/redlock"
)

// NewLocker returns a locker for [gocron.WithDistributedLocker] and [gocron.WithDistributedJobLocker]. Each run of a job starts on one
// scheduler, even if the job takes less time than the clocks of the schedulers differ.
//
// every is the shortest time between two runs of a job. The clocks of the schedulers may differ by a quarter of it, and by 15 s at most.
// Delays of a scheduler count as a part of this difference. NewLocker panics if every is below 16 ms, because no job could run.
//
// The lock has the name of the job, so set it with [gocron.WithName]. If a scheduler dies, the lock of its job is free within five eighths
// of every, and within 38 s at most. gocron cannot end a job whose lock was lost. So a job whose scheduler was paused may run beside the
// next one.
//
// A job with a steady interval stays on one scheduler, which keeps a second lock with ":turn" after the name. So a [gocron.DurationJob] runs
// once per interval, even if the schedulers have started at different times. If its interval is not every, a scheduler learns it from its
// first ticks, and may run the job at two of them too. To avoid that, give the job its own locker with [gocron.WithDistributedJobLocker].
// A job with random intervals needs [StartElector].
//
// A job without a name has that of its function. Such jobs of one function share a lock: if they start together, one scheduler runs all of
// them. So give each scheduler its own locker.
//
// The options apply to each lock. For example, redlock.WithAutoExtend(time.Hour) lets the next run start beside one that hangs.
// The client reports a lock that would skip every run, see [redlock.WithStuckAfter].
func NewLocker(locks *redlock.Client, every time.Duration, opts ...redlock.Option) gocron.Locker {
	// A scheduler that is late by a quarter must not start the job again: 1/4 + the wait < the hold. One that is early by a quarter must be
	// able to start the next run: 3/4 + the wait > the hold.
	eighth := min(every, time.Minute) / 8
	if 5*eighth < redlock.MinTTL {
		panic(fmt.Sprintf("gocronlock: a job cannot run every %v; is a unit missing, as in 60*time.Second?", every))
	}
	return &locker{
		locks: locks, opts: slices.Clone(opts), every: every, eighth: eighth, created: time.Now(),
		joinable: map[string]*sharedLock{}, turns: map[string]*turn{},
	}
}

type locker struct {
	locks         *redlock.Client
	opts          []redlock.Option
	every, eighth time.Duration
	created       time.Time

	mu       sync.Mutex
	joinable map[string]*sharedLock
	turns    map[string]*turn
}

func (l *locker) Lock(ctx context.Context, job string) (gocron.Lock, error) {
	if functionName.MatchString(job) {
		return l.lockShared(ctx, job)
	}
	return l.lock(ctx, job)
}

func (l *locker) lock(ctx context.Context, job string) (gocron.Lock, error) {
	if err := l.takeTurn(ctx, job); err != nil {
		return nil, err
	}
	held, err := l.locks.Acquire(ctx, job, slices.Concat([]redlock.Option{
		redlock.WithTTL(5 * l.eighth),
		redlock.WithMinHold(5 * l.eighth),
		redlock.WithMasterTimeout(l.eighth), // so that a busy machine does not miss a run
		redlock.WithMaxWait(l.eighth),       // so that a short outage does not either
		redlock.WithAutoExtend(redlock.NoLimit),
	}, l.opts, []redlock.Option{redlock.WithExclusive()})...)
	if err != nil {
		logFault(ctx, err)
		return nil, err
	}
	return lock{held}, nil
}

// logFault logs a fault of the masters, or a wrong option or name. gocron takes each error for the lock of another scheduler, and says nothing.
func logFault(ctx context.Context, err error) {
	ending := ctx.Err() != nil || errors.Is(err, redlock.ErrClosed)
	if err != nil && !ending && !errors.Is(err, redlock.ErrHeld) {
		slog.Error("gocronlock: a job cannot run", "error", err)
	}
}

type lock struct{ *redlock.Lock }

func (l lock) Unlock(ctx context.Context) error { return l.Release(ctx) }
