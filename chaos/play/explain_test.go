package play

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/overview"
	"github.com/quorumlock/quorumlock/chaos/scenarios"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

// forEachCell plays each cell of the overview.
func forEachCell(t *testing.T, test func(*testing.T, overview.Row, *Run)) {
	for _, row := range overview.Rows() {
		for _, column := range overview.Columns() {
			names := fmt.Sprintf("%s,%s,%s", row.Scenario, column.Scheme, column.Guard)
			t.Run(names, func(t *testing.T) { test(t, row, mustOpen(t, "#play="+names)) })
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

func (r *Run) repeatedAToken() bool {
	var tokens []int64
	for _, e := range r.Events {
		if e.Kind == chaos.Acquired {
			tokens = append(tokens, e.Token)
		}
	}
	return len(slices.Compact(slices.Clone(tokens))) < len(tokens)
}

// A run on real masters fails unless its cell has the expected outcome, so the playground agrees
// with every run that passes.
func TestStoriesHaveTheVerdictOfTheirCells(t *testing.T) {
	forEachCell(t, func(t *testing.T, row overview.Row, r *Run) {
		scenario, err := scenarios.ByName(row.Scenario)
		testenv.NoError(t, err)
		want := scenario.Expect[r.Plan.Scheme][r.Plan.Guard]
		breaks := want == chaos.Breaks
		if r.Outcome != want || r.lostAnUpdate() != breaks || strings.Contains(r.Verdict, "an update was lost") != breaks {
			t.Errorf("%s, want %s: %s\n%s", r.Outcome, want, r.Verdict, r.Story)
		}
		if stops := row.Scenario == overview.ServerDown && r.Plan.Masters == 1; r.Stops != stops {
			t.Errorf("locking stops: %v\n%s", r.Stops, r.Story)
		}
	})
}

func TestStoriesKeepTheGuarantees(t *testing.T) {
	forEachCell(t, func(t *testing.T, _ overview.Row, r *Run) {
		faultyMaster := r.hasFault(chaos.FaultClock) || r.hasFault(chaos.FaultKill)
		sharedOneMaster := r.Plan.Masters == 1 || r.hasFault(chaos.FaultPartition)
		if r.hadTwoHolders() && !r.hasKind(chaos.Expired) && !(faultyMaster && sharedOneMaster) {
			t.Errorf("two holders within a lease, although they share a sound master:\n%s", r.Story)
		}
		lostDataAndClock := r.hasFault(chaos.FaultClock) && r.hasFault(chaos.FaultKill)
		if r.Plan.Guard == chaos.GuardReadsWrites && r.lostAnUpdate() && !lostDataAndClock {
			t.Errorf("fencing lost an update, although no master had both faults:\n%s", r.Story)
		}
	})
}

// forEachExplainedRun plays each scenario that has a cause, in each position of the two controls.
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

func TestEachCellHasAnExplanation(t *testing.T) {
	forEachCell(t, func(t *testing.T, _ overview.Row, r *Run) {
		if r.Why == "" {
			t.Error(r.Story)
		}
	})
}

func TestStoriesExplainOnlyWhatHappens(t *testing.T) {
	forEachExplainedRun(t, func(t *testing.T, r *Run) {
		says := func(words string) bool { return regexp.MustCompile(words).MatchString(r.Why) }
		for words, happened := range map[string]bool{
			"is paused":                      r.hasFault(chaos.FaultPause),
			"network delivers":               r.hasFault(chaos.FaultPacket),
			"clock|expires early":            r.hasFault(chaos.FaultClock),
			"restarts|is back":               r.hasFault(chaos.FaultKill),
			"partition":                      r.hasFault(chaos.FaultPartition),
			"lease expires":                  r.hasKind(chaos.Expired),
			"only (key|server)":              r.Plan.Masters == 1,
			"master|majority":                r.Plan.Masters == 5,
			"same token":                     r.repeatedAToken(),
			"in order|larger token":          !r.repeatedAToken(),
			"gets? a majority|2 gets the":    r.hadTwoHolders(),
			"falls short|not take|No client": r.hasKind(chaos.Denied) && !r.hadTwoHolders(),
			"do not help":                    r.hadTwoHolders(),
			"refuses client 1":               r.has(func(e Event) bool { return e.Kind == chaos.Refused && e.Actor == "1" }),
		} {
			if says(words) && !happened {
				t.Errorf("%q says %q:\n%s", r.Why, words, r.Story)
			}
		}
		for words, happened := range map[string]bool{
			"refuses":      r.hasKind(chaos.Refused),
			"accepts both": r.Plan.Guard != chaos.NoGuard && r.lostAnUpdate(),
		} {
			if says(words) != happened {
				t.Errorf("%q must say %q: %v\n%s", r.Why, words, happened, r.Story)
			}
		}
	})
}

// A script plays one timing, but a reader concludes about all.
func TestStoriesThatHoldWarnIfTheSearchFindsCorruption(t *testing.T) {
	searched := map[string]string{
		"gc-pause": "client-pause", "gc-pause-before-write-of-2": "client-pause", "delayed-write": "late-write", "pause-in-acquire": "late-packets",
		"clock-jump": "master-clock-forward", "clock-jump-alone": "master-clock-forward",
		"crash-no-persistence": "master-amnesia", "crash-alone": "master-amnesia",
		"failover-after-wrong-clock": "lost-memory-and-clock", overview.ServerDown: "master-hang",
	}
	forEachExplainedRun(t, func(t *testing.T, r *Run) {
		if r.Outcome != chaos.Holds || strings.Contains(r.Why, "no guarantee") {
			return
		}
		found, err := Search(fmt.Sprintf("%s %s %s counter 2x1 0", r.Plan.Scheme, searched[r.Scenario], r.Plan.Guard), 0, 200)
		testenv.NoError(t, err)
		if found.Damage || found.Reached == 0 {
			t.Errorf("%q, but the search found %+v", r.Why, found)
		}
	})
}

func TestStoriesHaveASentenceForEachStep(t *testing.T) {
	sentence := regexp.MustCompile(`^[A-Z].{10,120}\.$`)
	forEachCell(t, func(t *testing.T, _ overview.Row, r *Run) {
		for _, e := range r.Events {
			saysLost, saysRefused := strings.Contains(e.Sentence, "update is lost"), strings.Contains(e.Sentence, "database refuses")
			if !sentence.MatchString(e.Sentence) || saysLost != e.Lost || saysRefused != (e.Kind == chaos.Refused) {
				t.Errorf("%v: %q", e.Event, e.Sentence)
			}
		}
	})
}

func TestOpenNamesTheFaultsThatALockIsNotExposedTo(t *testing.T) {
	for address, want := range map[string]string{
		"#play=clock-jump,redlock,no-guard":                             "",
		"#play=clock-jump-alone,redlock-one,no-guard":                   "",
		"#play=clock-jump,redlock-one,no-guard":                         "no partition",
		"#play=minority-down,single,no-guard":                           "No fault happened",
		PlanAddress("redlock" + twoClients + "1@40ms:amnesia,C"):        "",
		PlanAddress("single" + twoClients + "1@40ms:amnesia,C"):         "does not use master C",
		PlanAddress("redlock" + twoClients + "1@1:crash 1@write:crash"): "did not happen",
	} {
		r := mustOpen(t, address)
		got := strings.Join(r.Missing, " ")
		if r.Outcome == chaos.Inconclusive {
			got += r.Verdict
		}
		if !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%s: %q, want %q", address, got, want)
		}
	}
}
