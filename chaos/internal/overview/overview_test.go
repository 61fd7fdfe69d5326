package overview_test

import (
	"slices"
	"testing"

	"github.com/quorumlock/quorumlock/chaos/internal/overview"
	"github.com/quorumlock/quorumlock/chaos/scenarios"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

func TestScenariosCoverEveryCellOfTheOverview(t *testing.T) {
	for _, row := range overview.Rows() {
		scenario, err := scenarios.ByName(row.Scenario)
		testenv.NoError(t, err)
		for _, column := range overview.Columns() {
			if !slices.Contains(scenario.Guards(column.Scheme), column.Guard) {
				t.Errorf("%s is not played with %s and %s", row.Scenario, column.Scheme, column.Guard.Label())
			}
		}
	}
}
