package report

import (
	"html"
	"io"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/check/figures"
	"github.com/quorumlock/quorumlock/chaos/internal/odds"
	"github.com/quorumlock/quorumlock/internal/testing/golden"
)

// An example is a run with golden files. It lists only the reports that show something that no
// other example shows.
type example struct {
	name    string
	reports []string // file names
	run     func() (Results, []Story)
}

var examples = []example{
	{
		name:    "complete",
		reports: []string{"terminal.txt", "odds.txt", "results.md", "tables.md", "page.txt", "timeline.svg", "timeline-fencing.svg"},
		run:     completeRun,
	},
	{name: "answered", reports: []string{"terminal.txt", "results.md"}, run: answeredRun},
	{name: "claims", reports: []string{"claims.md"}, run: claimsRun},
	{name: "comparison", reports: []string{"terminal.txt", "results.md"}, run: annotatedComparisonRun},
	{name: "one-scenario", reports: []string{"terminal.txt"}, run: oneScenarioRun},

	// Only the simulation ran, with one guard, so the reports must say what was not tried.
	{name: "search", reports: []string{"terminal.txt", "results.md"}, run: runWithCells(
		Cell{
			World: Sim, Fault: "client-pause", Scheme: fiveMasters,
			Guard: chaos.GuardWrites, Verdict: chaos.Holds, Expected: chaos.Holds,
		},
	)},

	// The matrix shows the weakest guard that was enough. It omits setnx, which is not one of the main
	// locks, and marks the last cell as unexpected.
	{name: "matrix", reports: []string{"matrix.md"}, run: runWithCells(
		Cell{
			World: Sim, Fault: "client-pause", Scheme: fiveMasters,
			Guard: chaos.NoGuard, Verdict: chaos.Breaks, Expected: chaos.Breaks,
		},
		Cell{
			World: Sim, Fault: "client-pause", Scheme: fiveMasters,
			Guard: chaos.GuardReadsWrites, Verdict: chaos.Holds, Expected: chaos.Holds,
		},
		Cell{
			World: Sim, Fault: "client-pause", Scheme: "setnx",
			Guard: chaos.NoGuard, Verdict: chaos.Holds, Expected: chaos.Holds,
		},
		Cell{
			World: Sim, Fault: "master-hang", Scheme: plainLock,
			Guard: chaos.NoGuard, Verdict: chaos.Holds, Expected: chaos.Breaks,
		},
	)},

	{name: "unexpected", reports: []string{"terminal.txt", "tables.md"}, run: unexpectedBreakRun},

	// A run of gc-pause with its data in Redis must not fill the overview's row for gc-pause. The second
	// scenario's name contains Markdown's column separator.
	{name: "other-resource", reports: []string{"terminal.txt", "tables.md"}, run: runWithCells(
		Cell{
			World: Live, Fault: "gc-pause/redis", Resource: "redis", Scheme: fiveMasters,
			Guard: chaos.NoGuard, Verdict: chaos.Breaks, Expected: chaos.Breaks,
		},
		Cell{
			World: Live, Fault: "a|b", Scheme: fiveMasters,
			Guard: chaos.NoGuard, Verdict: chaos.Holds, Expected: chaos.Holds,
		},
	)},

	// The reports may say that no check helped only if a lock broke despite a strong guard, or in a way
	// that no guard can detect. That is true of the last three cells. In gc-pause another guard helped,
	// and in late-extend none was tried.
	{name: "unguarded", reports: []string{"terminal.txt", "results.md", "tables.md"}, run: runWithCells(
		Cell{
			World: Live, Fault: "gc-pause", Scheme: plainLock,
			Guard: chaos.GuardReadsWrites, Verdict: chaos.Breaks,
		},
		Cell{
			World: Live, Fault: "gc-pause", Scheme: plainLock,
			Guard: chaos.GuardCAS, Verdict: chaos.Holds,
		},
		Cell{
			World: Live, Fault: "late-extend", Scheme: "blind-del",
			Guard: chaos.NoGuard, Verdict: chaos.Breaks, Overlaps: 1,
		},
		Cell{
			World: Live, Fault: "mail-twice", Scheme: "redlock-watchdog",
			Guard: chaos.GuardCAS, Verdict: chaos.Breaks,
		},
		Cell{
			World: Live, Fault: "setnx-crash", Scheme: "setnx", Guard: chaos.NoGuard,
			Verdict: chaos.Breaks, Others: "1 client never got the lock",
		},
		Cell{
			World: Sim, Fault: "eviction", Scheme: "redlock-shared",
			Guard: chaos.GuardReadsWrites, Verdict: chaos.Breaks,
		},
	)},
}

// unexpectedBreakRun returns a run in which a lock broke although it was expected to hold.
func unexpectedBreakRun() (Results, []Story) {
	const expected, actual = chaos.Holds, chaos.Breaks
	return Results{Cells: []Cell{newCell(expected, actual)}}, nil
}

// completeRun returns a run with scenarios, a search and measurements, for two locks.
func completeRun() (Results, []Story) {
	r, stories := madeUpRun(runSize{searchedFaults: 1})
	r.Pauses = []figures.Pauses{{Watched: time.Minute, Longest: 3 * ms}, {Watched: time.Minute, Longest: 250 * ms, Workers: 2}}
	r.Cells = slices.DeleteFunc(r.Cells, func(c Cell) bool { return c.Scheme != plainLock && c.Scheme != fiveMasters })
	return r, stories
}

// claimsRun returns a run with every trial of the claims, and a comparison.
func claimsRun() (Results, []Story) {
	r, others := listedRun(), comparisonRun()
	r.Meta, r.Comparison = others.Meta, &others
	return r, nil
}

// annotatedComparisonRun returns a comparison with notes on a missing system and on a measurement.
func annotatedComparisonRun() (Results, []Story) {
	r := comparisonRun()
	r.Meta.Missing = "consul (no consul on PATH)"
	etcd := slices.IndexFunc(r.Locks, func(l Lock) bool { return l.System == "etcd" })
	r.Locks[etcd].Measured = "etcd ran with its defaults."
	return r, nil
}

// oneScenarioRun returns a run that was limited to gc-pause.
func oneScenarioRun() (Results, []Story) {
	r, stories := smallestRun()
	r.Meta.Partial = "the run was limited to the scenario gc-pause"
	r.Table, r.Measures = nil, nil
	r.Cells = slices.DeleteFunc(r.Cells, func(c Cell) bool { return c.Fault != "gc-pause" })
	const realisticToken = 1796042077114000 // a Unix time in microseconds
	for i := range stories {
		stories[i].Events = chaos.History{{Actor: "1", Kind: chaos.Acquired, Token: realisticToken}}
	}
	return r, stories
}

// runWithCells returns an example's run that has nothing but the given cells.
func runWithCells(all ...Cell) func() (Results, []Story) {
	return func() (Results, []Story) { return Results{Cells: all}, nil }
}

// The files are in testdata/golden. To rewrite them, run go test ./chaos/internal/report -run Golden -update.
func TestReportsMatchTheirGoldenFiles(t *testing.T) {
	texts := map[string]string{}
	for _, e := range examples {
		r, stories := e.run()
		reports := reportWriters(t, r, stories)
		for _, name := range e.reports {
			texts[e.name+"/"+name] = render(t, reports[name])
		}
	}

	texts["odds/commands.txt"] = strings.Join(advisedCommands(t), "\n\n")

	golden.Match(t, texts)
}

// advisedCommands returns the distinct commands that make odds prints for all combinations of
// answers. A test in cmd/redlock runs each of them.
func advisedCommands(t *testing.T) (commands []string) {
	command := regexp.MustCompile(`(?m)^ +redlock (run|lead) (.*\\\n)*.*`) // a backslash continues the line
	for _, preset := range []string{"jobs", "cron", "leader", "records", "hot"} {
		for _, data := range []string{"no", "yes"} {
			for _, goOn := range []string{"", "no", "failover", "yes", "two"} {
				n, err := odds.Parse(map[string]string{"preset": preset, "data": data, "go-on": goOn, "lease": "30s"})
				require.NoError(t, err)
				var text strings.Builder
				require.NoError(t, Results{Table: new(odds.Compute(n))}.TerminalOdds(&text))
				require.Regexp(t, command, text.String())
				commands = append(commands, command.FindString(text.String()))
			}
		}
	}
	slices.Sort(commands)
	return slices.Compact(commands)
}

// reportWriters returns the function that writes each report of a run, by the name of its golden file.
func reportWriters(t *testing.T, r Results, stories []Story) map[string]func(io.Writer) error {
	return map[string]func(io.Writer) error{
		"terminal.txt": r.Terminal,
		"odds.txt":     r.TerminalOdds,
		"results.md":   r.Markdown,
		"tables.md":    r.Tables,
		"claims.md":    r.Claims,
		"matrix.md":    r.Matrix,
		"timeline.svg": func(w io.Writer) error { return Picture(w, stories) },
		"timeline-fencing.svg": func(w io.Writer) error {
			_, err := io.WriteString(w, fencedPicture(t, stories))
			return err
		},
		"page.txt": func(w io.Writer) error {
			_, err := io.WriteString(w, visibleText(t, r, stories))
			return err
		},
	}
}

var (
	endOfLine = regexp.MustCompile(`</(p|h\d|li|tr|dt|dd|summary|caption|nav|figure)>`)
	endOfWord = regexp.MustCompile(`<(/?(td|th|div|text|code|pre)\b|br)[^>]*>`)
	tag       = regexp.MustCompile(`<[^>]*>`)
)

// visibleText returns the text of the page, with a line for each paragraph or row. The tests in a
// browser check the markup.
func visibleText(t *testing.T, r Results, stories []Story) string {
	var text strings.Builder
	for _, part := range endOfLine.Split(bodyOf(renderPage(t, r, stories)), -1) {
		part = tag.ReplaceAllString(endOfWord.ReplaceAllString(part, " "), "")
		if line := strings.Join(strings.Fields(html.UnescapeString(part)), " "); line != "" {
			text.WriteString(line + "\n")
		}
	}
	return text.String()
}
