package report

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/english"
)

func TestOutputsNameOnlyTheSemaphoresThatRan(t *testing.T) {
	// In fourth-holder, only one of the two semaphores has a result. The scenario late-writer did not run.
	r := Results{Meta: Meta{Partial: "limited"}, Cells: []Cell{
		{World: Live, Fault: "gc-pause", Scheme: "redlock", Guard: chaos.NoGuard, Verdict: chaos.Breaks},
		{
			World: Live, Fault: "fourth-holder", Scheme: "majority-semaphore",
			Guard: chaos.NoGuard, Verdict: chaos.Breaks, Holders: 4,
		},
		{World: Live, Fault: "fourth-holder", Scheme: "redlock-slots", Guard: chaos.NoGuard, Verdict: chaos.Inconclusive},
	}}

	outputs := []string{render(t, r.Terminal), render(t, r.Tables), renderPage(t, r, nil)}
	sections := newPage(r, nil).Worlds

	const finding = "With majority-semaphore, 4 held it at once."
	for _, output := range outputs {
		assert.Equal(t, 1, strings.Count(english.Sentences(output), finding), "occurrences of %q in:\n%s", finding, output)
		assert.NotContains(t, output, "late-writer")
	}
	require.Len(t, sections, 2, "the semaphores need a section of their own")
	assert.Len(t, sections[0].Rows, 1, "only gc-pause belongs in the first section")
}

// A cell's counts do not say whether a token was wrong, so the report must replay the cell's plan.
func TestOutputsBlameATokenOnlyIfThePlanShowsIt(t *testing.T) {
	// Four clients use a shared lock twice each, with fencing and seed 6. See sim.ParsePlan.
	const withoutFaults = "redlock-shared master-amnesia reads+writes stock 4x2 6"
	tests := []struct {
		name       string
		plan       string
		wantBlamed bool
	}{
		{name: "master D loses its data", plan: withoutFaults + " 4@1:amnesia,D", wantBlamed: true},
		{name: "no fault", plan: withoutFaults, wantBlamed: false},
		{name: "no plan", wantBlamed: false},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			c := Cell{
				World: Sim, Scheme: "redlock-shared", Guard: chaos.GuardReadsWrites,
				Verdict: chaos.Breaks, Overlaps: 1, Plan: tt.plan,
			}

			_, safety := c.safety()
			limits := Results{Cells: []Cell{c}}.multiHolderLimits()

			assertContainsIff(t, tt.wantBlamed, safety, badToken)
			assertContainsIff(t, tt.wantBlamed, limits[0], badToken)
		})
	}
}
