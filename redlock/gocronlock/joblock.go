package gocronlock

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/go-co-op/gocron/v2"

	"github.com/quorumlock/quorumlock/internal/introspect"
	"github.com/quorumlock/quorumlock/redlock"
)

// JobLock returns the lock under which a job is running. ctx must be the context that gocron passes
// to a task whose first parameter is a context.Context. Use [redlock.Lock.Bind] to obtain a context
// for the work and for the guards in package fence. The job must not release the lock; the locker
// does that.
//
// Each run has its own lock, even if it overlaps an earlier run that has hung. Call JobLock on the
// task's goroutine and pass the lock along from there. gocron uses the same context for all runs of
// a job, so while two runs overlap, a call from any other goroutine fails with
// [redlock.ErrInvalid].
//
// The error also matches redlock.ErrInvalid if no job with this context is running under a locker
// from [NewLocker]. A job under an [Elector] has no lock of its own, but can acquire one with
// [redlock.Client.Do].
func JobLock(ctx context.Context) (*redlock.Lock, error) {
	caller := introspect.GoroutineID()
	running.Lock()
	defer running.Unlock()
	runs := running.runs[ctx.Done()]
	if ctx.Done() == nil || len(runs) == 0 {
		return nil, fmt.Errorf("gocronlock: %w: the context is not from a job running under a locker; pass the context that gocron gives to the task",
			redlock.ErrInvalid)
	}
	for _, r := range runs {
		if r.goroutine == caller || len(runs) == 1 {
			return r.held, nil
		}
	}
	// Guessing could hand a later run's token to a run that has lost its lock.
	return nil, fmt.Errorf("gocronlock: %w: %d runs of the job %q are in progress; call JobLock on the task's goroutine",
		redlock.ErrInvalid, len(runs), runs[0].held.Name())
}

// running tracks the active runs of each job. A locker cannot add values to a job's context, but it
// receives the same context as the task, so jobs are keyed by their context's Done channel.
var running = struct {
	sync.Mutex
	runs map[<-chan struct{}][]*run
}{runs: map[<-chan struct{}][]*run{}}

// A run is a single execution of a job. It is visible to JobLock until it is unlocked.
type run struct {
	gocron.Lock
	job       <-chan struct{}
	goroutine int // gocron calls Lock and the task on one goroutine, and nothing else tells runs apart
	held      *redlock.Lock
}

// startRun registers a run on the calling goroutine.
func startRun(ctx context.Context, l gocron.Lock, held *redlock.Lock) *run {
	r := &run{l, ctx.Done(), introspect.GoroutineID(), held}
	running.Lock()
	defer running.Unlock()
	running.runs[r.job] = append(running.runs[r.job], r)
	return r
}

func (r *run) Unlock(ctx context.Context) error {
	running.Lock()
	running.runs[r.job] = slices.DeleteFunc(running.runs[r.job], func(other *run) bool { return other == r })
	if len(running.runs[r.job]) == 0 {
		delete(running.runs, r.job)
	}
	running.Unlock()
	return r.Lock.Unlock(ctx)
}
