//go:build unix

package suite

import (
	"errors"
	"io"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/opening"
	"github.com/quorumlock/quorumlock/chaos/internal/report"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
)

// Each of these options rules out the early table. runOverview returns the error of ShowTable, so its
// success proves that ShowTable was not called.
func TestOnlyACompleteRunShowsTheTableFirst(t *testing.T) {
	tests := []struct {
		name    string
		options Options
	}{
		{name: "short", options: Options{Schedules: 1}},
		{name: "no search", options: Options{All: true, Schedules: 0}},
		{name: "one lock", options: Options{Schedules: 1, Scheme: "redlock"}},
		{name: "verbose", options: Options{All: true, Schedules: 1, Verbose: true}},
		{name: "a lock program", options: Options{Schedules: 1, Locks: []string{"mine=true"}}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			options := tt.options
			options.ShowTable = func(Record) error { return errors.New("ShowTable must not be called") }
			s, err := Choose(t.Context(), io.Discard, options)
			require.NoError(t, err)
			s.runs = nil // so that the test needs no servers

			err = s.runOverview(t.Context(), io.Discard, Record{})

			assert.NoError(t, err)
		})
	}
}

// The opening is the narrated run of Kleppmann's pause scenario with which the suite starts.
func TestOpeningRunsOnlyIfItsCellsAreSelected(t *testing.T) {
	tests := []struct {
		name            string
		options         Options
		existingMasters int
		wantLock        string // empty if there is no opening
	}{
		{name: "defaults", wantLock: "redlock"},
		{name: "three existing masters", existingMasters: 3, wantLock: "redlock/3"},
		{name: "Redlock", options: Options{Scheme: "redlock"}, wantLock: "redlock"},
		{name: "Redlock on seven masters", options: Options{Scheme: "redlock/7"}, wantLock: "redlock/7"},
		{name: "the default resource", options: Options{Resource: "memory"}, wantLock: "redlock"},
		{name: "another lock", options: Options{Scheme: "single"}},
		{name: "one scenario, whose events are printed anyway", options: Options{Scenario: "gc-pause"}},
		{name: "another guard", options: Options{Guard: "cas"}},
		{name: "another resource", options: Options{Resource: "file"}},
		{name: "a lock program", options: Options{Locks: []string{"mine=true"}}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			s, err := Choose(t.Context(), io.Discard, tt.options)
			require.NoError(t, err)
			s.sel.given = tt.existingMasters
			s.runs, err = s.sel.cells()
			require.NoError(t, err)

			runs := s.openingRuns()

			if tt.wantLock == "" {
				assert.Nil(t, runs)
				return
			}
			require.NotEmpty(t, runs)
			assert.Equal(t, tt.wantLock, runs[0].Scheme.Name)
		})
	}
}

func TestOverviewTellsTheClockJumpOnlyFromTheTablesBrokenRun(t *testing.T) {
	tests := []struct {
		name string
		cell report.Cell
		want string // empty if there is no timeline
	}{
		{name: "broke", cell: report.Cell{Verdict: chaos.Breaks}, want: "on 5 Redis servers"},
		{
			name: "broke on miniredis, as on macOS",
			cell: report.Cell{Verdict: chaos.Breaks, Nodes: "embedded"},
			want: "on 5 miniredis instances",
		},
		{name: "inconclusive", cell: report.Cell{Verdict: chaos.Inconclusive}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			var out strings.Builder
			var aboveTable string
			s, err := Choose(t.Context(), io.Discard, Options{All: true, Schedules: 1, ShowTable: func(Record) error {
				aboveTable = out.String()
				return nil
			}})
			require.NoError(t, err)
			s.pool = masters.NewPool(masters.Process, t.TempDir())
			// Every run is already complete, so no server starts, and every run has lost an update.
			lostBy := func(client string) report.Story {
				return report.Story{Events: chaos.History{{Actor: client, Kind: chaos.Wrote, Lost: true}}}
			}
			for _, r := range s.runs {
				s.sel.completed[keyOf(r)] = runResult{cell: report.Cell{Verdict: chaos.Breaks}, story: lostBy("1")}
			}
			s.sel.completed[runKey{opening.ClockJump, "redlock", chaos.NoGuard}] = runResult{cell: tt.cell, story: lostBy("2")}

			require.NoError(t, s.runOverview(t.Context(), &out, Record{}))

			assert.NotContains(t, aboveTable, "client 1", "events of another run")
			if tt.want == "" {
				assert.NotContains(t, aboveTable, "clock jump")
				return
			}
			assert.Contains(t, aboveTable, tt.want)
			assert.Contains(t, aboveTable, "client 2 writes")
		})
	}
}
