//go:build unix && !race

package chaos_test

// How a run on servers is compared with the simulation after every step.

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/live"
)

// A state is what the servers and the simulation must have in common after a step. It has no tokens, because they follow the clocks.
type state struct {
	holds          [2]bool
	keys, counters masterSet
}

func (x *execution) state() state {
	s := state{holds: [2]bool{x.clients[0].holds, x.clients[1].holds}}
	for i, master := range x.world.Masters() {
		key := x.world.KeyOn(master)
		if key.Held {
			s.keys |= 1 << i
		}
		if key.Counter > 0 {
			s.counters |= 1 << i
		}
	}
	s.keys &^= x.contested()
	return s
}

// differenceFrom describes how a state on servers differs from the simulated one, or returns "".
func (s state) differenceFrom(simulated state) string {
	switch {
	case s.holds != simulated.holds:
		return "the last request for the lock has the opposite result in the simulation"
	case s.keys != simulated.keys:
		return fmt.Sprintf("the lock's key is on %v, but in the simulation it is on %v", s.keys, simulated.keys)
	case s.counters != simulated.counters:
		return fmt.Sprintf("the token counter is on %v, but in the simulation it is on %v", s.counters, simulated.counters)
	}
	return ""
}

// earlyExpiry describes a key on servers that will expire while all leases are still valid, or returns "". It reads the time after
// the key's TTL, so a stall can only make the key seem to last longer.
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

// A disagreement is a run on servers that has stopped at its first difference from the simulation.
type disagreement struct {
	step int
	text string
	run  run
}

func (d *disagreement) Error() string { return d.text }

// confirmations is how often the same difference must appear, each time with twice the lease. A request that a busy machine has
// delayed causes a difference too, but only a bug repeats it.
const confirmations = 3

// A comparison checks the runs of one script on servers.
type comparison struct {
	simulated run
	on        *servers

	difference *disagreement // of the current run
	last       *disagreement // of an earlier run
	repeats    int           // of last
}

func (c *comparison) liveRun() live.Run {
	want := c.simulated
	scenario := want.script.scenario(func(x *execution) {
		if x.observed >= len(want.states) {
			return
		}
		if text := cmp.Or(x.state().differenceFrom(want.states[x.observed]), x.earlyExpiry()); text != "" && x.world.Running() {
			c.difference = &disagreement{step: x.observed, text: text}
			x.world.Require(false, text)
		}
	})
	scenario.Expect = map[string]chaos.Expectation{want.lock: {want.guard: want.Verdict.Outcome}}
	return live.Run{Pool: c.on.Pool, Scenario: scenario, Scheme: schemeOf(want.lock), Guard: want.guard}
}

// conclude takes the result of the current run. It returns a disagreement once a busy machine cannot explain it.
func (c *comparison) conclude(result live.Result) *disagreement {
	d := c.difference
	if c.difference = nil; d == nil {
		return nil
	}
	if c.last == nil || c.last.step != d.step || c.last.text != d.text {
		c.repeats = 0
	}
	c.last, d.run = d, c.runOf(result)
	if c.repeats++; c.repeats < confirmations || d.run.wasSpoiled() {
		return nil
	}
	return d
}

func (c *comparison) runOf(result live.Result) run {
	s := c.simulated
	return run{script: s.script, lock: s.lock, guard: s.guard, where: c.on.about, History: result.History, Verdict: result.Verdict, Err: result.Err}
}

func (d *disagreement) fail(t *testing.T) {
	t.Helper()
	fail(t, scriptAgrees, shortenOnServers(t, d.run, func(_ run, again *disagreement) bool { return again != nil }))
}

// shortenOnServers prunes the script of a failure that the simulation does not show. That takes real time, so it stops after a minute.
func shortenOnServers(t *testing.T, failed run, stillFails func(run, *disagreement) bool) run {
	fmt.Fprintln(os.Stderr, "   ... a case has failed; shrinking it for up to a minute")
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	on, shortest := serversFor(failed.script), failed
	failed.script.pruned(func(s script) bool {
		c := &comparison{simulated: simulate(s, failed.lock, failed.guard), on: on}
		if onlyIdleStepsAreGone := c.simulated.story() == shortest.inSimulation().story(); onlyIdleStepsAreGone || ctx.Err() != nil {
			return onlyIdleStepsAreGone
		}
		result, err := live.Play(ctx, c.liveRun())
		if err != nil || !stillFails(c.runOf(result), c.difference) {
			return false
		}
		shortest = c.runOf(result)
		return true
	})
	return shortest
}
