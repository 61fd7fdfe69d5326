package rules

import (
	"time"

	"github.com/quorumlock/quorumlock/chaos"
)

var acquireRace = chaos.Scenario{
	Name:   "acquire-race",
	Source: oneMaster + ": NX",
	About:  "with no faults, client 2 asks for the lock between any two of client 1's round trips; only one of them may get it",
	TTL:    2 * time.Second,
	Play:   func(s *chaos.Script) { race(s, func() {}, checksThenSets) },
}

var takeoverRace = chaos.Scenario{
	Name:   "takeover-race",
	Source: `Redis documentation, "SETNX", "Handling deadlocks"`,
	About:  "like acquire-race, but the last holder has died, and its lease has expired",
	TTL:    lease,
	Play: func(s *chaos.Script) {
		race(s, func() {
			holder := s.NewClient()
			holder.Acquire()
			holder.Die()
			s.Wait(s.TTL * 11 / 10)
		}, racyTakeover)
	},
}

// race runs a complete attempt by client 2 at every point where client 1's attempt can be
// interrupted.
func race(s *chaos.Script, prepare func(), mistake chaos.Mistake) {
	// Repeat a slow try that client 1 lost, because its attempt may have timed out and masked the
	// bug.
	const slow, tries = 40 * time.Millisecond, 3
	one, two := s.Client(1), s.Client(2)
	for n := range roundTrips(s) {
		for try := 1; try <= tries; try++ {
			warmUp(one, two)
			prepare()
			if !one.Interrupt(chaos.CallAcquire, n) {
				one.Leave()
				return
			}
			heldAt := s.Now()
			two.TryAcquire()
			heldFor := s.Now() - heldAt
			one.Resume(chaos.CallAcquire)
			s.BlameIf(bothHold(one, two), mistake)
			oneWon := one.Inside()
			one.Leave()
			two.Leave()
			if oneWon || heldFor < slow {
				break
			}
			s.Require(try < tries || heldFor < s.TTL/10, tooSlow)
		}
	}
}

var crashInAcquire = chaos.Scenario{
	Name:   "crash-in-acquire",
	Source: guarantees + ": deadlock free",
	About:  "a client dies between any two round trips of its acquire; the lock must be free once the lease expires",
	TTL:    lease,
	Play: func(s *chaos.Script) {
		one := s.Client(1)
		for n := range roundTrips(s) {
			dying := s.NewClient()
			warmUp(dying)
			if !dying.Interrupt(chaos.CallAcquire, n+1) {
				dying.Leave()
				return
			}
			dying.Die()
			one.TryAcquireFor(5 * s.TTL)
			s.BlameIf(!one.Inside(), expiryNotAtomic)
			one.Leave()
		}
	},
}

var secondAcquire = chaos.Scenario{
	Name:   "second-acquire",
	Source: guarantees + ": mutual exclusion",
	About:  "client 1 asks again after releasing, after its lease expires, and during its lease; it must not rely on a grant that is no longer valid",
	TTL:    2 * lease,
	Play: func(s *chaos.Script) {
		one, two := s.Client(1), s.Client(2)
		tryWhileHeld := func(holder *chaos.Client) {
			one.TryAcquire()
			s.Require(holder.InLease(), endedEarly)
			s.BlameIf(one.Granted(), remembersGrant)
			holder.Leave()
		}
		warmUp(one)
		two.Acquire()
		tryWhileHeld(two)

		one.Acquire()
		one.Stop() // so that it cannot renew its keys
		two.Acquire()
		one.Continue()
		tryWhileHeld(two)

		// A lock may refuse its own holder. If it is reentrant, the lease must still expire before
		// the keys do.
		three := s.Client(3)
		three.Acquire()
		s.Wait(s.TTL / 3)
		three.TryAcquire()
		s.BlameIf(three.Granted() && three.Inside() && outlastsKeys(s, three), remembersGrant)
	},
}
