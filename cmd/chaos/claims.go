//go:build unix

package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"path/filepath"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/chaos/live"
	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/embedded"
	"github.com/quorumlock/quorumlock/chaos/report"
	"github.com/quorumlock/quorumlock/chaos/schemes"
)

const defaultPauses = 1500 * time.Millisecond

// measureClaims makes the measurements that only the claims need. A partial run measures only pauses, and only on request.
func (sel selection) measureClaims(ctx context.Context, w io.Writer, pool *masters.Pool, results *report.Results) error {
	complete := sel.partial() == "" && len(sel.external) == 0
	if complete {
		results.Disk = measureDisk(ctx, w, pool)
	}
	if complete || sel.pauses > 0 {
		each := cmp.Or(sel.pauses, defaultPauses)
		defer startBar(w, func(took time.Duration) string {
			return fmt.Sprintf("measuring pauses, about %v left", max(2*each-took, 0).Round(time.Second))
		})()
		results.Pauses = live.MeasurePauses(ctx, each)
	}
	return context.Cause(ctx)
}

// measureDisk returns nil if the harness cannot make the masters write to a disk, or if a measurement fails.
func measureDisk(ctx context.Context, w io.Writer, pool *masters.Pool) (all []report.DiskCost) {
	if pool.IsExisting() || pool.String() == embedded.Kind.String() {
		return nil
	}
	for _, scheme := range schemes.All() {
		if slices.Contains(report.Compared(), scheme.Name) {
			costs, err := live.MeasureDisk(ctx, live.Run{Pool: pool, Scheme: scheme})
			if err != nil {
				fmt.Fprintf(w, "\nWARNING: the cost of the disk is not measured: %v\n", err)
				return nil
			}
			all = append(all, costs...)
		}
	}
	return all
}

// addComparison adds the comparison with other systems that is below the folder of the results, if there is one.
func addComparison(r *report.Results, folder string) error {
	comparison, err := report.Load(filepath.Join(folder, comparisonFolder, resultsFile))
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil
	case err == nil:
		r.Comparison = &comparison
	}
	return err
}
