package main

import (
	"cmp"
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/sim"
)

// A search is a kind of schedules, and what must be true of them beside what always must: validity, tokens, damage,
// refusals, and that no client waits forever.
type search struct {
	name  string
	fault string // of the simulator
	draw  func(*drawing)
	guard chaos.Guard

	work     time.Duration // how long clients work under the lock
	lease    time.Duration // 0 = that of the simulator
	extend   time.Duration // they extend it automatically, up to this limit
	counting bool          // they propose no tokens, and the masters keep their counters forever
	timeout  time.Duration // of a master; 0 = redlock's default for the TTL
	rejoin   bool          // masters that have restarted do not count for a lease
	repeats  int           // so many of a client's first requests to acquire are carried out twice by the shared master
	mixed    bool          // clients use every feature of a lock; see mixed
	revokes  bool          // an operator revokes each grant; see revokeSoon
	errors   bool          // clients keep asking for another lock, whose counters are broken; see askForBroken
	forget   time.Duration // after the first grant, clients ask for counters that are kept only for so long

	exclusive bool // exclusion holds: no fault makes masters forget
	lasting   bool // endurance holds: no master is silent for long, which could be one of a bare majority that granted
	tidy      tidying
	idle      time.Duration // bound of progress; 0 = none

	waiterRules
}

func (s *search) hasWaiters() bool { return s.kind.slots > 0 }

const ttl = sim.TTL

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
		{name: "amnesia", fault: "master-amnesia", guard: chaos.GuardReadsWrites},
		{name: "power-loss", fault: "master-power-loss", guard: chaos.GuardReadsWrites},
		{name: "failover", fault: "failover", guard: chaos.GuardReadsWrites},
		{name: "master-forward", fault: "master-clock-forward", guard: chaos.GuardReadsWrites},
		{name: "master-back", fault: "master-clock-back", guard: chaos.NoGuard, exclusive: true},
		{name: "eviction", fault: "eviction", guard: chaos.GuardReadsWrites},
		{name: "few-reached", draw: loseMajority, guard: chaos.NoGuard, exclusive: true},
		{name: "split", draw: split, guard: chaos.NoGuard, timeout: ttl / 2, exclusive: true, idle: ttl / 2},
		{name: "split-late", draw: splitAndLate, guard: chaos.NoGuard, exclusive: true},
		{name: "counters-pause", draw: splitAndPause, guard: chaos.GuardReadsWrites, counting: true, exclusive: true},
		{name: "counters-vanish", draw: splitAndVanish, guard: chaos.GuardReadsWrites, counting: true},
		{name: "counters-repeats", draw: meetAndVanish, guard: chaos.GuardReadsWrites, counting: true, repeats: 4},
		{name: "counters-lost", draw: loseMany, guard: chaos.GuardReadsWrites, counting: true, exclusive: true},
		{name: "rejoin", draw: splitAndForget, guard: chaos.NoGuard, work: ttl * 3 / 4, rejoin: true, exclusive: true},
		{name: "rejoin-extending", draw: splitAndRestart, guard: chaos.NoGuard, work: 8 * ttl, extend: 20 * ttl, rejoin: true, exclusive: true},
		{name: "rejoin-restarts", draw: forgetTwice, guard: chaos.NoGuard, work: 16 * ttl, extend: 40 * ttl, rejoin: true, lasting: true},
		{name: "short-retention", draw: idle, guard: chaos.GuardReadsWrites, forget: 2 * ttl, exclusive: true},
		{name: "extending", fault: "no-fault", guard: chaos.NoGuard, work: 2 * ttl, extend: 20 * ttl, exclusive: true, lasting: true, idle: ttl / 4},
		{name: "extending-to-limit", fault: "no-fault", guard: chaos.GuardReadsWrites, work: 3 * ttl, extend: 2 * ttl, exclusive: true},
		{name: "extending-pause", fault: "client-pause", guard: chaos.GuardReadsWrites, work: 2 * ttl, extend: 20 * ttl, exclusive: true},
		{name: "extending-lost", fault: "lost-packets", guard: chaos.NoGuard, work: 2 * ttl, extend: 20 * ttl, exclusive: true, lasting: true},
		{name: "extending-late", fault: "late-packets", guard: chaos.GuardReadsWrites, work: 2 * ttl, extend: 20 * ttl, exclusive: true, tidy: noReturn},
		{name: "extending-few-reached", draw: loseMajority, guard: chaos.GuardReadsWrites, work: 2 * ttl, extend: 20 * ttl, exclusive: true},
		{name: "extending-vanish", draw: vanishMany, guard: chaos.GuardReadsWrites, work: 2 * ttl, extend: 20 * ttl},
		{name: "mixed", draw: mixedFaults, guard: chaos.GuardReadsWrites, mixed: true, exclusive: true, tidy: noReturn},
		{name: "mixed-vanish", draw: mixedFaultsAndVanish, guard: chaos.GuardReadsWrites, mixed: true, counting: true},
		{name: "released-while-extended", draw: vanishBeforeRelease, guard: chaos.GuardReadsWrites, extend: 20 * ttl, tidy: noReturn},
		{name: "revoked", fault: "late-packets", guard: chaos.NoGuard, work: ttl * 3 / 4, extend: 20 * ttl, revokes: true, exclusive: true},
		{name: "neighbors", fault: "no-fault", guard: chaos.NoGuard, work: 2 * ttl, extend: 20 * ttl, errors: true, exclusive: true, lasting: true, idle: ttl / 4},
		{name: "extending-vanish-twice", draw: vanishTwice, guard: chaos.NoGuard, work: 4 * ttl, extend: 20 * ttl, lasting: true},
	}, waiterSearches()...)
}

// plan makes the schedule of a seed.
func (s *search) plan(seed uint64) sim.Plan {
	p := s.drawn(seed)
	p.Work = cmp.Or(s.work, p.Work)
	if s.extend > 0 && !s.hasWaiters() {
		p.Rounds = 1 // one is long enough
	}
	return p
}

func (s *search) drawn(seed uint64) sim.Plan {
	if s.draw == nil {
		fault, err := sim.FaultByName(s.fault)
		if err != nil {
			panic(err) // a mistake in the table above
		}
		cell := sim.Cell{
			Scheme: chaos.Scheme{Name: schemeName, Masters: masterCount}, Fault: fault, Guard: s.guard, Workload: chaos.Counter,
		}
		return cell.Draw(seed)
	}
	d := &drawing{rand.New(rand.NewPCG(seed, 2)), sim.Plan{Scheme: schemeName, Fault: s.name, Guard: s.guard, Workload: chaos.Counter, Seed: seed}}
	d.plan.Clients, d.plan.Rounds = 2+d.IntN(2), 1+d.IntN(2)
	s.draw(d)
	return d.plan
}

// drawing is a schedule in the making.
type drawing struct {
	*rand.Rand
	plan sim.Plan
}

// place is where a fault is injected: which client, and before which of its steps.
type place struct {
	client string
	step   int
}

func (d *drawing) place() place {
	return place{strconv.Itoa(1 + d.IntN(d.plan.Clients)), 1 + d.IntN(30)}
}

// upTo returns a time from a millisecond to the most, in whole milliseconds.
func (d *drawing) upTo(most time.Duration) time.Duration {
	return time.Duration(1+d.IntN(int(most/time.Millisecond))) * time.Millisecond
}

func (d *drawing) inject(at place, fault string, master int, amount time.Duration) {
	i := sim.Injection{Client: at.client, Step: at.step, Fault: fault, Amount: amount}
	if master >= 0 {
		i.Master = string(rune('A' + master))
	}
	d.plan.Faults = append(d.plan.Faults, i)
}

func (d *drawing) injectEach(at place, fault string, masters []int, amount time.Duration) {
	for _, master := range masters {
		d.inject(at, fault, master, amount)
	}
}

// loseMajority keeps a client's questions from three masters: it loses them, once, or stops the masters for a time.
func loseMajority(d *drawing) {
	at, hang := d.place(), d.IntN(2) == 0
	for _, master := range d.Perm(masterCount)[:majority] {
		if hang {
			d.inject(at, "hang", master, ttl+d.upTo(ttl))
		} else {
			d.inject(at, "lose-request", master, 0)
		}
	}
}

// loseMany loses many requests of a client that is alone. So the counters drift apart, and a confirmation may need a master that is ahead.
func loseMany(d *drawing) {
	d.plan.Clients, d.plan.Rounds = 1, 12
	for range 40 {
		d.inject(place{"1", 1 + d.IntN(200)}, "lose-request", d.IntN(masterCount), 0)
	}
}

// split lets each client reach a majority of its own, so that two of them may share but one master.
func split(d *drawing) {
	for client := 1; client <= d.plan.Clients; client++ {
		d.injectEach(place{strconv.Itoa(client), 1}, "cut", d.Perm(masterCount)[majority:], 0)
	}
}

// splitAndForget has one or two masters restart empty.
func splitAndForget(d *drawing) {
	split(d)
	d.plan.Rounds = 3
	for range 1 + d.IntN(2) {
		d.inject(d.place(), "amnesia", d.IntN(masterCount), 0)
	}
}

// splitAndRestart has masters restart, with their data or empty.
func splitAndRestart(d *drawing) {
	split(d)
	for range 1 + d.IntN(3) {
		d.inject(d.place(), []string{"restart", "amnesia"}[d.IntN(2)], d.IntN(masterCount), 0)
	}
}

// splitAndLate has some of a client's requests arrive late.
func splitAndLate(d *drawing) {
	split(d)
	at := d.place()
	for _, master := range d.Perm(masterCount)[:majority] {
		d.inject(at, "late-request", master, d.upTo(2*ttl))
	}
}

// splitAndPause stops clients for longer than their lease.
func splitAndPause(d *drawing) {
	split(d)
	for range 1 + d.IntN(3) {
		d.inject(d.place(), "pause", -1, ttl+d.upTo(ttl))
	}
}

// splitAndVanish has masters lose the lock's key, but not its counter, while a client stops for a moment, less than
// its lease.
func splitAndVanish(d *drawing) {
	split(d)
	d.plan.Clients, d.plan.Rounds = 3, 3
	for range 1 + d.IntN(4) {
		at := d.place()
		d.injectEach(at, "evict", d.Perm(masterCount)[:1+d.IntN(masterCount)], 0)
		d.inject(at, "pause", -1, d.upTo(ttl/2))
	}
}

// shared is the one master on which two halves of the clients meet.
const shared = masterCount / 2

// meetAndVanish lets each client reach one of two majorities that share but one master, and has that one lose the
// lock's key while a client stops for a moment.
func meetAndVanish(d *drawing) {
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

// idle has the lock unused for longer than the shortest retention.
func idle(d *drawing) {
	d.plan.Clients = 2
	at := d.place()
	at.client = "1"
	d.inject(at, "pause", -1, 5*time.Second+d.upTo(2*ttl))
}

// vanishMany has most masters lose the lock.
func vanishMany(d *drawing) {
	at := d.place()
	d.injectEach(at, "evict", d.Perm(masterCount)[:majority+d.IntN(masterCount-majority+1)], 0)
}

// vanishTwice has a minority of the masters lose the lock, and another minority later, when the first have been given
// it back. The holder is alone: a rival that gets at a lost key before the repair is not in the wrong.
func vanishTwice(d *drawing) {
	d.injectInMinorities("evict", 20) // an extension and its repair are 9 steps
}

// vanishBeforeRelease has a minority of the masters lose the lock, and its holder release it when an extension is under way.
func vanishBeforeRelease(d *drawing) {
	d.plan.Clients = 3                               // the others are still at it when the keys are looked at
	d.plan.Work = ttl/3 - d.upTo(8*time.Millisecond) // an extension comes after a third of the lease
	for _, master := range d.Perm(masterCount)[:masterCount/2] {
		d.inject(place{"1", 7 + d.IntN(2)}, "evict", master, 0)
	}
}

// forgetTwice has a minority restart empty, and another minority when the first count again.
func forgetTwice(d *drawing) {
	d.injectInMinorities("amnesia", 150) // an extension is 6 steps and comes every 133 ms, and the first sit out for 2 s
}

// injectInMinorities has a fault hit two masters, and two others so many steps of the holder later. The holder is alone.
func (d *drawing) injectInMinorities(fault string, later int) {
	d.plan.Clients, d.plan.Rounds = 1, 1
	at := place{"1", 10 + d.IntN(30)}
	for i, master := range d.Perm(masterCount)[:masterCount-1] {
		if i == masterCount/2 {
			at.step += later
		}
		d.inject(at, fault, master, 0)
	}
}
