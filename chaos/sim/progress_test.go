//go:build !race

package sim

import (
	"testing"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/schemes"
)

func TestSearchJudgesProgressAsExpected(t *testing.T) {
	for c, found := range SearchAll(t.Context(), Cells(schemes.All(), ProgressFaults(), chaos.Guards(), ""), Budget{Schedules: 25}, new(Progress)) {
		if found.Outcome() != c.Expects(found) {
			t.Errorf("%s, %s: %s after %d schedules: %v", c.Fault.Name, c.Scheme.Name, found.Outcome(), found.Runs, found.Worst)
		}
		if found.Worst == nil {
			continue
		}
		plan, err := ParsePlan(found.Worst.String())
		must(t, err)
		first, again := Run(c.Scheme, *found.Worst, nil), Run(c.Scheme, plan, nil)
		if again.Verdict.Stall != found.Stall || again.History.String() != first.History.String() {
			t.Errorf("the replay differs: %s", tell(c, plan))
		}
		t.Logf("after %d schedules: %s", found.Runs, tell(c, plan))
	}
}

func TestKnownStallExcusesNoOtherBreak(t *testing.T) {
	for _, c := range Cells(schemes.All(), ProgressFaults(), chaos.Guards(), "") {
		if c.Expects(Finding{Worst: new(Plan), Overlaps: 1}) != chaos.Holds {
			t.Errorf("%s, %s: an overlap is expected", c.Fault.Name, c.Scheme.Name)
		}
	}
}

func TestParsePlanRefusesWrongSettings(t *testing.T) {
	for _, rest := range []string{"wait", "leads", "rest=1s", "for=", "for=-1s", "for=2h", "for=1s lease=1ms", "for=1s 1@1:amnesia,A"} {
		if plan, err := ParsePlan("redlock any no-guard counter 2x1 5 " + rest); err == nil {
			t.Errorf("%q is read as %v", rest, plan)
		}
	}
}
