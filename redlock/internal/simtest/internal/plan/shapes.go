package plan

import (
	"slices"
	"strconv"
	"time"

	"github.com/quorumlock/quorumlock/internal/change"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/random"
)

// This file has the general shapes, or families, of random plans. A plan lists the clients, callers
// and faults of one simulated run. It has no expectations of its own, because the same checkers watch
// every run.
//
// A repeated value in a call of OneOf is more likely to be chosen. A caller belongs to client 0 and
// takes the lock "a", unless it says otherwise. Its Hold is how long it works under the lock, and it
// is steady if no random option cuts its call or its lock short. g.kinds lists the kinds of lock that
// new callers choose from, and g.extras is the chance, in percent, of each unusual option.

// mixed generates a little of everything.
func (g *generator) mixed() {
	clients := g.addClients(2+g.IntN(3), anyDistance)
	for range 3 + g.IntN(4) {
		hold := g.between(0, random.OneOf(g, g.ttl/50, g.ttl/4, 2*g.ttl))
		c := CallerSpec{
			Client: random.OneOf(g, clients...),
			Call:   g.anyCall(),
			Locks:  []string{random.OneOf(g, "a", "a", "b")},
			Start:  g.between(0, g.ttl),
			Again:  g.IntN(5),
			Rest:   g.between(0, random.OneOf(g, 0, g.ttl)),
			Hold:   hold,
		}
		g.addUnsteadyCaller(c)
	}

	for _, call := range []CallKind{CallRevoke, CallCheck, CallBadInput, CallOtherLibrary} {
		if g.Percent(20) {
			g.Callers = append(g.Callers, CallerSpec{
				Client: random.OneOf(g, clients...),
				Call:   call,
				Locks:  []string{"a"},
				Start:  g.between(0, 2*g.ttl),
				Hold:   g.ttl / 10,
				Traced: g.Percent(50),
			})
		}
	}

	g.addRandomFaults(g.IntN(7), 2*g.ttl)
	g.Length = random.OneOf(g, g.between(0, 2*g.ttl), 4*g.ttl+10*second, 4*g.ttl+10*second)
}

// busy generates callers that ask again as soon as they have released the lock.
func (g *generator) busy() {
	const turns = 16
	clients := g.addNearClients(2 + g.IntN(2))
	hold := random.OneOf(g, 12*ms, 40*ms, 500*ms, 500*ms)
	again := max(turns, int(turns*30*ms/hold)) // work below 30 ms gets more turns

	withSecondCaller := g.subset(g.IntN(2), clients) // one client or none
	for i, client := range slices.Concat(clients, withSecondCaller) {
		c := CallerSpec{Client: client, Call: g.waitingCall(), Start: g.between(0, hold), Again: again, Hold: hold}
		if i > 0 && g.Percent(60) { // an occasional caller, which joins the busy ones later
			c.Start = g.between(2*hold, 4*hold)
			c.Again = 2
			c.Rest = 2 * hold
		}
		if g.Percent(15) {
			c.MaxWait = hold / 2
		}
		g.addSteadyCaller(c)
	}

	if g.Percent(25) { // this caller does not wait, and may arrive during a gap
		g.addSteadyCaller(CallerSpec{Call: CallTryAcquire, Start: g.between(hold, 4*hold), Again: again, Hold: hold})
	}

	g.maybeInvolveOtherLibrary(hold)

	g.Length = time.Duration(2*again)*hold + 10*second
	if len(g.Masters) == 3 && len(g.setups) == 1 && g.Percent(40) {
		g.skewTimeEstimates()
	} else {
		g.maybeLoseMinority(50)
	}
}

// maybeInvolveOtherLibrary gives half of the plans another library, whether real or only expected.
func (g *generator) maybeInvolveOtherLibrary(hold time.Duration) {
	switch g.IntN(4) {
	case 0: // another library competes for the lock
		g.Callers = slices.Insert(g.Callers, 0, CallerSpec{
			Call:  CallOtherLibrary,
			Locks: []string{"a"},
			Hold:  hold,
			Again: g.IntN(3),
		})
	case 1: // most clients expect another library, but there is none
		for i := range g.Clients {
			g.Clients[i].OtherLibraries = g.Percent(80)
		}
	}
}

// skewTimeEstimates sets the clock of one of three masters back, and stops another master before the first
// client has seen it. That client's estimate of the masters' time is then behind the other
// clients'.
func (g *generator) skewTimeEstimates() {
	const later = 7 * second
	g.Masters = []ClockSpec{{Ahead: random.OneOf(g, -3*second, -time.Hour)}, {}, {}}
	g.Clients[0].Cold, g.Clients[0].Starts = true, false
	g.Faults = append(g.Faults, Fault{Kind: FaultRestart, At: second / 2, Masters: []int{2}})

	g.Length += later
	for i := range g.Callers {
		g.Callers[i].Start += later
	}
	// The other clients make an early call, while all three masters are still up.
	for _, client := range g.allClients()[1:] {
		g.Callers = append(g.Callers, CallerSpec{Client: client, Call: CallTryAcquire, Locks: []string{"early"}})
	}
}

// standbys generates a holder and many waiters. Some of them vanish together, with the holder or
// before its release.
func (g *generator) standbys() {
	g.ttl = random.OneOf(g, second, g.ttl, 10*second)
	clients := g.addNearClients(3 + g.IntN(5))
	call := random.OneOf(g, CallLead, CallLead, CallAcquire, CallDo)
	vanishAt := g.between(9*second, 12*second)
	// Client 0 is the holder. The waiters before firstSurvivor vanish: none, some, or all but the last.
	firstSurvivor := random.OneOf(g, 1, 1, 1+g.IntN(len(clients)-1), len(clients)-1, len(clients)-1)
	vanishing := slices.Clone(clients[1:firstSurvivor])

	holder := CallerSpec{Call: call, AutoExtend: noLimit, Hold: vanishAt + g.between(0, second)}
	switch g.IntN(4) {
	case 0, 1: // the holder vanishes too
		holder.Hold = Never
		vanishing = append(vanishing, 0)
	case 2: // the holder exits after its release
		g.Faults = append(g.Faults, Fault{
			Kind:    FaultClose,
			At:      holder.Hold + 4*g.Clients[0].LongestTrip(),
			Clients: []int{0},
		})
	}
	if g.Percent(40) {
		holder.TTL = max(10*second, g.Clients[0].TTL)
	}
	if g.Percent(30) { // the last waiter has a shorter TTL than the others
		last := &g.Clients[len(clients)-1]
		last.TTL, last.Timeout = second, min(last.TimeoutFor(last.TTL), 500*ms)
	}

	g.addSteadyCaller(holder)
	g.fillOtherSlots()
	for i, client := range clients[1:] {
		g.addSteadyCaller(CallerSpec{
			Client: client,
			Call:   call,
			Start:  second + time.Duration(i)*g.between(10*ms, 15*ms),
			Hold:   100 * ms,
		})
	}

	if g.Percent(50) {
		g.delayTickets(clients[1 : len(clients)-1])
	} else {
		g.maybeLoseMinority(30)
	}

	g.Faults = append(g.Faults, Fault{
		Kind:    random.OneOf(g, FaultVanish, FaultVanish, FaultVanish, FaultCrash, FaultClose),
		At:      vanishAt,
		Clients: vanishing,
	})
	g.Length = vanishAt + max(holder.TTL, g.Clients[0].TTL) + g.ttl + 4*second
}

// delayTickets gives the waiters of standbys slow replies while they join the queue.
func (g *generator) delayTickets(waiters []int) {
	g.Faults = append(g.Faults, Fault{
		Kind:    FaultSlowReplies,
		At:      second,
		For:     200 * ms,
		Amount:  g.Clients[1].TimeoutFor(g.ttl) * random.OneOf[time.Duration](g, 6, 9) / 10,
		Clients: waiters,
		Masters: g.allMasters(),
	})
}

// holderDies generates a holder that dies, and one waiter that no message wakes.
func (g *generator) holderDies() {
	g.addNearClients(2)
	call := random.OneOf(g, CallLead, CallAcquire, CallDo)
	at := g.between(second, 3*second)

	for client := range 2 {
		g.addSteadyCaller(CallerSpec{
			Client:     client,
			Call:       call,
			Start:      time.Duration(client) * 100 * ms,
			AutoExtend: noLimit,
			Hold:       Never,
		})
	}

	g.Faults = []Fault{{Kind: random.OneOf(g, FaultVanish, FaultCrash), At: at + second, Clients: []int{0}}}
	g.Length = at + g.Clients[0].TTL + 4*second
}

// races generates clients that split the masters, because all their requests reach one master at
// about the same moment.
func (g *generator) races() {
	const races = 10
	clients := g.addClients(random.OneOf(g, 2, 2, 2, 3, 5), anyDistance)
	if g.Percent(50) {
		g.kinds = []Kind{Reader, Writer}
	}

	for race := range races {
		master := g.IntN(len(g.Masters))
		for _, client := range clients {
			trip := g.Clients[client].Trips[master]
			// A request takes half a round trip, so it reaches this master just after the full second.
			start := time.Duration(race+1)*second - trip/2 + g.UpTo(trip/10+1)
			g.addSteadyCaller(CallerSpec{
				Client: client,
				Call:   CallTryAcquire,
				Locks:  []string{strconv.Itoa(race)},
				Start:  start,
				Hold:   g.ttl / 4,
			})
		}
	}

	g.maybeLoseMinority(40)
	g.Length = (races+1)*second + g.ttl
}

// singleClient generates one client without rivals, and a fault that hits a call.
func (g *generator) singleClient() {
	g.addClients(1, anyDistance)
	at := g.between(second, 3*second)
	length := random.OneOf(g, g.between(g.ttl/20, g.ttl/4), g.between(g.ttl*7/10, g.ttl*9/10), g.between(ms, 3*g.ttl))

	g.addSteadyCaller(CallerSpec{Call: CallTryAcquire, Start: at + ms})
	for i := range 4 {
		c := CallerSpec{
			Call:  g.anyCall(),
			Locks: []string{strconv.Itoa(i)},
			Start: random.OneOf(g, g.between(0, at), at, at+ms),
			Hold:  random.OneOf(g, 0, second, 3*g.ttl),
		}
		c.Extends = g.Percent(40)
		steady := g.Percent(30)
		g.addCaller(c, steady)
	}
	g.Callers = append(g.Callers, CallerSpec{
		Call:   random.OneOf(g, CallCheck, CallRevoke),
		Locks:  []string{"0"},
		Start:  at + 10*ms,
		Traced: g.Percent(50),
	})

	allOrOne := random.OneOf(g, g.allMasters(), g.allMasters(), g.subset(1, g.allMasters()))
	g.addFault(at, length, allOrOne, outages...)
	g.Length = random.OneOf(g, at+length/2, at+length+3*g.ttl, at+length+3*g.ttl)
}

// minorityDown generates one client without rivals that has lost a minority of its masters. The
// client may be closed while it holds locks.
func (g *generator) minorityDown() {
	g.addNearClients(1)
	for i := range 4 {
		start := time.Duration(i) * g.ttl / 8
		c := CallerSpec{
			Call:    g.anyCall(),
			Locks:   []string{strconv.Itoa(i)},
			Start:   start,
			Hold:    random.OneOf(g, 0, g.ttl/2),
			Extends: true,
		}
		steady := g.Percent(70)
		g.addCaller(c, steady)
	}

	const always = 100 // percent
	g.maybeLoseMinority(always)
	g.Length = random.OneOf(g, g.ttl/2, 2*g.ttl)
}

// longHolder generates waiters behind a holder that keeps the lock for several TTLs.
func (g *generator) longHolder() {
	clients := g.addNearClients(2 + g.IntN(2))
	hold := 2*g.ttl + 12*second
	if len(g.setups) > 1 && g.Percent(50) {
		g.kinds = []Kind{Reader}
	}

	g.addSteadyCaller(CallerSpec{Call: CallAcquire, AutoExtend: noLimit, Hold: hold})
	for _, client := range clients[1:] {
		g.addSteadyCaller(CallerSpec{
			Client:     client,
			Call:       g.waitingCall(),
			Start:      g.between(second, 5*second),
			Hold:       random.OneOf(g, 100*ms, hold),
			AutoExtend: noLimit,
		})
	}

	g.maybeLoseMinority(30)
	g.Length = hold + random.OneOf(g, -second, 3*second)
}

// faultyMaster generates rivals on four or six masters, where one master may safely lose its data.
func (g *generator) faultyMaster() {
	n := random.OneOf(g, 4, 4, 6)
	g.useExactMasters(n)
	for _, client := range g.addNearClients(2) {
		g.addSteadyCaller(CallerSpec{
			Client: client,
			Call:   g.waitingCall(),
			Start:  g.between(0, g.ttl/20),
			Again:  1,
			Hold:   g.ttl / 4,
		})
	}

	g.addFault(g.between(0, g.ttl/2), g.ttl/20, g.allMasters(), FaultFlush, FaultRestartEmpty, FaultClockAhead)
	g.Length = 2 * g.ttl
}

// revocations generates an operator who revokes holders that keep extending their locks.
func (g *generator) revocations() {
	clients := g.addNearClients(3)
	for _, client := range []int{1, 2, 1} { // client 0 is the operator, and client 1 has two callers
		c := CallerSpec{
			Client:     client,
			Call:       g.waitingCall(),
			Again:      6,
			AutoExtend: noLimit,
			Hold:       random.OneOf(g, g.ttl/4, 3*g.ttl),
			Linger:     random.OneOf(g, 0, g.ttl/2),
		}
		steady := g.Percent(70)
		g.addCaller(c, steady)
	}

	g.Callers = append(g.Callers, CallerSpec{
		Client:  clients[0],
		Call:    CallRevoke,
		Locks:   []string{"a"},
		Slots:   g.slotsOfLastKind(),
		Start:   g.ttl / 8,
		Again:   6,
		Rest:    g.ttl / 8,
		Hold:    random.OneOf(g, 0, 0, g.ttl/2),
		MaxWait: random.OneOf(g, noWait, 0, 0),
	})

	g.addRandomFaults(g.IntN(4), 4*g.ttl)
	g.Length = 6 * g.ttl
}

// slotsOfLastKind returns the number of slots that an operator passes to Status: that of the last of
// the plan's kinds of lock, or 0 if that is a reader.
func (g *generator) slotsOfLastKind() int { return int(g.kinds[len(g.kinds)-1]) }

// manyLocks generates one client with many locks, and a fault that each of them must survive.
func (g *generator) manyLocks() {
	g.ttl = 10 * second
	g.extras = 0
	g.setups = []change.Setup{majoritySetup(0, min(len(g.Masters), 3))}
	many := random.OneOf(g, 30, 30, 30, 100, 100, 800, 800, 2000)
	if many > 100 { // a single master keeps the plan cheap
		g.setups[0] = majoritySetup(0, 1)
	}
	g.Masters = make([]ClockSpec, len(g.setups[0].Masters))

	g.addNearClients(1)
	g.Clients[0].Cold = false
	g.Clients[0].Idle = random.OneOf(g, 0, 12, 12)
	c := CallerSpec{
		Call:       random.OneOf(g, CallAcquireAll, CallAcquireAll, CallAcquire),
		Locks:      []string{"many"},
		Many:       many,
		Hold:       18 * second,
		AutoExtend: noLimit,
	}
	if c.Call == CallAcquireAll && g.Percent(50) {
		c.AutoExtend, c.Extends = 0, true
	}
	g.addSteadyCaller(c)

	f := random.OneOf(g,
		Fault{Kind: FaultDrop},
		Fault{Kind: FaultSlowReplies, Amount: 600 * ms},
		Fault{Kind: random.OneOf(g, FaultBlackHole, FaultBlackHole, FaultStall), For: g.ttl / 5})
	f.At = g.between(4500*ms, 6500*ms)
	f.Clients = []int{0}
	f.Masters = g.allMasters()
	g.Faults = []Fault{f}
	g.Length = 20 * second
}

// smallPool generates a holder with few connections and a short TTL, whose masters have a brief
// outage. go-redis stops dialing for a second after as many failed dials as the pool has
// connections.
func (g *generator) smallPool() {
	g.ttl = random.OneOf(g, 300*ms, 600*ms, second, 2*second)
	g.extras = 0
	g.addNearClients(1)
	g.Clients[0].GoRedis = random.OneOf(g, goRedisSmallPool, goRedisSmallPoolOneDial, goRedisSmallPoolOneDial)
	locks := random.OneOf(g, 1, 6, 6, 6)
	for i := range locks {
		g.addSteadyCaller(CallerSpec{
			Call:       CallAcquire,
			Locks:      []string{strconv.Itoa(i)},
			Start:      g.between(0, g.ttl/3),
			Hold:       4 * g.ttl,
			AutoExtend: noLimit,
		})
	}

	at := g.between(g.ttl, 2*g.ttl)
	g.addFault(at, g.ttl/5, g.allMasters(),
		FaultRefuse, FaultRefuse, FaultRefuse, FaultRestart, FaultRestart,
		FaultPartition, FaultBlackHole, FaultStall, FaultDrop)
	dialsFail := g.Faults[0].Kind == FaultRefuse || g.Faults[0].Kind == FaultRestart
	if dialsFail && g.Percent(70) { // the application's own dials fail too
		g.Clients[0].Idle = 4
		g.Callers = append(g.Callers, CallerSpec{
			Call:  CallFillPools,
			Locks: []string{"none"},
			Start: at + ms,
			Again: 1,
		})
	}
	g.Length = 5 * g.ttl
}
