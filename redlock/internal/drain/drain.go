// Package drain lets scheduled jobs finish their runs during a shutdown.
//
// A shutdown begins when a job's context is done, or its client is closed. From then on, the job starts no
// run. The time for which a run may continue is its drain.
package drain

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/checked"
)

// A Group holds the jobs of one client. The zero value is empty. It is safe for concurrent use.
type Group struct {
	// mu guards the fields below.
	mu checked.Mutex

	jobs map[*Job]bool

	// latest holds the last job that has joined with each key, and was no twin.
	latest map[string]*Job

	// closed is the argument to Close, or nil.
	closed error
}

// A Job holds the two contexts of one member of a group. Both have the values of the caller's context.
type Job struct {
	// Starting is done when the shutdown begins.
	Starting context.Context

	// Running is done when the drain is over, with the cause of the shutdown.
	Running context.Context

	// Leave must be called once the job has stopped.
	Leave func()

	// IsTwin is true if the group had another job with the same key, whose shutdown had not begun.
	IsTwin bool

	shutDown context.CancelCauseFunc
}

// Join adds a job whose drain has the given length on c. If strict is true, the job drains only for Close, and
// its runs end together with ctx.
func (g *Group) Join(ctx context.Context, key string, c clock.Clock, length time.Duration, strict bool) *Job {
	j := new(Job)
	j.Starting, j.shutDown = context.WithCancelCause(ctx)
	if !strict {
		ctx = context.WithoutCancel(ctx)
	}
	var abort context.CancelCauseFunc
	j.Running, abort = context.WithCancelCause(ctx)
	stopWatching := context.AfterFunc(j.Starting, func() {
		c.Sleep(j.Running, length)
		abort(context.Cause(j.Starting))
	})
	j.Leave = func() {
		stopWatching()
		j.shutDown(nil)
		abort(nil)
		g.mu.Lock()
		defer g.mu.Unlock()
		delete(g.jobs, j)
		if g.latest[key] == j {
			delete(g.latest, key)
		}
	}

	g.mu.Lock()
	if g.jobs == nil {
		g.jobs, g.latest = map[*Job]bool{}, map[string]*Job{}
	}
	earlier := g.latest[key]
	if j.IsTwin = earlier != nil && earlier.Starting.Err() == nil; !j.IsTwin {
		g.latest[key] = j
	}
	g.jobs[j] = true
	closed := g.closed
	g.mu.Unlock()
	if closed != nil {
		j.shutDown(closed)
	}
	return j
}

// Close begins the shutdown of all present and future jobs, with the given cause. It returns once each job has
// stopped, or its drain is over.
func (g *Group) Close(cause error) {
	g.mu.Lock()
	g.closed = cause
	jobs := slices.Collect(maps.Keys(g.jobs))
	g.mu.Unlock()
	for _, j := range jobs {
		j.shutDown(cause)
	}
	for _, j := range jobs {
		<-j.Running.Done()
	}
}
