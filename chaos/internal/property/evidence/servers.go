package evidence

// This file describes the runs on real servers: which servers they used, and how many of them had
// to be repeated.

import (
	"fmt"
	"slices"
	"strings"

	"github.com/quorumlock/quorumlock/chaos/internal/property/execute"
)

// serverKindsOf names the kinds of servers that the runs used. There are two if the chosen kind
// does not support clock jumps.
func serverKindsOf(runs []execute.Run) string {
	var kinds []string
	for _, r := range runs {
		if !slices.Contains(kinds, r.Where) {
			kinds = append(kinds, r.Where)
		}
	}
	return strings.Join(kinds, " and ")
}

// RetrySummary counts the runs that were repeated or inconclusive. It returns "" if there are none.
func RetrySummary(runs []execute.Run) (text string) {
	repeated := count(runs, func(r execute.Run) bool { return len(r.Retried) > 0 })
	unexplained := count(runs, retriedWithoutStall)
	if repeated > 0 {
		text = fmt.Sprintf("REPEATED: %d of %d runs on servers, %d after a measured stall and %d without one.\n",
			repeated, len(runs), repeated-unexplained, unexplained)
	}
	if stalled := count(runs, execute.Run.Stalled); stalled > 0 {
		text += fmt.Sprintf("INCONCLUSIVE: the machine was too busy for %d of the runs above.\n", stalled)
	}
	return text
}

// retriedWithoutStall reports whether any attempt was discarded although no stall was measured.
func retriedWithoutStall(r execute.Run) bool {
	return count(r.Retried, execute.IsStall) < len(r.Retried)
}
