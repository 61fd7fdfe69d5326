package scenarios

import "github.com/quorumlock/quorumlock/chaos"

// Scenarios with clock jumps and clock drift.

var clockJumpAlone = chaos.Scenario{
	Name:   "clock-jump-alone",
	Source: `Kleppmann, "Breaking Redlock with bad timings", 1st example, without its partition`,
	About:  "client 1 gets the lock on all masters; one master's clock jumps past the lease; client 2 asks all masters",
	TTL:    lease * 10, // must not expire during the run
	Expect: withPublished(chaos.Holds, onlyOneMasterBreaks()),

	BeyondAlgorithm:  true, // a lock may settle for a bare majority
	Durable:          true,
	StepsMasterClock: true,
	Play: func(s *chaos.Script) {
		one, two := s.Client(1), s.Client(2)
		acquireEverywhere(s, one)
		one.Read()
		s.StepClock("A", 2*s.TTL)
		one.RequireLease()
		two.TryAcquireFor(s.TTL / 4)
		workConcurrently(one, two)
	},
}

var clockJump = chaos.Scenario{
	Name:   "clock-jump",
	Source: `Kleppmann, "Breaking Redlock with bad timings", 1st example`,
	About:  "client 1 gets a majority; the clock on one of those masters jumps past the lease; client 2 asks a majority that includes that master",
	TTL:    lease * 10, // must not expire during the run
	Expect: withPublished(chaos.Breaks, withLargerQuorums(chaos.Holds, onOneAndFive(chaos.GuardsHold()))),

	Durable:          true,
	StepsMasterClock: true,
	Play: func(s *chaos.Script) {
		one, two := s.Client(1), s.Client(2)
		shared := s.Split(one, two)
		one.Acquire()
		one.Read()
		s.StepClock(shared, 2*s.TTL)
		one.RequireLease()
		two.TryAcquireFor(s.TTL / 4)
		workConcurrently(one, two)
	},
}

var serverClockJump = chaos.Scenario{
	Name:      "server-clock-jump",
	Source:    `Kleppmann, "Breaking Redlock with bad timings": Redis measures leases with a clock that can be set`,
	About:     "client 1 gets the lock; every server's clock jumps past the lease; client 2 asks for the lock",
	TTL:       lease * 10, // must not expire during the run
	AnySystem: true,
	Expect:    onOneAndFive(chaos.GuardsHold()),

	Durable:          true,
	StepsMasterClock: true,
	Play: func(s *chaos.Script) {
		one, two := s.Client(1), s.Client(2)
		one.Acquire()
		one.Read()
		for _, server := range s.Masters() {
			s.StepClock(server, 2*s.TTL)
		}
		two.TryAcquire()
		workConcurrently(one, two)
	},
}

// bothInside finishes a scenario in which a master has lost client 1's key. Client 2 acquires the
// lock and writes, and then client 1 writes.
func bothInside(one, two *chaos.Client) {
	two.Acquire()
	workConcurrently(one, two)
}

// workConcurrently has client 2 do its work, if it got the lock, while client 1 is still a holder.
// Client 1 writes last.
func workConcurrently(one, two *chaos.Client) {
	two.Read()
	one.Check()
	two.Write()
	two.Leave()
	one.Write()
	one.Leave()
}

var clientClockJump = chaos.Scenario{
	Name:   "client-clock-jump",
	Source: `antirez, "Is Redlock safe?"; Kleppmann, "How to do distributed locking", "Using time to solve consensus"`,
	About:  "client 1's wall clock is set back by more than the lease; the lease expires; client 2 works; client 1 checks its clock and writes",
	TTL:    lease,
	Expect: map[string]chaos.Expectation{
		// Computes the remaining lease from the wall clock.
		"redlock-naive": chaos.TokensInsufficient(),
		// Also consults a clock that cannot be set.
		"redlock": chaos.Everywhere(chaos.Holds),
	},
	Play: func(s *chaos.Script) {
		one, two := s.Client(1), s.Client(2)
		one.Acquire()
		one.Read()
		one.StepClock(-10 * s.TTL)
		one.RequireLease()
		one.WaitForLeaseEnd()
		one.LeaveWhenLost(2 * s.TTL)
		two.Acquire()
		two.Read()
		two.Write()
		one.WriteIfHeld()
		two.Leave()
		one.Leave()
	},
}

var clockBack = chaos.Scenario{
	Name:   "clock-back",
	Source: `Redis documentation, "Distributed locks with Redis", "Safety arguments": clocks`,
	About:  "the clocks on a majority of the masters jump back and the holder dies; the lock outlasts its lease, but is eventually freed",
	TTL:    lease,
	Expect: onOneAndFive(chaos.Everywhere(chaos.Holds)),

	Durable:          true,
	StepsMasterClock: true,
	Play: func(s *chaos.Script) {
		one, two := s.Client(1), s.Client(2)
		one.Acquire()
		one.Read()
		one.Write()
		s.AwaitKey(s.Majority()...) // the clock step prolongs only keys that already exist
		for _, master := range s.Majority() {
			s.StepClock(master, -5*s.TTL)
		}
		one.RequireLease()
		one.Die()
		one.WaitForLeaseEnd()
		s.Wait(s.TTL / 4) // longer than a drift allowance
		// The keys now last five leases longer. Require only four, which leaves one as a margin.
		two.ExpectHeldUntil(one.Until() + 4*s.TTL)
		two.AcquireOrGiveUp()
		two.Read()
		two.Write()
		two.Leave()
	},
}

var slowClock = chaos.Scenario{
	Name:   "slow-clock",
	Source: `Redis documentation, "Distributed locks with Redis", "Safety arguments": clock drift`,
	About:  "client 1's clock is 20 % slow, so the client relies on its lease after it has expired on the masters",
	TTL:    lease * 5,
	Expect: map[string]chaos.Expectation{
		"redlock": chaos.GuardsHold(),
	},
	Play: func(s *chaos.Script) {
		slowHolder(s, 0.8, func(one *chaos.Client) { one.LeaveWhenLost(0) })
	},
}

// slowHolder has client 1 hold the lock with a slow clock while client 2 acquires it as soon as it
// can. Once client 2 has written, the function leave gives client 1 a chance to notice that it has
// lost the lock before it writes too.
func slowHolder(s *chaos.Script, rate float64, leave func(*chaos.Client)) {
	one, two := s.Client(1), s.Client(2)
	one.SetClockRate(rate)
	one.Acquire()
	one.Read()
	two.Acquire()
	two.Read()
	two.Write()
	leave(one)
	held := one.WriteIfHeld()
	// By default, redlock allows for 1% drift.
	if outlastsItsKeys := s.Scheme == "redlock" && rate < 0.99; outlastsItsKeys {
		s.Require(held, "client 1's lease expired too early")
	}
	two.Leave()
	one.Leave()
}

var slowClockWithinDrift = chaos.Scenario{
	Name:   "slow-clock-within-drift",
	Source: `Redis documentation, "Distributed locks with Redis", "Safety arguments": clock drift`,
	About:  "client 1's clock is 0.5 % slow, which is within the drift allowance of 1 %",
	TTL:    lease * 5,
	Expect: map[string]chaos.Expectation{
		"redlock": chaos.Everywhere(chaos.Holds),
	},
	Play: func(s *chaos.Script) {
		slowHolder(s, 0.995, func(one *chaos.Client) { one.LeaveOnTime(s.TTL) })
	},
}

var slowClockTenPercent = chaos.Scenario{
	Name:   "slow-clock-ten-percent",
	Source: `antirez, "Is Redlock safe?", "Let's talk about system models": an error of 10 % is fine`,
	About:  "client 1's clock is 10 % slow; the client reserves 1 % of its lease for drift (redlock), or 20 % (redlock-drift)",
	TTL:    lease * 5,
	Expect: map[string]chaos.Expectation{
		"redlock":       chaos.GuardsHold(),
		"redlock-drift": {chaos.NoGuard: chaos.Holds},
	},
	Play: beyondDefaultDrift(0.9),
}

var slewedClock = chaos.Scenario{
	Name:   "slewed-clock",
	Source: `antirez, "Is Redlock safe?", "Let's talk about system models": correct clocks gradually`,
	About:  "client 1's clock is 8.33 % slow, as it would be while chrony slews it at the default maximum rate",
	TTL:    lease * 5,
	Expect: map[string]chaos.Expectation{
		"redlock":       {chaos.NoGuard: chaos.Breaks, chaos.GuardReadsWrites: chaos.Holds},
		"redlock-drift": {chaos.NoGuard: chaos.Holds},
	},
	Play: beyondDefaultDrift(11.0 / 12),
}

// Only the ratio of the clock rates matters, so both errors are applied to the client's clock.
var oppositeClocks = chaos.Scenario{
	Name:   "opposite-clocks",
	Source: slowClockTenPercent.Source,
	About:  "client 1's clock is 18 % slower than the masters' clocks, as if it were 10 % slow and they were 10 % fast",
	TTL:    lease * 5,
	Expect: map[string]chaos.Expectation{"redlock-drift": {chaos.NoGuard: chaos.Holds}},
	Play:   beyondDefaultDrift(0.9 / 1.1),
}

// beyondDefaultDrift returns a script for a clock rate that only redlock-drift's allowance covers.
func beyondDefaultDrift(rate float64) func(*chaos.Script) {
	return func(s *chaos.Script) {
		slowHolder(s, rate, func(one *chaos.Client) {
			// Keep a busy machine from deciding the outcome by delaying client 1 (in the first
			// branch) or client 2 (in the second).
			if s.Scheme == "redlock-drift" {
				one.LeaveOnTime(s.TTL)
			} else {
				one.Check()
			}
		})
	}
}
