package report

import (
	"strings"
	"testing"
)

func TestReportsNameTheScenariosThatRanOnStandIns(t *testing.T) {
	r, stories := answered()
	scenario := r.In(Live).Cells[0].Fault
	for i, c := range r.Cells {
		if c.World == Live && c.Fault == scenario {
			r.Cells[i].Nodes = "embedded"
		}
	}
	for _, text := range []string{printed(t, r.Terminal), printed(t, r.Markdown), pageBody(t, r, stories)} {
		before, _, _ := strings.Cut(sentences(text), r.answer()[0])
		contains(t, before, "could not play "+scenario+" on this machine, so the harness used stand-ins for Redis")
	}
}
