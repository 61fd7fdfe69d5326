//go:build unix

package suite

import (
	"slices"
	"testing"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

func TestCellsLeaveOutGuardsThatHaveNothingToShow(t *testing.T) {
	for _, c := range []struct {
		sel            selection
		scenario, lock string
		want           []chaos.Guard
	}{
		{selection{}, "crash-aof", "redlock", []chaos.Guard{chaos.NoGuard, chaos.GuardReadsWrites}},
		{selection{}, "gc-pause", "redlock", chaos.Guards()},
		{selection{}, "delayed-restart", "single", chaos.Guards()}, // its tokens break two guards
		{selection{Options: Options{Scenario: "crash-aof"}}, "crash-aof", "redlock", chaos.Guards()},
		{selection{Options: Options{Guard: "cas"}}, "crash-aof", "redlock", []chaos.Guard{chaos.GuardCAS}},
	} {
		runs, err := c.sel.cells()
		testenv.NoError(t, err)
		var guards []chaos.Guard
		for _, r := range runs {
			if r.Scenario.Name == c.scenario && r.Scheme.Name == c.lock {
				guards = append(guards, r.Guard)
			}
		}
		if !slices.Equal(guards, c.want) {
			t.Errorf("%s with %s: guards %v, want %v", c.scenario, c.lock, guards, c.want)
		}
	}
}
