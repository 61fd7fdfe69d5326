package verify

import (
	"context"
	"errors"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
)

// The checkers in this file verify how a lock is lost. The loss must be signaled once, before the lease
// expires and with a valid cause, and the lock must stay lost. A revocation may end only the holders
// that the operator has chosen.
//
// r.check(guarantee, condition, ...) reports a violation of the guarantee if the condition is false.

// checkLoss checks that the loss of a lock was signaled in time, and had a valid cause.
func (r *recorder) checkLoss(g *grant) {
	explained := errors.Is(g.loss, redlock.ErrExpired) || errors.Is(g.loss, redlock.ErrLost)
	inTime := r.Now() <= g.until+rounding
	r.check(lossIsSignaled, explained && inTime, g.Name(),
		"the lease of %v has ended at %v; now: %v", g, g.until, g.loss)
	if errors.Is(g.loss, redlock.ErrRevoked) {
		r.check(revocationIsExact, r.chosenForRevocation(g), g.Name(), "Status has not shown %v", g)
	}
	r.checkSurvival(g)
}

// checkLossAtRelease checks the result of a Do whose lock was valid when its function returned nil.
// Do must report a loss that its release has found during the lease, and no other error. Only a
// fault or a revocation can cause such a loss.
func (r *recorder) checkLossAtRelease(c *call, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	g := c.grants[c.names[0]]
	found := errors.Is(c.releaseErr, redlock.ErrExpired) || errors.Is(c.releaseErr, redlock.ErrLost)
	if err == nil {
		duringLease := c.releasedAt < g.until-slack(c.ttl) && !r.hasClockJump(c)
		r.check(lossIsSignaled, !found || !duringLease, g.Name(), "%v returns nil after: %v", c, c.releaseErr)
		return
	}
	_, revoked := r.revoked[c.owner]
	fromRelease := found && errors.Is(err, c.releaseErr) || c.crowd != nil // a crowd's trace names no call
	explained := fromRelease && (len(r.plan.Faults) > 0 || revoked)
	r.check(lossIsSignaled, explained, g.Name(), "%v returns %v; its release returned %v", c, err, c.releaseErr)
}

// chosenForRevocation reports whether an operator has seen a grant in a status, and has chosen to revoke it.
func (r *recorder) chosenForRevocation(g *grant) bool {
	statusAt, chosen := r.revoked[g.call.owner]
	if chosen && g.call.OneEntry {
		// An entry is a single holder, which includes the readers that join it after Status.
		statusAt = r.endOfEntry(g, statusAt)
	}
	return chosen && g.began <= statusAt
}

// endOfEntry returns the last moment at which readers with g's owner could join the entry that
// existed at the given time. An entry lasts as long as its readers overlap.
func (r *recorder) endOfEntry(g *grant, at time.Duration) time.Duration {
	end := at + timeoutsPerRound*g.call.timeout // the entry may be that of an attempt
	for _, reader := range r.lock(g.Name()).grants {
		sharesEntry := reader != g && reader.call.owner == g.call.owner
		if !sharesEntry || reader.began > end {
			continue
		}
		if reader.loss == nil {
			end = max(end, reader.ended)
		} else { // it stays until its release, or until its key would expire
			end = max(end, min(reader.call.finished, reader.until+reader.call.ttl))
		}
	}
	return end
}

// checkLossIsFinal checks, when a caller finishes its work, that a lost lock has not become valid
// again.
func (r *recorder) checkLossIsFinal(g *grant) {
	if g.loss != nil {
		stillLost := g.Err() != nil && g.Remaining() == 0 && context.Cause(g.Context()) != nil
		r.check(lossIsSignaled, stillLost, g.Name(), "%v is valid again after: %v", g, g.loss)
	} else if g.mustSurvive && r.Now()-g.at > g.call.ttl {
		r.coverage.countCheck(locksSurvive) // the lock has outlived its TTL
	}
}

// checkLostCallback checks that Trace.Lost is called at most once per grant. Lead and AcquireAll
// may be granted the same name several times.
func (r *recorder) checkLostCallback(c *call, name string) {
	c.losses[name]++
	r.check(lossIsSignaled, c.losses[name] <= c.timesGranted(name), name,
		"%v loses %d of %d grants", c, c.losses[name], c.timesGranted(name))
}

// checkValidityOfSet checks that a set does not outlast its first lock, and that Err agrees with Remaining.
func (r *recorder) checkValidityOfSet(c *call, set *redlock.Locks) {
	r.coverage.countUse(set.Lock, set.Remaining, set.Err)
	first := set.Lock(c.names[0])
	endsWithFirst := set.Remaining() <= first.Remaining()
	errAgrees := (set.Err() == nil) == (set.Remaining() > 0)
	r.check(lossIsSignaled, endsWithFirst && errAgrees, c.names[0],
		"the set of %v is valid for %v, and its first lock for %v", c, set.Remaining(), first.Remaining())
}
