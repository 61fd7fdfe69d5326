package live

import (
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/check"
)

// provesViolation reports whether result shows an unexpected safety violation that no stall can
// explain. Such a run must not be retried, or a lock that fails intermittently would pass.
func (r Run) provesViolation(result Result) bool {
	if r.Scenario.Expect[r.Scheme.Name][r.Guard] == chaos.Breaks {
		return false // the retry must also break the lock, so it hides nothing
	}
	v := result.Verdict
	early := beforeMasterOrClockFault(result.History)
	toleratesPauses := r.Guard == chaos.GuardReadsWrites || r.Guard == chaos.GuardCAS
	needsExclusion := r.Guard == chaos.NoGuard && v.Overlaps > 0 || v.DoubleGrants > 0
	switch {
	case toleratesPauses && v.Corruptions > 0,
		needsExclusion && grantsDuringLease(early),
		r.Guard.UsesTokens() && check.Judge(early, check.Criteria{}).TokenFaults > 0:
		return true
	}
	// Many rules (see chaos.Scenario) infer a bug from a missing key, but the key may have expired
	// during a stall.
	m := result.History.Mistake()
	return m != nil && !m.Liveness && (!r.Scenario.Rule || *m == chaos.BreaksPromise)
}

// beforeMasterOrClockFault returns the events before the first fault that can destroy a key or a
// counter. After that fault, a stall can decide whether a correct lock survives.
func beforeMasterOrClockFault(h chaos.History) chaos.History {
	destructive := []chaos.FaultKind{chaos.FaultKill, chaos.FaultDataLoss, chaos.FaultClock}
	for i, e := range h {
		if e.Kind == chaos.Began && slices.Contains(destructive, e.Fault) {
			return h[:i]
		}
	}
	return h
}

// grantsDuringLease reports whether two clients held conflicting leases that were valid at the same
// time. Leases with an unknown expiry are ignored.
func grantsDuringLease(h chaos.History) bool {
	grants := map[string]chaos.Event{} // by holder
	for _, e := range h {
		switch e.Kind {
		case chaos.Asked, chaos.Left, chaos.Died:
			delete(grants, e.Actor)
		case chaos.Acquired:
			for _, held := range grants {
				conflicts := e.Slot == held.Slot && !(e.Reader && held.Reader)
				if conflicts && overlap(e, held) > chaos.Rounding {
					return true
				}
			}
			grants[e.Actor] = e
		}
	}
	return false
}

// overlap returns how long two leases were both valid. It is not positive if they are disjoint or
// if either has an Until of 0.
func overlap(a, b chaos.Event) time.Duration { return min(a.Until, b.Until) - max(a.At, b.At) }
