//go:build unix

package cli

import (
	"io"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos/internal/suite"
)

func TestRunAcceptsNamesInAnySpelling(t *testing.T) {
	options := suite.Options{Scenario: "GC_Pause", Scheme: "Red-Lock", Guard: "NO_GUARD", Resource: "MEMORY"}

	printed, results := mustRunSuite(t, runFlags{nodes: "Embedded", out: t.TempDir(), Options: options})

	require.Len(t, results.Cells, 1, printed)
	assert.Equal(t, "gc-pause", results.Cells[0].Fault)
	assert.Equal(t, "redlock", results.Cells[0].Scheme)
	assert.Equal(t, "no-guard", string(results.Cells[0].Guard))
}

func TestRunSuggestsTheNearestName(t *testing.T) {
	tests := []struct {
		name    string
		options suite.Options
		want    string
	}{
		{name: "scenario", options: suite.Options{Scenario: "gc-puase"}, want: "gc-pause"},
		{name: "scheme", options: suite.Options{Scheme: "redlok"}, want: "redlock"},
		{name: "guard", options: suite.Options{Guard: "read-write"}, want: "reads+writes"},
		{name: "resource", options: suite.Options{Resource: "PostgreSQL"}, want: "postgres"},
		{name: "kind of masters", want: "embedded"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			// The kind of masters is always misspelled, but is checked last.
			flags := runFlags{nodes: "embeded", out: t.TempDir(), Options: tt.options}

			err := runSuite(t.Context(), io.Discard, flags)

			assert.ErrorContains(t, err, "did you mean "+tt.want+"?")
		})
	}
}

func TestReplayAcceptsNamesInAnySpelling(t *testing.T) {
	// A plan is: scheme, fault, guard, workload, clients x rounds, seed, and client@step:fault,duration.
	want := replay(t, "redlock client-pause no-guard stock 2x1 15 2@7:pause,861ms")

	got := replay(t, "Redlock client_pause NoGuard STOCK 2x1 15 2@7:Pause,861ms")

	assert.Equal(t, want, got)
}

// The table of results has friendlier headings than the flags' values, such as "one Redis" for redlock-one. A
// user may type either.
func TestRunAcceptsTableHeadingsAsNames(t *testing.T) {
	tests := []struct{ heading, wantGuard string }{
		{heading: "lock-alone", wantGuard: "no-guard"},
		{heading: "fencing", wantGuard: "reads+writes"},
	}
	for _, tt := range tests {
		t.Run(tt.heading, func(t *testing.T) {
			options := suite.Options{Scenario: "gc-pause", Scheme: "one-redis", Guard: tt.heading}

			printed, results := mustRunSuite(t, runFlags{nodes: "embedded", out: t.TempDir(), Options: options})

			require.Len(t, results.Cells, 1, printed)
			assert.Equal(t, "redlock-one", results.Cells[0].Scheme)
			assert.Equal(t, tt.wantGuard, string(results.Cells[0].Guard))
		})
	}
}

func TestRunSuggestsTableHeadingsForSimilarNames(t *testing.T) {
	tests := []struct {
		options suite.Options
		want    string
	}{
		{options: suite.Options{Guard: "fence"}, want: "fencing"},
		{options: suite.Options{Guard: "fencing-token"}, want: "fencing"},
		{options: suite.Options{Guard: "with fencing"}, want: "fencing"},
		{options: suite.Options{Guard: "alone"}, want: "lock-alone"},
		{options: suite.Options{Scheme: "redis"}, want: "one-redis"},
	}
	for _, tt := range tests {
		t.Run(tt.options.Guard+tt.options.Scheme, func(t *testing.T) {
			_, err := suite.Choose(t.Context(), io.Discard, tt.options)

			require.ErrorContains(t, err, "did you mean "+tt.want+"?")
		})
	}
}
