//go:build unix && !race

package chaos_test

// This file tests which failures are retried, and that running a case again never hides a failure.
//
// A comparison runs a script on five real masters, and checks after each step that they match the
// simulation. A stall of the machine can cause a mismatch, so it retries before it reports one.
//
// These tests are here instead of in package execute, because a run needs export_test.go.

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/property/execute"
	"github.com/quorumlock/quorumlock/chaos/internal/property/gen"
	"github.com/quorumlock/quorumlock/chaos/internal/property/rule"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// bothClientsAcquire returns a script in which client 1 acquires the lock, and client 2 then
// tries to.
func bothClientsAcquire() gen.Script {
	return gen.Script{Steps: []gen.Step{{Action: gen.Work, Client: 0}, {Action: gen.Work, Client: 1}}}
}

// skipIfStalled skips the test if the machine stalled in every attempt.
func skipIfStalled(t *testing.T, r execute.Run) {
	t.Helper()
	if r.Stalled() {
		testenv.Missing(t, "the machine is too busy for a conclusive run")
	}
}

// The masters delete the holder's key, as a bug in the Lua script would. Every attempt has the same
// bug, so a total of one safety violation proves that the unsafe run was not retried.
func TestComparisonRetriesOnlyWhatAStallCanExplain(t *testing.T) {
	servers, err := env.OpenServers()
	require.NoError(t, err)
	tests := []struct {
		name           string
		beforeCheck    []string // the masters that delete the key before each step is checked
		afterCheck     []string // those that delete it afterward
		wantRule       rule.Rule
		wantViolations int // of safety, over all attempts
	}{
		{
			// Client 1's keys pass the check and then vanish, so client 2 gets the lock too.
			name:           "two holders",
			afterCheck:     []string{"A", "B", "C"},
			wantRule:       rule.OneHolder,
			wantViolations: 1,
		},
		{
			// The first check finds client 1's key on only two masters.
			name:           "a lost majority",
			beforeCheck:    []string{"A", "B", "C"},
			wantRule:       rule.KeysOutlastLease,
			wantViolations: 1,
		},
		{
			// Four keys are safe, and a stall could have delayed the fifth. The run fails only
			// because the retries differ from the simulation in the same way.
			name:           "one missing key",
			beforeCheck:    []string{"A"},
			wantRule:       rule.ScriptAgrees,
			wantViolations: 0,
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			t.Parallel()
			c := env.NewComparison(env.Simulate(bothClientsAcquire(), fencedRedlock), servers.Chosen)
			r := c.LiveRun(func(x *execute.Execution) {
				x.World.DropKey(tt.beforeCheck...)
				c.CheckStep(x)
				x.World.DropKey(tt.afterCheck...)
			})
			violations := 0
			r.Each = func(e chaos.Event) {
				if e.Kind == chaos.Blamed {
					violations++
				}
			}

			got, err := c.RunWithRetries(t.Context(), r)

			skipIfStalled(t, got)
			var f *execute.Failure
			require.ErrorAs(t, err, &f)
			assert.Equal(t, tt.wantRule, f.Violated)
			assert.Equal(t, tt.wantViolations, violations)
		})
	}
}

// The bug affects one master only, so the holder keeps its majority. But the first check has seen
// the key there, and a stall cannot remove a key during its lease. So the run violates
// rule.KeysStay, a safety rule, and is not retried.
func TestComparisonFailsAtOnceIfAMasterDoesNotKeepAKey(t *testing.T) {
	servers, err := env.OpenServers()
	require.NoError(t, err)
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
			c := env.NewComparison(env.Simulate(bothClientsAcquire(), fencedRedlock), servers.WithClock)
			r := c.LiveRun(func(x *execute.Execution) {
				c.CheckStep(x)
				if isFirstStep := x.StepsDone == 0; isFirstStep {
					tt.injectBug(x.World)
				}
			})
			r.Scenario.StepsMasterClock = true

			got, err := c.RunWithRetries(t.Context(), r)

			skipIfStalled(t, got)
			var f *execute.Failure
			require.ErrorAs(t, err, &f)
			assert.Equal(t, rule.KeysStay, f.Violated)
		})
	}
}

// If only the simulation shows a bug, the report must name that bug, and not blame the servers
// for differing.
func TestComparisonReportsAnUnsafeSimulatedRun(t *testing.T) {
	servers, err := env.OpenServers()
	require.NoError(t, err)
	s := gen.Script{Steps: []gen.Step{{Action: gen.Work, Client: 0}}}
	simulated := env.Simulate(s, fencedRedlock)
	simulated.Verdict.TokenFaults = 1 // as if a token had repeated
	c := env.NewComparison(simulated, servers.Chosen)

	_, err = c.RunWithRetries(t.Context(), c.LiveRun(c.CheckStep))

	var f *execute.Failure
	require.ErrorAs(t, err, &f)
	reported := env.ShrinkOnServers(t.Context(), f.Run, f.Violated, servers)
	assert.Equal(t, rule.TokensGrow, reported.Violation())
}
