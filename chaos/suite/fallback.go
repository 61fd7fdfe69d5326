//go:build unix

package suite

import (
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/quorumlock/quorumlock/chaos/check/figures"
	"github.com/quorumlock/quorumlock/chaos/live"
	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/embedded"
	"github.com/quorumlock/quorumlock/internal/child"
	"github.com/quorumlock/quorumlock/internal/trial"
)

// A feature is something that some runs need, and that real masters cannot do on every machine.
type feature struct {
	scenarios  string // names the scenarios that need it
	onStandIns string // what becomes of them on embedded masters
	neededBy   func(live.Run) bool
	try        func(context.Context, *masters.Pool) error
}

var (
	clockStep = &feature{
		scenarios:  "the scenarios that step a master's clock",
		onStandIns: "run on stand-ins for Redis",
		neededBy:   func(r live.Run) bool { return r.Scenario.StepsMasterClock && r.Clusters == nil },
		try:        trial.Clock,
	}
	replication = &feature{
		scenarios:  "the scenarios with a replica",
		onStandIns: "are left out",
		neededBy:   func(r live.Run) bool { return r.Scenario.NeedsReplica },
		try:        trial.Replica,
	}
	sentinelGroup = &feature{
		scenarios:  "the scenarios with Sentinel",
		onStandIns: "are left out",
		neededBy:   func(r live.Run) bool { return r.Scenario.Sentinel != nil },
		try:        trial.Sentinel,
	}
)

// fallbacks has the masters for each feature that the suite's own masters lack.
type fallbacks struct {
	pools    map[*feature]*masters.Pool
	dir      string   // of the pools; "" before the first one
	warnings []string // one line for each pool
}

// choose tries the features that the runs need on the masters of own. For each feature that fails, it
// takes the first of the kinds that can replace them. Without kinds it tries nothing.
func (f *fallbacks) choose(ctx context.Context, own *masters.Pool, kinds []masters.Kind, runs []live.Run) error {
	f.pools = map[*feature]*masters.Pool{}
	for _, feature := range []*feature{clockStep, replication, sentinelGroup} {
		if len(kinds) == 0 || !slices.ContainsFunc(runs, feature.neededBy) {
			continue
		}
		if lack := feature.try(ctx, own); lack != nil && ctx.Err() == nil {
			if err := f.replace(ctx, feature, kinds, lack); err != nil {
				return err
			}
		}
	}
	return context.Cause(ctx)
}

// replace opens a pool of the first kind that has the feature. Embedded masters are the last resort,
// and need no trial: they report a scenario that they cannot play as not possible.
func (f *fallbacks) replace(ctx context.Context, feature *feature, kinds []masters.Kind, lack error) (err error) {
	if f.dir == "" {
		if f.dir, err = child.TempDir(); err != nil {
			return err
		}
	}
	use := func(pool *masters.Pool, outcome string) {
		f.pools[feature] = pool
		f.warnings = append(f.warnings, fmt.Sprintf("WARNING: %s %s. Reason: %v", feature.scenarios, outcome, lack))
	}
	// Containers need the same compiler as processes, so without it Docker would pull an image in vain.
	machineLacksIt := errors.Is(lack, masters.ErrUnsupported)
	for _, kind := range kinds {
		pool := masters.NewPool(kind, f.dir)
		if kind == embedded.Kind {
			use(pool, feature.onStandIns)
			return nil
		}
		if machineLacksIt {
			continue
		}
		if about, err := trial.Kind(ctx, kind); err == nil && feature.try(ctx, pool) == nil {
			use(pool, "run on "+about)
			return nil
		}
		if err := pool.Close(); err != nil {
			return err
		}
	}
	return nil
}

// poolFor returns the masters that play a run: those of own, unless they lack what the run needs.
func (f *fallbacks) poolFor(r live.Run, own *masters.Pool) *masters.Pool {
	for feature, pool := range f.pools {
		if feature.neededBy(r) {
			return pool
		}
	}
	return own
}

// measureFailover is [live.MeasureFailover], but it leaves out a lock whose failover needs a replica
// that the masters cannot have. A time from other masters could not be compared with the rest.
func (f *fallbacks) measureFailover(ctx context.Context, r live.Run, m *figures.Measures) error {
	needsReplica := r.Scheme.Masters == 1 && r.Clusters == nil
	if needsReplica && f.pools[replication] != nil {
		return nil
	}
	return live.MeasureFailover(ctx, r, m)
}

func (f *fallbacks) close() (err error) {
	for _, pool := range f.pools {
		err = errors.Join(err, pool.Close())
	}
	return errors.Join(err, os.RemoveAll(f.dir))
}
