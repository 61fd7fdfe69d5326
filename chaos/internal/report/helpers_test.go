package report

import (
	"fmt"
	"html"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/check/figures"
	"github.com/quorumlock/quorumlock/chaos/internal/odds"
)

// This file builds made-up results for the reports to render. A run consists of cells. Each Cell is the
// result for one lock (Scheme), one scenario or simulated fault (Fault), and one check at the resource
// (Guard). A Story is the history of events behind a cell. The figures are arbitrary, but many of them
// appear in the golden files.

const ms = time.Millisecond

// unfencedPause returns a history of the scenario gc-pause, in which client 1's stale write loses
// an update.
func unfencedPause() chaos.History {
	return chaos.History{
		{At: 2 * ms, Actor: "1", Kind: chaos.Asked},
		{At: 4 * ms, Actor: "1", Kind: chaos.Acquired, Token: 33, Until: 398 * ms},
		{At: 5 * ms, Actor: "1", Kind: chaos.Read, Token: 33},
		{
			At: 6 * ms, Actor: "1", Kind: chaos.Began, Fault: "pause",
			Text: "is stopped (SIGSTOP): /proc says that it is in state T",
		},
		{At: 402 * ms, Kind: chaos.Said, Text: "the lease of 1 is over"},
		{At: 403 * ms, Actor: "2", Kind: chaos.Asked},
		{At: 407 * ms, Actor: "2", Kind: chaos.Acquired, Token: 34, Until: 801 * ms},
		{At: 408 * ms, Actor: "2", Kind: chaos.Read, Token: 34},
		{At: 409 * ms, Actor: "2", Kind: chaos.Wrote, Token: 34, Value: 1},
		{At: 410 * ms, Actor: "1", Kind: chaos.Ended, Fault: "pause", Text: "goes on (SIGCONT)"},
		{At: 412 * ms, Actor: "1", Kind: chaos.Wrote, Token: 33, Value: 1, Lost: true, Stale: true},
		{At: 414 * ms, Actor: "2", Kind: chaos.Left},
		{At: 415 * ms, Actor: "1", Kind: chaos.Left},
	}
}

// fencedPause is like unfencedPause, but the resource refuses the stale write.
func fencedPause() chaos.History {
	h := unfencedPause()
	staleWrite := slices.IndexFunc(h, func(e chaos.Event) bool { return e.Stale })
	h[staleWrite] = chaos.Event{
		At: 412 * ms, Actor: "1", Kind: chaos.Refused, Op: chaos.Wrote,
		Token: 33, Value: 1, Text: "stale fencing token: 33 is smaller than 34",
	}
	return h
}

// clockJump returns a history in which the faults of two clients and a master are never healed.
func clockJump() chaos.History {
	return chaos.History{
		{
			At: 1 * ms, Actor: "1", Kind: chaos.Began, Fault: "partition",
			Text: "is cut off from D, E: 2 connections are dead",
		},
		{
			At: 1 * ms, Actor: "2", Kind: chaos.Began, Fault: "partition",
			Text: "is cut off from A, B: 2 connections are dead",
		},
		{At: 3 * ms, Actor: "1", Kind: chaos.Asked},
		{At: 9 * ms, Actor: "1", Kind: chaos.Acquired, Token: 7, Until: 4005 * ms},
		{At: 10 * ms, Actor: "1", Kind: chaos.Read, Token: 7},
		{
			At: 12 * ms, Actor: "C", Kind: chaos.Began, Fault: "clock",
			Text: "its clock is stepped by +5s: TIME was 1796042077.114, and is 1796042082.115",
		},
		{At: 13 * ms, Actor: "2", Kind: chaos.Asked},
		{At: 21 * ms, Actor: "2", Kind: chaos.Acquired, Token: 8, Until: 4011 * ms},
		{At: 22 * ms, Actor: "2", Kind: chaos.Read, Token: 8},
		{At: 23 * ms, Actor: "2", Kind: chaos.Wrote, Token: 8, Value: 1},
		{
			At: 24 * ms, Actor: "1", Kind: chaos.Refused, Op: chaos.Wrote,
			Token: 7, Value: 1, Text: "stale fencing token: 7 is smaller than 8",
		},
		{At: 25 * ms, Actor: "3", Kind: chaos.Asked},
		{At: 31 * ms, Actor: "3", Kind: chaos.Denied, Text: "held by another client"},
	}
}

// longHistory returns more events than a timeline shows, with one lost update in the middle.
func longHistory() chaos.History {
	h := chaos.History{
		{At: 1 * ms, Actor: "4", Kind: chaos.Began, Fault: "pause", Text: "is stopped for 913ms, before its read"},
	}
	const writes, lostWrite = 200, 120
	for i := range writes {
		// Three clients take turns, one every 4 ms.
		at := time.Duration(2+4*i) * ms
		client := fmt.Sprint(1 + i%3)
		h = append(h,
			chaos.Event{At: at, Actor: client, Kind: chaos.Acquired, Token: 1},
			chaos.Event{At: at + ms, Actor: client, Kind: chaos.Wrote, Value: writes - i, Lost: i == lostWrite},
			chaos.Event{At: at + 2*ms, Actor: client, Kind: chaos.Left})
	}
	return h
}

var (
	fixtureSchemes = []string{
		"no-lock", "local-mutex", "setnx", "setnx-expire", "blind-del", "get-then-del", "single",
		"single-watchdog", "redlock-naive", "redlock", "redlock-watchdog", "redlock-one",
	}
	// fixtureGuards is ordered from weakest to strongest.
	fixtureGuards = []chaos.Guard{chaos.NoGuard, chaos.GuardWrites, chaos.GuardReadsWrites, "cas"}
)

// fixtureTable returns the odds for the default settings.
func fixtureTable() *odds.Table { return new(odds.Compute(odds.Defaults())) }

// A runSize says what a made-up run has in addition to its four basic scenarios.
type runSize struct {
	extraScenarios int
	searchedFaults int
}

// smallestRun returns a made-up run with four scenarios and no search.
func smallestRun() (Results, []Story) { return madeUpRun(runSize{}) }

// largestRun returns a made-up run of the largest realistic size.
func largestRun() (Results, []Story) {
	return madeUpRun(runSize{extraScenarios: 29, searchedFaults: 20})
}

// madeUpRun returns a run with measurements, scenarios on real servers, and optionally a search.
func madeUpRun(size runSize) (Results, []Story) {
	allGranted, noneGranted := figures.Availability{Granted: 20, Tried: 20}, figures.Availability{Tried: 20}
	r := Results{
		Meta: Meta{
			Commit: "0123456789ab", Go: "go1.26.8", Redis: "redis-server 7.0.15", Nodes: "process",
			CPUs: 2, Started: time.Date(2026, 12, 1, 8, 0, 0, 0, time.UTC), DurationS: 183,
		},
		Table: fixtureTable(),
		Run:   &Run{CPU: "Example CPU @ 2.10GHz", Command: "chaos run --nodes process"},
		Measures: []figures.Measures{
			{
				Scheme:       "single",
				AcquireP50MS: .11,
				AcquireP99MS: .42,
				AcquireN:     200,
				Down:         []figures.Availability{allGranted, noneGranted},
				FailoverMS:   812,
				Latency: []figures.Latency{
					{RoundTripMS: 0, AcquireMS: figures.Sample{Median: .11, Noise: .01}},
					{RoundTripMS: 10, AcquireMS: figures.Sample{Median: 10.12, Noise: .1}},
				},
				PairsPerS: figures.Sample{Median: 5000, Noise: 500},
			},
			{
				Scheme:       "redlock",
				AcquireP50MS: .34,
				AcquireP99MS: 1.2,
				AcquireN:     200,
				Down:         []figures.Availability{allGranted, allGranted, allGranted, noneGranted},
			},
		},
	}
	liveCells, liveStories := madeUpScenarios(size.extraScenarios)
	simCells, simStories := madeUpSearch(size.searchedFaults)
	r.Cells = slices.Concat(liveCells, simCells)
	return r, slices.Concat(liveStories, simStories)
}

// madeUpScenarios returns cells of runs on real servers, each with a story. For variety, the
// scenarios cycle through two to five locks, and through the guard that they need.
func madeUpScenarios(extra int) (cells []Cell, stories []Story) {
	scenarios := []string{"gc-pause", "gc-pause-before-write-of-2", "clock-jump", "oversell"}
	for range extra {
		scenarios = append(scenarios, fmt.Sprintf("scenario-number-%d", len(scenarios)+1))
	}
	schemes := []string{"single", "redlock", "redlock-naive", "setnx", "no-lock"}

	for i, scenario := range scenarios {
		// A guard's strength is its index in fixtureGuards.
		neededStrength := 1 + i%3
		lockCount := 2 + i%4
		for _, scheme := range schemes[:lockCount] {
			for strength, guard := range fixtureGuards {
				protected := strength >= neededStrength
				c := madeUpLiveCell(scenario, scheme, guard, protected)
				cells = append(cells, c)
				stories = append(stories, Story{
					Key:    c.Key(),
					Source: `Kleppmann, "Protecting a resource with a lock"`,
					About:  "1 is stopped between its last check and its write, for longer than its lease",
					Events: madeUpHistory(scenario, protected),
				})
			}
		}
	}
	return cells, stories
}

// madeUpLiveCell returns a cell that holds if its guard protected the data, and breaks otherwise.
func madeUpLiveCell(scenario, scheme string, guard chaos.Guard, protected bool) Cell {
	c := Cell{
		World: Live, Scheme: scheme, Fault: scenario, Guard: guard,
		Workload: "counter", Runs: 1, Reached: 1, Available: 1, Overlaps: 1,
	}
	c.Replay = fmt.Sprintf("make chaos NODES=process SCENARIO=%s SCHEME=%s GUARD=%s", scenario, scheme, guard)
	if protected {
		c.Verdict, c.Refusals = chaos.Holds, 1
	} else {
		c.Verdict, c.Corruptions = chaos.Breaks, 1
	}
	c.Expected = c.Verdict
	// A large run also has one inconclusive cell.
	if scenario == "scenario-number-8" && scheme == "redlock" && guard == chaos.GuardWrites {
		c.Verdict, c.Reached = chaos.Inconclusive, 0
	}
	return c
}

// madeUpHistory returns the history for a scenario of madeUpScenarios.
func madeUpHistory(scenario string, protected bool) chaos.History {
	switch scenario {
	case "clock-jump":
		return clockJump()
	case "oversell":
		return longHistory()
	}
	if protected {
		return fencedPause()
	}
	return unfencedPause()
}

// madeUpSearch returns cells of a search, and a story for each one that breaks. The guard that a
// lock needs varies with the lock and the fault.
func madeUpSearch(faultCount int) (cells []Cell, stories []Story) {
	const replayBreak = "make replay PLAN='%s client-pause no-guard counter 2x1 4 1@7:pause,913ms'"
	for i := range faultCount {
		fault := fmt.Sprintf("kind-of-fault-%d", i+1)
		for j, scheme := range fixtureSchemes {
			neededStrength := (i + j) % len(fixtureGuards)
			for strength, guard := range fixtureGuards {
				c := Cell{
					World: Sim, Scheme: scheme, Fault: fault, Guard: guard, Workload: "any",
					Runs: 1500, Reached: 1400, Available: 1500,
					Expected: chaos.Holds, Verdict: chaos.Holds, Replay: "make search SCHEME=" + scheme,
				}
				if strength < neededStrength {
					c.Expected, c.Verdict = chaos.Breaks, chaos.Breaks
					c.Faults, c.Corruptions = 1, 1
					c.Replay = fmt.Sprintf(replayBreak, scheme)
					stories = append(stories, Story{
						Key:    c.Key(),
						About:  "a client, or two, stop for longer than the lease",
						Events: unfencedPause(),
					})
				}
				cells = append(cells, c)
			}
		}
	}
	return cells, stories
}

// oldHolderFirst is the scenario in which a check of writes alone loses an update.
const oldHolderFirst = "gc-pause-before-write-of-2"

// comparisonRun returns a made-up run that compares our locks with those of other libraries and
// systems.
func comparisonRun() Results {
	r, _ := smallestRun()
	r.Cells, r.Table = nil, nil
	r.Locks = []Lock{
		{Name: "redsync", Like: []string{fiveMasters}, System: "redis", Servers: 5},
		{Name: "redislock", Like: []string{"single"}, System: "redis", Servers: 1},
		{Name: "rueidislock", Like: []string{"single"}, System: "redis", Servers: 1},
		{Name: "redisson", Like: []string{"single"}, System: "redis", Servers: 1},
		{Name: "etcd", Like: []string{fiveMasters}, System: "etcd", Version: "etcd 3.7.4", Servers: 3},
		{Name: "zookeeper", Like: []string{fiveMasters}, System: "zookeeper", Servers: 3},
		{Name: "postgres-row", Like: []string{"single"}, System: "postgres", Version: "PostgreSQL 15.18", Servers: 1},
		{Name: "postgres-advisory", Like: []string{"single"}, System: "postgres", Version: "PostgreSQL 15.18", Servers: 1},
	}

	schemes := []string{noLock, "single", oneMaster, fiveMasters}
	for _, l := range r.Locks {
		schemes = append(schemes, l.Name)
		r.Measures = append(r.Measures, madeUpMeasures(l))
	}
	r.Cells = comparisonCells(schemes)
	return r
}

// madeUpMeasures returns measurements of a lock that is available while most of its servers are up.
func madeUpMeasures(l Lock) figures.Measures {
	acquire := map[string]float64{"etcd": 2.3, "zookeeper": 3.5, "postgres-row": .5}
	failover := map[string]float64{"etcd": 1204, "zookeeper": 1390, "redsync": 60}
	m := figures.Measures{
		Scheme:       l.Name,
		AcquireP50MS: acquire[l.Name],
		FailoverMS:   failover[l.Name],
		Latency: []figures.Latency{
			{RoundTripMS: 0, AcquireMS: figures.Sample{Median: acquire[l.Name], Noise: .1}},
			{RoundTripMS: 10, AcquireMS: figures.Sample{Median: acquire[l.Name] + 20, Noise: .2}},
		},
	}
	for down := range l.Servers + 1 {
		availability := figures.Availability{Granted: 5, Tried: 5}
		if majorityIsDown := 2*down > l.Servers; majorityIsDown {
			availability.Granted = 0
		}
		m.Down = append(m.Down, availability)
	}
	return m
}

// cannotRun takes the place of a guard if a lock cannot run a scenario.
const cannotRun chaos.Guard = "impossible"

// A comparisonRow is the made-up result of one scenario.
type comparisonRow struct {
	fault string
	needs locksByGuard
	why   string // why the scenario is impossible for some locks
}

// locksByGuard lists each lock under the weakest guard with which it holds. A lock that is not
// listed did not run.
type locksByGuard map[chaos.Guard][]string

func (l locksByGuard) guardOf(lock string) (guard chaos.Guard, ran bool) {
	for guard, locks := range l {
		if slices.Contains(locks, lock) {
			return guard, true
		}
	}
	return "", false
}

// comparisonRows returns the results of comparisonRun.
func comparisonRows() []comparisonRow {
	ours := []string{plainLock, oneMaster, fiveMasters}
	redisLibraries := []string{"redsync", "redislock", "rueidislock", "redisson"}
	withTokens := slices.Concat(ours, []string{"etcd", "zookeeper", "postgres-row"})
	withoutLease := []string{"postgres-advisory"}
	afterExpiry := func(fencing chaos.Guard) locksByGuard {
		return locksByGuard{fencing: withTokens, chaos.GuardCAS: redisLibraries, cannotRun: withoutLease}
	}

	return []comparisonRow{
		{fault: "gc-pause", needs: afterExpiry(chaos.GuardWrites), why: "the lock has no lease"},
		{fault: "delayed-write", needs: afterExpiry(chaos.GuardWrites), why: "the lock has no lease"},
		{fault: oldHolderFirst, needs: afterExpiry(chaos.GuardReadsWrites), why: "the lock has no lease"},
		{fault: "clock-jump", needs: locksByGuard{
			chaos.NoGuard:          {"rueidislock", "redisson"},
			chaos.GuardReadsWrites: ours,
			chaos.GuardCAS:         {"redsync", "redislock"},
		}},
		{fault: "eviction", needs: locksByGuard{
			chaos.GuardReadsWrites: ours,
			chaos.GuardCAS:         redisLibraries,
		}},
		{fault: "oversell", needs: locksByGuard{
			chaos.NoGuard:     withoutLease,
			chaos.GuardWrites: withTokens,
			chaos.GuardCAS:    append([]string{noLock}, redisLibraries...),
		}},
		{fault: "server-clock-jump", why: "a Go program has no clock that can jump", needs: locksByGuard{
			chaos.NoGuard:     {"zookeeper", "postgres-advisory"},
			chaos.GuardWrites: append([]string{"postgres-row"}, ours...),
			chaos.GuardCAS:    redisLibraries,
			cannotRun:         {"etcd"},
		}},
		{fault: "minority-down", why: "a single server has no minority", needs: locksByGuard{
			chaos.NoGuard:  {fiveMasters, "etcd", "zookeeper"},
			chaos.GuardCAS: {"redsync"},
			cannotRun: {
				plainLock, oneMaster, "redislock", "rueidislock", "redisson", "postgres-row", "postgres-advisory",
			},
		}},
		{fault: "majority-down", needs: locksByGuard{
			chaos.NoGuard: slices.Concat(withTokens, redisLibraries, withoutLease),
		}},
	}
}

// comparisonCells expands comparisonRows into a cell for each lock and guard.
func comparisonCells(schemes []string) (cells []Cell) {
	withoutTokens := []string{"redsync", "redislock", "rueidislock", "redisson", "postgres-advisory"}

	for _, row := range comparisonRows() {
		for _, scheme := range schemes {
			needed, ran := row.needs.guardOf(scheme)
			for strength, guard := range fixtureGuards {
				lacksTokens := guard.UsesTokens() && slices.Contains(withoutTokens, scheme)
				if !ran || lacksTokens {
					continue
				}
				c := Cell{
					World: Live, Scheme: scheme, Fault: row.fault, Guard: guard,
					Workload: "counter", Runs: 1, Verdict: chaos.Breaks, Overlaps: 1,
				}
				if needed == cannotRun {
					c.Verdict, c.Expected, c.Why = chaos.Inconclusive, chaos.Inconclusive, row.why
				} else if strength >= slices.Index(fixtureGuards, needed) {
					c.Verdict = chaos.Holds
				}
				cells = append(cells, c)
			}
		}
	}
	return cells
}

// savePage saves a run's HTML report in a temporary file.
func savePage(t *testing.T, r Results, stories []Story) (path string) {
	t.Helper()
	path = filepath.Join(t.TempDir(), "report.html")
	require.NoError(t, SaveHTML(path, r, stories, nil))
	return path
}

// savedHTML returns the contents of a run's saved HTML report, without stories.
func savedHTML(t *testing.T, r Results) string {
	t.Helper()
	page, err := os.ReadFile(savePage(t, r, nil))
	require.NoError(t, err)
	return string(page)
}

// renderPage returns the output of the page template.
func renderPage(t *testing.T, r Results, stories []Story) string {
	t.Helper()
	return render(t, func(w io.Writer) error { return pageTemplate.Execute(w, newPage(r, stories)) })
}

// bodyOf returns a page's HTML without its head, styles and scripts.
func bodyOf(page string) string {
	_, body, _ := strings.Cut(page, "<body>")
	body, _, _ = strings.Cut(body, "</main>")
	return body
}

// pageBody returns the body of a run's page, with its HTML entities decoded.
func pageBody(t *testing.T, r Results, stories []Story) string {
	t.Helper()
	return html.UnescapeString(bodyOf(renderPage(t, r, stories)))
}

// render returns the text that a report writes.
func render(t *testing.T, report func(io.Writer) error) string {
	t.Helper()
	var text strings.Builder
	require.NoError(t, report(&text))
	return text.String()
}

// assertContainsAll checks that text contains each of the parts.
func assertContainsAll(t *testing.T, text string, parts ...string) {
	t.Helper()
	for _, part := range parts {
		assert.Contains(t, text, part)
	}
}

// assertContainsIff checks that text contains part if want is true, and lacks it otherwise.
func assertContainsIff(t *testing.T, want bool, text, part string, msgAndArgs ...any) {
	t.Helper()
	if want {
		assert.Contains(t, text, part, msgAndArgs...)
	} else {
		assert.NotContains(t, text, part, msgAndArgs...)
	}
}

// assertMaxWidth checks that no line of text has more than the given number of characters.
func assertMaxWidth(t *testing.T, text string, width int) {
	t.Helper()
	for line := range strings.SplitSeq(text, "\n") {
		assert.LessOrEqual(t, utf8.RuneCountInString(line), width, "width of the line %q", line)
	}
}
