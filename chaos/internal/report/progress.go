package report

import (
	"fmt"
	"slices"
	"strings"
)

const (
	progressTitle = "Does every waiter get the lock?"
	progressAbout = "In the simulation, this project's clients repeatedly acquired the lock or elected a leader. A break here is a wait " +
		"that took too long. It corrupts no data, and no guard helps."
)

// progressLines returns one line for each kind of progress failure, and one for all other results.
func (r Results) progressLines() (lines []string) {
	g := r.grid(Progress)
	var results groups
	for _, fault := range g.faults {
		var locks groups
		for _, scheme := range g.schemes {
			for _, c := range g.at(fault, scheme) {
				locks.add(c.progress(), scheme)
			}
		}
		for _, l := range locks {
			only := textIf(len(l.Names) < len(g.schemes), " ("+strings.Join(l.Names, ", ")+")")
			results.add(l.Text, fault+only)
		}
	}
	for _, result := range results {
		lines = append(lines, fmt.Sprintf("%s: %s.", result.Text, strings.Join(result.Names, ", ")))
	}
	return lines
}

// progress describes the result of a cell in the Progress world.
func (c Cell) progress() string {
	switch {
	case !c.decided():
		return "Inconclusive, " + c.Symptom()
	case !c.AsExpected():
		return "UNEXPECTED, " + c.Symptom()
	case c.broke():
		return "Known defect, " + c.Symptom()
	}
	return "No wait was too long"
}

// formatProgress formats the progress results for a terminal.
func (r Results) formatProgress() (lines []string) {
	for _, line := range r.progressLines() {
		lines = append(lines, hanging("  - ", line)...)
	}
	if len(lines) == 0 {
		return nil
	}
	return slices.Concat([]string{strings.ToUpper(progressTitle)}, lines, []string{""})
}

// Simulated returns a copy of r that contains only the search results, for both safety and
// progress.
func (r Results) Simulated() Results {
	r.Cells = append(r.In(Sim).Cells, r.In(Progress).Cells...)
	return r
}
