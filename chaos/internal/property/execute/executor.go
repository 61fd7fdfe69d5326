package execute

// This file defines the Executor, and runs scripts in virtual time.

import (
	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/property/gen"
	"github.com/quorumlock/quorumlock/chaos/internal/sim"
)

// A System is a lock, together with the guard of the counter that the lock protects.
type System struct {
	Lock  string // the name of a scheme, such as gen.FiveMasters
	Guard chaos.Guard
}

// Hooks are the methods that package chaos has only in its own tests, in export_test.go. No other
// package can refer to them, so TestMain passes them in. All of them are required.
type Hooks struct {
	// KeyOn returns the state of the lock's key and token counter on a master.
	KeyOn func(world *chaos.Script, master string) chaos.Key

	// Narrate records a phrase about the client for the run's story.
	Narrate func(c *chaos.Client, phrase string)

	// GrantedDuringLease reports whether another client's lease was valid at c's last grant.
	GrantedDuringLease func(c *chaos.Client) bool
}

// An Executor runs scripts. It is safe for concurrent use.
type Executor struct {
	hooks Hooks
}

// NewExecutor returns an Executor that observes its runs through the hooks.
func NewExecutor(hooks Hooks) Executor { return Executor{hooks: hooks} }

// Simulate runs a script in virtual time, and records the states that a run on servers must match.
func (e Executor) Simulate(s gen.Script, sys System) Run {
	r := Run{Script: s, Lock: sys.Lock, Guard: sys.Guard}
	scenario := e.scenario(s, func(x *Execution) {
		r.Racy = x.racy
		if !r.Racy {
			r.states = append(r.states, x.state())
		}
	})
	r.History, r.Verdict, r.Err = sim.Play(scenario, gen.SchemeOf(sys.Lock), sys.Guard, nil)
	return r
}

// Simulator returns a function that simulates any script on the given system.
func (e Executor) Simulator(sys System) func(gen.Script) Run {
	return func(s gen.Script) Run { return e.Simulate(s, sys) }
}

// NeedsFencing reports whether a script loses an update with this lock and no fencing.
func (e Executor) NeedsFencing(s gen.Script, lock string) bool {
	return e.Simulate(s, System{Lock: lock, Guard: chaos.NoGuard}).LosesUpdate()
}
