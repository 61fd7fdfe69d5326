//go:build unix && !race

package chaos_test

// This file compares a run on real servers with the simulation, and decides when to retry it.
//
// Each script is simulated first. The servers must then be in the same state after every step. A
// stall, in which a busy machine delays a client or a master, can cause a difference too, so a run
// that differs is retried with a longer lease. A run that violates a safety rule fails at once.

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/live"
	"github.com/quorumlock/quorumlock/chaos/live/masters"
)

// A difference is the first deviation of a run from the simulation. The zero value means none.
type difference struct {
	step int
	text string
}

// A failure is a run that violates a rule.
type failure struct {
	violated rule
	run      run
}

func (f *failure) Error() string { return string(f.violated) }

// confirmations is the number of attempts that must show the same difference. A request delayed by
// a busy machine can cause a difference too, but is unlikely to cause the same one repeatedly.
const confirmations = 3

// A comparison checks every attempt to run one script on real servers.
type comparison struct {
	simulated run
	on        *servers

	current difference   // of the attempt in progress
	earlier []difference // one for each finished attempt
}

// checkStep stops the run if the masters' state is unsafe or differs from the simulation.
func (c *comparison) checkStep(x *execution) {
	for _, holder := range x.clients {
		if holder.needsLease {
			keysOutlastLease.violatedIf(x.world, holder.outlastsKeys())
			holder.checkKeysWillStay()
		}
	}

	// The simulation stops recording states once two clients could race for a master, because either
	// may win. Later steps cannot be compared.
	if x.observed >= len(c.simulated.states) {
		return
	}
	text := cmp.Or(x.state().differenceFrom(c.simulated.states[x.observed]), x.earlyExpiry())
	if text != "" && x.world.Running() {
		c.current = difference{step: x.observed, text: text}
		x.world.Require(false, text) // makes this attempt inconclusive
	}
}

// liveRun describes a run of the script on servers that must have the simulation's outcome.
func (c *comparison) liveRun() live.Run {
	want := c.simulated
	scenario := want.script.scenario(c.checkStep)
	scenario.Expect = map[string]chaos.Expectation{want.lock: {want.guard: want.Verdict.Outcome}}
	return live.Run{Pool: c.on.Pool, Scenario: scenario, Scheme: schemeOf(want.lock), Guard: want.guard}
}

// runWithRetries runs the script, and retries with twice the lease after a step that fails or
// differs from the simulation. The error is a *failure if the lock is at fault.
func (c *comparison) runWithRetries(ctx context.Context, r live.Run) (run, error) {
	// If a bug appears only in the simulated run, the servers must not be blamed for differing.
	if violated := c.simulated.safetyViolation(); violated != none {
		return run{}, &failure{violated: violated, run: c.simulated}
	}

	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	var retried []error
	cancelIfLockIsAtFault := func(missed live.Result) { // called before each retry
		if err := c.judge(c.runOf(missed), confirmations); err != nil {
			cancel(err)
			return
		}
		retried = append(retried, missed.Err)
		fmt.Fprintln(os.Stderr, "   ... repeating a case with twice the lease:", missed.Err)
	}
	result, _, err := live.PlayUntilReached(ctx, r, cancelIfLockIsAtFault)
	if err := cmp.Or(context.Cause(ctx), err); err != nil {
		return run{}, err
	}
	if errors.Is(result.Err, masters.ErrUnsupported) {
		return run{}, fmt.Errorf("%s cannot run a case: %w", c.on.about, result.Err)
	}

	last := c.runOf(result)
	last.retried = retried
	const once = 1 // no retry is left to confirm a difference
	return last, c.judge(last, once)
}

// judge returns a *failure if the current run is unsafe, or if its difference has appeared limit
// times and no stall was measured. It prepares c for the next run.
func (c *comparison) judge(r run, limit int) error {
	if violated := r.safetyViolation(); violated != none {
		return &failure{violated: violated, run: r}
	}

	latest := c.current
	c.current = difference{}
	c.earlier = append(c.earlier, latest)

	timesSeen := count(c.earlier, func(d difference) bool { return d == latest })
	confirmed := latest.text != "" && timesSeen >= limit
	if confirmed && !r.stalled() {
		return &failure{violated: scriptAgrees, run: r}
	}
	return nil
}

// runOf converts the result of one attempt on servers to a run.
func (c *comparison) runOf(result live.Result) run {
	simulated := c.simulated
	return run{
		script:    simulated.script,
		lock:      simulated.lock,
		guard:     simulated.guard,
		where:     c.on.about,
		simulated: &simulated,
		History:   result.History,
		Verdict:   result.Verdict,
		Err:       result.Err,
	}
}
