package round

import (
	"cmp"
	"context"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock/internal/queue"
	"github.com/quorumlock/quorumlock/redlock/internal/vote"
)

// minShortWait is the least time that a shortened wait gives the remaining masters.
const minShortWait = 5 * time.Millisecond

// A Policy determines how long the caller waits for a round's replies.
type Policy struct {
	// Decided reports whether the votes so far are enough for the caller.
	Decided func(*vote.Ballot) bool

	// ShortenIf is optional. Once it returns true, the caller gives the remaining masters only a
	// small multiple of their usual latency. Without it, two clients holding two masters each would
	// block each other until the master timeout whenever the fifth master is down.
	ShortenIf func(*vote.Ballot) bool

	// Within, if nonzero, limits the wait, measured from the round's start. It does not stop the
	// round.
	Within time.Duration

	// Inbox, if non-nil, causes Decided to be reevaluated whenever a message arrives.
	Inbox *queue.Inbox
}

// shortens reports whether the votes so far allow a shorter wait. See ShortenIf.
func (p Policy) shortens(b *vote.Ballot) bool { return p.ShortenIf != nil && p.ShortenIf(b) }

// Wait blocks until the policy considers the round decided, the time it allows runs out, or ctx is
// done. It reports whether the round is decided. Before returning, it sets r.TimedOut and settles
// r.Choice, so that later replies cannot change the chosen slot or token.
func (r *Round) Wait(ctx context.Context, until Policy) (decided bool) {
	signal := clock.NewSignal(r.voters.link.Clock)
	defer signal.Free()
	if until.Inbox != nil {
		until.Inbox.Watch(signal)
		defer until.Inbox.Watch(nil)
	}
	r.mu.Lock()
	r.caller, r.policy = signal, until
	// ranOut records that the timer for the full timeout fired. Reading the clock afterward would
	// miss this if the wall clock had jumped forward and back.
	ranOut := false
	bound := min(r.Timeout, cmp.Or(until.Within, clock.Forever))
	for woken := true; woken && !until.Decided(&r.Ballot); {
		elapsed := r.voters.link.Since(r.Start)
		if until.shortens(&r.Ballot) {
			took := cmp.Or(r.quorumTook, elapsed) // AcquireAll may read its replies much later
			bound = min(bound, took+max(minShortWait, 3*r.usualTime(took)))
		}
		r.mu.Unlock()
		woken = signal.Wait(ctx, bound-elapsed)
		ranOut = !woken && bound == r.Timeout && ctx.Err() == nil
		r.mu.Lock()
	}
	r.caller = nil
	r.Choice.Settle()
	decided = until.Decided(&r.Ballot)
	r.TimedOut = !decided && (r.voters.link.Since(r.Start) >= r.Timeout || ranOut)
	r.mu.Unlock()
	return decided
}

// usualTime returns the usual latency of the masters that have yet to reply, but at least
// quorumTook. A shortened wait (see [Policy]) lasts a small multiple of this.
//
// If those masters are not worth waiting for, it returns quorumTook. This is the case, for example,
// when a quorum has reported the lock free and only the token, the slot or the next waiter is
// undecided. r.mu must be held.
func (r *Round) usualTime(quorumTook time.Duration) time.Duration {
	freeOnQuorum := (r.Op == transport.OpAcquire || r.Op == transport.OpWait) && r.Free()
	if freeOnQuorum || r.Op == transport.OpConfirm {
		return quorumTook
	}
	slowest := r.slowest(r.Votes)
	// An attempt that cannot win still holds its keys, which may block the next waiter, so it does
	// not wait for a master that usually times out.
	if r.Op == transport.OpAcquire && r.Lost() && slowest > r.rules.Timeout {
		return quorumTook
	}
	// If the poll saw keys that are about to expire, polling again is more informative than waiting
	// for the slow masters.
	if r.Op == transport.OpWait {
		slowest = cmp.Or(r.QuietFor(slowest), slowest)
	}
	return max(quorumTook, slowest)
}

// AllowForEarlierRequest doubles the round's timeout if any master is slow. The request may be
// queued behind an earlier one to that master, in which case it takes two round trips.
//
// A master is considered slow if its last round trip exceeded a third of the timeout. A threshold
// of one half would leave no margin for jitter.
func (r *Round) AllowForEarlierRequest() {
	if r.slowest(nil) > r.Timeout/3 {
		r.Timeout *= 2
	}
}

// slowest returns how long the slowest master took to answer its latest batch of requests. If votes
// is non-nil, only masters that have not yet voted are considered.
func (r *Round) slowest(votes []vote.Vote) (took time.Duration) {
	for master := range r.voters.link.Masters.Len() {
		if votes == nil || votes[master].Answer == vote.Pending {
			took = max(took, r.voters.link.Masters.Latency(master))
		}
	}
	return took
}
