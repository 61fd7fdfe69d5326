//go:build unix

package cli

import (
	"context"
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/report"
)

// emptyLockFlag is the value of --lock that make passes if the user has not given a lock.
const emptyLockFlag = ""

// A run is required if a correct lock is expected to hold in it. Even a correct lock may break in gc-pause, so
// that run counts neither for nor against the lock.
func TestEndWithVerdictPassesOnlyALockWhoseRequiredRunsHeld(t *testing.T) {
	// resultsOf returns the results of a run that compares etcd with the user's lock, "mine".
	resultsOf := func(cells ...report.Cell) report.Results {
		return report.Results{Locks: []report.Lock{{Name: "etcd"}, {Name: "mine"}}, Cells: cells}
	}
	mine := func(c report.Cell) report.Cell {
		c.Scheme, c.Guard = "mine", chaos.NoGuard
		return c
	}

	held := mine(report.Cell{Fault: "take-turns", Expected: chaos.Holds, Verdict: chaos.Holds})
	broke := mine(report.Cell{Fault: "cleanup", Expected: chaos.Holds, Verdict: chaos.Breaks})
	paused := mine(report.Cell{Fault: "gc-pause", Expected: chaos.Unknown, Verdict: chaos.Breaks})
	crashed := mine(report.Cell{Fault: "lease-end", Expected: chaos.Holds, Verdict: chaos.Inconclusive})
	impossible := mine(report.Cell{Fault: "extend-race", Expected: chaos.Inconclusive, Verdict: chaos.Inconclusive})
	heldAnyway := mine(report.Cell{Fault: "failover", Expected: chaos.Unknown, Verdict: chaos.Holds})
	guarded := paused
	guarded.Guard, guarded.Verdict = chaos.GuardCAS, chaos.Holds
	busy := crashed
	busy.Busy = true
	otherLockBroke := broke
	otherLockBroke.Scheme = "redlock"

	tests := []struct {
		name    string
		results report.Results
		runErr  error // what the run returned, which endWithVerdict must pass on
		want    string
	}{
		{
			name:    "only an excusable break",
			results: resultsOf(held, held, held, paused),
			want:    "PASSED: lock mine showed no bugs. Scenarios: 3 of 4 passed, 1 broke where a correct lock may break too.",
		},
		{
			name:    "impossible scenario",
			results: resultsOf(held, impossible),
			want:    "PASSED: lock mine showed no bugs. Scenarios: 1 of 2 passed, 1 had no result.",
		},
		{
			name:    "each scenario counts once, even if it is not required",
			results: resultsOf(held, heldAnyway, paused, guarded),
			want:    "PASSED: lock mine showed no bugs. Scenarios: 2 of 3 passed, 1 broke where a correct lock may break too.",
		},
		{
			name:    "another lock breaks",
			results: resultsOf(held, otherLockBroke),
			runErr:  status(unexpected),
			want:    "PASSED: lock mine showed no bugs. Scenarios: 1 of 1 passed.",
		},
		{
			name:    "bug outranks an inconclusive run",
			results: resultsOf(held, broke, crashed),
			runErr:  status(unexpected),
			want:    "FAILED: cleanup found a bug in lock mine.",
		},
		{
			name:    "bug before an interrupt",
			results: resultsOf(broke),
			runErr:  context.Canceled,
			want:    "FAILED: cleanup found a bug in lock mine.",
		},
		{
			name:    "bug before any scenario",
			results: report.Results{},
			runErr:  status(unexpected),
			want:    "FAILED: the harness found a bug in your lock before the first scenario.",
		},
		{
			name:    "inconclusive run",
			results: resultsOf(held, crashed),
			runErr:  status(inconclusive),
			want:    "NO VERDICT: lock mine was inconclusive in lease-end.",
		},
		{
			name:    "busy machine",
			results: resultsOf(held, busy),
			runErr:  status(inconclusive),
			want:    "NO VERDICT: lock mine was inconclusive in lease-end.",
		},
		{
			name:    "no revealing scenario",
			results: resultsOf(paused),
			want:    "NO VERDICT: lock mine was not tested in any scenario that could reveal a bug.",
		},
		{
			name:    "interrupted",
			results: resultsOf(held),
			runErr:  context.Canceled,
			want:    "NO VERDICT: the run stopped before lock mine was fully tested.",
		},
		{
			name:    "interrupted at the start",
			results: report.Results{},
			runErr:  context.Canceled,
			want:    "NO VERDICT: the run stopped before your lock was tested.",
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			var out strings.Builder

			err := endWithVerdict(&out, []string{emptyLockFlag, "mine=./lock"}, tt.results, tt.runErr)
			if errors.Is(err, context.Canceled) { // main prints such an error
				out.WriteString(err.Error())
			}

			assert.Equal(t, tt.want, lastLineOf(out.String()))
			assert.ErrorIs(t, err, tt.runErr)
		})
	}
}

func TestEndWithVerdictAddsNothingWithoutALock(t *testing.T) {
	var out strings.Builder

	err := endWithVerdict(&out, []string{emptyLockFlag}, report.Results{}, nil)

	require.NoError(t, err)
	assert.Empty(t, out.String())
}

// lastLineOf returns the last line of text that is not blank.
func lastLineOf(text string) string {
	text = strings.TrimSpace(text)
	return text[strings.LastIndex(text, "\n")+1:]
}

func TestRunIsInconclusiveIfNothingWasSelectedForALockThatItShouldTest(t *testing.T) {
	results := report.Results{Locks: []report.Lock{{Name: "a"}, {Name: "b"}}, Cells: []report.Cell{{Scheme: "a"}}}
	var flags runFlags
	flags.Locks = []string{"a=./a", "b=./b"}

	for scheme, want := range map[string]error{"": status(inconclusive), "a": nil, "b": status(inconclusive)} {
		flags.Scheme = scheme
		assert.Equal(t, want, requireRuns(flags, results), "--scheme %q", scheme)
	}
	assert.Contains(t, verdictOn("b", results.Cells, false), "need a lock with tokens")
}

func TestCountCombinationsGivesTheReasonForEachImpossibleOne(t *testing.T) {
	noLease := report.Cell{World: report.Live, Verdict: chaos.Inconclusive, Expected: chaos.Inconclusive, Why: "the lock has no lease"}
	noReplica := noLease
	noReplica.Why, noReplica.LacksFault = "no replica can be started", true
	results := report.Results{Cells: []report.Cell{{World: report.Live}, noLease, noReplica, noReplica, {World: report.Sim}}}
	assert.NotContains(t, countCombinations(results), "real Redis")

	results.Meta.Nodes = "embedded"
	assert.Equal(t, `the harness has tested 2 combinations of lock, fault and guard.
Not possible: 2 more, because the faults need real Redis.
Not possible: 1 more, because the lock has no lease.
`, countCombinations(results))
}
