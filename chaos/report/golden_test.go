package report

import (
	"html"
	"io"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/internal/testenv/golden"
)

// An example is a run, and those of its reports that show something which no other example shows.
type example struct {
	name    string
	reports string // names of files
	run     func() (Results, []Story)
}

var examples = []example{
	{"complete", "terminal.txt odds.txt results.md tables.md page.txt timeline.svg", func() (Results, []Story) {
		r, stories := madeUpRun(3, 1)
		r.Pauses = []Pauses{{Watched: time.Minute, Longest: 3 * ms}, {Watched: time.Minute, Longest: 250 * ms, Workers: 2}}
		r.Cells = slices.DeleteFunc(r.Cells, func(c Cell) bool { return c.Scheme != plainLock && c.Scheme != fiveMasters })
		return r, stories
	}},
	{"answered", "terminal.txt results.md", answeredRun},
	{"claims", "claims.md", func() (Results, []Story) {
		r, others := listedRun(), comparisonRun()
		r.Meta, r.Comparison = others.Meta, &others
		return r, nil
	}},
	{"comparison", "terminal.txt results.md", func() (Results, []Story) {
		r := comparisonRun()
		r.Meta.Missing = "consul (no consul on PATH)"
		r.Locks[slices.IndexFunc(r.Locks, func(l Lock) bool { return l.System == "etcd" })].Measured = "etcd ran with its defaults."
		return r, nil
	}},
	{"one-scenario", "terminal.txt", func() (Results, []Story) {
		r, stories := madeUpRun(1, 0)
		r.Meta.Partial, r.Table, r.Measures = "the run was limited to the scenario gc-pause", nil, nil
		r.Cells = r.Cells[:2*len(fixtureGuards)]
		for i := range stories {
			stories[i].Events = chaos.History{{Actor: "1", Kind: chaos.Acquired, Token: 1796042077114000}}
		}
		return r, stories
	}},
	{"search", "terminal.txt results.md", runWithCells(
		Cell{World: Sim, Fault: "client-pause", Scheme: fiveMasters, Guard: chaos.GuardWrites, Verdict: chaos.Holds, Expected: chaos.Holds},
	)},
	{"matrix", "matrix.md", runWithCells(
		Cell{World: Sim, Fault: "client-pause", Scheme: fiveMasters, Guard: chaos.NoGuard, Verdict: chaos.Breaks, Expected: chaos.Breaks},
		Cell{World: Sim, Fault: "client-pause", Scheme: fiveMasters, Guard: chaos.GuardReadsWrites, Verdict: chaos.Holds, Expected: chaos.Holds},
		Cell{World: Sim, Fault: "client-pause", Scheme: "setnx", Guard: chaos.NoGuard, Verdict: chaos.Holds, Expected: chaos.Holds},
		Cell{World: Sim, Fault: "master-hang", Scheme: plainLock, Guard: chaos.NoGuard, Verdict: chaos.Holds, Expected: chaos.Breaks},
	)},
	{"unexpected", "terminal.txt tables.md", runWithCells(newCell(chaos.Holds, chaos.Breaks))},
	{"other-resource", "terminal.txt tables.md", runWithCells(
		Cell{World: Live, Fault: "gc-pause/redis", Resource: "redis", Scheme: fiveMasters, Guard: chaos.NoGuard, Verdict: chaos.Breaks, Expected: chaos.Breaks},
		Cell{World: Live, Fault: "a|b", Scheme: fiveMasters, Guard: chaos.NoGuard, Verdict: chaos.Holds, Expected: chaos.Holds},
	)},
	{"unguarded", "terminal.txt results.md tables.md", runWithCells(
		Cell{World: Live, Fault: "gc-pause", Scheme: plainLock, Guard: chaos.GuardReadsWrites, Verdict: chaos.Breaks},
		Cell{World: Live, Fault: "gc-pause", Scheme: plainLock, Guard: chaos.GuardCAS, Verdict: chaos.Holds},
		Cell{World: Live, Fault: "late-extend", Scheme: "blind-del", Guard: chaos.NoGuard, Verdict: chaos.Breaks, Overlaps: 1},
		Cell{World: Live, Fault: "mail-twice", Scheme: "redlock-watchdog", Guard: chaos.GuardCAS, Verdict: chaos.Breaks},
		Cell{World: Live, Fault: "setnx-crash", Scheme: "setnx", Guard: chaos.NoGuard, Verdict: chaos.Breaks, Others: "1 client never got the lock"},
		Cell{World: Sim, Fault: "eviction", Scheme: "redlock-shared", Guard: chaos.GuardReadsWrites, Verdict: chaos.Breaks},
	)},
}

func runWithCells(all ...Cell) func() (Results, []Story) {
	return func() (Results, []Story) { return Results{Cells: all}, nil }
}

func TestReportsMatchTheirGoldenFiles(t *testing.T) {
	texts := map[string]string{}
	for _, e := range examples {
		r, stories := e.run()
		reports := map[string]func(io.Writer) error{
			"terminal.txt": r.Terminal, "odds.txt": r.TerminalOdds, "results.md": r.Markdown, "tables.md": r.Tables, "claims.md": r.Claims,
			"matrix.md":    r.Matrix,
			"timeline.svg": func(w io.Writer) error { return Picture(w, stories) },
			"page.txt": func(w io.Writer) error {
				_, err := io.WriteString(w, visibleText(t, r, stories))
				return err
			},
		}
		for name := range strings.FieldsSeq(e.reports) {
			texts[e.name+"/"+name] = render(t, reports[name])
		}
	}
	golden.Match(t, texts)
}

var (
	endOfLine = regexp.MustCompile(`</(p|h\d|li|tr|dt|dd|summary|caption|nav|figure)>`)
	endOfWord = regexp.MustCompile(`<(/?(td|th|div|text|code|pre)\b|br)[^>]*>`)
	tag       = regexp.MustCompile(`<[^>]*>`)
)

// visibleText returns the text of the page, with a line for each paragraph or row. The tests in a browser check the markup.
func visibleText(t *testing.T, r Results, stories []Story) string {
	var page, text strings.Builder
	must(t, pageTemplate.Execute(&page, newPage(r, stories)))
	_, body, _ := strings.Cut(page.String(), "<body>")
	body, _, _ = strings.Cut(body, "</main>")
	for _, part := range endOfLine.Split(body, -1) {
		part = tag.ReplaceAllString(endOfWord.ReplaceAllString(part, " "), "")
		if line := strings.Join(strings.Fields(html.UnescapeString(part)), " "); line != "" {
			text.WriteString(line + "\n")
		}
	}
	return text.String()
}
