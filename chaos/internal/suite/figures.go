//go:build unix

package suite

import (
	"context"
	"io"

	"github.com/quorumlock/quorumlock/chaos/internal/live"
	"github.com/quorumlock/quorumlock/chaos/internal/report"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
)

// addFigures adds the cost of each lock, which is reported only when all scenarios run.
func (sel selection) addFigures(ctx context.Context, w io.Writer, pool *masters.Pool, results *report.Results, down live.Measurement) (err error) {
	if err := sel.useDefaults(); err != nil {
		return err
	}
	runs, err := sel.measuredRuns(pool)
	if err != nil {
		return err
	}
	results.Measures, err = sel.measure(ctx, w, runs, sel.parallelRuns(pool), down, sel.fallbacks.measureFailover)
	return err
}

// measuredRuns returns a run for each scheme to measure.
func (sel selection) measuredRuns(pool *masters.Pool) (runs []live.Run, err error) {
	locks, err := sel.schemes()
	if err != nil {
		return nil, err
	}
	for _, scheme := range measured(locks) {
		runs = append(runs, sel.runOf(pool, scheme))
	}
	return runs, nil
}
