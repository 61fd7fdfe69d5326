package verify

import (
	"context"
	"sync"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/plan"
)

// This file plays a job with a nested set: under its lock, the job calls AcquireAll for that same lock
// and a second one. The set reenters the job's lock, so two handles share one grant, and either of
// them may be the last to release it.
//
// The nesting must not change what holds for the job's lock:
//   - It keeps other clients out while the job works, and until its minimum hold has passed, even
//     though the set asks for no hold.
//   - Once both handles have released it, its keys are deleted, or expire with the hold.
//
// So only the job's call is recorded, and the usual checkers apply to it. The set's own result is not
// checked, because the end of the job may cancel the set at any point.

// doWithNestedSet runs a job with Do, which holds a nested set in another goroutine. That goroutine
// may outlive the job, and then has the last handle of the job's lock.
func (r *run) doWithNestedSet(c *call) {
	var nested sync.WaitGroup
	ran := false
	r.recorder.begin(c)
	err := c.process.Do(r.ctx, c.names[0], func(ctx context.Context, l *redlock.Lock) error {
		ran = true
		grants := r.recorder.finish(c, nil, l)
		nested.Go(func() { r.holdNestedSet(ctx, c) })
		r.work(c, r.handleOf(l, grants))
		return nil
	}, r.options(c)...)

	nested.Wait()
	r.afterRelease(c, ran, err)
}

// holdNestedSet acquires a job's lock again together with a second lock, and holds both until the
// job's context is done.
func (r *run) holdNestedSet(job context.Context, c *call) {
	names := []string{c.names[0], plan.SecondLockOf(c.names[0])}
	options := append(r.callerOptions(c), redlock.WithReentrant(), redlock.WithMinHold(0))
	set, err := c.process.AcquireAll(job, names, options...)
	if err != nil {
		return // usually the job has ended while the set was waiting for the second lock
	}

	<-job.Done()
	set.Release(r.ctx)
}
