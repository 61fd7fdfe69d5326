package scenarios

import "github.com/quorumlock/quorumlock/chaos"

// Scenarios with network delays, packet loss, partitions and unavailable masters.

var delayedWrite = chaos.Scenario{
	Name:      "delayed-write",
	Source:    `Kleppmann, "How to do distributed locking", "Protecting a resource with a lock": packets may be delayed by more than a minute`,
	About:     "the network delays client 1's write past its lease and drops its other traffic; client 2 works; then the write arrives",
	TTL:       lease,
	AnySystem: true,
	EndsLease: true,
	Expect:    withPublished(chaos.Breaks, onOneAndFive(chaos.GuardsHold())),
	Play: func(s *chaos.Script) {
		one, two := s.Client(1), s.Client(2)
		one.Acquire()
		one.Read()
		one.SendWrite()
		one.Partition(s.Masters()...)
		one.RequireLease()
		s.Note("the partition keeps client 1 from extending its lease, so even a self-renewing lease expires")
		one.WaitForLeaseEnd()
		work(two)
		one.Heal(s.Masters()...)
		one.DeliverWrite()
		one.Leave()
	},
}

var lostReply = chaos.Scenario{
	Name:            "lost-reply",
	Source:          "go-redis #2985: the library retries a request that got no reply",
	About:           "client 1's connection breaks before the grant arrives, and the Redis library sends the request again",
	BeyondAlgorithm: true,
	TTL:             lease,
	Expect: map[string]chaos.Expectation{
		// The client finds its own key and assumes that another client holds the lock.
		"setnx": chaos.Deadlocks(),
		// A master grants a retried request from the holder.
		"redlock": chaos.Everywhere(chaos.Holds),
	},
	Play: func(s *chaos.Script) {
		one := s.Client(1)
		one.Partition(s.Minority()...) // so that the client needs this grant
		one.LoseReply("A")
		asked := s.Now()
		granted := one.AcquireOrGiveUp()
		one.ExpectLostReply("A")
		if !granted {
			return
		}
		one.Read()
		one.Write()
		one.Leave()
		s.Wait(s.TTL / 4) // shorter than a lease
		s.Orphans(asked)
	},
}

var ghostLock = chaos.Scenario{
	Name:            "ghost-lock",
	Source:          "this project, measured on other lock libraries: a master executes a request after its client gave up",
	About:           "client 1 cannot reach a quorum while a master hangs, and gives up; that master later executes the abandoned request",
	MinServers:      3,
	BeyondAlgorithm: true,
	TTL:             lease * 2,
	Expect: map[string]chaos.Expectation{
		// Releases only the grants it knows about.
		"redlock-naive": chaos.Everywhere(chaos.Breaks),
		"redlock":       chaos.Everywhere(chaos.Holds),
	},
	Play: func(s *chaos.Script) {
		s.Require(len(s.Minority()) > 0, "the lock has no master to spare")
		if !s.Running() {
			return
		}
		one := s.Client(1)
		hanging := s.Minority()[0]
		s.Hang(hanging)
		one.Partition(s.Masters()[:len(s.Minority())]...)
		one.ExpectNoQuorum()
		resumed := s.Now()
		s.Resume(hanging)
		s.Wait(s.TTL / 2) // shorter than a lease
		s.Orphans(resumed)
	},
}

var partitionAsymmetric = chaos.Scenario{
	Name:   "partition-asymmetric",
	Source: "Jepsen: asymmetric partitions",
	About:  "client 1 reaches only masters A to C, and client 2 only C to E; one client at a time gets the lock",
	TTL:    lease * 5,
	Expect: map[string]chaos.Expectation{
		"redlock": chaos.Everywhere(chaos.Holds),
	},
	Play: func(s *chaos.Script) {
		one, two := s.Client(1), s.Client(2)
		s.Split(one, two)
		// Use a fresh lease for each refusal, because a client may wait out several timeouts in a
		// row.
		for _, healed := range []bool{false, true} {
			one.Acquire()
			one.Read()
			if healed {
				one.Heal(s.Minority()...)
			}
			two.ExpectHeld()
			one.WriteIfHeld()
			one.Leave()
		}
		work(two)
	},
}

var watchdogCut = chaos.Scenario{
	Name:   "watchdog-cut",
	Source: "hashicorp/consul #18271: a partitioned client notices the loss only after another client has the lock",
	About:  "the watchdog extends the lock every TTL/3; its client is partitioned and must notice before client 2 gets the lock",
	TTL:    lease * 5,
	Expect: map[string]chaos.Expectation{
		// The holder is not notified when an extension fails.
		"single-watchdog":  chaos.GuardsHold(),
		"redlock-watchdog": chaos.Everywhere(chaos.Holds),
	},
	Play: func(s *chaos.Script) {
		one, two := s.Client(1), s.Client(2)
		one.Acquire()
		one.Read()
		one.Partition(s.Masters()...)
		one.RequireLease()
		two.Acquire()
		two.Read()
		two.Write()
		one.LeaveOnTime(s.TTL) // what matters is when the loss was noticed
		one.Write()
		two.Check() // records that its watchdog has extended its lease
		two.Leave()
		one.Heal(s.Masters()...)
		one.Leave()
	},
}

var serverDown = chaos.Scenario{
	Name:   "server-down",
	Source: `Redis documentation, "Distributed locks with Redis", "Safety and liveness guarantees": fault tolerance`,
	About:  "one master is killed; locking stays available if the others form a quorum, and otherwise stops until the master is back",
	TTL:    lease * 5,
	Expect: withPublished(chaos.Holds, map[string]chaos.Expectation{
		"redlock-one": {chaos.NoGuard: chaos.Holds, chaos.GuardReadsWrites: chaos.Holds, chaos.GuardCAS: chaos.Holds},
		"redlock":     {chaos.NoGuard: chaos.Holds, chaos.GuardReadsWrites: chaos.Holds, chaos.GuardCAS: chaos.Holds},
	}),
	Play: func(s *chaos.Script) {
		one, two := s.Client(1), s.Client(2)
		s.Kill("A")
		if len(s.Minority()) > 0 {
			inTurn(one, two)
		} else {
			one.ExpectNoQuorum()
		}
		s.Start("A")
		work(two)
	},
}

var minorityDown = chaos.Scenario{
	Name:       "minority-down",
	Source:     `Redis documentation, "Distributed locks with Redis", "Liveness arguments"`,
	About:      "as many servers are killed as the quorum allows, such as two of five or six; the lock stays available",
	TTL:        lease * 5,
	AnySystem:  true,
	MinServers: 3,
	Expect: withLargerQuorums(chaos.Holds, map[string]chaos.Expectation{
		"redlock-naive": chaos.Everywhere(chaos.Holds),
		"redlock":       chaos.Everywhere(chaos.Holds),
	}),
	Play: func(s *chaos.Script) {
		one, two := s.Client(1), s.Client(2)
		s.Kill(s.Minority()...)
		inTurn(one, two)
		s.Start(s.Minority()...)
		inTurn(two, one)
	},
}

// inTurn has two clients work one after the other. The second must not get the lock while the first
// holds it.
func inTurn(one, two *chaos.Client) {
	one.Acquire()
	one.Read()
	two.ExpectHeld()
	one.Check()
	one.Write()
	one.Leave()
	work(two)
}

var majorityDown = chaos.Scenario{
	Name:       "majority-down",
	Source:     `Redis documentation, "Distributed locks with Redis", "Liveness arguments"`,
	About:      "a majority of the servers is killed; clients soon get an error, and get the lock again after the restart",
	TTL:        lease * 5,
	AnySystem:  true,
	MinServers: 3,
	Expect: map[string]chaos.Expectation{
		"redlock-naive": chaos.Everywhere(chaos.Holds),
		"redlock":       chaos.Everywhere(chaos.Holds),
	},
	Play: func(s *chaos.Script) {
		one, two := s.Client(1), s.Client(2)
		s.Kill(s.Majority()...)
		one.ExpectNoQuorum()
		two.ExpectNoQuorum()
		s.Start(s.Majority()...)
		inTurn(one, two)
	},
}

var majorityHangs = chaos.Scenario{
	Name:   "majority-hangs",
	Source: `Kleppmann, "Using time to solve consensus": bad timing may cost availability, but never safety`,
	About:  "a majority of the masters hangs for longer than a lease; no client gets the free lock; afterward the clients get it in turn",
	TTL:    lease * 2,
	Expect: map[string]chaos.Expectation{"redlock": {chaos.NoGuard: chaos.Holds}},
	Play: func(s *chaos.Script) {
		one, two := s.Client(1), s.Client(2)
		for _, master := range s.Majority() {
			s.Hang(master)
		}
		one.ExpectNoQuorum()
		s.Wait(s.TTL)
		two.ExpectNoQuorum()
		for _, master := range s.Majority() {
			s.Resume(master)
		}
		inTurn(one, two)
	},
}

var leaderKilled = chaos.Scenario{
	Name:       "leader-killed",
	Source:     "this project: systems with a leader must elect a new one",
	About:      "client 1 has the lock; the cluster's leader is killed; client 1 writes; client 2 gets the lock next",
	TTL:        lease * 5,
	AnySystem:  true,
	MinServers: 3,
	Expect:     map[string]chaos.Expectation{"redlock": {chaos.NoGuard: chaos.Holds}},
	Play: func(s *chaos.Script) {
		loseLeader(s, func(leader string) { s.Kill(leader) }, func(leader string) { s.Start(leader) })
	},
}

var leaderHangs = chaos.Scenario{
	Name:       "leader-hangs",
	Source:     "this project: a server that hangs keeps its connections, so clients notice it late",
	About:      "client 1 has the lock; the cluster's leader hangs; client 1 writes; client 2 gets the lock next",
	TTL:        lease * 5,
	AnySystem:  true,
	MinServers: 3,
	Expect:     map[string]chaos.Expectation{"redlock": {chaos.NoGuard: chaos.Holds}},
	Play:       func(s *chaos.Script) { loseLeader(s, s.Hang, s.Resume) },
}

// loseLeader stops the leader while client 1 holds the lock. Redlock has no leader, so its first
// master is stopped instead. Client 1 may lose the lock, in which case it does not write. Client 2
// must acquire the lock before the leader comes back.
func loseLeader(s *chaos.Script, stop, start func(leader string)) {
	one, two := s.Client(1), s.Client(2)
	one.Acquire()
	one.Read()
	leader := s.Leader()
	stop(leader)
	one.RequireLease()
	two.TryAcquire()
	s.Require(one.InLease() || !two.Inside(), "client 1's lease expired too early")
	two.Read()
	one.WriteIfHeld()
	two.Write()
	one.Leave()
	two.Leave()
	if two.AcquireOrGiveUp() {
		two.Read()
		two.Write()
		two.Leave()
	}
	start(leader)
}
