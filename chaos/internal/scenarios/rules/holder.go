package rules

import (
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
)

// Rules for releasing and extending a held lock.

var releaseRace = chaos.Scenario{
	Name:   "release-race",
	Source: oneMaster + ": why a plain DEL is not safe",
	About:  "any one round trip of a release is delayed past the lease; it must not change the next holder's key",
	TTL:    lease,
	Play:   func(s *chaos.Script) { arriveLate(s, chaos.CallRelease, warmUp) },
}

var ownLateRelease = chaos.Scenario{
	Name:   "own-late-release",
	Source: oneMaster + ": the value must be unique across all lock requests",
	About:  "a release arrives late, when the same client has the lock again; it must not delete the new key",
	TTL:    time.Second,
	Play: func(s *chaos.Script) {
		one := s.Client(1)
		warmUp(one)
		one.Acquire()
		delay := s.TTL * 5 / 2 // a lock may round its lease up
		arrival := s.Now() + delay
		one.LeaveLate(delay)
		s.Wait(arrival - s.TTL/2 - s.Now())
		acquireAlone(s, one)
		one.Stop() // so that it cannot renew its keys
		s.Require(s.Now() < arrival, "the release arrived before the next grant")
		keepsKeys(s, reusesValue, func() { s.Wait(arrival + s.TTL/10 - s.Now()) })
	},
}

var extendRace = chaos.Scenario{
	Name:   "extend-race",
	Source: extending,
	About:  "any one round trip of an extension is delayed past the lease; it must not change the next holder's key",
	TTL:    lease,
	Play:   func(s *chaos.Script) { arriveLate(s, chaos.CallExtend, warmUpExtension) },
}

// warmUpExtension is like warmUp but also extends the lease, which verifies that the lock supports
// extensions.
func warmUpExtension(clients ...*chaos.Client) {
	for _, c := range clients {
		c.Acquire()
		c.Extend()
		c.Leave()
	}
}

// arriveLate delays each of a call's round trips in turn until another client holds the lock.
func arriveLate(s *chaos.Script, call chaos.Call, prepare func(...*chaos.Client)) {
	next, rival := s.Client(1), s.Client(2)
	for n := range roundTrips(s) {
		late := s.NewClient()
		prepare(late)
		late.Acquire()
		if !late.Interrupt(call, n) {
			late.Leave()
			return
		}
		late.Stop()
		awaitExpiry(s)
		acquireAlone(s, next)
		next.Stop()       // so that it cannot renew its keys
		s.Wait(s.TTL / 4) // so that a renewal is detectable
		if slices.ContainsFunc(s.Masters(), func(master string) bool { return s.KeyTTL(master) > 0 }) {
			keepsKeys(s, deletesOtherKey, func() { late.Resume(call) })
		} else {
			keepsLock(s, next, rival, func() { late.Resume(call) })
		}
		late.Die()
		next.Continue()
		next.Leave()
	}
}

// awaitExpiry waits for the key to expire on every master, even if the lock rounds its lease up.
func awaitExpiry(s *chaos.Script) {
	s.Wait(s.TTL)
	for _, master := range s.Masters() {
		s.Wait(s.KeyTTL(master) + chaos.Rounding)
	}
}

const endedEarly = "the next holder's lease expired too early"

// keepsKeys blames the lock if step deletes or renews a key. Inspecting the masters reveals this
// even if the client has abandoned its request.
func keepsKeys(s *chaos.Script, ifDeleted chaos.Mistake, step func()) {
	keepsKeysOn(s, s.Masters(), ifDeleted, step)
}

// keepsKeysOn is like keepsKeys but checks only the given masters.
func keepsKeysOn(s *chaos.Script, masters []string, ifDeleted chaos.Mistake, step func()) {
	start := s.Now()
	before := map[string]time.Duration{}
	for _, master := range masters {
		before[master] = s.KeyTTL(master)
	}
	step()
	s.Wait(s.TTL / 20)
	for _, master := range masters {
		if before[master] == 0 {
			continue
		}
		after := s.KeyTTL(master)
		s.Require(s.Now()+chaos.Rounding < start+before[master], endedEarly)
		s.BlameIf(after == 0, ifDeleted)
		// A renewal can also shorten the TTL, if the key had more than a lease left.
		shortened := s.Now()+after+s.TTL/10 < start+before[master]
		s.BlameIf(after > before[master] || shortened, renewsOtherKey)
	}
}

// keepsLock blames the lock if rival can acquire it after step. It is used for locks whose keys do
// not expire with the lease.
func keepsLock(s *chaos.Script, holder, rival *chaos.Client, step func()) {
	step()
	s.Wait(s.TTL / 20)
	rival.TryAcquire()
	s.BlameIf(bothHold(holder, rival), deletesOtherKey)
	s.Require(holder.InLease(), endedEarly)
}

var extendedLease = chaos.Scenario{
	Name:   "extended-lease",
	Source: extending,
	About:  "client 1 extends its lease and is paused; client 2 must get the lock after the new lease expires, but not before",
	TTL:    lease,
	Play: func(s *chaos.Script) {
		one, two := s.Client(1), s.Client(2)
		warmUpExtension(one)
		one.Acquire()
		s.Wait(s.TTL / 3)
		one.Extend()
		s.BlameIf(outlastsKeys(s, one), shortExtension)
		one.SetDistance(s.TTL/30, s.Masters()...)
		one.TryExtend()
		s.BlameIf(one.Inside() && outlastsKeys(s, one), shortExtension)
		waitOutLease(s, one, two, shortExtension)
	},
}

var extendWithoutMajority = chaos.Scenario{
	Name:   "extend-without-majority",
	Source: extending,
	About:  "client 1 has the lock; a majority of the masters is killed; an extension must fail",
	TTL:    2 * time.Second,
	Play: func(s *chaos.Script) {
		one := s.Client(1)
		one.Acquire()
		one.Extend()
		s.Kill(s.Masters()[len(s.Minority()):]...)
		latestEnd := max(one.Until(), s.Now()+s.TTL)
		s.Wait(s.TTL / 4)
		one.TryExtend()
		s.BlameIf(one.Until() > latestEnd+s.TTL/20, extendsWithoutMajority)
	},
}

var callsAfterRestart = chaos.Scenario{
	Name:   "calls-after-restart",
	Source: `Redis documentation, "Scripting with Lua", "Cache volatility"`,
	About:  "all masters restart and lose their scripts; running clients must still acquire, release and extend the lock",
	TTL:    1500 * time.Millisecond, // so that AcquireOrGiveUp outlasts a rejoin delay of a minute
	Play: func(s *chaos.Script) {
		// Both clients must start before the restart, because a new one would load the scripts again.
		one, two := s.Client(1), s.Client(2)
		warmUp(one, two)
		if s.Extends() {
			warmUpExtension(one)
		}
		for _, master := range s.Masters() {
			s.Restart(master)
		}
		// Each client may need to reconnect, and to wait out its own rejoin delay.
		for _, c := range []*chaos.Client{one, two} {
			s.BlameIf(!c.AcquireOrGiveUp(), failsAfterRestart(chaos.CallAcquire))
			c.Leave()
		}
		s.BlameIf(failsTwice(s, func() bool {
			warmUp(one)
			two.TryAcquireFor(s.TTL / 2)
			s.Require(!two.Inside() || !leaseExpired(s, one), tooSlow)
			defer two.Leave()
			return !two.Inside()
		}), failsAfterRestart(chaos.CallRelease))
		one.BlameExtensionIf(s.Extends() && neverExtends(s, one), failsAfterRestart(chaos.CallExtend))
	},
}
