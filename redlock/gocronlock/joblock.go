package gocronlock

import (
	"context"
	"fmt"
	"slices"
	"sync"

	"github.com/go-co-op/gocron/v2"

	"github.com/quorumlock/quorumlock/redlock"
)

// JobLock returns the lock under which a job runs. ctx is the context that gocron passes to a task whose
// first parameter is a context.Context. The lock's own context ends if the lock is lost, and carries the
// token for the guards of package fence. The locker releases the lock, so the job must not.
//
// gocron passes the same context to all runs of a job. So while a run that has lost its lock is still
// going on, later runs on that scheduler get the lost lock too. A run never gets the token of a later one.
//
// The error matches redlock.ErrInvalid if no job with this context runs under a locker from [NewLocker].
// A job under an [Elector] has no lock of its own, and can take one with [redlock.Client.Do].
func JobLock(ctx context.Context) (*redlock.Lock, error) {
	running.Lock()
	defer running.Unlock()
	if runs := running.runs[ctx.Done()]; ctx.Done() != nil && len(runs) > 0 {
		return runs[0].held, nil
	}
	return nil, fmt.Errorf("gocronlock: %w: no job with this context runs under a locker; pass the context that gocron gives to the task", redlock.ErrInvalid)
}

// running has the runs of each job, the oldest first. A locker cannot add a value to the context of a job,
// but it gets the same context as the task. So the context's Done channel identifies the job.
var running = struct {
	sync.Mutex
	runs map[<-chan struct{}][]*run
}{runs: map[<-chan struct{}][]*run{}}

// A run is known to JobLock until its Unlock.
type run struct {
	gocron.Lock
	job  <-chan struct{}
	held *redlock.Lock
}

func startRun(ctx context.Context, l gocron.Lock, held *redlock.Lock) *run {
	r := &run{l, ctx.Done(), held}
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
