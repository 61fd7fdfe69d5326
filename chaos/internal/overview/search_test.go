//go:build !race

package overview_test

import (
	"slices"
	"testing"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/overview"
	"github.com/quorumlock/quorumlock/chaos/scenarios"
	"github.com/quorumlock/quorumlock/chaos/schemes"
	"github.com/quorumlock/quorumlock/chaos/sim"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

// A script plays one timing, but a reader concludes about all. So these tests hold each cell against
// the search, in which two or three clients race, and the fault comes at any moment.

// A search has the faults of the simulation that a reader would count as the same event as a scenario.
type search struct {
	faults []string
	counts func(sim.Plan, chaos.History) bool // nil if every run counts

	onlyLostUpdates bool // a wrong token is not enough
}

var searches = map[string]search{
	"gc-pause":                   {faults: []string{"client-pause"}},
	"gc-pause-before-write-of-2": {faults: []string{"client-pause"}},
	"delayed-write":              {faults: []string{"late-write"}},
	"pause-in-acquire":           {faults: []string{"client-pause", "late-packets"}, counts: noHolderPauses},
	"clock-jump":                 {faults: []string{"master-clock-forward", "master-clock-back"}},
	"crash-no-persistence":       {faults: []string{"master-amnesia", "master-power-loss", "failover", "eviction"}},
	"failover-after-wrong-clock": {faults: []string{"lost-memory-and-clock"}},
	overview.ServerDown:          {faults: []string{"master-hang", "master-restart"}},
}

func noHolderPauses(_ sim.Plan, h chaos.History) bool {
	holds := map[string]bool{}
	for _, e := range h {
		switch {
		case e.Kind == chaos.Acquired || e.Kind == chaos.Left:
			holds[e.Actor] = e.Kind == chaos.Acquired
		case e.Kind == chaos.Began && e.Fault == chaos.FaultPause && holds[e.Actor]:
			return false
		}
	}
	return true
}

func noPartition(p sim.Plan, _ chaos.History) bool {
	return !slices.ContainsFunc(p.Faults, func(i sim.Injection) bool { return i.Fault == "cut" })
}

// findCorruption returns the first plan that damages the data, or that gives the guard a wrong token. It
// returns "" if the plans of that many seeds do neither.
func (s search) findCorruption(t *testing.T, lock string, guard chaos.Guard, seeds uint64) string {
	scheme, err := schemes.ByName(lock)
	testenv.NoError(t, err)
	var runner sim.Runner
	defer runner.Close()
	reached := uint64(0)
	for _, name := range s.faults {
		fault, err := sim.FaultByName(name)
		testenv.NoError(t, err)
		for seed := range seeds {
			plan := sim.Cell{Scheme: scheme, Fault: fault, Guard: guard}.Draw(seed)
			run := runner.Run(scheme, plan, nil)
			if run.Verdict.Outcome == chaos.Inconclusive || s.counts != nil && !s.counts(plan, run.History) {
				continue
			}
			v := run.Verdict
			anyDamage := v.Corruptions > 0 || guard.UsesTokens() && v.TokenFaults > 0
			if v.LostUpdates > 0 || anyDamage && !s.onlyLostUpdates {
				return plan.String()
			}
			reached++
		}
	}
	if reached < seeds/10 {
		t.Fatalf("only %d runs of the faults %q show anything", reached, s.faults)
	}
	return ""
}

func scriptCorrupts(t *testing.T, name, lock string, guard chaos.Guard) bool {
	scenario, err := scenarios.ByName(name)
	testenv.NoError(t, err)
	scheme, err := schemes.ByName(lock)
	testenv.NoError(t, err)
	_, verdict, err := sim.Play(scenario, scheme, guard, nil)
	testenv.NoError(t, err)
	return verdict.Corruptions > 0
}

// The numbers of seeds for each fault. A search ends at the first damage, so the larger one costs little.
const safeSeeds, untilFound = 1000, 20000

// These plans cannot keep a lock on all servers. TestExclusionSurvivesOneFaultyMasterOfFive in package chaos is the search for that question.
func TestSearchAgreesWithEveryCell(t *testing.T) {
	for _, row := range overview.Rows() {
		for _, lock := range []string{"redlock-one", "redlock"} {
			for _, guard := range chaos.Guards() {
				if overview.Has(row.Scenario, lock, guard) {
					t.Run(row.Scenario+"/"+lock+"/"+string(guard), func(t *testing.T) { assertSearchAgrees(t, row.Scenario, lock, guard) })
				}
			}
		}
	}
}

func assertSearchAgrees(t *testing.T, scenario, lock string, guard chaos.Guard) {
	search, seeds := searches[scenario], uint64(safeSeeds)
	if guard == chaos.GuardCAS {
		seeds /= 10 // it does not depend on the lock, and has a property of its own
	}
	if scriptCorrupts(t, scenario, lock, guard) {
		search.onlyLostUpdates = true
		if search.findCorruption(t, lock, guard, untilFound) == "" {
			t.Error("the script loses an update, but the search loses none")
		}
	} else if plan := search.findCorruption(t, lock, guard, seeds); plan != "" {
		t.Errorf("the cell says safe, but the data takes damage in make replay PLAN='%s'", plan)
	}
}

// crash-alone lets the holder get all five masters. A row with that script would call an empty restart harmless.
func TestSearchRefutesAScriptWithAHarmlessTiming(t *testing.T) {
	race := search{faults: []string{"master-amnesia"}, counts: noPartition}
	if scriptCorrupts(t, "crash-alone", "redlock", chaos.NoGuard) {
		t.Error("the script does damage")
	}
	if race.findCorruption(t, "redlock", chaos.NoGuard, untilFound) == "" {
		t.Error("the search finds no damage without a partition")
	}
}

func TestFailoverLosesLocksButARestartWithFsyncDoesNot(t *testing.T) {
	for _, lock := range []string{"redlock-one", "redlock"} {
		for fault, want := range map[string]bool{"failover": true, "master-restart": false} {
			if plan := (search{faults: []string{fault}}).findCorruption(t, lock, chaos.NoGuard, safeSeeds); (plan != "") != want {
				t.Errorf("%s, %s: the plan with damage is %q", lock, fault, plan)
			}
		}
	}
}
