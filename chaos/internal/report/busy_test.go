package report

import (
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/chaos"
)

// StallMS records how long the machine stalled. A stall deserves a warning only if it made a cell
// inconclusive or distorted a measurement.
func TestOutputsWarnOnceAboutABusyMachine(t *testing.T) {
	const expected = chaos.Holds
	held := newCell(expected, chaos.Holds)
	held.StallMS = 300

	stalled := newCell(expected, chaos.Inconclusive)
	stalled.Busy, stalled.StallMS = true, 900

	slowMeasurements := comparisonRun()
	slowMeasurements.Measures = slices.Clone(slowMeasurements.Measures)
	for i := range slowMeasurements.Measures {
		slowMeasurements.Measures[i].StallMS = 80
	}

	tests := []struct {
		name         string
		run          Results
		wantWarnings int
		wantExit     int
	}{
		{
			name:         "harmless stall",
			run:          Results{Cells: []Cell{held}},
			wantWarnings: 0,
			wantExit:     exitOK,
		},
		{
			name:         "two inconclusive cells",
			run:          Results{Cells: []Cell{stalled, stalled}},
			wantWarnings: 1,
			wantExit:     exitInconclusive,
		},
		{
			name:         "slow measurements",
			run:          slowMeasurements,
			wantWarnings: 1,
			wantExit:     comparisonRun().Exit(),
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			outputs := []string{render(t, tt.run.Terminal), render(t, tt.run.Markdown), savedHTML(t, tt.run)}

			for _, output := range outputs {
				assert.Equal(t, tt.wantWarnings, strings.Count(output, "The machine was too busy"), "%.2000s", output)
				assert.NotContains(t, output, "?"+unexpectedMark, "a stalled cell must not be marked as unexpected")
			}
			assert.Equal(t, tt.wantExit, tt.run.Exit())
		})
	}
}
