package report

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/english"
	"github.com/quorumlock/quorumlock/chaos/internal/odds"
)

// Matrix writes the contents of docs/results/tables.md to w: the effect of each simulated fault on
// the main locks. It uses the simulation because that tests every lock against every fault, whereas
// each scenario is written for only a few locks.
func (r Results) Matrix(w io.Writer) error {
	r = r.escaped(escapeMarkdown)
	g := r.grid(Sim)
	// The columns are the two locks that Redis documents, and this project's client.
	columns := []string{plainLock, r.publishedOr(flawedLock), oneMaster, fiveMasters, "redlock-six"}
	g.schemes = slices.DeleteFunc(slices.Clone(columns), func(scheme string) bool {
		return !slices.Contains(g.schemes, scheme)
	})
	if len(g.schemes) == 0 {
		return errors.New("the matrix needs simulation results for at least one of these locks: " +
			strings.Join(columns, ", "))
	}
	table := g.needsTable()
	for i, fault := range g.faults {
		about, _ := g.describe(fault)
		table[i+1][0] = "**" + fault + "**" + textIf(about != "", ": "+about)
	}
	var locks []string
	for _, scheme := range g.schemes {
		locks = append(locks, fmt.Sprintf("`%s`: %s", scheme, r.about(scheme)))
	}
	var d document
	d.section(true, "# Which fault breaks which lock?",
		english.Sentences(matrixAbout, textIf(slices.Contains(g.schemes, flawedLock), flawedLockAbout)), availabilityOmitted,
		r.markdownWithLegend(table), g.comparePublished(), breakAbout)
	d.section(true, "## The locks", bullets(locks))
	d.paragraphs(fmt.Sprintf("`make results` wrote this page from the run of %s (commit %s). After `%s`, "+
		"`out/chaos report out/results.json --tables` prints the results of all locks and scenarios.",
		r.Meta.Started.UTC().Format(time.DateOnly), r.Meta.Commit, runAll))
	return d.writeTo(w)
}

// comparePublished says in which rows the published Redlock differs from this project's client, and
// what the client's tokens add. It returns "" unless every row has a result for both locks.
func (g grid) comparePublished() string {
	var differing, ruledOut []string
	savedByTokens := 0
	for _, fault := range g.faults {
		published := g.cells[gridKey{fault, publishedLock, chaos.NoGuard}]
		ours := g.cells[gridKey{fault, fiveMasters, chaos.NoGuard}]
		switch {
		case !published.decided() || !ours.decided():
			return ""
		case published.Verdict != ours.Verdict:
			differing = append(differing, "`"+fault+"`")
		case ours.broke() && g.cells[gridKey{fault, fiveMasters, chaos.GuardReadsWrites}].held():
			savedByTokens++
			if slices.Contains(ruledOutByRedis, fault) {
				ruledOut = append(ruledOut, "`"+fault+"`")
			}
		}
	}
	where := "no row"
	if len(differing) > 0 {
		where = english.List(differing)
	}
	return english.Sentences("Without a guard, `redlock-published` differs from `redlock` in "+where+".",
		textIf(savedByTokens > 0, "The tokens of `redlock` add another way to protect the data: in "+
			plural(savedByTokens, "row")+" where both locks broke, a token check was enough. "+
			"The published lock has no token, so it needs a check of the data, such as `cas`."),
		textIf(len(ruledOut) > 0, "But that count includes "+english.List(ruledOut)+". Redis's page on Redlock rules out "+
			"such setups, because it prescribes fsync or delayed restarts, and no replicas."))
}

// ruledOutByRedis lists the faults that need a setup which the published algorithm does not allow.
var ruledOutByRedis = []string{"master-amnesia", "master-disk-loss", "master-power-loss", "failover"}

const (
	matrixAbout = "A simulation injected each kind of fault (the rows) at random moments in many runs of each lock (the columns). " +
		"The row `client-clock-back` matches `client-pause`, because its pause is enough. " +
		"When one of several masters restarts, fails over or has a wrong clock, many runs also partition each client from a minority of the masters."
	flawedLockAbout = "Only `redlock-naive` meets these faults without a partition, because a partition alone breaks it (see `lost-packets`). " +
		"That row says `breaks` because its clients then block each other, although compare-and-set keeps the data correct."
	availabilityOmitted = "The matrix does not show whether clients get the lock while a master is down, which is the main reason to run several masters. " +
		"[RESULTS.md](../../RESULTS.md) explains which lock to use."
	breakAbout = "Corrupt data is not the only way to [break](../harness/running.md#reading-the-matrices). For example, a token that repeats also " +
		"counts if the resource checks tokens. A search that finds no failure does not prove that the lock is safe."
)

// Tables writes all results to w as Markdown, with a small table for each scenario.
func (r Results) Tables(w io.Writer) error {
	r = r.escaped(escapeMarkdown)
	var d document
	d.section(true, "# The full tables",
		"These are the complete results of one run. [RESULTS.md](../../RESULTS.md) has the short answer.",
		r.caveats(), bullets(r.scope()))
	r.addTables(&d)
	return d.writeTo(w)
}

// addTables appends the detailed result tables to d, omitting sections that have no results.
func (r Results) addTables(d *document) {
	live, sim := r.grid(Live), r.grid(Sim)
	several := r.multiHolderMarkdown()
	hasEvidence := !r.partial() && (r.Table != nil || !r.Meta.Short)
	d.section(hasEvidence, "## Evidence for the advice", markdown(r.adviceTable()), r.noGuardHelps())
	if t := r.Table; t != nil {
		d.section(true, "## The odds for this run's settings", t.Settings(),
			"These figures come from formulas: see [measuring.md](../design/measuring.md#the-odds).",
			r.measuredPauses())
		for _, g := range []odds.Grid{t.Details(), t.Leases()} {
			d.section(len(g.Lines) > 0, "### "+g.Title, markdown(g.Lines))
		}
	}
	d.section(true, "## The locks and the guards", termsAbout, markdown(r.locksTable()), markdown(r.guardsTable()))
	d.section(len(live.cells) > 0, "## Scenarios "+r.where(),
		scenariosAbout+" "+countsAbout+" A dash marks a guard that was "+notTried+".",
		"To rerun one: `chaos run --scenario … --scheme … --guard …`, or in a checkout `make chaos SCENARIO=… SCHEME=… GUARD=…`",
		bullets(live.missing()))
	for _, scenario := range live.faults {
		about, _ := live.describe(scenario)
		d.section(true, "### "+scenario, asSentence(about), markdown(live.table(scenario)))
	}
	d.section(len(several) > 0, "## "+severalTitle, severalAbout, bullets(several))
	d.section(len(sim.cells) > 0, "## "+searchTitle, searchAbout,
		bullets(sim.descriptions()), r.markdownWithLegend(sim.needsTable()),
		"[search.md](../harness/search.md#what-the-search-draws) lists how long the faults and the work last.",
		"To search again: `chaos search --scheme … --fault … --guard …`, or in a checkout `make search SCHEME=… FAULT=… GUARD=…`.\n"+
			"The results file has a command for each break.")
	d.section(len(r.progressLines()) > 0, "## "+progressTitle, progressAbout,
		bullets(r.grid(Progress).descriptions()), english.Sentences(r.progressLines()...))
	d.section(len(r.Measures) > 0, "## What a lock costs", r.costs()...)
	d.section(true, "## This run", markdown(r.machine()), bullets(r.limits()))
}

// costs returns the paragraphs of the cost section. A comparison run measures the same locks again,
// so if there is one, costs links to it rather than publish two values for the same figure.
func (r Results) costs() []string {
	if r.Comparison != nil && len(r.Comparison.Measures) > 0 {
		return []string{"The comparison of systems has [the time to acquire](comparison.md#what-does-a-lock-cost), and " +
			"[the grants while servers are down](comparison.md#who-gets-a-lock-while-servers-are-down).\n" +
			"`" + runAll + "` reports both for more locks in report.html."}
	}
	return []string{
		costAbout, r.fsyncNote(), markdown(r.costTable()),
		availabilityAbout, markdown(r.availabilityTable()), r.clusterSizeNote(), r.failoverAbout(),
	}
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

// descriptions returns a one-line description of each scenario or fault.
func (g grid) descriptions() (lines []string) {
	for _, fault := range g.faults {
		if about, _ := g.describe(fault); about != "" {
			lines = append(lines, fmt.Sprintf("%s: %s", fault, about))
		}
	}
	return lines
}

// table returns a scenario's results, limited to the locks and guards that it ran with.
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
			row = append(row, cmp.Or(textIf(tried, c.summary()), dash))
		}
		if len(g.at(scenario, scheme)) > 0 {
			table = append(table, row)
		}
	}
	return table
}

// needsTable returns a table with one row per fault, showing the check that each scheme needs at
// the resource.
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
