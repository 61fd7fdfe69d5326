package sim

import (
	"slices"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/check"
	"github.com/quorumlock/quorumlock/chaos/internal/workload"
)

// An Outcome is the result of a run.
type Outcome struct {
	History chaos.History // valid until the Runner's next run
	Verdict check.Verdict
	Events  int // events run by the event loop
}

func (w *World) outcome(complete bool) Outcome {
	h := w.history
	criteria := check.Criteria{
		Guard:           w.plan.Guard,
		Reached:         w.faultApplied || len(w.plan.Faults) == 0,
		Unfinished:      !complete,
		TokensMayRepeat: w.scheme.MayRepeatTokens(w.plan.Guard) && !w.plan.Bare && w.plan.hasWrongClockAndDataLoss(),
	}
	if w.plan.checksProgress() {
		h = w.withProgress()
	} else if w.plan.onlyCrashes() {
		criteria.Lease = maxUnheld
	}
	return Outcome{History: h, Verdict: check.Judge(h, criteria), Events: w.kernel.events}
}

// maxUnheld bounds how long a dead client's lock may remain unavailable (deadlock freedom, under
// "Safety and Liveness Guarantees" in "Distributed locks with Redis"). It allows for the lease plus
// two retry delays of up to twice RetryDelay each, because the first attempts of two waiters may
// block each other.
const maxUnheld = TTL + 4*workload.RetryDelay

// onlyCrashes reports whether crashes are the only faults in the plan that could delay the next
// client.
func (p Plan) onlyCrashes() bool {
	return !slices.ContainsFunc(p.Faults, func(i Injection) bool {
		return i.Fault != "crash" && !i.setsClientClock()
	})
}
