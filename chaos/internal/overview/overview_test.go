package overview_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos/internal/overview"
	"github.com/quorumlock/quorumlock/chaos/internal/scenarios"
)

func TestScenariosCoverEveryCellOfTheOverview(t *testing.T) {
	for _, row := range overview.Rows() {
		t.Run(row.Scenario, func(t *testing.T) {
			scenario, err := scenarios.ByName(row.Scenario)
			require.NoError(t, err)

			for _, column := range overview.Columns() {
				assert.Contains(t, scenario.Guards(column.Scheme), column.Guard, "guards for the lock %s", column.Scheme)
			}
		})
	}
}
