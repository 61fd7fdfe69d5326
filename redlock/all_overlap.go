package redlock

import (
	"context"
	"errors"
	"iter"
	"sync/atomic"
	"time"

	"github.com/quorumlock/quorumlock/clock"
)

// The locks of a set share their round trips, although each lock runs the code for a single lock.
// Each of these calls is a coroutine. It sends its request and yields (letOthersSend), so that the
// next call can send too. When it is resumed, it waits for its replies, which have usually arrived
// by then. The transport joins the requests into batches.
//
// Only one coroutine runs at a time. So the requests leave in order, the callbacks of a trace need
// no mutex, and a panic reaches the caller. In return, a coroutine must not wait for another caller,
// which may be a coroutine that has yielded. A call that must pause or retry moves to a goroutine of
// its own (runOrDetach).

// maxOverlap is the largest result of overlapLimit. So AcquireAll and the methods of [Locks]
// usually run at most this many coroutines at a time.
const maxOverlap = 256

// overlapCalls runs call as a coroutine for each i from 0 to n-1, and returns when all calls have
// ended. It starts call i as soon as fewer than limit(i) calls are unfinished. Until then it
// resumes the unfinished calls, in the order in which they have yielded.
func overlapCalls(n int, limit func(i int) int, call func(i int, yield func())) {
	var running []coroutine
	defer func() {
		for _, co := range running { // after a panic, the other calls run to their end
			defer co.finish()
		}
	}()
	for i := 0; i < n || len(running) > 0; {
		var co coroutine
		if i < n && len(running) < limit(i) {
			co = newCoroutine(i, call)
			i++
		} else {
			co, running = running[0], running[1:]
		}
		if _, yielded := co.resume(); yielded {
			running = append(running, co)
		}
	}
}

// overlapLimit returns how many calls of a set of locks may wait for replies at the same time. That
// is the number of requests that a master can answer in half of the timeout, but at most
// maxOverlap. With more calls, requests could time out before they are sent.
func (c *core) overlapLimit(s *settings, timeout time.Duration) int {
	batches := 1
	if trip := c.roundTrip(); trip > 0 {
		batches = int(min(timeout/(2*trip), maxOverlap))
	}
	return min(max(batches*s.kind.onMasters().PerBatch(), 1), maxOverlap)
}

// A coroutine is one call of overlapCalls.
type coroutine struct {
	// resume runs the call until it yields or returns, and reports whether it has yielded.
	resume func() (_ struct{}, yielded bool)

	// finish runs the call to its end, and ignores its yields.
	finish func()
}

// newCoroutine returns the coroutine that runs call for the index i. The call begins at the first
// resume.
func newCoroutine(i int, call func(i int, yield func())) (co coroutine) {
	co.resume, co.finish = iter.Pull(func(yield func(struct{}) bool) {
		call(i, func() { yield(struct{}{}) })
	})
	return co
}

// An overlapContext is the context of a call that runs as a coroutine. The code for a single lock
// finds out from its context's type that it shares its round trips.
type overlapContext struct {
	context.Context

	// yield lets the other calls run.
	yield func()

	// detach receives the function that runOrDetach hands over, so that callEach can run that
	// function in a goroutine. It is nil for the attempts of AcquireAll, which never call
	// runOrDetach.
	detach func(rest func(context.Context) error)
}

// letOthersSend yields to the other calls if ctx is that of a coroutine, and otherwise does nothing.
// Call it after sending a request, and before waiting for the replies.
func letOthersSend(ctx context.Context) {
	if call, ok := ctx.(*overlapContext); ok {
		call.yield()
	}
}

// runOrDetach runs rest, the part of a call such as Extend that may pause or retry. Its caller
// must return the result of runOrDetach as its own.
//
// Usually runOrDetach just calls rest. But in a coroutine of callEach, a pause would delay the
// calls for all other locks. So there runOrDetach returns nil at once. callEach then runs rest in
// a goroutine, and uses the result of rest in place of that nil.
func runOrDetach(ctx context.Context, rest func(context.Context) error) error {
	if call, ok := ctx.(*overlapContext); ok {
		call.detach(rest)
		return nil
	}
	return rest(ctx)
}

// callEach calls a method of each lock, such as Extend, so that the calls share their round trips.
// It waits for all calls, and returns their errors joined. timeout returns how long the method waits
// for a master.
func callEach(ctx context.Context, locks []*Lock, method func(*Lock, context.Context) error, timeout func(*settings) time.Duration) error {
	if ctx == nil {
		return invalid("the context is nil")
	}
	switch len(locks) {
	case 0:
		return nil
	case 1:
		return errors.Join(method(locks[0], ctx))
	}
	core := locks[len(locks)-1].grant.claim.core
	calls := &setCall{
		core: core, ctx: ctx, locks: locks, method: method, timeout: timeout,
		errs: make([]error, len(locks)), ended: clock.NewSignal(core.clock),
	}
	overlapCalls(len(locks), calls.limit, calls.call)
	for calls.detached.Load() > 0 {
		calls.ended.Wait(context.Background(), clock.Forever) // each call ends with ctx
	}
	return errors.Join(calls.errs...)
}

// A setCall is one run of callEach.
type setCall struct {
	core *core

	// ctx, locks, method and timeout are the arguments of callEach.
	ctx     context.Context
	locks   []*Lock
	method  func(*Lock, context.Context) error
	timeout func(*settings) time.Duration

	// errs has the result of the call for each lock.
	errs []error

	// stalled is true once a call has waited for the masters for a long time, and has not succeeded.
	stalled bool

	// detached counts the calls that go on in a goroutine of their own.
	detached atomic.Int64

	// ended is set whenever detached falls to 0.
	ended *clock.Signal
}

// limit returns how many calls may overlap when the call for locks[next] is about to start.
//
// Usually the limit is that of overlapLimit, which leaves room for the client's other requests. In
// two cases, all calls start at once: if the masters stall, because each lock would otherwise wait
// for the timeouts of the locks before it, and if the lease of the last lock could end before its
// call starts.
func (c *setCall) limit(next int) int {
	last := c.locks[len(c.locks)-1].grant
	usual := c.core.overlapLimit(last.claim.settings, c.timeout(last.claim.settings))
	timeForRest := time.Duration((len(c.locks)-next)/usual) * c.core.roundTrip()
	if c.stalled || timeForRest > last.lease.Left()*2/3 {
		return len(c.locks)
	}
	return usual
}

// call runs the method for locks[i] as a coroutine. If the method hands the rest of its work to
// runOrDetach, call starts a goroutine for that work.
func (c *setCall) call(i int, yield func()) {
	start := c.core.clock.Now()
	var rest func(context.Context) error
	takeRest := func(f func(context.Context) error) { rest = f }
	c.errs[i] = c.method(c.locks[i], &overlapContext{Context: c.ctx, yield: yield, detach: takeRest})
	if unfinished := rest != nil || c.errs[i] != nil; unfinished && !c.stalled {
		c.stalled = c.core.since(start) >= c.locks[i].grant.extender.interval()
	}
	if rest == nil {
		return
	}
	c.detached.Add(1)
	c.core.runInBackground(func() {
		c.errs[i] = rest(c.ctx)
		if c.detached.Add(-1) == 0 {
			c.ended.Set()
		}
	})
}
