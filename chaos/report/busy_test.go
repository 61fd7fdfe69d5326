package report

import (
	"slices"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/chaos"
)

func TestOutputsSayOnceThatTheMachineWasTooBusy(t *testing.T) {
	held, lost := newCell(chaos.Holds, chaos.Holds), newCell(chaos.Holds, chaos.Holds)
	held.StallMS = 300
	lost.Verdict, lost.Busy, lost.StallMS = chaos.Inconclusive, true, 900
	timed := comparisonRun()
	timed.Measures = slices.Clone(timed.Measures)
	for i := range timed.Measures {
		timed.Measures[i].StallMS = 80
	}
	for name, test := range map[string]struct {
		Results
		notes, status int
	}{
		"harmless stall": {Results{Cells: []Cell{held}}, 0, 0},
		"lost cells":     {Results{Cells: []Cell{lost, lost}}, 1, 2},
		"slow times":     {timed, 1, comparisonRun().Exit()},
	} {
		for _, text := range []string{render(t, test.Terminal), render(t, test.Markdown), savedHTML(t, test.Results)} {
			if n := strings.Count(text, "The machine was too busy"); n != test.notes || strings.Contains(text, "?!") || test.Exit() != test.status {
				t.Errorf("%s: %d notes, status %d:\n%.2000s", name, n, test.Exit(), text)
			}
		}
	}
}
