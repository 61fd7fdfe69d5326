package report

import (
	"bytes"
	"cmp"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/scenarios"
	"github.com/quorumlock/quorumlock/chaos/schemes"
	"github.com/quorumlock/quorumlock/chaos/sim"
)

func render(t *testing.T, print func(io.Writer) error) string {
	t.Helper()
	var b bytes.Buffer
	must(t, print(&b))
	return b.String()
}

func savedHTML(t *testing.T, r Results) string {
	page, err := os.ReadFile(savePage(t, r, nil))
	must(t, err)
	return string(page)
}

func assertContainsAll(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Fatalf("%q is not in:\n%s", part, text)
		}
	}
}

// The pointers to the properties, the page and the formulas, the cure for stand-ins, and the prompt take the other five of 30 lines.
func TestTerminalSumsUpACompleteRunOnOneScreen(t *testing.T) {
	for _, nodes := range []string{"", embeddedKind} { // on a Mac, stand-ins play the scenarios with clocks
		r := overviewRun()
		for i, c := range r.Cells {
			r.Cells[i].Nodes = textIf(strings.Contains(c.Fault, "clock"), nodes)
		}
		text := render(t, r.Terminal)
		lines := slices.Collect(strings.Lines(text))
		if slices.ContainsFunc(lines, func(line string) bool { return utf8.RuneCountInString(line) > len("\n")+80 }) {
			t.Errorf("a line has more than 80 columns:\n%s", text)
		}
		screen := sentences(lines[max(len(lines)-28, 0):]...)
		assertContainsAll(t, screen, r.overview().Title, adviceTitle)
		for _, a := range r.recommendations() {
			assertContainsAll(t, screen, cmp.Or(a.brief, a.String()))
		}
		assertContainsAll(t, sentences(text), "all as expected")
	}
}

func TestTerminalSaysWhetherAllWasAsExpected(t *testing.T) {
	for want, c := range map[string]Cell{
		"; 1 NOT as expected.":                    {Verdict: chaos.Holds, Expected: chaos.Breaks},
		"1 inconclusive; the others as expected.": {Verdict: chaos.Inconclusive, Expected: chaos.Breaks, Busy: true},
		"1 not possible; all as expected.":        {Verdict: chaos.Inconclusive, Expected: chaos.Inconclusive, Why: "there is no replica"},
	} {
		r := overviewRun()
		r.Cells = append(r.Cells, c)
		assertContainsAll(t, sentences(render(t, r.Terminal)), want)
	}
}

func TestMarkdownHasTheFullTablesIfItCannotNameALock(t *testing.T) {
	earlier, _ := madeUpRun(2, 2)
	earlier.Table = nil
	assertContainsAll(t, render(t, earlier.Markdown), earlier.overviewMarkdown())
	for _, r := range []Results{earlier, earlier.In(Sim)} {
		_, tables, _ := strings.Cut(render(t, r.Tables), "\n## ")
		assertContainsAll(t, render(t, r.Markdown), "## "+searchTitle, tables)
	}
}

func TestTerminalNamesEachFaultOfAPartialRun(t *testing.T) {
	all, _ := largestRun()
	for _, world := range []string{Live, Sim} {
		r := all.In(world)
		r.Meta.Partial = "limited"
		text := render(t, r.Terminal)
		lines := strings.Split(strings.TrimSuffix(text, "\n"), "\n")
		if len(lines) > 25 {
			t.Errorf("%s: %d lines:\n%s", world, len(lines), text)
		}
		for _, line := range lines {
			if len(line) > 120 {
				t.Errorf("%s: a line of %d columns: %s", world, len(line), line)
			}
		}
		for _, c := range r.Cells {
			assertContainsAll(t, text, c.Fault)
		}
	}
}

func TestNeedsReturnsTheWeakestSufficientGuard(t *testing.T) {
	const holds, breaks, unreached = chaos.Holds, chaos.Breaks, chaos.Inconclusive
	for want, verdicts := range map[string][]chaos.Outcome{
		"nothing":      {holds, holds, holds, holds},
		"writes":       {breaks, holds, holds, holds},
		"reads+writes": {breaks, breaks, holds, holds},
		"cas":          {breaks, breaks, breaks, holds},
		"breaks alone": {breaks},
		"mixed":        {holds, holds, breaks, holds}, // a token that repeats is worse than none
		"breaks":       {breaks, breaks, breaks, breaks},
		"?":            {breaks, unreached, holds, holds},
		"":             nil,
	} {
		var r Results
		for i, verdict := range verdicts {
			c := newCell(verdict, verdict)
			c.Guard = chaos.Guards()[i]
			r.Cells = append(r.Cells, c)
		}
		if got := r.grid("live").needs("gc-pause", "redlock"); got != want {
			t.Errorf("%v: %q, want %q", verdicts, got, want)
		}
	}
}

func TestLoadStoriesReturnsSavedStories(t *testing.T) {
	_, stories := largestRun()
	path := filepath.Join(t.TempDir(), "new", "stories.json")
	must(t, SaveStories(path, stories))
	back, err := LoadStories(path)
	if err != nil || !reflect.DeepEqual(back, stories) {
		t.Errorf("read back: %d stories of %d, %v", len(back), len(stories), err)
	}
}

func TestStoryFaultsIncludeTheirProof(t *testing.T) {
	faults := Story{Events: clockJump()}.Faults()
	if len(faults) != 3 || faults[2] != "master C: its clock is stepped by +5s: TIME was 1796042077.114, and is 1796042082.115" {
		t.Errorf("%q", faults)
	}
}

func TestOutputsPrintNoFigureThatIsTooNoisy(t *testing.T) {
	noisy, quiet := sample(7.77, 7.4), sample(3, .1)
	r, _ := madeUpRun(2, 0)
	r.Disk = []DiskCost{{Masters: 1, Callers: 1, Memory: quiet, Fsync: noisy}, {Masters: 5, Callers: 1, Memory: noisy, Fsync: quiet}}
	r.Measures = nil
	for _, scheme := range []string{plainLock, oneMaster, fiveMasters} {
		r.Measures = append(r.Measures, Measures{Scheme: scheme, PairsPerS: noisy,
			Latency: []Latency{{RoundTripMS: 0, AcquireMS: noisy}, {RoundTripMS: 10, AcquireMS: noisy}}})
	}
	compared := r
	compared.Locks = comparisonRun().Locks
	for _, text := range []string{render(t, r.Tables), render(t, r.Claims), render(t, compared.Markdown), pageBody(t, r, nil)} {
		assertContainsAll(t, text, "too noisy")
		if figure := regexp.MustCompile(`± 7|\b(2\.6|0\.4|0\.0)\b`).FindString(text); figure != "" { // the sample, its ratios, or its slope
			t.Errorf("%q is in:\n%s", figure, text)
		}
	}
}

// runOfEverything returns a run of all scenarios, faults and locks.
func runOfEverything() Results {
	r := Results{Table: fixtureTable()}
	for _, scheme := range schemes.All() {
		c := Cell{World: Live, Scheme: scheme.Name, Guard: chaos.NoGuard, Verdict: chaos.Breaks, Expected: chaos.Breaks, Others: "a client waits"}
		for _, s := range scenarios.All() {
			c.Fault = s.Name
			r.Cells = append(r.Cells, c)
		}
		for _, f := range sim.AllFaults() {
			c.Fault, c.World = f.Name, cmp.Or(textIf(f.Progress, Progress), Sim)
			r.Cells = append(r.Cells, c)
		}
	}
	return r
}

func TestMarkdownIsShortAndLeavesTheNamesToTheTables(t *testing.T) {
	r := runOfEverything()
	short, tables := render(t, r.Markdown), strings.ToLower(render(t, r.Tables))
	if lines := strings.Count(short, "\n"); lines > 55 {
		t.Errorf("%d lines:\n%s", lines, short)
	}
	assertContainsAll(t, short, "timeline.svg", "tables.md", "make odds", "make properties")
	for _, c := range r.Cells {
		about, _ := grid{world: c.World}.describe(c.Fault)
		for name, about := range map[string]string{c.Fault: about, c.Scheme: r.about(c.Scheme)} {
			if about == "" || !strings.Contains(tables, strings.ToLower(about)) {
				t.Fatalf("the tables do not explain %s", name)
			}
			if strings.Contains(name, "-") && strings.Contains(short, name) {
				t.Fatalf("%s is in:\n%s", name, short)
			}
		}
	}
}

func TestPageKeepsTheAnchorOfEachRun(t *testing.T) {
	r, stories := madeUpRun(4, 2)
	page, err := os.ReadFile(savePage(t, r, stories))
	must(t, err)
	anchors := strings.Fields("try claims five advice cost live sim locks run")
	for _, c := range r.Cells {
		row := c.World + "-" + c.Fault
		anchors = append(anchors, row, row+"-"+c.Scheme+"-"+strings.ReplaceAll(string(c.Guard), "+", "-"))
	}
	for _, anchor := range anchors {
		if n := strings.Count(string(page), ` id="`+anchor+`"`); n != 1 {
			t.Errorf("%s is %d times on the page", anchor, n)
		}
	}
}

func TestHTMLAcceptsEmptyResults(t *testing.T) {
	full, _ := largestRun()
	for _, r := range []Results{{}, {Cells: full.Cells}, {Measures: full.Measures}} {
		page := savedHTML(t, r)
		if !strings.Contains(page, "<h1>") || !strings.HasSuffix(page, "</html>\n") {
			t.Errorf("with %d cells the page is not whole", len(r.Cells))
		}
	}
}

func TestMatrixRefusesResultsWithoutASearch(t *testing.T) {
	r, _ := madeUpRun(2, 2)
	if err := r.In(Live).Matrix(io.Discard); err == nil {
		t.Error("the matrix has no cell, and there is no error")
	}
}

func TestTablesLeaveTheCostsToTheComparison(t *testing.T) {
	others := comparisonRun()
	for _, compared := range []*Results{nil, &others} {
		var page strings.Builder
		if err := (Results{Measures: others.Measures, Comparison: compared}).Tables(&page); err != nil {
			t.Fatal(err)
		}
		if hasCosts := strings.Contains(page.String(), "| round trips to acquire |"); hasCosts != (compared == nil) {
			t.Errorf("with a comparison: %t, the page has the costs: %t", compared != nil, hasCosts)
		}
	}
}
