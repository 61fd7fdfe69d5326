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
	d.ttl = 30 * second
	d.atMostThreeMasters()
	d.addClients(2, true)
	f := fault{Kind: oneOf(d, "refuse", "refuse", "refuse", "cut"), At: 2 * second, Clients: []int{1}, Masters: d.allMasters()}
	f.For = oneOf(d, d.between(10*second, 30*second), d.between(10*second, 70*second))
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
