//go:build unix

package property

// This file runs scripts on real servers for a test. An unsafe run always fails the test, but a run
// that a busy machine has only left inconclusive is reported and does not count as evidence.

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/quorumlock/quorumlock/chaos/internal/property/execute"
	"github.com/quorumlock/quorumlock/chaos/internal/property/gen"
	"github.com/quorumlock/quorumlock/chaos/internal/soak"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// RunOnServers runs a script on real servers. It fails the test if the run is unsafe or disagrees
// with the simulation, and skips the test if the machine is too busy even with the longest lease.
func (env *Env) RunOnServers(t *testing.T, s gen.Script, sys execute.System) execute.Run {
	t.Helper()
	return env.runAllOnServers(t, []gen.Script{s}, sys)[0]
}

// runAllOnServers is like RunOnServers, but runs several scripts concurrently. Inconclusive runs
// are reported and left out of the result.
func (env *Env) runAllOnServers(t *testing.T, scripts []gen.Script, sys execute.System) []execute.Run {
	t.Helper()
	pools, err := env.OpenServers()
	testenv.NoError(t, err)

	const maxConcurrent = 8
	runs := make([]execute.Run, len(scripts))
	var ended atomic.Int32
	stopProgress := soak.Every(10*time.Second, func() {
		fmt.Fprintf(os.Stderr, "   ... %d of %d cases done\n", ended.Load(), len(scripts))
	})
	comparisons, ctx := errgroup.WithContext(t.Context())
	comparisons.SetLimit(maxConcurrent)
	for i, script := range scripts {
		comparisons.Go(func() (err error) {
			runs[i], err = env.Compare(ctx, script, sys, pools)
			ended.Add(1)
			return err
		})
	}
	err = comparisons.Wait()
	stopProgress()
	if f, failed := errors.AsType[*execute.Failure](err); failed {
		env.Fail(t, f.Violated, env.ShrinkOnServers(t.Context(), f.Run, f.Violated, pools))
	}
	testenv.NoError(t, err)

	env.serverRuns = append(env.serverRuns, runs...)
	return env.requireConclusiveRuns(t, runs)
}

// requireConclusiveRuns returns the runs that no stall has spoiled, and skips the test if there are
// none. It fails the test if a run stopped early for any other reason.
func (env *Env) requireConclusiveRuns(t *testing.T, runs []execute.Run) []execute.Run {
	t.Helper()
	for _, r := range runs {
		if r.Stalled() {
			fmt.Println("   INCONCLUSIVE: one run does not count:", r.Err)
		} else if r.Err != nil {
			env.Fail(t, r.Violation(), r)
		}
	}

	runs = slices.DeleteFunc(runs, execute.Run.Stalled)
	if len(runs) == 0 {
		fmt.Println("   NOT TESTED: the rest of this property. Rerun it on a quieter machine:",
			env.Flags.ReproduceCommand())
		testenv.Missing(t, "the machine is too busy for a conclusive run of a property")
	}
	return runs
}
