package rule

// This file checks the run of a plan. Without a guard the lock itself must be exclusive, and with a
// guard only the data must be correct. In both cases, no lease may be too long, and the clients
// must finish.

import "github.com/quorumlock/quorumlock/chaos/internal/check"

// CheckLock returns the rule that a run without a guard violates, or None.
func CheckLock(v check.Verdict) Rule {
	switch {
	case v.Overlaps > 0:
		return OneHolder
	case v.TokenFaults > 0:
		return TokensGrow
	case v.Overdue > 0:
		return NoOverlongLease
	case v.Unfinished:
		return ClientsFinish
	}
	return None
}

// CheckData returns the rule that a run with a guard violates, or None. Its holders may overlap.
func CheckData(v check.Verdict) Rule {
	switch {
	case v.Corruptions > 0:
		return NoLostUpdate
	case v.Overdue > 0:
		return NoOverlongLease
	case v.Unfinished:
		return ClientsFinish
	}
	return None
}
