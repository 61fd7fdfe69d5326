//go:build unix && long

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
	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
	"github.com/quorumlock/quorumlock/chaos/schemes"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

func TestPlayWhereNeededPlaysOtherGuardsOnlyWhereALockBroke(t *testing.T) {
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
	cells, stories, err := selection{Options: Options{Jobs: 2}, played: map[runKey]played{}}.playWhereNeeded(testenv.Bounded(t), io.Discard, pool, runs)
	testenv.NoError(t, err)
	var played []string
	for _, c := range cells {
		played = append(played, c.Scheme+" "+string(c.Guard))
	}
	if want := []string{"no-lock no-guard", "single no-guard", "no-lock writes"}; !slices.Equal(played, want) || len(stories) != len(want) {
		t.Errorf("played %q, want %q", played, want)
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

func TestPlayAllLogsEveryPlayWithTheLogsOfTheMasters(t *testing.T) {
	masterstest.Need(t, masters.Process)
	pool := masters.NewPool(masters.Process, t.TempDir())
	defer pool.Close()
	scheme, err := schemes.ByName("single")
	testenv.NoError(t, err)
	scenario := chaos.Scenario{Name: "fails", TTL: time.Minute, Play: func(s *chaos.Script) {
		s.Client(1).Acquire()
		s.Client(2).WaitForLeaseEnd() // it has no lease
	}}
	sel := selection{played: map[runKey]played{}}
	cells, _, err := sel.playAll(testenv.Bounded(t), io.Discard, pool, []live.Run{{Scenario: scenario, Scheme: scheme, Guard: chaos.NoGuard}})
	testenv.NoError(t, err)
	log := sel.played[runKey{scenario.Name, scheme.Name, chaos.NoGuard}].log
	for _, part := range []string{"longest stall", "requests the lock", "=> inconclusive", "The log of master A ends"} {
		if n := strings.Count(log, part); n != cells[0].Runs || n < 2 {
			t.Errorf("the log of %d plays has %q %d times:\n%s", cells[0].Runs, part, n, log)
		}
	}
}
