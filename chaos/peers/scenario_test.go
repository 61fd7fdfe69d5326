//go:build unix

package main

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/live"
	"github.com/quorumlock/quorumlock/chaos/internal/overview"
	"github.com/quorumlock/quorumlock/chaos/internal/scenarios"
	"github.com/quorumlock/quorumlock/chaos/peers/internal/locks"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// In every system, a lease can expire while its holder is paused. Only a guard at the resource
// prevents the corruption.
func TestPausedHolderBreaksEveryLockWithALease(t *testing.T) {
	for _, kind := range locks.All() {
		t.Run(kind.Name, func(t *testing.T) {
			t.Parallel()
			needServers(t, kind)
			r := newRun(t, kind)

			result := runScenario(t, r, "gc-pause", chaos.NoGuard)
			if r.Scheme.NoLease {
				// There is no lease for the pause to outlast, so the harness must refuse the scenario.
				require.ErrorIs(t, result.Err, masters.ErrUnsupported)
				return
			}
			assertOutcome(t, result, chaos.Breaks)

			// The same pause is harmless with fencing, or with optimistic locking if there are no tokens.
			guard := chaos.GuardCAS
			if kind.Token {
				guard = chaos.GuardReadsWrites
			}
			assertOutcome(t, runScenario(t, r, "gc-pause", guard), chaos.Holds)
		})
	}
}

// The harness's own tests check that redlock-published has the outcomes that the scenarios expect of it.
func TestRedsyncHasTheOutcomesOfThePublishedAlgorithm(t *testing.T) {
	kind, err := locks.ByName("redsync")
	require.NoError(t, err)
	needServers(t, kind)
	testenv.Compiler(t) // for the library that shifts a server's clock
	r := newRun(t, kind)

	for _, name := range overview.Scenarios() {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			scenario, err := scenarios.ByName(name)
			require.NoError(t, err)

			result := runScenario(t, r, name, chaos.NoGuard)

			assertOutcome(t, result, scenario.Expect["redlock-published"][chaos.NoGuard])
		})
	}
}

func TestClusterHoldsWithoutItsLeader(t *testing.T) {
	kind, err := locks.ByName("etcd") // which every machine can run
	require.NoError(t, err)

	result := runScenario(t, newRun(t, kind), "leader-killed", chaos.NoGuard)

	assertOutcome(t, result, chaos.Holds)
	assert.True(t, result.Available, "history:\n%s", result.History)
	assert.Contains(t, result.History.String(), locks.ErrHeld.Error(), "the new leader must have refused client 2")
}

func TestRestartWithDataBreaksOnlyTheAdvisoryLock(t *testing.T) {
	scenario, err := scenarios.ByName("crash-aof")
	require.NoError(t, err)
	require.True(t, scenario.AnySystem)

	for name, want := range map[string]chaos.Outcome{
		"etcd": chaos.Holds, "zookeeper": chaos.Holds, "postgres-row": chaos.Holds, "postgres-advisory": chaos.Breaks,
	} {
		t.Run(name, func(t *testing.T) {
			kind, err := locks.ByName(name)
			require.NoError(t, err)
			needServers(t, kind)

			assertOutcome(t, runScenario(t, newRun(t, kind), scenario.Name, chaos.NoGuard), want)
		})
	}
}

// newRun returns a run with a lock and its servers, but no scenario yet.
func newRun(t *testing.T, kind locks.Kind) live.Run {
	r := live.Run{Scheme: chaos.Scheme{Name: kind.Name, Program: command("lock", kind.Name), Masters: kind.Count}}
	if kind.Servers == "redis" {
		r.Pool = masters.NewPool(masters.Process, t.TempDir())
		t.Cleanup(func() { require.NoError(t, r.Pool.Close()) })
	} else {
		r.Clusters = newPool(t, kind)
	}

	var err error
	r.Scheme, _, err = live.Probe(testenv.Bounded(t), r)
	require.NoError(t, err)
	return r
}

// runScenario runs the named scenario, and retries if the machine is too slow.
func runScenario(t *testing.T, r live.Run, scenario string, guard chaos.Guard) live.Result {
	var err error
	r.Scenario, err = scenarios.ByName(scenario)
	require.NoError(t, err)
	r.Scenario.TTL = max(r.Scenario.TTL, time.Second) // not every system supports shorter leases
	r.Guard = guard

	result, _, err := live.PlayUntilReached(testenv.Bounded(t), r, func(missed live.Result) {
		t.Logf("not reached: %v", missed.Err)
	})
	require.NoError(t, err)
	return result
}

// assertOutcome checks a run's outcome, and prints its history on failure.
func assertOutcome(t *testing.T, result live.Result, want chaos.Outcome) {
	t.Helper()
	assert.Equal(t, want, result.Verdict.Outcome, "%+v, %v\n%s", result.Verdict, result.Err, result.History)
}
