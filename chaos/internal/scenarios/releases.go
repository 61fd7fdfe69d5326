package scenarios

import "github.com/quorumlock/quorumlock/chaos"

// Scenarios about releasing a lock.

var splitRelease = chaos.Scenario{
	Name:   "split-release",
	Source: `Redis documentation, "Distributed locks with Redis", "Correct implementation with a single instance": why a plain DEL is not safe`,
	About:  "client 1 is paused before it deletes its key; its lease expires; client 2 gets the lock; client 1 resumes and must not delete client 2's key",
	TTL:    lease * 2,
	Expect: map[string]chaos.Expectation{
		"blind-del":    chaos.TokensInsufficient(),
		"get-then-del": chaos.TokensInsufficient(),
		"single":       chaos.Everywhere(chaos.Holds),
		"redlock-one":  chaos.Everywhere(chaos.Holds),
		"redlock":      chaos.Everywhere(chaos.Holds),
	},
	Play: func(s *chaos.Script) {
		one, two, three := s.Client(1), s.Client(2), s.Client(3)
		one.Acquire()
		one.Read()
		one.Write()
		one.StopInLeave(chaos.BeforeDelete)
		one.WaitForLeaseEnd()
		two.Acquire()
		two.Read()
		before := s.HasKey("A")
		one.Continue()
		switch after := s.HasKey("A"); {
		case !before || !two.InLease(): // the key may have expired
		case !after:
			s.Note("client 1 finishes its release and DELETES CLIENT 2'S KEY while client 2 is still working")
		default:
			s.Note("client 1 finishes its release and leaves client 2's key intact")
		}
		three.TryAcquire()
		three.Read()
		three.Write()
		three.Leave()
		two.Check()
		two.Write()
		two.Leave()
	},
}

var setnxCrash = chaos.Scenario{
	Name:   "setnx-crash",
	Source: `Redis documentation, "Distributed locks with Redis", "Safety and liveness guarantees": deadlock free`,
	About:  "client 1 dies as soon as the master has granted the lock; the lock must be free once the lease expires",
	TTL:    lease / 4,
	Expect: map[string]chaos.Expectation{
		"setnx":        chaos.Deadlocks(),
		"setnx-expire": chaos.Deadlocks(),
		"single":       chaos.Everywhere(chaos.Holds),
	},
	Play: func(s *chaos.Script) {
		one, two := s.Client(1), s.Client(2)
		one.StopInAcquire(chaos.FirstAnswer)
		one.Die()
		s.Wait(s.TTL)
		two.AcquireOrGiveUp()
		two.Read()
		two.Write()
		two.Leave()
	},
}

var commitAfterRelease = chaos.Scenario{
	Name:   "commit-after-release",
	Source: "this project: a lock that is released inside its transaction",
	About:  "client 1 releases the lock before its write is committed; client 2 reads the old value; both writes are committed",
	TTL:    lease * 5,
	Expect: onOneAndFive(chaos.NeedsReadFencing()),
	Play: func(s *chaos.Script) {
		one, two := s.Client(1), s.Client(2)
		one.Acquire()
		one.Read()
		one.SendWrite()
		one.ReleaseEarly()
		one.RequireLease()
		two.Acquire()
		two.Read()
		one.DeliverWrite()
		one.Leave()
		two.Write()
		two.Leave()
	},
}

var commitBeforeRelease = chaos.Scenario{
	Name:   "commit-before-release",
	Source: "this project: the correct order for commit-after-release",
	About:  "client 1 releases the lock after its write is committed, and client 2 reads the new value",
	TTL:    lease * 5,
	Expect: onOneAndFive(chaos.Everywhere(chaos.Holds)),
	Play: func(s *chaos.Script) {
		one, two := s.Client(1), s.Client(2)
		one.Acquire()
		one.Read()
		one.SendWrite()
		two.ExpectHeld()
		one.Check()
		one.DeliverWrite()
		one.Leave()
		work(two)
	},
}
