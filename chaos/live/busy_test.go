package live

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/check"
)

func TestStallExcusesOnlyWhatItCanCause(t *testing.T) {
	const long, medium, short = 150 * time.Millisecond, 50 * time.Millisecond, time.Millisecond
	held := check.Verdict{Outcome: chaos.Holds}
	corrupt := check.Verdict{Outcome: chaos.Breaks, Corruptions: 1}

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
	program := builtIn // a lock program has no expected outcome
	program.Scheme = chaos.Scheme{Name: "mine", Program: "mine"}
	rule := program // in a rule, a single timeout can hide a bug
	rule.Scenario.Rule = true

	tests := []struct {
		name    string
		run     Run
		verdict check.Verdict
		stall   time.Duration
		excused bool
	}{
		{name: "expected outcome", run: builtIn, verdict: held, stall: long},
		{name: "unexpected outcome", run: builtIn, verdict: corrupt, stall: long, excused: true},
		{name: "short stall", run: builtIn, verdict: corrupt, stall: short},
		{name: "long timeouts", run: builtIn.doubled().doubled(), verdict: corrupt, stall: long},
		{name: "corruption despite a guard", run: guarded, verdict: corrupt, stall: long},
		{name: "no expectation", run: program, verdict: held, stall: long, excused: true},
		{name: "stall far below the lease", run: program, verdict: held, stall: medium},
		{name: "stall may hide a bug", run: rule, verdict: held, stall: medium, excused: true},
		{name: "rule holds", run: rule, verdict: held, stall: short},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			got := tt.run.discountIfStalled(Result{Verdict: tt.verdict, Stall: tt.stall})

			if tt.excused {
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
