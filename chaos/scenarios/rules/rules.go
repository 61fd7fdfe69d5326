// Package rules is plumbing of the chaos harness: it has the scenarios that examine a user's lock
// on Redis. Every correct lock holds in all of them. They judge what a lock does, not which
// commands it sends, and each break names its mistake.
package rules

import (
	"iter"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
)

// All returns the scenarios.
func All() []chaos.Scenario {
	all := []chaos.Scenario{
		takeTurns, leaseEnd, quorumSize, silentMaster,
		heldToTheEnd, heldBesideSilent, heldBesideDown, heldBesideFailing, heldBesideRefusing,
		acquireRace, takeoverRace, crashInAcquire, secondAcquire,
		splitVotes, retriedVotes, minorityTaken, slowGrant, slowMajority, lateGrant, driftAllowance,
		cleanup, cleanupAfterRefusal, cleanupAfterLateGrant, releaseAfterError, releaseRace, ownLateRelease,
		extendRace, extendedLease, extendPastLease, extendDriftAllowance,
		extendWithoutMajority, extendWithMinorityDown, extendWithMinorityLost, extendLostKeys, extendSplitVotes,
		keepTryingOnMinority, mastersDieInTurn, extendAfterFailures, mastersReturn, releaseAfterFailures,
		tokenOrder, tokenMajorities, lateToken,
	}
	for i, rule := range all {
		all[i].Rule = true
		all[i].Play = func(s *chaos.Script) {
			rule.Play(s)
			s.JudgePromises()
		}
	}
	return all
}

const (
	redisDocs  = `Redis documentation, "Distributed locks with Redis", `
	guarantees = redisDocs + `"Safety and liveness guarantees"`
	oneMaster  = redisDocs + `"Correct implementation with a single instance"`
	algorithm  = redisDocs + `"The Redlock algorithm"`
	safety     = redisDocs + `"Safety arguments"`
	releasing  = redisDocs + `"Releasing the lock"`
	extending  = redisDocs + `"Making the algorithm more reliable: Extending the lock"`
	fencing    = `Kleppmann, "How to do distributed locking", "Making the lock safe with fencing"`
)

// lease is short, because some scenarios wait for its end once for each round trip of a call.
const lease = 600 * time.Millisecond

const tooSlow = "the attempts of client 2 took too much of the lease"

// roundTrips counts the places at which a call can be interrupted. The caller stops at the first place that the call does not reach.
func roundTrips(s *chaos.Script) iter.Seq[int] {
	const most = 64 // five masters in turn, each with a new connection and several commands, need fewer
	return func(yield func(int) bool) {
		for n := 0; s.Running() && yield(n); n++ {
			s.Require(n < most, "the call does not end")
		}
	}
}

// warmUp lets clients open their connections and load their scripts. Afterwards the lock is free.
func warmUp(clients ...*chaos.Client) {
	for _, c := range clients {
		c.Acquire()
		c.Leave()
	}
}

// both reports whether two clients consider the lock valid at once.
func both(one, two *chaos.Client) bool { return one.Inside() && two.Inside() }

// twice reports whether a lock fails at two tries, a lease apart. One timeout can make a correct lock leave a key behind,
// or give up its lease.
func twice(s *chaos.Script, fails func() bool) bool {
	if !fails() {
		return false
	}
	s.Wait(s.TTL)
	return fails()
}
