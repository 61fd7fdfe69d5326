package report

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/chaos"
)

func TestOutputsWarnOnceAboutABusyMachine(t *testing.T) {
	held := newCell(chaos.Holds, chaos.Holds)
	held.StallMS = 300
	spoiled := newCell(chaos.Holds, chaos.Inconclusive)
	spoiled.Busy, spoiled.StallMS = true, 900
	timed := comparisonRun()
	timed.Measures = slices.Clone(timed.Measures)
	for i := range timed.Measures {
		timed.Measures[i].StallMS = 80
	}

	tests := []struct {
		name      string
		run       Results
		wantNotes int
		wantExit  int
	}{
		{name: "harmless stall", run: Results{Cells: []Cell{held}}, wantNotes: 0, wantExit: 0},
		{name: "spoiled cells", run: Results{Cells: []Cell{spoiled, spoiled}}, wantNotes: 1, wantExit: 2},
		{name: "slow measurements", run: timed, wantNotes: 1, wantExit: comparisonRun().Exit()},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			outputs := []string{render(t, tt.run.Terminal), render(t, tt.run.Markdown), savedHTML(t, tt.run)}

			for _, output := range outputs {
				assert.Equal(t, tt.wantNotes, strings.Count(output, "The machine was too busy"), "%.2000s", output)
				assert.NotContains(t, output, "?!", "a spoiled cell must not be marked as unexpected")
			}
			assert.Equal(t, tt.wantExit, tt.run.Exit())
		})
	}
}
