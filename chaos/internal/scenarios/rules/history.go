package rules

import (
	"iter"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
)

// Rules for locks that track past failures, for example with a circuit breaker. Such a lock may
// skip a master for a while, but must still count it when computing the quorum size.

// manyCalls yields enough iterations to trip a typical circuit breaker. It yields fewer if the
// calls are slowed down by timeouts.
func manyCalls(s *chaos.Script) iter.Seq[int] {
	const (
		minCalls = 8
		maxCalls = 25
		gap      = 20 * time.Millisecond
		budget   = 3 * time.Second
	)
	return func(yield func(int) bool) {
		end := s.Now() + budget
		wanted := func(n int) bool { return n < minCalls || n < maxCalls && s.Now() < end }
		for n := 0; wanted(n) && s.Running() && yield(n); n++ {
			s.Wait(gap)
		}
	}
}

// keepWorking has a client repeatedly try to acquire and release the lock, ignoring failures.
func keepWorking(s *chaos.Script, c *chaos.Client) {
	for range manyCalls(s) {
		c.TryAcquire()
		c.Leave()
	}
}

// keepTrying has a client that cannot reach a majority make many attempts, and blames the lock if
// any of them succeeds.
func keepTrying(s *chaos.Script, c *chaos.Client) {
	for range manyCalls(s) {
		c.TryAcquire()
		s.BlameIf(c.Granted(), shrinksQuorum)
	}
}

var keepTryingOnMinority = chaos.Scenario{
	Name:       "keep-trying-on-minority",
	Source:     algorithm + ": the majority of the instances",
	About:      "client 1 is partitioned from a majority of the masters, and keeps trying; every attempt must fail",
	TTL:        time.Second,
	MinServers: 3,
	Play: func(s *chaos.Script) {
		one := s.Client(1)
		warmUp(one)
		one.Partition(s.Masters()[len(s.Majority())-1:]...)
		keepTrying(s, one)
	},
}

var mastersDieInTurn = chaos.Scenario{
	Name:   "masters-die-in-turn",
	Source: algorithm + ": the majority of the instances",
	About:  "client 1 keeps trying while a minority of the masters is down, then a majority, and then all; without a majority, every attempt must fail",
	TTL:    2 * time.Second,
	Play: func(s *chaos.Script) {
		one := s.Client(1)
		warmUp(one)
		s.Kill(s.Minority()...)
		keepWorking(s, one)
		s.Kill(s.Majority()[0])
		keepTrying(s, one)
		s.Kill(s.Majority()[1:]...)
		keepTrying(s, one)
	},
}

var extendAfterFailures = chaos.Scenario{
	Name:       "extend-after-failures",
	Source:     extending + ": the majority of the instances",
	About:      "client 1 extends many times while a minority of the masters is down; after one more master has died, every extension must fail",
	TTL:        4 * time.Second, // a Redis library may retry for a while
	MinServers: 3,
	Play: func(s *chaos.Script) {
		one := s.Client(1)
		warmUpExtension(one)
		s.Kill(s.Minority()...)
		one.Acquire()
		for range manyCalls(s) {
			one.Prolongs()
		}
		s.Require(one.InLease(), "client 1 lost its lease while a majority of the masters was up")
		s.Kill(s.Majority()[0])
		s.Wait(s.TTL / 20) // a background extension may already have reached a majority
		for range manyCalls(s) {
			one.BlameExtensionIf(one.Prolongs(), extensionShrinksQuorum)
		}
	},
}

var mastersReturn = chaos.Scenario{
	Name:       "masters-return",
	Source:     guarantees + ": fault tolerance",
	About:      "client 1 keeps working while a master is down; the master returns, and is now needed for a majority; the client must get the lock again",
	TTL:        2 * time.Second,
	MinServers: 3,
	Play: func(s *chaos.Script) {
		const longestBackoff = 65 * time.Second // common circuit breakers stay open for a minute
		one := s.Client(1)
		warmUp(one)
		s.Kill("A")
		keepWorking(s, one)
		s.Start("A")
		s.Kill(s.Minority()...)
		for end := s.Now() + longestBackoff; s.Running() && s.Now() < end && !one.Inside(); {
			s.Wait(s.TTL / 8)
			one.TryAcquire()
		}
		s.BlameIf(!one.Inside(), dropsMaster)
		one.Leave()
	},
}

var releaseAfterFailures = chaos.Scenario{
	Name:       "release-after-failures",
	Source:     releasing,
	About:      "a master renews the holder's key many times, but each reply is lost; the release must still delete the key on that master",
	TTL:        3 * time.Second,
	MinServers: 3,
	Play: func(s *chaos.Script) {
		s.BlameIf(failsTwice(s, func() bool {
			// Use a new client, since one that already skips the master would set no key there.
			holder := s.NewClient()
			warmUpExtension(holder)
			takeLock(s, holder)
			for range manyCalls(s) {
				holder.LoseReply("A")
				holder.Prolongs()
			}
			holder.Leave()
			s.Wait(s.TTL / 8) // a release may run in the background
			return s.KeyTTL("A") > 0
		}), skipsFailedMaster)
	},
}
