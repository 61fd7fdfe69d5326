package play

import (
	"os"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
)

// People keep the addresses of plans, for example in a bug report.
func TestOpenShowsTheBreaksOfStoredPlans(t *testing.T) {
	plans, err := os.ReadFile("../../../internal/suites/stored/testdata/plans/078bbb8b-plans.txt")
	require.NoError(t, err)

	for plan := range strings.SplitSeq(strings.TrimSpace(string(plans)), "\n") {
		r := mustOpen(t, PlanAddress(plan))

		assert.Equal(t, chaos.Breaks, r.Outcome, "%s:\n%s", plan, r.Story)
	}
}
