package redlock

import (
	"context"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock/internal/overlap"
	"github.com/quorumlock/quorumlock/redlock/internal/round"
	"github.com/quorumlock/quorumlock/redlock/internal/vote"
)

// A request is a [round.Round] on behalf of a call or a lock. It is the round's observer: it connects
// the votes to the trace, to the lock's queue, and to the claim whose keys the round touches.
type request struct {
	round.Round
	explainer

	// follower is nil for rounds that are not part of an attempt, such as a waiter's poll.
	follower follower

	// postponed is non-nil for a release that has had to wait at the gate, and is set once that is sent.
	postponed *clock.Signal
}

// A follower acts on the replies that a request's caller may not have waited for. The only
// implementation is [claim]. Its methods must not block.
type follower interface {
	// noteEarlyRefusals is called with the masters that have refused a lock that a quorum has granted.
	noteEarlyRefusals(masters []int)

	// lookForSecondHolder is called if a master refuses the holder because of a suspicious key.
	lookForSecondHolder(master int, shown string)

	// overrule is called if a reply after the grant shows that another client may hold the lock.
	overrule(why error)

	// followUp is called once every master has replied or timed out.
	followUp(*request)
}

// newRequest returns a request that is not part of an attempt. It does not send it.
func newRequest(c *core, s *settings, r transport.Request) *request {
	prepared := new(request)
	prepared.Request = r
	prepared.init(c, s)
	return prepared
}

// init records the start time and sets up the round. r.Request must already be filled in.
func (r *request) init(c *core, s *settings) {
	r.explainer = explainer{c, s}
	r.Init(c.voters, round.Rules{Quorum: s.need, Timeout: s.masterTimeout, RejoinDelay: s.rejoinDelay, TTL: s.ttlWithoutHold()}, r)
}

// run sends the request to all masters, waits according to the policy, and traces the replies.
func (r *request) run(ctx context.Context, until round.Policy) {
	r.trace()
	r.Send()
	overlap.LetOthersSend(ctx)
	r.Wait(ctx, until)
	r.Flush()
}

// trace calls [Trace.RoundStarted] and starts collecting replies for [Trace.MasterAnswered]. The
// caller must call Flush after waiting for the round.
func (r *request) trace() {
	if r.settings.trace.MasterAnswered != nil {
		r.Trace(r)
	}
	if f := r.settings.trace.RoundStarted; f != nil {
		f(r.Op, r.Name)
		// Restart the timeout so that a slow callback does not consume it, unless a lease is
		// measured from r.Start.
		if startsNoLease := r.Op == transport.OpConfirm || r.TTL == 0; startsNoLease {
			r.Start = r.core.Clock.Now()
		}
	}
}

// Answered implements [round.Tracer].
func (r *request) Answered(a round.Answer) {
	var err error
	if why := r.refusal(&r.Request, a.Master, a.Vote, false); why != nil {
		err = &MasterError{Node: r.core.Masters.Name(a.Master), Err: why}
	}
	r.settings.trace.MasterAnswered(r.Op, r.Name, a.Master, a.Took, err)
}

// Refused implements [round.Observer].
func (r *request) Refused(masters []int) { r.follower.noteEarlyRefusals(masters) }

// Remind implements [round.Observer].
func (r *request) Remind() { r.reportFailure() }

// Overruled implements [round.Observer].
func (r *request) Overruled(votes *vote.Ballot) {
	r.follower.overrule(overruledError{r.quorumError(&r.Request, votes, ErrNoQuorum)})
}

// Ended implements [round.Observer].
func (r *request) Ended() {
	if r.follower != nil {
		r.follower.followUp(r)
	}
}

// fail returns the error for a failed round. The error matches kind, such as ErrHeld.
func (r *request) fail(kind error) error {
	return r.Decide(func(b *vote.Ballot) error { return r.quorumError(&r.Request, b, kind) })
}

// acquireError returns the error for a failed acquire or confirm round.
func (r *request) acquireError(ctx context.Context) error {
	// The context is read afterward: if it is a lock's, its Err method takes that lock's mutex.
	return r.withInterruption(ctx, r.Decide(r.refusalError))
}

// refusalError returns the error for the given votes on an acquire or confirm round.
func (r *request) refusalError(b *vote.Ballot) error {
	return r.quorumError(&r.Request, b, outcomeErrors[vote.Refusal(b)])
}

// withInterruption adds ctx's error, if there is one, to the error of an acquire or confirm round.
func (r *request) withInterruption(ctx context.Context, err error) error {
	if ctx.Err() != nil {
		return withLastFailure(contextError(ctx, "acquire", r.Name), err)
	}
	return err
}

// releaseError converts a release's votes into an error, or nil on success. repeated indicates that
// the caller sent an earlier release, which may have deleted the key.
func (r *request) releaseError(repeated bool) error {
	return r.Decide(func(b *vote.Ballot) error {
		if outcome := vote.Release(b, repeated); outcome != vote.Success {
			return r.quorumError(&r.Request, b, outcomeErrors[outcome])
		}
		return nil
	})
}

// reportFailure tells the lock's queue if the round found the lock held or the masters
// unreachable, and returns the reported error, if any.
//
// A failed wait must tell a held lock from an outage, because callers commonly skip their work after
// ErrHeld. Two kinds of caller cannot find out for themselves: one that never reached the front of
// the client's queue, and one whose context was done before the masters replied. Both use the latest
// report.
//
// If too few masters have replied to tell, the result is reported later. Otherwise callers whose
// deadlines are shorter than the master timeout would never detect an outage.
func (r *request) reportFailure() error {
	failure := r.DecideOrRemind(func(b *vote.Ballot) (_ *QuorumError, tooEarly bool) {
		switch {
		case r.showsOutage(b):
			return r.quorumError(&r.Request, b, ErrNoQuorum), false
		case b.Contested() && !b.Won():
			return r.quorumError(&r.Request, b, ErrHeld), false
		}
		return nil, !b.Quorate()
	})
	if failure == nil {
		return nil
	}
	failure.Op = transport.OpAcquire.String() // the error is for callers that wait to acquire
	r.core.queues.Report(r.Name, r.Start.Boot, failure)
	return failure
}

// showsOutage reports whether so many masters have failed that no lock can be acquired. A master
// that denies a poll does not count, because a user without the ACL permissions for waiting can
// still acquire the lock.
func (r *request) showsOutage(b *vote.Ballot) bool {
	if r.Op != transport.OpWait || !b.Unreachable() {
		return b.Unreachable()
	}
	return r.quorumError(&r.Request, b, ErrNoQuorum).blockedBy(func(err error) bool {
		return isMasterFailure(err) && transport.CauseOf(err) != transport.CauseNoRights
	})
}
