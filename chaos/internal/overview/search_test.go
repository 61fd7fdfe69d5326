//go:build long && !race

package overview_test

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/check"
	"github.com/quorumlock/quorumlock/chaos/internal/overview"
	"github.com/quorumlock/quorumlock/chaos/internal/scenarios"
	"github.com/quorumlock/quorumlock/chaos/internal/schemes"
	"github.com/quorumlock/quorumlock/chaos/internal/sim"
)

// The overview is the table that compares one Redis with Redlock. Each cell says whether a scenario
// corrupts the data with a given lock and guard.
//
// A scenario's script runs only one timing, but readers apply its result to all timings. So these
// tests compare each cell of the overview with a random search, in which two or three clients race
// and the fault can occur at any moment.

// A search lists the simulated faults that a reader would consider equivalent to a scenario.
type search struct {
	faults []string
	filter func(sim.Plan, chaos.History) bool // selects the relevant runs; nil selects all

	onlyLostUpdates bool // a wrong token is not enough
}

// searchFor returns the search for a scenario of the overview.
func searchFor(scenario, lock string) search {
	s := search{faults: overview.Faults(scenario, lock)}
	if scenario == "pause-in-acquire" {
		s.filter = noHolderPauses
	}
	return s
}

// These are numbers of seeds per fault.
const (
	seedsToConfirm = 1000  // to confirm that a cell is safe
	seedsToRefute  = 20000 // to find corruption; cheap, because the search stops at the first case
)

// These plans cannot ensure that a lock is held on all masters. That case is covered by
// TestExclusionSurvivesOneFaultyMasterOfFive in package chaos.
func TestSearchAgreesWithEveryCell(t *testing.T) {
	for _, row := range overview.Rows() {
		for _, lock := range []string{"redlock-one", "redlock"} {
			for _, guard := range chaos.Guards() {
				if !overview.Has(row.Scenario, lock, guard) {
					continue
				}
				t.Run(row.Scenario+"/"+lock+"/"+string(guard), func(t *testing.T) {
					assertSearchAgrees(t, row.Scenario, lock, guard)
				})
			}
		}
	}
}

// assertSearchAgrees checks that the search corrupts the data if and only if the scenario does.
func assertSearchAgrees(t *testing.T, scenario, lock string, guard chaos.Guard) {
	t.Helper()
	s := searchFor(scenario, lock)
	if scriptCorrupts(t, scenario, lock, guard) {
		s.onlyLostUpdates = true
		plan := s.findCorruption(t, lock, guard, seedsToRefute)
		assert.NotEmpty(t, plan, "the script loses an update, but the search loses none")
		return
	}

	seeds := uint64(seedsToConfirm)
	if guard == chaos.GuardCAS {
		seeds /= 10 // optimistic locking does not depend on the lock, and has its own property
	}
	plan := s.findCorruption(t, lock, guard, seeds)
	assert.Empty(t, plan, "the cell says safe, but this corrupts the data: make replay PLAN='%s'", plan)
}

// This test shows that the search can expose a misleading cell. In the scenario flush-alone, the
// holder locks all five masters, so one that loses its data does no harm. But racing
// clients can leave a holder with a bare majority, and then the same fault corrupts the data.
func TestSearchRefutesAScriptWithAHarmlessTiming(t *testing.T) {
	race := search{faults: []string{"master-disk-loss"}, filter: noPartition}

	plan := race.findCorruption(t, "redlock", chaos.NoGuard, seedsToRefute)

	assert.NotEmpty(t, plan, "the search must corrupt the data without a partition")
	assert.False(t, scriptCorrupts(t, overview.HeldOnAll, "redlock", chaos.NoGuard), "the script must be harmless")
}

// Fencing survives a repeated token only because of holders: the same plans lose an update without them.
func TestSearchLosesAnUpdateWithBareTokens(t *testing.T) {
	bare := search{faults: []string{"bare-token"}, onlyLostUpdates: true}

	for _, lock := range []string{"redlock-one", "redlock"} {
		t.Run(lock, func(t *testing.T) {
			plan, err := sim.ParsePlan(bare.findCorruption(t, lock, chaos.GuardReadsWrites, seedsToRefute))
			require.NoError(t, err, "the search must lose an update")
			scheme, err := schemes.ByName(lock)
			require.NoError(t, err)

			plan.Bare = false
			assert.Equal(t, chaos.Holds, sim.Run(scheme, plan, nil).Verdict.Outcome, plan.Replay())
		})
	}
}

// The restart row is safe only because of the delay: the same search breaks the published algorithm.
func TestSearchLosesAnUpdateAtARestartWithThePublishedAlgorithm(t *testing.T) {
	restart := searchFor(overview.EmptyRestart, "redlock")
	restart.onlyLostUpdates = true

	assert.NotEmpty(t, restart.findCorruption(t, "redlock-published", chaos.NoGuard, seedsToRefute))
	assert.True(t, scriptCorrupts(t, overview.EmptyRestart, "redlock-published", chaos.NoGuard))
}

func TestFailoverLosesLocksButARestartWithFsyncDoesNot(t *testing.T) {
	failover := search{faults: []string{"failover"}}
	restart := search{faults: []string{"master-restart"}}

	for _, lock := range []string{"redlock-one", "redlock"} {
		t.Run(lock, func(t *testing.T) {
			afterFailover := failover.findCorruption(t, lock, chaos.NoGuard, seedsToConfirm)
			afterRestart := restart.findCorruption(t, lock, chaos.NoGuard, seedsToConfirm)

			assert.NotEmpty(t, afterFailover, "some failover must corrupt the data")
			assert.Empty(t, afterRestart, "no restart may corrupt the data")
		})
	}
}

// scriptCorrupts reports whether the named scenario corrupts the data in the simulation.
func scriptCorrupts(t *testing.T, name, lock string, guard chaos.Guard) bool {
	t.Helper()
	scenario, err := scenarios.ByName(name)
	require.NoError(t, err)
	scheme, err := schemes.ByName(lock)
	require.NoError(t, err)

	_, verdict, err := sim.Play(scenario, scheme, guard, nil)
	require.NoError(t, err)
	return verdict.Corruptions > 0
}

// findCorruption simulates one random plan per fault and seed, and returns the first that corrupts
// the data or gives the guard a wrong token. If there is none, it returns "", but fails the test if
// too few runs were conclusive for that to mean anything.
func (s search) findCorruption(t *testing.T, lock string, guard chaos.Guard, seeds uint64) string {
	t.Helper()
	scheme, err := schemes.ByName(lock)
	require.NoError(t, err)
	var runner sim.Runner
	defer runner.Close()

	conclusive := uint64(0)
	for _, name := range s.faults {
		fault, err := sim.FaultByName(name)
		require.NoError(t, err)
		for seed := range seeds {
			plan := sim.Cell{Scheme: scheme, Fault: fault, Guard: guard}.Draw(seed)
			run := runner.Run(scheme, plan, nil)
			relevant := s.filter == nil || s.filter(plan, run.History)
			if !relevant || run.Verdict.Outcome == chaos.Inconclusive {
				continue
			}
			if s.isCorruption(run.Verdict, guard) {
				return plan.String()
			}
			conclusive++
		}
	}

	require.GreaterOrEqual(t, conclusive, seeds/10, "too few conclusive runs of the faults %q", s.faults)
	return ""
}

// isCorruption reports whether a run's verdict is what the search is looking for.
func (s search) isCorruption(v check.Verdict, guard chaos.Guard) bool {
	if s.onlyLostUpdates {
		return v.LostUpdates > 0
	}
	wrongToken := guard.UsesTokens() && v.TokenFaults > 0 && v.Outcome == chaos.Breaks // see check.Criteria
	return v.LostUpdates > 0 || v.Corruptions > 0 || wrongToken
}

// noHolderPauses selects the runs in which no client pauses while it holds the lock.
func noHolderPauses(_ sim.Plan, h chaos.History) bool {
	holds := map[string]bool{}
	for _, e := range h {
		switch {
		case e.Kind == chaos.Acquired:
			holds[e.Actor] = true
		case e.Kind == chaos.Left:
			holds[e.Actor] = false
		case e.Kind == chaos.Began && e.Fault == chaos.FaultPause && holds[e.Actor]:
			return false
		}
	}
	return true
}

// noPartition selects the runs in which every client can reach every master.
func noPartition(p sim.Plan, _ chaos.History) bool {
	return !slices.ContainsFunc(p.Faults, func(i sim.Injection) bool { return i.Fault == "cut" })
}
