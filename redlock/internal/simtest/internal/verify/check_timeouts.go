package verify

import (
	"cmp"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/plan"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/world"
)

// The checkers in this file verify that every call returns in time, even without a quorum: at its
// deadline or cancelation, and within two master timeouts once the masters are silent.
//
// Times are measured from the start of the run. A process is a running client, a grant is one acquired
// lock, and slack(d) allows for clock drift and rounding during a wait of d.
//
// r.check(guarantee, condition, ...) reports a violation of the guarantee if the condition is false.

const (
	timeoutsPerRound = 2           // guarantees.md lets a call wait two master timeouts for an answer
	fewTimeouts      = 10          // what "a few master timeouts" means
	checkTimeout     = time.Second // the master timeout of a check, unless the client has chosen one
)

// An operation names the method whose duration is checked. An acquisition goes by its CallKind.
type operation string

const (
	opExtend  operation = "Extend"
	opRelease operation = "Release"
	opRevoke  operation = "Revoke"
	opStatus  operation = "Status"
	opCheck   operation = "Check"
)

// checkContext checks that an operation that has just returned did not outlast its deadline (0 for
// none), its client's Close, or a cancelation.
func (r *recorder) checkContext(c *call, op operation, began, deadline time.Duration) {
	// Time is virtual, so the operation must return at the very moment of its deadline.
	if took := r.Now() - began; deadline > 0 && took >= deadline {
		r.check(waitsEndWithContext, took == deadline, c.names[0],
			"%s of %v returns %v after its deadline", op, c, took-deadline)
	}

	p := c.process
	closedMeanwhile := began <= p.ended && p.ended <= r.Now()
	if closedMeanwhile {
		late := r.Now() - p.ended
		r.check(goroutinesEnd, late <= fewTimeouts*p.longestTimeout, c.names[0],
			"%s of %v returns %v after Close", op, c, late)
	}

	hasOwnContext := op == opRelease && c.End == plan.ReleasesSoon
	for _, at := range c.process.cancelations {
		if at > began && !hasOwnContext {
			r.check(waitsEndWithContext, r.Now() == at, c.names[0],
				"%s of %v returns %v after its cancelation", op, c, r.Now()-at)
		}
	}
}

// checkTimeouts checks that an operation that has just returned waited for at most two timeouts
// after its first request, or after the masters' last reply.
func (r *recorder) checkTimeouts(p *process, op operation, began, timeout time.Duration) {
	silentSince := began
	for _, l := range p.Links {
		silentSince = max(silentSince, l.Traffic().LastReply.Sub(r.Start))
	}
	if took := r.Now() - silentSince; took > 0 && !p.waitsAtGate() {
		r.check(callsTimeOut, took <= timeoutsPerRound*timeout+slack(took), world.AllLocks,
			"%s of %v waits %v for silent masters; the timeout is %v", op, p, took, timeout)
	}
}

// checkAcquisition checks how long an acquisition that has just returned waited for replies.
func (r *recorder) checkAcquisition(c *call) {
	if c.waits() && c.MaxWait == 0 {
		return // the call keeps asking until its context is done
	}
	timedOut := c.Deadline > 0 && r.Now()-c.start >= c.Deadline
	interrupted := c.process.closed() || c.canceled() || timedOut
	if interrupted && r.quorumReplied(c.process, c.lastAsked) {
		return // the call may have been pausing for a rival; checkContext covers its return
	}

	lastAsked := c.since
	if c.waits() {
		// The call makes its last attempt when its maximum wait has passed.
		lastAsked += c.MaxWait + slack(c.MaxWait)
	}
	// Before its last attempt, the call may have paused to make way for a rival.
	lastAsked = max(lastAsked, c.lastAsked)

	r.checkTimeouts(c.process, operation(c.Call), lastAsked, c.acquisitionTimeout())
}

// acquisitionTimeout returns the call's master timeout, plus allowances for its work after a grant.
func (c *call) acquisitionTimeout() time.Duration {
	timeout := c.timeout
	if c.Call == plan.CallAcquireAll && c.timesGranted(c.names...) > 0 {
		// After a timeout, AcquireAll may wait as long again to give its locks back.
		timeout += c.timeout
	}
	if c.MinHold > c.ttl && c.timesGranted(c.names...) > 0 {
		// The extension that places the minimum hold may take the whole first lease. checkTimeouts
		// allows two timeouts, so each gets half of the lease.
		timeout += c.firstLease() / timeoutsPerRound
	}
	return timeout
}

// quorumReplied reports whether a quorum of masters has replied to a client since the given time.
func (r *recorder) quorumReplied(p *process, since time.Duration) bool {
	replied := 0
	for _, l := range p.Links {
		if l.Traffic().LastReply.Sub(r.Start) > since {
			replied++
		}
	}
	return replied >= p.QuorumSize()
}

// checkExtension checks that an extension returned no later than its lease expired.
func (r *recorder) checkExtension(grants []*grant, began time.Duration) {
	until := began
	for _, g := range grants {
		until = max(until, g.until)
	}
	r.check(extensionEndsWithLease, r.Now() <= until+rounding, grants[0].Name(),
		"Extend of %v returns %v after its lease", grants[0], r.Now()-until)
}

// checkRelease checks the duration of a release that has just returned. A single lock needs one
// reply from each master. A set may need several, because the client sends its releases a few at a
// time.
func (r *recorder) checkRelease(c *call, began time.Duration) {
	if c.process.waitsAtGate() {
		return
	}
	if c.Call == plan.CallAcquireAll {
		r.checkTimeouts(c.process, opRelease, began, c.timeout)
		return
	}
	took, rounds := r.Now()-began, time.Duration(1)
	if r.mayBeOverloaded(c.process) {
		rounds++ // it may wait at the gate until an earlier round has timed out
	}
	r.check(callsTimeOut, took <= rounds*timeoutsPerRound*c.timeout+slack(c.timeout), c.names[0],
		"Release of %v takes %v", c, took)
}

// dialTimeout is the default of go-redis.
const dialTimeout = 5 * time.Second

// timeoutOfCheck returns the timeout that checkTimeouts applies to a call of Check or CheckLocks.
func (r *recorder) timeoutOfCheck(p *process, began time.Duration) time.Duration {
	timeout := cmp.Or(p.Timeout, checkTimeout)
	connecting := p.LongestTrip()
	allowDials := []plan.FaultKind{
		plan.FaultStall, plan.FaultSlowReplies, plan.FaultLateRequests, plan.FaultBlackHole, plan.FaultDrop,
	}
	hindersDials := func(f plan.Fault) bool { return !slices.Contains(allowDials, f.Kind) }
	if slices.ContainsFunc(r.plan.Faults, hindersDials) {
		connecting += max(dialTimeout, 2*timeout) // go-redis may dial again
	}
	// A check also waits for a new connection, as long as the dial timeout allows. checkTimeouts
	// allows two timeouts, so each gets half of that time.
	timeout += connecting / timeoutsPerRound

	// A check asks in up to four steps: for the settings, the channels, other lists and the keys. If
	// a master falls silent in the middle, the later steps may still count it as available, and each
	// waits for it.
	if r.faultBegan(began) {
		timeout *= 4
	}
	return timeout
}
