package report

import (
	"slices"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/overview"
	"github.com/quorumlock/quorumlock/chaos/scenarios"
	"github.com/quorumlock/quorumlock/chaos/schemes"
	"github.com/quorumlock/quorumlock/chaos/sim"
)

// overviewRun plays the scenarios of the table in the simulation, and returns them as a complete run.
func overviewRun() Results {
	r, _ := fixtureOf(0, 0)
	r.Cells = nil
	for _, scenario := range scenarios.All() {
		if !slices.ContainsFunc(overview.Rows(), func(row overview.Row) bool { return row.Scenario == scenario.Name }) {
			continue
		}
		for _, name := range []string{base, one, five} {
			scheme, _ := schemes.ByName(name)
			for _, guard := range scenario.Guards(name) {
				_, v, _ := sim.Play(scenario, scheme, guard, nil)
				r.Cells = append(r.Cells, Cell{
					World: Live, Fault: scenario.Name, Scheme: name, Guard: guard, Workload: string(scenario.Load()), Runs: 1,
					Overlaps: v.Overlaps, Corruptions: v.Corruptions, Verdict: v.Outcome, Expected: scenario.Expect[name][guard],
				})
			}
		}
	}
	return r
}

func textsOf(row overviewRow) string {
	var texts []string
	for _, c := range row.Cells {
		texts = append(texts, c.Text)
	}
	return strings.Join(texts, ", ")
}

func TestOverviewSaysWhatBecameOfTheData(t *testing.T) {
	const (
		needsFencing = "LOST UPDATE, LOST UPDATE, intact"
		needsRedlock = "LOST UPDATE, intact, intact"
		alwaysLost   = "LOST UPDATE, LOST UPDATE, LOST UPDATE"
	)
	want := []string{
		needsFencing, needsFencing, alwaysLost, needsFencing, "intact, intact, intact",
		needsRedlock, needsFencing, needsRedlock, needsFencing, alwaysLost, "stops, goes on, goes on",
	}
	r := overviewRun()
	for i, row := range r.overview().Rows {
		if got := textsOf(row); got != want[i] {
			t.Errorf("%s: %s, want %s", row.Scenario, got, want[i])
		}
		for _, cell := range row.Cells {
			if !slices.ContainsFunc(r.Cells, func(c Cell) bool { return c.Key() == cell.Key && c.Verdict == cell.Outcome }) {
				t.Errorf("the run has no cell like %+v", cell)
			}
		}
	}
}

func TestOverviewShowsOnlyWhatRan(t *testing.T) {
	for want, c := range map[string]Cell{
		"not played":   {},
		"inconclusive": {Scheme: five, Verdict: chaos.Inconclusive, Expected: chaos.Breaks, Corruptions: 1},
		"not possible": {Scheme: five, Verdict: chaos.Inconclusive, Expected: chaos.Inconclusive, Why: "the masters are not its own"},
		"intact!":      {Scheme: five, Verdict: chaos.Holds, Expected: chaos.Breaks},
		"TWO HOLDERS":  {Scheme: five, Verdict: chaos.Breaks, Overlaps: 1},
		"LOCK FAILED":  {Scheme: five, Verdict: chaos.Breaks},
		"LOST UPDATE*": {Scheme: five, Verdict: chaos.Breaks, Corruptions: 1, Nodes: standInNodes},
		"intact":       {Scheme: "redlock/3", Verdict: chaos.Holds},
	} {
		c.World, c.Fault, c.Guard = Live, "gc-pause", chaos.NoGuard
		table := Results{Cells: []Cell{c}}.overview()
		if got := textsOf(table.Rows[0]); got != "not played, "+want+", not played" {
			t.Errorf("%+v: %s, want %s in the middle", c, got, want)
		}
		explained := table.Where + sentences(table.Notes...)
		for _, mark := range []string{unexpectedMark, standInMark} {
			if strings.Contains(explained, mark) != strings.Contains(want, mark) {
				t.Errorf("%s is explained by %q", want, explained)
			}
		}
	}
}

func TestOverviewCountsTheExistingMasters(t *testing.T) {
	for scheme, want := range map[string]string{
		"redlock/1": "all on 1 real Redis server",
		"redlock/3": "on 1 or 3 real Redis servers",
	} {
		r := Results{Cells: []Cell{{World: Live, Fault: "gc-pause", Scheme: scheme, Guard: chaos.NoGuard, Verdict: chaos.Holds}}}
		if got := r.overview().Where; got != want {
			t.Errorf("%s: %q, want %q", scheme, got, want)
		}
	}
}
