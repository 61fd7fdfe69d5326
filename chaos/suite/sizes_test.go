//go:build unix && long

package suite

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/live"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

// The simulation says what to expect on another number of masters. It must not excuse a break that five masters do not have.
func TestCellsFitAnyNumberOfExistingMasters(t *testing.T) {
	for given := 1; given <= chaos.MaxMasters; given++ {
		sel := selection{given: given, Options: Options{Guard: "no-guard"}}
		runs, err := sel.cells()
		testenv.NoError(t, err)
		for _, r := range runs {
			expected, onFive := r.Scenario.Expect[r.Scheme.Name][r.Guard], r.Scenario.Expect[r.Scheme.Base()][r.Guard]
			losesOnlyMaster := given == 1 && slices.Contains([]string{"failover", "clock-jump-alone", "crash-alone"}, r.Scenario.Name)
			if r.Scheme.Masters > given || expected != onFive && expected != chaos.Holds && !losesOnlyMaster {
				t.Errorf("%d masters: %s in %s: %s, and on five %s", given, r.Scheme.Name, r.Scenario.Name, expected, onFive)
			}
		}
		usesAll := func(r live.Run) bool {
			return r.Scenario.Name == "gc-pause" && r.Scheme.Base() == "redlock" && r.Scheme.Masters == given
		}
		var said strings.Builder
		testenv.NoError(t, sel.printLeftOut(&said))
		leftOut := strings.Contains(said.String(), fmt.Sprintf("skipped: the lock redlock-six needs 6 masters, but the run has only %d", given))
		if !slices.ContainsFunc(runs, usesAll) || leftOut != (given < 6) {
			t.Errorf("%d masters: %d runs, and\n%s", given, len(runs), &said)
		}
	}
}
