//go:build long && unix

package stored

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const (
	replayPause  = " --scheme redlock --fault client-pause --guard no-guard"
	replayFenced = " --scheme redlock-one --guard reads+writes"
)

var resultChecks = map[string]func(r results){
	// The first names include none for no-lock, no-fault and no-guard, and all for reads+writes.
	"dda718a2-first-names": func(r results) {
		r.assertPageShows("results.json", "gc-pause", "REFUSED: stale fencing token")
		r.assertPrints("report results.json --tables", "Resources: redis", "| redlock | holds (1 overlap, 1 refused) |")
		r.assertPrints("report search.json", "| client-pause | reads+writes |", "106 random schedules")
		r.assertPrints("replay --from search.json"+replayPause, "is paused for 409ms")
		r.assertPrints("replay --from none.json --scheme no-lock --fault no-fault --guard reads+writes", "=> breaks")
	},
	"078bbb8b-plans": func(r results) {
		r.assertPrints("report search.json", "| client-pause | reads+writes |", "434 random schedules")
		r.assertPrints("replay --from search.json"+replayPause, "is paused for 595ms", "=> breaks")
	},
	"c8a02aef-pauses-and-disk": func(r results) {
		r.assertPageShows("results.json", "gc-pause", "REFUSED: stale fencing token")
		r.assertPrints("report results.json --tables", "| majority-semaphore | breaks (2 overlaps) |")
		r.assertPrints("report results.json --claims", "at least twice as fast as a lock on disk in 1 of 1")
	},
	"3e52bc05-counted-odds": func(r results) {
		r.assertPrints("report results.json --tables", "The lease is 30 s", "| a master's clock jumps | 1.4 |")
	},
	"4f8d7e87-computed-odds": func(r results) {
		r.assertPrints("report results.json --tables", "The lease is 30 s", "| a master's clock jumps | 1.4 |",
			"| setnx | breaks (1 client never got the lock) |")
		r.assertPageShows("slots.json", "late-writer", "REFUSED: stale fencing token")
	},
	"334e0cae-shards": func(r results) {
		r.assertPrints("merge search.json --out merged.json")
		assert.Contains(r, readFile(r.T, filepath.Join(r.dir, "merged.json")), `"schedules": 700`)
		r.assertPrints("report merged.json", "| client-pause | breaks alone |", "28 random schedules")
		r.assertPrints("replay --from merged.json"+replayPause, "is paused for 543ms", "=> breaks")
	},
	"f97b8a74-named-faults": func(r results) {
		r.assertPageShows("results.json", "clock jumps by 8s", "LOST UPDATE")
		r.assertPageShows("late-grant.json", "pause-in-acquire", "4 of 5 masters granted")
	},
	// These clients sent no holders, so the break must replay with bare tokens.
	"d6d566e3-repeated-token": func(r results) {
		r.assertPageShows("results.json", "accepted: same token", "LOST UPDATE")
		r.assertPrints("report search.json", "| lost-memory-and-clock | breaks |")
		r.assertPrints("replay --from search.json --fault lost-memory-and-clock"+replayFenced, "LOST UPDATE")
	},
	"42a67647-holders": func(r results) {
		r.assertPageShows("results.json", "refused: another holder has used token")
		r.assertPrints("replay --from search.json --fault bare-token"+replayFenced, "LOST UPDATE")
	},
}

// planChecks has, for each line of a fixture, a part of what its replay prints. They name the plan's
// lock and faults, but not its verdict, which may change with the client.
var planChecks = map[string][]string{
	"dda718a2-first-names.txt": {
		"lock no-lock, fault no-fault, guard reads+writes, workload stock",
		"is paused for 409ms",
	},
	"078bbb8b-plans.txt": {
		"is paused for 595ms",
		"lock redlock, fault client-pause, guard writes, workload stock",
		"lock redlock-shared, fault client-pause, no guard, workload counter",
		"lock setnx, fault client-crash, guard cas, workload stock",
		"lock redlock-slots, fault lost-memory-and-clock, no guard, workload stock",
	},
	// The masters show no sign of these losses, so the delay after a loss must not hide the breaks.
	"d6d566e3-data-loss.txt":     {"LOST UPDATE", "LOST UPDATE"},
	"7710b45c-reported-loss.txt": {"restarts empty, without an append-only file", "evicts every key"},
	"64eaa43a-callers.txt":       {"1d acquires the lock"},
	"42a67647-bare.txt":          {"lock redlock-one, fault bare-token, guard reads+writes, workload counter"},
}

func TestHarnessOpensStoredResultsAndPlans(t *testing.T) {
	command := buildCheckout(t, "./cmd/chaos") + "/chaos"
	t.Setenv("QUORUMLOCK_PLAYGROUND", "0") // compiling it would take a minute

	t.Run("results", func(t *testing.T) {
		onEachFixture(t, "results", resultChecks, func(t *testing.T, path string, check func(results)) {
			dir := t.TempDir()
			require.NoError(t, os.CopyFS(dir, os.DirFS(path)))
			check(results{T: t, command: command, dir: dir})
		})
	})

	t.Run("plans", func(t *testing.T) {
		onEachFixture(t, "plans", planChecks, func(t *testing.T, path string, want []string) {
			plans := strings.Split(strings.TrimSpace(readFile(t, path)), "\n")
			require.Len(t, plans, len(want))
			for i, plan := range plans {
				assert.Contains(t, mustRun(t, t.TempDir(), command, "replay", plan), want[i], plan)
			}
		})
	})
}

// results is a test together with a copy of one fixture's files.
type results struct {
	*testing.T
	command, dir string
}

// assertPrints runs the chaos command with the words of args, and checks its output.
func (r results) assertPrints(args string, want ...string) {
	r.Helper()
	out := mustRun(r, r.dir, append([]string{r.command}, strings.Fields(args)...)...)
	for _, text := range want {
		assert.Contains(r, out, text, "chaos %s", args)
	}
}

// assertPageShows checks the HTML report of a file, which includes its stories.
func (r results) assertPageShows(file string, want ...string) {
	r.Helper()
	mustRun(r, r.dir, r.command, "report", file, "--html", "report.html")
	page := readFile(r.T, filepath.Join(r.dir, "report.html"))
	for _, text := range want {
		assert.Positive(r, strings.Count(page, text), "the report of %s must show %q", file, text)
	}
}
