package play

import (
	"os"
	"regexp"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
)

// Release 0.3 is the first with a playground, so people may have kept addresses of its plans.
func TestOpenShowsTheBreaksOfAnEarlierRelease(t *testing.T) {
	results, err := os.ReadFile("../../internal/suites/compat/testdata/0.3/search.json")
	require.NoError(t, err)
	matches := regexp.MustCompile(`"plan": "([^"]+)"`).FindAllSubmatch(results, -1)
	require.NotEmpty(t, matches, "the results have no plan")

	for _, match := range matches {
		plan := string(match[1])

		r := mustOpen(t, PlanAddress(plan))

		assert.Equal(t, chaos.Breaks, r.Outcome, "%s:\n%s", plan, r.Story)
	}
}
