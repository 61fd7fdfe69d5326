//go:build unix

package suite

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/check/figures"
	"github.com/quorumlock/quorumlock/chaos/internal/live"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
)

// measure takes the measurements for each run's scheme. Latency and throughput are measured first,
// one scheme at a time. The down function is [live.MeasureDown] or supplies its precomputed
// results, and failover is [live.MeasureFailover] or a wrapper that skips some locks.
func (sel selection) measure(ctx context.Context, w io.Writer, runs []live.Run, jobs int, down, failover live.Measurement) ([]figures.Measures, error) {
	var done atomic.Int64
	// Each run has two steps: latency and throughput, then masters down and failover.
	steps := int64(2 * len(runs))
	defer sel.startProgress(w, func(time.Duration) string { // the measurements are too uneven for an estimate
		return fmt.Sprintf("measuring speed and failovers, %d of %d done", done.Load(), steps)
	})()
	all := make([]figures.Measures, len(runs))
	step := func(i int, measurements ...live.Measurement) error {
		defer done.Add(1)
		for _, measure := range measurements {
			if err := measure(ctx, runs[i], &all[i]); errors.Is(err, live.ErrBusy) {
				all[i].Busy = true
			} else if err := unlessOptional(ctx, w, runs[i], err); err != nil {
				return err
			}
		}
		return nil
	}
	for i, r := range runs {
		all[i].Scheme = r.Scheme.Name
		if err := step(i, live.MeasureLatency, live.MeasureThroughput); err != nil {
			return nil, err
		}
	}
	var measuring errgroup.Group
	measuring.SetLimit(jobs)
	for i := range runs {
		measuring.Go(func() error { return step(i, down, failover) })
	}
	return all, measuring.Wait()
}

// startMeasureDown calls [live.MeasureDown] for each run in turn, in the background. These
// measurements mostly wait for dead masters, so they can run alongside the scenarios.
//
// The returned measurement supplies their results. It retries any that failed, because the
// scenarios may have slowed the masters down. The caller must call wait before using it or closing
// the pool.
func startMeasureDown(ctx context.Context, runs []live.Run) (results live.Measurement, wait func()) {
	found := map[string][]figures.Availability{}
	errs := map[string]error{}
	var measuring sync.WaitGroup
	measuring.Go(func() {
		for _, r := range runs {
			var m figures.Measures
			errs[r.Scheme.Name] = live.MeasureDown(ctx, r, &m)
			found[r.Scheme.Name] = m.Down
		}
	})
	return func(ctx context.Context, r live.Run, m *figures.Measures) error {
		if errs[r.Scheme.Name] != nil {
			return live.MeasureDown(ctx, r, m)
		}
		m.Down = found[r.Scheme.Name]
		return nil
	}, measuring.Wait
}

// unlessOptional returns err unless the run can continue without the measurement, which is the case
// if the servers do not support it or if a lock program failed before ctx was done. A lock
// program's error is printed as a warning.
func unlessOptional(ctx context.Context, w io.Writer, r live.Run, err error) error {
	switch {
	case err == nil || errors.Is(err, masters.ErrUnsupported):
		return nil
	case r.Scheme.Program != "" && ctx.Err() == nil:
		fmt.Fprintf(w, "\nWARNING: a measurement failed: %v\n", err)
		return nil
	}
	return err
}

// measured returns the schemes worth measuring: all lock programs, and the built-in locks that
// differ in the requests they send to acquire a lock.
func measured(all []chaos.Scheme) []chaos.Scheme {
	names := []string{"setnx", "single", "single-failover", "redlock-naive", "redlock-one", "redlock", "redlock-rejoin"}
	return slices.DeleteFunc(slices.Clone(all), func(s chaos.Scheme) bool {
		return s.Program == "" && !slices.Contains(names, s.Base())
	})
}
