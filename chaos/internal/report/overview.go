package report

import (
	"fmt"
	"regexp"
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

	// Remarks follow both tables in the HTML report, so that they push neither off a phone's screen.
	Remarks []string

	wide bool // an answer has room for its exception, and needs no footnote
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

const unexpectedMark, bareMajorityMark = "!", "*"

// A footnote explains a term or a mark in the overview table.
type footnote struct {
	Text     string // for the terminal, where the table and the advice must fit one screen
	markdown string // optional longer version
}

// noteMarkup matches a Markdown link, whose text it captures, or a mark for emphasis or code.
var noteMarkup = regexp.MustCompile("\\[(.*?)\\]\\(.*?\\)|[*`]")

func withoutMarkup(markdown string) string { return noteMarkup.ReplaceAllString(markdown, "$1") }

// tableAbout precedes the table.
const tableAbout = "The first five rows are Kleppmann's scenarios. LOST means that one client overwrote the other's " +
	"update, and safe means that these runs lost none, which is not a proof."

// addedToken is in Markdown, and also appears in the HTML report.
const addedToken = "The published Redlock algorithm has no token, so quorumlock " +
	"[adds one](docs/design/proofs/tokens.md#the-idea), which a majority of the masters record with the lock."

var (
	fencingNote = footnote{
		Text: "Fencing gives each holder a larger token, and the database refuses stale ones.",
		markdown: "With *fencing*, each holder gets a larger number than the last, its *token*. A guard in the " +
			"database records the token, and then refuses reads and writes with a smaller one. " +
			addedToken,
	}
	unexpectedNote = footnote{Text: unexpectedMark + " This result was NOT expected."}
)

// A tokenNote says what fencing did in the row in which two holders get the same token. The zero
// value says nothing.
type tokenNote struct {
	Result string // shown in bold
	footnote
}

var (
	sameTokenRefused = tokenNote{
		Result: "Fencing also holds if two holders get the same token.",
		Text: "Data loss after a wrong clock can cause that. The database then accepts only the first to use the token, " +
			"which may refuse the rightful holder. A bare token, sent without its holder, lacks this protection (SCENARIO=bare-token).",
		markdown: "After data loss, as in a restart or a failover, tokens rely on the server's clock, so a wrong clock can repeat one. " +
			"The guard therefore also records which holder used a token first, and refuses any other, even the rightful one. " +
			"It finds the holder in the lock's context. With any other context, the token is *bare*, and " +
			"[the guard accepts both holders](docs/design/proofs/tokens.md#what-remains).",
	}

	// sameTokenAccepted describes stored results whose clients sent no holders.
	sameTokenAccepted = tokenNote{
		Result: "In this run, fencing failed when data loss followed a wrong clock.",
		Text: "After data loss, tokens rely on the clock, so a wrong clock can repeat one. " +
			"This run's clients sent bare tokens, without a holder, so the database accepted both.",
	}
)

// tokenNote returns the note that the run supports.
func (r Results) tokenNote() tokenNote {
	lostWithBareTokens := slices.ContainsFunc(r.Cells, func(c Cell) bool {
		return c.inOverview() && c.predatesHolders() && c.corrupted()
	})
	switch {
	case lostWithBareTokens:
		return sameTokenAccepted
	case r.always(Cell.held, chaos.GuardReadsWrites, wrongClockThenLoss) && r.repeatsTokens():
		return sameTokenRefused
	}
	return tokenNote{}
}

// repeatsTokens reports whether the table's Redlock is one whose tokens repeat after a wrong clock
// and data loss. With four or six masters, for example, they do not.
func (r Results) repeatsTokens() bool {
	redlock, _ := schemes.ByName(r.sizedName(fiveMasters))
	return redlock.MayRepeatTokens(chaos.GuardReadsWrites)
}

// bareMajorityNote explains the mark in both tables. In Markdown, only the first table has the mark.
func bareMajorityNote(scheme string) footnote {
	condition := "contention or an outage left the lock " + onBareMajority(scheme) + " servers."
	return footnote{
		Text:     bareMajorityMark + " Lost only if " + condition,
		markdown: asteriskEscaper.Replace(bareMajorityMark) + " Only if " + condition,
	}
}

func onBareMajority(scheme string) string {
	redlock, _ := schemes.ByName(scheme)
	return fmt.Sprintf("on just %d of the %d", redlock.Quorum(), redlock.Masters)
}

// aboutOneRedis keeps readers from taking the columns for one Redis for their own SET NX lock. If
// the run supports it, it also explains the only row that is safe without fencing.
func (r Results) aboutOneRedis() string {
	plainLockFails := r.liveCell(pauseInAcquire, plainLock, chaos.NoGuard).corrupted()
	check := "A pause while acquiring is safe because of Redlock's elapsed-time check" +
		textIf(plainLockFails, ", which a plain SET NX lock lacks") + "."
	return english.Sentences(`"One Redis" is quorumlock on one server.`,
		textIf(r.always(Cell.held, chaos.NoGuard, pauseInAcquire), check))
}

const pauseInAcquire = "pause-in-acquire"

// aboutPublished says that the unguarded results are the algorithm's, and not only quorumlock's. It
// returns "" unless both locks had the same result in every scenario of the tables, except for a
// difference that restartNote describes.
func (r Results) aboutPublished() string {
	differs := r.delayHelps() && r.publishedBreaksAtRestart()
	same := every(overview.Scenarios(), func(scenario string) bool {
		if scenario == overview.EmptyRestart && r.delayHelps() {
			return differs
		}
		published := r.cellOrSimulated(scenario, r.sizedName(publishedLock), chaos.NoGuard)
		ours := r.cellOrSimulated(scenario, r.sizedName(fiveMasters), chaos.NoGuard)
		return published.decided() && published.overviewText() == ours.overviewText()
	})
	if differs {
		return textIf(same, `Restarts aside, the published algorithm matched "Redlock, lock alone".`)
	}
	return textIf(same, `The published algorithm gave the same results as "Redlock, lock alone".`)
}

// delayHelps reports whether the lock survived a restart only because the empty master had no vote.
// That is not so in stored results whose client counted every vote, or if quorums share two masters.
func (r Results) delayHelps() bool {
	c := r.cellOrSimulated(overview.EmptyRestart, r.sizedName(fiveMasters), chaos.NoGuard)
	return c.held() && c.quorumsMayShareOneMaster()
}

func (r Results) publishedBreaksAtRestart() bool {
	return r.cellOrSimulated(overview.EmptyRestart, r.sizedName(publishedLock), chaos.NoGuard).corrupted()
}

// restartNote explains the row in which a server restarts empty.
func (r Results) restartNote() footnote {
	breaks := r.publishedBreaksAtRestart()
	return footnote{
		Text: english.Sentences(textIf(breaks, "Redlock as published breaks if a server restarts empty."),
			"quorumlock gives a restarted server no vote for one lease. It still breaks after a failover or FLUSHALL,",
			"or in a new process after all servers, or its one Redis, have restarted empty."),
		markdown: english.Sentences(textIf(breaks, "Redlock as published loses an update if a server restarts empty, as Kleppmann says."),
			"quorumlock gives a server no vote for one lease after it restarts without an append-only file, or evicts keys.",
			"It still breaks if it sees no sign of the loss: after a failover, `FLUSHALL` or a restore from a backup, or in a new process",
			"after all servers have restarted empty. That last case is the LOST for one Redis."),
	}
}

// heldOnAllRow returns the row about data loss on one server while the holder has all servers.
// Stored results may have an empty restart instead of FLUSHALL.
func (r Results) heldOnAllRow() overview.Row {
	ran := func(scenario string) bool {
		return slices.ContainsFunc(r.Cells, func(c Cell) bool { return c.Fault == scenario })
	}
	if !ran(overview.HeldOnAll) && ran(restartAlone) {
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

var rareResultNotes = map[string]string{
	broke:    broke + " means two holders or a wrong token, but no lost update in this run.",
	noResult: `"` + noResult + `" means that the run was inconclusive, as on a busy machine.`,
}

// overview returns the overview table for a terminal or a phone.
func (r Results) overview() overviewTable { return r.newOverview(false) }

// wideOverview returns the overview table for Markdown.
func (r Results) wideOverview() overviewTable { return r.newOverview(true) }

// newOverview builds the overview table from the run's scenario results.
func (r Results) newOverview(wide bool) overviewTable {
	redlock, _ := schemes.ByName(r.sizedName(fiveMasters))
	t := overviewTable{
		Title:   "Is an update lost?",
		Masters: redlock.Masters,
		Columns: overview.Columns(),
		Remarks: []string{english.Sentences(withoutMarkup(addedToken), r.aboutPublished()), r.aboutOneRedis()},
		Tokens:  r.tokenNote(),
		wide:    wide,
	}
	for i, column := range t.Columns {
		t.Columns[i].Scheme = r.sizedName(column.Scheme)
	}
	servers := "real servers"
	if r.usedMiniredis() {
		servers = "miniredis"
	}
	for _, row := range overview.Rows() {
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
		if fenced.decided() && !fenced.AsExpected() {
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
	yesHasException := isHeldOnAll(row.Scenario) && c.held() && c.quorumsMayShareOneMaster()
	switch {
	case yesHasException && t.wide:
		cell.Text += ", unless it was " + onBareMajority(c.Scheme)
	case yesHasException, lostOnBareMajority:
		annotate(bareMajorityMark, bareMajorityNote(c.Scheme))
	}
	if c.decided() && !c.AsExpected() {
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
// repeated token.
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
	return table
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
