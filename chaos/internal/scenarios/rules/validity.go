package rules

import (
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
)

// Rules for how long a client may rely on a grant.

var slowGrant = chaos.Scenario{
	Name:   "slow-grant",
	Source: algorithm + ": the time elapsed",
	About:  "the masters have high latency; client 1's lease must not last longer than its keys",
	TTL:    lease,
	Play: func(s *chaos.Script) {
		one := s.Client(1)
		warmUp(one)
		// A long delay exceeds even a large drift allowance; a short one fits within a short
		// timeout.
		for _, distance := range []time.Duration{s.TTL / 60, s.TTL / 30, s.TTL / 10} {
			one.SetDistance(distance, s.Masters()...)
			one.TryAcquire()
			s.BlameIf(one.Inside() && outlastsKeys(s, one), ignoresElapsedTime)
			one.Leave()
		}
	},
}

// outlastsKeys reports whether the holder's lease outlasts its keys, meaning that fewer than a
// quorum of them last until it expires. It reads the clock after each reply, so that a busy machine
// cannot make a key appear to expire early. It returns false if it finds no expiring key, because
// it cannot check a lock whose keys never expire.
func outlastsKeys(s *chaos.Script, holder *chaos.Client) bool {
	lasting, expires := 0, false
	for _, master := range s.Masters() {
		ttl := s.KeyTTL(master)
		expires = expires || ttl > 0
		if s.Now()+ttl+chaos.Rounding >= holder.Until() {
			lasting++
		}
	}
	return expires && lasting < len(s.Majority())
}

var slowMajority = chaos.Scenario{
	Name:       "slow-majority",
	Source:     safety + ": the first key to expire",
	About:      "the masters have high latency, and only a bare majority is free; client 1's lease must not last longer than its first key",
	TTL:        time.Second,
	MinServers: 3,
	Play: func(s *chaos.Script) {
		one, two := s.Client(1), s.Client(2)
		warmUp(one)
		// At either delay, a round trip fits within a short timeout.
		for _, distance := range []time.Duration{s.TTL / 60, s.TTL / 36} {
			one.SetDistance(distance, s.Masters()...)
			withLeftoverKeys(s, two, len(s.Minority()), func([]string) {
				one.TryAcquire()
				s.BlameIf(one.Inside() && outlastsKeys(s, one), ignoresElapsedTime)
				one.Leave()
			})
		}
	},
}

var lateGrant = chaos.Scenario{
	Name:       "late-grant",
	Source:     algorithm + ": the time elapsed must be less than the validity time",
	About:      "client 1 has a majority and waits for the last master; the wait must be deducted, and after a lease-long pause the attempt must fail",
	TTL:        time.Second,
	MinServers: 3,
	Play: func(s *chaos.Script) {
		one := s.Client(1)
		warmUp(one)
		one.Partition(s.Masters()[len(s.Masters())-1])
		one.TryAcquire()
		s.BlameIf(one.Inside() && outlastsKeys(s, one), ignoresTimeouts)
		one.Leave()
		s.BlameIf(failsInMostPauses(func() bool {
			paused := one.PauseInAcquire(func() { s.Wait(s.TTL / 30) }, s.TTL*11/10)
			late := paused && one.Granted() && !one.Inside()
			one.Leave()
			return late
		}), grantsTooLate)
	},
}

var extendPastLease = chaos.Scenario{
	Name:       "extend-past-lease",
	Source:     extending + ": within the validity time",
	About:      "like late-grant, but for an extension; the wait must be deducted, and after a lease-long pause the extension must fail",
	TTL:        time.Second,
	MinServers: 3,
	Play: func(s *chaos.Script) {
		one := s.Client(1)
		warmUpExtension(one)
		one.Partition(s.Masters()[len(s.Masters())-1])
		one.Acquire()
		one.TryExtend()
		s.BlameIf(one.Inside() && outlastsKeys(s, one), ignoresTimeouts)
		one.Leave()
		s.BlameIf(failsInMostPauses(func() bool {
			one.Acquire()
			return one.PauseInExtend(func() { s.Wait(s.TTL / 30) }, s.TTL*11/10)
		}), extendsTooLate)
	},
}

// failsInMostPauses reports whether a lock fails at least three of five tries that pause it
// mid-call. A single try can be wrong in either direction, especially on a busy machine. A correct
// lock looks buggy if it is paused just after checking the time. A buggy lock looks correct if it
// is paused before reading the masters' replies, because its call then times out.
func failsInMostPauses(fails func() bool) bool {
	const majority = 3
	failed, passed := 0, 0
	for failed < majority && passed < majority {
		if fails() {
			failed++
		} else {
			passed++
		}
	}
	return failed == majority
}

var driftAllowance = chaos.Scenario{
	Name:       "drift-allowance",
	Source:     safety + ": CLOCK_DRIFT",
	About:      "with no faults, each lease must expire a few milliseconds before its keys, because a master's clock may run faster",
	TTL:        driftLease,
	MinServers: 3,
	Play: func(s *chaos.Script) {
		one := s.Client(1)
		warmUp(one)
		allowsForDrift(s, one, ignoresDrift, one.Acquire)
	},
}

var extendDriftAllowance = chaos.Scenario{
	Name:       "extend-drift-allowance",
	Source:     safety + ": CLOCK_DRIFT",
	About:      "like drift-allowance, but for an extended lease",
	TTL:        driftLease,
	MinServers: 3,
	Play: func(s *chaos.Script) {
		one := s.Client(1)
		warmUpExtension(one)
		allowsForDrift(s, one, extensionIgnoresDrift, func() {
			one.Acquire()
			s.Wait(2 * chaos.Rounding) // so that the extension is detectable
			one.Extend()
		})
	},
}

// driftLease is long enough that even a small fraction of it is measurable. No step waits for it to
// expire.
const driftLease = 10 * time.Second

// allowsForDrift has a client start leases repeatedly, and blames the lock if they expire at the
// same time as its keys, or later.
//
// Any latency between the client and a master makes the keys appear to last longer, just as a drift
// allowance does. If the keys outlast a lease by more than the whole try took, latency cannot be
// the cause, and the rule passes immediately. Otherwise it keeps trying, because few tries on a
// busy machine are free of delays.
func allowsForDrift(s *chaos.Script, c *chaos.Client, mistake chaos.Mistake, beginLease func()) {
	const (
		// Masters round to milliseconds, so a 2 ms allowance is measured as more than 1 ms.
		margin = time.Millisecond
		tries  = 200
		// Blame the lock only after this many failures, because a single try may have seen a key
		// from an earlier attempt.
		enough = 3
	)
	tight := 0
	for range tries {
		began := s.Now()
		beginLease()
		surpluses := keySurpluses(s, c)
		took := s.Now() - began
		if len(surpluses) == 0 || slices.Min(surpluses) > took+chaos.Rounding {
			c.Leave()
			return
		}
		endsWithLease := func(surplus time.Duration) bool { return surplus.Abs() < margin }
		if slices.ContainsFunc(surpluses, endsWithLease) || outlastsKeys(s, c) {
			tight++
		}
		s.BlameIf(tight == enough, mistake)
		c.Leave()
		s.Wait(10 * time.Millisecond) // a release may run in the background
	}
}

// keySurpluses returns the time by which each of the holder's keys outlasts its lease. It skips
// masters with no expiring key.
func keySurpluses(s *chaos.Script, holder *chaos.Client) (surpluses []time.Duration) {
	for _, master := range s.Masters() {
		if ttl := s.KeyTTL(master); ttl > 0 {
			surpluses = append(surpluses, s.Now()+ttl-holder.Until())
		}
	}
	return surpluses
}
