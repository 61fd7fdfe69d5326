package report

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/english"
	"github.com/quorumlock/quorumlock/chaos/internal/overview"
)

// The overview is the pair of tables in the README. The Rows of the first say whether each scenario
// loses an update, and the Questions of the second say what five masters add. In a cell, ! marks an
// unexpected result.

// textsOf joins the texts of a row's cells. The columns are one Redis and Redlock, first without
// and then with fencing. A question has only the first two.
func textsOf(row overviewRow) string { return strings.Join(row.texts()[1:], ", ") }

// The footnote * means that the lock was held on a bare majority.
func TestOverviewShowsWhetherUpdatesWereLost(t *testing.T) {
	const needsFencing, needsBareMajority = "LOST, LOST, safe, safe", "LOST, LOST*, safe, safe"
	tests := []struct{ name, want string }{
		{name: "a holder pauses", want: needsFencing},
		{name: "a write arrives late", want: needsFencing},
		{name: "a client pauses while acquiring", want: "safe, safe, safe, safe"},
		{name: "a server's clock jumps", want: needsBareMajority},
		{name: "a server restarts empty", want: "LOST†, safe, safe, safe"},
		{name: "a server dies", want: "LOST, safe, safe, safe"},
		{name: "is locking available while a server is down?", want: "no, yes"},
		{name: "does the lock survive FLUSHALL on one server?", want: "no, yes, if held on 4 of 5"},
	}

	rows := allRows(overviewRun())

	require.Len(t, rows, len(tests))
	for i, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			assert.Equal(t, tt.want, textsOf(rows[i]), rows[i].Scenario)
		})
	}
}

func TestOverviewCellsHaveTheVerdictOfTheirRun(t *testing.T) {
	r := overviewRun()

	for _, row := range allRows(r) {
		for _, cell := range row.Cells {
			isSource := func(c Cell) bool { return c.Key() == cell.Key && c.Verdict == cell.Outcome }
			assert.True(t, slices.ContainsFunc(r.Cells, isSource), "the run has no cell like %+v", cell)
		}
	}
}

func TestOverviewShowsOnlyWhatRan(t *testing.T) {
	tests := []struct {
		name   string
		cell   Cell
		want   string
		source string // at the row's label
	}{
		{
			name: "no run",
			cell: Cell{},
			want: "not run",
		},
		{
			name: "inconclusive",
			cell: Cell{Scheme: fiveMasters, Verdict: chaos.Inconclusive, Expected: chaos.Breaks, Corruptions: 1},
			want: "no result",
		},
		{
			name: "unexpectedly safe",
			cell: Cell{Scheme: fiveMasters, Verdict: chaos.Holds, Expected: chaos.Breaks},
			want: "safe!",
		},
		{
			name: "two holders but no lost update",
			cell: Cell{Scheme: fiveMasters, Verdict: chaos.Breaks, Overlaps: 1},
			want: "BROKE",
		},
		{
			name: "ran on miniredis",
			cell: Cell{Scheme: fiveMasters, Verdict: chaos.Holds, Nodes: embeddedKind},
			want: "safe", source: " (partly miniredis)",
		},
		{
			name: "inconclusive on miniredis",
			cell: Cell{Scheme: fiveMasters, Verdict: chaos.Inconclusive, Nodes: embeddedKind},
			want: "no result",
		},
		{
			name: "impossible, so simulated instead",
			cell: Cell{
				Scheme: fiveMasters, Verdict: chaos.Inconclusive,
				Expected: chaos.Inconclusive, Why: "the masters are not its own",
			},
			want: "LOST", source: " (partly simulated)",
		},
		{
			name: "three masters instead of five",
			cell: Cell{Scheme: "redlock/3", Verdict: chaos.Holds},
			want: "safe",
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			c := tt.cell
			c.World, c.Fault, c.Guard = Live, "gc-pause", chaos.NoGuard

			table := Results{Cells: []Cell{c}}.overview()

			// The only cell belongs in the first row (gc-pause) and second column (Redlock, no fencing).
			assert.Equal(t, "not run, "+tt.want+", not run, not run", textsOf(table.Rows[0]))
			assert.Equal(t, table.Rows[0].Label+tt.source, table.Rows[0].Heading())

			// The legend explains only the marks that the table uses.
			assert.NotContains(t, table.Notes, footnote{})
			legend := table.Where + fmt.Sprint(table.Notes)
			for _, mark := range []string{unexpectedMark, broke, noResult} {
				used := strings.Contains(tt.want, mark)
				assertContainsIff(t, used, legend, mark)
			}
		})
	}
}

// The last question is whether a lock held on all servers survives data loss on one. Its usual answers
// are "no" for one Redis and "yes" for Redlock.
func TestOverviewAnswersWhetherALockSurvivesFromTheRunsWithoutAGuard(t *testing.T) {
	r := overviewRun()
	for i, c := range r.Cells {
		if c.Fault == overview.HeldOnAll && c.Scheme == fiveMasters && c.Guard == chaos.NoGuard {
			r.Cells[i].Verdict = chaos.Breaks
		}
	}

	questions := r.overview().Questions

	assert.Equal(t, "no, no"+unexpectedMark, textsOf(questions[len(questions)-1]))
	assert.Contains(t, english.Sentences(r.answer()...), "WHERE version", "the advice on optimistic locking must stay")
}

func TestOverviewQualifiesAYesIfABareMajorityWouldNotSurvive(t *testing.T) {
	tests := []struct {
		scheme  string
		verdict chaos.Outcome
		want    string
	}{
		{scheme: "redlock", verdict: chaos.Holds, want: "yes, if held on 4 of 5"},
		{scheme: "redlock/3", verdict: chaos.Holds, want: "yes, if held on 3 of 3"},
		{scheme: "redlock/7", verdict: chaos.Holds, want: "yes, if held on 5 of 7"},
		{scheme: "redlock/1", verdict: chaos.Holds, want: "yes"},
		{scheme: "redlock/2", verdict: chaos.Holds, want: "yes"},
		{scheme: "redlock/4", verdict: chaos.Holds, want: "yes"},
		{scheme: "redlock", verdict: chaos.Breaks, want: "no"},
		{scheme: "redlock", verdict: chaos.Inconclusive, want: noResult},
	}
	for _, tt := range tests {
		t.Run(tt.scheme+" "+string(tt.verdict), func(t *testing.T) {
			c := Cell{World: Live, Fault: overview.HeldOnAll, Scheme: tt.scheme, Guard: chaos.NoGuard, Verdict: tt.verdict}
			r := Results{Cells: []Cell{c}}

			table := r.overview()

			assert.Equal(t, "not run, "+tt.want, textsOf(table.Questions[1]))
			assert.NotContains(t, table.Notes, bareMajorityNote(tt.scheme), "that note is the first table's")
		})
	}
}

func TestOverviewLeavesAQuestionOpenIfStoredResultsLackItsScenario(t *testing.T) {
	r := overviewRun()
	r.Cells = slices.DeleteFunc(r.Cells, func(c Cell) bool { return c.Fault == overview.HeldOnAll })

	questions := r.overview().Questions

	assert.Equal(t, "not run, not run", textsOf(questions[len(questions)-1]))
	assert.Contains(t, english.Sentences(r.answer()...), "WHERE version", "the advice on optimistic locking must stay")
}

func TestOverviewShowsTheRowThatStoredResultsMeasured(t *testing.T) {
	r := overviewRun()
	r.Cells = slices.DeleteFunc(r.Cells, func(c Cell) bool { return c.Fault == overview.ServerDies })

	text := r.overviewMarkdown()

	assert.Contains(t, text, `| a wrong clock, then a failover | LOST | LOST\* | safe | safe |`)
	assert.Contains(t, text, "one server's death does not stop the locking.")
	assert.Contains(t, text, "WHERE version", "the advice on optimistic locking must stay")
	assert.NotContains(t, text, "a server dies")
	assert.NotContains(t, text, "Redlock has no replicas")
}

func TestOverviewIgnoresRunsThatItsCellsDoNotNeed(t *testing.T) {
	r := overviewRun()
	for i, c := range r.Cells {
		if c.Fault == overview.ServerDown && c.Guard == chaos.GuardReadsWrites {
			r.Cells[i].Verdict = chaos.Inconclusive
		}
	}
	r.Cells = append(r.Cells, Cell{World: Live, Scheme: "redlock/3"})

	assert.Equal(t, allRows(overviewRun()), allRows(r))
}

// The marks depend on a cell's scenario, lock and guard, which the simulated cell must keep.
func TestOverviewMarksASimulatedCellLikeARealOne(t *testing.T) {
	r := overviewRun()
	want := allRows(r)
	for i := range r.Cells {
		c := &r.Cells[i]
		c.Verdict, c.Expected, c.Why = chaos.Inconclusive, chaos.Inconclusive, "the masters are not its own"
	}

	for i, row := range allRows(r) {
		assert.Equal(t, textsOf(want[i]), textsOf(row), row.Label)
		assert.Equal(t, row.Label+" (simulated)", row.Heading())
	}
}

func TestOverviewKeepsItsColumnsInATerminalIfRowsAreSimulated(t *testing.T) {
	r := overviewRun()
	for i := range r.Cells {
		c := &r.Cells[i]
		c.Verdict, c.Expected, c.Why = chaos.Inconclusive, chaos.Inconclusive, "the masters are not its own"
	}
	table := r.overview()

	lines := table.lines()

	head := slices.IndexFunc(lines, func(line string) bool { return strings.HasPrefix(line, table.Where) })
	column := strings.Index(lines[head], table.Columns[0].Servers)
	assert.LessOrEqual(t, len(lines[head]), screenWidth)
	for i, row := range table.Rows {
		assert.Equal(t, column, strings.Index(lines[head+1+i], row.Cells[0].Text), lines[head+1+i])
	}
}

func TestOverviewMarksNoRowIfTheWholeRunUsedMiniredis(t *testing.T) {
	r := overviewRun()
	r.Meta.Nodes = embeddedKind
	for i := range r.Cells {
		r.Cells[i].Nodes = embeddedKind
	}

	table := r.overview()

	assert.Equal(t, "quorumlock on 1 or 5 miniredis", table.Where)
	assert.Equal(t, table.Rows[0].Label, table.Rows[0].Heading())
}

// The questions have no columns for fencing, so a break with fencing must replace Redlock's usual "yes".
func TestQuestionsShowAnUnexpectedRunWithFencing(t *testing.T) {
	r := overviewRun()
	i := slices.Index(r.Cells, r.liveCell(overview.ServerDown, fiveMasters, chaos.GuardReadsWrites))
	r.Cells[i].Verdict = chaos.Breaks

	assert.Contains(t, r.overviewMarkdown(), "is down? | no | BROKE! |\n")
}

func TestOverviewCountsTheExistingMasters(t *testing.T) {
	tests := []struct {
		name   string
		scheme string
		want   string
	}{
		{name: "one master", scheme: "redlock/1", want: "quorumlock, all on 1 real server"},
		{name: "three masters", scheme: "redlock/3", want: "quorumlock on 1 or 3 real servers"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			c := Cell{World: Live, Fault: "gc-pause", Scheme: tt.scheme, Guard: chaos.NoGuard, Verdict: chaos.Holds}

			table := Results{Cells: []Cell{c}}.overview()

			assert.Equal(t, tt.want, table.Where)
		})
	}
}

func TestOverviewSaysWhatFencingDidWithARepeatedToken(t *testing.T) {
	tests := []struct {
		name              string
		expected, verdict chaos.Outcome
		want              tokenNote
	}{
		{name: "refused", expected: chaos.Holds, verdict: chaos.Holds, want: sameTokenRefused},
		{name: "stored results with bare tokens", expected: chaos.Breaks, verdict: chaos.Breaks, want: sameTokenAccepted},
		{name: "lost despite holders", expected: chaos.Holds, verdict: chaos.Breaks},
		{name: "no result", expected: chaos.Holds, verdict: chaos.Inconclusive},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			var r Results
			for _, scheme := range []string{oneMaster, fiveMasters} {
				c := Cell{
					World: Live, Fault: wrongClockThenLoss, Scheme: scheme, Guard: chaos.GuardReadsWrites,
					Expected: tt.expected, Verdict: tt.verdict,
				}
				if c.broke() {
					c.Corruptions = 1
				}
				r.Cells = append(r.Cells, c)
			}

			assert.Equal(t, tt.want, r.overview().Tokens)
		})
	}
}

func TestOverviewEquatesThePublishedAlgorithmOnlyIfEveryRunAgrees(t *testing.T) {
	all := overviewRun()
	assert.NotEmpty(t, all.aboutPublished())

	for i, c := range all.Cells {
		if c.Scheme == publishedLock && c.Fault != wrongClockThenLoss {
			assert.Empty(t, withoutCell(all, i).aboutPublished(), "without %s", c.Fault)
			assert.Empty(t, withFlippedCell(all, i).aboutPublished(), "with another result in %s", c.Fault)
		}
	}
}

func TestOverviewCellsLinkToTheRunThatTheirColumnNames(t *testing.T) {
	r := overviewRun()
	columns := overview.Columns()

	for _, row := range allRows(r) {
		for i, cell := range row.Cells {
			assert.Equal(t, columns[i].Guard, cell.Key.Guard, "%s, %s", row.Scenario, columns[i].Label())
		}
	}
}

// allRows returns the rows of both overview tables.
func allRows(r Results) []overviewRow {
	table := r.overview()
	return slices.Concat(table.Rows, table.Questions)
}
