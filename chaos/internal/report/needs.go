package report

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"github.com/quorumlock/quorumlock/chaos"
)

// The values that grid.needs can return besides a guard name. See terms for their meanings.
const (
	holdsAlone    = "holds alone"
	holdsGuarded  = "holds"
	breaksAlone   = "breaks alone"
	breaksGuarded = "breaks"
	mixed         = "mixed"
	undecided     = "?"
)

// needs summarizes the cells for a fault and scheme as the weakest check that the lock needed,
// followed by "!" if any result was unexpected. It returns "" if there are no such cells.
func (g grid) needs(fault, scheme string) string {
	cells := g.at(fault, scheme)
	if len(Results{Cells: cells}.Unexpected()) > 0 {
		return weakestCheck(cells) + "!"
	}
	return weakestCheck(cells)
}

// weakestCheck summarizes cells, which must be sorted from the weakest guard to the strongest. It
// names a guard only if the lock was tried with a weaker one and broke. A cell without a verdict
// never hides a break or a surprise in another.
func weakestCheck(cells []Cell) string {
	if slices.ContainsFunc(cells, func(c Cell) bool { return c.broke() || !c.AsExpected() }) {
		cells = slices.DeleteFunc(slices.Clone(cells), func(c Cell) bool { return !c.decided() })
	}
	first := slices.IndexFunc(cells, Cell.held)
	switch {
	case len(cells) == 0:
		return ""
	case slices.ContainsFunc(cells, Cell.impossible):
		return notPossible
	case slices.ContainsFunc(cells, func(c Cell) bool { return !c.decided() }):
		return undecided
	case first < 0 && cells[len(cells)-1].Guard == chaos.NoGuard:
		return breaksAlone
	case first < 0:
		return breaksGuarded
	case slices.ContainsFunc(cells[first:], Cell.broke):
		return mixed
	case first > 0:
		return string(cells[first].Guard)
	case cells[0].Guard == chaos.NoGuard:
		return holdsAlone
	}
	return holdsGuarded
}

// worst returns how often a lock broke without a guard. The second result names the strongest check
// that any scenario needed, and the scenarios for which the run found no effective check.
func (g grid) worst(scheme string) (broke tally, check string) {
	faults := map[string][]string{} // keyed by result
	for _, fault := range g.mainFaults() {
		broke.add(g.cells[gridKey{fault, scheme, chaos.NoGuard}])
		result := weakestCheck(g.at(fault, scheme))
		faults[result] = append(faults[result], fault)
	}
	var parts []string
	// The guards are sorted from weakest to strongest, so the last match is the strongest.
	for _, guard := range g.guards {
		if len(faults[string(guard)]) > 0 {
			parts = []string{string(guard)}
		}
	}
	for _, t := range []struct{ text, meaning string }{
		{breaksGuarded, "no tested guard prevented it"},
		{mixed, "mixed results"},
		{breaksAlone, "no result with a guard"},
		{holdsGuarded, "the lock alone " + notTried},
		{undecided, "inconclusive"},
	} {
		if names := faults[t.text]; len(names) > 3 {
			parts = append(parts, t.meaning+" in "+plural(len(names), "scenario"))
		} else if len(names) > 0 {
			parts = append(parts, t.meaning+" in "+strings.Join(names, ", "))
		}
	}
	if len(parts) == 0 && broke.reached > 0 {
		return broke, "the lock alone, in these scenarios"
	}
	if len(parts) == 0 && len(faults[notPossible]) > 0 {
		return broke, notPossible
	}
	return broke, cmp.Or(strings.Join(parts, "; "), notTried)
}

// A term is a word or symbol that appears in a matrix cell. The HTML report has more room, so it
// shows the term's words instead, colored according to its tone.
type term struct{ text, meaning, words, tone string }

// dash stands for a combination that was not tried.
const dash = "–"

var terms = legend{
	{holdsAlone, "the lock alone (no-guard) was enough", "passed without a guard", "good"},
	{"writes", "a token check on each write", "broke; passed with fenced writes", "odd"},
	{"reads+writes", "a token check on each read and write", "broke; passed with fenced reads and writes", "odd"},
	{"cas", "a check that the data is unchanged since the client read it (compare-and-set, without a token)", "broke; passed with optimistic locking", "odd"},
	{"mark", "a check that no other client has read the data since this client did", "broke; passed with a last-reader check", "odd"},
	{holdsGuarded, "it passed with a check; the lock alone was not tried", "passed with a guard; not tried alone", "good"},
	{breaksAlone, "the lock alone broke, and no check has a result", "broke; no result with a guard", "bad"},
	{breaksGuarded, "the lock broke with each check that was tried", "broke with every guard tried", "bad"},
	{mixed, "it passed with a weaker check or none, but broke with a stronger one, as when tokens repeat", "passed, but broke with a stronger guard", "bad"},
	{undecided, "inconclusive", "inconclusive", "none"},
	{notPossible, "the lock cannot run the scenario", notPossible, "none"},
	{text: "!", meaning: "not as expected"},
	{text: dash, meaning: notTried},
}

const notAsExpected = " (NOT as expected)"

// inWords spells out a result of grid.needs so that it can be read without a legend.
func inWords(result string) string {
	text, unexpected := strings.CutSuffix(result, "!")
	if i := slices.IndexFunc(terms, func(t term) bool { return t.text == text }); i >= 0 {
		text = terms[i].words
	}
	return text + textIf(unexpected, notAsExpected)
}

// A legend explains the results of grid.needs.
type legend []term

// legendTitle introduces the legend. A partial run cannot call a guard the weakest, because the
// guards do not run in order: the summary table's runs come first, and skip "writes".
func (r Results) legendTitle() string {
	if r.Meta.Partial != "" {
		return "This run is partial. If a cell names a guard, that guard was enough, but a weaker one may be enough too:"
	}
	return "The harness tried several checks at the resource. Each cell shows the weakest one that was enough:"
}

// legendOf returns the terms that occur in the cells.
func legendOf(cells []string) legend {
	return slices.DeleteFunc(slices.Clone(terms), func(t term) bool {
		return !slices.ContainsFunc(cells, func(cell string) bool {
			answer, unexpected := strings.CutSuffix(cell, "!")
			return t.text == answer || t.text == "!" && unexpected
		})
	})
}

// lines returns the legend for a terminal.
func (l legend) lines(title string) []string {
	if len(l) == 0 {
		return nil
	}
	lines := []string{title}
	for _, t := range l {
		lines = append(lines, fmt.Sprintf("  %-14s%s", t.text, t.meaning))
	}
	return lines
}

// items returns the legend as Markdown list items.
func (l legend) items() (lines []string) {
	for _, t := range l {
		lines = append(lines, fmt.Sprintf("`%s`: %s", t.text, t.meaning))
	}
	return lines
}

// markdownWithLegend formats a table of grid.needs results, preceded by its legend.
func (r Results) markdownWithLegend(table [][]string) string {
	used := legendOf(slices.Concat(table[1:]...))
	return r.legendTitle() + "\n\n" + bullets(used.items()) + "\n" + markdown(table)
}
