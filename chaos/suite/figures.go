//go:build unix

package suite

import (
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/live"
	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/odds"
	"github.com/quorumlock/quorumlock/chaos/report"
	"github.com/quorumlock/quorumlock/chaos/schemes"
	"github.com/quorumlock/quorumlock/chaos/sim"
	"github.com/quorumlock/quorumlock/chaos/suite/progress"
)

// addFigures adds what only a run of all scenarios has: the rates of breaks, the table, and the costs of the locks.
func (sel selection) addFigures(ctx context.Context, w io.Writer, pool *masters.Pool, results *report.Results) (err error) {
	if err := sel.useDefaults(); err != nil {
		return err
	}
	results.BreakRates = breakRates()
	if sel.hasTable() {
		if results.Table, err = ComputeTable(ctx, w, sel.Numbers); err != nil {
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

// ComputeTable computes the table of package odds, and shows its progress.
func ComputeTable(ctx context.Context, w io.Writer, numbers odds.Numbers) (*odds.Table, error) {
	defer progress.Start(w, func(took time.Duration) string {
		return fmt.Sprintf("computing the table, %v so far", took.Round(time.Second))
	})()
	table, err := odds.Compute(ctx, numbers)
	if err != nil {
		return nil, err
	}
	return &table, nil
}

// breakRates fills the field odds of results.json, which only programs read.
func breakRates() (all []report.BreakRate) {
	const schedules = 300
	compared := slices.DeleteFunc(schemes.All(), func(s chaos.Scheme) bool { return !slices.Contains(report.Compared(), s.Name) })
	for _, o := range sim.OddsOfOneFault(compared, schedules) {
		all = append(all, report.BreakRate(o))
	}
	return all
}
