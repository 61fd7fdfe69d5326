package redlock

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/quorumlock/quorumlock/clock"
)

// If the masters do not answer an extension in time, they may be slow, or the request may be lost.
// The client cannot tell, so it provides for both. A slow round may take the rest of the lease, and
// goes past the masters' queues. Beside it, further rounds repeat the request.

// maxSlowRound bounds a slow round, because each silent master keeps a connection and a goroutine
// for that long.
const maxSlowRound = time.Minute

// interval returns how long the client waits before it repeats an extension. That is the master
// timeout, unless that is so long that the lease would end after a repetition or two. A lease may be
// much longer than the TTL during a minimum hold, but not after it.
//
// A small pool has only one connection for slow rounds, and a slow round that is lost keeps that
// connection until the lease ends. So with a small pool, the client waits for up to a quarter of the
// TTL instead of an eighth. By then, an outage of a fifth of the TTL is over.
func (e *extender) interval() time.Duration {
	s := e.claim.settings
	longest := max(s.ttl, e.lease.Left()) / 8
	if e.claim.core.masters.HasSmallPool() {
		longest *= 2
	}
	return min(s.masterTimeout, max(longest, minMasterTimeout))
}

// waitsForSlowMasters reports whether [Lock.Extend] waits for a slow round. A caller that has chosen
// a timeout expects an answer by then.
func (s *settings) waitsForSlowMasters() bool { return s.timeout == derived }

// extendTimeout returns how long [Lock.Extend] may wait for the masters.
func (s *settings) extendTimeout() time.Duration {
	if s.waitsForSlowMasters() {
		return min(s.ttl, maxSlowRound)
	}
	return s.masterTimeout
}

// unanswered reports whether an extension has failed because its time was over. The timers of the
// transport may run faster than the lock's clock, so the comparison allows for the drift.
func (r *extension) unanswered(err error) bool {
	timeIsUp := r.TimedOut || r.core.since(r.start) >= r.settings.validity(r.Timeout)
	return timeIsUp && errors.Is(err, ErrNoQuorum)
}

// An overdueExtension is an extension whose first round has had no answer for one interval.
type overdueExtension struct {
	*extender
	limit   time.Duration // see extender.extend
	patient bool          // the caller waits beyond the timeout of the first round
	first   *extension    // the first round, or nil if its timeout has passed
	timeout error         // the error of the first round, if its timeout has passed
}

// outwait returns the outcome of the first round that the masters answer.
func (o overdueExtension) outwait(ctx context.Context) error {
	s := o.claim.settings
	rounds := newOpenRounds(ctx, o.extender, o.patient)
	defer rounds.leave()
	if o.first != nil {
		rounds.await(o.first)
	}
	sentSlowRound := o.sendSlowRound(rounds)
	waitsForSlowRound := sentSlowRound && o.patient
	if o.first == nil && !waitsForSlowRound {
		return o.timeout
	}
	for s.clock.Sleep(rounds.undecided, o.interval()) == nil {
		if queueMayBeBlocked := s.masterTimeout > o.interval(); queueMayBeBlocked {
			o.sendSlowRound(rounds)
		} else {
			o.runOrdinaryRound(rounds)
		}
	}
	if err := rounds.outcome.Load(); err != nil {
		return *err
	}
	if ctx.Err() != nil {
		return withLastFailure(contextError(ctx, "extend", o.claim.name), o.lease.LastFailure(o.timeout))
	}
	return o.lease.LastFailure(errClosed)
}

// sendSlowRound does not wait for the replies. It reports false if no extension is possible.
func (o overdueExtension) sendSlowRound(rounds *openRounds) bool {
	r := o.prepare(o.limit)
	if r == nil || r.core.closed() {
		return false
	}
	r.Slow, r.Timeout = true, min(o.lease.Left(), maxSlowRound)
	r.trace()
	r.send()
	rounds.await(r)
	return true
}

// runOrdinaryRound repeats the request, and waits for the replies for one master timeout.
func (o overdueExtension) runOrdinaryRound(rounds *openRounds) {
	r := o.prepare(o.limit)
	if r == nil {
		return
	}
	r.trace()
	r.send()
	if o.wait(rounds.undecided, r, clock.Forever) && rounds.outcome.Load() == nil {
		if err := o.conclude(r); !r.unanswered(err) {
			rounds.decide(err)
		}
	}
}

// openRounds has the rounds of one extension that wait for replies at the same time.
type openRounds struct {
	extender *extender
	patient  bool                  // see overdueExtension
	open     atomic.Int32          // how many rounds in the background have no result yet
	outcome  atomic.Pointer[error] // of the round that has decided the extension, or nil

	undecided  context.Context // ends when there is an outcome, or with the caller's context
	wakeCaller context.CancelFunc

	needed     context.Context // ends when a round has succeeded, so that no other one reports a failure
	dropRounds context.CancelFunc
	users      atomic.Int32 // the caller and the rounds in the background, which may outlive it
}

func newOpenRounds(ctx context.Context, e *extender, patient bool) *openRounds {
	rounds := &openRounds{extender: e, patient: patient}
	rounds.undecided, rounds.wakeCaller = context.WithCancel(ctx)
	rounds.needed, rounds.dropRounds = context.WithCancel(e.claim.core.lifetime)
	rounds.users.Add(1)
	return rounds
}

// await concludes a round in the background.
func (rounds *openRounds) await(r *extension) {
	rounds.open.Add(1)
	rounds.users.Add(1)
	r.core.runInBackground(func() {
		defer rounds.leave()
		if rounds.extender.wait(rounds.needed, r, clock.Forever) && rounds.needed.Err() == nil {
			rounds.conclude(r)
		} else if r.core.closed() {
			rounds.wakeCaller()
		}
	})
}

// conclude applies a round in the background to the lease. A round without a quorum leaves the outcome
// to the other rounds while the caller has time. For example, a master that is full refuses the new
// connection of a slow round, but still answers the first round.
func (rounds *openRounds) conclude(r *extension) {
	err := rounds.extender.conclude(r)
	isLast := rounds.open.Add(-1) == 0
	timeIsUp := !rounds.patient // the caller waits only for its first round
	if r.Slow {
		timeIsUp = r.unanswered(err)
	}
	if isLast || timeIsUp || !errors.Is(err, ErrNoQuorum) {
		rounds.decide(err)
	}
}

// decide gives the caller its outcome, unless it has one.
func (rounds *openRounds) decide(err error) {
	rounds.outcome.CompareAndSwap(nil, &err)
	rounds.wakeCaller()
	if err == nil {
		rounds.dropRounds()
	}
}

// leave frees the contexts after their last user.
func (rounds *openRounds) leave() {
	if rounds.users.Add(-1) == 0 {
		rounds.wakeCaller()
		rounds.dropRounds()
	}
}
