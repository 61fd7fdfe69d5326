//go:build unix

package suite

import (
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/live"
	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/embedded"
	"github.com/quorumlock/quorumlock/chaos/schemes"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

func TestRunGuardsWhereNeededAddsGuardsOnlyWhereALockBroke(t *testing.T) {
	pool := masters.NewPool(embedded.Kind, t.TempDir())
	defer pool.Close()
	scenario := chaos.Scenario{Name: "held", TTL: time.Minute, Play: func(s *chaos.Script) {
		s.Client(1).Acquire()
		s.Client(2).ExpectHeld()
		s.Client(1).Leave()
	}}
	var runs []live.Run
	for _, guard := range []chaos.Guard{chaos.NoGuard, chaos.GuardWrites} {
		for _, name := range []string{"no-lock", "single"} {
			scheme, err := schemes.ByName(name)
			testenv.NoError(t, err)
			runs = append(runs, live.Run{Scenario: scenario, Scheme: scheme, Guard: guard})
		}
	}
	cells, stories, err := selection{Options: Options{Jobs: 2}, completed: map[runKey]runResult{}}.runGuardsWhereNeeded(testenv.Bounded(t), io.Discard, pool, runs)
	testenv.NoError(t, err)
	var played []string
	for _, c := range cells {
		played = append(played, c.Scheme+" "+string(c.Guard))
	}
	if want := []string{"no-lock no-guard", "single no-guard", "no-lock writes"}; !slices.Equal(played, want) || len(stories) != len(want) {
		t.Errorf("played %q, want %q", played, want)
	}
}

func TestRunAllGivesAStoryTheCommandThatRepeatsIt(t *testing.T) {
	pool := masters.NewPool(embedded.Kind, t.TempDir())
	defer pool.Close()
	scheme, err := schemes.ByName("single")
	testenv.NoError(t, err)
	scenario := chaos.Scenario{Name: "one-holder", TTL: time.Minute, Play: func(s *chaos.Script) {
		s.Client(1).Acquire()
		s.Client(1).Leave()
	}}
	runs := []live.Run{{Scenario: scenario, Scheme: scheme, Guard: chaos.NoGuard}}
	sel := selection{completed: map[runKey]runResult{}}

	cells, stories, err := sel.runAll(testenv.Bounded(t), io.Discard, pool, runs)

	testenv.NoError(t, err)
	if got := stories[0].Replay; !strings.Contains(got, scenario.Name) {
		t.Errorf("the story's command: got %q, want one that names %s", got, scenario.Name)
	}
	if got, want := cells[0].Replay, stories[0].Replay; got != want {
		t.Errorf("the cell's command: got %q, want %q", got, want)
	}
}

func TestStartOrderMixesAllRunsUnlessTheirEventsArePrinted(t *testing.T) {
	const n = 47
	runs := make([]live.Run, n)
	runs[n-1].Scheme.NoLease = true
	mixed, printed := selection{}.startOrder(runs), selection{Options: Options{Verbose: true}}.startOrder(runs)
	for i, run := range printed {
		if run != i {
			t.Fatalf("with events, the order is %v", printed)
		}
	}
	if len(printed) != n || mixed[0] != n-1 || slices.IsSorted(mixed) || !slices.Equal(slices.Sorted(slices.Values(mixed)), printed) {
		t.Errorf("the order is %v, and with events %v", mixed, printed)
	}
}
