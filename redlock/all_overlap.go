package redlock

import (
	"context"
	"errors"
	"iter"
	"sync/atomic"
	"time"

	"github.com/quorumlock/quorumlock/clock"
)

// maxOverlap bounds the calls that overlap, and so their goroutines.
const maxOverlap = 256

// overlapCalls runs call for 0 to n-1, so that the calls share their round trips. A call that has sent a request yields to the next one, and
// waits for the replies when it is resumed. It must not wait for another caller, because that one may have yielded.
//
// The calls are coroutines, so only one runs at a time. Requests leave in order, callbacks need no mutex, and a panic reaches the caller.
// limit returns how many calls may overlap when call i is the next one.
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

// overlapLimit returns how many requests a master can answer in half of the timeout. More could expire in its queue.
func (c *core) overlapLimit(s *settings, timeout time.Duration) int {
	batches := 1
	if trip := c.roundTrip(); trip > 0 {
		batches = int(min(timeout/(2*trip), maxOverlap))
	}
	return min(max(batches*s.kind.onMasters().PerBatch(), 1), maxOverlap)
}

type coroutine struct {
	resume func() (_ struct{}, yielded bool)
	finish func()
}

func newCoroutine(i int, call func(i int, yield func())) (co coroutine) {
	co.resume, co.finish = iter.Pull(func(yield func(struct{}) bool) {
		call(i, func() { yield(struct{}{}) })
	})
	return co
}

// An overlapContext is the context of a call that overlaps with others.
type overlapContext struct {
	context.Context
	yield func()
	alone func(rest func(context.Context) error) // see continueAlone; nil if the call never needs it
}

// letOthersSend belongs between a request and the wait for its replies. It does nothing outside of overlapCalls.
func letOthersSend(ctx context.Context) {
	if call, ok := ctx.(*overlapContext); ok {
		call.yield()
	}
}

// continueAlone runs the rest of a call that pauses or retries, which would delay all other coroutines. Inside of overlapCalls, the rest gets its
// own goroutine, and its result replaces that of the call. So the call must return the result of continueAlone.
func continueAlone(ctx context.Context, rest func(context.Context) error) error {
	if call, ok := ctx.(*overlapContext); ok {
		call.alone(rest)
		return nil
	}
	return rest(ctx)
}

// callEach calls a method of each lock, with shared round trips, and joins the errors.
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
	last := locks[len(locks)-1].grant
	core, s := last.claim.core, last.claim.settings

	// A few calls at a time leave room for the client's other requests. But no lock must wait for the timeouts of others, or outwait its lease.
	stalled := false
	limit := func(next int) int {
		few := core.overlapLimit(s, timeout(s))
		needed := time.Duration((len(locks)-next)/few) * core.roundTrip()
		if stalled || needed > last.lease.Left()*2/3 {
			return len(locks)
		}
		return few
	}

	errs := make([]error, len(locks))
	var running atomic.Int64 // the calls that continue alone
	ended := clock.NewSignal(core.clock)
	overlapCalls(len(locks), limit, func(i int, yield func()) {
		start := core.clock.Now()
		var rest func(context.Context) error
		errs[i] = method(locks[i], &overlapContext{ctx, yield, func(f func(context.Context) error) { rest = f }})
		unfinished := rest != nil || errs[i] != nil
		stalled = stalled || unfinished && core.since(start) >= locks[i].grant.extender.interval()
		if rest != nil {
			running.Add(1)
			core.runInBackground(func() {
				errs[i] = rest(ctx)
				if running.Add(-1) == 0 {
					ended.Set()
				}
			})
		}
	})
	for running.Load() > 0 {
		ended.Wait(context.Background(), clock.Forever) // each call ends with ctx
	}
	return errors.Join(errs...)
}
