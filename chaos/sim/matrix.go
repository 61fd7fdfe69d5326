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

// Cell is a combination of a scheme, a fault and a guard.
type Cell struct {
	Scheme   chaos.Scheme
	Fault    Fault
	Guard    chaos.Guard
	Workload chaos.Workload // "" for any
	Expected chaos.Outcome

	// repeats means that the same plans must hold under a weaker guard, so a tenth of them is enough. That is never so for reads+writes,
	// which also judges the tokens.
	repeats bool
}

// Cells returns the combinations to search, with one workload, or with random workloads if it is empty.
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
					c := Cell{Scheme: s, Fault: f, Guard: g, Workload: workload, Expected: Expected(s.Name, f.Name, g)}
					c.repeats = held && g != chaos.GuardReadsWrites
					held = held || c.Expected == chaos.Holds
					cells = append(cells, c)
				}
			}
		}
	}
	return cells
}

// secondary reports whether a brief search saves time in a cell. The schedules of a lock with several holders take longer. A larger quorum
// matters only where a majority of five breaks.
func (c Cell) secondary() bool {
	likeFive := c.Scheme.FixedQuorum > 0 && Expected("redlock", c.Fault.Name, c.Guard) == c.Expected
	return c.Scheme.SeveralHolders || likeFive
}

// Budget bounds a search. A cell that must hold gets Schedules schedules, with three exceptions that
// save time. The guards writes and cas get a tenth if the same plans must already hold under a weaker
// guard. A cell of progress gets a fifth, because its schedules cost more. A brief search, which is
// that of a complete make chaos, gives a tenth to the secondary cells, and a fiftieth to the cells of
// progress. A cell that must break gets up to a hundred times as many, and stops soon after its break.
type Budget struct {
	Schedules int    // for a cell that must hold
	Simplify  int    // schedules to search for a break with fewer faults
	Seed      uint64 // of the first schedule
	Shard     int    // from 0 to Shards-1: the part of the schedules to search
	Shards    int
	Brief     bool // some cells get a tenth of the schedules: see secondary
}

// Progress is the progress of a search.
type Progress struct {
	Work, Done atomic.Int64 // estimated time of all cells and of the finished ones, in any unit
	Schedules  atomic.Int64
	Fault      atomic.Pointer[string] // the current one
}

// work estimates the time of a search. A cell that must hold takes all of its schedules, and each master takes time.
func (c Cell) work() int64 {
	if c.Expected == chaos.Breaks || c.repeats {
		return 1
	}
	return int64(2 + 2*c.Scheme.Masters)
}

// SearchAll searches the cells on all cores, and yields the findings in the order of the cells. When ctx ends, it omits the rest.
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

// parallel calls run for 0 to n-1, on all cores. It returns when all calls have returned.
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

// searchAll plays this shard's schedules of a cell until one does damage. If a break is expected, it searches for longer.
func (c Cell) searchAll(ctx context.Context, b Budget, progress *Progress) Finding {
	progress.Fault.Store(&c.Fault.Name)
	defer progress.Done.Add(c.work())
	const slice = 256
	shards := uint64(max(b.Shards, 1))
	seed := b.Seed + uint64(b.Shard)
	var sum Finding
	schedules := b.Schedules
	if c.repeats || b.Brief && c.secondary() {
		schedules, b.Simplify = (schedules+9)/10, b.Simplify/10
	}
	if c.Expected == chaos.Breaks {
		schedules = 100 * b.Schedules // the rarest break takes about 1,500 schedules
	}
	if c.Fault.Progress {
		schedules, b.Simplify = c.progressSchedules(b), 0
	}
	for left := schedules; left > 0 && sum.severity < damage && ctx.Err() == nil; left -= slice {
		f := c.Search(seed, shards, min(slice, left))
		seed += slice * shards
		progress.Schedules.Add(int64(f.Runs))
		sum.add(f)
		if sum.severity > 0 {
			left = min(left, 2*slice) // to find damage, too
		}
	}
	if sum.Worst != nil {
		c.simplify(&sum, seed, shards, b.Simplify)
	}
	return sum
}

// Outcome returns the outcome of the cell. One break is enough.
func (f Finding) Outcome() chaos.Outcome {
	switch {
	case f.Worst != nil:
		return chaos.Breaks
	case f.Reached == 0:
		return chaos.Inconclusive
	}
	return chaos.Holds
}

// Replay returns the command that plays the plan again.
func (p Plan) Replay() string { return fmt.Sprintf("make replay PLAN='%v'", p) }
