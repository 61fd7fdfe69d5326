package main

import (
	"cmp"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/sim"
)

// A search describes a family of schedules and the properties they must satisfy in addition to
// those that always apply: validity, tokens, damage, refusals, and that no client waits forever.
type search struct {
	name  string
	fault string // name of a sim.Fault, used if draw is nil
	draw  func(*planBuilder)
	guard chaos.Guard

	work      time.Duration // how long clients work while holding the lock
	lease     time.Duration // 0 means the simulator's default
	extend    time.Duration // limit for automatic extension; 0 disables it
	counting  bool          // clients propose no tokens, and counters never expire
	timeout   time.Duration // master timeout; 0 means redlock's default for the TTL
	rejoin    bool          // restarted masters do not count for the length of a lease
	repeats   int           // the shared master runs each client's first n acquires twice
	limit     int           // the rounds that a client's gate admits; 0 leaves that to the client
	mixed     bool          // clients use every lock feature; see mixed
	revokes   bool          // an operator revokes each grant; see revokeSoon
	errors    bool          // clients also request a corrupt lock; see requestBrokenLock
	retention time.Duration // counter retention that clients request after the first grant

	// exclusive requires exclusion, which holds when no fault makes masters lose data.
	exclusive bool
	// lasting requires endurance, which holds when no master is unresponsive for long. Such a
	// master could be part of the bare majority that granted the lock.
	lasting bool
	tidy    cleanupRule
	idle    time.Duration // how long the lock may be wanted but free; 0 means no bound

	waiterRules
}

func (s *search) hasWaiters() bool { return s.kind.slots > 0 }

// slotCount returns the number of the lock's slots. A search without waiters has no kind, and one slot.
func (s *search) slotCount() int { return max(s.kind.slots, 1) }

const ttl = sim.TTL

// searches returns every search, including those with waiters. Their masters show no sign of a data
// loss, because the search of redlock/internal/simtest covers the delay that such a sign causes.
func searches() []search {
	return append([]search{
		{name: "calm", fault: "no-fault", guard: chaos.NoGuard, work: ttl / 4, exclusive: true, tidy: noKey, idle: ttl / 4},
		{name: "pause", fault: "client-pause", guard: chaos.GuardReadsWrites, exclusive: true},
		{name: "crash", fault: "client-crash", guard: chaos.NoGuard, exclusive: true, idle: ttl + ttl/4},
		{name: "clock-back", fault: "client-clock-back", guard: chaos.GuardReadsWrites, exclusive: true},
		{name: "slow-clock", fault: "client-slow-clock", guard: chaos.GuardReadsWrites},
		{name: "late-write", fault: "late-write", guard: chaos.GuardReadsWrites, exclusive: true},
		{name: "late", fault: "late-packets", guard: chaos.NoGuard, exclusive: true},
		{name: "lost", fault: "lost-packets", guard: chaos.NoGuard, work: ttl / 4, exclusive: true, tidy: noKey, idle: ttl / 4},
		{name: "hang", fault: "master-hang", guard: chaos.NoGuard, timeout: ttl / 2, exclusive: true},
		{name: "restart", fault: "master-restart", guard: chaos.NoGuard, exclusive: true},
		{name: "amnesia", fault: "master-disk-loss", guard: chaos.GuardReadsWrites},
		{name: "power-loss", fault: "master-power-loss", guard: chaos.GuardReadsWrites},
		{name: "failover", fault: "failover", guard: chaos.GuardReadsWrites},
		{name: "master-forward", fault: "master-clock-forward", guard: chaos.GuardReadsWrites},
		{name: "master-back", fault: "master-clock-back", guard: chaos.NoGuard, exclusive: true},
		{name: "eviction", draw: evictMajority, guard: chaos.GuardReadsWrites},
		{name: "few-reached", draw: loseMajority, guard: chaos.NoGuard, exclusive: true},
		{name: "split", draw: split, guard: chaos.NoGuard, timeout: ttl / 2, exclusive: true, idle: ttl / 2},
		{name: "split-late", draw: splitAndLate, guard: chaos.NoGuard, exclusive: true},
		{name: "counters-pause", draw: splitAndPause, guard: chaos.GuardReadsWrites, counting: true, exclusive: true},
		{name: "counters-vanish", draw: splitAndEvict, guard: chaos.GuardReadsWrites, counting: true},
		{name: "counters-repeats", draw: overlapAndEvict, guard: chaos.GuardReadsWrites, counting: true, repeats: 4},
		{name: "counters-lost", draw: loseMany, guard: chaos.GuardReadsWrites, counting: true, exclusive: true},
		{name: "rejoin", draw: splitAndWipe, guard: chaos.NoGuard, work: ttl * 3 / 4, rejoin: true, exclusive: true},
		{name: "rejoin-extending", draw: splitAndRestart, guard: chaos.NoGuard, work: 8 * ttl, extend: 20 * ttl, rejoin: true, exclusive: true},
		{name: "rejoin-restarts", draw: wipeTwice, guard: chaos.NoGuard, work: 16 * ttl, extend: 40 * ttl, rejoin: true, lasting: true},
		{name: "short-retention", draw: idle, guard: chaos.GuardReadsWrites, retention: 2 * ttl, exclusive: true},
		{name: "extending", fault: "no-fault", guard: chaos.NoGuard, work: 2 * ttl, extend: 20 * ttl, exclusive: true, lasting: true, idle: ttl / 4},
		{name: "extending-to-limit", fault: "no-fault", guard: chaos.GuardReadsWrites, work: 3 * ttl, extend: 2 * ttl, exclusive: true},
		{name: "extending-pause", fault: "client-pause", guard: chaos.GuardReadsWrites, work: 2 * ttl, extend: 20 * ttl, exclusive: true},
		{name: "extending-lost", fault: "lost-packets", guard: chaos.NoGuard, work: 2 * ttl, extend: 20 * ttl, exclusive: true, lasting: true},
		{name: "extending-late", fault: "late-packets", guard: chaos.GuardReadsWrites, work: 2 * ttl, extend: 20 * ttl, exclusive: true, tidy: noReturn},
		{name: "extending-few-reached", draw: loseMajority, guard: chaos.GuardReadsWrites, work: 2 * ttl, extend: 20 * ttl, exclusive: true},
		{name: "extending-vanish", draw: evictMajority, guard: chaos.GuardReadsWrites, work: 2 * ttl, extend: 20 * ttl},
		{name: "mixed", draw: mixedFaults, guard: chaos.GuardReadsWrites, mixed: true, exclusive: true, tidy: noReturn},
		{name: "mixed-overload", draw: mixedFaults, guard: chaos.GuardReadsWrites, mixed: true, exclusive: true, limit: 1},
		{name: "mixed-vanish", draw: mixedFaultsAndEvict, guard: chaos.GuardReadsWrites, mixed: true, counting: true},
		{name: "released-while-extended", draw: evictBeforeRelease, guard: chaos.GuardReadsWrites, extend: 20 * ttl, tidy: noReturn},
		{name: "revoked", fault: "late-packets", guard: chaos.NoGuard, work: ttl * 3 / 4, extend: 20 * ttl, revokes: true, exclusive: true},
		{name: "neighbors", fault: "no-fault", guard: chaos.NoGuard, work: 2 * ttl, extend: 20 * ttl, errors: true, exclusive: true, lasting: true, idle: ttl / 4},
		{name: "extending-vanish-twice", draw: evictTwice, guard: chaos.NoGuard, work: 4 * ttl, extend: 20 * ttl, lasting: true},
	}, waiterSearches()...)
}

// plan returns the schedule for seed.
func (s *search) plan(seed uint64) sim.Plan {
	p := s.generate(seed)
	p.Work = cmp.Or(s.work, p.Work)
	if s.extend > 0 && !s.hasWaiters() {
		p.Rounds = 1 // a single round is long enough
	}
	return p
}

// generate builds the plan for seed from s.draw or s.fault.
func (s *search) generate(seed uint64) sim.Plan {
	if s.draw == nil {
		fault, err := sim.FaultByName(s.fault)
		if err != nil {
			panic(err) // a bug in the table above
		}
		cell := sim.Cell{
			Scheme:   chaos.Scheme{Name: schemeName, Masters: masterCount},
			Fault:    fault,
			Guard:    s.guard,
			Workload: chaos.Counter,
		}
		return cell.Draw(seed)
	}
	d := &planBuilder{
		Rand: rand.New(rand.NewPCG(seed, 2)),
		plan: sim.Plan{Scheme: schemeName, Fault: s.name, Guard: s.guard, Workload: chaos.Counter, Seed: seed},
	}
	d.plan.Clients = 2 + d.IntN(2)
	d.plan.Rounds = 1 + d.IntN(2)
	s.draw(d)
	return d.plan
}

// A planBuilder builds a random schedule.
type planBuilder struct {
	*rand.Rand
	plan sim.Plan
}

// A place identifies the client and the step before which a fault is injected.
type place struct {
	client string
	step   int
}

func (d *planBuilder) place() place {
	return place{strconv.Itoa(1 + d.IntN(d.plan.Clients)), 1 + d.IntN(30)}
}

// upTo returns a random whole number of milliseconds between 1 ms and most.
func (d *planBuilder) upTo(most time.Duration) time.Duration {
	return time.Duration(1+d.IntN(int(most/time.Millisecond))) * time.Millisecond
}

// inject adds a fault to the plan. A negative master means that the fault targets the client.
func (d *planBuilder) inject(at place, fault string, master int, amount time.Duration) {
	i := sim.Injection{Client: at.client, Step: at.step, Fault: fault, Amount: amount}
	if master >= 0 {
		i.Master = sim.MasterName(master)
	}
	d.plan.Faults = append(d.plan.Faults, i)
}

func (d *planBuilder) injectEach(at place, fault string, masters []int, amount time.Duration) {
	for _, master := range masters {
		d.inject(at, fault, master, amount)
	}
}

// loseMajority keeps a client's requests from reaching three masters, either by dropping one
// request to each or by hanging those masters temporarily.
func loseMajority(d *planBuilder) {
	at, hang := d.place(), d.IntN(2) == 0
	for _, master := range d.Perm(masterCount)[:majority] {
		if hang {
			d.inject(at, "hang", master, ttl+d.upTo(ttl))
		} else {
			d.inject(at, "lose-request", master, 0)
		}
	}
}

// loseMany drops many requests from a lone client, so that the counters diverge and a confirmation
// may need a master that is ahead.
func loseMany(d *planBuilder) {
	d.plan.Clients, d.plan.Rounds = 1, 12
	for range 40 {
		d.inject(place{"1", 1 + d.IntN(200)}, "lose-request", d.IntN(masterCount), 0)
	}
}

// split restricts each client to its own majority, so that two clients may have just one master in
// common.
func split(d *planBuilder) {
	for client := 1; client <= d.plan.Clients; client++ {
		d.injectEach(place{strconv.Itoa(client), 1}, "cut", d.Perm(masterCount)[majority:], 0)
	}
}

// splitAndWipe applies split and restarts one or two masters empty.
func splitAndWipe(d *planBuilder) {
	split(d)
	d.plan.Rounds = 3
	for range 1 + d.IntN(2) {
		d.inject(d.place(), "amnesia", d.IntN(masterCount), 0)
	}
}

// splitAndRestart applies split and restarts masters with or without their data.
func splitAndRestart(d *planBuilder) {
	split(d)
	for range 1 + d.IntN(3) {
		d.inject(d.place(), []string{"restart", "amnesia"}[d.IntN(2)], d.IntN(masterCount), 0)
	}
}

// splitAndLate applies split and delays some of one client's requests.
func splitAndLate(d *planBuilder) {
	split(d)
	at := d.place()
	for _, master := range d.Perm(masterCount)[:majority] {
		d.inject(at, "late-request", master, d.upTo(2*ttl))
	}
}

// splitAndPause applies split and pauses clients for longer than their lease.
func splitAndPause(d *planBuilder) {
	split(d)
	for range 1 + d.IntN(3) {
		d.inject(d.place(), "pause", -1, ttl+d.upTo(ttl))
	}
}

// splitAndEvict applies split and evicts the lock's key, but not its counter, while a client
// pauses for less than its lease.
func splitAndEvict(d *planBuilder) {
	split(d)
	d.plan.Clients, d.plan.Rounds = 3, 3
	for range 1 + d.IntN(4) {
		at := d.place()
		d.injectEach(at, "evict", d.Perm(masterCount)[:1+d.IntN(masterCount)], 0)
		d.inject(at, "pause", -1, d.upTo(ttl/2))
	}
}

// shared is the only master that both groups of clients can reach in overlapAndEvict.
const shared = masterCount / 2

// overlapAndEvict restricts each client to one of two majorities that overlap in a single master,
// and evicts the lock's key from that master while a client pauses briefly.
func overlapAndEvict(d *planBuilder) {
	d.plan.Clients, d.plan.Rounds = 3, 3
	for client := 1; client <= d.plan.Clients; client++ {
		half := d.IntN(2) * (shared + 1)
		for master := half; master < half+shared; master++ {
			d.inject(place{strconv.Itoa(client), 1}, "cut", master, 0)
		}
	}
	for range 2 + d.IntN(4) {
		at := d.place()
		at.step = 2 + d.IntN(12)
		d.inject(at, "evict", shared, 0)
		d.inject(at, "pause", -1, ttl/4+d.upTo(ttl/2))
	}
}

// idle leaves the lock unused for longer than the shortest retention.
func idle(d *planBuilder) {
	d.plan.Clients = 2
	at := d.place()
	at.client = "1"
	d.inject(at, "pause", -1, 5*time.Second+d.upTo(2*ttl))
}

// evictMajority evicts the lock from a majority of masters.
func evictMajority(d *planBuilder) {
	at := d.place()
	d.injectEach(at, "evict", d.Perm(masterCount)[:majority+d.IntN(masterCount-majority+1)], 0)
}

// evictTwice evicts the lock from a minority of masters and, once those are repaired, from another
// minority. There is only one client, because a competitor could legitimately take an evicted key
// before the repair.
func evictTwice(d *planBuilder) {
	d.injectInMinorities("evict", 20) // an extension and its repair take 9 steps
}

// evictBeforeRelease evicts the lock from a minority of masters and makes the holder release it
// during an extension.
func evictBeforeRelease(d *planBuilder) {
	// The other clients are still running when the keys are checked.
	d.plan.Clients = 3
	// The lock is extended a third of the way through the lease.
	d.plan.Work = ttl/3 - d.upTo(8*time.Millisecond)
	for _, master := range d.Perm(masterCount)[:masterCount/2] {
		d.inject(place{"1", 7 + d.IntN(2)}, "evict", master, 0)
	}
}

// wipeTwice restarts a minority of masters empty and, once those count again, another minority.
func wipeTwice(d *planBuilder) {
	// An extension takes 6 steps and occurs every 133 ms. The first minority is excluded for 2 s.
	d.injectInMinorities("amnesia", 150)
}

// injectInMinorities injects fault into two masters, and into two others the given number of steps
// later. The holder is the only client.
func (d *planBuilder) injectInMinorities(fault string, later int) {
	d.plan.Clients, d.plan.Rounds = 1, 1
	at := place{"1", 10 + d.IntN(30)}
	for i, master := range d.Perm(masterCount)[:masterCount-1] {
		if i == masterCount/2 {
			at.step += later
		}
		d.inject(at, fault, master, 0)
	}
}
