package play

import (
	"os"
	"regexp"
	"testing"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

// Release 0.3 is the first with a playground, so people may have kept addresses of its plans.
func TestOpenShowsTheBreaksOfAnEarlierRelease(t *testing.T) {
	results, err := os.ReadFile("../../internal/suites/compat/testdata/0.3/search.json")
	testenv.NoError(t, err)
	plans := regexp.MustCompile(`"plan": "([^"]+)"`).FindAllSubmatch(results, -1)
	if len(plans) == 0 {
		t.Fatal("the results have no plan")
	}
	for _, plan := range plans {
		if r := mustOpen(t, PlanAddress(string(plan[1]))); r.Outcome != chaos.Breaks {
			t.Errorf("%s:\n%s", plan[1], r.Story)
		}
	}
}
