// Package rules provides conformance scenarios for a user's Redis lock. It is an implementation
// detail of the chaos harness. Every correct lock passes all the rules. They check a lock's
// behavior rather than the commands it sends, and each failure identifies the bug.
package rules

import (
	"iter"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
)

// All returns every rule.
func All() []chaos.Scenario {
	all := []chaos.Scenario{
		takeTurns, leaseEnd, quorumSize, silentMaster,
		heldToTheEnd, heldWithMinoritySilent, heldWithMinorityDown, heldWithMinorityFailing, heldWithMinorityRefusing,
		acquireRace, takeoverRace, crashInAcquire, secondAcquire,
		splitVotes, retriedVotes, minorityTaken, slowGrant, slowMajority, lateGrant, driftAllowance,
		cleanup, cleanupAfterRefusal, cleanupAfterLateGrant, releaseAfterError, releaseRace, ownLateRelease,
		extendRace, extendedLease, extendPastLease, extendDriftAllowance,
		extendWithoutMajority, extendWithMinorityDown, extendWithMinorityLost, extendLostKeys, extendSplitVotes,
		keepTryingOnMinority, mastersDieInTurn, extendAfterFailures, mastersReturn, releaseAfterFailures,
		callsAfterRestart, tokenOrder, tokenMajorities, lateToken,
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

// lease is short because some rules wait for it to expire once per round trip of a call.
const lease = 600 * time.Millisecond

const tooSlow = "client 2's attempts used up too much of the lease"

// roundTrips yields 0, 1, 2 and so on: the points at which a call can be interrupted. The caller
// should stop at the first point that the call does not reach.
func roundTrips(s *chaos.Script) iter.Seq[int] {
	// This is more than enough to contact five masters sequentially, each with a new connection and
	// several commands.
	const maxRoundTrips = 64
	return func(yield func(int) bool) {
		for n := 0; s.Running() && yield(n); n++ {
			s.Require(n < maxRoundTrips, "the call makes too many round trips")
		}
	}
}

// warmUp has the clients open their connections and load their scripts. It leaves the lock free.
func warmUp(clients ...*chaos.Client) {
	for _, c := range clients {
		c.Acquire()
		c.Leave()
	}
}

// bothHold reports whether two clients consider the lock valid at once. It need not check their
// leases, because in a rule each grant moves holders with expired leases out of their critical
// sections.
func bothHold(one, two *chaos.Client) bool { return one.Inside() && two.Inside() }

// leaseExpired reports whether c's last lease has run out. Unlike [chaos.Client.InLease], it also
// applies after c has left its critical section.
func leaseExpired(s *chaos.Script, c *chaos.Client) bool {
	return c.Until() != 0 && s.Now() >= c.Until()
}

// failsTwice reports whether fails returns true on two tries, a lease apart. A single timeout can
// make even a correct lock leave a key behind or abandon its lease.
func failsTwice(s *chaos.Script, fails func() bool) bool {
	if !fails() {
		return false
	}
	s.Wait(s.TTL)
	return fails()
}
