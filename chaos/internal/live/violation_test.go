package live

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/check"
	"github.com/quorumlock/quorumlock/internal/servers/masters/embedded"
	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// A run on a stalled machine normally counts as inconclusive, and is retried. A violation that no
// stall can cause must stand, or a lock that fails intermittently would pass on the retry.
func TestStallDoesNotExcuseAProvenViolation(t *testing.T) {
	// Every grant has the same token, which is a violation only if the guard uses tokens.
	const lease, repeatedToken = time.Second, 1
	grant := func(client string, at time.Duration) chaos.Event {
		return chaos.Event{Kind: chaos.Acquired, Actor: client, At: at, Until: at + lease, Token: repeatedToken}
	}
	firstGrant := grant("1", 0)
	grantDuringLease := grant("2", lease/2)
	grantAfterLease := grant("2", lease)

	// A crash can destroy a key or a counter, so it excuses the grants after it, but not those before it.
	masterCrash := chaos.Event{Kind: chaos.Began, Actor: "A", Fault: chaos.FaultKill}

	// These events are the bugs that a scenario reports by itself.
	safetyBug := chaos.Event{Kind: chaos.Blamed, Mistake: &chaos.Mistake{Liveness: false}}
	livenessBug := chaos.Event{Kind: chaos.Blamed, Mistake: &chaos.WaitsForSilentMaster}
	freedDuringLease := chaos.Event{Kind: chaos.Blamed, Mistake: &chaos.BreaksPromise}

	unguarded := Run{Guard: chaos.NoGuard}
	fenced := Run{Guard: chaos.GuardReadsWrites}
	// A rule is a scenario that every correct lock passes. Many rules infer a bug from a missing
	// key, which may simply have expired during the stall.
	rule := Run{Guard: chaos.NoGuard, Scenario: chaos.Scenario{Rule: true}}

	tests := []struct {
		name    string
		run     Run
		history chaos.History
		want    chaos.Outcome
	}{
		{
			name:    "two valid leases are proof",
			run:     unguarded,
			history: chaos.History{firstGrant, grantDuringLease, masterCrash},
			want:    chaos.Breaks,
		},
		{
			name:    "a second holder after the lease is excused",
			run:     unguarded,
			history: chaos.History{firstGrant, grantAfterLease},
			want:    chaos.Inconclusive,
		},
		{
			name:    "a second holder after a crash is excused",
			run:     unguarded,
			history: chaos.History{firstGrant, masterCrash, grantDuringLease},
			want:    chaos.Inconclusive,
		},
		{
			name:    "a repeated token is proof",
			run:     fenced,
			history: chaos.History{firstGrant, grantAfterLease},
			want:    chaos.Breaks,
		},
		{
			name:    "a repeated token after a crash is excused",
			run:     fenced,
			history: chaos.History{firstGrant, masterCrash, grantAfterLease},
			want:    chaos.Inconclusive,
		},
		{
			name:    "a safety bug is proof",
			run:     unguarded,
			history: chaos.History{safetyBug},
			want:    chaos.Breaks,
		},
		{
			name:    "a liveness bug is excused",
			run:     unguarded,
			history: chaos.History{livenessBug},
			want:    chaos.Inconclusive,
		},
		{
			name:    "in a rule, a lock that is free during its lease is proof",
			run:     rule,
			history: chaos.History{freedDuringLease},
			want:    chaos.Breaks,
		},
		{
			name:    "in a rule, any other safety bug is excused",
			run:     rule,
			history: chaos.History{safetyBug},
			want:    chaos.Inconclusive,
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			verdict := check.Judge(tt.history, check.Criteria{Guard: tt.run.Guard, Reached: true})
			stalledResult := Result{History: tt.history, Verdict: verdict, Stall: time.Hour}

			got := tt.run.discountIfStalled(stalledResult)

			assert.Equal(t, tt.want, got.Verdict.Outcome)
		})
	}
}

// A failed step normally causes a retry, which would discard the evidence of the two holders.
func TestPlayUntilReachedKeepsAViolationBeforeAFailedStep(t *testing.T) {
	// This lock program grants every request for the whole TTL of ten minutes.
	const alwaysGrants = `sh -c '
		while read request; do
			echo "{\"granted\":true,\"remaining_ms\":600000}"
		done'`

	run := Run{
		Pool:   masterstest.NewPool(t, embedded.Kind),
		Scheme: chaos.Scheme{Name: "mine", Program: alwaysGrants, Masters: 1},
		Guard:  chaos.NoGuard,
		Scenario: chaos.Scenario{TTL: 10 * time.Minute, Play: func(s *chaos.Script) {
			s.Client(1).TryAcquire()
			s.Client(2).TryAcquire()     // the violation
			s.Require(false, "too slow") // the failed step
		}},
	}

	result, attempts, err := PlayUntilReached(testenv.Bounded(t), run, func(Result) {})

	require.NoError(t, err)
	assert.Equal(t, chaos.Breaks, result.Verdict.Outcome, "error: %v\nhistory:\n%s", result.Err, result.History)
	assert.Equal(t, 1, attempts, "history:\n%s", result.History)
}
