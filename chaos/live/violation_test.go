package live

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/check"
	"github.com/quorumlock/quorumlock/chaos/live/masters/embedded"
	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

func TestStallDoesNotExcuseAProvenViolation(t *testing.T) {
	// Every grant has the same token, and a lease of 1 s.
	grant := func(client string, at time.Duration) chaos.Event {
		return chaos.Event{Kind: chaos.Acquired, Actor: client, At: at, Until: at + time.Second, Token: 1}
	}
	blame := func(m chaos.Mistake) chaos.History { return chaos.History{{Kind: chaos.Blamed, Mistake: &m}} }
	first, during, after := grant("1", 0), grant("2", time.Second/2), grant("2", time.Second)
	crash := chaos.Event{Kind: chaos.Began, Actor: "A", Fault: chaos.FaultKill}
	plain, fenced := Run{Guard: chaos.NoGuard}, Run{Guard: chaos.GuardReadsWrites}
	rule := Run{Guard: chaos.NoGuard, Scenario: chaos.Scenario{Rule: true}}

	tests := []struct {
		name    string
		run     Run
		history chaos.History
		want    chaos.Outcome
	}{
		{name: "two valid leases", run: plain, history: chaos.History{first, during, crash}, want: chaos.Breaks},
		{name: "an expired lease", run: plain, history: chaos.History{first, after}, want: chaos.Inconclusive},
		{name: "a grant after a crash", run: plain, history: chaos.History{first, crash, during}, want: chaos.Inconclusive},
		{name: "a repeated token", run: fenced, history: chaos.History{first, after}, want: chaos.Breaks},
		{name: "a token after a crash", run: fenced, history: chaos.History{first, crash, after}, want: chaos.Inconclusive},
		{name: "a safety bug", run: plain, history: blame(chaos.Mistake{}), want: chaos.Breaks},
		{name: "a liveness bug", run: plain, history: blame(chaos.WaitsForSilentMaster), want: chaos.Inconclusive},
		{name: "a broken promise", run: rule, history: blame(chaos.BreaksPromise), want: chaos.Breaks},
		{name: "a rule's other findings", run: rule, history: blame(chaos.Mistake{}), want: chaos.Inconclusive},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			verdict := check.Judge(tt.history, check.Criteria{Guard: tt.run.Guard, Reached: true})

			got := tt.run.discountIfStalled(Result{History: tt.history, Verdict: verdict, Stall: time.Hour})

			assert.Equal(t, tt.want, got.Verdict.Outcome)
		})
	}
}

func TestPlayUntilReachedKeepsAViolationBeforeAFailedStep(t *testing.T) {
	const alwaysGrants = `sh -c 'while read request; do echo "{\"granted\":true,\"remaining_ms\":600000}"; done'`

	run := Run{
		Pool:   masterstest.NewPool(t, embedded.Kind),
		Scheme: chaos.Scheme{Name: "mine", Program: alwaysGrants, Masters: 1},
		Guard:  chaos.NoGuard,
		Scenario: chaos.Scenario{TTL: 10 * time.Minute, Play: func(s *chaos.Script) {
			s.Client(1).TryAcquire()
			s.Client(2).TryAcquire()
			s.Require(false, "too slow")
		}},
	}

	result, attempts, err := PlayUntilReached(testenv.Bounded(t), run, func(Result) {})

	require.NoError(t, err)
	assert.Equal(t, chaos.Breaks, result.Verdict.Outcome, "error: %v\nhistory:\n%s", result.Err, result.History)
	assert.Equal(t, 1, attempts, "history:\n%s", result.History)
}
