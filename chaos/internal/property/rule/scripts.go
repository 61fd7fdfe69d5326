package rule

// This file checks the run of a script. Tokens must grow, no update may be lost, and the clients
// must finish. Without a guard, there must also be only one holder at a time.

import (
	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/check"
)

// A Result is what the rules need to know about the run of a script.
type Result struct {
	Guard   chaos.Guard
	History chaos.History
	Verdict check.Verdict
	Err     error // why the run stopped early, if it did
}

// Check returns the first rule that the run violates, or None. With fencing, two holders are
// allowed if a fault explains them.
func Check(r Result) Rule {
	if violated := CheckSafety(r); violated != None {
		return violated
	}

	switch v := r.Verdict; {
	case r.Guard == chaos.NoGuard && v.Overlaps > 0:
		return OneHolder
	case v.Corruptions > 0 || v.Repeated > 0:
		return NoLostUpdate
	// A guard that refused every client would pass the other rules.
	case v.Refusals > 0 && v.Overlaps == 0:
		return NoNeedlessRefusal
	case v.Outcome != chaos.Holds || r.Err != nil:
		return ClientsFinish
	}
	return None
}

// CheckSafety returns a violated rule that a busy machine cannot explain, or None. It also works
// on an incomplete run.
func CheckSafety(r Result) Rule {
	v, mistake := r.Verdict, r.History.Mistake()
	switch {
	case mistake != nil && !mistake.Liveness:
		return Rule(mistake.What) // ViolatedIf stores the rule here
	case v.TokenFaults > 0:
		return TokensGrow
	case r.Guard == chaos.GuardReadsWrites && v.Corruptions+v.Repeated > 0:
		return NoLostUpdate
	}
	return None
}
