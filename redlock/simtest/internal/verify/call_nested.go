package verify

import (
	"context"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/simtest/internal/plan"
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

// doWithNestedSet runs a job that starts a goroutine, which acquires the job's lock again together
// with a second lock. The goroutine may outlive the job, and then holds the last handle of the
// job's lock.
func (r *run) doWithNestedSet(c *call) {
	p, name := c.process, c.names[0]
	nestedDone := make(chan struct{})
	runNested := func(ctx context.Context) {
		defer close(nestedDone)
		options := append(r.callerOptions(c), redlock.WithReentrant(), redlock.WithMinHold(0))
		set, err := p.AcquireAll(ctx, []string{name, plan.SecondName(name)}, options...)
		if err != nil {
			return
		}
		<-ctx.Done()
		set.Release(r.ctx)
	}

	ran := false
	r.recorder.begin(c)
	err := p.Do(r.ctx, name, func(ctx context.Context, l *redlock.Lock) error {
		ran = true
		grants := r.recorder.finish(c, nil, l)
		go runNested(ctx)
		r.work(c, r.handleOf(l, grants))
		return nil
	}, r.options(c)...)

	if ran {
		<-nestedDone
	}
	r.afterRelease(c, ran, err)
}
