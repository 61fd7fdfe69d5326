//go:build unix

package cli

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"runtime"
	"time"

	"github.com/spf13/cobra"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/report"
	"github.com/quorumlock/quorumlock/chaos/internal/shard"
	"github.com/quorumlock/quorumlock/chaos/internal/sim"
	"github.com/quorumlock/quorumlock/chaos/internal/suite"
	"github.com/quorumlock/quorumlock/internal/spelling"
)

func searchCommand() *cobra.Command {
	var search suite.Search
	var out string
	cmd := &cobra.Command{
		Use:   "search",
		Short: "Search for failures in a deterministic simulation",
		Long: `Search for failures in a deterministic simulation. The command tests each lock with each kind of fault and
each guard in virtual time. It tries random schedules until the lock breaks, shrinks the failing
schedule, and prints a command that replays it. For this project's locks, it also looks for excessive waits.`,
		Example: `  chaos search
  chaos search --scheme redlock --fault client-pause --guard no-guard
  chaos search --schedules 1000000 --shard 0/4 --out shard0.json    # likewise 1/4 to 3/4, then: chaos merge`,
		Args: cobra.NoArgs,
		RunE: func(cmd *cobra.Command, _ []string) error {
			cells, err := search.Cells()
			if err != nil {
				return err
			}
			if len(cells) == 0 {
				fmt.Fprintln(cmd.OutOrStdout(), "The search omits this combination of lock, fault and guard.")
			}
			return runSearch(cmd.Context(), cmd.OutOrStdout(), search, cells, out)
		},
	}
	f := cmd.Flags()
	f.StringVar(&search.Scheme, "scheme", "", schemeHelp)
	f.StringVar(&search.Fault, "fault", "", "test only this kind of fault (see chaos list)")
	f.StringVar(&search.Guard, "guard", "", guardHelp)
	f.StringVar(&search.Workload, "workload", "",
		"use only this workload: counter, stock, append (default a random one for each schedule)")
	f.IntVar(&search.Schedules, "schedules", defaultSchedules, schedulesHelp)
	f.DurationVar(&search.Time, "time", 0, "stop after this long; 0 for no limit")
	f.Uint64Var(&search.Seed, "seed", 0, "the seed of the first schedule")
	f.StringVar(&search.Shard, "shard", "0/1", "i/n: search the i-th of n parts of the schedules")
	f.StringVar(&out, "out", filepath.Join("out", "search.json"), "write the results to this file")
	return cmd
}

// defaultSchedules is chosen so that a search takes less than a minute on two cores.
const defaultSchedules = 700

// meta returns the metadata for a run that starts now.
func meta() report.Meta {
	return report.Meta{
		Commit:  commit(),
		Go:      runtime.Version(),
		CPUs:    cpus(),
		Started: time.Now().UTC().Truncate(time.Millisecond),
	}
}

// runSearch searches cells and saves the results to path. It saves them even if it stops before the
// first cell, so that a merge cannot mistake an earlier search's file for this one's.
func runSearch(ctx context.Context, w io.Writer, search suite.Search, cells []sim.Cell, path string) error {
	budget, err := search.Budget()
	if err != nil {
		return err // fail before writing anything
	}
	record := suite.Record{Meta: meta()}
	searchErr := search.Run(ctx, w, cells, &record)
	reachedTimeLimit := errors.Is(searchErr, context.DeadlineExceeded) && ctx.Err() == nil
	record.Meta.DurationS = time.Since(record.Meta.Started).Seconds()
	storiesErr := report.SaveStories(storiesPath(path), record.Stories)
	record.Shards = []shard.Shard{{
		Scheme:    sharedName(cells, func(c sim.Cell) string { return c.Scheme.Name }),
		Fault:     sharedName(cells, func(c sim.Cell) string { return c.Fault.Name }),
		Guard:     sharedName(cells, func(c sim.Cell) string { return string(c.Guard) }),
		Workload:  spelling.Fold(search.Workload),
		Seed:      budget.Seed,
		Index:     budget.Shard,
		Count:     budget.Shards,
		Schedules: budget.Schedules,
		Planned:   len(cells),
		Searched:  len(record.Cells),
		Failed:    storiesErr != nil || (searchErr != nil && !reachedTimeLimit),
	}}
	if err := printAndSave(w, record.Results, path); err != nil {
		return err
	}
	if err := errors.Join(searchErr, storiesErr); err != nil {
		fmt.Fprintf(w, "\nthe search stopped after %d of %d combinations\n", len(record.Cells), len(cells))
		return err
	}
	fmt.Fprintf(w, "\nsearched for %.0f s. Results: %s. Histories of the failing runs: %s\n",
		record.Meta.DurationS, path, storiesPath(path))
	return concludeSearch(w, record.Results)
}

// sharedName returns the name that all cells have in common, or "" if they differ. Unlike the value
// of a flag, that name is never an alias.
func sharedName(cells []sim.Cell, name func(sim.Cell) string) string {
	shared := ""
	for i, c := range cells {
		if i > 0 && name(c) != shared {
			return ""
		}
		shared = name(c)
	}
	return shared
}

// printAndSave prints the matrix, unless it is empty, and saves the results to path.
func printAndSave(w io.Writer, results report.Results, path string) error {
	if len(results.Cells) == 0 {
		return results.Save(path)
	}
	fmt.Fprintln(w)
	return errors.Join(results.Terminal(w), results.Save(path))
}

// concludeSearch prints how to replay a break, and returns an error that determines the exit status.
func concludeSearch(w io.Writer, results report.Results) error {
	if replay := replayExample(results.Cells); replay != "" {
		fmt.Fprintf(w, "To replay a failing run: %s\n", replay)
	}
	return exitWith(w, results)
}

// replayExample returns a command that replays a run in which a lock broke, preferring this
// project's lock. It returns "" if no lock broke.
func replayExample(cells []report.Cell) string {
	replay := ""
	for _, c := range cells {
		if c.Verdict != chaos.Breaks {
			continue
		}
		if c.Scheme == "redlock" {
			return c.Replay
		}
		replay = cmp.Or(replay, c.Replay)
	}
	return replay
}

// exitWith prints any unexpected results and returns the exit status as an error, or nil for status
// 0.
func exitWith(w io.Writer, results report.Results) error {
	for _, c := range results.Unexpected() {
		fmt.Fprintf(w, "UNEXPECTED: %s, %s, %s: %s; expected: %s. To reproduce: %s\n",
			c.Fault, c.Scheme, c.Guard.Label(), c.Symptom(), c.Expected, c.Replay)
	}
	for _, c := range results.Cells {
		if c.Missed() {
			fmt.Fprintf(w, "INCONCLUSIVE: %s, %s, %s: %s. To repeat it: %s\n",
				c.Fault, c.Scheme, c.Guard.Label(), c.Symptom(), c.Replay)
		}
	}
	if code := results.Exit(); code != asExpected {
		return status(code)
	}
	return nil
}
