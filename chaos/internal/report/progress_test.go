package report

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/chaos"
)

// A progress defect, such as a starved waiter, corrupts no data. Each report mentions it once.
func TestOutputsShowProgressApartFromTheAnswer(t *testing.T) {
	r, _ := madeUpRun(runSize{searchedFaults: 3})
	answer := r.answer()
	r.Cells = append(r.Cells, Cell{
		World: Progress, Fault: "network-stall", Scheme: fiveMasters, Guard: chaos.NoGuard,
		Verdict: chaos.Breaks, Expected: chaos.Breaks, Others: "a client is passed over",
	})

	outputs := []string{render(t, r.printMatrices), render(t, r.Tables), renderPage(t, r, nil)}

	const defect = "Known defect, a client is passed over: network-stall."
	for _, output := range outputs {
		assert.Equal(t, 1, strings.Count(output, defect), "occurrences of %q in:\n%s", defect, output)
	}
	assert.Equal(t, answer, r.answer(), "a progress defect must not change the answer")
}
