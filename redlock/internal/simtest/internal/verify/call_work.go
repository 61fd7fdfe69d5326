package verify

import (
	"context"
	"sync"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/plan"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/world"
)

// This file plays a caller that holds its locks: it works, extends and reenters them as the plan says,
// and then gives them up. It reports each step to the recorder, which checks it.
//
// use(r, p.Do)(...) is a call of p.Do that counts toward the coverage of the API.

// lockHandle is the common part of a *redlock.Lock and a *redlock.Locks.
type lockHandle struct {
	ctx             context.Context
	extend, release func(context.Context) error
	grants          []*grant
}

// handleOf returns the handle of a single lock.
func (r *run) handleOf(l *redlock.Lock, grants []*grant) lockHandle {
	r.coverage.countUse(l.Extend, l.Release)
	return lockHandle{ctx: l.Context(), extend: l.Extend, release: l.Release, grants: grants}
}

// workAndRelease works, and then gives up the locks according to c.End.
func (r *run) workAndRelease(c *call, h lockHandle) {
	r.work(c, h)
	if c.End == plan.Abandons {
		return
	}
	if c.process.closed() && r.Percent(50) { // not every application releases its locks after Close
		return
	}

	parent, deadline := c.process.callContext(), c.Deadline
	if c.End == plan.ReleasesSoon {
		// The deadline passes long before the farthest master can reply.
		parent, deadline = h.ctx, c.process.LongestTrip()/4+time.Microsecond
	}
	ctx, cancel := withDeadline(parent, deadline)
	defer cancel()

	request := r.recorder.beginRelease(h.grants)
	err := h.release(ctx)
	r.recorder.finishRelease(c, request, deadline, err)
}

// work holds locks until c.Hold has passed, one of them is lost, or the client is closed.
func (r *run) work(c *call, h lockHandle) {
	worker := use(r, redlock.WithoutLocks)(h.ctx) // must still be canceled when a lock is lost
	working, cancel := context.WithTimeout(worker, c.Hold)
	defer cancel()
	stop := context.AfterFunc(c.process.running, cancel)
	defer stop()

	if c.Reenters && c.Many == 0 {
		r.reenter(c, h.grants[0])
	}
	if c.Extends {
		r.keepExtending(working, c, h)
	}
	<-working.Done()

	if !c.Extends { // a call of Extend may have outlasted the context
		r.recorder.checkWorkContext(c, h)
	}
	if h.ctx.Err() != nil {
		world.Sleep(c.process.running, c.Linger)
	}

	if c.End == plan.CancelsHold {
		for _, g := range h.grants {
			use(r, g.CancelMinHold)()
		}
	}
	r.recorder.stopWork(h.grants)
}

// keepExtending calls Extend every third of the TTL until ctx is done. Like the automatic
// extension, it retries sooner after a failure.
func (r *run) keepExtending(ctx context.Context, c *call, h lockHandle) {
	pause := c.ttl / 3
	for world.Sleep(ctx, pause) {
		pause = c.ttl / 3
		if err := r.extend(c, h); err != nil {
			pause = min(c.timeout, c.ttl/8)
		}
	}
}

// extend calls Extend.
func (r *run) extend(c *call, h lockHandle) error {
	ctx, cancel := withDeadline(c.process.callContext(), c.Deadline)
	defer cancel()

	var concurrent sync.WaitGroup
	defer concurrent.Wait()
	if c.Traced && c.Many == 0 { // these callers also cover two concurrent extensions
		concurrent.Go(func() { h.extend(ctx) })
	}

	request := r.recorder.beginExtend(h.grants)
	err := h.extend(ctx)
	r.recorder.finishExtend(c, h.grants, request, err)
	return err
}

// reenter acquires a held lock again, and checks that the token stays the same.
func (r *run) reenter(c *call, g *grant) {
	inner, err := c.process.TryAcquire(g.Context(), g.Name(), r.callerOptions(c)...)
	if err == nil {
		r.check(tokensDiffer, inner.Token() == g.Token(), g.Name(),
			"%v enters its lock again, and has token %d", g, inner.Token())
		inner.Release(r.ctx)
	}
}
