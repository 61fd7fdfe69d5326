package rules

import (
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
)

// Rules for counting a majority: only masters that agree in the current round count as votes.

var splitVotes = chaos.Scenario{
	Name:       "split-votes",
	Source:     algorithm + ": the majority of the instances",
	About:      "client 1 reaches one minority of the masters, then a different minority on its next attempt; both attempts must fail",
	TTL:        2 * time.Second,
	MinServers: 3,
	Play: func(s *chaos.Script) {
		one := s.Client(1)
		warmUp(one)
		inTwoMinorities(s, one, countsSilence, addsUpVotes, func(ifGranted chaos.Mistake) {
			one.TryAcquire()
			s.BlameIf(one.Granted(), ifGranted)
		})
	},
}

var extendSplitVotes = chaos.Scenario{
	Name:       "extend-split-votes",
	Source:     extending,
	About:      "client 1 has the lock; an extension reaches one minority of the masters, and the next reaches a different minority; both must fail",
	TTL:        2 * time.Second,
	MinServers: 3,
	Play: func(s *chaos.Script) {
		one := s.Client(1)
		one.Acquire()
		one.Extend()
		inTwoMinorities(s, one, extendsWithoutMajority, addsUpVotes, func(ifLonger chaos.Mistake) {
			one.BlameExtensionIf(one.Prolongs(), ifLonger)
		})
	},
}

// inTwoMinorities has a client make a call twice: first while it is one master short of a majority,
// and then while it can reach only a disjoint minority.
func inTwoMinorities(s *chaos.Script, c *chaos.Client, ifFirst, ifSecond chaos.Mistake, call func(ifItSucceeds chaos.Mistake)) {
	size := len(s.Majority()) - 1
	first, second := s.Masters()[:size], s.Masters()[size:2*size]
	c.Partition(s.Masters()[size:]...)
	call(ifFirst)
	c.Partition(first...)
	c.Heal(second...)
	call(ifSecond)
}

var retriedVotes = chaos.Scenario{
	Name:       "retried-votes",
	Source:     algorithm + ": the majority of the instances",
	About:      "a minority of the masters is free, then a different minority on a retry within the same call; the client must not combine their votes",
	TTL:        3 * time.Second,
	MinServers: 3,
	Play: func(s *chaos.Script) {
		one, two, earlier := s.Client(1), s.Client(2), s.Client(3)
		blameIfGranted := func() {
			// A client that retries may acquire the lock once the leftover keys have expired.
			s.Require(!one.Granted() || !leaseExpired(s, earlier), "client 3's lease expired too early")
			s.BlameIf(one.Granted(), countsRefusals)
		}
		warmUp(one, two)
		withLeftoverKeys(s, earlier, len(s.Majority()), func([]string) {
			one.TryAcquire()
			blameIfGranted()
		})
		// Interrupt client 1 later each time, until it has both locked and released the free
		// masters.
		done, hadKeys := false, false
		for n := 1; n <= 3*len(s.Masters()) && !done && s.Running(); n++ {
			warmUp(one) // a grant resets any votes that a buggy lock has accumulated
			withLeftoverKeys(s, earlier, len(s.Majority()), func(taken []string) {
				if done = !one.Interrupt(chaos.CallAcquire, n); done {
					blameIfGranted()
					return
				}
				hasKeys := len(s.MastersWithKey()) > len(taken)
				done = hadKeys && !hasKeys
				hadKeys = hasKeys
				// Free just enough masters to complete a quorum with those that were free before.
				missing := len(s.Majority()) - len(s.Minority())
				s.DropKey(taken[:missing]...)
				if done { // client 2 takes a bare majority, and the other masters become free
					two.TryAcquire()
					s.DropKey(taken[missing:]...)
				}
				one.Resume(chaos.CallAcquire)
				s.BlameIf(one.InLease() && two.InLease(), addsUpVotes)
				s.BlameIf(one.InLease() && outlastsKeys(s, one), reliesOnOldVotes)
				one.Leave()
				two.Leave()
			})
		}
	},
}

var minorityTaken = chaos.Scenario{
	Name:       "minority-taken",
	Source:     algorithm + ": the majority of the instances",
	About:      "the first few masters (a minority) still have an earlier holder's key; client 1 must get the lock from the others",
	TTL:        2 * time.Second,
	MinServers: 3,
	Play: func(s *chaos.Script) {
		one, earlier := s.Client(1), s.Client(2)
		warmUp(one)
		s.BlameIf(failsTwice(s, func() (refused bool) {
			withFirstKeys(s, earlier, len(s.Minority()), func([]string) {
				earlier.Stop() // so that it cannot renew its keys
				one.TryAcquire()
				refused = !one.Granted()
				one.Leave()
				earlier.Continue()
			})
			return refused
		}), stopsAtRefusal)
	},
}

// withFirstKeys has c acquire the lock and finish its work, then calls steps while its key remains
// on only the first count masters. Unlike withLeftoverKeys, it does not pause c.
func withFirstKeys(s *chaos.Script, c *chaos.Client, count int, steps func(kept []string)) {
	masters := takeLock(s, c)
	if !s.Running() {
		return
	}
	c.LeaveAfter(func() {
		s.DropKey(masters[count:]...)
		steps(masters[:count])
	})
}

func without(masters, others []string) []string {
	return slices.DeleteFunc(slices.Clone(masters), func(master string) bool {
		return slices.Contains(others, master)
	})
}

// withLeftoverKeys has c acquire the lock and finish its work, then calls steps while c is paused
// and its key remains on only the last count masters. The other masters are free.
func withLeftoverKeys(s *chaos.Script, c *chaos.Client, count int, steps func(taken []string)) {
	masters := takeLock(s, c)
	if !s.Running() {
		return
	}
	c.LeaveAfter(func() {
		c.Stop() // so that it cannot renew its keys
		surplus := len(masters) - count
		s.DropKey(masters[:surplus]...)
		steps(masters[surplus:])
		c.Continue()
	})
}

// takeLock has c acquire the lock and returns the masters that store its key.
func takeLock(s *chaos.Script, c *chaos.Client) []string {
	acquireAlone(s, c)
	s.Wait(s.TTL / 100) // requests to the remaining masters may run in the background
	return s.MastersOf(c)
}

// acquireAlone has c acquire the lock in an attempt that starts with no key on any master, so that
// every key is known to be the holder's. After a plain Acquire, a key could be left over from an
// attempt that timed out.
func acquireAlone(s *chaos.Script, c *chaos.Client) {
	for end := s.Now() + 5*s.TTL; s.Running(); s.Wait(s.TTL / 50) {
		if len(s.MastersWithKey()) == 0 {
			if c.TryAcquire(); c.Inside() {
				return
			}
			s.Wait(s.TTL / 8) // a request from that attempt may still be in flight
		}
		s.Require(s.Now() < end, "the client never got the lock in an attempt that began with all masters free")
	}
}

var extendLostKeys = chaos.Scenario{
	Name:       "extend-lost-keys",
	Source:     extending + ": the key must exist, and have the client's value",
	About:      "a majority replies to an extension, but only a minority still has the key; the others are free, or belong to client 2",
	TTL:        2 * time.Second,
	MinServers: 3,
	Play: func(s *chaos.Script) {
		one, two := s.Client(1), s.Client(2)
		warmUpExtension(one, two)
		extendWith := func(keys int, check func(kept []string)) {
			withFirstKeys(s, one, keys, func(kept []string) {
				s.Wait(s.TTL / 20) // so that an extension is detectable
				check(kept)
			})
		}
		// A lock may recreate missing keys during its lease, in which case they cover the new
		// lease.
		uncovered := func() bool { return one.Prolongs() && outlastsKeys(s, one) }
		extendWith(len(s.Majority())-1, func([]string) { one.BlameExtensionIf(uncovered(), extendsLostKeys) })
		extendWith(len(s.Minority()), func([]string) {
			two.TryAcquire()
			one.BlameExtensionIf(one.Prolongs() && two.InLease(), extendsLostKeys)
			two.Leave()
		})
		// This time a bare majority replies, and most of those masters have the key.
		extendWith(len(s.Majority())-1, func(kept []string) {
			one.Partition(without(s.Masters(), kept)[1:]...)
			one.BlameExtensionIf(uncovered(), extendsLostKeys)
		})
	},
}

var extendWithMinorityLost = chaos.Scenario{
	Name:       "extend-with-minority-lost",
	Source:     extending + ": the majority of the instances",
	About:      "all masters reply to an extension, and a bare majority still has the key; the extension must succeed",
	TTL:        2 * time.Second,
	MinServers: 3,
	Play: func(s *chaos.Script) {
		one := s.Client(1)
		warmUpExtension(one)
		one.BlameExtensionIf(failsTwice(s, func() bool {
			masters := takeLock(s, one)
			if !s.Running() {
				return false
			}
			s.DropKey(masters[:len(masters)-len(s.Majority())]...)
			s.Wait(s.TTL / 20) // so that an extension is detectable
			defer one.Leave()
			return !one.Prolongs()
		}), extensionStopsAtRefusal)
	},
}

var extendWithMinorityDown = chaos.Scenario{
	Name:       "extend-with-minority-down",
	Source:     extending + ": the majority of the instances",
	About:      "one master hangs; a client must still acquire and extend the lock",
	TTL:        4 * time.Second, // a lock may have fixed timeouts
	MinServers: 3,
	Play: func(s *chaos.Script) {
		one := s.Client(1)
		warmUpExtension(one)
		s.Hang("A")
		one.BlameExtensionIf(neverExtends(s, one), extensionNeedsAll)
		s.Resume("A")
	},
}

// neverExtends reports whether c can extend neither of two leases that it acquires in turn.
func neverExtends(s *chaos.Script, c *chaos.Client) bool {
	return failsTwice(s, func() bool {
		c.Acquire()
		s.Wait(s.TTL / 20) // so that an extension is detectable
		defer c.Leave()
		return !prolongsInTwoTries(s, c)
	})
}
