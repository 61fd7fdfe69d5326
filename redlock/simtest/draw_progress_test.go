package simtest

import (
	"slices"
	"strconv"
	"time"

	"github.com/quorumlock/quorumlock/internal/change"
)

// progressShapes has the plans that take the sentences on progress to their limits.
var progressShapes = []shape{
	{(*planGenerator).idleAfterOtherLibrary, 0, 20}, {(*planGenerator).longTimeout, 0, 20}, {(*planGenerator).setBesideWrongClock, 0, 0},
	{(*planGenerator).busyWithHolds, 0, 20}, {(*planGenerator).distantWaiterBehindHolds, 0, 20},
	{(*planGenerator).shortLeases, 0, 20}, {(*planGenerator).shortLeaseBehindVanished, 0, 20}, {(*planGenerator).slowestMasters, 0, 20},
	{(*planGenerator).waiterWithoutMessages, 0, 20}, {(*planGenerator).standbysVanishWithTheHolder, 0, 20}, {(*planGenerator).waiterWithALaterTime, 0, 0},
	{(*planGenerator).queuedCallersGiveUp, 0, 20}, {(*planGenerator).readerMissesMasters, 0, 20}, {(*planGenerator).holderExtendsDuringItsHold, 0, 20},
}

// idleAfterOtherLibrary has a client that waits behind another library once. Then it asks for the idle lock with short deadlines.
func (g *planGenerator) idleAfterOtherLibrary() {
	g.ttl, g.kinds = oneOf(g, 2*second, 10*second), []kind{writer}
	g.addClients(1, true)
	g.Callers = append(g.Callers, callerPlan{Call: "other-library", Locks: []string{"a"}, Hold: 500 * ms})
	g.addCaller(callerPlan{Call: "acquire", Start: 300 * ms}, true)
	g.addCaller(callerPlan{
		Call: oneOf(g, "acquire", "do", "names"), Start: 2 * second, Again: 8, Rest: g.between(100*ms, 400*ms), Deadline: g.between(100*ms, 200*ms),
	}, true)
	g.Length = 7 * second
}

// longTimeout has a holder whose master timeout is above a third of its TTL. Its masters are away just when an extension is due.
func (g *planGenerator) longTimeout() {
	g.ttl = oneOf(g, 6*second, 10*second, 30*second)
	g.addClients(1, true)
	client := &g.Clients[0]
	client.TTL, client.Timeout = g.ttl, g.between(g.ttl*7/10, g.ttl*8/10)
	client.GoRedis = "as-connect" // otherwise go-redis repeats the request by itself
	g.addCaller(callerPlan{Call: oneOf(g, "acquire", "do", "all"), AutoExtend: -1, Hold: 2 * g.ttl}, true)
	if g.percent(50) {
		g.addFault(g.between(g.ttl/4, g.ttl/3), g.between(g.ttl/8, g.ttl/5), g.allMasters(), "refuse", "refuse", "restart", "cut")
	} else { // the first repetition is lost too
		g.addFault(g.between(g.ttl*3/10, g.ttl/3), g.ttl/5, g.allMasters(), "swallow")
	}
	g.Length = 2*g.ttl + second
}

// slowestMasters has a holder whose masters answer as late as the documentation allows, with or
// without an outage. A minority may be down as well.
func (g *planGenerator) slowestMasters() {
	g.ttl, g.extras = oneOf(g, second, 4*second, 10*second), 30
	g.addClients(1, true)
	client, answer := &g.Clients[0], g.ttl/4
	if hasOutage := g.percent(75); hasOutage {
		answer = g.ttl / 10
		g.addFault(g.between(g.ttl/4, g.ttl), g.ttl/5, g.allMasters(), "cut", "refuse", "no-replies", "swallow", "stall", "restart")
	}
	client.TTL, client.Timeout = g.ttl, max(answer, g.ttl/oneOf[time.Duration](g, 10, 8, 7, 4, 2))
	for master := range client.Trips {
		client.Trips[master] = answer / handshakeTrips
	}
	c := callerPlan{Call: oneOf(g, "acquire", "do", "all"), Hold: 3 * g.ttl, Extends: g.percent(30)}
	if !c.Extends {
		c.AutoExtend = -1
	}
	g.addCaller(c, true)
	g.maybeLoseMinority(50)
	g.Length = 3 * g.ttl
}

// setBesideWrongClock has calls of AcquireAll for free locks. Of three masters, one is silent, and the clock of another is ahead.
func (g *planGenerator) setBesideWrongClock() {
	g.ttl, g.setups = oneOf(g, 10*second, 30*second), []change.Setup{majoritySetup(0, 3)}
	g.Masters = []clockPlan{{}, {}, {Ahead: oneOf(g, 3*second, time.Hour)}}
	g.addClients(1, true)
	g.addCaller(callerPlan{Call: "all", Locks: []string{"set"}, Many: 4 + g.intn(8), Start: second, Again: 1, Rest: second}, true)
	g.addFault(second/2, 0, []int{0}, "stall", "cut")
	g.Length = 4 * second
}

// busyWithHolds is busy with minimum holds, which end before or after the work.
func (g *planGenerator) busyWithHolds() {
	g.kinds = []kind{writer}
	g.busy()
	for i := range g.Callers {
		g.Callers[i].MinHold = oneOf(g, g.Callers[i].Hold/2, 2*g.Callers[i].Hold)
	}
}

// shortLeases has waiters that are quiet and then vanish, all with a TTL below a second.
func (g *planGenerator) shortLeases() {
	g.ttl, g.extras = oneOf(g, 150*ms, 300*ms, 600*ms), 0
	clients := g.addClients(3+g.intn(2), true)
	const at = 6 * second
	g.addCaller(callerPlan{Call: "acquire", AutoExtend: -1, Hold: at + g.between(0, g.ttl)}, true)
	for _, client := range clients[1:] {
		g.addCaller(callerPlan{Client: client, Call: "acquire", Start: time.Duration(client) * 50 * ms}, true)
	}
	g.Faults = append(g.Faults, fault{Kind: "vanish", At: at, Clients: clients[1 : len(clients)-1]})
	g.Length = at + 4*second
}

// shortLeaseBehindVanished has a waiter with a short TTL. The waiters before it ask for long
// reservations and vanish. The holder exits after its release, unless it is a reader that stays.
func (g *planGenerator) shortLeaseBehindVanished() {
	g.ttl, g.extras = 10*second, 0
	doomed := g.addClients(2+g.intn(3), true)[1:]
	for client := range g.Clients {
		for master := range g.Clients[client].Trips {
			g.Clients[client].Trips[master] = ms
		}
	}
	last := g.Clients[0]
	last.TTL = oneOf(g, 100*ms, 150*ms, 300*ms, 600*ms, second, 2*second)
	g.Clients = append(g.Clients, last)
	at := g.between(3*second, 9*second)
	g.addCaller(callerPlan{Call: "acquire", AutoExtend: -1, Hold: at + second/2}, true)
	for range g.Callers[0].slots() - 1 {
		g.Callers = append(g.Callers, g.Callers[0])
	}
	for _, client := range doomed {
		g.addCaller(callerPlan{Client: client, Call: "acquire", Start: second + time.Duration(client)*10*ms}, true)
	}
	g.addCaller(callerPlan{Client: len(g.Clients) - 1, Call: "acquire", Start: 2 * second}, true)
	g.Faults = []fault{
		{Kind: "slow", At: second, For: 200 * ms, Amount: 450 * ms, Clients: doomed, Masters: g.allMasters()},
		{Kind: "vanish", At: at, Clients: doomed},
	}
	if readerStays := g.percent(50); readerStays {
		for i := range g.Callers {
			c := &g.Callers[i]
			c.Slots, c.Shared, c.OneEntry = 0, !slices.Contains(doomed, c.Client), false
		}
		g.Callers[0].Hold = never
	} else {
		g.Faults = append(g.Faults, fault{Kind: "close", At: g.Callers[0].Hold + 20*ms, Clients: []int{0}})
	}
	g.Length = at + 6*second
}

// distantWaiterBehindHolds has a short job that starts as soon as its last minimum hold has run out,
// and a waiter that is much further from the masters.
func (g *planGenerator) distantWaiterBehindHolds() {
	g.ttl, g.extras, g.kinds = 10*second, 0, []kind{writer}
	g.addClients(2, true)
	for master := range g.Masters {
		g.Clients[0].Trips[master], g.Clients[1].Trips[master] = ms, g.between(40*ms, 60*ms)
	}
	hold := g.between(200*ms, 300*ms)
	g.addCaller(callerPlan{Call: "try", MinHold: hold, Again: 100, Rest: 25 * ms}, true)
	g.addCaller(callerPlan{Client: 1, Call: "acquire", Start: hold / 2}, true)
	g.Length = 3 * second
}

// waiterWithoutMessages has a waiter that no master can wake. It has no ticket, and only its backoff
// limits its requests.
func (g *planGenerator) waiterWithoutMessages() {
	g.ttl, g.kinds = oneOf(g, 4*second, 10*second), []kind{writer}
	g.addClients(2, true)
	waiter := &g.Clients[1]
	waiter.NoMessages, waiter.Starts = true, false
	waiter.TTL, waiter.Timeout = g.ttl, 0 // a worker of such a master outlives Close by up to a second
	hold := g.between(7*second, 8*second)
	g.addCaller(callerPlan{Call: "acquire", AutoExtend: -1, Hold: hold}, true)
	g.addCaller(callerPlan{Client: 1, Call: g.waitingCall(), Start: g.between(100*ms, second)}, true)
	g.Length = hold + 2*second
}

// standbysVanishWithTheHolder has waiters that ask for long reservations, and vanish together with the
// holder. So no client hands the lock over, and the last waiter must find it free by itself.
func (g *planGenerator) standbysVanishWithTheHolder() {
	g.ttl, g.extras, g.kinds = 10*second, 0, []kind{writer}
	clients := g.addClients(oneOf(g, 3, 5, 6, 6), true)
	gone, call := clients[:len(clients)-1], oneOf(g, "lead", "lead", "acquire")
	for _, client := range gone {
		g.Clients[client].Cold = false
		for master := range g.Masters {
			g.Clients[client].Trips[master] = ms
		}
	}
	g.addCaller(callerPlan{Call: call, AutoExtend: -1, Hold: never}, true)
	for _, client := range gone[1:] {
		g.addCaller(callerPlan{Client: client, Call: call, Start: second + time.Duration(client)*10*ms}, true)
	}
	g.addCaller(callerPlan{Client: len(gone), Call: call, Start: 2 * second}, true)
	at := g.between(3*second, 9*second)
	g.Faults = []fault{
		{Kind: "slow", At: second, For: 200 * ms, Amount: 450 * ms, Clients: gone[1:], Masters: g.allMasters()},
		{Kind: "vanish", At: at, Clients: gone},
	}
	g.Length = at + g.ttl + 4*second
}

// waiterWithALaterTime has two busy clients whose time of the masters is an hour behind that of a
// waiter, because only the waiter has seen the third master. Their tickets would always come first.
func (g *planGenerator) waiterWithALaterTime() {
	g.ttl, g.extras, g.kinds, g.setups = 2*second, 0, []kind{writer}, []change.Setup{majoritySetup(0, 3)}
	g.Masters = []clockPlan{{Ahead: -time.Hour}, {}, {}}
	const start, turns = 7 * second, 8
	hold := g.between(80*ms, 120*ms)
	for _, client := range g.addClients(3, true) {
		g.Clients[client].Cold = true
	}
	g.addCaller(callerPlan{Call: "try", Locks: []string{"early"}}, true)
	for _, client := range []int{1, 2} {
		g.addCaller(callerPlan{Client: client, Call: oneOf(g, "acquire", "do"), Start: start, Again: turns, Hold: hold}, true)
	}
	g.addCaller(callerPlan{Call: g.waitingCall(), Start: start + g.between(2*hold, 4*hold)}, true)
	g.Faults = []fault{{Kind: "restart", At: second / 2, Masters: []int{2}}}
	g.Length = start + 3*turns*hold
}

// queuedCallersGiveUp has callers in the queue of one client. Their calls are canceled while one of
// them takes the lock, in each phase at a later request. The next caller must find the queue in order.
func (g *planGenerator) queuedCallersGiveUp() {
	g.ttl, g.kinds = 10*second, []kind{oneOf(g, 2, 3, 3, reader, writer)}
	g.addClients(2, true)
	for i := range phases {
		start, lock := time.Duration(i)*4*second, []string{strconv.Itoa(i)}
		for range max(g.kinds[0], 1) {
			g.Callers = append(g.Callers, callerPlan{Client: rival, Call: "acquire", Locks: lock, Slots: int(g.kinds[0]), Start: start, Hold: second})
		}
		for range 3 {
			g.addCaller(callerPlan{Call: oneOf(g, "acquire", "do"), Locks: lock, Start: start + g.between(200*ms, 300*ms), Hold: 100 * ms}, true)
		}
		g.Faults = append(g.Faults, fault{Kind: "cancel", At: start + second, Clients: []int{target}, Aim: &aim{Client: target, Step: acquiring, Skip: i}})
		g.addCaller(callerPlan{Call: "acquire", Locks: lock, Start: start + 2*second}, true)
	}
	g.Length = phases * 4 * second
}

// readerMissesMasters has a reader that never extends. One master is away during its grant, and mostly
// during its first repair too.
func (g *planGenerator) readerMissesMasters() {
	g.ttl, g.extras, g.kinds = 10*second, 0, []kind{reader}
	g.addClients(1, true)
	g.addCaller(callerPlan{Call: oneOf(g, "acquire", "try", "do"), Start: 100 * ms, Hold: 9 * second}, true)
	g.addFault(0, g.between(second/2, 3*second), g.some(1, g.allMasters()), "refuse", "restart", "swallow")
	g.Length = g.ttl
}

// holderExtendsDuringItsHold has a holder that calls Extend before and after the end of a minimum hold,
// which is longer than its TTL. It may never release the lock.
func (g *planGenerator) holderExtendsDuringItsHold() {
	g.ttl, g.extras, g.kinds = oneOf(g, second, 2*second), 0, []kind{oneOf(g, writer, writer, 2)}
	g.addClients(1, true)
	minHold := g.between(2*g.ttl, 3*g.ttl)
	g.addCaller(callerPlan{Call: oneOf(g, "acquire", "do", "all"), MinHold: minHold, Extends: true, Hold: minHold + g.ttl, End: oneOf(g, "", abandons)}, true)
	g.addRandomFaults(g.intn(2), minHold)
	g.Length = minHold + 2*g.ttl
}
