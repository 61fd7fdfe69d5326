package scenarios

import (
	"time"

	"github.com/quorumlock/quorumlock/chaos"
)

// Scenarios in which masters lose data.

var crashAlone = chaos.Scenario{
	Name:   "crash-alone",
	Source: `Kleppmann, "Breaking Redlock with bad timings", 1st example, variant, without its partition`,
	About:  "like clock-jump-alone, but the master is killed and restarts empty",
	TTL:    lease * 10,
	Expect: withPublished(chaos.Holds, onlyOneMasterBreaks()),

	BeyondAlgorithm: true, // a lock may settle for a bare majority

	Play: func(s *chaos.Script) { loseOneOfAllKeys(s, s.Restart, s.TTL/2) },
}

// loseOneOfAllKeys is the script of clockJumpAlone with another fault: client 1 has its key on all
// masters, fault hits one of them, and client 2 tries to get the lock for up to timeout.
func loseOneOfAllKeys(s *chaos.Script, fault func(master string), timeout time.Duration) {
	one, two := s.Client(1), s.Client(2)
	acquireEverywhere(s, one)
	one.Read()
	fault("A")
	one.RequireLease()
	two.TryAcquireFor(timeout)
	workConcurrently(one, two)
}

var crashNoPersistence = chaos.Scenario{
	Name: "crash-no-persistence",
	Source: `Kleppmann, "Breaking Redlock with bad timings", 1st example, variant; ` +
		`Redis documentation, "Distributed locks with Redis", "Performance, crash recovery and fsync"`,
	About:      "like clock-jump, but the master has no append-only file, and is killed and restarts empty",
	TTL:        lease * 10,
	OldMasters: true,
	Expect: withPublished(chaos.Breaks, map[string]chaos.Expectation{
		// The token counter is also lost, so both holders get the same token.
		"single": chaos.TokensInsufficient(),
		// Client 2 has not met the server before, and takes it for a new one. It proposes a larger token.
		"redlock-one": chaos.GuardsHold(),
		// The other masters' uptimes reveal the restart, so the empty master has no vote yet.
		"redlock":        chaos.Everywhere(chaos.Holds),
		"redlock-rejoin": {chaos.NoGuard: chaos.Holds},
	}),

	BeyondAlgorithm: true, // the Redis documentation leaves the delay to the operator

	Play: func(s *chaos.Script) { loseSharedKey(s, s.Restart, s.TTL/2) },
}

// loseSharedKey is the script of clockJump with another fault: client 1 has a bare majority, fault
// hits a master that both clients reach, and client 2 tries to get the lock for up to timeout.
func loseSharedKey(s *chaos.Script, fault func(master string), timeout time.Duration) {
	one, two := s.Client(1), s.Client(2)
	shared := s.Split(one, two)
	one.Acquire()
	one.Read()
	fault(shared)
	one.RequireLease()
	two.TryAcquireFor(timeout)
	workConcurrently(one, two)
}

var crashAll = chaos.Scenario{
	Name:   "crash-all",
	Source: `docs/design/proofs/exclusion.md, "With a master that may have lost a lock"`,
	About:  "all masters restart empty; a client that has met them may notice that, but a new process cannot",
	TTL:    lease * 10,
	Expect: map[string]chaos.Expectation{
		"redlock-one": {chaos.NoGuard: chaos.Breaks},
		"redlock":     {chaos.NoGuard: chaos.Breaks, chaos.GuardReadsWrites: chaos.Holds},
		// An explicit rejoin delay needs no evidence of a restart.
		"redlock-rejoin": {chaos.NoGuard: chaos.Holds},
	},
	Play: func(s *chaos.Script) {
		one, rival := s.Client(1), s.Client(2)
		work(rival)
		one.Acquire()
		one.Read()
		s.Kill(s.Masters()...)
		s.Start(s.Masters()...)
		if rival.TryAcquire(); !rival.Granted() {
			rival = s.NewClient()
			rival.TryAcquireFor(s.TTL / 4)
		}
		workConcurrently(one, rival)
	},
}

var flushAlone = chaos.Scenario{
	Name:   "flush-alone",
	Source: crashAll.Source,
	About:  "like flush, but without the partition, so the holder has all masters",
	TTL:    lease * 10,
	Expect: withPublished(chaos.Holds, map[string]chaos.Expectation{
		"redlock-one": {chaos.NoGuard: chaos.Breaks},
		"redlock":     {chaos.NoGuard: chaos.Holds},
	}),

	BeyondAlgorithm: true, // a lock may settle for a bare majority

	Play: func(s *chaos.Script) { loseOneOfAllKeys(s, s.Flush, s.TTL/4) },
}

var flush = chaos.Scenario{
	Name:   "flush",
	Source: crashAll.Source,
	About:  "like crash-no-persistence, but the master runs FLUSHALL, which no client can detect",
	TTL:    lease * 10,
	Expect: withLargerQuorums(chaos.Holds, map[string]chaos.Expectation{
		"redlock-one": {chaos.NoGuard: chaos.Breaks, chaos.GuardReadsWrites: chaos.Holds},
		"redlock":     {chaos.NoGuard: chaos.Breaks, chaos.GuardReadsWrites: chaos.Holds},
	}),
	Play: func(s *chaos.Script) { loseSharedKey(s, s.Flush, s.TTL/4) },
}

var twoCrashes = chaos.Scenario{
	Name:       "two-crashes",
	Source:     `docs/design/proofs/exclusion.md, "With faulty masters"`,
	About:      "like flush, but two masters that both clients reach are restored from old backups",
	Durable:    true,
	TTL:        lease * 10,
	MinServers: 4,
	Expect: map[string]chaos.Expectation{
		"redlock-six": {chaos.NoGuard: chaos.Breaks, chaos.GuardReadsWrites: chaos.Holds},
		// The clients share a third master.
		"redlock-four-of-five": {chaos.NoGuard: chaos.Holds},
	},
	Play: func(s *chaos.Script) {
		shared := s.Majority()[len(s.Minority()):]
		s.Require(len(shared) >= 2, "two quorums share only one master")
		if !s.Running() {
			return
		}
		one, two := s.Client(1), s.Client(2)
		s.Split(one, two)
		one.Acquire()
		one.Read()
		for _, master := range shared[len(shared)-2:] {
			s.RestoreOldBackup(master)
		}
		two.TryAcquireFor(s.TTL / 4)
		workConcurrently(one, two)
	},
}

var crashAfterWrongClock = chaos.Scenario{
	Name:   "crash-after-wrong-clock",
	Source: "this project: the limit of its tokens (docs/design/proofs/tokens.md)",
	About:  "a master whose clock had been running ahead is restored from an old backup, so both clients get the same token",
	TTL:    lease * 10,
	Expect: map[string]chaos.Expectation{
		"redlock-one": {chaos.NoGuard: chaos.Breaks},
		"redlock":     {chaos.NoGuard: chaos.Breaks, chaos.GuardReadsWrites: chaos.Holds},
	},

	Durable:          true,
	StepsMasterClock: true,
	RepeatsToken:     true,
	Play: func(s *chaos.Script) {
		one, two := s.Client(1), s.Client(2)
		shared := s.Split(one, two)
		workWithWrongClock(s, two, shared)
		acquireNextToken(s, one)
		one.Read()
		s.RestoreOldBackup(shared)
		two.TryAcquireFor(s.TTL / 2)
		if len(s.Masters()) > 1 {
			s.RequireSameToken(one, two)
		}
		workConcurrently(one, two)
	},
}

// On a single Redis, restarting empty after a clock error merely makes the next token too small. A
// token repeats if the server retains an older counter value, as a replica does.
var failoverAfterWrongClock = chaos.Scenario{
	Name:   "failover-after-wrong-clock",
	Source: crashAfterWrongClock.Source,
	About:  "like crash-after-wrong-clock, but a replica that lacks the last grant replaces the master",
	TTL:    lease * 10,
	Expect: withPublished(chaos.Breaks, map[string]chaos.Expectation{
		"redlock-one": {chaos.NoGuard: chaos.Breaks, chaos.GuardReadsWrites: chaos.Holds, chaos.GuardCAS: chaos.Holds},
		"redlock":     {chaos.NoGuard: chaos.Breaks, chaos.GuardReadsWrites: chaos.Holds, chaos.GuardCAS: chaos.Holds},
	}),

	Durable:          true,
	StepsMasterClock: true,
	NeedsReplica:     true,
	RepeatsToken:     true,
	Play:             repeatTokenByFailover,
}

// A program sends a bare token if it calls a guard with a context that does not carry the lock.
var bareToken = chaos.Scenario{
	Name:   "bare-token",
	Source: crashAfterWrongClock.Source,
	About:  "like failover-after-wrong-clock, but the clients send their token without a holder, so the guard accepts both",
	TTL:    lease * 10,
	Expect: map[string]chaos.Expectation{
		"redlock-one": {chaos.NoGuard: chaos.Breaks, chaos.GuardReadsWrites: chaos.Breaks},
		"redlock":     {chaos.NoGuard: chaos.Breaks, chaos.GuardReadsWrites: chaos.Breaks},
	},

	Durable:          true,
	StepsMasterClock: true,
	NeedsReplica:     true,
	RepeatsToken:     true,
	BareTokens:       true,
	Play:             repeatTokenByFailover,
}

// repeatTokenByFailover has two clients work at once with the same token.
func repeatTokenByFailover(s *chaos.Script) {
	one, two := s.Client(1), s.Client(2)
	shared := s.Split(one, two)
	workWithWrongClock(s, two, shared)
	s.PauseReplication(shared)
	acquireNextToken(s, one)
	one.Read()
	s.Failover(shared)
	two.TryAcquireFor(s.TTL / 2)
	s.RequireSameToken(one, two)
	workConcurrently(one, two)
}

// acquireNextToken has a client acquire the lock in a scenario that depends on which token the
// client gets. Acquire would retry after a timeout and skip a token without failing the step.
func acquireNextToken(s *chaos.Script, c *chaos.Client) {
	c.TryAcquireFor(5 * s.TTL)
	s.Require(c.Granted(), "a client did not get the free lock")
}

// workWithWrongClock pushes the counters on the client's masters ahead of all clocks, so that the
// current time can no longer substitute for a lost counter.
func workWithWrongClock(s *chaos.Script, c *chaos.Client, master string) {
	s.StepClock(master, 100*s.TTL)
	work(c)
	s.StepClock(master, -100*s.TTL)
}

var crashRejoin = chaos.Scenario{
	Name:   "crash-rejoin",
	Source: `Redis documentation, "Distributed locks with Redis", "Performance, crash recovery and fsync": delayed restarts`,
	About:  "like crash-no-persistence, but with an explicit rejoin delay, and client 2 gets the lock afterward",
	TTL:    lease * 5,
	Expect: map[string]chaos.Expectation{
		"redlock-rejoin": {chaos.NoGuard: chaos.Holds},
	},
	Play: func(s *chaos.Script) {
		one, two := s.Client(1), s.Client(2)
		shared := s.Split(one, two)
		one.Acquire()
		one.Read()
		s.Restart(shared)
		two.ExpectNoQuorum()
		one.Check()
		one.Write()
		one.Leave()
		work(two)
	},
}

var rejoinClockJump = chaos.Scenario{
	Name:   "rejoin-clock-jump",
	Source: `Kleppmann, "Breaking Redlock with bad timings": a delayed restart depends on a clock, too`,
	About:  "like crash-rejoin, but the empty master's clock jumps past the delay, so its vote counts too early",
	TTL:    lease * 5,
	Expect: map[string]chaos.Expectation{
		"redlock-rejoin": {chaos.NoGuard: chaos.Breaks, chaos.GuardReadsWrites: chaos.Holds},
	},

	StepsMasterClock: true,
	Play: func(s *chaos.Script) {
		one, two := s.Client(1), s.Client(2)
		shared := s.Split(one, two)
		one.Acquire()
		one.Read()
		s.Restart(shared)
		two.ExpectNoQuorum() // the delay works until the clock jumps
		s.StepClock(shared, 5*s.TTL)
		bothInside(one, two)
	},
}

var crashAOF = chaos.Scenario{
	Name:    "crash-aof",
	Source:  `Redis documentation, "Distributed locks with Redis", "Performance, crash recovery and fsync"`,
	About:   "like crash-no-persistence, but the server restarts with its data (Redis has appendfsync always)",
	TTL:     lease * 10,
	Durable: true,
	Expect:  onOneAndFive(chaos.Everywhere(chaos.Holds)),

	AnySystem: true, // a restart frees a lock that lasts only as long as its connection
	Play: func(s *chaos.Script) {
		one, two := s.Client(1), s.Client(2)
		shared := s.Split(one, two)
		one.Acquire()
		one.Read()
		s.Restart(shared)
		two.TryAcquire()
		two.Read()
		two.Write()
		one.Check()
		one.Write()
		one.Leave()
		two.Leave()
	},
}

var delayedRestart = chaos.Scenario{
	Name:   "delayed-restart",
	Source: `Redis documentation, "Distributed locks with Redis", "Performance, crash recovery and fsync": delayed restarts; antirez, "Is Redlock safe?"`,
	About:  "a master in the holder's majority is killed and restarts empty after all leases have expired",
	TTL:    lease,
	Expect: map[string]chaos.Expectation{
		// The lock itself is safe, but the only counter is lost, so tokens are out of order.
		"single": {
			chaos.NoGuard:          chaos.Holds,
			chaos.GuardWrites:      chaos.Breaks,
			chaos.GuardReadsWrites: chaos.Breaks,
			chaos.GuardCAS:         chaos.Holds,
		},
		"redlock-one": chaos.Everywhere(chaos.Holds),
		"redlock":     chaos.Everywhere(chaos.Holds),
	},
	Play: func(s *chaos.Script) {
		one, two := s.Client(1), s.Client(2)
		shared := s.Split(one, two)
		one.Acquire()
		one.Read()
		s.Kill(shared)
		one.RequireLease()
		one.WaitForLeaseEnd()
		one.LeaveWhenLost(5 * s.TTL)
		s.Wait(s.TTL)
		s.Start(shared)
		two.Acquire()
		two.Read()
		two.Write()
		one.WriteIfHeld()
		two.Leave()
		one.Leave()
	},
}

var powerLossEverysec = chaos.Scenario{
	Name:     "power-loss-everysec",
	Source:   `Redis documentation, "Distributed locks with Redis", "Performance, crash recovery and fsync"`,
	About:    "like crash-no-persistence, but with appendfsync everysec: the master loses the last second of writes",
	TTL:      lease * 10,
	Everysec: true,
	Expect: withLargerQuorums(chaos.Holds, map[string]chaos.Expectation{
		// The token counter is rolled back along with the lock.
		"single":      chaos.TokensInsufficient(),
		"redlock-one": chaos.GuardsHold(),
		"redlock":     chaos.GuardsHold(),
		// The restarted master cannot vote yet, so no guard is needed.
		"redlock-rejoin": {chaos.NoGuard: chaos.Holds},
	}),
	Play: func(s *chaos.Script) { loseSharedKey(s, s.PowerLoss, s.TTL/2) },
}

var failover = chaos.Scenario{
	Name:            "failover",
	Source:          `Redis documentation, "Distributed locks with Redis", "Why failover-based implementations are not enough"`,
	About:           "a master dies before it has replicated the lock, and its replica takes its place",
	BeyondAlgorithm: true,
	Durable:         true,
	NeedsReplica:    true,
	TTL:             lease * 10,
	Expect: map[string]chaos.Expectation{
		// The replica also lacks the token counter, so both holders get the same token.
		"single-failover": chaos.TokensInsufficient(),
		// The other masters still have the key.
		"redlock": chaos.Everywhere(chaos.Holds),
	},
	Play: func(s *chaos.Script) {
		one, two := s.Client(1), s.Client(2)
		s.PauseReplication("A")
		acquireEverywhere(s, one)
		one.Read()
		s.Failover("A")
		two.TryAcquire()
		two.Read()
		two.Write()
		two.Leave()
		one.Check()
		one.Write()
		one.Leave()
	},
}

// Redlock's masters need no replicas, so its dead master stays dead.
var serverDies = chaos.Scenario{
	Name:   "server-dies",
	Source: failover.Source,
	About: "client 1 gets a majority, and one of those servers dies; one Redis fails over to a replica that lacks the lock, " +
		"whereas Redlock has no replicas; client 2 asks for the lock",
	TTL: lease * 10,
	Expect: withPublished(chaos.Holds, map[string]chaos.Expectation{
		"redlock-one": chaos.GuardsHold(),
		"redlock":     chaos.Everywhere(chaos.Holds),
	}),

	Durable:      true,
	NeedsReplica: true,
	Play: func(s *chaos.Script) {
		one, two := s.Client(1), s.Client(2)
		die := func(master string) { s.Kill(master) }
		if len(s.Masters()) == 1 {
			s.PauseReplication("A")
			die = s.Failover
		}
		one.Partition(s.Minority()...)
		one.Acquire()
		one.Read()
		die("A")
		two.TryAcquire()
		one.RequireLease()
		workConcurrently(one, two)
		if !two.Granted() && len(s.Minority()) > 0 {
			work(two) // on the masters that are left
		}
	},
}

var eviction = chaos.Scenario{
	Name:   "eviction",
	Source: `Redis documentation, "Distributed locks with Redis", "Performance, crash recovery and fsync"; RedLock.net #101`,
	About:  "three masters (or the only master) run out of memory and evict the key of a held lock",
	TTL:    lease * 10,
	Expect: withPublished(chaos.Breaks, map[string]chaos.Expectation{
		"single": chaos.GuardsHold(),
		// The masters report their evictions, so they have no vote yet.
		"redlock-one": chaos.Everywhere(chaos.Holds),
		"redlock":     chaos.Everywhere(chaos.Holds),
	}),

	BeyondAlgorithm: true, // the Redis documentation leaves the eviction policy to the operator
	Play: func(s *chaos.Script) {
		one := s.Client(1)
		one.Acquire()
		one.Read()
		s.Evict(s.Masters()[:min(3, len(s.Masters()))]...)
		two := s.Client(2) // only now, because the masters had no eviction policy before
		two.TryAcquireFor(s.TTL / 4)
		workConcurrently(one, two)
	},
}
