//go:build unix

package suite

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/chaos/internal/check/figures"
	"github.com/quorumlock/quorumlock/chaos/internal/live"
	"github.com/quorumlock/quorumlock/chaos/internal/report"
	"github.com/quorumlock/quorumlock/chaos/internal/schemes"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/masters/embedded"
)

// DefaultPauses is how long a complete run measures process pauses in each state, idle and busy.
const DefaultPauses = 1500 * time.Millisecond

// measureClaims takes the measurements that are needed only to evaluate Kleppmann's and antirez's
// claims. A short or partial run, or one with external locks, measures only pauses, on request.
func (sel selection) measureClaims(ctx context.Context, w io.Writer, pool *masters.Pool, results *report.Results) error {
	complete := sel.partial() == "" && len(sel.external) == 0 && !sel.Short()
	if complete {
		results.Disk = sel.measureDisk(ctx, w, pool)
	}
	if complete || sel.Pauses > 0 {
		perState := cmp.Or(sel.Pauses, DefaultPauses)
		defer sel.startProgress(w, func(took time.Duration) string {
			return fmt.Sprintf("measuring this machine's pauses for another %v", max(2*perState-took, 0).Round(time.Second))
		})()
		results.Pauses = live.MeasurePauses(ctx, perState)
	}
	return context.Cause(ctx)
}

// measureDisk measures the cost of persisting locks to disk. It returns nil if the harness cannot
// make the masters write to disk or if a measurement fails.
func (sel selection) measureDisk(ctx context.Context, w io.Writer, pool *masters.Pool) (all []figures.DiskCost) {
	if pool.IsExisting() || pool.String() == embedded.Kind.String() {
		return nil
	}
	defer sel.startProgress(w, func(time.Duration) string { return "measuring the cost of persistence" })()
	for _, scheme := range schemes.All() {
		if slices.Contains(report.Compared(), scheme.Name) {
			costs, err := live.MeasureDisk(ctx, live.Run{Pool: pool, Scheme: scheme})
			if err != nil {
				fmt.Fprintf(w, "\nWARNING: could not measure the cost of persistence: %v\n", err)
				return nil
			}
			all = append(all, costs...)
		}
	}
	return all
}
