package report

import (
	"cmp"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/scenarios"
	"github.com/quorumlock/quorumlock/chaos/schemes"
	"github.com/quorumlock/quorumlock/chaos/sim"
)

func TestTerminalSumsUpACompleteRunOnOneScreen(t *testing.T) {
	const height = 28 // leaves room for the command's last lines and the shell's prompt

	tests := []struct{ name, clockScenariosOn string }{
		{name: "one kind of masters"},
		{name: "clock scenarios on miniredis, as on macOS", clockScenariosOn: embeddedKind},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			r := overviewRun()
			for i, c := range r.Cells {
				if strings.Contains(c.Fault, "clock") {
					r.Cells[i].Nodes = tt.clockScenariosOn
				}
			}

			text := render(t, r.Terminal)

			assertMaxWidth(t, text, 80)
			lines := slices.Collect(strings.Lines(text))
			lastScreen := sentences(lines[max(len(lines)-height, 0):]...)
			assertContainsAll(t, lastScreen, r.overview().Title, adviceTitle)
			for _, a := range r.recommendations() {
				assert.Contains(t, lastScreen, cmp.Or(a.brief, a.String()))
			}
			assert.Contains(t, sentences(text), "all as expected")
		})
	}
}

func TestTerminalReportsWhetherAllOutcomesWereExpected(t *testing.T) {
	tests := []struct {
		name  string
		extra Cell
		want  string
	}{
		{
			name:  "unexpected outcome",
			extra: Cell{Verdict: chaos.Holds, Expected: chaos.Breaks},
			want:  "; 1 NOT as expected.",
		},
		{
			name:  "busy machine",
			extra: Cell{Verdict: chaos.Inconclusive, Expected: chaos.Breaks, Busy: true},
			want:  "1 inconclusive; the others as expected.",
		},
		{
			name:  "impossible fault",
			extra: Cell{Verdict: chaos.Inconclusive, Expected: chaos.Inconclusive, Why: "there is no replica"},
			want:  "1 not possible; all as expected.",
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			r := overviewRun()
			r.Cells = append(r.Cells, tt.extra)

			text := render(t, r.Terminal)

			assert.Contains(t, sentences(text), tt.want)
		})
	}
}

func TestMarkdownHasTheFullTablesIfItCannotNameALock(t *testing.T) {
	withoutAdvice, _ := madeUpRun(runSize{searchedFaults: 2})
	withoutAdvice.Table = nil // the odds, without which the report recommends no lock
	searchOnly := withoutAdvice.In(Sim)

	assert.Contains(t, render(t, withoutAdvice.Markdown), withoutAdvice.overviewMarkdown())
	for name, r := range map[string]Results{"without advice": withoutAdvice, "search only": searchOnly} {
		t.Run(name, func(t *testing.T) {
			_, tables, _ := strings.Cut(render(t, r.Tables), "\n## ") // skips the title and introduction
			assertContainsAll(t, render(t, r.Markdown), "## "+searchTitle, tables)
		})
	}
}

func TestTerminalNamesEachFaultOfAPartialRun(t *testing.T) {
	const maxLines, maxLineLength = 25, 120
	all, _ := largestRun()
	for _, world := range []string{Live, Sim} {
		t.Run(world, func(t *testing.T) {
			r := all.In(world)
			r.Meta.Partial = "limited"

			text := render(t, r.Terminal)

			lines := strings.Split(strings.TrimSuffix(text, "\n"), "\n")
			assert.LessOrEqual(t, len(lines), maxLines, "number of lines in:\n%s", text)
			for _, line := range lines {
				assert.LessOrEqual(t, len(line), maxLineLength, "length of the line %q", line)
			}
			for _, c := range r.Cells {
				assert.Contains(t, text, c.Fault)
			}
		})
	}
}

func TestNeedsReturnsTheWeakestSufficientGuard(t *testing.T) {
	const holds, breaks, inconclusive = chaos.Holds, chaos.Breaks, chaos.Inconclusive
	type outcomes = []chaos.Outcome
	tests := []struct {
		name     string
		verdicts outcomes // for no-guard, writes, reads+writes and cas
		want     string
	}{
		{name: "the lock is enough", verdicts: outcomes{holds, holds, holds, holds}, want: "nothing"},
		{name: "fenced writes help", verdicts: outcomes{breaks, holds, holds, holds}, want: "writes"},
		{name: "reads need fencing too", verdicts: outcomes{breaks, breaks, holds, holds}, want: "reads+writes"},
		{name: "only optimistic locking helps", verdicts: outcomes{breaks, breaks, breaks, holds}, want: "cas"},
		{name: "no guard was tried", verdicts: outcomes{breaks}, want: "breaks alone"},
		{name: "a repeated token is worse than none", verdicts: outcomes{holds, holds, breaks, holds}, want: "mixed"},
		{name: "no guard helps", verdicts: outcomes{breaks, breaks, breaks, breaks}, want: "breaks"},
		{name: "an inconclusive run", verdicts: outcomes{breaks, inconclusive, holds, holds}, want: "?"},
		{name: "no run", verdicts: nil, want: ""},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			var r Results
			for i, verdict := range tt.verdicts {
				c := newCell(verdict, verdict)
				c.Guard = chaos.Guards()[i]
				r.Cells = append(r.Cells, c)
			}

			got := r.grid(Live).needs("gc-pause", "redlock") // the fault and lock of every newCell

			assert.Equal(t, tt.want, got)
		})
	}
}

func TestLoadStoriesReturnsSavedStories(t *testing.T) {
	_, stories := largestRun()
	path := filepath.Join(t.TempDir(), "new", "stories.json")
	require.NoError(t, SaveStories(path, stories))

	loaded, err := LoadStories(path)

	require.NoError(t, err)
	assert.Equal(t, stories, loaded)
}

func TestStoryFaultsIncludeTheirProof(t *testing.T) {
	faults := Story{Events: clockJump()}.Faults()

	require.Len(t, faults, 3, "want two partitions, and then the clock jump")
	assert.Equal(t, "master C: its clock is stepped by +5s: TIME was 1796042077.114, and is 1796042082.115", faults[2])
}

// If the noise is almost as large as the median, neither the sample nor any figure derived from it
// means anything.
func TestOutputsPrintNoFigureThatIsTooNoisy(t *testing.T) {
	noisy, quiet := Sample{Median: 7.77, Noise: 7.4}, Sample{Median: 3, Noise: .1}
	r, _ := smallestRun()
	r.Disk = []DiskCost{
		{Masters: 1, Callers: 1, Memory: quiet, Fsync: noisy},
		{Masters: 5, Callers: 1, Memory: noisy, Fsync: quiet},
	}
	r.Measures = nil
	for _, scheme := range []string{plainLock, oneMaster, fiveMasters} {
		latency := []Latency{{RoundTripMS: 0, AcquireMS: noisy}, {RoundTripMS: 10, AcquireMS: noisy}}
		r.Measures = append(r.Measures, Measures{Scheme: scheme, PairsPerS: noisy, Latency: latency})
	}
	compared := r
	compared.Locks = comparisonRun().Locks

	tests := []struct{ name, output string }{
		{name: "tables", output: render(t, r.Tables)},
		{name: "claims", output: render(t, r.Claims)},
		{name: "comparison", output: render(t, compared.Markdown)},
		{name: "page", output: pageBody(t, r, nil)},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			assert.Contains(t, tt.output, "too noisy")
			assert.NotContains(t, tt.output, "± 7", "the noisy sample")
			assert.NotRegexp(t, `\b(2\.6|0\.4)\b`, tt.output, "the ratio 7.77/3 or 3/7.77")
			assert.NotRegexp(t, `\b0\.0\b`, tt.output, "the slope between two noisy samples")
		})
	}
}

func TestMarkdownIsShortAndLeavesTheNamesToTheTables(t *testing.T) {
	const maxLines = 55
	r := runOfEverything()

	short, tables := render(t, r.Markdown), strings.ToLower(render(t, r.Tables))

	assert.LessOrEqual(t, strings.Count(short, "\n"), maxLines, "number of lines in:\n%s", short)
	assertContainsAll(t, short, "timeline.svg", "tables.md", "make odds", "make properties")

	for _, c := range r.Cells {
		aboutFault, _ := grid{world: c.World}.describe(c.Fault)
		terms := []struct{ name, description string }{
			{name: c.Fault, description: aboutFault},
			{name: c.Scheme, description: r.about(c.Scheme)},
		}
		for _, term := range terms {
			require.NotEmpty(t, term.description, "the description of %s", term.name)
			require.Contains(t, tables, strings.ToLower(term.description), "the tables must explain %s", term.name)
			if strings.Contains(term.name, "-") { // other names can be ordinary words
				require.NotContains(t, short, term.name)
			}
		}
	}
}

// Links to a published report must keep working.
func TestPageKeepsTheAnchorOfEachRun(t *testing.T) {
	r, stories := madeUpRun(runSize{searchedFaults: 2})

	page, err := os.ReadFile(savePage(t, r, stories))
	require.NoError(t, err)

	anchors := []string{"try", "claims", "five", "advice", "cost", "live", "sim", "locks", "run"}
	for _, c := range r.Cells {
		row := c.World + "-" + c.Fault
		cell := row + "-" + c.Scheme + "-" + strings.ReplaceAll(string(c.Guard), "+", "-")
		anchors = append(anchors, row, cell)
	}
	for _, anchor := range anchors {
		assert.Equal(t, 1, strings.Count(string(page), ` id="`+anchor+`"`), "elements with the ID %s", anchor)
	}
}

func TestHTMLAcceptsEmptyResults(t *testing.T) {
	full, _ := largestRun()
	tests := []struct {
		name    string
		results Results
	}{
		{name: "nothing"},
		{name: "only cells", results: Results{Cells: full.Cells}},
		{name: "only measurements", results: Results{Measures: full.Measures}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			page := savedHTML(t, tt.results)

			assert.Contains(t, page, "<h1>")
			assert.True(t, strings.HasSuffix(page, "</html>\n"), "the page must be complete")
		})
	}
}

func TestMatrixRefusesResultsWithoutASearch(t *testing.T) {
	r, _ := madeUpRun(runSize{searchedFaults: 2})

	err := r.In(Live).Matrix(io.Discard)

	assert.Error(t, err)
}

func TestTablesLeaveTheCostsToTheComparison(t *testing.T) {
	others := comparisonRun()

	alone := render(t, Results{Measures: others.Measures}.Tables)
	withComparison := render(t, Results{Measures: others.Measures, Comparison: &others}.Tables)

	const costs = "| round trips to acquire |"
	assert.Contains(t, alone, costs)
	assert.NotContains(t, withComparison, costs)
}

// runOfEverything returns a run of all scenarios, faults and locks.
func runOfEverything() Results {
	r := Results{Table: fixtureTable()}
	for _, scheme := range schemes.All() {
		c := Cell{
			World: Live, Scheme: scheme.Name, Guard: chaos.NoGuard,
			Verdict: chaos.Breaks, Expected: chaos.Breaks, Others: "a client waits",
		}
		for _, s := range scenarios.All() {
			c.Fault = s.Name
			r.Cells = append(r.Cells, c)
		}
		for _, f := range sim.AllFaults() {
			c.Fault, c.World = f.Name, Sim
			if f.Progress {
				c.World = Progress
			}
			r.Cells = append(r.Cells, c)
		}
	}
	return r
}
