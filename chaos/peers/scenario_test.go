//go:build unix

package main

import (
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/live"
	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/peers/locks"
	"github.com/quorumlock/quorumlock/chaos/scenarios"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

// A lease ends while its holder is paused, whatever the system. Only a check at the resource prevents the damage.
func TestPausedHolderBreaksEveryLockWithALease(t *testing.T) {
	for _, kind := range locks.All() {
		t.Run(kind.Name, func(t *testing.T) {
			t.Parallel()
			needServers(t, kind)
			r := newRun(t, kind)
			result := runScenario(t, r, "gc-pause", chaos.NoGuard)
			if r.Scheme.NoLease {
				testenv.ErrorIs(t, result.Err, masters.ErrUnsupported)
				return
			}
			assertOutcome(t, result, chaos.Breaks)
			guard := chaos.GuardCAS
			if kind.Token {
				guard = chaos.GuardReadsWrites
			}
			assertOutcome(t, runScenario(t, r, "gc-pause", guard), chaos.Holds)
		})
	}
}

func TestClusterHoldsWithoutItsLeader(t *testing.T) {
	kind, err := locks.ByName("etcd") // which every machine can run
	must(t, err)
	result := runScenario(t, newRun(t, kind), "leader-killed", chaos.NoGuard)
	assertOutcome(t, result, chaos.Holds)
	if !result.Available {
		t.Errorf("no client gets the lock afterwards:\n%s", result.History)
	}
}

// newRun returns a run with a lock and its servers, without a scenario.
func newRun(t *testing.T, kind locks.Kind) live.Run {
	r := live.Run{Scheme: chaos.Scheme{Name: kind.Name, Program: command("lock", kind.Name), Masters: kind.Count}}
	if kind.Servers == "redis" {
		r.Pool = masters.NewPool(masters.Process, t.TempDir())
		t.Cleanup(func() { must(t, r.Pool.Close()) })
	} else {
		r.Clusters = newPool(t, kind)
	}
	var err error
	r.Scheme, _, err = live.Probe(testenv.Bounded(t), r)
	must(t, err)
	return r
}

func runScenario(t *testing.T, r live.Run, scenario string, guard chaos.Guard) live.Result {
	var err error
	r.Scenario, err = scenarios.ByName(scenario)
	must(t, err)
	r.Scenario.TTL, r.Guard = max(r.Scenario.TTL, time.Second), guard // shorter leases are not possible everywhere
	result, _, err := live.PlayUntilReached(testenv.Bounded(t), r, func(missed live.Result) { t.Logf("not reached: %v", missed.Err) })
	must(t, err)
	return result
}

func assertOutcome(t *testing.T, result live.Result, want chaos.Outcome) {
	t.Helper()
	if result.Verdict.Outcome != want {
		t.Errorf("%s, want %s: %+v, %v\n%s", result.Verdict.Outcome, want, result.Verdict, result.Err, result.History)
	}
}
