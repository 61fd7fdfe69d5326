//go:build unix

package suite

import (
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9/logging"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/live"
	"github.com/quorumlock/quorumlock/chaos/internal/live/agent"
	"github.com/quorumlock/quorumlock/chaos/internal/report"
	"github.com/quorumlock/quorumlock/chaos/internal/schemes"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
)

// TestMain lets the test binary double as the client process that live runs start.
func TestMain(m *testing.M) {
	logging.Disable()
	agent.RunClientIfChild()
	os.Exit(m.Run())
}

// newPool returns a pool of masters that is closed when the test ends.
func newPool(t *testing.T, kind masters.Kind) *masters.Pool {
	pool := masters.NewPool(kind, t.TempDir())
	t.Cleanup(func() { pool.Close() })
	return pool
}

// schemeNamed returns the built-in lock with the given name.
func schemeNamed(t *testing.T, name string) chaos.Scheme {
	t.Helper()
	scheme, err := schemes.ByName(name)
	require.NoError(t, err)
	return scheme
}

// The runs for the overview table come before the search, and the main scenarios after it.
func TestRecordHasEachCompletedRunOnceWheneverTheSuiteStops(t *testing.T) {
	run := live.Run{Scheme: schemeNamed(t, "redlock")}
	completed, searched := report.Cell{World: report.Live}, report.Cell{World: report.Sim}
	s := Suite{runs: []live.Run{run}}
	s.sel.completed = map[runKey]runResult{keyOf(run): {cell: completed}}
	cellsAtStop := map[string][]report.Cell{
		"before the search":   nil,
		"during the search":   {searched},
		"after the scenarios": {searched, completed},
	}
	for name, cells := range cellsAtStop {
		record := Record{Cells: cells}

		s.addCompleted(&record)

		require.Len(t, record.In(report.Live).Cells, 1, name)
	}
}

func TestProgressNamesTheStepAndCountsOnlyStepsThatRun(t *testing.T) {
	for scenario, want := range map[string]string{"": "step 1 of 4: busy\n", "gc-pause": "step 1 of 1: busy\n"} {
		synctest.Test(t, func(t *testing.T) {
			var out strings.Builder
			options := Options{All: true, Scenario: scenario, Schedules: 1, ShowTable: func(Record) error { return nil }}
			sel := selection{Options: options, step: 1}

			stop := sel.startProgress(&out, func(time.Duration) string { return "busy" })
			time.Sleep(15 * time.Second)
			stop()

			assert.Equal(t, want, out.String())
		})
	}
}
