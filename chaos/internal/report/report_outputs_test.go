package report

import (
	"cmp"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/check/figures"
	"github.com/quorumlock/quorumlock/chaos/internal/english"
	"github.com/quorumlock/quorumlock/chaos/internal/report/internal/histories"
	"github.com/quorumlock/quorumlock/chaos/internal/scenarios"
	"github.com/quorumlock/quorumlock/chaos/internal/schemes"
	"github.com/quorumlock/quorumlock/chaos/internal/sim"
)

// The summary in the terminal.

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
			lastScreen := english.Sentences(lines[max(len(lines)-height, 0):]...)
			assertContainsAll(t, lastScreen, r.overview().Title, adviceTitle)
			for _, a := range r.recommendations() {
				assert.Contains(t, lastScreen, cmp.Or(a.brief, a.String()))
			}
			assert.Contains(t, english.Sentences(text), "Every run ended as the harness predicted.")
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
			extra: Cell{Fault: "eviction", Scheme: "single", Guard: chaos.NoGuard, Verdict: chaos.Holds, Expected: chaos.Breaks},
			want:  "NOT as predicted: eviction (single, no guard).",
		},
		{
			name:  "busy machine",
			extra: Cell{Verdict: chaos.Inconclusive, Expected: chaos.Breaks, Busy: true},
			want:  "Every run with a result ended as",
		},
		{
			name:  "impossible fault",
			extra: Cell{Verdict: chaos.Inconclusive, Expected: chaos.Inconclusive, Why: "there is no replica"},
			want:  "Every run ended as",
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			r := overviewRun()
			r.Cells = append(r.Cells, tt.extra)

			text := render(t, r.Terminal)

			assert.Contains(t, english.Sentences(text), tt.want)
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

// The Markdown report and its tables.

func TestMarkdownKeepsTheOverviewIfItCannotNameALock(t *testing.T) {
	r := runWithoutAdvice()

	assert.Contains(t, render(t, r.Markdown), r.overviewMarkdown())
}

func TestMarkdownHasTheFullTablesIfItCannotNameALock(t *testing.T) {
	withoutAdvice := runWithoutAdvice()
	searchOnly := withoutAdvice.In(Sim)

	for name, r := range map[string]Results{"without advice": withoutAdvice, "search only": searchOnly} {
		t.Run(name, func(t *testing.T) {
			_, tables, _ := strings.Cut(render(t, r.Tables), "\n## ") // skips the title and introduction
			assertContainsAll(t, render(t, r.Markdown), "## "+searchTitle, tables)
		})
	}
}

func TestMarkdownIsShortAndPointsToTheDetails(t *testing.T) {
	const maxLines = 55

	text := render(t, runOfEverything().Markdown)

	assert.LessOrEqual(t, strings.Count(text, "\n"), maxLines, "number of lines in:\n%s", text)
	assertContainsAll(t, text, "timeline.svg", "tables.md", "make odds", "make properties")
}

func TestMarkdownOmitsTheNamesOfFaultsAndLocks(t *testing.T) {
	r := runOfEverything()

	text := render(t, r.Markdown)

	for _, c := range r.Cells {
		for _, name := range []string{c.Fault, c.Scheme} {
			if strings.Contains(name, "-") { // other names can be ordinary words
				require.NotContains(t, text, name)
			}
		}
	}
}

func TestTablesDescribeEveryFaultAndLock(t *testing.T) {
	r := runOfEverything()

	tables := strings.ToLower(render(t, r.Tables))

	requireDescribed := func(name, description string) {
		t.Helper()
		require.NotEmpty(t, description, "the description of %s", name)
		require.Contains(t, tables, strings.ToLower(description), "the tables must explain %s", name)
	}
	for _, c := range r.Cells {
		aboutFault, _ := grid{world: c.World}.describe(c.Fault)
		requireDescribed(c.Fault, aboutFault)
		requireDescribed(c.Scheme, r.about(c.Scheme))
	}
}

func TestTablesLeaveTheCostsToTheComparison(t *testing.T) {
	others := comparisonRun()

	alone := render(t, Results{Measures: others.Measures}.Tables)
	withComparison := render(t, Results{Measures: others.Measures, Comparison: &others}.Tables)

	const costs = "| round trips to acquire |"
	assert.Contains(t, alone, costs)
	assert.NotContains(t, withComparison, costs)
}

// The HTML page and the matrix.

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

// What several outputs share: figures, the choice of a guard, and stories.

// If the noise is almost as large as the median, neither the sample nor any figure derived from it
// means anything.
func TestOutputsPrintNoFigureThatIsTooNoisy(t *testing.T) {
	noisy, quiet := figures.Sample{Median: 7.77, Noise: 7.4}, figures.Sample{Median: 3, Noise: .1}
	r, _ := smallestRun()
	r.Disk = []figures.DiskCost{
		{Masters: 1, Callers: 1, Memory: quiet, Fsync: noisy},
		{Masters: 5, Callers: 1, Memory: noisy, Fsync: quiet},
	}
	r.Measures = nil
	for _, scheme := range []string{plainLock, oneMaster, fiveMasters} {
		latency := []figures.Latency{{RoundTripMS: 0, AcquireMS: noisy}, {RoundTripMS: 10, AcquireMS: noisy}}
		r.Measures = append(r.Measures, figures.Measures{Scheme: scheme, PairsPerS: noisy, Latency: latency})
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
			assert.NotContains(t, tt.output, fmt.Sprintf("± %.0f", noisy.Noise), "the noisy sample")
			assert.NotRegexp(t, figurePattern(noisy.Median/quiet.Median), tt.output, "the ratio of noisy to quiet")
			assert.NotRegexp(t, figurePattern(quiet.Median/noisy.Median), tt.output, "the ratio of quiet to noisy")
			assert.NotRegexp(t, figurePattern(0), tt.output, "the slope between two equal noisy samples")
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
		{name: "the lock is enough", verdicts: outcomes{holds, holds, holds, holds}, want: "holds alone"},
		{name: "fenced writes help", verdicts: outcomes{breaks, holds, holds, holds}, want: "writes"},
		{name: "reads need fencing too", verdicts: outcomes{breaks, breaks, holds, holds}, want: "reads+writes"},
		{name: "only optimistic locking helps", verdicts: outcomes{breaks, breaks, breaks, holds}, want: "cas"},
		{name: "no guard was tried", verdicts: outcomes{breaks}, want: "breaks alone"},
		{name: "a repeated token is worse than none", verdicts: outcomes{holds, holds, breaks, holds}, want: "mixed"},
		{name: "no guard helps", verdicts: outcomes{breaks, breaks, breaks, breaks}, want: "breaks"},
		{name: "an inconclusive run", verdicts: outcomes{holds, inconclusive, holds, holds}, want: "?"},
		{name: "a break wins", verdicts: outcomes{breaks, inconclusive, inconclusive, inconclusive}, want: "breaks alone"},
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

func TestStoryFaultsIncludeTheirProof(t *testing.T) {
	story := Story{Events: histories.ClockJump()}
	const proof = "TIME was 1796042077.114, and is 1796042082.115" // the master's clock, as histories.ClockJump records it

	faults := story.Faults()

	require.Len(t, faults, 3, "want two partitions, and then the clock jump")
	assert.Equal(t, "master C: its clock is stepped by +5s: "+proof, faults[len(faults)-1])
}

func TestLoadStoriesReturnsSavedStories(t *testing.T) {
	_, stories := largestRun()
	path := filepath.Join(t.TempDir(), "new", "stories.json")
	require.NoError(t, SaveStories(path, stories))

	loaded, err := LoadStories(path)

	require.NoError(t, err)
	assert.Equal(t, stories, loaded)
}

// runOfEverything returns a run of all scenarios, faults and locks.
func runOfEverything() Results {
	r := Results{Table: fixtureTable()}
	addCell := func(world, fault, scheme string) {
		r.Cells = append(r.Cells, Cell{
			World: world, Fault: fault, Scheme: scheme, Guard: chaos.NoGuard,
			Verdict: chaos.Breaks, Expected: chaos.Breaks, Others: "a client waits",
		})
	}
	for _, scheme := range schemes.All() {
		for _, s := range scenarios.All() {
			addCell(Live, s.Name, scheme.Name)
		}
		for _, f := range sim.AllFaults() {
			world := Sim
			if f.Progress {
				world = Progress
			}
			addCell(world, f.Name, scheme.Name)
		}
	}
	return r
}

// runWithoutAdvice returns a run that lacks the table of odds, so its report recommends no lock.
func runWithoutAdvice() Results {
	r, _ := madeUpRun(runSize{searchedFaults: 2})
	r.Table = nil
	return r
}

// figurePattern returns a regular expression that matches x, rounded to one decimal place, as a whole word.
func figurePattern(x float64) string {
	return `\b` + regexp.QuoteMeta(fmt.Sprintf("%.1f", x)) + `\b`
}
