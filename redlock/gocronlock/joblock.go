package gocronlock

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"

	"github.com/go-co-op/gocron/v2"

	"github.com/quorumlock/quorumlock/redlock"
)

// JobLock returns the lock under which a job runs. ctx is the context that gocron passes to a task whose
// first parameter is a context.Context. The lock's method Bind returns the context for the work, and
// for the guards of package fence. The locker releases the lock, so the job must not.
//
// Each run gets its own lock, even beside an earlier run that hangs. Call JobLock on the goroutine of the
// task, and pass the lock on. gocron gives the same context to all runs of a job, so on another goroutine
// JobLock returns redlock.ErrInvalid while two runs are going on.
//
// The error also matches redlock.ErrInvalid if no job with this context runs under a locker from [NewLocker].
// A job under an [Elector] has no lock of its own, and can take one with [redlock.Client.Do].
func JobLock(ctx context.Context) (*redlock.Lock, error) {
	caller := goroutineID()
	running.Lock()
	defer running.Unlock()
	runs := running.runs[ctx.Done()]
	if ctx.Done() == nil || len(runs) == 0 {
		return nil, fmt.Errorf("gocronlock: %w: no job with this context runs under a locker; pass the context that gocron gives to the task", redlock.ErrInvalid)
	}
	for _, r := range runs {
		if r.goroutine == caller || len(runs) == 1 {
			return r.held, nil
		}
	}
	// A guess could give the token of a later run to a run that has lost its lock.
	return nil, fmt.Errorf("gocronlock: %w: %d runs of the job %q are going on; call JobLock on the goroutine of the task",
		redlock.ErrInvalid, len(runs), runs[0].held.Name())
}

// goroutineID returns the number of the calling goroutine, from the first line of its stack trace. gocron
// calls Lock and the task on one goroutine, and nothing else tells the runs of a job apart.
func goroutineID() string {
	trace := make([]byte, 64)
	return strings.Fields(string(trace[:runtime.Stack(trace, false)]))[1] // "goroutine 18 [running]:"
}

// running has the runs of each job. A locker cannot add a value to the context of a job,
// but it gets the same context as the task. So the context's Done channel identifies the job.
var running = struct {
	sync.Mutex
	runs map[<-chan struct{}][]*run
}{runs: map[<-chan struct{}][]*run{}}

// A run is known to JobLock until its Unlock.
type run struct {
	gocron.Lock
	job       <-chan struct{}
	goroutine string
	held      *redlock.Lock
}

func startRun(ctx context.Context, l gocron.Lock, held *redlock.Lock) *run {
	r := &run{l, ctx.Done(), goroutineID(), held}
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
