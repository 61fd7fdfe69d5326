package simtest

import (
	"slices"
	"strconv"
	"time"

	"github.com/quorumlock/quorumlock/internal/change"
)

// progressShapes has the plans that take the sentences on progress to their limits.
var progressShapes = []shape{
	{(*drawer).idleAfterOtherLibrary, 0, 20}, {(*drawer).longTimeout, 0, 20}, {(*drawer).setBesideWrongClock, 0, 0},
	{(*drawer).busyWithHolds, 0, 20}, {(*drawer).distantWaiterBehindHolds, 0, 20},
	{(*drawer).shortLeases, 0, 20}, {(*drawer).shortLeaseBehindVanished, 0, 20}, {(*drawer).slowestMasters, 0, 20},
	{(*drawer).waiterWithoutMessages, 0, 20}, {(*drawer).standbysVanishWithTheHolder, 0, 20}, {(*drawer).waiterWithALaterTime, 0, 0},
	{(*drawer).queuedCallersGiveUp, 0, 20}, {(*drawer).readerMissesMasters, 0, 20}, {(*drawer).holderExtendsDuringItsHold, 0, 20},
}

// idleAfterOtherLibrary has a client that waits behind another library once. Then it asks for the idle lock with short deadlines.
func (d *drawer) idleAfterOtherLibrary() {
	d.ttl, d.kinds = oneOf(d, 2*second, 10*second), []kind{writer}
	d.addClients(1, true)
	d.Callers = append(d.Callers, callerPlan{Call: "other-library", Locks: []string{"a"}, Hold: 500 * ms})
	d.addCaller(callerPlan{Call: "acquire", Start: 300 * ms}, true)
	d.addCaller(callerPlan{
		Call: oneOf(d, "acquire", "do", "names"), Start: 2 * second, Again: 8, Rest: d.between(100*ms, 400*ms), Deadline: d.between(100*ms, 200*ms),
	}, true)
	d.Length = 7 * second
}

// longTimeout has a holder whose master timeout is above a third of its TTL. Its masters are away just when an extension is due.
func (d *drawer) longTimeout() {
	d.ttl = oneOf(d, 6*second, 10*second, 30*second)
	d.addClients(1, true)
	client := &d.Clients[0]
	client.TTL, client.Timeout = d.ttl, d.between(d.ttl*7/10, d.ttl*8/10)
	client.GoRedis = "as-connect" // otherwise go-redis repeats the request by itself
	d.addCaller(callerPlan{Call: oneOf(d, "acquire", "do", "all"), AutoExtend: -1, Hold: 2 * d.ttl}, true)
	if d.percent(50) {
		d.addFault(d.between(d.ttl/4, d.ttl/3), d.between(d.ttl/8, d.ttl/5), d.allMasters(), "refuse", "refuse", "restart", "cut")
	} else { // the first repetition is lost too
		d.addFault(d.between(d.ttl*3/10, d.ttl/3), d.ttl/5, d.allMasters(), "swallow")
	}
	d.Length = 2*d.ttl + second
}

// slowestMasters has a holder whose masters answer as late as the documentation allows, with or
// without an outage. A minority may be down as well.
func (d *drawer) slowestMasters() {
	d.ttl, d.extras = oneOf(d, second, 4*second, 10*second), 30
	d.addClients(1, true)
	client, answer := &d.Clients[0], d.ttl/4
	if hasOutage := d.percent(75); hasOutage {
		answer = d.ttl / 10
		d.addFault(d.between(d.ttl/4, d.ttl), d.ttl/5, d.allMasters(), "cut", "refuse", "no-replies", "swallow", "stall", "restart")
	}
	client.TTL, client.Timeout = d.ttl, max(answer, d.ttl/oneOf[time.Duration](d, 10, 8, 7, 4, 2))
	for master := range client.Trips {
		client.Trips[master] = answer / handshakeTrips
	}
	c := callerPlan{Call: oneOf(d, "acquire", "do", "all"), Hold: 3 * d.ttl, Extends: d.percent(30)}
	if !c.Extends {
		c.AutoExtend = -1
	}
	d.addCaller(c, true)
	d.maybeLoseMinority(50)
	d.Length = 3 * d.ttl
}

// setBesideWrongClock has calls of AcquireAll for free locks. Of three masters, one is silent, and the clock of another is ahead.
func (d *drawer) setBesideWrongClock() {
	d.ttl, d.setups = oneOf(d, 10*second, 30*second), []change.Setup{listOf(0, 3)}
	d.Masters = []clockPlan{{}, {}, {Ahead: oneOf(d, 3*second, time.Hour)}}
	d.addClients(1, true)
	d.addCaller(callerPlan{Call: "all", Locks: []string{"set"}, Many: 4 + d.intn(8), Start: second, Again: 1, Rest: second}, true)
	d.addFault(second/2, 0, []int{0}, "stall", "cut")
	d.Length = 4 * second
}

// busyWithHolds is busy with minimum holds, which end before or after the work.
func (d *drawer) busyWithHolds() {
	d.kinds = []kind{writer}
	d.busy()
	for i := range d.Callers {
		d.Callers[i].MinHold = oneOf(d, d.Callers[i].Hold/2, 2*d.Callers[i].Hold)
	}
}

// shortLeases has waiters that are quiet and then vanish, all with a TTL below a second.
func (d *drawer) shortLeases() {
	d.ttl, d.extras = oneOf(d, 150*ms, 300*ms, 600*ms), 0
	clients := d.addClients(3+d.intn(2), true)
	const at = 6 * second
	d.addCaller(callerPlan{Call: "acquire", AutoExtend: -1, Hold: at + d.between(0, d.ttl)}, true)
	for _, client := range clients[1:] {
		d.addCaller(callerPlan{Client: client, Call: "acquire", Start: time.Duration(client) * 50 * ms}, true)
	}
	d.Faults = append(d.Faults, fault{Kind: "vanish", At: at, Clients: clients[1 : len(clients)-1]})
	d.Length = at + 4*second
}

// shortLeaseBehindVanished has a waiter with a short TTL. The waiters before it ask for long
// reservations and vanish. The holder exits after its release, unless it is a reader that stays.
func (d *drawer) shortLeaseBehindVanished() {
	d.ttl, d.extras = 10*second, 0
	doomed := d.addClients(2+d.intn(3), true)[1:]
	for client := range d.Clients {
		for master := range d.Clients[client].Trips {
			d.Clients[client].Trips[master] = ms
		}
	}
	last := d.Clients[0]
	last.TTL = oneOf(d, 100*ms, 150*ms, 300*ms, 600*ms, second, 2*second)
	d.Clients = append(d.Clients, last)
	at := d.between(3*second, 9*second)
	d.addCaller(callerPlan{Call: "acquire", AutoExtend: -1, Hold: at + second/2}, true)
	for range d.Callers[0].slots() - 1 {
		d.Callers = append(d.Callers, d.Callers[0])
	}
	for _, client := range doomed {
		d.addCaller(callerPlan{Client: client, Call: "acquire", Start: second + time.Duration(client)*10*ms}, true)
	}
	d.addCaller(callerPlan{Client: len(d.Clients) - 1, Call: "acquire", Start: 2 * second}, true)
	d.Faults = []fault{
		{Kind: "slow", At: second, For: 200 * ms, Amount: 450 * ms, Clients: doomed, Masters: d.allMasters()},
		{Kind: "vanish", At: at, Clients: doomed},
	}
	if readerStays := d.percent(50); readerStays {
		for i := range d.Callers {
			c := &d.Callers[i]
			c.Slots, c.Shared, c.OneEntry = 0, !slices.Contains(doomed, c.Client), false
		}
		d.Callers[0].Hold = never
	} else {
		d.Faults = append(d.Faults, fault{Kind: "close", At: d.Callers[0].Hold + 20*ms, Clients: []int{0}})
	}
	d.Length = at + 6*second
}

// distantWaiterBehindHolds has a short job that starts as soon as its last minimum hold has run out,
// and a waiter that is much further from the masters.
func (d *drawer) distantWaiterBehindHolds() {
	d.ttl, d.extras, d.kinds = 10*second, 0, []kind{writer}
	d.addClients(2, true)
	for master := range d.Masters {
		d.Clients[0].Trips[master], d.Clients[1].Trips[master] = ms, d.between(40*ms, 60*ms)
	}
	hold := d.between(200*ms, 300*ms)
	d.addCaller(callerPlan{Call: "try", MinHold: hold, Again: 100, Rest: 25 * ms}, true)
	d.addCaller(callerPlan{Client: 1, Call: "acquire", Start: hold / 2}, true)
	d.Length = 3 * second
}

// waiterWithoutMessages has a waiter that no master can wake. It has no ticket, and only its backoff
// limits its requests.
func (d *drawer) waiterWithoutMessages() {
	d.ttl, d.kinds = oneOf(d, 4*second, 10*second), []kind{writer}
	d.addClients(2, true)
	waiter := &d.Clients[1]
	waiter.NoMessages, waiter.Starts = true, false
	waiter.TTL, waiter.Timeout = d.ttl, 0 // a worker of such a master outlives Close by up to a second
	hold := d.between(7*second, 8*second)
	d.addCaller(callerPlan{Call: "acquire", AutoExtend: -1, Hold: hold}, true)
	d.addCaller(callerPlan{Client: 1, Call: d.waitingCall(), Start: d.between(100*ms, second)}, true)
	d.Length = hold + 2*second
}

// standbysVanishWithTheHolder has waiters that ask for long reservations, and vanish together with the
// holder. So no client hands the lock over, and the last waiter must find it free by itself.
func (d *drawer) standbysVanishWithTheHolder() {
	d.ttl, d.extras, d.kinds = 10*second, 0, []kind{writer}
	clients := d.addClients(oneOf(d, 3, 5, 6, 6), true)
	gone, call := clients[:len(clients)-1], oneOf(d, "lead", "lead", "acquire")
	for _, client := range gone {
		d.Clients[client].Cold = false
		for master := range d.Masters {
			d.Clients[client].Trips[master] = ms
		}
	}
	d.addCaller(callerPlan{Call: call, AutoExtend: -1, Hold: never}, true)
	for _, client := range gone[1:] {
		d.addCaller(callerPlan{Client: client, Call: call, Start: second + time.Duration(client)*10*ms}, true)
	}
	d.addCaller(callerPlan{Client: len(gone), Call: call, Start: 2 * second}, true)
	at := d.between(3*second, 9*second)
	d.Faults = []fault{
		{Kind: "slow", At: second, For: 200 * ms, Amount: 450 * ms, Clients: gone[1:], Masters: d.allMasters()},
		{Kind: "vanish", At: at, Clients: gone},
	}
	d.Length = at + d.ttl + 4*second
}

// waiterWithALaterTime has two busy clients whose time of the masters is an hour behind that of a
// waiter, because only the waiter has seen the third master. Their tickets would always come first.
func (d *drawer) waiterWithALaterTime() {
	d.ttl, d.extras, d.kinds, d.setups = 2*second, 0, []kind{writer}, []change.Setup{listOf(0, 3)}
	d.Masters = []clockPlan{{Ahead: -time.Hour}, {}, {}}
	const start, turns = 7 * second, 8
	hold := d.between(80*ms, 120*ms)
	for _, client := range d.addClients(3, true) {
		d.Clients[client].Cold = true
	}
	d.addCaller(callerPlan{Call: "try", Locks: []string{"early"}}, true)
	for _, client := range []int{1, 2} {
		d.addCaller(callerPlan{Client: client, Call: oneOf(d, "acquire", "do"), Start: start, Again: turns, Hold: hold}, true)
	}
	d.addCaller(callerPlan{Call: d.waitingCall(), Start: start + d.between(2*hold, 4*hold)}, true)
	d.Faults = []fault{{Kind: "restart", At: second / 2, Masters: []int{2}}}
	d.Length = start + 3*turns*hold
}

// queuedCallersGiveUp has callers in the queue of one client. Their calls are canceled while one of
// them takes the lock, in each phase at a later request. The next caller must find the queue in order.
func (d *drawer) queuedCallersGiveUp() {
	d.ttl, d.kinds = 10*second, []kind{oneOf(d, 2, 3, 3, reader, writer)}
	d.addClients(2, true)
	for i := range phases {
		start, lock := time.Duration(i)*4*second, []string{strconv.Itoa(i)}
		for range max(d.kinds[0], 1) {
			d.Callers = append(d.Callers, callerPlan{Client: rival, Call: "acquire", Locks: lock, Slots: int(d.kinds[0]), Start: start, Hold: second})
		}
		for range 3 {
			d.addCaller(callerPlan{Call: oneOf(d, "acquire", "do"), Locks: lock, Start: start + d.between(200*ms, 300*ms), Hold: 100 * ms}, true)
		}
		d.Faults = append(d.Faults, fault{Kind: "cancel", At: start + second, Clients: []int{target}, Aim: &aim{Client: target, Step: acquiring, Skip: i}})
		d.addCaller(callerPlan{Call: "acquire", Locks: lock, Start: start + 2*second}, true)
	}
	d.Length = phases * 4 * second
}

// readerMissesMasters has a reader that never extends. One master is away during its grant, and mostly
// during its first repair too.
func (d *drawer) readerMissesMasters() {
	d.ttl, d.extras, d.kinds = 10*second, 0, []kind{reader}
	d.addClients(1, true)
	d.addCaller(callerPlan{Call: oneOf(d, "acquire", "try", "do"), Start: 100 * ms, Hold: 9 * second}, true)
	d.addFault(0, d.between(second/2, 3*second), d.some(1, d.allMasters()), "refuse", "restart", "swallow")
	d.Length = d.ttl
}

// holderExtendsDuringItsHold has a holder that calls Extend before and after the end of a minimum hold,
// which is longer than its TTL. It may never release the lock.
func (d *drawer) holderExtendsDuringItsHold() {
	d.ttl, d.extras, d.kinds = oneOf(d, second, 2*second), 0, []kind{oneOf(d, writer, writer, 2)}
	d.addClients(1, true)
	minHold := d.between(2*d.ttl, 3*d.ttl)
	d.addCaller(callerPlan{Call: oneOf(d, "acquire", "do", "all"), MinHold: minHold, Extends: true, Hold: minHold + d.ttl, End: oneOf(d, "", abandons)}, true)
	d.addRandomFaults(d.intn(2), minHold)
	d.Length = minHold + 2*d.ttl
}
