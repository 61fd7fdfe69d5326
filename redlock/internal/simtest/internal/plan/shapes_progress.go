package plan

import (
	"slices"
	"strconv"
	"time"

	"github.com/quorumlock/quorumlock/internal/change"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/random"
)

// This file generates plans that make it hard for a client to get or keep a lock in time. A plan lists
// the clients, callers and faults of one simulated run. It has no expectations of its own, because the
// same checkers watch every run. A ticket is a waiter's place in the masters' queue, and a reservation
// keeps a free lock for the next waiter.
//
// A repeated value in a call of OneOf is more likely to be chosen. A caller belongs to client 0 and
// takes the lock "a", unless it says otherwise. Its Hold is how long it works under the lock, and it
// is steady if no random option cuts its call or its lock short. g.kinds lists the kinds of lock that
// new callers choose from, and g.extras is the chance, in percent, of each unusual option.

// progressShapes lists this file's families of plans. wrongClock is the chance, in percent, that one
// master's clock is wrong.
var progressShapes = []shape{
	{generate: (*generator).idleAfterOtherLibrary, wrongClock: 20},
	{generate: (*generator).longTimeout, wrongClock: 20},
	{generate: (*generator).setWithWrongClock},
	{generate: (*generator).busyWithHolds, wrongClock: 20},
	{generate: (*generator).distantWaiterBehindHolds, wrongClock: 20},
	{generate: (*generator).shortLeases, wrongClock: 20},
	{generate: (*generator).shortLeaseBehindVanished, wrongClock: 20},
	{generate: (*generator).slowestMasters, wrongClock: 20},
	{generate: (*generator).waiterWithoutMessages, wrongClock: 20},
	{generate: (*generator).standbysVanishWithTheHolder, wrongClock: 20},
	{generate: (*generator).waiterWithALaterTime},
	{generate: (*generator).queuedCallersGiveUp, wrongClock: 20},
	{generate: (*generator).readerMissesMasters, wrongClock: 20},
	{generate: (*generator).holderExtendsDuringItsHold, wrongClock: 20},
}

// idleAfterOtherLibrary generates a client that waits behind another library once. Then it asks for
// the idle lock with short deadlines.
func (g *generator) idleAfterOtherLibrary() {
	g.ttl = random.OneOf(g, 2*second, 10*second)
	g.kinds = []Kind{Writer}
	g.addNearClients(1)

	g.Callers = append(g.Callers, CallerSpec{Call: CallOtherLibrary, Locks: []string{"a"}, Hold: 500 * ms})
	g.addSteadyCaller(CallerSpec{Call: CallAcquire, Start: 300 * ms})
	g.addSteadyCaller(CallerSpec{
		Call:     random.OneOf(g, CallAcquire, CallDo, CallNamesLock),
		Start:    2 * second,
		Again:    8,
		Rest:     g.between(100*ms, 400*ms),
		Deadline: g.between(100*ms, 200*ms),
	})
	g.Length = 7 * second
}

// longTimeout generates a holder whose master timeout exceeds a third of its TTL. Its masters are
// unavailable just when an extension is due.
func (g *generator) longTimeout() {
	g.ttl = random.OneOf(g, 6*second, 10*second, 30*second)
	g.addNearClients(1)
	client := &g.Clients[0]
	client.TTL = g.ttl
	client.Timeout = g.between(g.ttl*7/10, g.ttl*8/10)
	client.GoRedis = GoRedisLikeConnect // otherwise go-redis repeats the request by itself

	g.addSteadyCaller(CallerSpec{
		Call:       random.OneOf(g, CallAcquire, CallDo, CallAcquireAll),
		AutoExtend: noLimit,
		Hold:       2 * g.ttl,
	})

	if g.Percent(50) {
		at := g.between(g.ttl/4, g.ttl/3)
		length := g.between(g.ttl/8, g.ttl/5)
		g.addFault(at, length, g.allMasters(), FaultRefuse, FaultRefuse, FaultRestart, FaultPartition)
	} else { // the first retry is lost too
		g.addFault(g.between(g.ttl*3/10, g.ttl/3), g.ttl/5, g.allMasters(), FaultBlackHole)
	}
	g.Length = 2*g.ttl + second
}

// slowestMasters generates a holder whose masters answer as late as the documentation allows, with or
// without an outage. A minority may be down as well.
func (g *generator) slowestMasters() {
	g.ttl = random.OneOf(g, second, 4*second, 10*second)
	g.extras = 30
	g.addNearClients(1)

	client := &g.Clients[0]
	answer := g.ttl / 4 // how long a reply takes on a new connection, including the handshake
	hasOutage := g.Percent(75)
	if hasOutage {
		answer = g.ttl / 10
		at := g.between(g.ttl/4, g.ttl)
		g.addFault(at, g.ttl/5, g.allMasters(),
			FaultPartition, FaultRefuse, FaultNoReplies, FaultBlackHole, FaultStall, FaultRestart)
	}
	client.TTL = g.ttl
	client.Timeout = max(answer, g.ttl/random.OneOf[time.Duration](g, 10, 8, 7, 4, 2))
	for master := range client.Trips {
		client.Trips[master] = answer / HandshakeTrips
	}

	c := CallerSpec{Call: random.OneOf(g, CallAcquire, CallDo, CallAcquireAll), Hold: 3 * g.ttl, Extends: g.Percent(30)}
	if !c.Extends {
		c.AutoExtend = noLimit
	}
	g.addSteadyCaller(c)

	g.maybeLoseMinority(50)
	g.Length = 3 * g.ttl
}

// setWithWrongClock generates calls of AcquireAll for free locks. Of three masters, one is
// silent, and the clock of another is ahead.
func (g *generator) setWithWrongClock() {
	g.ttl = random.OneOf(g, 10*second, 30*second)
	g.setups = []change.Setup{majoritySetup(0, 3)}
	g.Masters = []ClockSpec{{}, {}, {Ahead: random.OneOf(g, 3*second, time.Hour)}}
	g.addNearClients(1)

	g.addSteadyCaller(CallerSpec{
		Call:  CallAcquireAll,
		Locks: []string{"set"},
		Many:  4 + g.IntN(8),
		Start: second,
		Again: 1,
		Rest:  second,
	})
	g.addFault(second/2, Forever, []int{0}, FaultStall, FaultPartition)
	g.Length = 4 * second
}

// busyWithHolds is like busy, but adds minimum holds that expire before or after the work is done.
func (g *generator) busyWithHolds() {
	g.kinds = []Kind{Writer}
	g.busy()
	for i := range g.Callers {
		g.Callers[i].MinHold = random.OneOf(g, g.Callers[i].Hold/2, 2*g.Callers[i].Hold)
	}
}

// shortLeases generates waiters that are quiet and then vanish, all with a TTL below a second.
func (g *generator) shortLeases() {
	g.ttl = random.OneOf(g, 150*ms, 300*ms, 600*ms)
	g.extras = 0
	clients := g.addNearClients(3 + g.IntN(2))

	const vanishAt = 6 * second
	g.addSteadyCaller(CallerSpec{Call: CallAcquire, AutoExtend: noLimit, Hold: vanishAt + g.between(0, g.ttl)})
	for _, client := range clients[1:] {
		g.addSteadyCaller(CallerSpec{Client: client, Call: CallAcquire, Start: time.Duration(client) * 50 * ms})
	}

	vanishing := clients[1 : len(clients)-1] // all but the holder and the last waiter
	g.Faults = append(g.Faults, Fault{Kind: FaultVanish, At: vanishAt, Clients: vanishing})
	g.Length = vanishAt + 4*second
}

// shortLeaseBehindVanished generates a waiter with a short TTL. The waiters before it ask for long
// reservations and vanish. The holder exits after its release, unless it is a reader that stays.
func (g *generator) shortLeaseBehindVanished() {
	g.ttl = 10 * second
	g.extras = 0
	clients := g.addNearClients(2 + g.IntN(3))
	vanishing := clients[1:] // client 0 is the holder
	for client := range g.Clients {
		for master := range g.Clients[client].Trips {
			g.Clients[client].Trips[master] = ms
		}
	}
	survivor := g.Clients[0] // a copy, with a shorter TTL
	survivor.TTL = random.OneOf(g, 100*ms, 150*ms, 300*ms, 600*ms, second, 2*second)
	g.Clients = append(g.Clients, survivor)

	vanishAt := g.between(3*second, 9*second)
	g.addSteadyCaller(CallerSpec{Call: CallAcquire, AutoExtend: noLimit, Hold: vanishAt + second/2})
	g.fillOtherSlots()
	for _, client := range vanishing {
		g.addSteadyCaller(CallerSpec{Client: client, Call: CallAcquire, Start: second + time.Duration(client)*10*ms})
	}
	g.addSteadyCaller(CallerSpec{Client: len(g.Clients) - 1, Call: CallAcquire, Start: 2 * second})

	g.Faults = []Fault{
		g.provokeLongReservations(vanishing),
		{Kind: FaultVanish, At: vanishAt, Clients: vanishing},
	}
	readerStays := g.Percent(50)
	if readerStays { // only the vanished writers stand between the survivor and a shared lock
		g.makeReadersExcept(vanishing)
		g.Callers[0].Hold = Never
	} else {
		g.Faults = append(g.Faults, Fault{Kind: FaultClose, At: g.Callers[0].Hold + 20*ms, Clients: []int{0}})
	}
	g.Length = vanishAt + 6*second
}

// provokeLongReservations returns a fault for waiters that join the queue at 1 s. Replies just below
// the master timeout of 500 ms make them ask for long reservations.
func (g *generator) provokeLongReservations(waiters []int) Fault {
	return Fault{
		Kind:    FaultSlowReplies,
		At:      second,
		For:     200 * ms,
		Amount:  450 * ms,
		Clients: waiters,
		Masters: g.allMasters(),
	}
}

// makeReadersExcept turns the callers of the given clients into writers, and all others into readers.
func (g *generator) makeReadersExcept(writers []int) {
	for i := range g.Callers {
		c := &g.Callers[i]
		c.Slots = 0
		c.Shared = !slices.Contains(writers, c.Client)
		c.OneEntry = false
	}
}

// distantWaiterBehindHolds generates a short job that starts as soon as its last minimum hold has
// run out, and a waiter that is much further from the masters.
func (g *generator) distantWaiterBehindHolds() {
	g.ttl = 10 * second
	g.extras = 0
	g.kinds = []Kind{Writer}
	g.addNearClients(2)
	for master := range g.Masters {
		g.Clients[0].Trips[master] = ms
		g.Clients[1].Trips[master] = g.between(40*ms, 60*ms)
	}

	hold := g.between(200*ms, 300*ms)
	g.addSteadyCaller(CallerSpec{Call: CallTryAcquire, MinHold: hold, Again: 100, Rest: 25 * ms})
	g.addSteadyCaller(CallerSpec{Client: 1, Call: CallAcquire, Start: hold / 2})
	g.Length = 3 * second
}

// waiterWithoutMessages generates a waiter that no master can wake. It has no ticket, and only its
// backoff limits its requests.
func (g *generator) waiterWithoutMessages() {
	g.ttl = random.OneOf(g, 4*second, 10*second)
	g.kinds = []Kind{Writer}
	g.addNearClients(2)
	waiter := &g.Clients[1]
	waiter.NoMessages, waiter.Starts = true, false
	waiter.TTL, waiter.Timeout = g.ttl, 0 // a worker of such a master outlives Close by up to a second

	hold := g.between(7*second, 8*second)
	g.addSteadyCaller(CallerSpec{Call: CallAcquire, AutoExtend: noLimit, Hold: hold})
	g.addSteadyCaller(CallerSpec{Client: 1, Call: g.waitingCall(), Start: g.between(100*ms, second)})
	g.Length = hold + 2*second
}

// standbysVanishWithTheHolder generates waiters that ask for long reservations, and vanish together
// with the holder. So no client hands the lock over, and the last waiter must find it free by
// itself.
func (g *generator) standbysVanishWithTheHolder() {
	g.ttl = 10 * second
	g.extras = 0
	g.kinds = []Kind{Writer}
	clients := g.addNearClients(random.OneOf(g, 3, 5, 6, 6))
	survivor := len(clients) - 1
	gone := clients[:survivor]
	call := random.OneOf(g, CallLead, CallLead, CallAcquire)
	for _, client := range gone {
		g.Clients[client].Cold = false
		for master := range g.Masters {
			g.Clients[client].Trips[master] = ms
		}
	}

	g.addSteadyCaller(CallerSpec{Call: call, AutoExtend: noLimit, Hold: Never})
	for _, client := range gone[1:] {
		g.addSteadyCaller(CallerSpec{Client: client, Call: call, Start: second + time.Duration(client)*10*ms})
	}
	g.addSteadyCaller(CallerSpec{Client: survivor, Call: call, Start: 2 * second})

	vanishAt := g.between(3*second, 9*second)
	g.Faults = []Fault{
		g.provokeLongReservations(gone[1:]),
		{Kind: FaultVanish, At: vanishAt, Clients: gone},
	}
	g.Length = vanishAt + g.ttl + 4*second
}

// waiterWithALaterTime generates two busy clients whose estimate of the masters' time is an hour
// behind a waiter's, because only the waiter has seen the third master. Their tickets would always
// sort first.
func (g *generator) waiterWithALaterTime() {
	g.ttl = 2 * second
	g.extras = 0
	g.kinds = []Kind{Writer}
	g.setups = []change.Setup{majoritySetup(0, 3)}
	g.Masters = []ClockSpec{{Ahead: -time.Hour}, {}, {}}
	const start, turns = 7 * second, 8
	hold := g.between(80*ms, 120*ms)
	for _, client := range g.addNearClients(3) {
		g.Clients[client].Cold = true
	}

	// Client 0, the waiter, makes an early call before master 2 goes down for good. The other clients
	// start without connections, and so never see that master.
	g.addSteadyCaller(CallerSpec{Call: CallTryAcquire, Locks: []string{"early"}})
	for _, client := range []int{1, 2} {
		g.addSteadyCaller(CallerSpec{
			Client: client,
			Call:   random.OneOf(g, CallAcquire, CallDo),
			Start:  start,
			Again:  turns,
			Hold:   hold,
		})
	}
	g.addSteadyCaller(CallerSpec{Call: g.waitingCall(), Start: start + g.between(2*hold, 4*hold)})

	g.Faults = []Fault{{Kind: FaultRestart, At: second / 2, Masters: []int{2}}}
	g.Length = start + 3*turns*hold
}

// queuedCallersGiveUp generates callers in the queue of one client. Their calls are canceled while
// one of them takes the lock, in each phase at a later request. The next caller must find the queue
// in order.
func (g *generator) queuedCallersGiveUp() {
	const period = 4 * second
	g.ttl = 10 * second
	g.kinds = []Kind{random.OneOf(g, TwoSlots, ThreeSlots, ThreeSlots, Reader, Writer)}
	g.addNearClients(2)

	for i := range phases {
		start := time.Duration(i) * period
		lock := []string{strconv.Itoa(i)}
		for range g.kinds[0].Slots() { // the rival fills all slots
			g.Callers = append(g.Callers, CallerSpec{
				Client: rival,
				Call:   CallAcquire,
				Locks:  lock,
				Slots:  int(g.kinds[0]),
				Start:  start,
				Hold:   second,
			})
		}
		for range 3 {
			g.addSteadyCaller(CallerSpec{
				Call:  random.OneOf(g, CallAcquire, CallDo),
				Locks: lock,
				Start: start + g.between(200*ms, 300*ms),
				Hold:  100 * ms,
			})
		}

		g.Faults = append(g.Faults, Fault{
			Kind:    FaultCancel,
			At:      start + second,
			Clients: []int{target},
			Aim:     &Aim{Client: target, Step: Acquiring, Skip: i},
		})
		g.addSteadyCaller(CallerSpec{Call: CallAcquire, Locks: lock, Start: start + 2*second})
	}
	g.Length = phases * period
}

// readerMissesMasters generates a reader that never extends. One master is unavailable during its
// grant, and usually during its first repair too.
func (g *generator) readerMissesMasters() {
	g.ttl = 10 * second
	g.extras = 0
	g.kinds = []Kind{Reader}
	g.addNearClients(1)

	g.addSteadyCaller(CallerSpec{
		Call:  random.OneOf(g, CallAcquire, CallTryAcquire, CallDo),
		Start: 100 * ms,
		Hold:  9 * second,
	})
	g.addFault(0, g.between(second/2, 3*second), g.subset(1, g.allMasters()), FaultRefuse, FaultRestart, FaultBlackHole)
	g.Length = g.ttl
}

// holderExtendsDuringItsHold generates a holder that calls Extend before and after the end of a
// minimum hold, which is longer than its TTL. It may never release the lock.
func (g *generator) holderExtendsDuringItsHold() {
	g.ttl = random.OneOf(g, second, 2*second)
	g.extras = 0
	g.kinds = []Kind{random.OneOf(g, Writer, Writer, TwoSlots)}
	g.addNearClients(1)

	minHold := g.between(2*g.ttl, 3*g.ttl)
	g.addSteadyCaller(CallerSpec{
		Call:    random.OneOf(g, CallAcquire, CallDo, CallAcquireAll),
		MinHold: minHold,
		Extends: true,
		Hold:    minHold + g.ttl,
		End:     random.OneOf(g, ReleasesNormally, Abandons),
	})
	g.addRandomFaults(g.IntN(2), minHold)
	g.Length = minHold + 2*g.ttl
}
