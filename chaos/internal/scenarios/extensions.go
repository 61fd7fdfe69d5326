package scenarios

import "github.com/quorumlock/quorumlock/chaos"

// Scenarios about extending a lease.

const extending = `Redis documentation, "Distributed locks with Redis", "Making the algorithm more reliable: Extending the lock"`

var lateExtend = chaos.Scenario{
	Name:      "late-extend",
	Source:    extending + ": the key must still have the client's value",
	About:     "client 1 is paused while it extends its lease; the lease expires; client 2 gets the lock; the extension must fail",
	TTL:       lease * 2,
	EndsLease: true,
	Expect: map[string]chaos.Expectation{
		// Sends PEXPIRE regardless of who owns the key.
		"blind-del":   {chaos.NoGuard: chaos.Breaks},
		"single":      {chaos.NoGuard: chaos.Holds},
		"redlock-one": {chaos.NoGuard: chaos.Holds},
		"redlock":     {chaos.NoGuard: chaos.Holds},
	},
	Play: func(s *chaos.Script) {
		one, two := beforeExtension(s)
		one.ExtendLate(func() {
			two.Acquire()
			two.Read()
		})
		two.Check()
		two.Write()
		one.Write()
		two.Leave()
		one.Leave()
	},
}

var revivingExtend = chaos.Scenario{
	Name:      "reviving-extend",
	Source:    extending + ": the key must still exist",
	About:     "client 1 is paused while it extends its lease; the lease expires; client 2 works and releases the lock; the extension must fail",
	TTL:       lease * 2,
	EndsLease: true,
	Expect:    onOneAndFive(chaos.Expectation{chaos.NoGuard: chaos.Holds}),
	Play: func(s *chaos.Script) {
		one, two := beforeExtension(s)
		one.ExtendLate(func() { work(two) })
		one.Write()
		one.Leave()
	},
}

// beforeExtension verifies that the lock supports extensions, then has client 1 acquire it, read,
// and use up most of its lease.
func beforeExtension(s *chaos.Script) (one, two *chaos.Client) {
	one, two = s.Client(1), s.Client(2)
	two.Acquire()
	two.Extend()
	two.Leave()
	// A built-in client is paused before it checks its lease, so it sends a late extension only if
	// its clock is slow. A lock program has already sent its request, which the network holds back.
	isProgram := s.Extends() // it counts only a program's extensions, and client 2 has made one
	if !isProgram {
		one.SetClockRate(0.25)
		s.Note("client 1 will still consider its lease valid, so only the masters can refuse its extension")
	}
	one.Acquire()
	one.Read()
	s.Wait(s.TTL * 2 / 3)
	return one, two
}
