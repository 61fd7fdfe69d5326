//go:build unix

package suite

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"runtime/debug"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/report"
	"github.com/quorumlock/quorumlock/chaos/internal/schemes"
	"github.com/quorumlock/quorumlock/chaos/internal/sim"
	"github.com/quorumlock/quorumlock/chaos/internal/suite/progress"
	"github.com/quorumlock/quorumlock/internal/servers/cmdline"
)

// A Search specifies which combinations (cells) of scheme, fault, guard and workload to simulate,
// and how much effort to spend on them. An empty name selects all.
type Search struct {
	Scheme, Fault, Guard, Workload string
	Shard                          string // "i/n" selects shard i of n
	Schedules                      int
	Seed                           uint64
	Time                           time.Duration // 0 for no limit

	brief bool   // see sim.Budget
	short bool   // only the cells that the report cites
	step  string // see selection.stepPrefix; "" unless the search is a step of a suite
}

// Cells returns the selected cells. Unless s.Guard names it, a guard that checks tokens is not
// searched with a lock that has none, because the result would be that of no guard.
func (s Search) Cells() ([]sim.Cell, error) {
	locks, err1 := choose(schemes.All(), s.Scheme, schemes.ByName)
	faults, err2 := choose(sim.AllFaults(), s.Fault, sim.FaultByName)
	guards, err3 := choose(chaos.Guards(), s.Guard, chaos.GuardByName)
	// An empty workload means that one is chosen at random for each schedule.
	workloads, err4 := choose([]chaos.Workload{""}, s.Workload, chaos.WorkloadByName)
	cells := slices.DeleteFunc(sim.Cells(locks, faults, guards, workloads[0]), func(c sim.Cell) bool {
		if s.short {
			return !report.Cites(worldOf(c), c.Fault.Name, c.Scheme.Name, c.Guard)
		}
		testsClaimK6 := c.Scheme.Name == "redlock-published" && c.Fault.Name == "client-pause" && c.Guard == chaos.GuardReadsWrites
		return s.Guard == "" && sim.LacksTokenFor(c.Scheme.Name, c.Guard) && !testsClaimK6
	})
	return cells, errors.Join(err1, err2, err3, err4)
}

// Budget validates and returns the search limits.
func (s Search) Budget() (sim.Budget, error) {
	b := sim.Budget{Schedules: s.Schedules, Simplify: s.Schedules, Seed: s.Seed, Brief: s.brief}
	if s.Schedules < 1 {
		return b, fmt.Errorf("--schedules must be at least 1, not %d", s.Schedules)
	}
	_, err := fmt.Sscanf(s.Shard, "%d/%d", &b.Shard, &b.Shards)
	if err != nil || b.Shard < 0 || b.Shard >= b.Shards {
		return b, fmt.Errorf("invalid shard %q: use i/n, with i from 0 to n-1", s.Shard)
	}
	return b, nil
}

// Run searches cells, reporting progress to w. It appends the results to record, including a story
// for each cell that breaks.
func (s Search) Run(ctx context.Context, w io.Writer, cells []sim.Cell, record *Record) error {
	budget, err := s.Budget()
	if err != nil {
		return err
	}
	if s.Time > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, s.Time)
		defer cancel()
	}
	// Each schedule produces a lot of garbage. Collecting less often speeds up the search at the
	// cost of a few tens of megabytes.
	defer debug.SetGCPercent(debug.SetGCPercent(1000))
	var state sim.Progress
	defer progress.Start(w, func(took time.Duration) string {
		left := progress.Left(took, state.Done.Load(), state.Work.Load())
		if s.step != "" {
			return fmt.Sprintf("%ssearched %d simulated runs in this step%s", s.step, state.Schedules.Load(), left)
		}
		fault := "all faults"
		if now := state.Fault.Load(); now != nil {
			fault = *now
		}
		return fmt.Sprintf("searching %s: %d schedules%s", fault, state.Schedules.Load(), left)
	})()
	searched := 0
	for cell, found := range sim.SearchAll(ctx, cells, budget, &state) {
		c := cellOf(cell, found)
		record.Cells = append(record.Cells, c)
		searched++
		if found.Worst != nil {
			events := sim.Run(cell.Scheme, *found.Worst, nil).History
			story := report.Story{Key: c.Key(), Replay: c.Replay, About: cell.Fault.About, Events: events}
			record.Stories = append(record.Stories, story)
		}
	}
	if searched < len(cells) {
		return fmt.Errorf("the search stopped early: %w", context.Cause(ctx))
	}
	return nil
}

// worldOf returns the world in which the report lists c.
func worldOf(c sim.Cell) string {
	if c.Fault.Progress {
		return report.Progress
	}
	return report.Sim
}

// cellOf converts the result of searching one simulated cell into a report cell.
func cellOf(c sim.Cell, f sim.Finding) report.Cell {
	cell := report.Cell{
		World:       worldOf(c),
		Scheme:      c.Scheme.Name,
		Fault:       c.Fault.Name,
		Guard:       c.Guard,
		Workload:    cmp.Or(string(c.Workload), "any"),
		Runs:        f.Runs,
		Overlaps:    f.Overlaps,
		Corruptions: f.Corruptions,
		Refusals:    f.Refusals,
		Reached:     f.Reached,
		Available:   f.Runs - f.Starved,
		Expected:    c.Expected,
		Verdict:     f.Outcome(),
		Replay: cmdline.Suggest("search",
			cmdline.Setting("SCHEME", c.Scheme.Name),
			cmdline.Setting("FAULT", c.Fault.Name),
			cmdline.Setting("GUARD", string(c.Guard))),
	}
	if f.Stall != "" {
		cell.Others = "a client " + string(f.Stall)
	}
	if f.Worst != nil {
		cell.Faults = f.Worst.FaultCount()
		cell.Seed = f.Worst.Seed
		cell.Plan = f.Worst.String()
		cell.Replay = cmdline.Suggest("replay", cmdline.Setting("PLAN", f.Worst.String()))
	}
	return cell
}
