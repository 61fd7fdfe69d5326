package simtest

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/quorumlock/quorumlock/internal/change"
)

const (
	ms     = time.Millisecond
	second = time.Second
)

// A drawer draws one plan. Each plan has a shape, which sets the times of its callers and faults. All else is drawn for any shape.
type drawer struct {
	*dice
	plan
	setups []change.Setup // the clients take them in turn
	kinds  []kind         // from which the callers choose
	ttl    time.Duration  // of most clients
	extras int            // the chance of each further option, in percent
}

// A kind is a way to hold a lock: as a reader, as a writer, or in one of so many slots.
type kind int

const reader, writer kind = 0, 1

// A shape also says how often, in percent, its masters are being changed, and how often one of their clocks is wrong.
type shape struct {
	draw               func(*drawer)
	change, wrongClock int
}

// shapes has the cheap shapes more often. The seeds take them in turn.
var shapes = slices.Concat(
	progressShapes,
	slices.Repeat([]shape{{(*drawer).mixed, 20, 30}, {(*drawer).alone, 0, 20}, {(*drawer).besideAMinority, 0, 70}}, 4),
	slices.Repeat([]shape{{(*drawer).standbys, 10, 20}, {(*drawer).races, 50, 30}, {(*drawer).busy, 10, 50}, {(*drawer).longHolder, 60, 30}}, 2),
	[]shape{{(*drawer).revocations, 10, 20}, {(*drawer).crowd, 0, 0}, {(*drawer).faultyMaster, 0, 0}},
	slices.Repeat([]shape{{(*drawer).aimedFaults, 0, 10}, {(*drawer).repeatedOutage, 0, 10}}, 8),
	slices.Repeat([]shape{{(*drawer).aimedFaults, 0, 10}}, 2),
	[]shape{{(*drawer).smallPool, 0, 0}, {(*drawer).nestedSets, 10, 20}, {(*drawer).overtakenRequests, 0, 10}},
	slices.Repeat([]shape{{(*drawer).outagesDuringOneHold, 0, 10}, {(*drawer).holderDies, 10, 20}}, 3),
	slices.Repeat([]shape{{(*drawer).scramble, 0, 0}, {(*drawer).changingQuorums, 0, 0}, {(*drawer).lateRevocations, 0, 10}}, 2),
	[]shape{{(*drawer).longOutage, 0, 10}, {(*drawer).smallPool, 0, 0}, {(*drawer).shortLeaseBehindVanished, 0, 20}},
	[]shape{{(*drawer).unbrokenStream, 0, 20}, {(*drawer).holdersStopExtending, 0, 20}},
	slices.Repeat([]shape{{(*drawer).deadlinesDuringOutage, 0, 10}}, 4),
)

func draw(seed uint64) plan {
	d := &drawer{dice: newDice(^seed), plan: plan{Seed: seed}}
	d.ttl, d.extras = oneOf(d, 300*ms, second, 2*second, 2*second, 4*second, 10*second, 10*second, 30*second), oneOf(d, 0, 10, 30)
	d.kinds = oneOf(d, [][]kind{{writer}, {writer}, {writer}, {writer}, {2}, {3}, {reader}, {reader, writer}, {reader, reader, writer}, {reader, writer, 2, 3}}...)
	shape := shapes[seed%uint64(len(shapes))]
	d.drawMasters(shape)
	shape.draw(d)
	d.drawRules()
	return d.plan
}

func (d *drawer) between(least, most time.Duration) time.Duration {
	drawn := least + d.upTo(most-least)
	if drawn < 100*ms {
		return drawn.Round(time.Microsecond)
	}
	return drawn.Round(ms)
}

func (d *drawer) extra() bool { return d.percent(d.extras) }

func (d *drawer) rare() bool { return d.extra() && d.percent(d.extras) }

func listOf(from, to int) (s change.Setup) {
	for master := from; master < to; master++ {
		s.Masters = append(s.Masters, strconv.Itoa(master))
	}
	s.Quorum = len(s.Masters)/2 + 1
	return s
}

// drawMasters draws one list of masters, or two neighboring steps of a change.
func (d *drawer) drawMasters(shape shape) {
	n := oneOf(d, 1, 2, 3, 3, 3, 3, 4, 5, 5, 6, 7)
	d.setups = []change.Setup{listOf(0, n)}
	if d.percent(shape.change) {
		ends := oneOf(d, [3]int{1, 0, 3}, [3]int{3, 0, 5}, [3]int{3, 0, 5}, [3]int{5, 0, 6}, [3]int{3, 1, 4}, [3]int{5, 1, 6})
		before, after := listOf(0, ends[0]), listOf(ends[1], ends[2])
		steps := append([]change.Setup{before}, change.Plan(before, after)...)
		first := d.intn(len(steps) - 1)
		n, d.setups = ends[2], steps[first:first+2]
	} else if d.percent(10) {
		d.setups[0].Quorum = min(n/2+2, n)
	}
	d.Masters = make([]clockPlan, n)
	if d.percent(shape.wrongClock) {
		d.Masters[d.intn(n)].Ahead = oneOf(d, 500*ms, 3*second, 3*second, -3*second, time.Hour, -time.Hour, -time.Hour)
	}
	for i := range d.Masters {
		if d.extra() {
			d.Masters[i].Drift = oneOf(d, -0.004, 0.004)
		}
	}
}

// drawRules draws what all clients must agree on.
func (d *drawer) drawRules() {
	var keyLife time.Duration
	exclusive := true
	for _, c := range d.Callers {
		keyLife, exclusive = max(keyLife, c.TTL, c.MinHold), exclusive && !c.Shared && c.Slots < 2
	}
	for _, c := range d.Clients {
		keyLife, exclusive = max(keyLife, c.TTL), exclusive && !c.Shared
	}
	losesData := slices.ContainsFunc(d.Faults, func(f fault) bool { return f.kind().losesData })
	switch {
	case d.extra() || losesData && d.percent(50):
		d.Rejoin = keyLife
	case d.extra() && exclusive && !losesData && len(d.setups) == 1:
		d.Strict = true
	}
	for i := range d.Clients {
		if d.extra() {
			d.Clients[i].Retention = max(2*keyLife, 10*second)
		}
	}
}

// addClients adds clients. If near, each round trip is short beside the master timeout.
func (d *drawer) addClients(n int, near bool) (numbers []int) {
	for range n {
		setup := d.setups[len(d.Clients)%len(d.setups)]
		c := clientPlan{TTL: d.ttl, Trips: map[int]time.Duration{}, Starts: d.extra(), Shared: d.rare()}
		if d.extra() {
			c.TTL = oneOf(d, second, 3*second, 10*second)
		}
		if d.extra() {
			c.Timeout, c.Deprecated = c.TTL/oneOf[time.Duration](d, 10, 20, 40), d.percent(30)
		}
		if setup.Quorum > len(setup.Masters)/2+1 {
			c.Quorum = setup.Quorum
		}
		timeout := c.timeout(c.TTL)
		trip := oneOf(d, 200*time.Microsecond, ms, ms, 2*ms, timeout/10)
		if !near && d.percent(25) {
			trip = oneOf(d, timeout/4, timeout*45/100, timeout*8/10)
		}
		for _, name := range setup.Masters {
			master, _ := strconv.Atoi(name)
			c.Trips[master] = d.between(trip/3, trip)
		}
		c.Cold = trip <= timeout/10 && d.percent(30)
		d.drawExtras(&c)
		numbers, d.Clients = append(numbers, len(d.Clients)), append(d.Clients, c)
	}
	return numbers
}

func (d *drawer) drawExtras(c *clientPlan) {
	if d.extra() {
		c.Retry = oneOf(d, 100*ms, 500*ms)
	}
	if d.extra() {
		c.DriftFactor = 0.05
	}
	if d.extra() {
		c.GoRedis = oneOf(d, slices.Sorted(maps.Keys(goRedisOptions))...)
	} else if d.percent(50) { // most applications use Connect, whose clients fail at once if a master refuses
		c.GoRedis = "as-connect"
	}
	if d.extra() {
		c.Clock = clockPlan{oneOf(d, 0, 5*second, -time.Hour, 24*time.Hour), oneOf(d, 0, -0.004, 0.004)}
	}
	c.OtherLibraries = d.rare()
}

// addCaller completes a caller with a kind and further options, and adds it. Unless it is steady, these may end its call or its lock early.
func (d *drawer) addCaller(c callerPlan, steady bool) {
	client := &d.Clients[c.Client]
	switch k := oneOf(d, d.kinds...); {
	case c.Call == "names" || k == writer:
	case k == reader:
		c.Shared, c.OneEntry = c.Call != "lead", c.Call != "lead" && d.percent(50)
	default:
		c.Slots = int(k)
	}
	if c.Locks == nil {
		c.Locks = []string{"a"}
	}
	if c.Call == "all" && c.Many == 0 {
		c.Locks = oneOf(d, []string{"a", "b"}, []string{"a", "b", "c"}, []string{"0", "a"})
	}
	c.Traced, c.Background, c.Reenters = d.extra(), d.extra(), d.extra()
	c.Fails = c.Call == "lead" && len(d.Callers)%2 == 0
	if !steady {
		d.drawLimits(&c, client)
	}
	if c.AutoExtend > 0 {
		c.AutoExtend = max(c.AutoExtend, c.TTL, client.TTL)
	}
	d.Callers = append(d.Callers, c)
}

func (d *drawer) drawLimits(c *callerPlan, client *clientPlan) {
	ttl, timeout := client.TTL, client.timeout(client.TTL)
	if d.extra() {
		c.TTL = 3 * ttl
	}
	if d.percent(25) && c.Call != "lead" {
		c.Deadline = d.between(time.Microsecond, oneOf(d, 3*client.trip(), 5*timeout))
	}
	if d.extra() {
		c.MaxWait = oneOf(d, -1, timeout, ttl)
	}
	if !c.Shared && (d.extra() || d.percent(10)) {
		c.MinHold = oneOf(d, ttl/4, ttl, 2*ttl)
	}
	if d.percent(30) {
		c.AutoExtend = cmp.Or(c.AutoExtend, oneOf(d, -1, 2*ttl))
	}
	c.Extends = c.Extends || d.percent(30)
	c.Linger = oneOf(d, 0, 0, ttl/2)
	c.End = oneOf(d, "", "", "", "", abandons, cancelsHold, releasesSoon)
}

func (d *drawer) waitingCall() string {
	return oneOf(d, "acquire", "acquire", "do", "do", "all", "names", "lead")
}

func (d *drawer) anyCall() string { return oneOf(d, d.waitingCall(), d.waitingCall(), "try") }

func (d *drawer) allMasters() (all []int) {
	for master := range d.Masters {
		all = append(all, master)
	}
	return all
}

func (d *drawer) allClients() (all []int) {
	for client := range d.Clients {
		all = append(all, client)
	}
	return all
}

// some returns n of the numbers.
func (d *drawer) some(n int, numbers []int) []int {
	for numbers = slices.Clone(numbers); len(numbers) > n; {
		i := d.intn(len(numbers))
		numbers = slices.Delete(numbers, i, i+1)
	}
	return numbers
}

// addFault adds a fault of any of these kinds. It hits these masters, and one client or all.
func (d *drawer) addFault(at, length time.Duration, masters []int, kinds ...string) {
	f := fault{Kind: oneOf(d, kinds...), At: at, For: length, Masters: masters, Clients: d.some(oneOf(d, 1, len(d.Clients)), d.allClients())}
	timeout := d.Clients[f.Clients[0]].timeout(d.ttl)
	switch f.Kind {
	case "slow", "late":
		f.Amount = oneOf(d, timeout*6/10, timeout*6/10, timeout*12/10, d.between(timeout, timeout+d.ttl))
	case "clock-ahead", "clock-back":
		f.Amount = oneOf(d, 100*ms, 3*second)
	case "client-clock":
		f.Amount = oneOf(d, second, -time.Hour)
	}
	switch k := f.kind(); {
	case k.client != nil:
		f.Masters, f.Clients = nil, f.Clients[:1]
	case k.master != nil:
		f.Clients = nil
	}
	if f.kind().instant {
		f.For = 0
	}
	if f.kind().losesData {
		f.Masters = d.some(1, f.Masters)
	}
	d.Faults = append(d.Faults, f)
}

var (
	outages    = []string{"cut", "refuse", "no-replies", "slow", "late", "drop", "swallow", "stall", "stall", "restart"}
	everyFault = slices.Concat(outages, slices.Sorted(maps.Keys(faultKinds)))
)

// addRandomFaults adds short faults before a time.
func (d *drawer) addRandomFaults(n int, before time.Duration) {
	for range n {
		masters := d.some(1+d.intn(len(d.Masters)), d.allMasters())
		d.addFault(d.between(0, before), d.between(ms, oneOf(d, d.ttl/10, d.ttl)), masters, everyFault...)
	}
}

// maybeLoseMinority may take as many masters away as each client can spare, for the whole plan.
func (d *drawer) maybeLoseMinority(chance int) {
	spare := len(d.Masters)
	for _, s := range d.setups {
		spare = min(spare, s.Spare())
	}
	if spare > 0 && d.percent(chance) {
		rightClocks := slices.DeleteFunc(d.allMasters(), func(master int) bool { return d.Masters[master].Ahead != 0 })
		d.addFault(0, 0, d.some(oneOf(d, 1, spare), rightClocks), "cut", "refuse", "slow", "slow", "slow", "stall", "restart")
	}
}

// mixed has a little of everything.
func (d *drawer) mixed() {
	clients := d.addClients(2+d.intn(3), false)
	for range 3 + d.intn(4) {
		hold := d.between(0, oneOf(d, d.ttl/50, d.ttl/4, 2*d.ttl))
		d.addCaller(callerPlan{
			Client: oneOf(d, clients...), Call: d.anyCall(), Locks: []string{oneOf(d, "a", "a", "b")},
			Start: d.between(0, d.ttl), Again: d.intn(5), Rest: d.between(0, oneOf(d, 0, d.ttl)), Hold: hold,
		}, false)
	}
	for _, call := range []string{"revoke", "check", "bad-input", "other-library"} {
		if d.percent(20) {
			d.Callers = append(d.Callers, callerPlan{
				Client: oneOf(d, clients...), Call: call, Locks: []string{"a"}, Start: d.between(0, 2*d.ttl), Hold: d.ttl / 10, Traced: d.percent(50),
			})
		}
	}
	d.addRandomFaults(d.intn(7), 2*d.ttl)
	d.Length = oneOf(d, d.between(0, 2*d.ttl), 4*d.ttl+10*second, 4*d.ttl+10*second)
}

// busy has callers that ask again as soon as they have released the lock.
func (d *drawer) busy() {
	const turns = 16
	clients := d.addClients(2+d.intn(2), true)
	hold := oneOf(d, 12*ms, 40*ms, 500*ms, 500*ms)
	again := max(turns, int(turns*30*ms/hold))
	for i, client := range append(clients, d.some(d.intn(2), clients)...) {
		c := callerPlan{Client: client, Call: d.waitingCall(), Start: d.between(0, hold), Again: again, Hold: hold}
		if i > 0 && d.percent(60) {
			c.Start, c.Again, c.Rest = d.between(2*hold, 4*hold), 2, 2*hold
		}
		if d.percent(15) {
			c.MaxWait = hold / 2
		}
		d.addCaller(c, true)
	}
	if d.percent(25) { // it may come during a gap, and goes on until it is refused
		d.addCaller(callerPlan{Call: "try", Start: d.between(hold, 4*hold), Again: again, Hold: hold}, true)
	}
	switch d.intn(4) {
	case 0:
		d.Callers = slices.Insert(d.Callers, 0, callerPlan{Call: "other-library", Locks: []string{"a"}, Hold: hold, Again: d.intn(3)})
	case 1:
		for i := range d.Clients {
			d.Clients[i].OtherLibraries = d.percent(80)
		}
	}
	d.Length = time.Duration(2*again)*hold + 10*second
	if len(d.Masters) == 3 && len(d.setups) == 1 && d.percent(40) {
		d.splitTime()
	} else {
		d.maybeLoseMinority(50)
	}
}

// splitTime sets one clock of three back, and stops another master that the first client has never seen. So its time of the masters is
// behind that of the others.
func (d *drawer) splitTime() {
	const later = 7 * second
	d.Masters = []clockPlan{{Ahead: oneOf(d, -3*second, -time.Hour)}, {}, {}}
	d.Clients[0].Cold, d.Clients[0].Starts = true, false
	d.Faults = append(d.Faults, fault{Kind: "restart", At: second / 2, Masters: []int{2}})
	d.Length += later
	for i := range d.Callers {
		d.Callers[i].Start += later
	}
	for _, client := range d.allClients()[1:] {
		d.Callers = append(d.Callers, callerPlan{Client: client, Call: "try", Locks: []string{"early"}})
	}
}

// standbys has a holder and many waiters. Some of them vanish together, with the holder or before its release.
func (d *drawer) standbys() {
	d.ttl = oneOf(d, second, d.ttl, 10*second)
	clients := d.addClients(3+d.intn(5), true)
	call, at := oneOf(d, "lead", "lead", "acquire", "do"), d.between(9*second, 12*second)
	doomed := slices.Clone(clients[1:oneOf(d, 1, 1, 1+d.intn(len(clients)-1), len(clients)-1, len(clients)-1)])
	holder := callerPlan{Call: call, AutoExtend: -1, Hold: at + d.between(0, second)}
	switch d.intn(4) {
	case 0, 1:
		holder.Hold, doomed = never, append(doomed, 0)
	case 2: // it exits after its release
		d.Faults = append(d.Faults, fault{Kind: "close", At: holder.Hold + 4*d.Clients[0].trip(), Clients: []int{0}})
	}
	if d.percent(40) {
		holder.TTL = max(10*second, d.Clients[0].TTL)
	}
	if d.percent(30) { // the last waiter has a shorter TTL than the others
		last := &d.Clients[len(clients)-1]
		last.TTL, last.Timeout = second, min(last.timeout(last.TTL), 500*ms)
	}
	d.addCaller(holder, true)
	for range d.Callers[0].slots() - 1 {
		d.Callers = append(d.Callers, d.Callers[0])
	}
	for i, client := range clients[1:] {
		d.addCaller(callerPlan{Client: client, Call: call, Start: second + time.Duration(i)*d.between(10*ms, 15*ms), Hold: 100 * ms}, true)
	}
	if d.percent(50) { // while they draw their tickets
		d.Faults = append(d.Faults, fault{Kind: "slow", At: second, For: 200 * ms, Amount: d.Clients[1].timeout(d.ttl) * oneOf[time.Duration](d, 6, 9) / 10, Clients: clients[1 : len(clients)-1], Masters: d.allMasters()})
	} else {
		d.maybeLoseMinority(30)
	}
	d.Faults = append(d.Faults, fault{Kind: oneOf(d, "vanish", "vanish", "vanish", "crash", "close"), At: at, Clients: doomed})
	d.Length = at + max(holder.TTL, d.Clients[0].TTL) + d.ttl + 4*second
}

// holderDies has one waiter, which nothing wakes.
func (d *drawer) holderDies() {
	d.addClients(2, true)
	call, at := oneOf(d, "lead", "acquire", "do"), d.between(second, 3*second)
	for client := range 2 {
		d.addCaller(callerPlan{Client: client, Call: call, Start: time.Duration(client) * 100 * ms, AutoExtend: -1, Hold: never}, true)
	}
	d.Faults = []fault{{Kind: oneOf(d, "vanish", "crash"), At: at + second, Clients: []int{0}}}
	d.Length = at + d.Clients[0].TTL + 4*second
}

// races has clients that split the masters: the requests of all reach one master at about the same moment.
func (d *drawer) races() {
	const races = 10
	clients := d.addClients(oneOf(d, 2, 2, 2, 3, 5), false)
	if d.percent(50) {
		d.kinds = []kind{reader, writer}
	}
	for race := range races {
		master := d.intn(len(d.Masters))
		for _, client := range clients {
			trip := d.Clients[client].Trips[master]
			start := time.Duration(race+1)*second - trip/2 + d.upTo(trip/10+1)
			d.addCaller(callerPlan{Client: client, Call: "try", Locks: []string{strconv.Itoa(race)}, Start: start, Hold: d.ttl / 4}, true)
		}
	}
	d.maybeLoseMinority(40)
	d.Length = (races+1)*second + d.ttl
}

// alone has one client without rivals, and a fault that hits a call.
func (d *drawer) alone() {
	d.addClients(1, false)
	at, length := d.between(second, 3*second), oneOf(d, d.between(d.ttl/20, d.ttl/4), d.between(d.ttl*7/10, d.ttl*9/10), d.between(ms, 3*d.ttl))
	d.addCaller(callerPlan{Call: "try", Start: at + ms}, true)
	for i := range 4 {
		c := callerPlan{Call: d.anyCall(), Locks: []string{strconv.Itoa(i)}, Start: oneOf(d, d.between(0, at), at, at+ms), Hold: oneOf(d, 0, second, 3*d.ttl)}
		c.Extends = d.percent(40)
		d.addCaller(c, d.percent(30))
	}
	d.Callers = append(d.Callers, callerPlan{Call: oneOf(d, "check", "revoke"), Locks: []string{"0"}, Start: at + 10*ms, Traced: d.percent(50)})
	d.addFault(at, length, oneOf(d, d.allMasters(), d.allMasters(), d.some(1, d.allMasters())), outages...)
	d.Length = oneOf(d, at+length/2, at+length+3*d.ttl, at+length+3*d.ttl)
}

// besideAMinority has one client without rivals, and masters that it must do without. It may be closed while it has locks.
func (d *drawer) besideAMinority() {
	d.addClients(1, true)
	for i := range 4 {
		start := time.Duration(i) * d.ttl / 8
		d.addCaller(callerPlan{Call: d.anyCall(), Locks: []string{strconv.Itoa(i)}, Start: start, Hold: oneOf(d, 0, d.ttl/2), Extends: true}, d.percent(70))
	}
	d.maybeLoseMinority(100)
	d.Length = oneOf(d, d.ttl/2, 2*d.ttl)
}

// longHolder has waiters behind a holder that stays.
func (d *drawer) longHolder() {
	clients := d.addClients(2+d.intn(2), true)
	hold := 2*d.ttl + 12*second
	if len(d.setups) > 1 && d.percent(50) {
		d.kinds = []kind{reader}
	}
	d.addCaller(callerPlan{Call: "acquire", AutoExtend: -1, Hold: hold}, true)
	for _, client := range clients[1:] {
		d.addCaller(callerPlan{Client: client, Call: d.waitingCall(), Start: d.between(second, 5*second), Hold: oneOf(d, 100*ms, hold), AutoExtend: -1}, true)
	}
	d.maybeLoseMinority(30)
	d.Length = hold + oneOf(d, -second, 3*second)
}

// faultyMaster has rivals on four or six masters, which tolerate that one of them loses its data.
func (d *drawer) faultyMaster() {
	n := oneOf(d, 4, 4, 6)
	d.Masters, d.setups = make([]clockPlan, n), []change.Setup{listOf(0, n)}
	for _, client := range d.addClients(2, true) {
		d.addCaller(callerPlan{Client: client, Call: d.waitingCall(), Start: d.between(0, d.ttl/20), Again: 1, Hold: d.ttl / 4}, true)
	}
	d.addFault(d.between(0, d.ttl/2), d.ttl/20, d.allMasters(), "flush", "restart-empty", "clock-ahead")
	d.Length = 2 * d.ttl
}

// revocations has an operator, and holders that would otherwise stay.
func (d *drawer) revocations() {
	clients := d.addClients(3, true)
	for _, client := range []int{1, 2, 1} {
		c := callerPlan{Client: client, Call: d.waitingCall(), Again: 6, AutoExtend: -1, Hold: oneOf(d, d.ttl/4, 3*d.ttl), Linger: oneOf(d, 0, d.ttl/2)}
		d.addCaller(c, d.percent(70))
	}
	d.Callers = append(d.Callers, callerPlan{
		Client: clients[0], Call: "revoke", Locks: []string{"a"}, Slots: int(d.kinds[len(d.kinds)-1]), Start: d.ttl / 8,
		Again: 6, Rest: d.ttl / 8, Hold: oneOf(d, 0, 0, d.ttl/2), MaxWait: oneOf[time.Duration](d, -1, 0, 0),
	})
	d.addRandomFaults(d.intn(4), 4*d.ttl)
	d.Length = 6 * d.ttl
}

// crowd has one client with many locks, and a fault that each of them must survive.
func (d *drawer) crowd() {
	d.ttl, d.extras, d.setups = 10*second, 0, []change.Setup{listOf(0, min(len(d.Masters), 3))}
	many := oneOf(d, 30, 30, 30, 100, 100, 800, 800, 2000)
	if many > 100 {
		d.setups[0] = listOf(0, 1)
	}
	d.Masters = make([]clockPlan, len(d.setups[0].Masters))
	d.addClients(1, true)
	d.Clients[0].Cold, d.Clients[0].Idle = false, oneOf(d, 0, 12, 12)
	c := callerPlan{Call: oneOf(d, "all", "all", "acquire"), Locks: []string{"many"}, Many: many, Hold: 18 * second, AutoExtend: -1}
	if c.Call == "all" && d.percent(50) {
		c.AutoExtend, c.Extends = 0, true
	}
	d.addCaller(c, true)
	f := oneOf(d, fault{Kind: "drop"}, fault{Kind: "slow", Amount: 600 * ms}, fault{Kind: oneOf(d, "swallow", "swallow", "stall"), For: d.ttl / 5})
	f.At, f.Clients, f.Masters = d.between(4500*ms, 6500*ms), []int{0}, d.allMasters()
	d.Faults, d.Length = []fault{f}, 20*second
}
