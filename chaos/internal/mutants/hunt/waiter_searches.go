package main

import (
	"strconv"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
)

// waiterRules holds the settings for a search in which every client is a [waiter].
type waiterRules struct {
	kind       kind
	longest    time.Duration // upper bound on each holder's random work time
	callers    int           // maximum number of additional callers per client
	eager      bool          // clients request the lock again right after releasing it
	givesUp    bool          // some callers wait only briefly, or not at all
	races      bool          // all clients call TryAcquire at the same moment
	joint      bool          // a client's readers share entries
	duplicates bool          // the network duplicates requests

	faultFree bool // no faults are injected
	fair      bool // waiters must get the lock in arrival order
	// unused bounds how long the lock may stay available to its next waiter. Zero means no bound.
	unused time.Duration
	// requests bounds the requests per call, not counting polls for each new holder and lease. Zero
	// means no bound.
	requests int
}

// waiterSearches returns the searches for each kind of lock.
func waiterSearches() (all []search) {
	for _, k := range []kind{{"tickets", 1, 0}, {"slots", 2, 0}, {"readers", 1, 3}} {
		searches := waiterSearchesOf(k)
		if k.readers > 0 {
			searches = append(searches, jointSearches()...)
		}
		for _, s := range searches {
			s.name = k.name + "-" + s.name
			s.kind = k
			s.guard = chaos.GuardReadsWrites
			if s.races && k.slots > 1 {
				s.kind.slots = maxSlots // enough that every client must get one
			}
			all = append(all, s)
		}
	}
	return append(all, search{
		name:      "readers-rejoin",
		draw:      contended(splitAndWipe),
		guard:     chaos.NoGuard,
		rejoin:    true,
		exclusive: true,
		kind:      kind{name: "readers", slots: 1, readers: 3},
		longest:   ttl / 2,
	})
}

// waiterSearchesOf returns the searches for one kind of lock.
func waiterSearchesOf(k kind) []search {
	const short, soon = ttl / 4, 2 * moment
	afterStop := 2*reservation + soon
	if k.readers > 0 {
		// The last reader reserves the lock for a writer that may be dead.
		afterStop += priorityLife + 500*time.Millisecond
	}
	return []search{
		{name: "calm", draw: clients(5, 2), exclusive: true,
			longest: short, faultFree: true, fair: true, unused: soon, requests: 8},
		{name: "eager", draw: clients(3, 12), exclusive: true,
			eager: true, faultFree: true, fair: true, unused: soon},
		{name: "callers", draw: clients(3, 2), exclusive: true,
			longest: short, callers: 3, faultFree: true, fair: true, unused: soon},
		{name: "giving-up", draw: clients(5, 2), exclusive: true,
			longest: short, givesUp: true, faultFree: true, fair: true, unused: soon},
		{name: "race", draw: clients(4, 1), work: ttl / 2, exclusive: true,
			races: true, faultFree: true},
		{name: "long", draw: clients(4, 2), extend: 20 * ttl, exclusive: true, lasting: true,
			longest: 7 * ttl, faultFree: true, fair: true, unused: soon, requests: 8},
		{name: "minority-down", draw: minorityDown, exclusive: true,
			longest: short, unused: ttl},
		{name: "stop", draw: oneStops, exclusive: true,
			longest: short, unused: afterStop},
		{name: "many-stop", draw: manyStop, work: ttl, lease: quiet / 2, timeout: ttl / 8, exclusive: true,
			unused: max(afterStop, 750*time.Millisecond)},
		{name: "long-crash", draw: oneCrashes, work: 10 * ttl, extend: 20 * ttl, exclusive: true,
			unused: afterStop},
		{name: "lost", draw: loseSome, exclusive: true, tidy: noKey,
			longest: short, unused: quiet + ttl},
		{name: "unreachable", draw: oneIsUnreachable, lease: 5 * quiet, timeout: ttl / 8, exclusive: true,
			longest: short, unused: 3 * quiet},
		{name: "late", draw: contended(mixedFaults), extend: 20 * ttl, counting: true, exclusive: true,
			longest: ttl, givesUp: true, duplicates: true},
		{name: "vanish", draw: contended(splitAndEvict), extend: 20 * ttl, counting: true,
			longest: ttl / 2, givesUp: true, duplicates: true},
		{name: "repair", draw: evictTwice, work: 4 * ttl, extend: 20 * ttl, lasting: true},
	}
}

// clients returns a generator of fault-free schedules with up to the given number of clients.
func clients(most, rounds int) func(*planBuilder) {
	return func(d *planBuilder) { d.plan.Clients, d.plan.Rounds = most-d.IntN(2), rounds }
}

// contended returns a generator that injects the same faults as draw, with more clients than slots.
func contended(draw func(*planBuilder)) func(*planBuilder) {
	return func(d *planBuilder) {
		d.plan.Clients = 3
		draw(d)
		d.plan.Rounds, d.plan.Work = 2, 0
	}
}

// minorityDown partitions all clients from one or two masters.
func minorityDown(d *planBuilder) {
	clients(4, 2)(d)
	for _, master := range d.Perm(masterCount)[:1+d.IntN(2)] {
		for client := range d.plan.Clients {
			d.inject(place{strconv.Itoa(1 + client), 1}, "cut", master, 0)
		}
	}
}

// oneStops pauses one client, leaving its connections open.
func oneStops(d *planBuilder) {
	clients(5, 1)(d)
	d.inject(d.place(), "pause", -1, quiet+ttl)
}

// manyStop pauses all but two clients during the first hold, leaving their connections open.
func manyStop(d *planBuilder) {
	d.plan.Clients, d.plan.Rounds = 7, 1
	for i, client := range d.Perm(d.plan.Clients)[2:] {
		d.inject(place{client: strconv.Itoa(1 + client)}, "pause", -1, 2*quiet)
		d.plan.Faults[i].At = ttl / 2
	}
}

// oneCrashes kills one client, which may be a waiter or the holder.
func oneCrashes(d *planBuilder) {
	clients(4, 1)(d)
	d.inject(d.place(), "crash", -1, 0)
}

// oneIsUnreachable temporarily drops all of one client's packets, so that it may miss the masters'
// notification.
func oneIsUnreachable(d *planBuilder) {
	clients(3, 1)(d)
	at, length := d.place(), d.upTo(ttl)
	for master := range masterCount {
		d.inject(at, "drop", master, length)
	}
}

// loseSome drops a few requests, replies and messages.
func loseSome(d *planBuilder) {
	clients(4, 2)(d)
	at := d.place()
	fault := []string{"lose-request", "lose-reply"}[d.IntN(2)]
	d.injectEach(at, fault, d.Perm(masterCount)[:1+d.IntN(masterCount)], 0)
	if d.IntN(2) == 0 {
		for i := range d.plan.Faults {
			// Inject before the write, so that the fault hits the release that follows.
			d.plan.Faults[i].Step, d.plan.Faults[i].BeforeWrite = 0, true
		}
	}
}
