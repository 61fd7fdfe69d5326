package report

import (
	"fmt"
	"slices"

	"github.com/quorumlock/quorumlock/chaos/internal/check/figures"
)

// quietStallMS is the longest stall, in milliseconds, expected on a machine with an idle CPU.
const quietStallMS = 15

// busyWarning returns a warning that the machine was too slow, including how that affects the
// results. It returns "" if the machine was fast enough.
func (r Results) busyWarning() (text string) {
	var stalls []float64
	for _, m := range r.Measures {
		stalls = append(stalls, m.StallMS)
	}
	// A single stall does not move a median latency, so stalls matter only if at least half of the
	// measurements saw one, or if a stall left a value missing (Busy).
	stalled := figures.SampleOf(stalls).Median > quietStallMS
	if stalled || slices.ContainsFunc(r.Measures, func(m figures.Measures) bool { return m.Busy }) {
		text = " The measured times and round trips are distorted or missing, so do not use them to compare locks."
	}
	busyCells := 0
	for _, c := range r.Cells {
		stalls = append(stalls, c.StallMS)
		if c.Busy {
			busyCells++
		}
	}
	switch {
	case busyCells > 0:
		text = fmt.Sprintf(" That left %d of %d combinations without a result (?), which says nothing about their locks.",
			busyCells, r.tested()) + text
	case text == "":
		return ""
	default:
		text = " The verdicts are valid." + text
	}
	return fmt.Sprintf("The machine was too busy: it stalled the harness for up to %.0f ms.%s",
		slices.Max(stalls), text)
}
