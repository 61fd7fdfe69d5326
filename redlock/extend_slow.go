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
// goes past the transport's queues. Beside it, further rounds repeat the request.

// maxSlowRound is the longest timeout of a slow round, which is an extension that may wait for the
// rest of the lease. The limit exists because each silent master ties up a connection and a
// goroutine until that timeout.
const maxSlowRound = time.Minute

// interval returns how long the client waits before it repeats an unanswered extension. That is the
// master timeout, but at most an eighth of the TTL, so that the lease allows several repetitions.
// During a minimum hold the lease may be much longer than the TTL, and then an eighth of the
// remaining lease is the limit.
//
// If a go-redis client has fewer than four connections, the limit is a quarter instead of an
// eighth. Such a pool has only one connection for slow rounds, and a slow round that is lost blocks
// that connection until the lease ends. The longer wait lets an outage of a fifth of the TTL pass
// before the slow round is sent.
func (e *extender) interval() time.Duration {
	s := e.claim.settings
	longest := max(s.ttl, e.lease.Left()) / 8
	if e.claim.core.masters.HasSmallPool() {
		longest *= 2
	}
	return min(s.masterTimeout, max(longest, minMasterTimeout))
}

// waitsForSlowMasters reports whether [Lock.Extend] keeps waiting for the masters after the master
// timeout. It does so by default, but not with [WithMasterTimeout], because a caller that has
// chosen a timeout expects an answer by then.
func (s *settings) waitsForSlowMasters() bool { return s.timeout == derived }

// extendTimeout returns how long [Lock.Extend] may wait for the masters.
func (s *settings) extendTimeout() time.Duration {
	if s.waitsForSlowMasters() {
		return min(s.ttl, maxSlowRound)
	}
	return s.masterTimeout
}

// unanswered reports whether a round has failed because too few masters answered within its
// timeout. err is the round's result. The transport's timers may run faster than the lock's clock,
// so a timeout that is over except for the drift counts as over.
func (r *extension) unanswered(err error) bool {
	timeIsUp := r.TimedOut || r.core.since(r.start) >= r.settings.validity(r.Timeout)
	return timeIsUp && errors.Is(err, ErrNoQuorum)
}

// An overdueExtension is an extension whose first round has had no answer within [extender.interval],
// so that the client must now repeat the request.
type overdueExtension struct {
	*extender

	// limit is the latest end of the new lease, counted from the start of the attempt.
	limit time.Duration

	// keepWaiting is true if the caller goes on waiting after the first round has timed out.
	keepWaiting bool

	// first is the first round while it still waits for replies. It is nil if that round had
	// already timed out.
	first *extension

	// timeout is the error of the first round if first is nil.
	timeout error
}

// retryUntilAnswered continues an extension that the masters have not answered in time. It sends one round
// that may wait for the rest of the lease, and also repeats the request after each
// [extender.interval]. It returns the outcome of the first round that the masters answer.
func (o overdueExtension) retryUntilAnswered(ctx context.Context) error {
	s := o.claim.settings
	rounds := newOpenRounds(ctx, o.extender, o.keepWaiting)
	defer rounds.leave()
	if o.first != nil {
		rounds.await(o.first)
	}
	sentSlowRound := o.sendSlowRound(rounds)
	waitsForSlowRound := sentSlowRound && o.keepWaiting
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

// sendSlowRound sends a round that may wait for the rest of the lease, and adds it to the open
// rounds. It sends nothing and returns false if the lease cannot grow, or the client is closed.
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

// openRounds tracks the rounds of one extension that wait for replies at the same time, and holds
// the outcome for the caller.
type openRounds struct {
	// extender applies the result of each round to the lease.
	extender *extender

	// keepWaiting is true if the caller goes on waiting after the first round has timed out.
	keepWaiting bool

	// open counts the rounds in the background that have no result yet.
	open atomic.Int32

	// outcome points to the result of the round that has decided the extension. It is nil until
	// then.
	outcome atomic.Pointer[error]

	// undecided is the context on which the caller waits. It ends when there is an outcome, or with
	// the caller's own context.
	undecided context.Context

	// wakeCaller ends undecided.
	wakeCaller context.CancelFunc

	// needed is the context of the rounds in the background. It ends when one round has succeeded,
	// so that no other round reports a failure.
	needed context.Context

	// dropRounds ends needed.
	dropRounds context.CancelFunc

	// users counts the caller and the rounds in the background, which may outlive the caller. The
	// last of them frees both contexts.
	users atomic.Int32
}

// newOpenRounds returns an openRounds without any rounds. The caller must call leave when it stops
// waiting.
func newOpenRounds(ctx context.Context, e *extender, keepWaiting bool) *openRounds {
	rounds := &openRounds{extender: e, keepWaiting: keepWaiting}
	rounds.undecided, rounds.wakeCaller = context.WithCancel(ctx)
	rounds.needed, rounds.dropRounds = context.WithCancel(e.claim.core.lifetime)
	rounds.users.Add(1)
	return rounds
}

// await waits for the replies to a round in the background, and then concludes the round.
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

// conclude applies the votes of a round in the background to the lease, and usually makes its
// result the outcome of the extension.
//
// If the round had no quorum, but other rounds are open and the caller has time, conclude leaves
// the outcome to those rounds. One of them may still succeed: for example, a master with too many
// clients refuses the new connection of a slow round, but still answers the first round.
func (rounds *openRounds) conclude(r *extension) {
	err := rounds.extender.conclude(r)
	isLast := rounds.open.Add(-1) == 0
	timeIsUp := !rounds.keepWaiting // the caller waits only for its first round
	if r.Slow {
		timeIsUp = r.unanswered(err)
	}
	if isLast || timeIsUp || !errors.Is(err, ErrNoQuorum) {
		rounds.decide(err)
	}
}

// decide sets the outcome of the extension unless another round has set it, and wakes the caller. A
// success also ends the other rounds.
func (rounds *openRounds) decide(err error) {
	rounds.outcome.CompareAndSwap(nil, &err)
	rounds.wakeCaller()
	if err == nil {
		rounds.dropRounds()
	}
}

// leave records that the caller or a round is done with the contexts, and frees them after their
// last user.
func (rounds *openRounds) leave() {
	if rounds.users.Add(-1) == 0 {
		rounds.wakeCaller()
		rounds.dropRounds()
	}
}
