//go:build unix

package suite

import (
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos/internal/odds"
	"github.com/quorumlock/quorumlock/chaos/internal/overview"
	"github.com/quorumlock/quorumlock/chaos/internal/report"
	"github.com/quorumlock/quorumlock/chaos/internal/sim"
)

// simulatedResults returns the cells that a run with sel has. The simulation stands in for the
// masters, and each searched cell has its expected verdict.
func simulatedResults(t *testing.T, sel selection) report.Results {
	t.Helper()
	results := report.Results{Table: new(odds.Compute(odds.Defaults()))} // Markdown needs it
	runs, err := sel.cells()
	require.NoError(t, err)
	for _, r := range runs {
		_, v, _ := sim.Play(r.Scenario, r.Scheme, r.Guard, nil) // an error makes v inconclusive
		results.Cells = append(results.Cells, report.Cell{
			World: report.Live, Fault: r.Scenario.Name, Scheme: r.Scheme.Name, Guard: r.Guard,
			Overlaps: v.Overlaps, Corruptions: v.Corruptions, Repeated: v.Repeated,
			Others: strings.Join(v.LockFailures(), ", "), Verdict: v.Outcome, Expected: v.Outcome,
		})
	}
	searched, err := Search{short: sel.Short()}.Cells()
	require.NoError(t, err)
	for _, c := range searched {
		results.Cells = append(results.Cells, report.Cell{
			World: worldOf(c), Fault: c.Fault.Name, Scheme: c.Scheme.Name, Guard: c.Guard,
			Overlaps: 1, Verdict: c.Expected, Expected: c.Expected,
		})
	}
	return results
}

func TestShortRunGivesTheSameTableAdviceAndRulingsAsAll(t *testing.T) {
	pages := map[string]func(report.Results, io.Writer) error{
		"terminal":   report.Results.Terminal,
		"RESULTS.md": report.Results.Markdown,
		"claims.md":  report.Results.Claims,
	}
	for name, given := range map[string]int{"the harness's masters": 0, "three existing masters": 3} {
		short := simulatedResults(t, selection{given: given})
		all := simulatedResults(t, selection{given: given, All: true})
		assert.Less(t, 3*len(short.Cells), len(all.Cells), name)

		for page, write := range pages {
			t.Run(name+"/"+page, func(t *testing.T) {
				var got, want strings.Builder
				require.NoError(t, write(short, &got))
				require.NoError(t, write(all, &want))

				assert.Equal(t, want.String(), got.String())
			})
		}
	}
}

// The table says "safe" after one timing, so no text would change if its search were missing.
func TestShortRunSearchesEachCellOfTheTable(t *testing.T) {
	cells, err := Search{short: true}.Cells()
	require.NoError(t, err)
	var searched []string
	for _, c := range cells {
		searched = append(searched, fmt.Sprint(c.Fault.Name, c.Scheme.Name, c.Guard))
	}

	for _, scenario := range overview.Scenarios() {
		for _, column := range overview.Columns() {
			faults := overview.Faults(scenario, column.Scheme)
			require.NotEmpty(t, faults, scenario)
			for _, fault := range faults {
				assert.Contains(t, searched, fmt.Sprint(fault, column.Scheme, column.Guard))
			}
		}
	}
}

func TestShortRunStartsWithTheRunsThatNeedOldMasters(t *testing.T) {
	var sel selection
	runs, err := sel.cells()
	require.NoError(t, err)

	var needsOld []bool
	for _, i := range sel.startOrder(runs) {
		needsOld = append(needsOld, runs[i].Scenario.MinUptime(runs[i].Scheme) > 0)
	}

	assert.Equal(t, []bool{true, false}, slices.Compact(needsOld))
}

func TestChooseShortensOnlyARunThatSelectsNothing(t *testing.T) {
	tests := []struct {
		name                      string
		options                   Options
		short, hasOdds, hasTiming bool
	}{
		{name: "defaults", short: true},
		{name: "the empty lock that make passes", options: Options{Locks: []string{""}}, short: true},
		{name: "numbers", options: Options{Numbers: odds.Defaults()}, short: true, hasOdds: true},
		{name: "pauses", options: Options{Pauses: time.Second}, short: true, hasTiming: true},
		{name: "all", options: Options{All: true}, hasOdds: true, hasTiming: true},
		{name: "scenario", options: Options{Scenario: "gc-pause"}},
		{name: "scheme", options: Options{Scheme: "single"}},
		{name: "guard", options: Options{Guard: "writes"}},
		{name: "resource", options: Options{Resource: "file"}},
		{name: "lock program", options: Options{Locks: []string{"mine=true"}}, hasTiming: true},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			s, err := Choose(t.Context(), io.Discard, tt.options)
			require.NoError(t, err)

			assert.Equal(t, tt.short, s.sel.Short(), "short")
			assert.Equal(t, tt.hasOdds, s.sel.hasTable(), "odds")
			assert.Equal(t, tt.hasTiming, s.sel.steps() == 2, "a step for measurements")
		})
	}
}
