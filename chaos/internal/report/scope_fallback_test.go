package report

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/english"
)

func TestReportsNameTheScenariosThatRanOnMiniredis(t *testing.T) {
	r, stories := answeredRun()
	scenario := r.In(Live).Cells[0].Fault
	for i, c := range r.Cells {
		if c.World == Live && c.Fault == scenario {
			r.Cells[i].Nodes = "embedded"
		}
	}

	for _, text := range []string{render(t, r.Terminal), render(t, r.Markdown), pageBody(t, r, stories)} {
		before, _, _ := strings.Cut(english.Sentences(text), r.conclusion())
		assert.Contains(t, before, "could not run "+scenario+" on this machine, so the harness used miniredis")
	}
}

func TestTerminalNamesEveryScenarioThatDidNotRunOnRedis(t *testing.T) {
	r := overviewRun()
	for i := range r.Cells {
		switch c := &r.Cells[i]; c.Fault {
		case "clock-jump":
			c.Nodes = embeddedKind
		case "server-dies":
			c.Nodes, c.Why = embeddedKind, "they have no replicas"
			c.Verdict, c.Expected = chaos.Inconclusive, chaos.Inconclusive
		}
	}

	text := english.Sentences(render(t, r.Terminal))

	aboveTable, _, _ := strings.Cut(text, r.overview().Title)
	assert.Contains(t, aboveTable, "could not run clock-jump")
	assertContainsAll(t, text, "clock jumps (miniredis) LOST", "a server dies (simulated) LOST")
}

func TestTerminalCallsAnImpossibleScenarioNotPossibleWithEveryGuard(t *testing.T) {
	r := Results{Meta: Meta{Partial: "one scenario"}, Cells: []Cell{
		{World: Live, Fault: "gc-pause", Scheme: "redlock", Guard: chaos.GuardCAS, Verdict: chaos.Holds},
		{
			World: Live, Fault: "gc-pause", Scheme: "advisory", Guard: chaos.NoGuard,
			Verdict: chaos.Inconclusive, Expected: chaos.Inconclusive, Why: "it has no lease",
		},
	}}
	r.Locks = []Lock{{Name: "advisory"}}

	text := render(t, r.Terminal)

	assert.Contains(t, english.Sentences(text), "not possible with advisory")
	assert.Regexp(t, `advisory .* 1 +not possible\n`, text, "the table of locks")
}
