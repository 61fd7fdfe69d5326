// Package scenarios provides scripts that show how locks break, each citing the source it is based
// on. It is an implementation detail of the chaos harness. The scripts run both in the simulation
// and on real masters.
//
// # Mistakes that the rules catch
//
// The rules are the scenarios that every correct lock passes. To find a race, a rule interrupts a
// call after each round trip and lets another client act. For example, the rules catch these bugs:
//
//   - Acquiring: SET without NX; GET followed by SET; SETNX followed by EXPIRE.
//   - The quorum: counting errors or timeouts as grants; accumulating votes across attempts.
//   - The lease: measuring it from the reply instead of the request; no clock drift allowance with
//     multiple masters (2 ms is enough to pass).
//   - Releasing: a plain DEL; the same value for two grants; no release after a failed attempt.
//   - Extending: a plain PEXPIRE; an extension that ignores errors, requires every master, or
//     cleans up after succeeding.
//   - Failed masters: no timeouts; skipping a master 65 s after its recovery; no script reload.
//   - Tokens: duplicate tokens; getting the token in a separate command from the grant.
//
// # Adding a scenario
//
// See gc_pause.go for an example.
//
//  1. Define the scenario in one of this package's files, and add it to All.
//  2. If every correct lock passes the scenario without a guard, write advice for locks that fail
//     it, and add the advice to fixes in chaos/internal/report/fixes.go.
//  3. If Expect has no lock that breaks without a guard, add a wrong lock to controls_test.go.
//  4. Run go test ./chaos/internal/scenarios -run /NAME to try the scenario in the simulation.
//  5. Run make chaos SCENARIO=NAME to try it on real servers.
//
// Keep these points in mind:
//
//   - A run counts only if its story happened. Each fault proves its own effect. Follow a fault that
//     must hit a valid lease with RequireLease, and state any other need with Require. If a step
//     fails, the run is repeated with twice the lease, and is inconclusive after five attempts.
//   - An attempt may end in an error only if the script's faults explain it, for example by leaving
//     the client without a quorum. Otherwise the step fails.
//   - A client that has lost its lock skips its reads and writes, so one script works for all
//     locks.
//   - Both clients should read and write, because the tests accept an expected failure only if an
//     update was lost.
//   - A new kind of step must be implemented in both chaos/internal/sim and chaos/internal/live, and must return
//     evidence that its fault took effect.
package scenarios

import (
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/overview"
	"github.com/quorumlock/quorumlock/chaos/internal/scenarios/rules"
)

// All returns every scenario.
func All() []chaos.Scenario {
	return []chaos.Scenario{
		gcPause,
		gcPauseBeforeWriteOf2,
		checkBeforeWrite,
		pauseInAcquire,
		fourthHolder,
		lateWriter,
		clockJumpAlone,
		clockJump,
		serverClockJump,
		crashAlone,
		crashNoPersistence,
		crashAll,
		flushAlone,
		flush,
		twoCrashes,
		crashAfterWrongClock,
		failoverAfterWrongClock,
		bareToken,
		crashRejoin,
		rejoinClockJump,
		crashAOF,
		delayedRestart,
		powerLossEverysec,
		delayedWrite,
		clientClockJump,
		slowClock,
		slowClockTenPercent,
		slowClockWithinDrift,
		slewedClock,
		oppositeClocks,
		suspend,
		lostReply,
		ghostLock,
		serverDown,
		minorityDown,
		majorityDown,
		majorityHangs,
		leaderKilled,
		leaderHangs,
		partitionAsymmetric,
		failover,
		serverDies,
		sentinelFailover,
		sentinelFailoverWait,
		sentinelCutOff,
		sentinelCutOffWait,
		sentinelMinReplicas,
		sentinelMinReplicasGap,
		sentinelRestart,
		splitRelease,
		lateExtend,
		revivingExtend,
		setnxCrash,
		watchdogPause,
		watchdogCut,
		mailTwice,
		eviction,
		oversell,
		commitAfterRelease,
		commitBeforeRelease,
		casToken,
		clockBack,
		sameLockTwoGrants,
	}
}

// WithRules returns the scenarios to run against a user's lock: [rules.All] followed by [All].
func WithRules() []chaos.Scenario { return append(rules.All(), All()...) }

// Listed returns the same scenarios as [WithRules] in display order, with those in the README's
// table first and the rules last.
func Listed() []chaos.Scenario {
	table := overview.Scenarios()
	rank := func(s chaos.Scenario) int {
		if row := slices.Index(table, s.Name); row >= 0 {
			return row
		}
		return len(table)
	}
	all := append(All(), rules.All()...)
	slices.SortStableFunc(all, func(a, b chaos.Scenario) int { return rank(a) - rank(b) })
	return all
}

// ByName returns the scenario or rule with the given name.
func ByName(name string) (chaos.Scenario, error) {
	return chaos.ByName("scenario", Listed(), name, func(s chaos.Scenario) string { return s.Name })
}

// lease is short so that runs do not wait long for it to expire.
const lease = 400 * time.Millisecond

// onOneAndFive expects e of both single-master implementations and of Redlock on five masters.
func onOneAndFive(e chaos.Expectation) map[string]chaos.Expectation {
	return map[string]chaos.Expectation{"single": e, "redlock-one": e, "redlock": e}
}

// withLargerQuorums adds o to expect as the unguarded outcome for six masters and for a quorum of
// four out of five.
func withLargerQuorums(o chaos.Outcome, expect map[string]chaos.Expectation) map[string]chaos.Expectation {
	expect["redlock-six"] = chaos.Expectation{chaos.NoGuard: o}
	expect["redlock-four-of-five"] = chaos.Expectation{chaos.NoGuard: o}
	return expect
}

// withPublished adds o to expect as the unguarded outcome for Redlock as Redis publishes it.
func withPublished(o chaos.Outcome, expect map[string]chaos.Expectation) map[string]chaos.Expectation {
	expect["redlock-published"] = chaos.Expectation{chaos.NoGuard: o}
	return expect
}

// onlyOneMasterBreaks expects a faulty master to admit a second client only if it is the sole
// master.
func onlyOneMasterBreaks() map[string]chaos.Expectation {
	return map[string]chaos.Expectation{
		"redlock-one": {
			chaos.NoGuard:          chaos.Breaks,
			chaos.GuardWrites:      chaos.Holds,
			chaos.GuardReadsWrites: chaos.Holds,
		},
		"redlock": {chaos.NoGuard: chaos.Holds, chaos.GuardReadsWrites: chaos.Holds},
	}
}

// acquireEverywhere has a client acquire the lock and waits for the masters beyond the quorum to
// grant it too. Another lock than "redlock" may stop once it has a quorum, so it needs only master A,
// which the fault will hit.
func acquireEverywhere(s *chaos.Script, c *chaos.Client) {
	c.Acquire()
	if s.Scheme == "redlock" {
		s.AwaitKey(s.Masters()...)
	} else {
		s.AwaitKey("A")
	}
}

// work has a client acquire the lock, change the resource, and release the lock.
func work(c *chaos.Client) {
	c.Acquire()
	c.Read()
	c.Write()
	c.Leave()
}
