//go:build unix && !race

package chaos_test

import (
	"context"
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos/live"
)

// shortestPruned prunes a counterexample both as rapid shrank it and as rapid found it, and returns
// the shorter result. rapid may have replaced a partition with extra steps that shift the timing.
func shortestPruned(execute func(script) run, breaks func(run) bool, shrunk, original run) run {
	shrunk = prunedRun(execute, breaks, shrunk)
	original = prunedRun(execute, breaks, original)
	if len(original.script.steps) < len(shrunk.script.steps) {
		return original
	}
	return shrunk
}

// prunedRun prunes the script of a failed run, and returns the shortest run that still fails.
func prunedRun(execute func(script) run, breaks func(run) bool, failed run) run {
	shortest := failed
	failed.script.prune(func(s script) bool {
		r := execute(s)
		if !breaks(r) {
			return false
		}
		shortest = r
		return true
	})
	return shortest
}

// shrinkOnServers shrinks a failure that the simulation does not show. That takes real time, so it
// gives up after a minute, or at once if the failure is intermittent.
func shrinkOnServers(t *testing.T, failed run, violated rule) run {
	if wasSimulated := failed.where == ""; wasSimulated {
		return failed
	}
	fmt.Fprintln(os.Stderr, "   ... a case failed; shrinking it for up to a minute")
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()

	shortest, fails := failsAgainOnServers(ctx, failed.script, failed, violated)
	if !fails {
		fmt.Fprintln(os.Stderr, "   ... the failure is intermittent, so the case is not shrunk")
		return failed
	}
	failed.script.prune(func(s script) bool {
		// If the simulation reports the same events, the removed parts had no effect, so the slow run
		// on servers is unnecessary.
		if simulate(s, failed.lock, failed.guard).story() == shortest.simulated.story() {
			return true
		}
		if ctx.Err() != nil {
			return false
		}
		shorter, stillFails := failsAgainOnServers(ctx, s, failed, violated)
		if stillFails {
			shortest = shorter
		}
		return stillFails
	})
	return shortest
}

// failsAgainOnServers runs s once with the lock, guard and servers of a failed run, and reports
// whether it violates the same rule.
func failsAgainOnServers(ctx context.Context, s script, failed run, violated rule) (run, bool) {
	c := &comparison{simulated: simulate(s, failed.lock, failed.guard), on: serversFor(failed.script)}
	result, err := live.Play(ctx, c.liveRun())
	if err != nil {
		return run{}, false
	}
	r := c.runOf(result)
	stillDiffers := violated == scriptAgrees && c.current.text != ""
	return r, stillDiffers || r.violation() == violated
}
