package verify

import (
	"errors"
	"os"
	"slices"

	"github.com/quorumlock/quorumlock/internal/lockctx"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/plan"
)

// The checkers in this file cover a client with more calls than it can serve at once: they wait, rather than
// time out on healthy masters, and an error names that wait only if there can have been one.
//
// r.check(guarantee, condition, ...) reports a violation of the guarantee if the condition is false.

func isOverload(err error) bool { return errors.Is(err, lockctx.ErrOverloaded) }

// checkOverload checks the error of a call that has just returned without its locks.
func (r *recorder) checkOverload(c *call, err error) {
	if !isOverload(err) {
		return
	}
	r.check(overloadMakesCallersWait, r.mayBeOverloaded(c.process), c.names[0],
		"%v has too few calls for this error: %v", c.process, err)
	r.check(overloadMakesCallersWait, len(ReasonsOf(err)) == 0, c.names[0], "%v gives another reason too: %v", c, err)
}

// mayBeOverloaded reports whether a client's callers can fill its gate.
func (r *recorder) mayBeOverloaded(p *process) bool {
	const lowestLimit = 16
	callers := 0
	for _, c := range r.plan.Callers {
		if c.Client == p.Number {
			callers += len(c.Members()) * max(c.Many, len(c.Locks))
		}
	}
	return p.Limit > 0 || 2*callers >= lowestLimit // a caller's release may still be in flight
}

// checkRefusal checks that an attempt has not timed out in a plan without faults.
func (r *recorder) checkRefusal(c *call, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()

	// A request may have to wait for an earlier batch, a handshake and the script's text.
	isDistant := requestTrips*c.process.LongestTrip() > c.timeout
	if slices.ContainsFunc(r.allFaults, func(f plan.Fault) bool { return f.Aim != nil || f.At <= r.Now() }) || isDistant {
		return
	}
	timedOut := errors.Is(err, redlock.ErrNoQuorum) && errors.Is(err, os.ErrDeadlineExceeded)
	r.check(overloadMakesCallersWait, !timedOut, c.names[0], "%v times out on healthy masters: %v", c, err)
}
