//go:build unix

package suite

import (
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/live"
	"github.com/quorumlock/quorumlock/internal/servers/masters/embedded"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// Only no-lock lets the second client in, so only no-lock needs another run with a guard.
func TestRunGuardsWhereNeededAddsGuardsOnlyWhereALockBroke(t *testing.T) {
	pool := newPool(t, embedded.Kind)
	scenario := chaos.Scenario{Name: "held", TTL: time.Minute, Play: func(s *chaos.Script) {
		s.Client(1).Acquire()
		s.Client(2).ExpectHeld()
		s.Client(1).Leave()
	}}
	var runs []live.Run
	for _, guard := range []chaos.Guard{chaos.NoGuard, chaos.GuardWrites} {
		for _, name := range []string{"no-lock", "single"} {
			scheme := schemeNamed(t, name)
			runs = append(runs, live.Run{Scenario: scenario, Scheme: scheme, Guard: guard})
		}
	}
	sel := selection{Jobs: 2, completed: map[runKey]runResult{}}

	cells, stories, err := sel.runGuardsWhereNeeded(testenv.Bounded(t), io.Discard, pool, runs)

	require.NoError(t, err)
	var ran []string
	for _, cell := range cells {
		ran = append(ran, cell.Scheme+" "+string(cell.Guard))
	}
	want := []string{"no-lock no-guard", "single no-guard", "no-lock writes"}
	assert.Equal(t, want, ran)
	assert.Len(t, stories, len(want))
}

func TestRunAllGivesAStoryTheCommandThatRepeatsIt(t *testing.T) {
	pool := newPool(t, embedded.Kind)
	scheme := schemeNamed(t, "single")
	scenario := chaos.Scenario{Name: "one-holder", TTL: time.Minute, Play: func(s *chaos.Script) {
		s.Client(1).Acquire()
		s.Client(1).Leave()
	}}
	runs := []live.Run{{Scenario: scenario, Scheme: scheme, Guard: chaos.NoGuard}}
	sel := selection{completed: map[runKey]runResult{}}

	cells, stories, err := sel.runAll(testenv.Bounded(t), io.Discard, pool, runs)

	require.NoError(t, err)
	assert.Contains(t, stories[0].Replay, scenario.Name)
	assert.Equal(t, stories[0].Replay, cells[0].Replay)
}

// Runs of one CPU-bound scenario would stall each other, so startOrder takes every 20th run in turn.
// It returns the indexes of the runs.
func TestStartOrderMixesAllRunsUnlessTheirEventsArePrinted(t *testing.T) {
	const n = 47 // two strides of 20, and a partial one
	const withoutLease = n - 1
	runs := make([]live.Run, n)
	runs[withoutLease].Scheme.NoLease = true
	var inOrder []int
	for i := range n {
		inOrder = append(inOrder, i)
	}

	quiet := selection{}.startOrder(runs)
	verbose := selection{Verbose: true}.startOrder(runs)

	assert.Equal(t, inOrder, verbose)
	require.ElementsMatch(t, inOrder, quiet)
	assert.NotEqual(t, inOrder, quiet)
	assert.Equal(t, withoutLease, quiet[0], "a lock without a lease takes longest, so it must start first")
}

func TestSuspendIsNotPossibleForALockProgram(t *testing.T) {
	locks, err := parseLocks([]string{"mine=./lock"})
	require.NoError(t, err)
	for _, like := range [][]string{onOneMaster, onFiveMasters} {
		locks[0].like = like
		sel := selection{Scenario: "suspend", Scheme: "mine", external: locks}
		runs, err := sel.cells()
		require.NoError(t, err)

		result, _, err := runIfPossible(t.Context(), runs[0], nil)

		require.NoError(t, err)
		assert.Equal(t, chaos.Inconclusive, result.Verdict.Outcome)
		assert.Equal(t, chaos.Inconclusive, sel.expected(runs[0], result.Err), "the exit status must be 0")
	}
}
