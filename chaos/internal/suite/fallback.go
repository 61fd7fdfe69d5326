//go:build unix

package suite

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"slices"

	"github.com/quorumlock/quorumlock/chaos/internal/check/figures"
	"github.com/quorumlock/quorumlock/chaos/internal/live"
	"github.com/quorumlock/quorumlock/internal/servers/child"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/masters/embedded"
	"github.com/quorumlock/quorumlock/internal/servers/masters/probe"
)

// A feature is a capability that some runs need but that real masters do not have on every machine.
type feature struct {
	scenarios  string // description of the scenarios that need it
	onEmbedded string // what happens to those scenarios on embedded masters
	neededBy   func(live.Run) bool
	try        func(context.Context, *masters.Pool) *probe.Lack
}

var (
	clockStep = &feature{
		scenarios:  "the scenarios that step a master's clock",
		onEmbedded: "run on miniredis",
		neededBy:   func(r live.Run) bool { return r.Scenario.StepsMasterClock && r.Clusters == nil },
		try:        probe.Clock,
	}
	replication = &feature{
		scenarios:  "the scenarios with a replica",
		onEmbedded: "are skipped",
		neededBy:   func(r live.Run) bool { return r.Scenario.NeedsReplica },
		try:        probe.Replica,
	}
	sentinelGroup = &feature{
		scenarios:  "the scenarios with Sentinel",
		onEmbedded: "are skipped",
		neededBy:   func(r live.Run) bool { return r.Scenario.Sentinel != nil },
		try:        probe.Sentinel,
	}
	features = []*feature{clockStep, replication, sentinelGroup}
)

// fallbacks holds replacement masters for each feature that the suite's own masters lack.
type fallbacks struct {
	pools    map[*feature]*masters.Pool
	dirs     []string // the pools' temporary folders
	warnings []string // why each fallback was needed
	advice   string   // remedy for the first feature that no real masters support
}

// choose tests the masters in own for each feature that runs need. If a feature is missing, it
// falls back to the first suitable entry in kinds. If kinds is empty, nothing is tested.
func (f *fallbacks) choose(ctx context.Context, own *masters.Pool, kinds []masters.Kind, runs []live.Run) error {
	f.pools = map[*feature]*masters.Pool{}
	for _, feature := range features {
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

// replace opens a pool of the first kind that supports feature. Embedded masters are the last
// resort. They need no test, because they report any scenario they cannot run as not possible.
func (f *fallbacks) replace(ctx context.Context, feature *feature, kinds []masters.Kind, lack *probe.Lack) error {
	for _, kind := range kinds {
		if kind == embedded.Kind {
			f.pools[feature] = masters.NewPool(kind, "")
			f.advice = cmp.Or(f.advice, lack.Advice)
			warning := fmt.Sprintf("WARNING: %s %s: %s", feature.scenarios, feature.onEmbedded, lack.Cause)
			f.warnings = append(f.warnings, warning, lack.Advice)
			return nil
		}
		if _, ok := kind.(masters.Containers); ok && lack.OfMachine {
			// Containers need the same compiler as local processes, so pulling a Docker image would
			// not help.
			continue
		}
		choice, unfit := probe.Kind(ctx, kind)
		if unfit != nil {
			continue
		}
		dir, err := child.TempDirIn(choice.Parent)
		if err != nil {
			return err
		}
		f.dirs = append(f.dirs, dir)
		pool := masters.NewPool(kind, dir)
		if feature.try(ctx, pool) == nil {
			f.pools[feature] = pool
			warning := fmt.Sprintf("WARNING: %s run on %s: %s", feature.scenarios, choice.About, lack.Cause)
			f.warnings = append(f.warnings, warning)
			return nil
		}
		if err := pool.Close(); err != nil {
			return err
		}
	}
	return nil
}

// poolFor returns the pool to use for r, which is own unless it lacks a feature that r needs. If r
// needs two features and no real masters support one of them, it uses the embedded masters.
func (f *fallbacks) poolFor(r live.Run, own *masters.Pool) *masters.Pool {
	chosen := own
	for _, feature := range features {
		pool := f.pools[feature]
		if pool != nil && feature.neededBy(r) && chosen.String() != embedded.Kind.String() {
			chosen = pool
		}
	}
	return chosen
}

// measureFailover is like [live.MeasureFailover] but skips a lock that needs a replica if the
// masters do not support replication. A time measured on fallback masters would not be comparable
// with the others.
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
	for _, dir := range f.dirs {
		err = errors.Join(err, os.RemoveAll(dir))
	}
	return err
}
