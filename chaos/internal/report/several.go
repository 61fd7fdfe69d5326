package report

import (
	"fmt"
	"slices"
	"strings"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/english"
	"github.com/quorumlock/quorumlock/chaos/internal/schemes"
)

const severalTitle = "Locks with several holders"

// severalHolders reports whether the cell tests a semaphore or a shared lock.
func (c Cell) severalHolders() bool {
	s, _ := schemes.ByName(c.Scheme)
	return s.SeveralHolders
}

// withHolders returns the results for locks that allow several holders or, if several is false, for
// all other locks. The two sets have no scenario in common.
func (r Results) withHolders(several bool) Results {
	r.Cells = slices.DeleteFunc(slices.Clone(r.Cells), func(c Cell) bool { return c.severalHolders() != several })
	return r
}

// multiHolderFindings returns an item for each multi-holder scenario with a conclusive result.
func (r Results) multiHolderFindings() (items []findingItem) {
	g := r.grid(Live)
	add := func(scenario, intro string, describe func(Cell) string) {
		var parts []string
		for _, scheme := range g.schemes {
			for _, c := range g.at(scenario, scheme) {
				if c.decided() {
					parts = append(parts, describe(c))
				}
			}
		}
		if len(parts) > 0 {
			items = append(items, findingItem{scenario, intro + " " + english.Sentences(parts...)})
		}
	}
	intro := fmt.Sprintf("With no fault injected, five clients competed for a lock that allows %d holders.", schemes.Limit)
	add("fourth-holder", intro, func(c Cell) string {
		return fmt.Sprintf("With %s, %d held it at once.", c.Scheme, c.Holders)
	})
	add("late-writer", "A paused writer wrote after its lease had expired, while two readers held the lock.", func(c Cell) string {
		switch with := "With " + c.Guard.Label(); {
		case c.Corruptions > 0:
			return with + ", the resource accepted the write."
		case c.held() && c.Refusals == 1:
			return with + ", the resource refused only that write."
		default:
			return with + ": " + c.summary() + "."
		}
	})
	return items
}

// multiHolderLimits describes the simulated faults under which a multi-holder lock broke despite
// token checks.
func (r Results) multiHolderLimits() (lines []string) {
	var locks groups
	corrupted := map[string]int{}
	for _, c := range r.In(Sim).Cells {
		if c.Guard == chaos.GuardReadsWrites && c.broke() && c.severalHolders() {
			what := c.Scheme + " broke even with the token checked" + textIf(c.badToken(), ": "+badToken)
			locks.add(what, c.Fault)
			corrupted[what] += c.Corruptions
		}
	}
	for _, l := range locks {
		line := fmt.Sprintf("In the simulation, %s. That happened under %s.", l.Text, strings.Join(l.Names, ", "))
		lines = append(lines, line+textIf(corrupted[l.Text] == 0, " No write corrupted data in these runs."))
	}
	return lines
}

// formatMultiHolder formats the multi-holder findings for a terminal.
func (r Results) formatMultiHolder() (lines []string) {
	for _, item := range r.multiHolderFindings() {
		lines = append(lines, hanging(fmt.Sprintf("  %-15s", item.Fault), item.Text)...)
	}
	for _, line := range r.multiHolderLimits() {
		lines = append(lines, hanging("  ", line)...)
	}
	if len(lines) == 0 {
		return nil
	}
	return slices.Concat([]string{strings.ToUpper(severalTitle)}, lines, []string{""})
}

// multiHolderMarkdown formats the multi-holder findings as Markdown.
func (r Results) multiHolderMarkdown() (lines []string) {
	for _, item := range r.multiHolderFindings() {
		lines = append(lines, fmt.Sprintf("`%s`: %s", item.Fault, item.Text))
	}
	return append(lines, r.multiHolderLimits()...)
}
