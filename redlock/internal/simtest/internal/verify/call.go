package verify

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/plan"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/world"
)

// This file plays the application: it makes the calls that a plan lists, and reports their start and
// their result to the recorder. What only the caller can see, such as the error of Do, it checks
// itself: r.check records a violation of the named guarantee if its condition is false.
//
// use(r, p.Do)(...) is a call of p.Do that counts toward the coverage of the API.

// calls maps each value of CallerSpec.Call to the function that makes the call.
var calls = map[plan.CallKind]func(*run, *call){
	plan.CallAcquire:    func(r *run, c *call) { r.acquire(c, use(r, c.process.Acquire)) },
	plan.CallTryAcquire: func(r *run, c *call) { r.acquire(c, use(r, c.process.TryAcquire)) },
	plan.CallDo:         (*run).do,
	plan.CallLead:       (*run).lead,
	plan.CallAcquireAll: (*run).acquireAll,
	plan.CallNamesLock:  (*run).lockByName,
	plan.CallNestedSet:  (*run).doWithNestedSet,

	plan.CallFillPools:    func(_ *run, c *call) { c.process.fillPools() },
	plan.CallRevoke:       (*run).revoke,
	plan.CallCheck:        (*run).callCheck,
	plan.CallBadInput:     (*run).passBadInput,
	plan.CallOtherLibrary: (*run).lockWithOtherLibrary,
}

// start starts the goroutines of a caller and its crowd: one for each lock, or a single one for AcquireAll.
func (p *process) start(caller *plan.CallerSpec) {
	perCall := 1
	if caller.Call == plan.CallAcquireAll {
		perCall = len(caller.Names())
	}

	all := p.run.recorder.newCrowd(p, caller)
	for _, member := range caller.Members() {
		for names := range slices.Chunk(caller.Names(), perCall) {
			p.run.goroutines.Go(func() { p.repeat(member, all, names) })
		}
	}
}

// repeat makes the calls of one goroutine. all is nil unless the caller belongs to a crowd.
func (p *process) repeat(caller *plan.CallerSpec, all *crowd, names []string) {
	pause := caller.Start
	for range 1 + caller.Again {
		if !world.Sleep(p.running, pause) {
			return
		}
		calls[caller.Call](p.run, p.run.recorder.newCall(p, caller, all, names))
		pause = caller.Rest
	}
}

// withDeadline is context.WithTimeout, except that 0 means no deadline.
func withDeadline(ctx context.Context, deadline time.Duration) (context.Context, context.CancelFunc) {
	if deadline == 0 {
		return ctx, func() {}
	}
	return context.WithTimeout(ctx, deadline)
}

// acquire runs a job with Acquire or TryAcquire.
func (r *run) acquire(c *call, acquire func(context.Context, string, ...redlock.Option) (*redlock.Lock, error)) {
	ctx, cancel := withDeadline(c.process.callContext(), c.Deadline)
	defer cancel()

	r.recorder.begin(c)
	l, err := acquire(ctx, c.names[0], r.options(c)...)
	grants := r.recorder.finish(c, err, l)
	if err == nil {
		r.workAndRelease(c, r.handleOf(l, grants))
	}
}

// acquireAll runs a job under a set of locks.
func (r *run) acquireAll(c *call) {
	ctx, cancel := withDeadline(c.process.callContext(), c.Deadline)
	defer cancel()

	r.recorder.begin(c)
	set, err := use(r, c.process.AcquireAll)(ctx, c.names, r.options(c)...)
	if err != nil {
		r.recorder.finish(c, err)
		return
	}

	r.coverage.countUse(set.Locks, set.Bind, set.Context, set.Extend, set.Release)
	grants := r.recorder.finish(c, nil, set.Locks()...)
	r.recorder.checkValidityOfSet(c, set)

	work, _ := set.Bind(context.WithoutCancel(set.Context())) // canceled when the locks end
	r.workAndRelease(c, lockHandle{ctx: work, extend: set.Extend, release: set.Release, grants: grants})
}

// lockByName runs a job with Names.Lock and Names.Unlock.
func (r *run) lockByName(c *call) {
	ctx, cancel := withDeadline(c.process.callContext(), c.Deadline)
	defer cancel()
	names := use(r, c.process.Names)(r.options(c)...)

	r.recorder.begin(c)
	l, err := use(r, names.Lock)(ctx, c.names[0])
	grants := r.recorder.finish(c, err, l)
	if err == nil {
		h := r.handleOf(l, grants)
		h.release = func(ctx context.Context) error { return use(r, names.Unlock)(ctx, c.names[0]) }
		r.workAndRelease(c, h)
	}
}

// do runs a job with Do, and checks that the error tells whether the job ran and lost its lock.
func (r *run) do(c *call) {
	ctx, cancel := withDeadline(c.process.callContext(), c.Deadline)
	defer cancel()

	ran := false
	workEnded := plan.Never
	var lost, result error
	r.recorder.begin(c)
	err := use(r, c.process.Do)(ctx, c.names[0], func(ctx context.Context, l *redlock.Lock) error {
		ran = true
		h := r.handleOf(l, r.recorder.finish(c, nil, l))
		h.ctx = ctx
		r.work(c, h)
		workEnded, lost = r.Now(), l.Err()
		if lost != nil && c.Fails {
			result = ctx.Err()
		}
		return result
	}, r.options(c)...)

	finishedLate := errors.Is(err, redlock.ErrFinishedLate)
	if ran {
		r.recorder.checkRelease(c, workEnded)
		r.check(lossIsSignaled, lost == nil || errors.Is(err, lost), c.names[0], "%v returns %v after: %v", c, err, lost)
	}
	if ran && lost == nil {
		r.recorder.checkLossAtRelease(c, err)
	}
	notRunIsRight := errors.Is(err, redlock.ErrNotRun) == !ran
	lateIsRight := finishedLate == (ran && result == nil && err != nil)
	r.check(lossIsSignaled, notRunIsRight && lateIsRight, c.names[0],
		"%v returns %v; its function has run: %v", c, err, ran)
	r.checkCanceled(ctx, c, err)
	r.afterRelease(c, ran, err)
}

// lead runs a job with Lead, and checks that the leader competes again after it has lost the lock.
func (r *run) lead(c *call) {
	ctx := c.process.callContext()
	waiting := true // until it is elected, and again after each loss
	r.recorder.begin(c)
	err := use(r, c.process.Lead)(ctx, c.names[0], func(term context.Context, l *redlock.Lock) error {
		r.work(c, r.handleOf(l, r.recorder.finish(c, nil, l)))
		waiting = l.Err() != nil
		if waiting {
			r.recorder.begin(c)
		}
		if waiting && c.Fails {
			return errors.Join(term.Err(), l.Err())
		}
		return nil
	}, r.options(c)...)

	if waiting && len(c.grants) > 0 {
		// Only its context, Close or a maximum wait may end the wait of a leader.
		mayGiveUp := ctx.Err() != nil || c.process.closed() || c.MaxWait != 0
		r.check(leaderIsReplaced, mayGiveUp, c.names[0], "%v does not compete again after a loss: %v", c, err)
	}
	r.checkCanceled(ctx, c, err)
	r.afterRelease(c, !waiting, err)
}

// checkCanceled checks that a caller cannot take a lost lock for the cancellation of its own context.
func (r *run) checkCanceled(ctx context.Context, c *call, err error) {
	falseCancel := len(c.grants) > 0 && errors.Is(err, context.Canceled) && ctx.Err() != context.Canceled
	r.check(lossIsSignaled, !falseCancel, c.names[0], "%v was not canceled, but returns: %v", c, err)
}

// afterRelease records the return of a call that releases its own lock, such as Do.
func (r *run) afterRelease(c *call, granted bool, err error) {
	if granted {
		r.recorder.noteOwnRelease(c)
	} else {
		r.recorder.finish(c, err)
	}
}
