package report

import (
	"fmt"
	"slices"
	"strings"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/english"
	"github.com/quorumlock/quorumlock/chaos/internal/overview"
)

// guardPhrases maps each guard to a phrase that can follow "with".
var guardPhrases = map[chaos.Guard]string{
	chaos.NoGuard:          "the lock alone",
	chaos.GuardWrites:      "fencing of writes only",
	chaos.GuardReadsWrites: "fencing of reads and writes",
	chaos.GuardCAS:         "optimistic locking",
	chaos.GuardMark:        "a last-reader check",
}

const writesOnlyWarning = "Fencing only the writes is not enough in general: " +
	"see the scenario gc-pause-before-write-of-2."

// scenarioSummary describes the results of a single-scenario run in sentences that need no legend.
// Resources with identical results share a paragraph.
func (g grid) scenarioSummary() (lines []string) {
	var paragraphs groups
	for _, fault := range g.faults {
		paragraphs.add(strings.Join(g.guardSentences(fault), "\n"), fault)
	}
	for _, p := range paragraphs {
		lines = append(lines, hanging("  ", "In "+english.List(p.Names)+":")...)
		for sentence := range strings.Lines(p.Text) {
			lines = append(lines, hanging("  - ", sentence)...)
		}
	}
	for _, c := range g.cells {
		if c.Guard == chaos.GuardWrites && c.held() {
			return append(lines, hanging("  ", writesOnlyWarning)...)
		}
	}
	return lines
}

// guardSentences returns a sentence for each guard that was tried, and one listing the rest.
func (g grid) guardSentences(fault string) (all []string) {
	var untried []string
	for _, guard := range chaos.AllGuards() {
		var outcomes groups
		var omitted, impossible, clauses []string
		for _, scheme := range g.schemes {
			if c, ok := g.cells[gridKey{fault, scheme, guard}]; ok {
				outcomes.add(c.predicate(), scheme)
			} else if slices.ContainsFunc(g.at(fault, scheme), Cell.impossible) {
				impossible = append(impossible, scheme)
			} else if len(g.at(fault, scheme)) > 0 {
				omitted = append(omitted, scheme)
			}
		}
		if len(outcomes) == 0 {
			if slices.Contains(chaos.Guards(), guard) {
				untried = append(untried, guardPhrases[guard])
			}
			continue
		}
		for _, outcome := range outcomes {
			clauses = append(clauses, english.List(outcome.Names)+" "+outcome.Text)
		}
		text := fmt.Sprintf("With %s, %s.", guardPhrases[guard], strings.Join(clauses, "; "))
		if len(omitted) > 0 {
			text += " Not tried with " + english.List(omitted) + "."
		}
		if len(impossible) > 0 {
			text += " It is " + notPossible + " with " + english.List(impossible) + "."
		}
		all = append(all, text)
	}
	if len(untried) > 0 {
		all = append(all, "Not tried: "+strings.Join(untried, ", ")+".")
	}
	return all
}

// predicate returns the cell's result as a verb phrase whose subject is one or more lock names.
func (c Cell) predicate() string {
	text := "had an inconclusive run"
	switch {
	case c.impossible():
		text = "could not run the scenario"
	case c.broke():
		text = "BROKE" + textIf(c.Corruptions > 0, " and corrupted the data")
	case c.held():
		text = "stayed safe" + c.availabilityClause() + textIf(c.Refusals > 0, " (the guard refused a client)")
	}
	return text + textIf(!c.AsExpected(), notAsExpected)
}

// availabilityClause completes "stayed safe" for a scenario that tests an outage. Such a scenario
// also holds if the lock is rightly refused, so its verdict alone would hide that locking stopped.
func (c Cell) availabilityClause() string {
	switch c.subject() {
	case "minority-down":
		return " and available"
	case "majority-down", "majority-hangs":
		return ", but locking stopped during the outage"
	case overview.ServerDown:
		if c.hasSpareMaster() {
			return " and available"
		}
		// A cell does not record how many masters an external lock has.
		return textIf(ownClient(c), ", but locking stopped while the server was down")
	}
	return ""
}
