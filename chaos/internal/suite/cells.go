//go:build unix

package suite

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sync/semaphore"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/check"
	"github.com/quorumlock/quorumlock/chaos/internal/live"
	"github.com/quorumlock/quorumlock/chaos/internal/live/resource"
	"github.com/quorumlock/quorumlock/chaos/internal/report"
	"github.com/quorumlock/quorumlock/chaos/internal/suite/progress"
	"github.com/quorumlock/quorumlock/internal/servers/cmdline"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
)

// A runResult holds what one run adds to a [Record].
type runResult struct {
	cell  report.Cell
	story report.Story
	log   string // see [Record]
}

// A runKey identifies a run. Its scenario includes the resource; see nameOf.
type runKey struct {
	scenario, lock string
	guard          chaos.Guard
}

func keyOf(r live.Run) runKey { return runKey{nameOf(r), r.Scheme.Name, r.Guard} }

// runAll executes runs concurrently and returns their cells and stories in the order of runs. It
// prints either their events, in that same order, or a progress indicator. It stops at the first
// harness error. A run completed by an earlier call is not repeated; its result is reused.
func (sel selection) runAll(ctx context.Context, w io.Writer, pool *masters.Pool, runs []live.Run) (cells []report.Cell, stories []report.Story, err error) {
	var done atomic.Int64
	all := make([]runResult, len(runs))
	output := orderedOutput{
		out:      io.Discard,
		buffers:  make([]bytes.Buffer, len(runs)),
		finished: make([]bool, len(runs)),
	}
	if sel.printsEvents() {
		output.out = w
	} else {
		var ending string
		if len(sel.external) > 0 {
			ending = "; more may follow" // a lock program's results decide which combinations come next
		}
		defer sel.startProgress(w, func(took time.Duration) string {
			n := done.Load()
			return fmt.Sprintf("%d of %d combinations of this step done%s%s",
				n, len(runs), progress.Left(took, n, int64(len(runs))), ending)
		})()
	}
	group, groupCtx := errgroup.WithContext(ctx)
	jobs := int64(sel.parallelRuns(pool))
	free := semaphore.NewWeighted(jobs)
	for _, i := range sel.startOrder(runs) {
		r := runs[i]
		if result, ok := sel.completed[keyOf(r)]; ok {
			all[i] = result
			done.Add(1)
			output.finish(i)
			continue
		}
		weight := int64(1)
		free.Acquire(context.Background(), weight) // active runs return once ctx is done
		// After each stall, the run takes twice as many of the jobs, so that fewer runs compete
		// with its retry.
		makeRoom := func() {
			free.Release(weight)
			weight = min(2*weight, jobs)
			free.Acquire(context.Background(), weight)
		}
		group.Go(func() (err error) {
			defer func() { free.Release(weight) }()
			defer output.finish(i)
			if groupCtx.Err() == nil {
				r.Pool = sel.fallbacks.poolFor(r, pool)
				position := fmt.Sprintf("%d/%d", i+1, len(runs))
				all[i], err = sel.runUntilConclusive(groupCtx, runWriter{&output, i}, r, position, makeRoom)
				if r.Pool != pool {
					all[i].cell.Nodes = r.Pool.String()
				}
				done.Add(1)
			}
			return err
		})
	}
	err = group.Wait()
	for i, result := range all {
		// Runs is 0 if the run was never started or ended with a harness error.
		if result.cell.Runs > 0 {
			cells = append(cells, result.cell)
			stories = append(stories, result.story)
			sel.completed[keyOf(runs[i])] = result
		}
	}
	return cells, stories, cmp.Or(err, context.Cause(ctx))
}

// startOrder returns the indexes of runs in the order they should start. Some scenarios are
// CPU-bound while others mostly wait. If all runs of a CPU-bound scenario started together, they
// would stall each other and have to be retried, so scenarios are interleaved unless their events
// are being printed.
func (sel selection) startOrder(runs []live.Run) []int {
	stride := 20 // roughly the maximum number of runs per scenario
	if sel.printsEvents() {
		stride = 1
	}
	var long, others []int
	for first := range stride {
		for i := first; i < len(runs); i += stride {
			// A client waits [chaos.MaxWait] leases for a lock that never expires, and a run that needs
			// old masters waits for new ones to age if another run has used up the old ones. Start such
			// runs first so that they do not finish last.
			if r := runs[i]; stride > 1 && (r.Scheme.NoLease || r.Scenario.MinUptime(r.Scheme) > 0) {
				long = append(long, i)
			} else {
				others = append(others, i)
			}
		}
	}
	return append(long, others...)
}

// parallelRuns returns how many runs may use the masters at the same time.
func (sel selection) parallelRuns(pool *masters.Pool) int {
	return min(max(sel.Jobs, 1), pool.MaxRuns())
}

// runGuardsWhereNeeded runs each scenario with each lock's weakest guard, and then tries the other
// guards only where the lock broke. This saves time when many locks share the machine.
func (sel selection) runGuardsWhereNeeded(ctx context.Context, w io.Writer, pool *masters.Pool, runs []live.Run) ([]report.Cell, []report.Story, error) {
	type pair struct{ scenario, lock string }
	var first, others []live.Run
	broke := map[pair]bool{} // has an entry for each run in first
	for _, r := range runs {
		key := pair{nameOf(r), r.Scheme.Name}
		if _, known := broke[key]; known {
			others = append(others, r)
		} else {
			first = append(first, r)
			broke[key] = false
		}
	}
	cells, stories, err := sel.runAll(ctx, w, pool, first)
	if err != nil {
		return cells, stories, err
	}
	for _, c := range cells {
		broke[pair{c.Fault, c.Scheme}] = c.Verdict == chaos.Breaks
	}
	others = slices.DeleteFunc(others, func(r live.Run) bool {
		return !broke[pair{nameOf(r), r.Scheme.Name}]
	})
	more, moreStories, err := sel.runAll(ctx, w, pool, others)
	return append(cells, more...), append(stories, moreStories...), err
}

// storeOf returns the store that holds r's protected resource.
func storeOf(r live.Run) resource.Stores { return cmp.Or(r.Stores, resource.Memory) }

// nameOf returns r's scenario name, followed by its resource unless that is in memory.
func nameOf(r live.Run) string {
	if storeOf(r) == resource.Memory {
		return r.Scenario.Name
	}
	return fmt.Sprintf("%s/%v", r.Scenario.Name, r.Stores)
}

// command returns the command that reproduces r.
func (sel selection) command(r live.Run) string {
	settings := []string{
		cmdline.Setting("NODES", r.Pool.String()),
		cmdline.Setting("SCENARIO", r.Scenario.Name),
		cmdline.Setting("SCHEME", r.Scheme.Name),
		cmdline.Setting("GUARD", string(r.Guard)),
		cmdline.Setting("RESOURCE", storeOf(r).String()),
	}
	if option := sel.externalLock(r.Scheme.Name).option; option != "" {
		settings = append(settings, option)
		if sel.Peers != "" && sel.PeersProgram != "" {
			settings = append(settings, cmdline.Setting("PEERS_PROGRAM", sel.PeersProgram))
		}
	}
	return cmdline.Suggest("run", settings...)
}

// cellOfRun converts the result of a live run into a report cell.
func cellOfRun(r live.Run, result live.Result, expected chaos.Outcome) report.Cell {
	v := result.Verdict
	cell := report.Cell{
		World:       report.Live,
		Scheme:      r.Scheme.Name,
		Fault:       nameOf(r),
		Guard:       r.Guard,
		Workload:    string(r.Scenario.Load()),
		Overlaps:    v.Overlaps,
		Corruptions: v.Corruptions,
		Repeated:    v.Repeated,
		Refusals:    v.Refusals,
		Others:      strings.Join(v.LockFailures(), ", "),
		Expected:    expected,
		Verdict:     v.Outcome,
		Mistake:     result.History.Mistake(),
	}
	if r.Scheme.SeveralHolders {
		cell.Holders = check.MostHolders(result.History)
	}
	if storeOf(r) != resource.Memory {
		cell.Resource = storeOf(r).String()
	}
	cell.StallMS = float64(result.Stall.Milliseconds())
	cell.Busy = errors.Is(result.Err, live.ErrBusy)
	if result.Err == nil {
		cell.Reached = 1
	} else if !cell.Busy {
		cell.Why = masters.Reason(result.Err)
		cell.LacksFault = errors.Is(result.Err, masters.ErrKind)
	}
	if result.Available {
		cell.Available = 1
	}
	return cell
}
