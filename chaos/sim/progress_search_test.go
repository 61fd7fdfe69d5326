//go:build !race

package sim

import (
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/schemes"
)

func TestSearchFindsThatEveryLockMakesProgress(t *testing.T) {
	for c, found := range SearchAll(t.Context(), Cells(schemes.All(), ProgressFaults(), chaos.Guards(), ""), Budget{Schedules: 25}, new(Progress)) {
		if found.Outcome() != chaos.Holds {
			t.Errorf("%s, %s: %s after %d schedules: %v", c.Fault.Name, c.Scheme.Name, found.Outcome(), found.Runs, found.Worst)
		}
	}
}

func TestSearchFindsNoStallOnEvenNumbersOfMasters(t *testing.T) {
	even := []chaos.Scheme{schemeNamed(t, "redlock/6"), schemeNamed(t, "redlock-slots/4"), schemeNamed(t, "redlock-shared/4"), schemeNamed(t, "redlock-shared/6")}
	for c, found := range SearchAll(t.Context(), Cells(even, ProgressFaults(), chaos.Guards(), ""), Budget{Schedules: 10}, new(Progress)) {
		if found.Outcome() == chaos.Breaks {
			t.Errorf("%s, %s: %v", c.Fault.Name, c.Scheme.Name, found.Worst)
		}
	}
}

// Each of these plans stalls version 0.3. The search needs up to some hundred schedules to draw one like it.
func TestRunMakesProgressInHardPlans(t *testing.T) {
	plans, err := os.ReadFile("testdata/progress.txt")
	must(t, err)
	for line := range strings.Lines(string(plans)) {
		plan, err := ParsePlan(strings.TrimSpace(line))
		must(t, err)
		all := schemes.All()
		scheme := all[slices.IndexFunc(all, func(s chaos.Scheme) bool { return s.Name == plan.Scheme })]
		if v := Run(scheme, plan, nil).Verdict; v.Outcome != chaos.Holds {
			t.Errorf("%s, %s: %s", v.Outcome, v.Stall, plan.Replay())
		}
	}
}

func TestParsePlanRefusesInvalidServiceSettings(t *testing.T) {
	for _, rest := range []string{"wait", "leads", "rest=1s", "for=", "for=-1s", "for=2h", "for=1s lease=1ms", "for=1s 1@1:amnesia,A"} {
		if plan, err := ParsePlan("redlock any no-guard counter 2x1 5 " + rest); err == nil {
			t.Errorf("%q is read as %v", rest, plan)
		}
	}
}

func TestReaderJoinsAnotherAfterThreeMastersHaveRebooted(t *testing.T) {
	plan, err := ParsePlan("redlock-shared rolling-restart no-guard counter 4x1x174ms 0 waits for=20s lease=2s " +
		"1@1.643s:reboot,B,3.775s 1@7.418s:reboot,C,3.775s 1@13.193s:reboot,E,3.775s 4@1ms:stay,35.518s 1@1ms:absent,38.518s 2@1ms:absent,38.518s")
	must(t, err)
	if verdict := Run(schemeNamed(t, "redlock-shared"), plan, nil).Verdict; verdict.Outcome != chaos.Holds {
		t.Errorf("%+v", verdict)
	}
}
