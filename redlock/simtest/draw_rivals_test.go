package simtest

import (
	"slices"
	"strconv"
	"time"

	"github.com/quorumlock/quorumlock/internal/change"
)

// atMostThreeMasters makes a plan cheaper.
func (d *drawer) atMostThreeMasters() {
	if len(d.Masters) > 3 {
		d.Masters, d.setups = d.Masters[:3], []change.Setup{listOf(0, 3)}
	}
}

// scramble has rivals whose work and whose deadlines last only a few round trips. So a release or a
// cancelation comes at every point of a contest, and before the client has repaired or rolled back anything.
func (d *drawer) scramble() {
	const trip = 10 * ms
	d.ttl, d.kinds = 10*second, oneOf(d, []kind{writer}, []kind{2}, []kind{2}, []kind{reader, writer})
	d.Masters, d.setups = make([]clockPlan, 3), []change.Setup{listOf(0, 3)}
	for _, client := range d.addClients(3, true) {
		for master := range d.Masters { // each client is first at another master
			d.Clients[client].Trips[master] = trip * time.Duration(1+(client+master)%3) / 3
		}
	}
	for round := range 6 {
		name := strconv.Itoa(round)
		for _, client := range append(d.allClients(), 0) {
			c := callerPlan{
				Client: client, Call: oneOf(d, "try", "acquire", "do", "all", "all"), Locks: []string{name},
				Start: time.Duration(round)*second + d.between(0, trip/2), Hold: oneOf(d, 0, 0, d.between(0, 2*trip)),
			}
			if d.percent(50) {
				c.Deadline = d.between(trip/2, 2*trip)
			}
			d.addCaller(c, true)
			if c.Call == "all" { // it competes only for its first lock
				d.Callers[len(d.Callers)-1].Locks = []string{name, name + " of " + strconv.Itoa(len(d.Callers))}
			}
		}
	}
	d.Length = d.ttl
}

// changingQuorums has a series of grants, each without another minority of the masters. So two grants
// may share only one master, whose clock may be wrong.
func (d *drawer) changingQuorums() {
	const grants, period = 8, 300 * ms
	d.ttl, d.extras = 2*second, 0
	n := oneOf(d, 3, 3, 3, 5)
	d.Masters, d.setups = make([]clockPlan, n), []change.Setup{listOf(0, n)}
	for _, master := range d.some(1+d.intn(2), d.allMasters()) {
		d.Masters[master].Ahead = oneOf(d, 3*second, time.Hour, -3*second, -time.Hour)
	}
	d.addClients(2, true)
	for i := range grants {
		start, client := time.Duration(i)*period, d.intn(2)
		d.Faults = append(d.Faults, fault{Kind: "refuse", At: start, For: period / 2, Clients: []int{client}, Masters: d.some(n/2, d.allMasters())})
		d.addCaller(callerPlan{Client: client, Call: "try", Start: start + ms}, true)
	}
	d.Length = grants*period + d.ttl
}

// longOutage cuts a waiter off for so long that each of its backoffs reaches its limit, and its ticket
// may expire. The holder lets go as soon as the waiter must have recovered.
func (d *drawer) longOutage() {
	d.ttl, d.kinds = 30*second, []kind{oneOf(d, writer, writer, 2)}
	d.atMostThreeMasters()
	if d.percent(70) { // with several masters, the first subscription that is back hides the others
		d.Masters, d.setups = d.Masters[:1], []change.Setup{listOf(0, 1)}
	}
	d.addClients(2, true)
	d.Clients[1].Retry = second // fewer attempts make a cheaper plan
	f := fault{Kind: oneOf(d, "refuse", "refuse", "refuse", "cut"), At: 2 * second, Clients: []int{1}, Masters: d.allMasters()}
	f.For = d.between(12*second, 80*second)
	d.Faults = append(d.Faults, f)
	recovered := f.healed(&d.plan)
	for i := range 3 { // the waiters of these locks poll at different times
		lock := []string{strconv.Itoa(i)}
		first := len(d.Callers)
		d.addCaller(callerPlan{Call: "acquire", Locks: lock, AutoExtend: -1, Hold: recovered + time.Duration(i)*1300*ms}, true)
		d.Callers = append(d.Callers, slices.Repeat(d.Callers[first:], d.Callers[first].slots()-1)...)
		d.addCaller(callerPlan{Client: 1, Call: oneOf(d, "acquire", "do", "lead"), Locks: lock, Start: second}, true)
	}
	d.Length = recovered + 6*second
}

// lateRevocations has an operator who revokes what Status has shown a while ago. By then the lock may
// have another holder, or be in the minimum hold of one.
func (d *drawer) lateRevocations() {
	d.ttl = oneOf(d, second, 2*second)
	d.atMostThreeMasters()
	d.addClients(3, true)
	work := d.ttl / 8
	for client := 1; client <= 2; client++ {
		d.addCaller(callerPlan{Client: client, Call: oneOf(d, "acquire", "do"), Again: 3, Hold: work, Rest: oneOf(d, 0, work)}, true)
		if c := &d.Callers[client-1]; !c.Shared {
			c.MinHold = oneOf(d, d.ttl/2, d.ttl/2, 3*d.ttl/2)
		}
	}
	for range 3 {
		d.Callers = append(d.Callers, callerPlan{
			Call: "revoke", Locks: []string{"a"}, Slots: int(d.kinds[len(d.kinds)-1]), Start: d.between(work/2, 2*d.ttl), Hold: d.between(work, 2*d.ttl),
		})
	}
	d.Length = 5 * d.ttl
}

// unbrokenStream has two clients whose turns leave the lock no free moment. A caller of the other kind,
// mostly a writer behind readers, comes when that has gone on for seconds.
func (d *drawer) unbrokenStream() {
	const hold, turns = 400 * ms, 17
	d.ttl = oneOf(d, 2*second, 10*second)
	d.atMostThreeMasters()
	d.addClients(3, true)
	kinds := oneOf(d, []kind{reader, writer}, []kind{reader, writer}, []kind{reader, writer}, []kind{writer, reader})
	d.kinds = kinds[:1]
	for client := range 2 {
		d.addCaller(callerPlan{Client: client, Call: oneOf(d, "acquire", "do"), Start: time.Duration(client) * hold / 2, Again: turns, Hold: hold}, true)
	}
	d.kinds = kinds[1:]
	d.addCaller(callerPlan{Client: 2, Call: d.waitingCall(), Start: d.between(2*second, 3*second)}, true)
	d.Length = turns * hold
}

// holdersStopExtending has leases that are extended for a while, and then run out without a release.
// The next caller is mostly in the holder's own client, where no master wakes it.
func (d *drawer) holdersStopExtending() {
	d.ttl = oneOf(d, second, 2*second)
	d.atMostThreeMasters()
	d.addClients(2, true)
	for i, k := range []kind{writer, writer, reader} {
		lock := []string{strconv.Itoa(i)}
		holder := callerPlan{Call: oneOf(d, "acquire", "try"), Locks: lock, Hold: d.between(d.ttl, 2*d.ttl), End: abandons, Extends: d.percent(50)}
		if !holder.Extends {
			holder.AutoExtend = 2 * d.Clients[0].TTL
		}
		d.kinds = []kind{k}
		d.addCaller(holder, true)
		d.kinds = []kind{writer}
		d.addCaller(callerPlan{Client: oneOf(d, 0, 0, 0, 1), Call: oneOf(d, "acquire", "do", "lead"), Locks: lock, Start: d.between(d.ttl/10, d.ttl)}, true)
	}
	d.Length = 2*d.ttl + 2*d.Clients[0].TTL + 2*second
}

// deadlinesDuringOutage has calls of all kinds that reach the same step together. An outage keeps them
// there, and their deadlines end them one after the other.
func (d *drawer) deadlinesDuringOutage() {
	const start = 100 * ms
	d.ttl, d.kinds = oneOf(d, 2*second, 4*second), []kind{writer, writer, reader, 2}
	d.atMostThreeMasters()
	d.addClients(1, d.percent(50))
	ttl, s := d.Clients[target].TTL, oneOf(d, acquiring, confirming, placingHold, placingHold, extending, releasing)
	if s == confirming {
		d.Masters[d.firstWrongClock()].Ahead = 3 * second
	}
	f := d.outageAt(s, oneOf(d, "cut", "no-replies", "stall", "refuse"))
	f.For, f.Masters = oneOf(d, ttl/2, ttl*5/4), d.some(oneOf(d, len(d.Masters)/2+1, len(d.Masters)), d.allMasters())
	d.Faults = append(d.Faults, f)
	for i := range 6 {
		c := callerPlan{Call: oneOf(d, "try", "acquire", "do", "names"), Start: start, Deadline: d.between(ttl>>(i+1), ttl>>i), Hold: ttl / 8}
		switch s {
		case placingHold:
			c.MinHold = 3 * ttl
		case extending:
			c.Extends, c.Hold = true, ttl
		}
		c = d.complete(c)
		c.Locks = []string{strconv.Itoa(i)}
		d.Callers = append(d.Callers, c)
	}
	d.Length = 3*ttl + 3*second
}
