package rules

import (
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/redlock"
)

var tokenOrder = chaos.Scenario{
	Name:        "token-order",
	Source:      fencing,
	About:       "clients get the lock after a release, after an expiry, and between another client's round trips; each token must be larger than the last",
	TTL:         lease,
	NeedsTokens: true,
	Play: func(s *chaos.Script) {
		one, two, three := s.Client(1), s.Client(2), s.Client(3)
		last := inOrder(s, 0, tokenRepeats, one, one, two, one)
		three.Acquire()
		three.Die()
		awaitExpiry(s)
		inOrder(s, max(last, three.Token()), tokenRepeats, two)
		for n := range roundTrips(s) {
			if !one.Interrupt(chaos.CallAcquire, n) {
				one.Leave()
				return
			}
			two.TryAcquire()
			two.Leave()
			one.Resume(chaos.CallAcquire)
			s.BlameIf(one.InLease() && one.Token() <= two.Token(), tokenNotAtomic)
			one.Leave()
		}
	},
}

// inOrder has the clients acquire the lock in turn and returns the last token. It reports mistake
// unless the tokens strictly increase.
func inOrder(s *chaos.Script, last redlock.Token, mistake chaos.Mistake, clients ...*chaos.Client) redlock.Token {
	for _, c := range clients {
		c.Acquire()
		s.BlameIf(last != 0 && c.Token() <= last, mistake)
		last = c.Token()
		s.Wait(chaos.Rounding) // tokens may be timestamps
		c.Leave()
	}
	return last
}

var tokenMajorities = chaos.Scenario{
	Name:        "token-majorities",
	Source:      fencing + ": counters on several nodes go out of sync",
	About:       "three clients reach three different majorities, and get the lock in turn; each token must be larger than the last",
	TTL:         2 * time.Second,
	MinServers:  3,
	NeedsTokens: true,
	Play: func(s *chaos.Script) {
		one, two, three := s.Client(1), s.Client(2), s.Client(3)
		last := inOrder(s, 0, tokenRepeats, one, two, three)
		minority := len(s.Minority())
		one.Partition(s.Minority()...)
		two.Partition(s.Masters()[:minority]...)
		three.Partition(s.Masters()[minority : 2*minority]...)
		inOrder(s, last, tokenNotStored, one, one, two, three)
	},
}

var lateToken = chaos.Scenario{
	Name:        "late-token",
	Source:      fencing,
	About:       "any one round trip of an acquire is delayed past the lease; the delayed client must not get a larger token than the next holder",
	TTL:         lease,
	NeedsTokens: true,
	Play: func(s *chaos.Script) {
		one, two := s.Client(1), s.Client(2)
		for n := range roundTrips(s) {
			warmUp(one)
			if !one.Interrupt(chaos.CallAcquire, n+1) {
				one.Leave()
				return
			}
			awaitExpiry(s)
			two.TryAcquire()
			one.Resume(chaos.CallAcquire)
			s.BlameIf(two.InLease() && one.Token() >= two.Token(), tokenNotAtomic)
			s.BlameIf(bothHold(one, two), ignoresElapsedTime)
			one.Leave()
			two.Leave()
		}
	},
}
