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
	"github.com/quorumlock/quorumlock/chaos/check/figures"
	"github.com/quorumlock/quorumlock/chaos/live"
	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/report"
	"github.com/quorumlock/quorumlock/chaos/suite/progress"
)

// measure measures the schemes of runs. It takes all times first, one scheme at a time. down is [live.MeasureDown], or has its results.
// failover is [live.MeasureFailover], or leaves some locks out.
func measure(ctx context.Context, w io.Writer, runs []live.Run, jobs int, down, failover live.Measurement) ([]report.Measures, error) {
	var done atomic.Int64
	steps := int64(2 * len(runs))
	defer progress.Start(w, func(took time.Duration) string {
		return fmt.Sprintf("measurements: %d of %d, about %s left", done.Load(), steps, progress.Left(took, done.Load(), steps))
	})()
	all := make([]report.Measures, len(runs))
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

// startMeasureDown makes the measurements of [live.MeasureDown] in the background, one at a time. They mostly wait for dead masters, so
// they can run beside the scenarios. The returned measurement has their results. It repeats one that has failed, because the scenarios may
// have made the masters too slow. The caller must call wait before it uses that measurement or closes the pool.
func startMeasureDown(ctx context.Context, runs []live.Run) (results live.Measurement, wait func()) {
	found, errs := map[string][]figures.Availability{}, map[string]error{}
	var measuring sync.WaitGroup
	measuring.Go(func() {
		for _, r := range runs {
			var m report.Measures
			errs[r.Scheme.Name] = live.MeasureDown(ctx, r, &m)
			found[r.Scheme.Name] = m.Down
		}
	})
	return func(ctx context.Context, r live.Run, m *report.Measures) error {
		if errs[r.Scheme.Name] != nil {
			return live.MeasureDown(ctx, r, m)
		}
		m.Down = found[r.Scheme.Name]
		return nil
	}, measuring.Wait
}

// unlessOptional returns nil if the run can go on without a measurement, because the servers do not support it, or because a lock program
// failed. It prints why a lock program failed.
func unlessOptional(ctx context.Context, w io.Writer, r live.Run, err error) error {
	switch {
	case err == nil || errors.Is(err, masters.ErrUnsupported):
		return nil
	case r.Scheme.Program != "" && ctx.Err() == nil:
		fmt.Fprintf(w, "\nWARNING: a measurement is missing: %v\n", err)
		return nil
	}
	return err
}

// measured returns the schemes whose acquisitions send different requests.
func measured(all []chaos.Scheme) []chaos.Scheme {
	names := []string{"setnx", "single", "single-failover", "redlock-naive", "redlock-one", "redlock", "redlock-rejoin"}
	return slices.DeleteFunc(slices.Clone(all), func(s chaos.Scheme) bool {
		return s.Program == "" && !slices.Contains(names, s.Base())
	})
}
