package sim

import (
	"context"
	"fmt"
	"iter"
	"runtime"
	"sync"
	"sync/atomic"

	"github.com/quorumlock/quorumlock/chaos"
)

// A Cell is one combination of scheme, fault and guard in the search matrix.
type Cell struct {
	Scheme   chaos.Scheme
	Fault    Fault
	Guard    chaos.Guard
	Workload chaos.Workload // empty means any workload
	Expected chaos.Outcome

	// repeats is set if the same plans must already hold under a weaker guard, in which case a
	// tenth of them is enough. It is never set for reads+writes, which also checks tokens.
	repeats bool
}

// Cells returns the combinations to search. They use the given workload, or random workloads if it
// is empty; progress faults ignore it. Combinations that the table of expected results marks as not
// searched are omitted.
func Cells(schemes []chaos.Scheme, faults []Fault, guards []chaos.Guard, workload chaos.Workload) []Cell {
	var cells []Cell
	for _, f := range faults {
		if f.Progress {
			cells = append(cells, progressCells(schemes, f, guards)...)
			continue
		}
		for _, s := range schemes {
			held := false
			for _, g := range guards {
				if letter(s.Base(), f.Name, g) != '-' {
					c := Cell{
						Scheme:   s,
						Fault:    f,
						Guard:    g,
						Workload: workload,
						Expected: Expected(s.Name, f.Name, g),
					}
					c.repeats = held && g != chaos.GuardReadsWrites
					held = held || c.Expected == chaos.Holds
					cells = append(cells, c)
				}
			}
		}
	}
	return cells
}

// secondary reports whether a brief search spends less time on c. This applies to locks with
// several holders, whose schedules are slower, and to larger quorums, which matter only where a
// majority of five breaks.
func (c Cell) secondary() bool {
	likeFive := c.Scheme.FixedQuorum > 0 && Expected("redlock", c.Fault.Name, c.Guard) == c.Expected
	return c.Scheme.SeveralHolders || likeFive
}

// A Budget bounds a search. A cell that is expected to hold runs Schedules schedules, with three
// exceptions that save time:
//   - The writes and cas guards run a tenth as many if the same plans must already hold under a
//     weaker guard.
//   - Progress cells (see [ProgressFaults]) run a fifth as many, because their schedules cost more.
//   - A brief search, as used by make chaos without SCHEME, runs a tenth as many for secondary cells
//     and a fiftieth for progress cells.
//
// A cell that is expected to break runs up to a hundred times as many, and stops soon after finding
// a break.
type Budget struct {
	Schedules int    // schedules per cell that is expected to hold
	Simplify  int    // schedules spent looking for a break with fewer faults
	Seed      uint64 // seed of the first schedule
	Shard     int    // which share of the schedules to search, in [0, Shards)
	Shards    int
	Brief     bool // run a tenth of the schedules for some cells; see Cell.secondary
}

// Progress tracks how far a search has advanced.
type Progress struct {
	Work, Done atomic.Int64 // estimated cost of all cells and of finished cells; unitless
	Schedules  atomic.Int64
	Fault      atomic.Pointer[string] // name of the fault being searched
}

// work estimates the cost of searching c. A cell that is expected to hold runs all its schedules,
// and their cost grows with the number of masters.
func (c Cell) work() int64 {
	if c.Expected == chaos.Breaks || c.repeats {
		return 1
	}
	return int64(2 + 2*c.Scheme.Masters)
}

// SearchAll searches cells on all cores and yields the findings in cell order. Once ctx is done,
// the remaining cells are omitted.
func SearchAll(ctx context.Context, cells []Cell, b Budget, progress *Progress) iter.Seq2[Cell, Finding] {
	return func(yield func(Cell, Finding) bool) {
		ctx, cancel := context.WithCancel(ctx)
		found := make([]chan Finding, len(cells))
		for i, c := range cells {
			progress.Work.Add(c.work())
			found[i] = make(chan Finding, 1)
		}
		var searching sync.WaitGroup
		defer searching.Wait()
		defer cancel()
		searching.Go(func() {
			parallel(len(cells), func(i int) {
				if ctx.Err() == nil {
					found[i] <- cells[i].searchAll(ctx, b, progress)
				}
			})
		})
		for i, cell := range cells {
			select {
			case f := <-found[i]:
				if ctx.Err() != nil || !yield(cell, f) {
					return
				}
			case <-ctx.Done():
				return
			}
		}
	}
}

// parallel calls run for each i in [0, n) using all cores, and waits for the calls to return.
func parallel(n int, run func(i int)) {
	var next atomic.Int64
	var workers sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		workers.Go(func() {
			for i := int(next.Add(1) - 1); i < n; i = int(next.Add(1) - 1) {
				run(i)
			}
		})
	}
	workers.Wait()
}

// searchAll runs this shard's schedules for c until one corrupts the resource. After a less severe
// break, it runs at most one more batch of schedules. See [Budget] for the total number.
func (c Cell) searchAll(ctx context.Context, b Budget, progress *Progress) Finding {
	progress.Fault.Store(&c.Fault.Name)
	defer progress.Done.Add(c.work())
	const batch = 256
	shards := uint64(max(b.Shards, 1))
	seed := b.Seed + uint64(b.Shard)
	var sum Finding
	schedules := b.Schedules
	if c.repeats || b.Brief && c.secondary() {
		schedules = (schedules + 9) / 10
		b.Simplify /= 10
	}
	if c.Expected == chaos.Breaks {
		schedules = 100 * b.Schedules // the rarest break takes about 3,000 schedules
	}
	if c.Fault.Progress {
		schedules = c.progressSchedules(b)
		b.Simplify = 0
	}
	for left := schedules; left > 0 && sum.severity < damage && ctx.Err() == nil; left -= batch {
		f := c.Search(seed, shards, min(batch, left))
		seed += batch * shards
		progress.Schedules.Add(int64(f.Runs))
		sum.add(f)
		if sum.severity > 0 {
			left = min(left, 2*batch) // continue briefly to look for corruption too
		}
	}
	if sum.Worst != nil {
		c.simplify(&sum, seed, shards, b.Simplify)
	}
	return sum
}

// Outcome returns the cell's outcome. A single break is enough to make it [chaos.Breaks].
func (f Finding) Outcome() chaos.Outcome {
	switch {
	case f.Worst != nil:
		return chaos.Breaks
	case f.Reached == 0:
		return chaos.Inconclusive
	}
	return chaos.Holds
}

// Replay returns the command that replays the plan.
func (p Plan) Replay() string { return fmt.Sprintf("make replay PLAN='%v'", p) }
