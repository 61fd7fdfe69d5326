//go:build long && !race

package sim

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/chaos"
)

// The search must confirm the table of expected outcomes. Shrinking a failing plan takes most of
// the time, so only TestFullSearchConfirmsWhatIsExpected does that.
func TestSearchConfirmsWhatIsExpected(t *testing.T) {
	// A search for a break stops at the first one, so its limit can be generous enough for any seed. A
	// cell that holds always uses up its limit.
	const schedulesToBreak, schedulesToHold, schedulesForNewRow = 70_000, 12, 4000

	var notBreaking []Cell
	for _, cell := range boundaryCells() {
		switch {
		case !hasExpectedRow(cell.Fault):
			t.Fatalf("expected.go has no row for %s. Check these results of a search, and add them:\n%s",
				cell.Fault.Name, searchRow(cell.Fault, schedulesForNewRow))
		case cell.Expected == chaos.Breaks:
			assert.True(t, breaksWithin(cell, schedulesToBreak), "%s must break", cellName(cell))
		default:
			notBreaking = append(notBreaking, cell)
		}
	}
	assertExpectedOutcomes(t, notBreaking, schedulesToHold)
}
