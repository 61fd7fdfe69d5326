//go:build unix

package suite

import (
	"errors"
	"regexp"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/report"
	"github.com/quorumlock/quorumlock/chaos/internal/sim"
)

func TestSearchAcceptsNamesInAnySpelling(t *testing.T) {
	search := Search{Scheme: "REDLOCK", Fault: "ClientPause", Guard: "no_guard", Workload: "Stock"}

	cells, err := search.Cells()

	require.NoError(t, err)
	require.Len(t, cells, 1)
	assert.Equal(t, chaos.Stock, cells[0].Workload)
}

func TestSearchSkipsATokenGuardForALockWithoutTokensUnlessAsked(t *testing.T) {
	for guard, want := range map[string]int{"": 2, "writes": 1} { // by default, no-guard and cas
		cells, err := Search{Scheme: "setnx", Fault: "late-write", Guard: guard}.Cells()

		require.NoError(t, err)
		assert.Len(t, cells, want, "guard %q", guard)
	}
}

func TestDefaultRunSelectsEveryTrialOfTheClaimsOnABuiltInLock(t *testing.T) {
	runs, err1 := selection{}.cells()
	cells, err2 := Search{}.Cells()
	require.NoError(t, errors.Join(err1, err2))
	var results report.Results
	for _, r := range runs {
		c := report.Cell{World: report.Live, Scheme: r.Scheme.Name, Fault: r.Scenario.Name, Guard: r.Guard, Verdict: chaos.Holds}
		results.Cells = append(results.Cells, c)
	}
	for _, c := range cells {
		results.Cells = append(results.Cells, cellOf(c, sim.Finding{Runs: 1, Reached: 1}))
	}

	var page strings.Builder
	require.NoError(t, results.Claims(&page))

	// K12 has seven trials with other systems and A1 has two, which only make chaos PEERS=all runs.
	missing := regexp.MustCompile(`missing or inconclusive: \d+`).FindAllString(page.String(), -1)
	assert.Equal(t, []string{"missing or inconclusive: 7", "missing or inconclusive: 2"}, missing, page.String())
}
