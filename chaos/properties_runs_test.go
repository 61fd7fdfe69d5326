//go:build unix && !race

package chaos_test

// This file simulates scripts and inspects their results.

import (
	"errors"
	"slices"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/check"
	"github.com/quorumlock/quorumlock/chaos/live"
	"github.com/quorumlock/quorumlock/chaos/sim"
)

// A run is one execution of a script, in the simulation or on real servers.
type run struct {
	script script
	lock   string // the name of a scheme, such as fiveMasters
	guard  chaos.Guard
	where  string // the kind of servers; "" for the simulation

	History chaos.History
	Verdict check.Verdict
	Err     error   // why the run stopped early, if it did
	retried []error // why each earlier attempt was discarded

	simulated *run // what a run on servers was compared with

	// These fields are set only for simulated runs.
	states []state // one per step, until the run becomes racy
	racy   bool    // timing could decide which client locks a master, so real servers may differ
}

// simulate runs a script in virtual time, and records the states that a run on servers must match.
func simulate(s script, lock string, guard chaos.Guard) run {
	r := run{script: s, lock: lock, guard: guard}
	scenario := s.scenario(func(x *execution) {
		r.racy = x.racy
		if !r.racy {
			r.states = append(r.states, x.state())
		}
	})
	r.History, r.Verdict, r.Err = sim.Play(scenario, schemeOf(lock), guard, nil)
	return r
}

// simulateWith returns a function that simulates any script with the given lock and guard.
func simulateWith(lock string, guard chaos.Guard) func(script) run {
	return func(s script) run { return simulate(s, lock, guard) }
}

// stalled reports whether the run is inconclusive because the machine stalled.
func (r run) stalled() bool { return isStall(r.Err) }

func isStall(err error) bool { return errors.Is(err, live.ErrBusy) }

// losesUpdate reports whether the run finished and lost an update.
func (r run) losesUpdate() bool { return r.Err == nil && r.Verdict.LostUpdates > 0 }

// refusesLock reports whether any attempt to acquire the lock failed.
func (r run) refusesLock() bool {
	return slices.ContainsFunc(r.History, func(e chaos.Event) bool { return e.Kind == chaos.Denied })
}

// refusesWrite reports whether the guard refused any write.
func (r run) refusesWrite() bool { return slices.ContainsFunc(r.History, isRefusedWrite) }

func isRefusedWrite(e chaos.Event) bool { return e.Kind == chaos.Refused && e.Op == chaos.Wrote }

// needsFencing reports whether a script loses an update without fencing.
func needsFencing(s script, lock string) bool { return simulate(s, lock, noFencing).losesUpdate() }

// count returns the number of elements that match.
func count[T any](all []T, matches func(T) bool) (n int) {
	for _, v := range all {
		if matches(v) {
			n++
		}
	}
	return n
}

// countNeedingFencing counts the runs whose scripts lose an update with this lock and no fencing.
func countNeedingFencing(runs []run, lock string) int {
	return count(runs, func(r run) bool { return needsFencing(r.script, lock) })
}
