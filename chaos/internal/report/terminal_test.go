package report

import (
	"fmt"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

func TestSummaryOfAUsualRunFitsOneScreen(t *testing.T) {
	assert.LessOrEqual(t, len(overviewRun().summary()), 35)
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
