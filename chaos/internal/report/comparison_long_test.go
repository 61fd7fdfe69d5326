//go:build long

package report

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/scenarios"
)

func TestComparisonShowsEveryUnexpectedRunOnce(t *testing.T) {
	for _, scenario := range scenarios.WithRules() {
		for _, guard := range chaos.AllGuards() {
			c := twoHolders(scenario.Name, "redsync", guard)
			c.Expected = chaos.Holds

			page := render(t, comparisonOf(c).Markdown)

			inTable := strings.Count(page, notAsExpected)
			below := strings.Count(page, "- redsync in "+scenario.Name+", "+guard.Label())
			assert.Equal(t, 1, inTable+below, "%s, %s", scenario.Name, guard)
		}
	}
}
