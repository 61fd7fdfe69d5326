package live

import (
	"errors"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/check"
)

func TestStallExcusesOnlyWhatItCanCause(t *testing.T) {
	const long, medium, short = 150 * time.Millisecond, 50 * time.Millisecond, time.Millisecond
	held, damaged := check.Verdict{Outcome: chaos.Holds}, check.Verdict{Outcome: chaos.Breaks, Corruptions: 1}
	r := Run{Scheme: chaos.Scheme{Name: "lock"}, Guard: chaos.NoGuard,
		Scenario: chaos.Scenario{TTL: 400 * time.Millisecond, Expect: map[string]chaos.Expectation{"lock": chaos.Everywhere(chaos.Holds)}}}
	guarded, program := r, r
	guarded.Guard, program.Scheme = chaos.GuardReadsWrites, chaos.Scheme{Name: "mine", Program: "mine"}
	rule := program
	rule.Scenario.Rule = true
	for name, test := range map[string]struct {
		run     Run
		verdict check.Verdict
		stall   time.Duration
		excused bool
	}{
		"expected":             {r, held, long, false},
		"unexpected":           {r, damaged, long, true},
		"short stall":          {r, damaged, short, false},
		"long timeouts":        {r.doubled().doubled(), damaged, long, false},
		"damage under a guard": {guarded, damaged, long, false},
		"no expectation":       {program, held, long, true},
		"far below the lease":  {program, held, medium, false},
		"a hidden mistake":     {rule, held, medium, true},
		"a rule that holds":    {rule, held, short, false},
	} {
		got := test.run.discountIfStalled(Result{Verdict: test.verdict, Stall: test.stall})
		if errors.Is(got.Err, ErrBusy) != test.excused || (got.Verdict.Outcome == chaos.Inconclusive) != test.excused {
			t.Errorf("%s: %s, %v", name, got.Verdict.Outcome, got.Err)
		}
	}
}

// All runs of a scenario share its Sentinel settings, so one run's retry must not change them.
func TestDoubledChangesOnlyACopyOfTheSentinelSettings(t *testing.T) {
	original := chaos.Sentinel{DownAfter: 1, Lag: 2, Wait: 3, MaxLag: 4}
	shared := original
	r := Run{Scenario: chaos.Scenario{Sentinel: &shared}}

	retry := r.doubled()

	if shared != original {
		t.Errorf("the shared settings: got %+v, want %+v", shared, original)
	}
	want := chaos.Sentinel{DownAfter: 2, Lag: 4, Wait: 6, MaxLag: 8}
	if got := *retry.Scenario.Sentinel; got != want {
		t.Errorf("the retry's settings: got %+v, want %+v", got, want)
	}
}
