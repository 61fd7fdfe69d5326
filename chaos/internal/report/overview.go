package report

import (
	"fmt"
	"slices"
	"strings"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/english"
	"github.com/quorumlock/quorumlock/chaos/internal/overview"
	"github.com/quorumlock/quorumlock/chaos/internal/scenarios"
	"github.com/quorumlock/quorumlock/chaos/internal/schemes"
	"github.com/quorumlock/quorumlock/chaos/internal/sim"
)

// An overviewTable is the table defined by package overview, filled in with the results of a run.
type overviewTable struct {
	About   string // what a reader must know first
	Title   string // heading of the first column
	Where   string // which client and servers were tested
	Masters int    // number of masters in the Redlock columns
	Columns []overview.Column
	Rows    []overviewRow // one per fault
	Restart footnote      // explains the row of an empty restart; may be empty
	Tokens  tokenNote
	Notes   []footnote

	// Questions is a second, smaller table about the benefit of more servers. Each of its rows has
	// two cells: one Redis and Redlock.
	Questions []overviewRow

	// Remarks follow the advice in the HTML report, as do Restart and Tokens.
	Remarks []string
}

type overviewRow struct {
	overview.Row
	Cells []overviewCell
}

type overviewCell struct {
	Key     Key           // Workload is empty if the cell did not run
	Text    string        // what happened to the data, followed by any marks
	Outcome chaos.Outcome // chaos.Unknown if the cell did not run
	source  string        // where the cell ran, unless on the table's servers
}

const unexpectedMark, bareMajorityMark, newClientMark = "!", "*", "†"

// rows returns the rows of the overview table. Stored results may have a wrong clock and a failover
// instead of a server's death.
func (r Results) rows() []overview.Row {
	rows := overview.Rows()
	if !r.ran(overview.ServerDies) && r.ran(wrongClockThenLoss) {
		i := slices.IndexFunc(rows, func(row overview.Row) bool { return row.Scenario == overview.ServerDies })
		rows[i].Label, rows[i].Scenario = "a wrong clock, then a failover", wrongClockThenLoss
	}
	return rows
}

func (r Results) ran(scenario string) bool {
	return slices.ContainsFunc(r.Cells, func(c Cell) bool { return c.Fault == scenario })
}

// heldOnAllRow returns the row about data loss on one server while the holder has all servers.
// Stored results may have an empty restart instead of FLUSHALL.
func (r Results) heldOnAllRow() overview.Row {
	if !r.ran(overview.HeldOnAll) && r.ran(restartAlone) {
		return overview.Row{Label: "Does the lock survive one empty restart?", Scenario: restartAlone}
	}
	return overview.Row{Label: "Does the lock survive FLUSHALL on one server?", Scenario: overview.HeldOnAll}
}

const restartAlone = "crash-alone"

func isHeldOnAll(scenario string) bool {
	return scenario == overview.HeldOnAll || scenario == restartAlone
}

// Uncommon cell results. The table explains them only if they appear.
const broke, noResult = "BROKE", "no result"

// overview builds the overview table from the run's scenario results.
func (r Results) overview() overviewTable {
	redlock, _ := schemes.ByName(r.sizedName(fiveMasters))
	t := overviewTable{
		About:   tableAbout(r.ran(overview.ServerDies) && redlock.Masters > 1),
		Title:   "Is an update lost?",
		Masters: redlock.Masters,
		Columns: overview.Columns(),
		Remarks: []string{english.Sentences(withoutMarkup(addedToken), r.aboutPublished()), r.aboutOneRedis()},
		Tokens:  r.tokenNote(),
	}
	for i, column := range t.Columns {
		t.Columns[i].Scheme = r.sizedName(column.Scheme)
	}
	servers := "real servers"
	if r.usedMiniredis() {
		servers = "miniredis"
	}
	for _, row := range r.rows() {
		if row.Scenario == overview.ServerDown {
			row.Label = "Can I lock while " + row.Label + "?"
			t.addQuestion(r, row)
		} else {
			t.addFault(r, row)
		}
	}
	t.addQuestion(r, r.heldOnAllRow())
	if r.delayHelps() {
		t.Restart = r.restartNote()
	}
	if r.fencingAlwaysHelps() && r.cellOrSimulated(overview.EmptyRestart, plainLock, chaos.GuardReadsWrites).corrupted() {
		t.Notes = append(t.Notes, plainCounterNote)
	}
	t.Where = fmt.Sprintf("quorumlock on 1 or %d %s", redlock.Masters, servers)
	if redlock.Masters == 1 { // the user supplied only one master
		t.Where = "quorumlock, all on 1 real server"
	}
	return t
}

func (t *overviewTable) addFault(r Results, row overview.Row) {
	var cells []overviewCell
	for _, column := range t.Columns {
		cells = append(cells, t.newCell(r, row, column))
	}
	t.Rows = append(t.Rows, overviewRow{row, cells})
}

// addQuestion adds a row to the second table. Fencing should not affect the answer, so a fenced run
// is shown only if its result was unexpected.
func (t *overviewTable) addQuestion(r Results, row overview.Row) {
	var cells []overviewCell
	for _, column := range t.QuestionColumns() {
		fenced := r.liveCell(row.Scenario, column.Scheme, chaos.GuardReadsWrites)
		if !fenced.AsExpected() {
			column.Guard = fenced.Guard
		}
		cells = append(cells, t.newCell(r, row, column))
	}
	t.Questions = append(t.Questions, overviewRow{row, cells})
}

// newCell returns the cell for a row and a column, and adds the footnotes that it needs to t.
func (t *overviewTable) newCell(r Results, row overview.Row, column overview.Column) overviewCell {
	c := r.cellOrSimulated(row.Scenario, column.Scheme, column.Guard)
	cell := overviewCell{
		Key:     Key{Live, column.Scheme, row.Scenario, column.Guard, c.Workload},
		Text:    c.overviewText(),
		Outcome: c.Verdict,
	}
	if text, isRare := rareResultNotes[cell.Text]; isRare {
		t.Notes = appendUnique(t.Notes, footnote{Text: text})
	}
	annotate := func(mark string, note footnote) {
		cell.Text += mark
		t.Notes = appendUnique(t.Notes, note)
	}
	lostOnBareMajority := row.OneServer && c.broke() && c.hasSpareMaster()
	lostToNewClient := row.Scenario == overview.EmptyRestart && c.corrupted() && !c.hasSpareMaster() &&
		!r.liveCell(row.Scenario, fiveMasters, chaos.NoGuard).predatesDelay()
	yesHasException := isHeldOnAll(row.Scenario) && c.held() && c.quorumsMayShareOneMaster()
	switch {
	case yesHasException:
		redlock, _ := schemes.ByName(c.Scheme)
		cell.Text += fmt.Sprintf(", if held on %d of %d", redlock.Quorum()+1, redlock.Masters)
	case lostToNewClient:
		annotate(newClientMark, r.newClientNote())
	case lostOnBareMajority:
		annotate(bareMajorityMark, bareMajorityNote(c.Scheme))
	}
	if !c.AsExpected() {
		annotate(unexpectedMark, unexpectedNote)
	}
	if c.World == Sim {
		cell.source = "simulated"
	} else if c.decided() && c.Nodes == embeddedKind && !r.usedMiniredis() {
		cell.source = "miniredis"
	}
	return cell
}

// cellOrSimulated returns the cell to display in the overview table. If the masters could not run
// the scenario, it is simulated instead, because otherwise most laptop users would never see a
// clock jump or a failover.
func (r Results) cellOrSimulated(scenario, scheme string, guard chaos.Guard) Cell {
	c := r.liveCell(scenario, scheme, guard)
	if !c.impossible() {
		return c
	}
	c, _ = c.simulated()
	return c
}

// simulated runs the scenario of a cell of the overview table in virtual time.
func (c Cell) simulated() (Cell, chaos.History) {
	script, _ := scenarios.ByName(c.Fault) // all scenarios and schemes in the table exist
	lock, _ := schemes.ByName(c.Scheme)
	events, v, _ := sim.Play(script, lock, c.Guard, nil) // an error makes the verdict inconclusive
	return Cell{
		World:       Sim,
		Fault:       c.Fault,
		Scheme:      c.Scheme,
		Guard:       c.Guard,
		Workload:    c.Workload,
		Verdict:     v.Outcome,
		Overlaps:    v.Overlaps,
		Corruptions: v.Corruptions,
	}, events
}

// QuestionTitle returns the heading of the second table's first column.
func (t overviewTable) QuestionTitle() string {
	if t.Masters == 1 {
		return "With only one master"
	}
	return "What " + numberWord(t.Masters) + " masters add"
}

// QuestionColumns returns the second table's columns, which are those without fencing.
func (t overviewTable) QuestionColumns() []overview.Column { return t.Columns[:2] }

// questionTexts returns the second table as text, header first.
func (t overviewTable) questionTexts() [][]string {
	head := []string{t.QuestionTitle()}
	for _, column := range t.QuestionColumns() {
		head = append(head, column.Servers)
	}
	table := [][]string{head}
	for _, row := range t.Questions {
		table = append(table, row.texts())
	}
	return append(table, t.Cost())
}

// Cost returns the last row of the second table, heading first.
func (t overviewTable) Cost() []string {
	return []string{"How many servers do I need?", "1", fmt.Sprint(t.Masters)}
}

// numberWord formats n as a word if it is less than ten, and as digits otherwise.
func numberWord(n int) string {
	if words := strings.Fields("zero one two three four five six seven eight nine"); n < len(words) {
		return words[n]
	}
	return fmt.Sprint(n)
}

// Heading returns the row's label, and says where the row ran if not on the table's servers.
func (row overviewRow) Heading() string {
	i := slices.IndexFunc(row.Cells, func(c overviewCell) bool { return c.source != "" })
	if i < 0 {
		return row.Label
	}
	source := row.Cells[i].source
	isUniform := every(row.Cells, func(c overviewCell) bool { return c.source == source })
	return row.Label + " (" + textIf(!isUniform, "partly ") + source + ")"
}

// texts returns the row's heading followed by the text of each cell.
func (row overviewRow) texts() []string {
	texts := []string{row.Heading()}
	for _, c := range row.Cells {
		texts = append(texts, c.Text)
	}
	return texts
}

// sizedName returns the name under which scheme appears in this run. For example, "redlock" becomes
// "redlock/3" on three existing masters.
func (r Results) sizedName(scheme string) string {
	tested := r.grid(Live).schemes
	i := slices.IndexFunc(tested, func(name string) bool { return strings.HasPrefix(name, scheme+"/") })
	if i < 0 || slices.Contains(tested, scheme) {
		return scheme
	}
	return tested[i]
}

// overviewText describes in a word or two what happened to the data in a scenario. For the two rows
// that ask their own question, it answers "yes" or "no" instead.
func (c Cell) overviewText() string {
	switch {
	case c.Verdict == chaos.Inconclusive:
		return noResult
	case !c.decided():
		return "not run"
	case isHeldOnAll(c.Fault) && c.held():
		return "yes"
	case isHeldOnAll(c.Fault):
		return "no"
	case c.corrupted():
		return "LOST"
	case c.broke():
		return broke
	case c.Fault != overview.ServerDown:
		return "safe"
	// The scenario holds only if the lock is granted when it has a spare master and refused when it
	// does not, so the scheme determines the answer.
	case c.hasSpareMaster():
		return "yes"
	}
	return "no"
}

// inOverview reports whether c is among the runs for the overview table, which come first.
func (c Cell) inOverview() bool {
	lock, _, _ := strings.Cut(c.Scheme, "/")
	return c.World == Live && overview.Has(c.Fault, lock, c.Guard)
}

func (c Cell) hasSpareMaster() bool {
	s, err := schemes.ByName(c.Scheme)
	return err == nil && s.Masters > s.Quorum()
}

// quorumsMayShareOneMaster reports whether two different quorums can have only one master in common.
// With four or six masters they share two, so even a bare majority survives one faulty master.
func (c Cell) quorumsMayShareOneMaster() bool {
	s, _ := schemes.ByName(c.Scheme)
	return c.hasSpareMaster() && 2*s.Quorum()-s.Masters == 1
}
