package rules

import (
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
)

// Rules that all other scenarios depend on.

var takeTurns = chaos.Scenario{
	Name:   "take-turns",
	Source: guarantees + ": mutual exclusion",
	About:  "with no faults, client 2 must be refused while client 1 holds the lock, and must get it after the release",
	TTL:    2 * time.Second,
	Basic:  true,
	Play: func(s *chaos.Script) {
		one, two := s.Client(1), s.Client(2)
		one.Acquire()
		s.Wait(s.TTL / 20)
		hasKey := slices.ContainsFunc(s.Masters(), s.HasKey)
		two.TryAcquire()
		s.BlameIf(bothHold(one, two) && !hasKey, shortLease)
		s.BlameIf(bothHold(one, two), grantsHeldLock)
		s.Require(one.InLease(), tooSlow)
		two.TryAcquire()
		s.BlameIf(bothHold(one, two), refusalFreesLock)
		s.Require(one.InLease(), tooSlow)
		s.BlameIf(failsTwice(s, func() bool {
			if !one.Inside() {
				one.TryAcquireFor(2 * s.TTL)
			}
			if !one.Inside() {
				// Any key is left over from the first try.
				stillTaken := slices.ContainsFunc(s.Masters(), s.HasKey)
				s.Require(stillTaken || !hasKey, "client 1 did not get the free lock")
				return true
			}
			one.Leave()
			two.TryAcquireFor(s.TTL / 2)
			s.Require(!two.Inside() || !leaseExpired(s, one), tooSlow)
			defer two.Leave()
			return !two.Inside()
		}), releasesNothing)
	},
}

var leaseEnd = chaos.Scenario{
	Name:   "lease-end",
	Source: guarantees + ": deadlock free",
	About:  "client 1 gets the lock and is paused; client 2 must get the lock after the lease expires, but not before",
	TTL:    1300 * time.Millisecond, // exposes a lock that rounds down to whole seconds
	Basic:  true,
	Play: func(s *chaos.Script) {
		one, two := s.Client(1), s.Client(2)
		one.Acquire()
		waitOutLease(s, one, two, shortLease)
	},
}

// waitOutLease pauses the holder and has next wait for the lock. It reports ifEarly if next gets
// the lock during the holder's lease.
func waitOutLease(s *chaos.Script, holder, next *chaos.Client, ifEarly chaos.Mistake) {
	holder.Stop()
	next.TryAcquireFor(3 * s.TTL)
	s.BlameIf(bothHold(holder, next), ifEarly)
	s.BlameIf(!next.Inside(), endlessLease)
	next.Leave()
}

var quorumSize = chaos.Scenario{
	Name:   "quorum-size",
	Source: algorithm,
	About:  "a client must get the lock while a minority of the masters is down, and must not get it when one more master is down",
	TTL:    4 * time.Second, // a Redis library may retry for a while
	Basic:  true,
	Play: func(s *chaos.Script) {
		one := s.Client(1)
		minority := len(s.Minority())
		s.Kill(s.Masters()[:minority]...)
		s.BlameIf(failsTwice(s, func() bool {
			one.TryAcquireFor(s.TTL)
			return !one.Inside() && minority > 0
		}), needsAllMasters)
		one.Leave()
		s.Kill(s.Masters()[minority])
		one.ExpectNoQuorum()
		if minority == 0 {
			return
		}
		// A buggy lock may count only the masters that it can reach at startup.
		if late := s.TryNewClient(); late != nil {
			late.ExpectNoQuorum()
		}
	},
}

var silentMaster = chaos.Scenario{
	Name:       "silent-master",
	Source:     algorithm + ": a timeout that is small compared to the lease",
	About:      "one master hangs with its connections open; a client must still acquire and release the lock",
	TTL:        4 * time.Second, // a lock may have fixed timeouts
	MinServers: 3,
	Basic:      true,
	Play: func(s *chaos.Script) {
		one := s.Client(1)
		warmUp(one)
		s.Hang("A")
		s.BlameIf(failsTwice(s, func() bool {
			one.TryAcquire()
			return !one.Inside()
		}), chaos.WaitsForSilentMaster)
		one.Leave()
		s.Resume("A")
	},
}
