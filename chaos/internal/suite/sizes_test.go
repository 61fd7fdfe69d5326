//go:build long && unix

package suite

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/live"
)

// On the user's own masters, the suite resizes Redlock to use all of them, and skips any lock that
// needs more.
func TestCellsFitAnyNumberOfExistingMasters(t *testing.T) {
	for given := 1; given <= chaos.MaxMasters; given++ {
		t.Run(fmt.Sprintf("%d masters", given), func(t *testing.T) {
			sel := selection{given: given, Guard: "no-guard"}
			var out strings.Builder

			runs, err := sel.cells()
			require.NoError(t, err)
			require.NoError(t, sel.printLeftOut(&out))

			var redlockSizes []int
			for _, run := range runs {
				assert.LessOrEqual(t, run.Scheme.Masters, given, "%s in %s", run.Scheme.Name, run.Scenario.Name)
				assertExpectsNoNewBreak(t, run, given)
				if run.Scenario.Name == "gc-pause" && run.Scheme.Base() == "redlock" {
					redlockSizes = append(redlockSizes, run.Scheme.Masters)
				}
			}
			assert.Contains(t, redlockSizes, given, "Redlock must use all of the masters")

			skipped := fmt.Sprintf("skipped: the lock redlock-six needs 6 masters, but the run has only %d", given)
			if given < 6 {
				assert.Contains(t, out.String(), skipped)
			} else {
				assert.NotContains(t, out.String(), skipped)
			}
		})
	}
}

// assertExpectsNoNewBreak checks a run's expected outcome, which the simulation derives for the given
// number of masters. It must not excuse a break that five masters do not have.
func assertExpectsNoNewBreak(t *testing.T, run live.Run, given int) {
	t.Helper()
	loseOneKey := []string{"failover", "server-dies", "clock-jump-alone", "crash-alone", "flush-alone", "crash-no-persistence"}
	if given == 1 && slices.Contains(loseOneKey, run.Scenario.Name) {
		return // no lock survives the loss of its only key
	}

	onGiven := run.Scenario.Expect[run.Scheme.Name][run.Guard]
	onFive := run.Scenario.Expect[run.Scheme.Base()][run.Guard]
	assert.Contains(t, []chaos.Outcome{onFive, chaos.Holds}, onGiven, "%s in %s", run.Scheme.Name, run.Scenario.Name)
}
