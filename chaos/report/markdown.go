package report

import (
	"cmp"
	"fmt"
	"io"
	"strings"
)

// Markdown writes RESULTS.md, or docs/comparison.md if the run compared other locks.
func (r Results) Markdown(w io.Writer) error {
	r = r.escaped(escapeMarkdown)
	if len(r.Locks) > 0 {
		return r.comparison(w)
	}
	var b strings.Builder
	section := func(shown bool, title string, paragraphs ...string) {
		if shown {
			b.WriteString(title + "\n\n")
			for _, p := range paragraphs {
				b.WriteString(when(p != "", strings.TrimSpace(p)+"\n\n"))
			}
		}
	}
	live, sim, several := r.grid(Live), r.grid(Sim), r.severalLines()
	section(r.partial(), "# Results: what ran", r.busy(), bullets(r.scope()))
	section(!r.partial(), "# Results: which lock?", r.busy(), r.answer(), markdown(r.adviceTable()),
		"`make results` wrote this page from one run of `make chaos`. [docs/choosing.md](docs/choosing.md) has the reasons for the advice.")
	section(!r.partial(), "## With and without fencing", propertiesAbout)
	section(len(r.fiveTable()) > 1, "## What five masters buy", fiveAbout, markdown(r.fiveTable()))
	section(len(r.Measures) > 0, "## What a lock costs", r.costs()...)
	section(len(live.cells) > 0, "## Scenarios "+r.where(), bullets(live.guardLines()), countsAbout, markdown(live.table()),
		"Repeat one: `chaos run --scenario … --scheme … --guard …`, or in a checkout `make chaos SCENARIO=… SCHEME=… GUARD=…`")
	section(len(several) > 0, "## "+severalTitle, bullets(several))
	section(len(sim.cells) > 0, "## Faults in the simulation", markdownWithLegend(sim.needsTable()),
		"[docs/harness.md](docs/harness.md#what-the-search-draws) has the lengths of the faults and of the work.",
		"Search again: `chaos search --scheme … --fault … --guard …`, or in a checkout `make search SCHEME=… FAULT=… GUARD=…`.\n"+
			"The results file has a command for each break.")
	section(len(r.progressLines()) > 0, "## "+progressTitle, progressAbout, bullets(r.progressLines()))
	section(true, "## This run", markdown(r.machine()), bullets(r.limits()))
	_, err := fmt.Fprintln(w, strings.TrimSpace(b.String()))
	return err
}

// costs returns the paragraphs about costs. A comparison measures the same locks again, and a figure must not stand twice with two values.
func (r Results) costs() []string {
	if r.Comparison != nil && len(r.Comparison.Measures) > 0 {
		return []string{"The comparison of systems has [the time to acquire](docs/comparison.md#what-does-a-lock-cost), and " +
			"[the grants while servers are down](docs/comparison.md#who-gets-a-lock-while-servers-are-down).\n" +
			"`make chaos` writes both for more schemes into report.html."}
	}
	return []string{costAbout, markdown(r.costTable()), availabilityAbout, markdown(r.availabilityTable())}
}

// propertiesAbout ends with a command, below which make results inserts its output.
const propertiesAbout = "[Three properties](chaos/properties_test.go) play the same random plans of killed masters, pauses, clock jumps and late packets. " +
	"They differ only in what the resource checks.\n\n    $ make properties"

// The explanations of the tables, for the page and for RESULTS.md.
const (
	countsAbout = "An overlap is a grant while an earlier holder is still at work. Damaged counts the accepted writes that " +
		"did damage, and refused the operations that the guard stopped. With a guard, an overlap alone is not a break."
	fiveAbout = "This table compares the same client on one master and on five. The resource checks nothing. The percentages are the share of random " +
		"schedules in which this fault alone broke the lock, while clients competed for it. They are measured for single faults of a master. " +
		"Steps of a clock and the age of lost writes range from a millisecond to minutes. " +
		"The last columns have the fewest independent faults that " +
		"broke the lock. A client that is cut off from some masters counts as one fault. " +
		"The fault client-clock-back includes a pause."
	costAbout = "One client acquires a free lock, while the network delays each round trip by 0, 1 or 10 ms, and a millisecond or two more, because timers are " +
		"coarse. The number of round trips is computed from these times. It is the same on any network. ± is half of the range of " +
		"several measurements."
	availabilityAbout = "The harness killed some of a lock's servers, and then a client tried to acquire the lock. The last column is one measurement of " +
		"the time without a lock, after the first master or the leader was killed. For a lock on one Redis master, the harness promoted a replica at " +
		"once. Sentinel and Cluster first need some seconds to notice. The time starts when the server is dead. Small differences are noise."
)

func (r Results) adviceTable() [][]string {
	table := [][]string{{"your case", "our advice", "what this run showed"}}
	for _, a := range r.advice() {
		table = append(table, []string{a.Case, a.Take, a.Why})
	}
	return table
}

func (g grid) guardLines() (lines []string) {
	for _, guard := range g.guards {
		lines = append(lines, fmt.Sprintf("`%s`: %s", guard, guardAbout[guard]))
	}
	return lines
}

// machine returns a table that describes the run.
func (r Results) machine() [][]string {
	table := [][]string{
		{"item", "value"},
		{"commit", r.Meta.Commit},
		{"date", r.Meta.Started.UTC().Format("2006-01-02 15:04 MST")},
		{"duration", fmt.Sprintf("%.0f s", r.Meta.DurationS)},
		{"CPUs", fmt.Sprint(r.Meta.CPUs)},
		{"Go", r.Meta.Go},
		{"Redis", cmp.Or(when(r.Meta.Nodes != "", r.Meta.Redis+" (NODES="+r.Meta.Nodes+")"), notTried)},
	}
	var versions []string
	for _, l := range r.Locks {
		if l.Version != "" {
			versions = appendNew(versions, l.Version)
		}
	}
	if len(versions) > 0 {
		table = append(table, []string{"other servers", strings.Join(versions, ", ")})
	}
	if r.Meta.Missing != "" {
		table = append(table, []string{"not compared", r.Meta.Missing})
	}
	if r.Run != nil {
		table[4][1] = fmt.Sprintf("%d, %s", r.Meta.CPUs, r.Run.CPU)
		table = append(table, []string{"command", codeSpan(r.Run.Command)})
	}
	return table
}

// table returns a row for each fault and scheme, with the result for each guard.
func (g grid) table() [][]string {
	head := []string{"scenario", "scheme"}
	for _, guard := range g.guards {
		head = append(head, fmt.Sprintf("`%s`", guard))
	}
	table := [][]string{head}
	for _, fault := range g.faults {
		for _, scheme := range g.schemes {
			row := []string{fault, scheme}
			for _, guard := range g.guards {
				text := notTried
				if c, ok := g.cells[gridKey{fault, scheme, guard}]; ok {
					text = c.summary()
				}
				row = append(row, text)
			}
			if len(g.at(fault, scheme)) > 0 {
				table = append(table, row)
			}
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
			row = append(row, cmp.Or(g.needs(fault, scheme), notTried))
		}
		table = append(table, row)
	}
	return table
}

// markdown formats a table.
func markdown(table [][]string) string {
	var b strings.Builder
	for i, row := range table {
		for _, cell := range row {
			b.WriteString("| " + escapePipes(cell) + " ")
		}
		b.WriteString("|\n")
		if i == 0 {
			b.WriteString(strings.Repeat("| --- ", len(row)) + "|\n")
		}
	}
	return b.String()
}

func bullets(lines []string) string {
	var b strings.Builder
	for _, line := range lines {
		b.WriteString("- " + line + "\n")
	}
	return b.String()
}
