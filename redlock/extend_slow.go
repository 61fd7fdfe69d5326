package redlock

import (
	"context"
	"errors"
	"sync/atomic"
	"time"
)

// Masters that miss their timeout may be slow, or the request may be lost. The client cannot tell, so it provides for both. One slow
// round may take the rest of the lease, and goes past the masters' queues. Beside it, ordinary rounds repeat the request.

// maxSlowRound bounds a slow round, because each silent master keeps a connection and a goroutine for that long.
const maxSlowRound = time.Minute

// waitsForSlowMasters reports whether [Lock.Extend] waits for a slow round. A caller that has chosen a timeout expects an answer by then.
func (s *settings) waitsForSlowMasters() bool { return s.timeout == derived }

// extendTimeout returns how long [Lock.Extend] may wait for the masters.
func (s *settings) extendTimeout() time.Duration {
	if s.waitsForSlowMasters() {
		return min(s.ttl, maxSlowRound)
	}
	return s.masterTimeout
}

// unanswered reports whether an extension has failed because its time was over.
func (r *extension) unanswered(err error) bool {
	return errors.Is(err, ErrNoQuorum) && r.core.since(r.start) >= r.Timeout
}

// outwait follows an extension that has failed with last. It returns the outcome of the first round that the masters answer.
func (e *extender) outwait(ctx context.Context, limit time.Duration, patient bool, last error) error {
	core, s := e.claim.core, e.claim.settings
	slow := e.prepare(limit)
	if slow == nil || core.closed() {
		return last
	}
	retrying, stopRetrying := context.WithCancel(ctx)
	defer stopRetrying()
	needed, dropSlow := context.WithCancel(core.lifetime)
	var outcome atomic.Pointer[error]
	slow.Slow, slow.Timeout = true, min(e.lease.Left(), maxSlowRound)
	slow.trace()
	slow.send()
	core.runInBackground(func() {
		defer stopRetrying()
		defer dropSlow()
		if e.wait(needed, slow) && needed.Err() == nil {
			outcome.Store(new(e.conclude(slow)))
		}
	})
	if !patient {
		return last
	}
	letOthersSend(ctx)

	for s.clock.Sleep(retrying, s.masterTimeout) == nil {
		r := e.prepare(limit)
		if r == nil {
			continue
		}
		r.trace()
		r.send()
		if !e.wait(retrying, r) || outcome.Load() != nil {
			break
		}
		if last = e.conclude(r); last == nil {
			dropSlow()
		}
		if !r.unanswered(last) {
			return last
		}
	}
	switch err := outcome.Load(); {
	case err != nil:
		return *err
	case ctx.Err() != nil:
		return withLastFailure(contextError(ctx, "extend", slow.Name), last)
	}
	return last
}
