package verify

import (
	"context"
	"errors"
	"slices"
	"strconv"
	"time"

	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/plan"
)

// The checkers in this file cover what the documentation promises about individual calls, outside
// its lists of guarantees. Each reports under the guarantee that is closest to its promise.
//
// A process is a running client, and a grant is one acquired lock. Times count from the run's start.
// r.check(guarantee, condition, ...) reports a violation of the guarantee if the condition is false.
// slack(d) allows for clock drift and rounding during a wait of d.

// checkFailure checks a call that has just returned without its locks. A call that waits must
// outlast all holders and outages, and its error must give the reason for giving up.
func (r *recorder) checkFailure(c *call, err error) {
	if !c.waits() {
		return
	}

	canceled := errors.Is(err, context.Canceled) && c.canceled()
	timedOut := errors.Is(err, context.DeadlineExceeded) && c.Deadline > 0
	contextDone := canceled || timedOut
	waited := r.Now() - c.start
	lostALock := errors.Is(err, redlock.ErrExpired) || errors.Is(err, redlock.ErrLost)
	setLostALock := c.Call == plan.CallAcquireAll && lostALock
	maxWaitPassed := c.MaxWait > 0 && (waited+slack(waited) >= c.MaxWait || r.hasClockJump(c))
	closed := c.process.closed()

	mayGiveUp := contextDone || closed || maxWaitPassed || setLostALock
	r.check(freeLockIsGranted, mayGiveUp, c.names[0], "%v gives up after %v: %v", c, waited, err)
	if !closed && !setLostALock {
		r.checkReason(c, err, contextDone)
	}
}

// checkReason checks the reason that a failed wait reports. There must be exactly one, and it must
// not be ErrHeld if the client has had no recent evidence of a holder.
func (r *recorder) checkReason(c *call, err error, contextDone bool) {
	if c.timesGranted(c.names...) > 0 {
		return // the error may be about an earlier term, another lock of the set, or the minimum hold
	}

	if isOverload(err) {
		return // see checkOverload
	}

	reasons := ReasonsOf(err)
	neverAsked := contextDone && len(reasons) == 0 && c.lastAsked == 0
	r.check(freeLockIsGranted, len(reasons) == 1 || neverAsked, c.names[0],
		"%v gives %d reasons: %v", c, len(reasons), err)

	if errors.Is(err, redlock.ErrHeld) && !c.process.OtherLibraries {
		const maxEvidenceAge = 5 * time.Second // how old the evidence may be; see redlock.ErrHeld
		lag := max(maxEvidenceAge, c.process.MaxBackoff()) + fewTimeouts*c.process.longestTimeout
		hasEvidence := r.quorumReplied(c.process, max(r.Now()-lag, 0)) || r.heldLocally(c, r.Now()-lag)
		r.check(freeLockIsGranted, hasEvidence, c.names[0], "%v reports an outage as: %v", c, err)
	}
}

// heldLocally reports whether c's client has held one of c's locks since the given time.
func (r *recorder) heldLocally(c *call, since time.Duration) bool {
	isLocal := func(g *grant) bool { return g.call.process == c.process && g.ended > since }
	return slices.ContainsFunc(c.names, func(name string) bool {
		return slices.ContainsFunc(r.lock(name).grants, isLocal)
	})
}

// hasClockJump reports whether a fault of the plan steps the wall clock of a call's client. The client
// goes by the faster of its two clocks, so its waits and leases may then end early.
func (r *recorder) hasClockJump(c *call) bool {
	return slices.ContainsFunc(r.plan.Faults, func(f plan.Fault) bool { return f.StepsClockOf(c.Client) })
}

// checkMaxWait checks that a call returned soon after its maximum wait, even if the masters kept
// answering.
func (r *recorder) checkMaxWait(c *call) {
	if c.MaxWait <= 0 || !c.waits() {
		return
	}

	allowed := c.MaxWait + fewTimeouts*c.timeout // for its last attempt, which may meet rivals
	if c.MinHold > c.ttl {
		allowed += c.firstLease() // the extension that places the hold may take the whole first lease
	}

	waited := r.Now() - c.since
	r.check(waitsEndWithContext, waited <= allowed+slack(allowed), c.names[0],
		"%v waits for %v; its maximum is %v", c, waited, c.MaxWait)
}

// checkQueueOrder checks that a new grant has not overtaken an earlier caller in its client's queue.
func (r *recorder) checkQueueOrder(l *lock, g *grant) {
	if !queuesAtOnce(g.call) {
		return
	}
	for _, c := range l.waiters() {
		sameQueue := c.process == g.call.process && queuesAtOnce(c)
		if c != g.call && sameQueue {
			r.check(waitersAreServed, c.start >= g.call.start, l.name,
				"%v passes %v in the queue of their client", g, c)
		}
	}
}

// queuesAtOnce reports whether a call enters the queue at its start, and stays until it returns.
func queuesAtOnce(c *call) bool {
	usesQueue := c.Call == plan.CallAcquire || c.Call == plan.CallDo
	asksMastersFirst := c.Shared || c.SlotCount() > 1
	mayEnterAgain := c.MinHold > c.ttl // if the extension that places its hold fails
	return usesQueue && !asksMastersFirst && !mayEnterAgain
}

// checkWorkContext checks that a job's context was canceled as soon as one of its locks ended. Only
// the contexts of Do and Lead may be canceled for another reason.
func (r *recorder) checkWorkContext(c *call, h lockHandle) {
	r.mu.Lock()
	defer r.mu.Unlock()

	for _, g := range h.grants {
		r.check(lossIsSignaled, g.ended >= r.Now(), g.Name(),
			"%v has ended at %v, and the context of its work has not", g, g.ended)
	}

	endsWithCaller := c.Call == plan.CallDo || c.Call == plan.CallLead || c.Call == plan.CallNestedSet
	if h.ctx.Err() != nil && !endsWithCaller {
		lost := slices.ContainsFunc(h.grants, func(g *grant) bool { return g.Err() != nil })
		r.check(lossIsSignaled, lost, c.names[0],
			"the context of %v has ended without its lock: %v", c, context.Cause(h.ctx))
	}
}

// checkKeys checks the keys behind all current leases and minimum holds. A request that arrives
// late, or that belongs to another call, must not shorten or delete them.
func (r *recorder) checkKeys() {
	r.mu.Lock()
	defer r.mu.Unlock()

	var stillActive []*grant
	for _, g := range r.activeGrants {
		lease, hold := r.leaseLeft(g), r.holdLeft(g)
		r.checkQuorumKeepsKey(oneHolder, g, lease)
		if hold > lease {
			r.checkQuorumKeepsKey(holdIsKept, g, hold)
		}
		if lease != 0 || hold != 0 {
			stillActive = append(stillActive, g)
		}
	}
	r.activeGrants = stillActive
}

// checkLeaseLength checks that a new or extended lease is not too long. This needs no crash: if the
// holder died now, its lock would stay taken for the whole lease.
func (r *recorder) checkLeaseLength(g *grant, left time.Duration) {
	c := g.call
	clockJumps := r.hasClockJump(c) // a jump can make a punctual extension look late
	allowed := max(c.ttl, g.at+c.MinHold-r.Now())
	if c.ExtendLimit() == 0 && (g.extendsLate || clockJumps) {
		allowed = max(c.ttl, c.MinHold) // the hold becomes the TTL of a holder that extends late
	}
	r.check(deadHolderFreesLock, left <= allowed+slack(allowed), g.Name(),
		"%v is valid for %v; allowed: %v", g, left, allowed)
}

// leaseLeft returns the rest of a lease, converted from the client's drifting clock to true time.
func (r *recorder) leaseLeft(g *grant) time.Duration {
	r.coverage.countUse(g.Remaining)
	clockRate := 1 + g.call.process.Clock.Drift
	return time.Duration(float64(g.Remaining()) / clockRate)
}

// holdLeft returns for how long the minimum hold of a grant must still keep other clients out, apart
// from the drift. A revocation ends a hold, and so does CancelMinHold.
func (r *recorder) holdLeft(g *grant) time.Duration {
	statusAt, passedToRevoke := r.lock(g.Name()).revocations[g.call.owner]
	revoked := passedToRevoke && g.began <= statusAt // Revoke affects only what Status has reported
	if revoked || !g.keepHold {
		return 0
	}
	hold := g.call.MinHold
	return max(g.began+hold-slack(hold)-r.Now(), 0)
}

// checkCounters checks that a quorum has stored a new token, because otherwise the other masters
// could grant a smaller one. A faulty master may have lost a counter that it acknowledged, so plans
// with such a master rely on checkTokens alone.
func (r *recorder) checkCounters(g *grant) {
	if r.tolerance.faulty > 0 || g.Err() != nil {
		return
	}

	key := transport.CounterKey(g.key())

	counted := 0
	for master := range g.call.process.Links {
		text, _ := r.Masters[master].Get(key)
		if counter, _ := strconv.ParseInt(text, 10, 64); counter >= g.Token() {
			counted++
		}
	}
	r.check(tokensRise, counted >= g.call.process.QuorumSize(), g.Name(), "only %d masters have counted %v", counted, g)
}

// ReasonsOf returns the reasons for a wait that err matches.
func ReasonsOf(err error) (reasons []error) {
	for _, reason := range []error{redlock.ErrHeld, redlock.ErrNoQuorum, redlock.ErrExpired} {
		if errors.Is(err, reason) {
			reasons = append(reasons, reason)
		}
	}
	return reasons
}
