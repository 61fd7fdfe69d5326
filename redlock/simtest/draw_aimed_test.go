package simtest

import (
	"slices"
	"strconv"
	"time"
)

// The plans of this file have three phases. In each phase, a few calls lead one client, the target,
// to a step, and a fault hits that step. The same clients live through all phases.
const phases = 3

// The numbers of the clients.
const target, rival, latecomer = 0, 1, 2

// A phase has callers and faults. Their times count from its start.
type phase struct {
	callers []callerPlan
	faults  []fault
}

// aimedSteps has the steps more often after which the client has more to do.
var aimedSteps = []step{
	acquiring, acquiring, confirming, placingHold, placingHold, placingHold, extending, extending, extending,
	repairing, repairing, releasing, releasing, repeatingRelease, repeatingRelease, rollingBack,
	polling, polling, leaving, subscribing, subscribing, revoking,
}

// aimedFaults has another step in each phase.
func (d *drawer) aimedFaults() {
	d.addThreeClients()
	for i := range phases {
		d.addPhase(d.drawPhase(oneOf(d, aimedSteps...), i == phases-1), strconv.Itoa(i))
	}
}

// repeatedOutage has the same phase each time. It finds the state that a client sets during its
// first outage, and does not reset.
func (d *drawer) repeatedOutage() {
	d.addThreeClients()
	p, sameLock := d.drawPhase(oneOf(d, aimedSteps...), false), d.percent(50)
	for i := range phases {
		if sameLock {
			i = 0
		}
		d.addPhase(p, strconv.Itoa(i))
	}
}

// outagesDuringOneHold has a holder and a waiter that both live through three equal outages. The
// application may fill its pools before each one, so that there are idle connections to lose.
func (d *drawer) outagesDuringOneHold() {
	const period = 30 * second // in which a client recovers from any outage
	d.addThreeClients()
	ttl := d.Clients[target].TTL
	f := d.outageAt(extending, oneOf(d, "drop", "drop", "swallow", "reset", "refuse", "restart", "stall", "cut"))
	f.Aim, f.For, f.Clients = nil, min(f.For, ttl/6), oneOf(d, []int{target}, []int{rival}, d.allClients(), d.allClients())
	fills := d.percent(60)
	if fills {
		d.Clients[target].Idle, d.Clients[target].GoRedis = 18, ""
	}
	for i := range phases {
		start := time.Duration(i) * period
		f.At = start + d.between(3*second, 6*second)
		d.Faults = append(d.Faults, f)
		if fills {
			d.Callers = append(d.Callers, callerPlan{Client: target, Call: "fill-pools", Locks: []string{"none"}, Start: start})
		}
	}
	d.addCaller(callerPlan{Client: target, Call: "acquire", AutoExtend: -1, Hold: phases*period + d.between(0, 4*second)}, true)
	d.addCaller(callerPlan{Client: rival, Call: d.waitingCall(), Start: second}, true)
	d.Length = phases*period + 10*second
}

// overtakenRequests has requests that set a key long after their call has released it. The first release
// may be held up as well. No rival has the lock by then, so only another release can delete the key.
func (d *drawer) overtakenRequests() {
	d.ttl, d.extras = 10*second, 0
	d.addClients(1, true)
	d.Clients[0].Cold = false
	timeout := d.Clients[0].timeout(d.ttl)
	kinds := []kind{writer, reader, mostSlots}
	for i, k := range slices.Repeat(kinds, 2) {
		d.kinds = []kind{k}
		start, masters := time.Duration(i)*2*d.ttl+second, d.some(oneOf(d, max((len(d.Masters)-1)/2, 1), len(d.Masters)), d.allMasters())
		late := fault{Kind: "late", At: start, For: oneOf(d, ms, 3*timeout, 4*timeout), Amount: d.ttl / 2, Clients: []int{target}, Masters: masters}
		late.Aim = &aim{Client: target, Step: acquiring}
		c := callerPlan{Call: "try", Locks: []string{strconv.Itoa(i)}, Start: start + ms, Hold: d.between(2*timeout, 3*timeout)}
		if hitsRepair := i >= len(kinds); hitsRepair { // the first extension finds that a master has lost the key
			late.Aim.Step, late.Masters = repairing, masters[:1]
			c.AutoExtend, c.Hold = -1, c.Hold+d.ttl/3
			d.Faults = append(d.Faults, fault{Kind: "flush", At: start + second, Masters: late.Masters})
		}
		d.Faults = append(d.Faults, late)
		d.addCaller(c, true)
	}
	d.Length = time.Duration(len(d.Callers)) * 2 * d.ttl
}

func (d *drawer) addThreeClients() {
	d.ttl = oneOf(d, 2*second, 4*second, 10*second, 10*second)
	if d.percent(75) {
		d.atMostThreeMasters()
	}
	d.addClients(3, true)
}

// addPhase adds a phase at the end of the plan. When the clients have recovered from its faults, the
// target takes the lock, and later waits for it.
func (d *drawer) addPhase(p phase, lock string) {
	const recovery = 7 * second
	start, ttl := d.Length, d.Clients[target].TTL
	var longestFault time.Duration
	for _, f := range p.faults {
		f.At += start
		d.Faults, longestFault = append(d.Faults, f), max(longestFault, f.For+f.Amount)
	}
	after := 4*ttl + longestFault + recovery
	for _, c := range slices.Concat(p.callers, []callerPlan{
		{Client: target, Call: "try", Start: after},
		{Client: rival, Call: "acquire", Start: after + second, Hold: second},
		{Client: target, Call: "acquire", Start: after + 3*second/2},
	}) {
		c.Start, c.Locks = c.Start+start, []string{lock}
		if c.Call == "all" {
			c.Locks = []string{lock, lock + " too"}
		}
		d.Callers = append(d.Callers, c)
	}
	d.Length += after + 7*second
}

// drawPhase draws a phase. Only the last one may end the target.
func (d *drawer) drawPhase(s step, last bool) (p phase) {
	const begin = 500 * ms // of the target's call; a holder may come before it
	ttl, timeout := d.Clients[target].TTL, d.Clients[target].timeout(d.Clients[target].TTL)
	own := callerPlan{Client: target, Call: d.anyCall(), Start: begin, Hold: oneOf(d, 20*ms, ttl/4)}
	other := callerPlan{Client: rival, Call: d.waitingCall(), Start: begin + 10*ms, Hold: 20 * ms}
	third := callerPlan{Client: latecomer, Call: "acquire", Start: begin + 100*ms, Hold: 20 * ms}
	hit := d.aimAt(s, last)
	missOneMaster := fault{Kind: "refuse", At: begin - ms, For: timeout / 2, Clients: []int{target}, Masters: d.some(1, d.allMasters())}
	switch s {
	case acquiring:
		if d.percent(50) { // after a wait
			own.Call, other.Start, other.Hold, hit.Aim.Skip = d.waitingCall(), 0, second, 1
		}
	case confirming: // a counter that is ahead of the others needs a confirmation
		d.Masters[d.firstWrongClock()].Ahead = 3 * second
		p.callers = []callerPlan{{Client: rival, Call: "try", Start: 100 * ms}}
	case placingHold:
		own.MinHold, own.Hold = 3*ttl, oneOf(d, 20*ms, ttl/4, 2*ttl)
		own.AutoExtend, own.End = oneOf[time.Duration](d, 0, 0, -1), oneOf(d, "", "", cancelsHold)
		own.Extends = own.AutoExtend == 0 && own.Hold > ttl
	case extending:
		own.Hold, own.Extends = 2*ttl, d.percent(40)
		if !own.Extends {
			own.AutoExtend = -1
		}
		hit.Aim.Skip = d.intn(2)
	case repairing:
		p.faults, own.Hold, own.AutoExtend = []fault{missOneMaster}, oneOf(d, timeout*3/2, ttl), -1
	case releasing:
		own.MinHold = oneOf(d, 0, 0, ttl, 3*ttl)
	case repeatingRelease:
		first := d.outageAt(releasing, oneOf(d, "cut", "no-replies", "late", "swallow", "swallow", "refuse", "refuse"))
		first.For = d.between(min(timeout, ttl/10), ttl/4)
		p.faults, own.MinHold = []fault{first}, oneOf(d, 0, ttl, 3*ttl)
		if hit.Masters != nil {
			hit.Masters = first.Masters
		}
	case rollingBack:
		first := d.outageAt(acquiring, "no-replies")
		first.For, first.Masters = timeout*3/2, d.some(len(d.Masters)/2+1, d.allMasters())
		p.faults, own.Call = []fault{first}, oneOf(d, "try", own.Call)
	case polling, subscribing, leaving:
		own.Call, other.Start, other.Hold, other.AutoExtend = d.waitingCall(), 0, oneOf(d, second, ttl, 2*ttl), -1
		if s == polling {
			hit.Aim.Skip = d.intn(3)
		}
		if s == leaving {
			own.MaxWait = other.Hold - begin - oneOf(d, 0, ms, 200*ms)
		}
	case revoking:
		other.Start, other.Hold, other.AutoExtend = 0, 2*ttl, -1
		own = callerPlan{Client: target, Call: "revoke", Start: begin, Slots: int(d.kinds[len(d.kinds)-1])}
	}
	if hit.Masters != nil && d.percent(25) { // a request that fails at once takes another path
		hit.Kind, hit.For, hit.Amount = "refuse", d.between(ms, ttl/8), 0
	}
	p.faults = append(p.faults, hit)
	if d.percent(25) { // the client allows more time while a master is slow, and has no master to spare
		p.faults = append(p.faults, fault{Kind: "slow", For: ttl, Amount: timeout * 6 / 10, Clients: []int{target}, Masters: d.some(1, d.allMasters())})
		p.callers = append(p.callers, callerPlan{Client: target, Call: "try"})
	}
	if hit.Masters != nil && d.percent(40) { // the caller gives up during the outage
		during := *hit.Aim
		during.After = d.between(ms, 3*timeout)
		kind := "cancel"
		if last {
			kind = oneOf(d, "cancel", "close", "close")
		}
		p.faults = append(p.faults, fault{Kind: kind, Clients: []int{target}, Aim: &during})
	}
	p.callers = append(p.callers, d.complete(own))
	if holdsFirst := other.Start < begin; holdsFirst || own.MinHold > 0 || d.percent(60) {
		p.callers = append(p.callers, d.complete(other))
	}
	if d.percent(40) {
		p.callers = append(p.callers, d.complete(third))
	}
	return p
}

// complete returns a caller with its kind of lock and its further options.
func (d *drawer) complete(c callerPlan) callerPlan {
	if c.Call == "revoke" {
		return c
	}
	d.addCaller(c, true)
	last := len(d.Callers) - 1
	c, d.Callers = d.Callers[last], d.Callers[:last]
	if c.MinHold > 0 {
		c.Shared, c.OneEntry = false, false
	}
	return c
}

// firstWrongClock returns a master whose clock is wrong, or master 0.
func (d *drawer) firstWrongClock() int {
	return max(slices.IndexFunc(d.Masters, func(c clockPlan) bool { return c.Ahead != 0 }), 0)
}

// aimAt draws the fault for a step.
func (d *drawer) aimAt(s step, mayEndTarget bool) fault {
	f := d.outageAt(s, oneOf(d, "cut", "cut", "refuse", "no-replies", "slow", "late", "drop", "swallow", "reset", "stall", "restart"))
	f.Aim.Ran = d.percent(40)
	switch {
	case mayEndTarget && d.percent(40):
		return fault{Kind: oneOf(d, "close", "close", "crash", "vanish"), Clients: f.Clients, Aim: f.Aim}
	case d.percent(15):
		return fault{Kind: "cancel", Clients: f.Clients, Aim: f.Aim}
	}
	return f
}

// outageAt returns an outage of one master, of a bare majority or of all. It is mostly so short
// that the guarantees on extensions and on leftover keys apply.
func (d *drawer) outageAt(s step, kind string) fault {
	n, ttl := len(d.Masters), d.Clients[target].TTL
	timeout := d.Clients[target].timeout(ttl)
	f := fault{Kind: kind, Aim: &aim{Client: target, Step: s}, Clients: []int{target}}
	f.Masters = d.some(oneOf(d, 1, n/2+1, n, n), d.allMasters())
	if !f.kind().instant {
		shortest := min(timeout, ttl/10)
		f.For = oneOf(d, d.between(shortest, ttl/6), d.between(shortest, ttl/6), d.between(ttl/4, ttl*3/4), ttl*5/4)
	}
	if kind == "slow" || kind == "late" {
		f.For, f.Amount = oneOf(d, ms, f.For), oneOf(d, timeout*12/10, 3*timeout)
	}
	if kind == "late" && d.percent(50) { // the request arrives after the release that was meant to follow it
		f.For, f.Amount = oneOf(d, ms, 3*timeout, 3*timeout), ttl/2
	}
	return f
}
