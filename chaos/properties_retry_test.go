//go:build unix && !race

package chaos_test

// This file tests which failures are retried, and that running a case again never hides a failure.
//
// A comparison runs a script on five real masters, and checks after each step that they match the
// simulation. A stall of the machine can cause a mismatch, so it retries before it reports one.

import (
	"errors"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/live"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

// bothClientsAcquire returns a script in which client 1 acquires the lock, and client 2 then tries to.
func bothClientsAcquire() script {
	return script{steps: []step{{action: work, client: 0}, {action: work, client: 1}}}
}

// liveRunWithStepHook is like liveRun, but calls hook instead of checkStep after each step.
func (c *comparison) liveRunWithStepHook(hook func(*execution)) live.Run {
	r := c.liveRun()
	r.Scenario.Play = c.simulated.script.scenario(hook).Play
	return r
}

// skipIfStalled skips the test if the machine stalled in every attempt.
func skipIfStalled(t *testing.T, r run) {
	t.Helper()
	if r.stalled() {
		testenv.Missing(t, "the machine is too busy for a conclusive run")
	}
}

// The masters delete the holder's key, as a bug in the Lua script would. Every attempt has the same
// bug, so a total of one safety violation proves that the unsafe run was not retried.
func TestComparisonRetriesOnlyWhatAStallCanExplain(t *testing.T) {
	require.NoError(t, openServers())
	tests := []struct {
		name           string
		beforeCheck    []string // the masters that delete the key before each step is checked
		afterCheck     []string // those that delete it afterward
		wantRule       rule
		wantViolations int // of safety, over all attempts
	}{
		{
			// Client 1's keys pass the check and then vanish, so client 2 gets the lock too.
			name:           "two holders",
			afterCheck:     []string{"A", "B", "C"},
			wantRule:       oneHolder,
			wantViolations: 1,
		},
		{
			// The first check finds client 1's key on only two masters.
			name:           "a lost majority",
			beforeCheck:    []string{"A", "B", "C"},
			wantRule:       keysOutlastLease,
			wantViolations: 1,
		},
		{
			// Four keys are safe, and a stall could have delayed the fifth. The run fails only because
			// the retries differ from the simulation in the same way.
			name:           "one missing key",
			beforeCheck:    []string{"A"},
			wantRule:       scriptAgrees,
			wantViolations: 0,
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			c := &comparison{simulated: simulate(bothClientsAcquire(), fiveMasters, fencing), on: chosen}
			r := c.liveRunWithStepHook(func(x *execution) {
				x.world.DropKey(tt.beforeCheck...)
				c.checkStep(x)
				x.world.DropKey(tt.afterCheck...)
			})
			violations := 0
			r.Each = func(e chaos.Event) {
				if e.Kind == chaos.Blamed {
					violations++
				}
			}

			got, err := c.runWithRetries(t.Context(), r)

			skipIfStalled(t, got)
			var f *failure
			require.ErrorAs(t, err, &f)
			assert.Equal(t, tt.wantRule, f.violated)
			assert.Equal(t, tt.wantViolations, violations)
		})
	}
}

// The bug affects one master only, so the holder keeps its majority. But the first check has seen
// the key there, and a stall cannot remove a key during its lease. So the run violates keysStay, a
// safety rule, and is not retried.
func TestComparisonFailsAtOnceIfAMasterDoesNotKeepAKey(t *testing.T) {
	require.NoError(t, openServers())
	tests := []struct {
		name      string
		injectBug func(*chaos.Script)
	}{
		{name: "deleted", injectBug: func(world *chaos.Script) { world.DropKey("A") }},
		{name: "expires early", injectBug: func(world *chaos.Script) { world.StepClock("A", world.TTL/4) }},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			c := &comparison{simulated: simulate(bothClientsAcquire(), fiveMasters, fencing), on: withClock}
			r := c.liveRunWithStepHook(func(x *execution) {
				c.checkStep(x)
				if isFirstStep := x.observed == 0; isFirstStep {
					tt.injectBug(x.world)
				}
			})
			r.Scenario.StepsMasterClock = true

			got, err := c.runWithRetries(t.Context(), r)

			skipIfStalled(t, got)
			var f *failure
			require.ErrorAs(t, err, &f)
			assert.Equal(t, keysStay, f.violated)
		})
	}
}

// If only the simulation shows a bug, the report must name that bug, and not blame the servers for differing.
func TestComparisonReportsAnUnsafeSimulatedRun(t *testing.T) {
	require.NoError(t, openServers())
	s := script{steps: []step{{action: work, client: 0}}}
	c := &comparison{simulated: simulate(s, fiveMasters, fencing), on: chosen}
	c.simulated.Verdict.TokenFaults = 1 // as if a token had repeated

	_, err := c.runWithRetries(t.Context(), c.liveRun())

	var f *failure
	require.ErrorAs(t, err, &f)
	reported := shrinkOnServers(t, f.run, f.violated)
	assert.Equal(t, tokensGrow, reported.violation())
}

// rapid runs a failing case again to shrink it. A bug that does not recur must still be reported.
func TestFindViolationReturnsARunThatFailedOnlyOnce(t *testing.T) {
	tests := []struct {
		name     string
		violated rule
	}{
		{name: "safety", violated: oneHolder},
		{name: "liveness", violated: clientsFinish},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			calls := 0
			failOnlyOnce := func(s script) run {
				calls++
				if calls == 1 {
					return run{script: s, Err: errors.New("a bug that appears only once")}
				}
				return run{script: s}
			}
			violation := func(r run) rule {
				if r.Err != nil {
					return tt.violated
				}
				return none
			}

			r, found := findViolation(t, longScripts(fiveMasters), failOnlyOnce, violation)

			require.True(t, found)
			assert.Equal(t, tt.violated, violation(r))
		})
	}
}

func TestSummaryBlamesTheMachineOnlyAfterAStall(t *testing.T) {
	differs := errors.New("the keys differ")
	runs := []run{
		{retried: nil},
		{retried: []error{live.ErrBusy}}, // a measured stall
		{retried: []error{differs}},
		{retried: []error{live.ErrBusy, differs}}, // counts as "without one", because of its second retry
	}

	assert.Equal(t, "REPEATED: 3 of 4 runs on servers, 1 after a measured stall and 2 without one.\n", retrySummary(runs))
}
