package report

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/english"
	"github.com/quorumlock/quorumlock/chaos/internal/scenarios"
)

// This file writes the comparison's two tables, for each lock alone and with fencing, and their notes.

// A safetyColumn is a scenario in the comparison's tables.
type safetyColumn struct {
	label, scenario string
	remark          string // follows the scenario's name in the notes
	bareMajority    bool   // the script leaves a lock on several servers with none to spare
	onlyFenced      bool
}

const restartWithData, wrongClockThenLoss = "crash-aof", "failover-after-wrong-clock"

// safetyColumns includes scenarios that only Redis can run, because they show the limits of this
// project's tokens.
var safetyColumns = []safetyColumn{
	{label: "a holder pauses", scenario: "gc-pause"},
	{label: "a write arrives late", scenario: "delayed-write"},
	{label: "every server's clock jumps", scenario: "server-clock-jump"},
	{label: "the leader, or one master, dies", scenario: "leader-killed", remark: "(not possible for a lock on one server)"},
	{label: "a server restarts with its data", scenario: restartWithData, remark: "(not a power loss; Redis has `appendfsync always`)"},
	{label: "a server restarts empty", scenario: "crash-no-persistence", remark: "(only on Redis)", bareMajority: true},
	{
		label:        "a wrong clock, then a failover",
		scenario:     wrongClockThenLoss,
		remark:       "(written for quorumlock's tokens, so not tried with other locks on one Redis, or on other systems)",
		bareMajority: true,
		onlyFenced:   true,
	},
}

// A safetyTable selects the runs for one of the two tables.
type safetyTable struct {
	guard   chaos.Guard
	locks   []string
	columns []safetyColumn
}

const (
	aloneAbout = "BROKE means that two clients held the lock at once. That counts even without a lost update, because whether the " +
		"first holder still writes depends on how the harness calls each library. A cell says safe if this run found no failure, " +
		"which is not a proof. A dash means not tried or not possible, never safe."
	fencedAbout = "With fencing, each holder gets a larger token than the last, and a guard in the database refuses smaller ones. " +
		"LOST means that one client overwrote the other's update anyway. The table omits locks without a token, " +
		"and any lock or fault that had no fenced run."
	tokensAbout = "**quorumlock's tokens are weaker than those of etcd and ZooKeeper, which do not depend on clocks.** After data loss, " +
		"`redlock` and `redlock-one` rely on the servers' clocks, so a wrong clock " +
		"[can repeat a token](../design/proofs/tokens.md#where-fencing-ends). If the clients send their holders, the guard then " +
		"refuses one of the two, possibly the rightful one. A token from a plain INCR counter can repeat after data loss alone, " +
		"as can [those of etcd, ZooKeeper and PostgreSQL](../guide/choosing.md#other-candidates) unless you take precautions."
	notNeeded = "not needed"
)

// addSafety appends both tables and their notes to d.
func (r Results) addSafety(d *document) {
	r = r.withoutChosenResource()
	g, omitted := r.comparable()
	alone, fenced := aloneTable(g), fencedTable(g)
	d.section(true, "## Is the lock alone enough?", aloneAbout, r.safetyMarkdown(alone), r.designNote(restartWithData))
	d.section(len(fenced.columns) > 0, "## With fencing, is an update lost?", fencedAbout, r.safetyMarkdown(fenced), tokensAbout)
	d.section(true, "## What the tables do not show", bullets(r.safetyLimits(g)))
	if surprises := r.surprisesOutside(alone, fenced); len(surprises) > 0 {
		d.paragraphs("Outside the tables, these runs were unexpected or inconclusive:", bullets(surprises))
	}
	var names []string
	for _, column := range safetyColumns {
		names = append(names, english.Sentences(column.label+":", codeSpan(column.scenario), column.remark))
	}
	d.paragraphs("To rerun a column, add its scenario to the run's command, as in `make chaos PEERS=all SCENARIO=gc-pause`:", bullets(names))
	if missing := g.missing(); len(missing) > 0 {
		d.paragraphs("These runs have no result:", bullets(missing))
	}
	d.paragraphs(textIf(omitted, english.Sentences("The run's report.html shows its other scenarios.",
		textIf(len(r.systems()) > 1 && !r.partial(), "The locks on Redis ran more scenarios than the others."))))
}

// withoutChosenResource names the runs of r by their scenarios alone if they all used the resource
// that RESOURCE selected. The tables would otherwise show them as not tried.
func (r Results) withoutChosenResource() Results {
	if len(r.grid(Live).inMemory) > 0 {
		return r
	}
	r.Cells = slices.Clone(r.Cells)
	for i, c := range r.Cells {
		r.Cells[i].Fault, r.Cells[i].Resource = c.subject(), ""
	}
	return r
}

// comparable returns the grid of the scenarios in safetyColumns, and reports whether any other
// scenarios ran.
func (r Results) comparable() (g grid, omitted bool) {
	g = r.grid(Live)
	g.schemes = slices.DeleteFunc(g.schemes, func(scheme string) bool { return scheme == noLock })
	g.faults = slices.DeleteFunc(g.faults, func(fault string) bool {
		return !slices.ContainsFunc(safetyColumns, func(column safetyColumn) bool { return column.scenario == fault })
	})
	return g, len(g.faults) < len(g.inMemory)
}

func aloneTable(g grid) safetyTable {
	columns := slices.DeleteFunc(slices.Clone(safetyColumns), func(column safetyColumn) bool { return column.onlyFenced })
	return safetyTable{guard: chaos.NoGuard, locks: g.schemes, columns: columns}
}

// fencedTable selects the locks and columns that had a fenced run. The results do not record whether
// a lock program has tokens, but the harness fences it only if it does.
func fencedTable(g grid) safetyTable {
	t := safetyTable{guard: chaos.GuardReadsWrites}
	wasFenced := func(scenario, lock string) bool {
		c, ran := g.cells[gridKey{scenario, lock, t.guard}]
		return ran && !c.impossible() && c.tokenRemark() == ""
	}
	for _, lock := range g.schemes {
		if slices.ContainsFunc(g.inMemory, func(scenario string) bool { return wasFenced(scenario, lock) }) {
			t.locks = append(t.locks, lock)
		}
	}
	for _, column := range safetyColumns {
		if slices.ContainsFunc(t.locks, func(lock string) bool { return wasFenced(column.scenario, lock) }) {
			t.columns = append(t.columns, column)
		}
	}
	return t
}

// shows reports whether t has a cell for the run c.
func (t safetyTable) shows(c Cell) bool {
	hasColumn := slices.ContainsFunc(t.columns, func(column safetyColumn) bool { return column.scenario == c.Fault })
	return hasColumn && c.Guard == t.guard && slices.Contains(t.locks, c.Scheme)
}

// safetyMarkdown returns the table t, followed by the notes that its cells need.
func (r Results) safetyMarkdown(t safetyTable) string {
	table := [][]string{{"lock"}}
	for _, column := range t.columns {
		table[0] = append(table[0], column.label)
	}
	var notes []string
	for _, lock := range t.locks {
		row := []string{lock}
		for _, column := range t.columns {
			c := r.liveCell(column.scenario, lock, t.guard)
			text, note := r.safetyText(c, lock, column)
			row = append(row, text+textIf(r.isSurprise(c), notAsExpected))
			notes = appendUnique(notes, note)
		}
		table = append(table, row)
	}
	var d document
	d.paragraphs(markdown(table))
	d.paragraphs(notes...)
	return d.String()
}

// safetyText returns the table's text for c, which is the zero Cell if it did not run, and a note if
// that text needs one.
func (r Results) safetyText(c Cell, lock string, column safetyColumn) (text, note string) {
	ran := c.Verdict != chaos.Unknown
	switch {
	case !ran && r.liveCell(column.scenario, lock, chaos.NoGuard).held():
		return notNeeded, `"` + notNeeded + `" means that the lock alone was safe, so fencing was not tried.`
	case !ran || c.impossible():
		return dash, "" // under a question, "not possible" would read as "this cannot happen"
	case !c.decided():
		return noResult, rareResultNotes[noResult]
	case c.held():
		return "safe", ""
	case c.Guard == chaos.NoGuard && c.Overlaps == 0:
		return broke + " in another way: " + c.Symptom(), ""
	case c.Guard == chaos.NoGuard:
		text = broke
	case c.corrupted():
		text = "LOST"
	default:
		return broke + ", but lost no update", ""
	}
	l, _ := r.external(lock)
	if hasSpareServer := c.hasSpareMaster() || l.Servers > 2; column.bareMajority && hasSpareServer {
		mark := asteriskEscaper.Replace(bareMajorityMark)
		return text + mark, mark + " The scenario left the lock on a bare majority, such as 3 of 5 servers, as contention or an outage can."
	}
	return text, ""
}

// isSurprise reports whether c was not as expected. The harness expects no outcome of another
// project's lock, so a bug in such a lock counts too.
func (r Results) isSurprise(c Cell) bool {
	scenario, err := scenarios.ByName(c.subject())
	return !c.AsExpected() || err == nil && r.showsBug(c, scenario)
}

// surprisesOutside describes each unexpected or inconclusive run that neither table shows.
func (r Results) surprisesOutside(alone, fenced safetyTable) (lines []string) {
	for _, c := range r.In(Live).Cells {
		isShown := alone.shows(c) || fenced.shows(c)
		isInconclusive := !c.decided() && !c.impossible()
		if !isShown && (r.isSurprise(c) || isInconclusive || r.guardFellShort(c)) {
			what := c.Symptom()
			if detail := cmp.Or(c.Why, c.Others); detail != "" && detail != what {
				what += " (" + detail + ")"
			}
			lines = append(lines, fmt.Sprintf("%s in %s, %s: %s", c.Scheme, c.Fault, c.Guard.Label(), what))
		}
	}
	return lines
}

// guardFellShort reports whether c broke an external lock despite a guard that suffices for a
// built-in lock of the same kind. A scenario beyond the algorithm counts only if it corrupted data,
// because no guard prevents an orphaned key.
func (r Results) guardFellShort(c Cell) bool {
	l, _ := r.external(c.Scheme)
	scenario, _ := scenarios.ByName(c.subject())
	if scenario.RepeatsToken && c.Guard.UsesTokens() {
		return false // the built-in lock needs its holders there, and an external lock has none
	}
	shouldSuffice := slices.ContainsFunc(l.Like, func(like string) bool { return scenario.Expect[like][c.Guard] == chaos.Holds })
	failed := c.corrupted() || c.broke() && !scenario.BeyondAlgorithm
	return c.Guard != chaos.NoGuard && shouldSuffice && failed
}

// safetyLimits returns what a reader must know before choosing a lock by the tables.
func (r Results) safetyLimits(g grid) []string {
	limits := []string{
		"The harness injects data loss only into Redis, so it does not show whether other systems survive that.",
		"A lock on one Redis can also break when a replica takes over (the scenario `failover`).",
		"Fencing must check reads as well as writes. These clients read and write in separate steps. A repeated token without a holder " +
			"can lose an update, unless every writer does both in [one guarded transaction](../guide/go.md#guard-a-transaction) (`Transact`).",
	}
	optimistic := slices.DeleteFunc(r.In(Live).Cells, func(c Cell) bool {
		return c.Guard != chaos.GuardCAS || c.impossible() || !slices.Contains(g.faults, c.subject())
	})
	if len(optimistic) > 0 && every(optimistic, Cell.held) {
		limits = append(limits, "Optimistic locking (UPDATE ... WHERE version = 7) needs no token, "+
			"and lost no update wherever it was tried under the tables' faults. It protects only the row that it checks.")
	}
	return limits
}
