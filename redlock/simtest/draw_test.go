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

// A planGenerator generates one plan. The plan's shape sets the timing of its callers and faults;
// everything else is generated the same way for all shapes.
type planGenerator struct {
	*rng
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
	generate           func(*planGenerator)
	change, wrongClock int
}

// shapes has the cheap shapes more often. The seeds take them in turn.
var shapes = slices.Concat(
	progressShapes,
	slices.Repeat([]shape{{(*planGenerator).mixed, 20, 30}, {(*planGenerator).alone, 0, 20}, {(*planGenerator).besideAMinority, 0, 70}}, 4),
	slices.Repeat([]shape{{(*planGenerator).standbys, 10, 20}, {(*planGenerator).races, 50, 30}, {(*planGenerator).busy, 10, 50}, {(*planGenerator).longHolder, 60, 30}}, 2),
	[]shape{{(*planGenerator).revocations, 10, 20}, {(*planGenerator).crowd, 0, 0}, {(*planGenerator).faultyMaster, 0, 0}},
	slices.Repeat([]shape{{(*planGenerator).aimedFaults, 0, 10}, {(*planGenerator).repeatedOutage, 0, 10}}, 8),
	slices.Repeat([]shape{{(*planGenerator).aimedFaults, 0, 10}}, 2),
	[]shape{{(*planGenerator).smallPool, 0, 0}, {(*planGenerator).nestedSets, 10, 20}, {(*planGenerator).overtakenRequests, 0, 10}},
	slices.Repeat([]shape{{(*planGenerator).outagesDuringOneHold, 0, 10}, {(*planGenerator).holderDies, 10, 20}}, 3),
	slices.Repeat([]shape{{(*planGenerator).scramble, 0, 0}, {(*planGenerator).changingQuorums, 0, 0}, {(*planGenerator).lateRevocations, 0, 10}}, 2),
	[]shape{{(*planGenerator).longOutage, 0, 10}, {(*planGenerator).smallPool, 0, 0}, {(*planGenerator).shortLeaseBehindVanished, 0, 20}},
	[]shape{{(*planGenerator).unbrokenStream, 0, 20}, {(*planGenerator).holdersStopExtending, 0, 20}},
	slices.Repeat([]shape{{(*planGenerator).deadlinesDuringOutage, 0, 10}}, 4),
)

func generate(seed uint64) plan {
	g := &planGenerator{rng: newRNG(^seed), plan: plan{Seed: seed}}
	g.ttl, g.extras = oneOf(g, 300*ms, second, 2*second, 2*second, 4*second, 10*second, 10*second, 30*second), oneOf(g, 0, 10, 30)
	g.kinds = oneOf(g, [][]kind{{writer}, {writer}, {writer}, {writer}, {2}, {3}, {reader}, {reader, writer}, {reader, reader, writer}, {reader, writer, 2, 3}}...)
	shape := shapes[seed%uint64(len(shapes))]
	g.drawMasters(shape)
	shape.generate(g)
	g.drawCommonSettings()
	return g.plan
}

func (g *planGenerator) between(least, most time.Duration) time.Duration {
	drawn := least + g.upTo(most-least)
	if drawn < 100*ms {
		return drawn.Round(time.Microsecond)
	}
	return drawn.Round(ms)
}

func (g *planGenerator) extra() bool { return g.percent(g.extras) }

func (g *planGenerator) rare() bool { return g.extra() && g.percent(g.extras) }

func majoritySetup(from, to int) (s change.Setup) {
	for master := from; master < to; master++ {
		s.Masters = append(s.Masters, strconv.Itoa(master))
	}
	s.Quorum = len(s.Masters)/2 + 1
	return s
}

// drawMasters draws one list of masters, or two neighboring steps of a change.
func (g *planGenerator) drawMasters(shape shape) {
	n := oneOf(g, 1, 2, 3, 3, 3, 3, 4, 5, 5, 6, 7)
	g.setups = []change.Setup{majoritySetup(0, n)}
	if g.percent(shape.change) {
		ends := oneOf(g, [3]int{1, 0, 3}, [3]int{3, 0, 5}, [3]int{3, 0, 5}, [3]int{5, 0, 6}, [3]int{3, 1, 4}, [3]int{5, 1, 6})
		before, after := majoritySetup(0, ends[0]), majoritySetup(ends[1], ends[2])
		steps := append([]change.Setup{before}, change.Plan(before, after)...)
		first := g.intn(len(steps) - 1)
		n, g.setups = ends[2], steps[first:first+2]
	} else if g.percent(10) {
		g.setups[0].Quorum = min(n/2+2, n)
	}
	g.Masters = make([]clockPlan, n)
	if g.percent(shape.wrongClock) {
		g.Masters[g.intn(n)].Ahead = oneOf(g, 500*ms, 3*second, 3*second, -3*second, time.Hour, -time.Hour, -time.Hour)
	}
	for i := range g.Masters {
		if g.extra() {
			g.Masters[i].Drift = oneOf(g, -0.004, 0.004)
		}
	}
}

// drawCommonSettings draws what all clients must agree on.
func (g *planGenerator) drawCommonSettings() {
	var keyLife time.Duration
	exclusive := true
	for _, c := range g.Callers {
		keyLife, exclusive = max(keyLife, c.TTL, c.MinHold), exclusive && !c.Shared && c.Slots < 2
	}
	for _, c := range g.Clients {
		keyLife, exclusive = max(keyLife, c.TTL), exclusive && !c.Shared
	}
	losesData := slices.ContainsFunc(g.Faults, func(f fault) bool { return f.kind().losesData })
	switch {
	case g.extra() || losesData && g.percent(50):
		g.Rejoin = keyLife
	case g.extra() && exclusive && !losesData && len(g.setups) == 1:
		g.Strict = true
	}
	for i := range g.Clients {
		if g.extra() {
			g.Clients[i].Retention = max(2*keyLife, 10*second)
		}
	}
}

// addClients adds clients. If near, each round trip is short beside the master timeout.
func (g *planGenerator) addClients(n int, near bool) (numbers []int) {
	for range n {
		setup := g.setups[len(g.Clients)%len(g.setups)]
		c := clientPlan{TTL: g.ttl, Trips: map[int]time.Duration{}, Starts: g.extra(), Shared: g.rare()}
		if g.extra() {
			c.TTL = oneOf(g, second, 3*second, 10*second)
		}
		if g.extra() {
			c.Timeout, c.Deprecated = c.TTL/oneOf[time.Duration](g, 10, 20, 40), g.percent(30)
		}
		if setup.Quorum > len(setup.Masters)/2+1 {
			c.Quorum = setup.Quorum
		}
		timeout := c.timeout(c.TTL)
		trip := oneOf(g, 200*time.Microsecond, ms, ms, 2*ms, timeout/10)
		if !near && g.percent(25) {
			trip = oneOf(g, timeout/4, timeout*45/100, timeout*8/10)
		}
		for _, name := range setup.Masters {
			master, _ := strconv.Atoi(name)
			c.Trips[master] = g.between(trip/3, trip)
		}
		c.Cold = trip <= timeout/10 && g.percent(30)
		g.drawExtras(&c)
		numbers, g.Clients = append(numbers, len(g.Clients)), append(g.Clients, c)
	}
	return numbers
}

func (g *planGenerator) drawExtras(c *clientPlan) {
	if g.extra() {
		c.Retry = oneOf(g, 100*ms, 500*ms)
	}
	if g.extra() {
		c.DriftFactor = 0.05
	}
	if g.extra() {
		c.GoRedis = oneOf(g, slices.Sorted(maps.Keys(goRedisOptions))...)
	} else if g.percent(50) { // most applications use Connect, whose clients fail at once if a master refuses
		c.GoRedis = "as-connect"
	}
	if g.extra() {
		c.Clock = clockPlan{oneOf(g, 0, 5*second, -time.Hour, 24*time.Hour), oneOf(g, 0, -0.004, 0.004)}
	}
	c.OtherLibraries = g.rare()
}

// addCaller completes a caller with a kind and further options, and adds it. Unless it is steady, these may end its call or its lock early.
func (g *planGenerator) addCaller(c callerPlan, steady bool) {
	client := &g.Clients[c.Client]
	switch k := oneOf(g, g.kinds...); {
	case c.Call == "names" || k == writer:
	case k == reader:
		c.Shared, c.OneEntry = c.Call != "lead", c.Call != "lead" && g.percent(50)
	default:
		c.Slots = int(k)
	}
	if c.Locks == nil {
		c.Locks = []string{"a"}
	}
	if c.Call == "all" && c.Many == 0 {
		c.Locks = oneOf(g, []string{"a", "b"}, []string{"a", "b", "c"}, []string{"0", "a"})
	}
	c.Traced, c.Background, c.Reenters = g.extra(), g.extra(), g.extra()
	c.Fails = c.Call == "lead" && len(g.Callers)%2 == 0
	if !steady {
		g.drawLimits(&c, client)
	}
	if c.AutoExtend > 0 {
		c.AutoExtend = max(c.AutoExtend, c.TTL, client.TTL)
	}
	g.Callers = append(g.Callers, c)
}

func (g *planGenerator) drawLimits(c *callerPlan, client *clientPlan) {
	ttl, timeout := client.TTL, client.timeout(client.TTL)
	if g.extra() {
		c.TTL = 3 * ttl
	}
	if g.percent(25) && c.Call != "lead" {
		c.Deadline = g.between(time.Microsecond, oneOf(g, 3*client.trip(), 5*timeout))
	}
	if g.extra() {
		c.MaxWait = oneOf(g, -1, timeout, ttl)
	}
	if !c.Shared && (g.extra() || g.percent(10)) {
		c.MinHold = oneOf(g, ttl/4, ttl, 2*ttl)
	}
	if g.percent(30) {
		c.AutoExtend = cmp.Or(c.AutoExtend, oneOf(g, -1, 2*ttl))
	}
	c.Extends = c.Extends || g.percent(30)
	c.Linger = oneOf(g, 0, 0, ttl/2)
	c.End = oneOf(g, "", "", "", "", abandons, cancelsHold, releasesSoon)
}

func (g *planGenerator) waitingCall() string {
	return oneOf(g, "acquire", "acquire", "do", "do", "all", "names", "lead")
}

func (g *planGenerator) anyCall() string { return oneOf(g, g.waitingCall(), g.waitingCall(), "try") }

func (g *planGenerator) allMasters() (all []int) {
	for master := range g.Masters {
		all = append(all, master)
	}
	return all
}

func (g *planGenerator) allClients() (all []int) {
	for client := range g.Clients {
		all = append(all, client)
	}
	return all
}

// some returns n of the numbers.
func (g *planGenerator) some(n int, numbers []int) []int {
	for numbers = slices.Clone(numbers); len(numbers) > n; {
		i := g.intn(len(numbers))
		numbers = slices.Delete(numbers, i, i+1)
	}
	return numbers
}

// addFault adds a fault of any of these kinds. It hits these masters, and one client or all.
func (g *planGenerator) addFault(at, length time.Duration, masters []int, kinds ...string) {
	f := fault{Kind: oneOf(g, kinds...), At: at, For: length, Masters: masters, Clients: g.some(oneOf(g, 1, len(g.Clients)), g.allClients())}
	timeout := g.Clients[f.Clients[0]].timeout(g.ttl)
	switch f.Kind {
	case "slow", "late":
		f.Amount = oneOf(g, timeout*6/10, timeout*6/10, timeout*12/10, g.between(timeout, timeout+g.ttl))
	case "clock-ahead", "clock-back":
		f.Amount = oneOf(g, 100*ms, 3*second)
	case "client-clock":
		f.Amount = oneOf(g, second, -time.Hour)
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
		f.Masters = g.some(1, f.Masters)
	}
	g.Faults = append(g.Faults, f)
}

var (
	outages    = []string{"cut", "refuse", "no-replies", "slow", "late", "drop", "swallow", "stall", "stall", "restart"}
	everyFault = slices.Concat(outages, slices.Sorted(maps.Keys(faultKinds)))
)

// addRandomFaults adds short faults before a time.
func (g *planGenerator) addRandomFaults(n int, before time.Duration) {
	for range n {
		masters := g.some(1+g.intn(len(g.Masters)), g.allMasters())
		g.addFault(g.between(0, before), g.between(ms, oneOf(g, g.ttl/10, g.ttl)), masters, everyFault...)
	}
}

// maybeLoseMinority may take as many masters away as each client can spare, for the whole plan.
func (g *planGenerator) maybeLoseMinority(chance int) {
	spare := len(g.Masters)
	for _, s := range g.setups {
		spare = min(spare, s.Spare())
	}
	if spare > 0 && g.percent(chance) {
		rightClocks := slices.DeleteFunc(g.allMasters(), func(master int) bool { return g.Masters[master].Ahead != 0 })
		g.addFault(0, 0, g.some(oneOf(g, 1, spare), rightClocks), "cut", "refuse", "slow", "slow", "slow", "stall", "restart")
	}
}

// mixed has a little of everything.
func (g *planGenerator) mixed() {
	clients := g.addClients(2+g.intn(3), false)
	for range 3 + g.intn(4) {
		hold := g.between(0, oneOf(g, g.ttl/50, g.ttl/4, 2*g.ttl))
		g.addCaller(callerPlan{
			Client: oneOf(g, clients...), Call: g.anyCall(), Locks: []string{oneOf(g, "a", "a", "b")},
			Start: g.between(0, g.ttl), Again: g.intn(5), Rest: g.between(0, oneOf(g, 0, g.ttl)), Hold: hold,
		}, false)
	}
	for _, call := range []string{"revoke", "check", "bad-input", "other-library"} {
		if g.percent(20) {
			g.Callers = append(g.Callers, callerPlan{
				Client: oneOf(g, clients...), Call: call, Locks: []string{"a"}, Start: g.between(0, 2*g.ttl), Hold: g.ttl / 10, Traced: g.percent(50),
			})
		}
	}
	g.addRandomFaults(g.intn(7), 2*g.ttl)
	g.Length = oneOf(g, g.between(0, 2*g.ttl), 4*g.ttl+10*second, 4*g.ttl+10*second)
}

// busy has callers that ask again as soon as they have released the lock.
func (g *planGenerator) busy() {
	const turns = 16
	clients := g.addClients(2+g.intn(2), true)
	hold := oneOf(g, 12*ms, 40*ms, 500*ms, 500*ms)
	again := max(turns, int(turns*30*ms/hold))
	for i, client := range append(clients, g.some(g.intn(2), clients)...) {
		c := callerPlan{Client: client, Call: g.waitingCall(), Start: g.between(0, hold), Again: again, Hold: hold}
		if i > 0 && g.percent(60) {
			c.Start, c.Again, c.Rest = g.between(2*hold, 4*hold), 2, 2*hold
		}
		if g.percent(15) {
			c.MaxWait = hold / 2
		}
		g.addCaller(c, true)
	}
	if g.percent(25) { // it may come during a gap, and goes on until it is refused
		g.addCaller(callerPlan{Call: "try", Start: g.between(hold, 4*hold), Again: again, Hold: hold}, true)
	}
	switch g.intn(4) {
	case 0:
		g.Callers = slices.Insert(g.Callers, 0, callerPlan{Call: "other-library", Locks: []string{"a"}, Hold: hold, Again: g.intn(3)})
	case 1:
		for i := range g.Clients {
			g.Clients[i].OtherLibraries = g.percent(80)
		}
	}
	g.Length = time.Duration(2*again)*hold + 10*second
	if len(g.Masters) == 3 && len(g.setups) == 1 && g.percent(40) {
		g.splitTime()
	} else {
		g.maybeLoseMinority(50)
	}
}

// splitTime sets one clock of three back, and stops another master that the first client has never seen. So its time of the masters is
// behind that of the others.
func (g *planGenerator) splitTime() {
	const later = 7 * second
	g.Masters = []clockPlan{{Ahead: oneOf(g, -3*second, -time.Hour)}, {}, {}}
	g.Clients[0].Cold, g.Clients[0].Starts = true, false
	g.Faults = append(g.Faults, fault{Kind: "restart", At: second / 2, Masters: []int{2}})
	g.Length += later
	for i := range g.Callers {
		g.Callers[i].Start += later
	}
	for _, client := range g.allClients()[1:] {
		g.Callers = append(g.Callers, callerPlan{Client: client, Call: "try", Locks: []string{"early"}})
	}
}

// standbys has a holder and many waiters. Some of them vanish together, with the holder or before its release.
func (g *planGenerator) standbys() {
	g.ttl = oneOf(g, second, g.ttl, 10*second)
	clients := g.addClients(3+g.intn(5), true)
	call, at := oneOf(g, "lead", "lead", "acquire", "do"), g.between(9*second, 12*second)
	doomed := slices.Clone(clients[1:oneOf(g, 1, 1, 1+g.intn(len(clients)-1), len(clients)-1, len(clients)-1)])
	holder := callerPlan{Call: call, AutoExtend: -1, Hold: at + g.between(0, second)}
	switch g.intn(4) {
	case 0, 1:
		holder.Hold, doomed = never, append(doomed, 0)
	case 2: // it exits after its release
		g.Faults = append(g.Faults, fault{Kind: "close", At: holder.Hold + 4*g.Clients[0].trip(), Clients: []int{0}})
	}
	if g.percent(40) {
		holder.TTL = max(10*second, g.Clients[0].TTL)
	}
	if g.percent(30) { // the last waiter has a shorter TTL than the others
		last := &g.Clients[len(clients)-1]
		last.TTL, last.Timeout = second, min(last.timeout(last.TTL), 500*ms)
	}
	g.addCaller(holder, true)
	for range g.Callers[0].slots() - 1 {
		g.Callers = append(g.Callers, g.Callers[0])
	}
	for i, client := range clients[1:] {
		g.addCaller(callerPlan{Client: client, Call: call, Start: second + time.Duration(i)*g.between(10*ms, 15*ms), Hold: 100 * ms}, true)
	}
	if g.percent(50) { // while they draw their tickets
		g.Faults = append(g.Faults, fault{Kind: "slow", At: second, For: 200 * ms, Amount: g.Clients[1].timeout(g.ttl) * oneOf[time.Duration](g, 6, 9) / 10, Clients: clients[1 : len(clients)-1], Masters: g.allMasters()})
	} else {
		g.maybeLoseMinority(30)
	}
	g.Faults = append(g.Faults, fault{Kind: oneOf(g, "vanish", "vanish", "vanish", "crash", "close"), At: at, Clients: doomed})
	g.Length = at + max(holder.TTL, g.Clients[0].TTL) + g.ttl + 4*second
}

// holderDies has one waiter, which nothing wakes.
func (g *planGenerator) holderDies() {
	g.addClients(2, true)
	call, at := oneOf(g, "lead", "acquire", "do"), g.between(second, 3*second)
	for client := range 2 {
		g.addCaller(callerPlan{Client: client, Call: call, Start: time.Duration(client) * 100 * ms, AutoExtend: -1, Hold: never}, true)
	}
	g.Faults = []fault{{Kind: oneOf(g, "vanish", "crash"), At: at + second, Clients: []int{0}}}
	g.Length = at + g.Clients[0].TTL + 4*second
}

// races has clients that split the masters: the requests of all reach one master at about the same moment.
func (g *planGenerator) races() {
	const races = 10
	clients := g.addClients(oneOf(g, 2, 2, 2, 3, 5), false)
	if g.percent(50) {
		g.kinds = []kind{reader, writer}
	}
	for race := range races {
		master := g.intn(len(g.Masters))
		for _, client := range clients {
			trip := g.Clients[client].Trips[master]
			start := time.Duration(race+1)*second - trip/2 + g.upTo(trip/10+1)
			g.addCaller(callerPlan{Client: client, Call: "try", Locks: []string{strconv.Itoa(race)}, Start: start, Hold: g.ttl / 4}, true)
		}
	}
	g.maybeLoseMinority(40)
	g.Length = (races+1)*second + g.ttl
}

// alone has one client without rivals, and a fault that hits a call.
func (g *planGenerator) alone() {
	g.addClients(1, false)
	at, length := g.between(second, 3*second), oneOf(g, g.between(g.ttl/20, g.ttl/4), g.between(g.ttl*7/10, g.ttl*9/10), g.between(ms, 3*g.ttl))
	g.addCaller(callerPlan{Call: "try", Start: at + ms}, true)
	for i := range 4 {
		c := callerPlan{Call: g.anyCall(), Locks: []string{strconv.Itoa(i)}, Start: oneOf(g, g.between(0, at), at, at+ms), Hold: oneOf(g, 0, second, 3*g.ttl)}
		c.Extends = g.percent(40)
		g.addCaller(c, g.percent(30))
	}
	g.Callers = append(g.Callers, callerPlan{Call: oneOf(g, "check", "revoke"), Locks: []string{"0"}, Start: at + 10*ms, Traced: g.percent(50)})
	g.addFault(at, length, oneOf(g, g.allMasters(), g.allMasters(), g.some(1, g.allMasters())), outages...)
	g.Length = oneOf(g, at+length/2, at+length+3*g.ttl, at+length+3*g.ttl)
}

// besideAMinority has one client without rivals, and masters that it must do without. It may be closed while it has locks.
func (g *planGenerator) besideAMinority() {
	g.addClients(1, true)
	for i := range 4 {
		start := time.Duration(i) * g.ttl / 8
		g.addCaller(callerPlan{Call: g.anyCall(), Locks: []string{strconv.Itoa(i)}, Start: start, Hold: oneOf(g, 0, g.ttl/2), Extends: true}, g.percent(70))
	}
	g.maybeLoseMinority(100)
	g.Length = oneOf(g, g.ttl/2, 2*g.ttl)
}

// longHolder has waiters behind a holder that stays.
func (g *planGenerator) longHolder() {
	clients := g.addClients(2+g.intn(2), true)
	hold := 2*g.ttl + 12*second
	if len(g.setups) > 1 && g.percent(50) {
		g.kinds = []kind{reader}
	}
	g.addCaller(callerPlan{Call: "acquire", AutoExtend: -1, Hold: hold}, true)
	for _, client := range clients[1:] {
		g.addCaller(callerPlan{Client: client, Call: g.waitingCall(), Start: g.between(second, 5*second), Hold: oneOf(g, 100*ms, hold), AutoExtend: -1}, true)
	}
	g.maybeLoseMinority(30)
	g.Length = hold + oneOf(g, -second, 3*second)
}

// faultyMaster has rivals on four or six masters, which tolerate that one of them loses its data.
func (g *planGenerator) faultyMaster() {
	n := oneOf(g, 4, 4, 6)
	g.Masters, g.setups = make([]clockPlan, n), []change.Setup{majoritySetup(0, n)}
	for _, client := range g.addClients(2, true) {
		g.addCaller(callerPlan{Client: client, Call: g.waitingCall(), Start: g.between(0, g.ttl/20), Again: 1, Hold: g.ttl / 4}, true)
	}
	g.addFault(g.between(0, g.ttl/2), g.ttl/20, g.allMasters(), "flush", "restart-empty", "clock-ahead")
	g.Length = 2 * g.ttl
}

// revocations has an operator, and holders that would otherwise stay.
func (g *planGenerator) revocations() {
	clients := g.addClients(3, true)
	for _, client := range []int{1, 2, 1} {
		c := callerPlan{Client: client, Call: g.waitingCall(), Again: 6, AutoExtend: -1, Hold: oneOf(g, g.ttl/4, 3*g.ttl), Linger: oneOf(g, 0, g.ttl/2)}
		g.addCaller(c, g.percent(70))
	}
	g.Callers = append(g.Callers, callerPlan{
		Client: clients[0], Call: "revoke", Locks: []string{"a"}, Slots: int(g.kinds[len(g.kinds)-1]), Start: g.ttl / 8,
		Again: 6, Rest: g.ttl / 8, Hold: oneOf(g, 0, 0, g.ttl/2), MaxWait: oneOf[time.Duration](g, -1, 0, 0),
	})
	g.addRandomFaults(g.intn(4), 4*g.ttl)
	g.Length = 6 * g.ttl
}

// crowd has one client with many locks, and a fault that each of them must survive.
func (g *planGenerator) crowd() {
	g.ttl, g.extras, g.setups = 10*second, 0, []change.Setup{majoritySetup(0, min(len(g.Masters), 3))}
	many := oneOf(g, 30, 30, 30, 100, 100, 800, 800, 2000)
	if many > 100 {
		g.setups[0] = majoritySetup(0, 1)
	}
	g.Masters = make([]clockPlan, len(g.setups[0].Masters))
	g.addClients(1, true)
	g.Clients[0].Cold, g.Clients[0].Idle = false, oneOf(g, 0, 12, 12)
	c := callerPlan{Call: oneOf(g, "all", "all", "acquire"), Locks: []string{"many"}, Many: many, Hold: 18 * second, AutoExtend: -1}
	if c.Call == "all" && g.percent(50) {
		c.AutoExtend, c.Extends = 0, true
	}
	g.addCaller(c, true)
	f := oneOf(g, fault{Kind: "drop"}, fault{Kind: "slow", Amount: 600 * ms}, fault{Kind: oneOf(g, "swallow", "swallow", "stall"), For: g.ttl / 5})
	f.At, f.Clients, f.Masters = g.between(4500*ms, 6500*ms), []int{0}, g.allMasters()
	g.Faults, g.Length = []fault{f}, 20*second
}
