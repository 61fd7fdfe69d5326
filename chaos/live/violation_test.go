package live

import (
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/check"
	"github.com/quorumlock/quorumlock/chaos/live/masters/embedded"
	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

func TestStallDoesNotExcuseAProvenViolation(t *testing.T) {
	grant := func(client string, at time.Duration) chaos.Event {
		return chaos.Event{Kind: chaos.Acquired, Actor: client, At: at, Until: at + time.Second, Token: 1}
	}
	blame := func(m chaos.Mistake) chaos.History { return chaos.History{{Kind: chaos.Blamed, Mistake: &m}} }
	first, during, after := grant("1", 0), grant("2", time.Second/2), grant("2", time.Second)
	crash := chaos.Event{Kind: chaos.Began, Actor: "A", Fault: chaos.FaultKill}
	plain, fenced := Run{Guard: chaos.NoGuard}, Run{Guard: chaos.GuardReadsWrites}
	rule := Run{Guard: chaos.NoGuard, Scenario: chaos.Scenario{Rule: true}}
	for name, test := range map[string]struct {
		run     Run
		history chaos.History
		want    chaos.Outcome
	}{
		"two valid leases":        {plain, chaos.History{first, during, crash}, chaos.Breaks},
		"an expired lease":        {plain, chaos.History{first, after}, chaos.Inconclusive},
		"a grant after a crash":   {plain, chaos.History{first, crash, during}, chaos.Inconclusive},
		"a repeated token":        {fenced, chaos.History{first, after}, chaos.Breaks},
		"a token after a crash":   {fenced, chaos.History{first, crash, after}, chaos.Inconclusive},
		"a safety bug":            {plain, blame(chaos.Mistake{}), chaos.Breaks},
		"a liveness bug":          {plain, blame(chaos.WaitsForSilentMaster), chaos.Inconclusive},
		"a broken promise":        {rule, blame(chaos.BreaksPromise), chaos.Breaks},
		"a rule's other findings": {rule, blame(chaos.Mistake{}), chaos.Inconclusive},
	} {
		verdict := check.Judge(test.history, check.Criteria{Guard: test.run.Guard, Reached: true})
		got := test.run.discountIfStalled(Result{History: test.history, Verdict: verdict, Stall: time.Hour})
		if got.Verdict.Outcome != test.want {
			t.Errorf("%s: outcome %s, want %s", name, got.Verdict.Outcome, test.want)
		}
	}
}

func TestPlayUntilReachedKeepsAViolationBeforeAFailedStep(t *testing.T) {
	const alwaysGrants = `sh -c 'while read request; do echo "{\"granted\":true,\"remaining_ms\":600000}"; done'`
	result, plays, err := PlayUntilReached(testenv.Bounded(t), Run{
		Pool:   masterstest.NewPool(t, embedded.Kind),
		Scheme: chaos.Scheme{Name: "mine", Program: alwaysGrants, Masters: 1},
		Guard:  chaos.NoGuard,
		Scenario: chaos.Scenario{TTL: 10 * time.Minute, Play: func(s *chaos.Script) {
			s.Client(1).TryAcquire()
			s.Client(2).TryAcquire()
			s.Require(false, "too slow")
		}},
	}, func(Result) {})
	testenv.NoError(t, err)
	if result.Verdict.Outcome != chaos.Breaks || plays != 1 {
		t.Errorf("outcome %s after %d runs (%v), want a break in the first\n%s", result.Verdict.Outcome, plays, result.Err, result.History)
	}
}
