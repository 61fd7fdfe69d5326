package live

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/check"
)

// A stall is a time in which the harness had to wait for a CPU. It excuses an outcome by making the
// run inconclusive, so that the run is retried. That happens only if the outcome is not the
// expected one, and the stall is longer than the run tolerates.
func TestStallExcusesOnlyWhatItCanCause(t *testing.T) {
	const (
		short  = time.Millisecond
		medium = 50 * time.Millisecond
		long   = 150 * time.Millisecond
	)
	held := check.Verdict{Outcome: chaos.Holds}
	corrupt := check.Verdict{Outcome: chaos.Breaks, Corruptions: 1}

	// A built-in lock tolerates a stall of 50 ms, a quarter of its master timeout of 200 ms.
	builtIn := Run{
		Scheme: chaos.Scheme{Name: "lock"},
		Guard:  chaos.NoGuard,
		Scenario: chaos.Scenario{
			TTL:    400 * time.Millisecond,
			Expect: map[string]chaos.Expectation{"lock": chaos.Everywhere(chaos.Holds)},
		},
	}
	guarded := builtIn
	guarded.Guard = chaos.GuardReadsWrites
	retriedTwice := builtIn.doubled().doubled() // tolerates 200 ms

	// An external lock program has no expected outcome. It tolerates 100 ms, a quarter of its lease.
	program := builtIn
	program.Scheme = chaos.Scheme{Name: "mine", Program: "mine"}

	// A rule is a scenario that every correct lock passes. It tolerates only 25 ms, a sixteenth of
	// the lease, because a single timeout can hide a bug.
	rule := program
	rule.Scenario.Rule = true

	tests := []struct {
		name        string
		run         Run
		verdict     check.Verdict
		stall       time.Duration
		wantExcused bool
	}{
		{name: "expected outcome", run: builtIn, verdict: held, stall: long},
		{name: "unexpected outcome", run: builtIn, verdict: corrupt, stall: long, wantExcused: true},
		{name: "short stall", run: builtIn, verdict: corrupt, stall: short},
		{name: "long timeouts", run: retriedTwice, verdict: corrupt, stall: long},
		// A guard must protect the data however long a client stalls.
		{name: "corruption despite a guard", run: guarded, verdict: corrupt, stall: long},
		{name: "no expectation", run: program, verdict: held, stall: long, wantExcused: true},
		{name: "stall far below the lease", run: program, verdict: held, stall: medium},
		{name: "stall may hide a bug", run: rule, verdict: held, stall: medium, wantExcused: true},
		{name: "rule holds", run: rule, verdict: held, stall: short},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			got := tt.run.discountIfStalled(Result{Verdict: tt.verdict, Stall: tt.stall})

			if tt.wantExcused {
				assert.ErrorIs(t, got.Err, ErrBusy)
				assert.Equal(t, chaos.Inconclusive, got.Verdict.Outcome)
			} else {
				assert.NotErrorIs(t, got.Err, ErrBusy)
				assert.NotEqual(t, chaos.Inconclusive, got.Verdict.Outcome)
			}
		})
	}
}

// All runs of a scenario share its Sentinel settings, so one run's retry must not change them.
func TestDoubledChangesOnlyACopyOfTheSentinelSettings(t *testing.T) {
	original := chaos.Sentinel{DownAfter: 1, Lag: 2, Wait: 3, MaxLag: 4}
	shared := original
	r := Run{Scenario: chaos.Scenario{Sentinel: &shared}}

	retry := r.doubled()

	assert.Equal(t, original, shared)
	assert.Equal(t, chaos.Sentinel{DownAfter: 2, Lag: 4, Wait: 6, MaxLag: 8}, *retry.Scenario.Sentinel)
}
