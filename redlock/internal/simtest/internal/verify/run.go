package verify

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/internal/testing/simredis"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/plan"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/world"
)

// This file runs a plan from start to end: it sets up the masters and clients, starts the callers and
// faults, and finally closes the clients.

// A Config selects what a run reports.
type Config struct {
	OnlyChecker string // a regular expression for the names of the checkers that may fail
	Wire        bool   // add each Redis command to the event log
}

// A Result is the outcome of a run.
type Result struct {
	Failure  *Failure // the first violation of a guarantee, or nil
	Coverage Coverage
}

// A run is one execution of a plan. It makes the calls and injects the faults, and reports each of
// them to its recorder.
type run struct {
	*world.World
	*findings
	plan       plan.Plan
	recorder   *recorder
	triggers   *triggerSet
	processes  []*process
	goroutines sync.WaitGroup

	ctx    context.Context // the parent of all calls; canceled after the last check
	active context.Context // canceled at the end of the plan, or at the first failure
}

// Run executes a plan in virtual time, under all checkers. A violated guarantee does not fail t, so
// that the search can shrink the plan first.
func Run(t *testing.T, p plan.Plan, config Config) (result Result) {
	world.Run(t, p.Seed, len(p.Masters), func(w *world.World) {
		ctx, cancel := context.WithCancel(w.Context())
		active, stop := context.WithCancel(ctx)
		found := &findings{world: w, config: config, coverage: newCoverageCounter(), stopRun: stop}
		r := &run{World: w, findings: found, plan: p, recorder: newRecorder(w, p, found), ctx: ctx, active: active}
		r.setUp()
		if slices.ContainsFunc(p.Faults, plan.Fault.IsAimed) {
			r.tapNetwork()
		}

		r.execute()

		// Shut down, and check what the clients leave behind.
		stop()
		r.closeAll()
		cancel()
		r.goroutines.Wait()
		result = found.result()
	})
	return result
}

// execute starts the faults and the callers, and runs the periodic checks until the plan ends.
func (r *run) execute() {
	for _, f := range r.plan.Faults {
		r.goroutines.Go(func() { r.inject(f) })
	}
	for i, caller := range r.plan.Callers {
		r.processes[caller.Client].start(&r.plan.Callers[i])
	}
	for r.Now() < r.plan.Length && world.Sleep(r.active, tick) {
		r.recorder.checkWaiters()
		r.recorder.checkKeys()
	}
}

// setUp starts the masters and the clients, and then resets the time and the event log.
func (r *run) setUp() {
	for i, master := range r.Masters {
		master.StepClock(r.plan.Masters[i].Ahead)
		master.SetClockRate(1 + r.plan.Masters[i].Drift)
		master.SetAppendOnly(!r.plan.Hits(plan.FaultRestartVolatile, i))
		if r.plan.Hits(plan.FaultEvict, i) {
			master.AllowEviction()
		}
		master.Written = func(key, value string, life time.Duration) {
			r.recorder.checkKeyTTL(i, key, value, life)
		}
		master.Ran = func(from *simredis.Link, words []string, reply any) { r.noteCommand(i, from, words, reply) }
	}

	for i := range r.plan.Clients {
		p := r.newProcess(&r.plan.Clients[i])
		r.processes = append(r.processes, p)
		r.recorder.addProcess(p)
	}

	for _, p := range r.processes {
		if p.Starts {
			use(r, p.Start)(r.ctx) // a distant master may time out here, and is admitted later
		}
		p.fillPools()
		if !p.Cold {
			r.Must(p.WarmUp(r.ctx))
		}
	}

	time.Sleep(2 * time.Second)
	r.ResetLog()
}

// closeAll closes each client from two goroutines at once, even if faults are still active.
func (r *run) closeAll() {
	r.Note(world.AllLocks, "all clients are closed")
	for _, p := range slices.Repeat(r.processes, 2) {
		r.goroutines.Go(p.close)
	}
	r.recorder.checkAfterClose()
}

// noteCommand inspects a command that a master has executed, and logs it if Config.Wire is set.
func (r *run) noteCommand(master int, from *simredis.Link, words []string, reply any) {
	if slices.ContainsFunc(words, func(word string) bool { return strings.HasPrefix(word, badName) }) {
		r.check(badInput, false, world.AllLocks, "master %d gets %q", master, words)
	}

	sender := slices.IndexFunc(r.Clients, func(c *world.Client) bool { return c.Links[master] == from })
	if strings.EqualFold(words[0], "subscribe") {
		r.recorder.noteSubscription(words[1], sender)
	}

	if !r.config.Wire {
		return
	}
	if strings.HasPrefix(strings.ToUpper(words[0]), "EVAL") {
		words = words[3:] // without EVAL, the script and the number of keys
	}
	r.Note(world.AllLocks, "    client %d to master %d: %.300s: %.200q",
		sender, master, strings.Join(words, " | "), fmt.Sprint(reply))
}
