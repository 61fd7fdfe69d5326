package scenarios

import "github.com/quorumlock/quorumlock/chaos"

// Scenarios with a paused client.

var gcPauseBeforeWriteOf2 = chaos.Scenario{
	Name:      "gc-pause-before-write-of-2",
	Source:    "this project: the remaining risk if the resource checks only writes",
	About:     "like gc-pause, but client 1 writes before client 2 does, so the guard has not seen a newer write yet",
	TTL:       lease,
	AnySystem: true, // otherwise checking writes would appear sufficient for other systems
	EndsLease: true,
	Expect:    onOneAndFive(chaos.NeedsReadFencing()),
	Play: func(s *chaos.Script) {
		one, two := pauseBeforeWrite(s)
		one.Continue()
		one.Write()
		two.Write()
		one.Leave()
		two.Leave()
	},
}

var checkBeforeWrite = chaos.Scenario{
	Name:   "check-before-write",
	Source: `Kleppmann, "How to do distributed locking", "Protecting a resource with a lock": checking right before the write does not help`,
	About:  "like gc-pause, but client 1 checks its lease right before the write, and is paused in between",
	TTL:    lease,
	Expect: withPublished(chaos.Breaks, onOneAndFive(chaos.GuardsHold())),
	Play: func(s *chaos.Script) {
		one, two := s.Client(1), s.Client(2)
		one.Acquire()
		one.Read()
		one.Check()
		one.Stop()
		one.RequireLease()
		one.WaitForLeaseEnd()
		work(two)
		one.Continue()
		one.Write()
		one.Leave()
	},
}

var pauseInAcquire = chaos.Scenario{
	Name:   "pause-in-acquire",
	Source: `Kleppmann, "Breaking Redlock with bad timings", 2nd example; antirez, "Is Redlock safe?"`,
	About:  "client 1 is paused before it reads its grants; the leases expire; client 2 works; client 1 reads its old grants",
	TTL:    lease,
	Expect: withPublished(chaos.Holds, map[string]chaos.Expectation{
		"single":      chaos.GuardsHold(),
		"redlock-one": chaos.Everywhere(chaos.Holds),
		"redlock":     chaos.Everywhere(chaos.Holds),
		// Does not check the elapsed time after reaching a majority, and has no token.
		"redlock-naive": chaos.TokensInsufficient(),
	}),
	Play: func(s *chaos.Script) {
		one, two := s.Client(1), s.Client(2)
		one.StopInAcquire(chaos.FirstAnswer)
		s.Wait(s.TTL + s.TTL/2)
		s.Note("client 1's leases expire before it reads the grants")
		two.Acquire()
		two.Read()
		one.Continue()
		// A lock that retries may rightly be granted once client 2's lease has expired.
		s.Require(two.InLease() || !one.Inside(), "client 2's lease expired too early")
		one.Read()
		two.Write()
		two.Leave()
		one.Write()
		one.Leave()
	},
}

var suspend = chaos.Scenario{
	Name:   "suspend",
	Source: "golang/go #24595: the monotonic clock stands still while the machine is suspended",
	About:  "client 1's machine is suspended past the lease; client 1 must notice before client 2 gets the lock",
	TTL:    lease,
	Expect: map[string]chaos.Expectation{
		"redlock": chaos.Everywhere(chaos.Holds),
	},
	Play: func(s *chaos.Script) {
		one, two := s.Client(1), s.Client(2)
		one.Acquire()
		one.Read()
		s.Require(s.Now() < one.Until()-s.TTL/2, "client 1 has used up half of its lease")
		one.Suspend(2 * s.TTL)
		one.LeaveWhenLost(s.TTL / 4) // a lock that ignored the suspend has most of its lease left
		work(two)
		one.WriteIfHeld()
		one.Leave()
	},
}

var watchdogPause = chaos.Scenario{
	Name:   "watchdog-pause",
	Source: `Kleppmann, "How to do distributed locking", "Protecting a resource with a lock": the watchdog is paused, too`,
	About:  "the watchdog extends the lock every TTL/3; its client is paused for longer than the TTL; client 2 works; client 1 writes",
	TTL:    lease,
	Expect: map[string]chaos.Expectation{
		"single-watchdog":  chaos.GuardsHold(),
		"redlock-watchdog": chaos.GuardsHold(),
	},
	Play: func(s *chaos.Script) {
		one, two := s.Client(1), s.Client(2)
		one.Acquire()
		one.Read()
		s.Wait(s.TTL) // the watchdog extends the lease
		one.Check()
		one.Stop()
		work(two)
		one.Continue()
		one.Write()
		one.LeaveWhenLost(s.TTL / 2) // redlock-watchdog signals the loss now, after the write
		one.Leave()
	},
}

var mailTwice = chaos.Scenario{
	Name:   "mail-twice",
	Source: `antirez, "Is Redlock safe?", "Distributed locks, auto release, and tokens": many resources cannot check a token`,
	About:  "a client reads which email is next, sends it, and records it as sent; client 1 is paused before it sends; a guard protects only the record",
	TTL:    lease,
	Expect: map[string]chaos.Expectation{"redlock-watchdog": chaos.Everywhere(chaos.Breaks)},
	Play: func(s *chaos.Script) {
		one, two := s.Client(1), s.Client(2)
		one.Acquire()
		one.Read()
		one.Check()
		one.Stop()
		one.RequireLease()
		two.Acquire()
		two.Read()
		two.SendMail()
		two.Write()
		two.Leave()
		one.Continue()
		one.SendMail()
		one.Write()
		one.Leave()
	},
}
