package report

import (
	"cmp"
	"fmt"
	"io"
	"slices"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/odds"
)

// Tables writes docs/results/tables.md, which has every result of a run.
func (r Results) Tables(w io.Writer) error {
	r = r.escaped(escapeMarkdown)
	var d document
	d.section(true, "# The full tables",
		"`make results` wrote this page from one run of `make chaos`. [RESULTS.md](../../RESULTS.md) has the answer in short.", r.busy(), bullets(r.scope()))
	r.addTables(&d)
	return d.writeTo(w)
}

func (r Results) addTables(d *document) {
	live, sim, several := r.grid(Live), r.grid(Sim), r.severalLines()
	d.section(!r.partial(), "## The evidence for the advice", markdown(r.adviceTable()), r.noGuardHelps())
	if t := r.Table; t != nil {
		d.section(true, "## The table for the numbers of this run", t.Settings(), "Formulas give these figures: see [measuring.md](../design/measuring.md#the-odds).",
			r.measuredPauses())
		for _, g := range []odds.Grid{t.Details(), t.Leases()} {
			d.section(len(g.Lines) > 0, "### "+g.Title, markdown(g.Lines))
		}
	}
	d.section(true, "## The locks and the guards", termsAbout, markdown(r.locksTable()), markdown(r.guardsTable()))
	d.section(len(live.cells) > 0, "## Scenarios "+r.where(), scenariosAbout+" "+countsAbout+" A dash marks a guard that was "+notTried+".",
		"Repeat one: `chaos run --scenario … --scheme … --guard …`, or in a checkout `make chaos SCENARIO=… SCHEME=… GUARD=…`", bullets(live.missing()))
	for _, scenario := range live.faults {
		about, _ := live.describe(scenario)
		d.section(true, "### "+scenario, asSentence(about), markdown(live.table(scenario)))
	}
	d.section(len(several) > 0, "## "+severalTitle, severalAbout, bullets(several))
	d.section(len(sim.cells) > 0, "## "+searchTitle, searchAbout, bullets(sim.abouts()), markdownWithLegend(sim.needsTable()),
		"[search.md](../harness/search.md#what-the-search-draws) has the lengths of the faults and of the work.",
		"Search again: `chaos search --scheme … --fault … --guard …`, or in a checkout `make search SCHEME=… FAULT=… GUARD=…`.\n"+
			"The results file has a command for each break.")
	d.section(len(r.progressLines()) > 0, "## "+progressTitle, progressAbout, bullets(r.grid(Progress).abouts()), sentences(r.progressLines()...))
	d.section(len(r.Measures) > 0, "## What a lock costs", r.costs()...)
	d.section(true, "## This run", markdown(r.machine()), bullets(r.limits()))
}

// costs returns the paragraphs about costs. A comparison measures the same locks again, and a figure must not stand twice with two values.
func (r Results) costs() []string {
	if r.Comparison != nil && len(r.Comparison.Measures) > 0 {
		return []string{"The comparison of systems has [the time to acquire](comparison.md#what-does-a-lock-cost), and " +
			"[the grants while servers are down](comparison.md#who-gets-a-lock-while-servers-are-down).\n" +
			"`make chaos` writes both for more schemes into report.html."}
	}
	return []string{costAbout, markdown(r.costTable()), availabilityAbout, markdown(r.availabilityTable())}
}

func (r Results) adviceTable() [][]string {
	table := [][]string{{"your case", "the reason"}}
	for _, a := range r.advice() {
		if a.Why != "" {
			table = append(table, []string{a.Case, a.Why})
		}
	}
	return table
}

// abouts returns a line for each scenario or fault.
func (g grid) abouts() (lines []string) {
	for _, fault := range g.faults {
		if about, _ := g.describe(fault); about != "" {
			lines = append(lines, fmt.Sprintf("%s: %s", fault, about))
		}
	}
	return lines
}

// table returns the results of a scenario, with the locks and guards that played it.
func (g grid) table(scenario string) [][]string {
	guards := slices.DeleteFunc(slices.Clone(g.guards), func(guard chaos.Guard) bool {
		return !slices.ContainsFunc(g.schemes, func(scheme string) bool { return g.has(scenario, scheme, guard) })
	})
	table := [][]string{{"lock"}}
	for _, guard := range guards {
		table[0] = append(table[0], string(guard))
	}
	for _, scheme := range g.schemes {
		row := []string{scheme}
		for _, guard := range guards {
			c, tried := g.cells[gridKey{scenario, scheme, guard}]
			row = append(row, cmp.Or(when(tried, c.summary()), dash))
		}
		if len(g.at(scenario, scheme)) > 0 {
			table = append(table, row)
		}
	}
	return table
}

// needsTable returns a row for each fault, with what the resource must check for each scheme.
func (g grid) needsTable() [][]string {
	table := [][]string{append([]string{"fault"}, g.schemes...)}
	for _, fault := range g.faults {
		row := []string{fault}
		for _, scheme := range g.schemes {
			row = append(row, cmp.Or(g.needs(fault, scheme), dash))
		}
		table = append(table, row)
	}
	return table
}
