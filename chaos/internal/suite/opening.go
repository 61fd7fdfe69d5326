//go:build unix

package suite

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/check"
	"github.com/quorumlock/quorumlock/chaos/internal/live"
	"github.com/quorumlock/quorumlock/chaos/internal/opening"
	"github.com/quorumlock/quorumlock/chaos/internal/overview"
	"github.com/quorumlock/quorumlock/internal/servers/masters/embedded"
)

// This file handles the runs that come first: the opening demonstration, followed by the overview
// table. They are ordinary cells and keep their usual positions in the results, because runAll
// reuses completed runs.

// openingRuns returns the two runs that demonstrate Kleppmann's pause scenario, or nil if either is
// not selected. It also returns nil if the user asked to see events, chose a resource other than
// memory, or is testing their own lock and might mistake the timeline for its results.
func (s *Suite) openingRuns() (pair []live.Run) {
	testsOwnLock := slices.ContainsFunc(s.sel.external, func(l externalLock) bool { return l.own })
	usesMemory := s.sel.Resource == "" || s.sel.Resource == inMemory
	if s.sel.printsEvents() || testsOwnLock || !usesMemory {
		return nil
	}
	for _, guard := range []chaos.Guard{chaos.NoGuard, chaos.GuardReadsWrites} {
		i := slices.IndexFunc(s.runs, func(r live.Run) bool {
			return r.Scenario.Name == opening.Scenario && r.Scheme.Base() == "redlock" && r.Guard == guard
		})
		if i < 0 {
			return nil
		}
		pair = append(pair, s.runs[i])
	}
	return pair
}

// runOpening executes the opening runs one at a time and prints their timelines.
func (s *Suite) runOpening(ctx context.Context, w io.Writer) error {
	runs := s.openingRuns()
	if runs == nil {
		return nil
	}
	opening.Introduce(w, describeMasters(s.pool.String(), runs[0].Scheme.Masters))
	for _, r := range runs {
		cells, stories, err := s.sel.runAll(ctx, io.Discard, s.pool, []live.Run{r})
		if err != nil {
			return err
		}
		if cells[0].Verdict == chaos.Inconclusive {
			fmt.Fprintf(w, "\nThe run with %s was inconclusive. The results below explain why.\n",
				r.Guard.Label())
			continue
		}
		opening.Print(w, r.Guard, stories[0].Events)
	}
	fmt.Fprint(w, "\nThe published Redlock algorithm has no token, so quorumlock adds one. This story\n"+
		"numbers the tokens from 1, but quorumlock's are usually large numbers, based on\n"+
		"the clocks of the servers, which Redlock calls masters.\n\n")
	return nil
}

// narrates reports whether the run prints the timeline of the clock jump above the overview table.
// Only a complete run of the built-in locks does, unless it prints events, which must stay in order.
func (sel selection) narrates() bool {
	return sel.partial() == "" && len(sel.external) == 0 && !sel.printsEvents()
}

// showsTable reports whether the run begins with the overview table. A short run ends almost as soon
// as that table would appear, because its masters can age for the restart scenarios during the search.
func (sel selection) showsTable() bool { return sel.ShowTable != nil && sel.narrates() && !sel.Short() }

// runOverview executes the runs for the overview table, prints the timeline of its clock jump, and
// passes the runs to ShowTable, along with the metadata in record.
func (s *Suite) runOverview(ctx context.Context, w io.Writer, record Record) (err error) {
	if !s.sel.showsTable() {
		return nil
	}
	s.sel.beginStep(w, "running the scenarios for the summary table")
	runs := slices.DeleteFunc(slices.Clone(s.runs), func(r live.Run) bool {
		return !overview.Has(r.Scenario.Name, r.Scheme.Base(), r.Guard)
	})
	if record.Cells, record.Stories, err = s.sel.runAll(ctx, w, s.pool, runs); err != nil {
		return err
	}
	record.Meta.DurationS = secondsSince(record.Meta.Started)
	s.printClockJump(w, runs)
	return s.sel.ShowTable(record)
}

// printClockJump prints the timeline of Redlock's completed run of the clock jump, without a guard.
// That run cannot be part of runOpening, because it may need the fallback masters, which are still
// being chosen then.
func (s *Suite) printClockJump(w io.Writer, runs []live.Run) {
	for _, r := range runs {
		if r.Scenario.Name != opening.ClockJump || r.Scheme.Base() != "redlock" || r.Guard != chaos.NoGuard {
			continue
		}
		// An inconclusive run keeps its events, but they are not evidence.
		if result := s.sel.completed[keyOf(r)]; result.cell.Verdict == chaos.Breaks {
			servers := describeMasters(cmp.Or(result.cell.Nodes, s.pool.String()), r.Scheme.Masters)
			opening.PrintClockJump(w, r.Scheme.Masters, servers, result.story.Events)
		}
	}
}

func describeMasters(kind string, n int) string {
	one, many := "Redis server", "Redis servers"
	if kind == embedded.Kind.String() {
		one, many = "miniredis instance", "miniredis instances"
	}
	return check.Summarize(check.Count{N: n, One: one, Many: many})[0]
}
