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
//
// Adding or reordering a random draw changes the plan that each seed generates.
type planGenerator struct {
	*rng
	plan
	setups []change.Setup // assigned to the clients in turn
	kinds  []kind         // the kinds that callers choose from
	ttl    time.Duration  // the TTL of most clients
	extras int            // the chance of each extra option, in percent
}

// A kind is a way to hold a lock: as a reader, or in one of that many slots. A writer has a single
// slot.
type kind int

const (
	reader kind = iota
	writer
	twoSlots
	threeSlots
)

// withSlots returns the kind of a lock with n slots.
func withSlots(n int) kind { return kind(n) }

func (k kind) String() string {
	switch k {
	case reader:
		return "reader"
	case writer:
		return "writer"
	}
	return strconv.Itoa(int(k)) + " slots"
}

// A shape is a family of plans.
type shape struct {
	generate   func(*planGenerator)
	change     int // the chance, in percent, that the list of masters is being changed
	wrongClock int // the chance, in percent, that one master's clock is wrong
}

// shapes is the list that the seeds cycle through. Cheap shapes appear more often.
var shapes = slices.Concat(
	progressShapes,
	slices.Repeat([]shape{
		{generate: (*planGenerator).mixed, change: 20, wrongClock: 30},
		{generate: (*planGenerator).alone, wrongClock: 20},
		{generate: (*planGenerator).besideAMinority, wrongClock: 70},
	}, 4),
	slices.Repeat([]shape{
		{generate: (*planGenerator).standbys, change: 10, wrongClock: 20},
		{generate: (*planGenerator).races, change: 50, wrongClock: 30},
		{generate: (*planGenerator).busy, change: 10, wrongClock: 50},
		{generate: (*planGenerator).longHolder, change: 60, wrongClock: 30},
	}, 2),
	[]shape{
		{generate: (*planGenerator).revocations, change: 10, wrongClock: 20},
		{generate: (*planGenerator).crowd},
		{generate: (*planGenerator).faultyMaster},
	},
	slices.Repeat([]shape{
		{generate: (*planGenerator).aimedFaults, wrongClock: 10},
		{generate: (*planGenerator).repeatedOutage, wrongClock: 10},
	}, 8),
	slices.Repeat([]shape{{generate: (*planGenerator).aimedFaults, wrongClock: 10}}, 2),
	[]shape{
		{generate: (*planGenerator).smallPool},
		{generate: (*planGenerator).nestedSets, change: 10, wrongClock: 20},
		{generate: (*planGenerator).overtakenRequests, wrongClock: 10},
	},
	slices.Repeat([]shape{
		{generate: (*planGenerator).outagesDuringOneHold, wrongClock: 10},
		{generate: (*planGenerator).holderDies, change: 10, wrongClock: 20},
	}, 3),
	slices.Repeat([]shape{
		{generate: (*planGenerator).scramble},
		{generate: (*planGenerator).changingQuorums},
		{generate: (*planGenerator).lateRevocations, wrongClock: 10},
	}, 2),
	[]shape{
		{generate: (*planGenerator).longOutage, wrongClock: 10},
		{generate: (*planGenerator).smallPool},
		{generate: (*planGenerator).shortLeaseBehindVanished, wrongClock: 20},
		{generate: (*planGenerator).unbrokenStream, wrongClock: 20},
		{generate: (*planGenerator).holdersStopExtending, wrongClock: 20},
	},
	slices.Repeat([]shape{{generate: (*planGenerator).deadlinesDuringOutage, wrongClock: 10}}, 4),
)

// kindMixes lists the combinations of kinds that the callers of a plan may have.
var kindMixes = [][]kind{
	{writer}, {writer}, {writer}, {writer},
	{twoSlots}, {threeSlots},
	{reader}, {reader, writer}, {reader, reader, writer},
	{reader, writer, twoSlots, threeSlots},
}

// generate returns the plan of a seed.
func generate(seed uint64) plan {
	g := &planGenerator{rng: newRNG(^seed), plan: plan{Seed: seed}}
	g.ttl = oneOf(g, 300*ms, second, 2*second, 2*second, 4*second, 10*second, 10*second, 30*second)
	g.extras = oneOf(g, 0, 10, 30)
	g.kinds = oneOf(g, kindMixes...)

	shape := shapes[seed%uint64(len(shapes))]
	g.drawMasters(shape)
	shape.generate(g)
	g.drawCommonSettings()
	return g.plan
}

// between returns a random duration, rounded so that plans are easy to read.
func (g *planGenerator) between(least, most time.Duration) time.Duration {
	drawn := least + g.upTo(most-least)
	if drawn < 100*ms {
		return drawn.Round(time.Microsecond)
	}
	return drawn.Round(ms)
}

// extra decides at random whether to use an extra option.
func (g *planGenerator) extra() bool { return g.percent(g.extras) }

// rare is like extra, for options that should be less common.
func (g *planGenerator) rare() bool { return g.extra() && g.percent(g.extras) }

// majoritySetup returns the masters in [from, to), with a majority as the quorum.
func majoritySetup(from, to int) (s change.Setup) {
	for master := from; master < to; master++ {
		s.Masters = append(s.Masters, strconv.Itoa(master))
	}
	s.Quorum = len(s.Masters)/2 + 1
	return s
}

// A masterChange replaces the masters [0, oldEnd) with the masters [newStart, newEnd).
type masterChange struct{ oldEnd, newStart, newEnd int }

var masterChanges = []masterChange{
	{oldEnd: 1, newEnd: 3},
	{oldEnd: 3, newEnd: 5},
	{oldEnd: 3, newEnd: 5},
	{oldEnd: 5, newEnd: 6},
	{oldEnd: 3, newStart: 1, newEnd: 4},
	{oldEnd: 5, newStart: 1, newEnd: 6},
}

// drawMasters chooses the masters' clocks, and either one list of masters or two consecutive steps
// of a change.
func (g *planGenerator) drawMasters(shape shape) {
	n := oneOf(g, 1, 2, 3, 3, 3, 3, 4, 5, 5, 6, 7)
	g.setups = []change.Setup{majoritySetup(0, n)}
	if g.percent(shape.change) {
		c := oneOf(g, masterChanges...)
		before := majoritySetup(0, c.oldEnd)
		after := majoritySetup(c.newStart, c.newEnd)
		steps := append([]change.Setup{before}, change.Plan(before, after)...)
		first := g.intn(len(steps) - 1)
		n, g.setups = c.newEnd, steps[first:first+2]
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

// drawCommonSettings chooses the settings that all clients must agree on.
func (g *planGenerator) drawCommonSettings() {
	var keyLife time.Duration
	exclusive := true
	for _, c := range g.Callers {
		keyLife = max(keyLife, c.TTL, c.MinHold)
		exclusive = exclusive && !c.Shared && c.Slots < 2
	}
	for _, c := range g.Clients {
		keyLife = max(keyLife, c.TTL)
		exclusive = exclusive && !c.Shared
	}
	losesData := slices.ContainsFunc(g.Faults, func(f fault) bool { return f.kind().losesData })
	allowsStrict := exclusive && !losesData && len(g.setups) == 1

	switch {
	case g.extra() || (losesData && g.percent(50)):
		g.Rejoin = keyLife
	case g.extra() && allowsStrict:
		g.Strict = true
	}

	for i := range g.Clients {
		if g.extra() {
			g.Clients[i].Retention = max(2*keyLife, 10*second)
		}
	}
}

// addNearClients adds n clients whose round trips are short compared with the master timeout.
func (g *planGenerator) addNearClients(n int) (numbers []int) { return g.addClients(n, true) }

// anyDistance tells addClients that a round trip may take most of the master timeout.
const anyDistance = false

// addClients adds n clients with random options, and returns their numbers.
func (g *planGenerator) addClients(n int, near bool) (numbers []int) {
	for range n {
		setup := g.setups[len(g.Clients)%len(g.setups)]
		c := clientPlan{TTL: g.ttl, Trips: map[int]time.Duration{}, Starts: g.extra(), Shared: g.rare()}
		if g.extra() {
			c.TTL = oneOf(g, second, 3*second, 10*second)
		}
		if g.extra() {
			c.Timeout = c.TTL / oneOf[time.Duration](g, 10, 20, 40)
			c.Deprecated = g.percent(30)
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
		numbers = append(numbers, len(g.Clients))
		g.Clients = append(g.Clients, c)
	}
	return numbers
}

// drawExtras chooses a client's less common options.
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
		c.Clock = clockPlan{Ahead: oneOf(g, 0, 5*second, -time.Hour, 24*time.Hour), Drift: oneOf(g, 0, -0.004, 0.004)}
	}
	c.OtherLibraries = g.rare()
}

// addSteadyCaller adds a caller whose random options end neither its call nor its lock early.
func (g *planGenerator) addSteadyCaller(c callerPlan) { g.addCaller(c, true) }

// addUnsteadyCaller adds a caller whose random options may cut its call or its lock short.
func (g *planGenerator) addUnsteadyCaller(c callerPlan) { g.addCaller(c, false) }

// addCaller gives a caller a random kind and options, and adds it to the plan. Unless the caller is
// steady, those options may end its call or its lock early.
func (g *planGenerator) addCaller(c callerPlan, steady bool) {
	client := &g.Clients[c.Client]
	switch k := oneOf(g, g.kinds...); {
	case c.Call == "names" || k == writer: // a plain exclusive lock
	case k == reader:
		c.Shared = c.Call != "lead"
		c.OneEntry = c.Shared && g.percent(50)
	default:
		c.Slots = int(k)
	}

	if c.Locks == nil {
		c.Locks = []string{"a"}
	}
	if c.Call == "all" && c.Many == 0 {
		c.Locks = oneOf(g, []string{"a", "b"}, []string{"a", "b", "c"}, []string{"0", "a"})
	}

	c.Traced = g.extra()
	c.Background = g.extra()
	c.Reenters = g.extra()
	c.Fails = c.Call == "lead" && len(g.Callers)%2 == 0
	if !steady {
		g.drawLimits(&c, client)
	}
	if c.AutoExtend > 0 {
		c.AutoExtend = max(c.AutoExtend, c.TTL, client.TTL)
	}
	g.Callers = append(g.Callers, c)
}

// drawLimits chooses the options that limit a caller's wait and the life of its lock.
func (g *planGenerator) drawLimits(c *callerPlan, client *clientPlan) {
	ttl := client.TTL
	timeout := client.timeout(client.TTL)
	if g.extra() {
		c.TTL = 3 * ttl
	}
	if g.percent(25) && c.Call != "lead" {
		c.Deadline = g.between(time.Microsecond, oneOf(g, 3*client.trip(), 5*timeout))
	}
	if g.extra() {
		c.MaxWait = oneOf(g, noWait, timeout, ttl)
	}

	if !c.Shared && (g.extra() || g.percent(10)) {
		c.MinHold = oneOf(g, ttl/4, ttl, 2*ttl)
	}
	if g.percent(30) {
		c.AutoExtend = cmp.Or(c.AutoExtend, oneOf(g, noLimit, 2*ttl))
	}
	c.Extends = c.Extends || g.percent(30)
	c.Linger = oneOf(g, 0, 0, ttl/2)
	c.End = oneOf(g, "", "", "", "", abandons, cancelsHold, releasesSoon)
}

// waitingCall returns a random call that waits for its lock.
func (g *planGenerator) waitingCall() string {
	return oneOf(g, "acquire", "acquire", "do", "do", "all", "names", "lead")
}

// anyCall returns a random call that acquires a lock.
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

// some returns a random subset of n numbers, in their original order.
func (g *planGenerator) some(n int, numbers []int) []int {
	numbers = slices.Clone(numbers)
	for len(numbers) > n {
		i := g.intn(len(numbers))
		numbers = slices.Delete(numbers, i, i+1)
	}
	return numbers
}

// addFault adds a fault of one of the given kinds, which hits the given masters and either one
// client or all.
func (g *planGenerator) addFault(at, length time.Duration, masters []int, kinds ...string) {
	f := fault{
		Kind:    oneOf(g, kinds...),
		At:      at,
		For:     length,
		Masters: masters,
		Clients: g.some(oneOf(g, 1, len(g.Clients)), g.allClients()),
	}

	timeout := g.Clients[f.Clients[0]].timeout(g.ttl)
	switch f.Kind {
	case "slow", "late":
		f.Amount = oneOf(g, timeout*6/10, timeout*6/10, timeout*12/10, g.between(timeout, timeout+g.ttl))
	case "clock-ahead", "clock-back":
		f.Amount = oneOf(g, 100*ms, 3*second)
	case "client-clock":
		f.Amount = oneOf(g, second, -time.Hour)
	}

	// Clear the fields that do not apply to this kind.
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

// Lists of fault kinds, for addFault.
var (
	outages    = []string{"cut", "refuse", "no-replies", "slow", "late", "drop", "swallow", "stall", "stall", "restart"}
	everyFault = slices.Concat(outages, slices.Sorted(maps.Keys(faultKinds)))
)

// addRandomFaults adds n short faults that start before the given time.
func (g *planGenerator) addRandomFaults(n int, before time.Duration) {
	for range n {
		masters := g.some(1+g.intn(len(g.Masters)), g.allMasters())
		g.addFault(g.between(0, before), g.between(ms, oneOf(g, g.ttl/10, g.ttl)), masters, everyFault...)
	}
}

// maybeLoseMinority, with the given chance, disables masters for the whole plan, but no more than
// every client can spare.
func (g *planGenerator) maybeLoseMinority(chance int) {
	spare := len(g.Masters)
	for _, s := range g.setups {
		spare = min(spare, s.Spare())
	}
	if spare > 0 && g.percent(chance) {
		rightClocks := slices.DeleteFunc(g.allMasters(), func(master int) bool { return g.Masters[master].Ahead != 0 })
		masters := g.some(oneOf(g, 1, spare), rightClocks)
		g.addFault(0, 0, masters, "cut", "refuse", "slow", "slow", "slow", "stall", "restart")
	}
}

// mixed generates a little of everything.
func (g *planGenerator) mixed() {
	clients := g.addClients(2+g.intn(3), anyDistance)
	for range 3 + g.intn(4) {
		hold := g.between(0, oneOf(g, g.ttl/50, g.ttl/4, 2*g.ttl))
		c := callerPlan{
			Client: oneOf(g, clients...),
			Call:   g.anyCall(),
			Locks:  []string{oneOf(g, "a", "a", "b")},
			Start:  g.between(0, g.ttl),
			Again:  g.intn(5),
			Rest:   g.between(0, oneOf(g, 0, g.ttl)),
			Hold:   hold,
		}
		g.addUnsteadyCaller(c)
	}

	for _, call := range []string{"revoke", "check", "bad-input", "other-library"} {
		if g.percent(20) {
			g.Callers = append(g.Callers, callerPlan{
				Client: oneOf(g, clients...),
				Call:   call,
				Locks:  []string{"a"},
				Start:  g.between(0, 2*g.ttl),
				Hold:   g.ttl / 10,
				Traced: g.percent(50),
			})
		}
	}

	g.addRandomFaults(g.intn(7), 2*g.ttl)
	g.Length = oneOf(g, g.between(0, 2*g.ttl), 4*g.ttl+10*second, 4*g.ttl+10*second)
}

// busy generates callers that ask again as soon as they have released the lock.
func (g *planGenerator) busy() {
	const turns = 16
	clients := g.addNearClients(2 + g.intn(2))
	hold := oneOf(g, 12*ms, 40*ms, 500*ms, 500*ms)
	again := max(turns, int(turns*30*ms/hold))

	for i, client := range append(clients, g.some(g.intn(2), clients)...) {
		c := callerPlan{Client: client, Call: g.waitingCall(), Start: g.between(0, hold), Again: again, Hold: hold}
		if i > 0 && g.percent(60) {
			c.Start = g.between(2*hold, 4*hold)
			c.Again = 2
			c.Rest = 2 * hold
		}
		if g.percent(15) {
			c.MaxWait = hold / 2
		}
		g.addSteadyCaller(c)
	}

	if g.percent(25) { // this caller does not wait, and may arrive during a gap
		g.addSteadyCaller(callerPlan{Call: "try", Start: g.between(hold, 4*hold), Again: again, Hold: hold})
	}

	switch g.intn(4) {
	case 0:
		g.Callers = slices.Insert(g.Callers, 0, callerPlan{
			Call:  "other-library",
			Locks: []string{"a"},
			Hold:  hold,
			Again: g.intn(3),
		})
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

// splitTime sets the clock of one of three masters back, and stops another master before the first
// client has seen it. That client's estimate of the masters' time is then behind the other
// clients'.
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

// standbys generates a holder and many waiters. Some of them vanish together, with the holder or
// before its release.
func (g *planGenerator) standbys() {
	g.ttl = oneOf(g, second, g.ttl, 10*second)
	clients := g.addNearClients(3 + g.intn(5))
	call := oneOf(g, "lead", "lead", "acquire", "do")
	at := g.between(9*second, 12*second)
	firstSurvivor := oneOf(g, 1, 1, 1+g.intn(len(clients)-1), len(clients)-1, len(clients)-1)
	doomed := slices.Clone(clients[1:firstSurvivor])

	holder := callerPlan{Call: call, AutoExtend: noLimit, Hold: at + g.between(0, second)}
	switch g.intn(4) {
	case 0, 1: // the holder vanishes too
		holder.Hold = never
		doomed = append(doomed, 0)
	case 2: // the holder exits after its release
		g.Faults = append(g.Faults, fault{Kind: "close", At: holder.Hold + 4*g.Clients[0].trip(), Clients: []int{0}})
	}
	if g.percent(40) {
		holder.TTL = max(10*second, g.Clients[0].TTL)
	}
	if g.percent(30) { // the last waiter has a shorter TTL than the others
		last := &g.Clients[len(clients)-1]
		last.TTL, last.Timeout = second, min(last.timeout(last.TTL), 500*ms)
	}

	g.addSteadyCaller(holder)
	for range g.Callers[0].slots() - 1 { // fill the other slots
		g.Callers = append(g.Callers, g.Callers[0])
	}
	for i, client := range clients[1:] {
		g.addSteadyCaller(callerPlan{
			Client: client,
			Call:   call,
			Start:  second + time.Duration(i)*g.between(10*ms, 15*ms),
			Hold:   100 * ms,
		})
	}

	if g.percent(50) { // the waiters get slow replies while they take their tickets
		g.Faults = append(g.Faults, fault{
			Kind:    "slow",
			At:      second,
			For:     200 * ms,
			Amount:  g.Clients[1].timeout(g.ttl) * oneOf[time.Duration](g, 6, 9) / 10,
			Clients: clients[1 : len(clients)-1],
			Masters: g.allMasters(),
		})
	} else {
		g.maybeLoseMinority(30)
	}

	g.Faults = append(g.Faults, fault{
		Kind:    oneOf(g, "vanish", "vanish", "vanish", "crash", "close"),
		At:      at,
		Clients: doomed,
	})
	g.Length = at + max(holder.TTL, g.Clients[0].TTL) + g.ttl + 4*second
}

// holderDies generates a holder that dies, and one waiter that no message wakes.
func (g *planGenerator) holderDies() {
	g.addNearClients(2)
	call := oneOf(g, "lead", "acquire", "do")
	at := g.between(second, 3*second)

	for client := range 2 {
		g.addSteadyCaller(callerPlan{
			Client:     client,
			Call:       call,
			Start:      time.Duration(client) * 100 * ms,
			AutoExtend: noLimit,
			Hold:       never,
		})
	}

	g.Faults = []fault{{Kind: oneOf(g, "vanish", "crash"), At: at + second, Clients: []int{0}}}
	g.Length = at + g.Clients[0].TTL + 4*second
}

// races generates clients that split the masters, because all their requests reach one master at
// about the same moment.
func (g *planGenerator) races() {
	const races = 10
	clients := g.addClients(oneOf(g, 2, 2, 2, 3, 5), anyDistance)
	if g.percent(50) {
		g.kinds = []kind{reader, writer}
	}

	for race := range races {
		master := g.intn(len(g.Masters))
		for _, client := range clients {
			trip := g.Clients[client].Trips[master]
			start := time.Duration(race+1)*second - trip/2 + g.upTo(trip/10+1)
			g.addSteadyCaller(callerPlan{
				Client: client,
				Call:   "try",
				Locks:  []string{strconv.Itoa(race)},
				Start:  start,
				Hold:   g.ttl / 4,
			})
		}
	}

	g.maybeLoseMinority(40)
	g.Length = (races+1)*second + g.ttl
}

// alone generates one client without rivals, and a fault that hits a call.
func (g *planGenerator) alone() {
	g.addClients(1, anyDistance)
	at := g.between(second, 3*second)
	length := oneOf(g, g.between(g.ttl/20, g.ttl/4), g.between(g.ttl*7/10, g.ttl*9/10), g.between(ms, 3*g.ttl))

	g.addSteadyCaller(callerPlan{Call: "try", Start: at + ms})
	for i := range 4 {
		c := callerPlan{
			Call:  g.anyCall(),
			Locks: []string{strconv.Itoa(i)},
			Start: oneOf(g, g.between(0, at), at, at+ms),
			Hold:  oneOf(g, 0, second, 3*g.ttl),
		}
		c.Extends = g.percent(40)
		g.addCaller(c, g.percent(30))
	}
	g.Callers = append(g.Callers, callerPlan{
		Call:   oneOf(g, "check", "revoke"),
		Locks:  []string{"0"},
		Start:  at + 10*ms,
		Traced: g.percent(50),
	})

	g.addFault(at, length, oneOf(g, g.allMasters(), g.allMasters(), g.some(1, g.allMasters())), outages...)
	g.Length = oneOf(g, at+length/2, at+length+3*g.ttl, at+length+3*g.ttl)
}

// besideAMinority generates one client without rivals that has lost a minority of its masters. The
// client may be closed while it holds locks.
func (g *planGenerator) besideAMinority() {
	g.addNearClients(1)
	for i := range 4 {
		start := time.Duration(i) * g.ttl / 8
		g.addCaller(callerPlan{
			Call:    g.anyCall(),
			Locks:   []string{strconv.Itoa(i)},
			Start:   start,
			Hold:    oneOf(g, 0, g.ttl/2),
			Extends: true,
		}, g.percent(70))
	}

	g.maybeLoseMinority(100)
	g.Length = oneOf(g, g.ttl/2, 2*g.ttl)
}

// longHolder generates waiters behind a holder that keeps the lock for several TTLs.
func (g *planGenerator) longHolder() {
	clients := g.addNearClients(2 + g.intn(2))
	hold := 2*g.ttl + 12*second
	if len(g.setups) > 1 && g.percent(50) {
		g.kinds = []kind{reader}
	}

	g.addSteadyCaller(callerPlan{Call: "acquire", AutoExtend: noLimit, Hold: hold})
	for _, client := range clients[1:] {
		g.addSteadyCaller(callerPlan{
			Client:     client,
			Call:       g.waitingCall(),
			Start:      g.between(second, 5*second),
			Hold:       oneOf(g, 100*ms, hold),
			AutoExtend: noLimit,
		})
	}

	g.maybeLoseMinority(30)
	g.Length = hold + oneOf(g, -second, 3*second)
}

// faultyMaster generates rivals on four or six masters, where one master may safely lose its data.
func (g *planGenerator) faultyMaster() {
	n := oneOf(g, 4, 4, 6)
	g.Masters = make([]clockPlan, n)
	g.setups = []change.Setup{majoritySetup(0, n)}
	for _, client := range g.addNearClients(2) {
		g.addSteadyCaller(callerPlan{
			Client: client,
			Call:   g.waitingCall(),
			Start:  g.between(0, g.ttl/20),
			Again:  1,
			Hold:   g.ttl / 4,
		})
	}

	g.addFault(g.between(0, g.ttl/2), g.ttl/20, g.allMasters(), "flush", "restart-empty", "clock-ahead")
	g.Length = 2 * g.ttl
}

// revocations generates an operator who revokes holders that keep extending their locks.
func (g *planGenerator) revocations() {
	clients := g.addNearClients(3)
	for _, client := range []int{1, 2, 1} {
		c := callerPlan{
			Client:     client,
			Call:       g.waitingCall(),
			Again:      6,
			AutoExtend: noLimit,
			Hold:       oneOf(g, g.ttl/4, 3*g.ttl),
			Linger:     oneOf(g, 0, g.ttl/2),
		}
		g.addCaller(c, g.percent(70))
	}

	g.Callers = append(g.Callers, callerPlan{
		Client:  clients[0],
		Call:    "revoke",
		Locks:   []string{"a"},
		Slots:   int(g.kinds[len(g.kinds)-1]),
		Start:   g.ttl / 8,
		Again:   6,
		Rest:    g.ttl / 8,
		Hold:    oneOf(g, 0, 0, g.ttl/2),
		MaxWait: oneOf(g, noWait, 0, 0),
	})

	g.addRandomFaults(g.intn(4), 4*g.ttl)
	g.Length = 6 * g.ttl
}

// crowd generates one client with many locks, and a fault that each of them must survive.
func (g *planGenerator) crowd() {
	g.ttl = 10 * second
	g.extras = 0
	g.setups = []change.Setup{majoritySetup(0, min(len(g.Masters), 3))}
	many := oneOf(g, 30, 30, 30, 100, 100, 800, 800, 2000)
	if many > 100 {
		g.setups[0] = majoritySetup(0, 1)
	}
	g.Masters = make([]clockPlan, len(g.setups[0].Masters))

	g.addNearClients(1)
	g.Clients[0].Cold = false
	g.Clients[0].Idle = oneOf(g, 0, 12, 12)
	c := callerPlan{
		Call:       oneOf(g, "all", "all", "acquire"),
		Locks:      []string{"many"},
		Many:       many,
		Hold:       18 * second,
		AutoExtend: noLimit,
	}
	if c.Call == "all" && g.percent(50) {
		c.AutoExtend, c.Extends = 0, true
	}
	g.addSteadyCaller(c)

	f := oneOf(g,
		fault{Kind: "drop"},
		fault{Kind: "slow", Amount: 600 * ms},
		fault{Kind: oneOf(g, "swallow", "swallow", "stall"), For: g.ttl / 5})
	f.At = g.between(4500*ms, 6500*ms)
	f.Clients = []int{0}
	f.Masters = g.allMasters()
	g.Faults = []fault{f}
	g.Length = 20 * second
}
