package report

import (
	"bytes"
	"io"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/chaos"
)

func printed(t *testing.T, print func(io.Writer) error) string {
	t.Helper()
	var b bytes.Buffer
	must(t, print(&b))
	return b.String()
}

func pageText(t *testing.T, r Results) string {
	page, err := os.ReadFile(pageOf(t, r, nil))
	must(t, err)
	return string(page)
}

func contains(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		if !strings.Contains(text, part) {
			t.Fatalf("%q is not in:\n%s", part, text)
		}
	}
}

func TestTerminalFitsAScreen(t *testing.T) {
	all, _ := fixture()
	for _, world := range []string{Live, Sim} {
		r := all.In(world)
		text := printed(t, r.Terminal)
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
			contains(t, text, c.Fault)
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
			c := cell(verdict, verdict)
			c.Guard = chaos.Guards()[i]
			r.Cells = append(r.Cells, c)
		}
		if got := r.grid("live").needs("gc-pause", "redlock"); got != want {
			t.Errorf("%v: %q, want %q", verdicts, got, want)
		}
	}
}

func TestLoadStoriesReturnsSavedStories(t *testing.T) {
	_, stories := fixture()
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

func TestAdviceIsComputedFromCells(t *testing.T) {
	of := func(fault, scheme string, guard chaos.Guard, verdict chaos.Outcome, repeated int) Cell {
		return Cell{World: "live", Fault: fault, Scheme: scheme, Guard: guard, Verdict: verdict, Expected: verdict, Repeated: repeated, Refusals: 1}
	}
	postgres := func(c Cell) Cell { c.Resource = "postgres"; return c }
	r := Results{
		Cells: []Cell{
			of("gc-pause", one, chaos.NoGuard, chaos.Breaks, 0), of("gc-pause", five, chaos.NoGuard, chaos.Breaks, 0),
			of("gc-pause", five, chaos.GuardReadsWrites, chaos.Holds, 0),
			of("calm", one, chaos.NoGuard, chaos.Holds, 0), of("calm", five, chaos.NoGuard, chaos.Holds, 0),
			of("cut", one, chaos.NoGuard, chaos.Inconclusive, 0), of("cut", five, chaos.NoGuard, chaos.Holds, 0), // it shows nothing
			postgres(of("pause/postgres", one, chaos.NoGuard, chaos.Breaks, 0)), postgres(of("pause/postgres", five, chaos.NoGuard, chaos.Breaks, 0)),
			postgres(of("pause/postgres", five, chaos.GuardReadsWrites, chaos.Holds, 0)),
			of("oversell", five, chaos.NoGuard, chaos.Breaks, 52), of("oversell", five, chaos.GuardReadsWrites, chaos.Holds, 0),
			of("oversell", "no-lock", chaos.GuardCAS, chaos.Holds, 0),
		},
		BreakRates: []BreakRate{{one, "master-amnesia", 41, 100}, {five, "master-amnesia", 3, 1000}},
		Measures: []Measures{
			{Scheme: one, Down: grantedOf(5, 5, 0)}, {Scheme: five, Down: grantedOf(5, 5, 5, 5, 0)},
		},
	}
	want := []string{
		"A long pause let a second client in, on one master and on five alike.",
		"A buyer was paused before its write (oversell). With Redlock alone, items were sold twice. With the token checked, no item was sold twice. " +
			"With a conditional update and no lock, no item was sold twice.",
		"Attempts that got the lock: 0 of 5 with the only Redis master killed, 5 of 5 with two of five killed. etcd was not tried.",
		"A master that restarted empty broke the lock in 41 % of the simulated schedules with one master, and in 0.3 % with five. " +
			"Redlock on five masters broke in 2 of 4 scenarios while the resource checked nothing. " +
			"The harness repeated 2 of these breaks with the token checked on each read and write, and 2 of them held.",
		seeComparison,
	}
	for i, a := range r.advice() {
		if a.Why != want[i] {
			t.Errorf("%s:\n%s\nwant\n%s", a.Case, a.Why, want[i])
		}
	}
	for _, a := range (Results{}).advice() {
		if a.Why != notShown && a.Why != seeComparison {
			t.Errorf("%s: without a cell it says %q", a.Case, a.Why)
		}
	}
}

func TestAdviceComparesOtherSystems(t *testing.T) {
	want := "Unless the resource checked the token, a paused holder damaged the data with etcd, zookeeper, postgres-row. " +
		"A jump of the servers' clocks did not break zookeeper, postgres-advisory. A jump of the servers' clocks broke postgres-row."
	if got := comparison().database(); got != want {
		t.Errorf("%s\nwant\n%s", got, want)
	}
}

func TestTablesMarkMissingMeasurements(t *testing.T) {
	r, _ := fixture()
	want := [][]string{
		{"single", "20 of 20", "0 of 20", "–", "–", "812 ms"},
		{"redlock", "20 of 20", "20 of 20", "20 of 20", "0 of 20", "not measured"},
	}
	if got := r.availabilityTable()[1:]; !reflect.DeepEqual(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
	want = [][]string{
		{"single", "1.0", "0.11 ± 0.01 ms", "10.12 ± 0.10 ms", "1.00 ± 0.20"},
		{"redlock", "not measured", "not measured", "not measured", "not measured"},
	}
	if got := r.costTable()[1:]; !reflect.DeepEqual(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}

func TestMarkdownDescribesTheRun(t *testing.T) {
	r, _ := fixture()
	r.Cells[0].Fault = "a|b"
	text := printed(t, r.Markdown)
	contains(t, text,
		"0123456789ab", "2026-12-01 08:00 UTC", "Example CPU @ 2.10GHz", "`chaos run --nodes process`", "redis-server 7.0.15",
		"| redlock | 20 of 20 | 20 of 20 | 20 of 20 | 0 of 20 | not measured |", `| a\|b | single |`,
	)
}

func TestHTMLAcceptsEmptyResults(t *testing.T) {
	full, _ := fixture()
	for _, r := range []Results{{}, {Cells: full.Cells}, {Measures: full.Measures}} {
		page := pageText(t, r)
		if !strings.Contains(page, "<h1>") || !strings.HasSuffix(page, "</html>\n") {
			t.Errorf("with %d cells the page is not whole", len(r.Cells))
		}
	}
}

func TestLegendsExplainOnlyWhatIsShown(t *testing.T) {
	for _, expected := range []chaos.Outcome{chaos.Breaks, chaos.Holds} {
		r := Results{Cells: []Cell{{World: Sim, Fault: "pause", Scheme: five, Guard: chaos.NoGuard, Verdict: chaos.Breaks, Expected: expected}}}
		_, page, _ := strings.Cut(pageText(t, r), "Legend of the matrix")
		page, _, _ = strings.Cut(page, "</ul>")
		for _, text := range []string{
			page,
			printed(t, r.Terminal),
			printed(t, r.Markdown),
		} {
			for term, want := range map[string]bool{"not as expected": expected == chaos.Holds, "inconclusive": false, "✓": false, "mark": false} {
				if strings.Contains(text, term) != want {
					t.Errorf("has %q: %v, want %v:\n%s", term, !want, want, text)
				}
			}
		}
	}
}

func TestTerminalShowsARunOnAnotherResource(t *testing.T) {
	c := cell(chaos.Breaks, chaos.Breaks)
	c.Fault, c.Resource = "gc-pause/redis", "redis"
	r := Results{Cells: []Cell{c}}
	contains(t, printed(t, r.Terminal), c.Fault)
}

func TestAdviceCitesTheComparison(t *testing.T) {
	others := comparison()
	others.Measures = []Measures{{Scheme: five, FailoverMS: 17}, {Scheme: "etcd", FailoverMS: 2084}}
	advice := Results{Comparison: &others}.advice()
	contains(t, advice[2].Why, "a separate run", "2084 ms after etcd's leader")
	contains(t, advice[4].Why, "a separate run", others.database())
	if strings.Contains(advice[2].Why, "not tried") {
		t.Error(advice[2].Why)
	}
}

func TestMarkdownLeavesTheCostsToTheComparison(t *testing.T) {
	others := comparison()
	for _, compared := range []*Results{nil, &others} {
		var page strings.Builder
		if err := (Results{Measures: others.Measures, Comparison: compared}).Markdown(&page); err != nil {
			t.Fatal(err)
		}
		if hasCosts := strings.Contains(page.String(), "| round trips to acquire |"); hasCosts != (compared == nil) {
			t.Errorf("with a comparison: %t, the page has the costs: %t", compared != nil, hasCosts)
		}
	}
}
