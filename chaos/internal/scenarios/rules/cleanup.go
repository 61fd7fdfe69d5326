package rules

import (
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
)

// Rules for releasing the lock on all masters.

var cleanup = chaos.Scenario{
	Name:       "cleanup",
	Source:     algorithm + ": unlock all the instances",
	About:      "a grant is lost in the network, and later an attempt gets only a minority of the votes; no key may be left behind",
	TTL:        2 * time.Second,
	MinServers: 3,
	Play: func(s *chaos.Script) {
		one, two := s.Client(1), s.Client(2)
		leavesLostGrant := func(c *chaos.Client) bool {
			c.LoseReply("A")
			defer c.ExpectLostReply("A")
			return leavesKey(s, c, "A")
		}
		warmUp(two)
		s.BlameIf(failsTwice(s, func() bool {
			warmUp(one)
			s.Wait(s.TTL / 8)
			return leavesLostGrant(one)
		}), skipsLostGrant)

		minority := len(s.Minority())
		s.Kill(s.Masters()[minority:]...)
		s.BlameIf(failsTwice(s, func() bool { return leavesKey(s, one, s.Masters()[:minority]...) }), leavesKeys)
		s.BlameIf(failsTwice(s, func() bool { return leavesLostGrant(two) }), skipsLostGrant)
	},
}

var cleanupAfterRefusal = chaos.Scenario{
	Name:       "cleanup-after-refusal",
	Source:     algorithm + ": unlock all the instances",
	About:      "all masters reply, but a majority has client 2's key; client 1's failed attempt must delete its own keys and no others",
	TTL:        3 * time.Second,
	MinServers: 3,
	Play: func(s *chaos.Script) {
		one, two := s.Client(1), s.Client(2)
		warmUp(one)
		s.BlameIf(failsTwice(s, func() (left bool) {
			withLeftoverKeys(s, two, len(s.Majority()), func(taken []string) {
				left = leavesKey(s, one, without(s.Masters(), taken)...)
			})
			return left
		}), leavesKeys)

		// If a reply is lost, the client cannot know who owns the key on that master.
		withLeftoverKeys(s, two, len(s.Majority()), func(taken []string) {
			one.LoseReply(taken[0])
			keepsKeysOn(s, taken, deletesInCleanup, one.TryAcquire)
			one.ExpectLostReply(taken[0])
		})
	},
}

var cleanupAfterLateGrant = chaos.Scenario{
	Name:       "cleanup-after-late-grant",
	Source:     algorithm + ": unlock all the instances if the validity time is negative",
	About:      "client 1 is paused for a full lease while it waits for the first master; the keys that it sets after that must not be left behind",
	TTL:        time.Second,
	MinServers: 3,
	Play: func(s *chaos.Script) {
		one := s.Client(1)
		warmUp(one)
		one.Partition("A")
		s.BlameIf(failsTwice(s, func() bool {
			one.PauseInAcquire(func() { s.Wait(s.TTL / 30) }, s.TTL*11/10)
			if one.Granted() { // either a retry succeeded, or late-grant reports the bug
				one.Leave()
				return false
			}
			s.Wait(s.TTL / 2) // a background release may also wait for the first master
			return len(s.MastersWithKey()) > 0
		}), leavesKeys)
	},
}

var releaseAfterError = chaos.Scenario{
	Name:       "release-after-error",
	Source:     releasing,
	About:      "all masters are up, then the first is down, then a majority; a release or a failed attempt must leave no key on the remaining masters",
	TTL:        2 * time.Second,
	MinServers: 3,
	Play: func(s *chaos.Script) {
		one := s.Client(1)
		up := s.Masters()
		// The kills add up: the last round leaves a minority plus one master down.
		for _, down := range []int{0, 1, len(s.Minority())} {
			s.Kill(up[:down]...)
			up = up[down:]
			s.BlameIf(failsTwice(s, func() bool { return leavesKey(s, one, up...) }), releaseStopsEarly)
		}
	},
}

// leavesKey has c make one attempt and release the lock if it was granted. It reports whether an
// expiring key then remains on any of the masters.
func leavesKey(s *chaos.Script, c *chaos.Client, masters ...string) bool {
	c.TryAcquire()
	s.Wait(s.TTL / 50) // requests to the remaining masters may run in the background
	c.Leave()
	s.Wait(s.TTL / 8) // so may the release
	return slices.ContainsFunc(masters, func(master string) bool { return s.KeyTTL(master) > 0 })
}
