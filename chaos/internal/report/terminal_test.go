package report

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/english"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

func TestTerminalExplainsAPauseWhileAcquiringOnlyIfItsRowHeld(t *testing.T) {
	tests := []struct {
		name, scheme string
		guard        chaos.Guard
		verdict      chaos.Outcome
		want         bool
	}{
		{name: "held", scheme: fiveMasters, guard: chaos.NoGuard, verdict: chaos.Holds, want: true},
		{name: "Redlock broke", scheme: fiveMasters, guard: chaos.NoGuard, verdict: chaos.Breaks},
		{name: "Redlock was inconclusive", scheme: fiveMasters, guard: chaos.NoGuard, verdict: chaos.Inconclusive},
		{name: "one Redis broke with fencing", scheme: oneMaster, guard: chaos.GuardReadsWrites, verdict: chaos.Breaks},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			r := overviewRun()
			i := slices.IndexFunc(r.Cells, func(c Cell) bool {
				return c.Fault == pauseInAcquire && c.Scheme == tt.scheme && c.Guard == tt.guard
			})
			require.NotEqual(t, -1, i)
			r.Cells[i].Verdict = tt.verdict

			aboveTable, _, _ := strings.Cut(render(t, r.Terminal), r.overview().Title)

			assertContainsIff(t, tt.want, english.Sentences(aboveTable), "Redlock checks the elapsed time")
		})
	}
}

func TestManualNamesTheScenarioOfEachRow(t *testing.T) {
	var want []string
	for _, row := range allRows(overviewRun()) {
		want = append(want, fmt.Sprintf("| %s | `%s` |", row.Label, row.Scenario))
	}

	section := testenv.ReadPage(t, "../../../docs/harness/running.md").Section("Reading the table")

	const headerLines = 2
	assert.Equal(t, want, section.FindAll(`(?m)^\|.*`)[headerLines:])
}
