package scenarios

import (
	"time"

	"github.com/quorumlock/quorumlock/chaos"
)

// Scenarios for a single Redis with two replicas and three Sentinels. This project's client cannot
// send WAIT, so the scenarios that use it run only with the "single" scheme.

const (
	downAfter = 500 * time.Millisecond
	longLag   = 500 * time.Millisecond // long enough for a script to kill the master first
	maxLag    = 2 * time.Second

	sentinelDocs = `Redis documentation, "High availability with Redis Sentinel", "Example 2: basic setup with three boxes"`
	waitDocs     = `Redis documentation, "WAIT", "Consistency and WAIT"`
)

var sentinelFailover = onSentinel(chaos.Sentinel{DownAfter: downAfter, Lag: longLag}, chaos.Scenario{
	Name:   "sentinel-failover",
	Source: sentinelDocs,
	About:  "the master dies before its replicas have the lock, and Sentinel promotes one of them while the lease is still valid",
	Expect: twoHolders(),
	Play:   killAfterGrant((*chaos.Client).Acquire),
})

var sentinelFailoverWait = onSentinel(chaos.Sentinel{DownAfter: downAfter, Lag: longLag, Wait: 4 * longLag}, chaos.Scenario{
	Name:   "sentinel-failover-wait",
	Source: waitDocs,
	About:  "like sentinel-failover, but a client uses its lock only after WAIT has reported that a replica has it",
	Expect: unguarded(chaos.Holds, "single"),
	Play:   killAfterGrant((*chaos.Client).ExpectHeld),
})

var sentinelCutOff = onSentinel(chaos.Sentinel{DownAfter: downAfter}, chaos.Scenario{
	Name:   "sentinel-cut-off",
	Source: sentinelDocs,
	About:  "a partition isolates the master and client 1; Sentinel promotes a replica for client 2, and both masters grant the lock",
	Expect: twoHolders(),
	Play:   askBothMasters((*chaos.Script).AwaitFailover),
})

var sentinelCutOffWait = onSentinel(chaos.Sentinel{DownAfter: downAfter, Wait: 200 * time.Millisecond}, chaos.Scenario{
	Name:   "sentinel-cut-off-wait",
	Source: waitDocs,
	About:  "like sentinel-cut-off, but WAIT tells client 1 that no replica has its lock, so it releases the lock",
	Expect: unguarded(chaos.Holds, "single"),
	Play:   askBothMasters((*chaos.Script).AwaitFailover),
})

var sentinelMinReplicas = onSentinel(chaos.Sentinel{DownAfter: downAfter, MaxLag: maxLag}, chaos.Scenario{
	Name:   "sentinel-min-replicas",
	Source: sentinelDocs,
	About:  "like sentinel-cut-off, but with min-replicas-to-write: after min-replicas-max-lag, the old master grants nothing",
	Expect: unguarded(chaos.Holds, "single", "redlock-one"),
	Play:   askBothMasters((*chaos.Script).AwaitFailover, (*chaos.Script).AwaitRefusal),
})

var sentinelMinReplicasGap = onSentinel(chaos.Sentinel{DownAfter: downAfter, MaxLag: maxLag}, chaos.Scenario{
	Name:   "sentinel-min-replicas-gap",
	Source: sentinelDocs,
	About:  "like sentinel-min-replicas, but client 1 gets the lock before min-replicas-max-lag has passed, and its lease outlasts the failover",
	Expect: unguarded(chaos.Breaks, "single", "redlock-one"),
	Play: func(s *chaos.Script) {
		one, two := isolateFirst(s)
		one.Acquire()
		one.Read()
		s.AwaitFailover()
		bothInside(one, two)
	},
})

var sentinelRestart = onSentinel(chaos.Sentinel{Wait: 200 * time.Millisecond}, chaos.Scenario{
	Name:   "sentinel-restart",
	Source: waitDocs + ": a replicated write can still be lost",
	About:  "the master restarts empty before Sentinel notices; its replicas resync from it and lose the lock, even though WAIT confirmed it",
	Expect: unguarded(chaos.Breaks, "single"),
	Play: func(s *chaos.Script) {
		one, two := s.Client(1), s.Client(2)
		one.Acquire()
		one.Read()
		s.Restart("A")
		s.AwaitReplicas()
		bothInside(one, two)
	},
})

// onSentinel fills in the fields common to all Sentinel scenarios. The lease outlasts a failover,
// and no step waits for it to expire.
func onSentinel(settings chaos.Sentinel, s chaos.Scenario) chaos.Scenario {
	s.Sentinel = &settings
	s.TTL = 10 * time.Second
	s.BeyondAlgorithm = true
	return s
}

// twoHolders returns the outcomes expected when the new master has neither the lock nor its
// counter. The "single" scheme then repeats a token, whereas this project's client proposes a
// timestamp as its token, so the guard can tell the holders apart. The other guards are omitted
// because each run needs six new servers.
func twoHolders() map[string]chaos.Expectation {
	return map[string]chaos.Expectation{
		"single":      {chaos.NoGuard: chaos.Breaks, chaos.GuardReadsWrites: chaos.Breaks},
		"redlock-one": {chaos.NoGuard: chaos.Breaks, chaos.GuardReadsWrites: chaos.Holds},
	}
}

func unguarded(o chaos.Outcome, schemes ...string) map[string]chaos.Expectation {
	all := map[string]chaos.Expectation{}
	for _, name := range schemes {
		all[name] = chaos.Expectation{chaos.NoGuard: o}
	}
	return all
}

// killAfterGrant returns a script that kills the master right after it grants the lock to client 1.
// After the failover, client 2 requests the lock by calling ask.
func killAfterGrant(ask func(*chaos.Client)) func(*chaos.Script) {
	return func(s *chaos.Script) {
		one, two := s.Client(1), s.Client(2)
		one.Acquire()
		one.Read()
		s.Kill("A")
		s.AwaitFailover()
		ask(two)
		workConcurrently(one, two)
	}
}

// askBothMasters returns a script that isolates the master and runs steps. Client 2 then requests
// the lock from the new master, and client 1 from the old one.
func askBothMasters(steps ...func(*chaos.Script)) func(*chaos.Script) {
	return func(s *chaos.Script) {
		one, two := isolateFirst(s)
		for _, step := range steps {
			step(s)
		}
		two.Acquire()
		two.Read()
		one.TryAcquire()
		workConcurrently(two, one)
	}
}

// isolateFirst isolates the master together with client 1. The client uses the lock once
// beforehand, because it cannot connect without the Sentinels.
func isolateFirst(s *chaos.Script) (one, two *chaos.Client) {
	one, two = s.Client(1), s.Client(2)
	work(one)
	s.Isolate(one)
	return one, two
}
