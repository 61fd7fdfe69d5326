//go:build unix

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorumlock/quorumlock/chaos/check"
	"github.com/quorumlock/quorumlock/chaos/live"
	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/embedded"
	"github.com/quorumlock/quorumlock/chaos/odds"
	"github.com/quorumlock/quorumlock/chaos/report"
)

func runCommand() *cobra.Command {
	var sel selection
	var numbers numberFlags
	cmd := &cobra.Command{
		Use:   "run",
		Short: "Search the simulation for failures, then play the scenarios on real masters",
		Long: `Search the simulation for failures (see chaos search), and then play the scenarios. With --scenario the
command skips the search.

The harness plays each scenario with each of its locks and guards, on new masters and client processes. It
prints a summary, and writes results.json, results-stories.json and report.html to the folder --out. The
results of a limited or interrupted run go to its subfolder partial.

With --lock the command plays the scenarios with your own lock, and with a few of the harness's locks for
comparison. It skips the search, because the simulation cannot run a program. If it finds a mistake of
your lock, the exit status is 1.`,
		Example: `  chaos run
  chaos run --lease 10s --work 500ms --rate 20/min
  chaos run --scenario gc-pause
  chaos run --nodes process --scenario clock-jump --scheme redlock --guard no-guard
  chaos run --lock 'python3 my_lock.py'`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			if sel.jobs < 1 {
				return fmt.Errorf("%d jobs: want at least 1", sel.jobs)
			}
			var err error
			if sel.numbers, err = numbers.parse(); err != nil {
				return err
			}
			if err := checkPauses(sel.pauses); err != nil {
				return err
			}
			sel.in = cmd.InOrStdin()
			return play(cmd.Context(), cmd.OutOrStdout(), sel)
		},
	}
	f := cmd.Flags()
	f.StringVar(&sel.nodes, "nodes", "auto", nodesHelp)
	f.BoolVar(&sel.yes, "yes", false, yesHelp)
	f.StringVar(&sel.scenario, "scenario", "", "play only this scenario (see chaos list)")
	f.StringVar(&sel.scheme, "scheme", "", schemeHelp)
	f.StringVar(&sel.guard, "guard", "", guardHelp)
	f.StringArrayVar(&sel.locks, "lock", nil, "test your own lock: the COMMAND of a program, or NAME=COMMAND (see https://"+module+"/blob/main/docs/harness/running.md)")
	f.StringVar(&sel.peers, "peers", "", "test locks of other libraries and systems: all, or names separated by commas")
	f.StringVar(&sel.peersProgram, "peers-program", "", "the program that has these locks (default peers beside this program, in out, or on PATH)")
	f.StringVar(&sel.resource, "resource", "", "the protected resource: memory, file, redis, postgres, or the URL of a PostgreSQL database (default memory, and for some scenarios all four)")
	f.BoolVar(&sel.verbose, "verbose", false, "print the events of each run; --scenario implies it")
	f.BoolVar(&sel.verbose, "tell", false, "")
	f.MarkDeprecated("tell", "use --verbose")
	f.IntVar(&sel.jobs, "jobs", 5*runtime.NumCPU(), "how many runs to play at the same time")
	f.IntVar(&sel.schedules, "schedules", defaultSchedules, schedulesHelp+"; 0 for no search")
	f.DurationVar(&sel.pauses, "pauses", 0, fmt.Sprintf("how long to measure the pauses of an idle process, and then of one that fills all CPUs (default %v in a complete run)", defaultPauses))
	f.StringVar(&sel.out, "out", "out", "the folder for the results")
	numbers = addNumberFlags(cmd)
	return cmd
}

// The descriptions of flags that several commands have.
const (
	nodesHelp     = "the masters: auto, docker, process (redis-server), embedded (miniredis), or the URLs of 1 to 7 existing masters: redis://...,redis://..."
	yesHelp       = "write to existing masters without asking"
	schemeHelp    = "test only this lock (see chaos list); redlock/7 is redlock on seven masters"
	guardHelp     = "test only this guard: no-guard, writes, reads+writes, cas"
	schedulesHelp = "how many schedules to search for each lock, fault and guard"
)

// play carries out the selected runs.
func play(ctx context.Context, w io.Writer, sel selection) (err error) {
	if sel.external, err = parseLocks(sel.locks); err != nil {
		return err
	}
	var missing []string
	if sel.peers != "" {
		var peers []externalLock
		peers, missing, err = listPeers(ctx, w, sel.peersProgram, sel.peers)
		if err != nil {
			return err
		}
		sel.external = append(peers, sel.external...)
	}
	defer func() {
		for _, l := range sel.external {
			if l.clusters != nil {
				err = errors.Join(err, l.clusters.Close())
			}
		}
	}()
	runs, err := sel.cells()
	if err != nil {
		return err
	}
	if sel.numbers = cmp.Or(sel.numbers, odds.Defaults()); !sel.hasTable() && sel.numbers != odds.Defaults() {
		fmt.Fprintln(w, "NOTE: your numbers are for the table, which this run leaves out. make odds, or chaos odds, prints it.")
	}
	if sel.resource, err = parseResource(sel.resource); err != nil {
		return err
	}
	if err := os.MkdirAll(sel.out, 0o755); err != nil {
		return fmt.Errorf("create the folder for the results: %w", err)
	}
	pool, err := openMasters(ctx, w, sel.nodes, sel.yes, sel.in)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, pool.close()) }()
	if pool.kind == embedded.Kind {
		fmt.Fprintln(w, "WARNING: no real redis-server. The masters are stand-ins in this process. Install redis-server for real results.")
	}
	if sel.given = pool.Given(); sel.given > 0 {
		if runs, err = sel.cells(); err != nil {
			return err
		}
	}
	if err := sel.printLeftOut(w); err != nil {
		return err
	}
	if len(sel.external) > 0 {
		if runs, err = sel.probe(ctx, w, pool.Pool); err != nil {
			return err
		}
	}
	results := report.Results{Meta: meta(), Run: &report.Run{CPU: cpu(), Command: typed(os.Args[1:])}}
	results.Meta.Missing = strings.Join(missing, ", ")
	for _, l := range sel.external {
		results.Locks = append(results.Locks, l.description())
	}
	var stories []report.Story
	results.Meta.Nodes = pool.kind.String()
	if results.Meta.Redis, err = pool.kind.Available(ctx); err != nil {
		return err
	}
	defer func() {
		results.Meta.DurationS = time.Since(results.Meta.Started).Round(time.Millisecond).Seconds()
		results.Meta.Partial = sel.partial()
		if err != nil {
			results.Meta.Partial = "the run was interrupted"
		}
		err = conclude(ctx, w, results, stories, len(runs), sel.out, err)
	}()
	sentinels := startSentinelTimes(ctx, pool.Pool, sel.sentinelSettings())
	defer sentinels.stop()
	if sel.searches() {
		h := searchFlags{scheme: sel.scheme, guard: sel.guard, schedules: sel.schedules, shard: "0/1", brief: sel.scheme == ""}
		cells, err := h.cells()
		if err != nil {
			return err
		}
		ready := live.StartEarly(ctx, pool.Pool, runs)
		defer ready()
		found, err := h.search(ctx, w, cells)
		results.Cells, stories = found.Cells, h.stories
		if err = errors.Join(err, ready()); err != nil {
			return err
		}
	}
	where := sel.resource
	if len(sel.external) > 0 && where == "" {
		where = inMemory
	}
	var places openStores
	defer func() { err = errors.Join(err, places.close()) }()
	if err := places.open(ctx, w, where, pool.Pool, runs); err != nil {
		return err
	}
	runs = places.place(where, runs)
	if sel.scenario != "" {
		slices.SortStableFunc(runs, func(a, b live.Run) int { return readingOrder(a) - readingOrder(b) })
	}
	playRuns := sel.playAll
	if len(sel.external) > 0 {
		playRuns = sel.playBasicsFirst
	}
	played, runStories, err := playRuns(ctx, w, pool.Pool, runs)
	results.Cells, stories = append(results.Cells, played...), append(stories, runStories...)
	if err == nil {
		sentinels.wait() // the next measurements need an idle machine
		err = sel.measureClaims(ctx, w, pool.Pool, &results)
	}
	if err != nil || sel.limit() != "" || sel.hasMistake(results) {
		return err
	}
	err = sel.addFigures(ctx, w, pool.Pool, &results)
	sentinels.addTo(w, results.Measures)
	return err
}

// addFigures adds what only a run of all scenarios has: the rates of breaks, the table, and the costs of the locks.
func (sel selection) addFigures(ctx context.Context, w io.Writer, pool *masters.Pool, results *report.Results) (err error) {
	if err := sel.useDefaults(); err != nil {
		return err
	}
	results.BreakRates = breakRates()
	if sel.hasTable() {
		if results.Table, err = computeTable(ctx, w, sel.numbers); err != nil {
			return err
		}
	}
	locks, err := sel.schemes()
	if err != nil {
		return err
	}
	var runs []live.Run
	for _, scheme := range measured(locks) {
		runs = append(runs, sel.runOf(pool, scheme))
	}
	results.Measures, err = measure(ctx, w, runs, sel.parallelRuns(pool))
	return err
}

// conclude prints the matrix, saves the results, and returns the exit status.
func conclude(ctx context.Context, w io.Writer, results report.Results, stories []report.Story, planned int, folder string, err error) error {
	live := results.In(report.Live)
	switch {
	case results.Meta.Partial != "":
		folder = filepath.Join(folder, partialFolder)
	case len(results.Locks) > 0:
		folder = filepath.Join(folder, comparisonFolder)
	}
	if len(results.Cells) > 0 {
		err = errors.Join(err, addComparison(&results, folder))
		fmt.Fprintln(w)
		err = errors.Join(err, results.Terminal(w))
		err = errors.Join(err, os.MkdirAll(folder, 0o755), saveAll(ctx, folder, results, stories))
	}
	if err != nil {
		fmt.Fprintf(w, "\nthe harness stopped after %d of %d runs\n", len(live.Cells), planned)
		return err
	}
	did := check.Summarize(check.Count{N: len(live.Cells), One: "combination played", Many: "combinations played"},
		check.Count{N: len(results.Simulated().Cells), One: "combination searched", Many: "combinations searched"})
	fmt.Fprintf(w, "\n%s in %.0f s.\nResults: %s. Report: %s\n", strings.Join(did, ", "),
		results.Meta.DurationS, filepath.Join(folder, resultsFile), filepath.Join(folder, pageFile))
	return exitWith(w, results)
}

// commit returns the installed version of this program, the commit of the checkout, or "unknown".
func commit() string {
	if _, inCheckout := checkout(); version() != "" || !inCheckout {
		return cmp.Or(version(), "unknown")
	}
	hash, err := exec.Command("git", "rev-parse", "--short=12", "HEAD").Output()
	if err != nil {
		return "unknown"
	}
	name := strings.TrimSpace(string(hash))
	if changes, err := exec.Command("git", "status", "--porcelain").Output(); err != nil || len(changes) > 0 {
		name += "+changes"
	}
	return name
}
