package play

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/overview"
	"github.com/quorumlock/quorumlock/chaos/internal/scenarios"
)

// The playground simulates a scenario and tells the reader its story: a Sentence for each event, a
// one-line Verdict, and an explanation (Why). These tests check that those texts match the events.
// Run.Story lists the events, and serves as the failure message.

// Runs on real masters are checked against the same expected outcomes, so this test keeps the
// playground consistent with them.
func TestStoriesHaveTheVerdictOfTheirCells(t *testing.T) {
	forEachCell(t, func(t *testing.T, row overview.Row, r *Run) {
		scenario, err := scenarios.ByName(row.Scenario)
		require.NoError(t, err)
		want := scenario.Expect[r.Plan.Scheme][r.Plan.Guard]
		breaks := want == chaos.Breaks
		onlyMasterIsDown := row.Scenario == overview.ServerDown && r.Plan.Masters == 1

		assert.Equal(t, want, r.Outcome, r.Story)
		assert.Equal(t, breaks, r.lostAnUpdate(), r.Story)
		assertContainsIff(t, breaks, r.Verdict, "an update was lost")
		// Stops marks a run that is safe only because no client could get the lock.
		assert.Equal(t, onlyMasterIsDown, r.Stops, r.Story)
	})
}

// Two valid leases require a faulty master that is the only one in both quorums. Fencing loses no
// update.
func TestStoriesKeepTheGuarantees(t *testing.T) {
	forEachCell(t, func(t *testing.T, _ overview.Row, r *Run) {
		faultyMaster := r.hasFault(chaos.FaultClock) || r.hasFault(chaos.FaultKill)
		sharedOneMaster := r.Plan.Masters == 1 || r.hasFault(chaos.FaultPartition)
		twoValidLeases := r.hadTwoHolders() && !r.hasKind(chaos.Expired)
		if twoValidLeases {
			assert.True(t, faultyMaster, "two valid leases without a faulty master:\n%s", r.Story)
			assert.True(t, sharedOneMaster, "two valid leases although the clients share several masters:\n%s", r.Story)
		}

		fencingFailed := r.Plan.Guard == chaos.GuardReadsWrites && r.lostAnUpdate()
		assert.False(t, fencingFailed, "fencing lost an update:\n%s", r.Story)
	})
}

func TestEachCellHasAnExplanation(t *testing.T) {
	forEachCell(t, func(t *testing.T, _ overview.Row, r *Run) {
		assert.NotEmpty(t, r.Why, r.Story)
	})
}

func TestStoriesExplainOnlyWhatHappens(t *testing.T) {
	forEachExplainedRun(t, func(t *testing.T, r *Run) {
		refusedClient1 := r.has(func(e Event) bool { return e.Kind == chaos.Refused && e.Actor == "1" })

		// The explanation need not make any of these statements, but must not make a false one.
		statements := []struct {
			pattern string
			isTrue  bool
		}{
			{pattern: "is paused", isTrue: r.hasFault(chaos.FaultPause)},
			{pattern: "network delivers", isTrue: r.hasFault(chaos.FaultPacket)},
			{pattern: "clock|expires early", isTrue: r.hasFault(chaos.FaultClock)},
			{pattern: "restarts|is back", isTrue: r.hasFault(chaos.FaultKill)},
			{pattern: "partition", isTrue: r.hasFault(chaos.FaultPartition)},
			{pattern: "lease expires", isTrue: r.hasKind(chaos.Expired)},
			{pattern: "only (key|server)", isTrue: r.Plan.Masters == 1},
			{pattern: "master|majority", isTrue: r.Plan.Masters == 5},
			{pattern: "same token", isTrue: r.repeatedAToken()},
			{pattern: "in order|larger token", isTrue: !r.repeatedAToken()},
			{pattern: "gets? a majority|2 gets the", isTrue: r.hadTwoHolders()},
			{pattern: "falls short|not take|No client", isTrue: r.hasKind(chaos.Denied) && !r.hadTwoHolders()},
			{pattern: "do not help", isTrue: r.hadTwoHolders()},
			{pattern: "used it first", isTrue: r.has(func(e Event) bool { return e.SameToken && e.Actor == "2" })},
			{pattern: "refuses client 1", isTrue: refusedClient1},
		}
		for _, statement := range statements {
			if !statement.isTrue {
				assert.NotRegexp(t, statement.pattern, r.Why, r.Story)
			}
		}
	})
}

func TestStoriesExplainWhatTheGuardDid(t *testing.T) {
	forEachExplainedRun(t, func(t *testing.T, r *Run) {
		guardFailed := r.Plan.Guard != chaos.NoGuard && r.lostAnUpdate()

		assertContainsIff(t, r.hasKind(chaos.Refused), r.Why, "refuses", r.Story)
		assertContainsIff(t, guardFailed, r.Why, "accepts both", r.Story)
	})
}

func TestStoriesHaveASentenceForEachStep(t *testing.T) {
	sentence := regexp.MustCompile(`^[A-Z].{10,120}\.$`)

	forEachCell(t, func(t *testing.T, _ overview.Row, r *Run) {
		for _, e := range r.Events {
			assert.Regexp(t, sentence, e.Sentence, "event: %v", e.Event)
			assertContainsIff(t, e.Lost, e.Sentence, "update is lost")
			assertContainsIff(t, e.Kind == chaos.Refused, e.Sentence, "database refuses")
		}
	})
}

// The reader can combine any fault with any lock, and a lock must not seem to survive a fault that never
// hit it. For example, clock-jump also partitions the masters, which is impossible with the one master
// of "redlock-one" or "single". The scenario clock-jump-alone has no partition.
func TestOpenNamesTheFaultsThatALockIsNotExposedTo(t *testing.T) {
	const (
		cRestartsEmpty = "1@40ms:amnesia,C"
		crashesTwice   = "1@1:crash 1@write:crash" // at its first step, and before its write
	)
	tests := []struct {
		name     string
		address  string
		wantNote string // empty if every fault takes effect
	}{
		{name: "a partition of five masters", address: "#play=clock-jump,redlock,no-guard"},
		{name: "a clock jump on one master", address: "#play=clock-jump-alone,redlock-one,no-guard"},
		{name: "a partition of one master", address: "#play=clock-jump,redlock-one,no-guard", wantNote: "no partition"},
		{name: "a minority of one master", address: "#play=minority-down,single,no-guard", wantNote: "No fault happened"},
		{name: "a master that the lock uses", address: PlanAddress("redlock" + twoClients + cRestartsEmpty)},
		{
			name:     "a master that the lock does not use",
			address:  PlanAddress("single" + twoClients + cRestartsEmpty),
			wantNote: "does not use master C",
		},
		{
			name:     "a fault of a dead client",
			address:  PlanAddress("redlock" + twoClients + crashesTwice),
			wantNote: "did not happen",
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			r := mustOpen(t, tt.address)

			notes := strings.Join(r.Missing, " ")
			if r.Outcome == chaos.Inconclusive {
				notes += r.Verdict // the verdict says why the run shows nothing
			}
			if tt.wantNote == "" {
				assert.Empty(t, notes)
			} else {
				assert.Contains(t, notes, tt.wantNote)
			}
		})
	}
}

// forEachCell runs each cell of the README's table, and passes the run to a subtest. A cell is a
// combination of a scenario, a lock and a guard.
func forEachCell(t *testing.T, test func(*testing.T, overview.Row, *Run)) {
	for _, row := range overview.Rows() {
		for _, column := range overview.Columns() {
			names := fmt.Sprintf("%s,%s,%s", row.Scenario, column.Scheme, column.Guard)
			t.Run(names, func(t *testing.T) { test(t, row, mustOpen(t, "#play="+names)) })
		}
	}
}

// forEachExplainedRun runs each scenario that has an explanation, with both locks and every guard.
func forEachExplainedRun(t *testing.T, test func(*testing.T, *Run)) {
	for scenario := range causes {
		for _, scheme := range []string{"redlock-one", "redlock"} {
			for _, guard := range chaos.AllGuards() {
				names := fmt.Sprintf("%s,%s,%s", scenario, scheme, guard)
				t.Run(names, func(t *testing.T) { test(t, mustOpen(t, "#play="+names)) })
			}
		}
	}
}

func (r *Run) hasKind(kind chaos.Kind) bool {
	return r.has(func(e Event) bool { return e.Kind == kind })
}

func (r *Run) hasFault(fault chaos.FaultKind) bool {
	return r.has(func(e Event) bool { return e.Fault == fault })
}

func (r *Run) lostAnUpdate() bool  { return r.has(func(e Event) bool { return e.Lost }) }
func (r *Run) hadTwoHolders() bool { return r.has(func(e Event) bool { return e.Clash }) }

// repeatedAToken reports whether two consecutive grants had the same token.
func (r *Run) repeatedAToken() bool {
	var tokens []int64
	for _, e := range r.Events {
		if e.Kind == chaos.Acquired {
			tokens = append(tokens, e.Token)
		}
	}
	return len(slices.Compact(slices.Clone(tokens))) < len(tokens)
}

// assertContainsIff checks that text contains the phrase if and only if the condition is true.
func assertContainsIff(t *testing.T, condition bool, text, phrase string, msgAndArgs ...any) {
	t.Helper()
	if condition {
		assert.Contains(t, text, phrase, msgAndArgs...)
	} else {
		assert.NotContains(t, text, phrase, msgAndArgs...)
	}
}
