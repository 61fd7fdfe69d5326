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
	"slices"
	"testing"
	"time"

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

// A state is the part of the system that must match the simulation after each step. Tokens are left
// out because they depend on the clocks.
type state struct {
	holds    [2]bool   // whether each client holds the lock
	keys     masterSet // the masters that have the lock's key
	counters masterSet // the masters that have a token counter
}

// state reads the current state from the clients and the masters.
func (x *execution) state() state {
	s := state{holds: [2]bool{x.clients[0].holds, x.clients[1].holds}}
	for i, master := range x.world.Masters() {
		key := x.world.KeyOn(master)
		if key.Held {
			s.keys |= 1 << i // a masterSet has one bit per master
		}
		if key.Counter > 0 {
			s.counters |= 1 << i
		}
	}
	s.keys &^= x.contested() // timing decides whether these masters have the key
	return s
}

// differenceFrom describes how a state on servers differs from the simulated one, or returns "".
func (s state) differenceFrom(simulated state) string {
	switch {
	case s.holds != simulated.holds:
		return "the last acquisition attempt has the opposite result in the simulation"
	case s.keys != simulated.keys:
		return fmt.Sprintf("the lock's key is on %v, but in the simulation it is on %v", s.keys, simulated.keys)
	case s.counters != simulated.counters:
		return fmt.Sprintf("the token counter is on %v, but in the simulation it is on %v", s.counters, simulated.counters)
	}
	return ""
}

// earlyExpiry returns a description if any key will expire before the earliest lease, or "". It
// reads the time after the key's TTL, so a stall can only overestimate the key's lifetime.
func (x *execution) earlyExpiry() string {
	var leaseEnds []time.Duration
	for _, c := range x.clients {
		if c.needsLease {
			leaseEnds = append(leaseEnds, c.Until())
		}
	}
	if len(leaseEnds) == 0 {
		return ""
	}

	for _, master := range x.world.Masters() {
		if ttl := x.world.KeyTTL(master); ttl > 0 && x.world.Now()+ttl < slices.Min(leaseEnds) {
			return "the lock's key will expire before the holder's lease, which it never does in the simulation"
		}
	}
	return ""
}

// outlastsKeys reports whether the client's lease outlasts its majority of keys. A key that an
// injected fault has destroyed still counts. Like earlyExpiry, it reads the time after the TTL.
func (c *client) outlastsKeys() bool {
	lasting := 0
	for _, master := range c.world.Masters() {
		ttl := c.world.KeyTTL(master)
		keyLasts := c.world.Now()+ttl >= c.Until()
		if keyLasts || master == c.lostKeyOn {
			lasting++
		}
	}
	majority := len(c.world.Masters())/2 + 1
	return lasting < majority
}

// checkKeysWillStay stops the run if one of the holder's keys will expire during its lease. No step
// would see that loss, because a script either releases the lock soon or waits for the whole lease.
func (c *client) checkKeysWillStay() {
	for _, master := range c.keysSeen {
		if ttl := c.world.KeyTTL(master); ttl > 0 && c.leaseOutlasts(ttl) {
			c.Narrate("has a key on master " + master + " that will EXPIRE during its lease")
			keysStay.violatedIf(c.world, true)
		}
	}
}
