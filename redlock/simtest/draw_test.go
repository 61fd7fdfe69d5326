package simtest

import (
	"cmp"
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/quorumlock/quorumlock/internal/change"
)

// This file turns a seed into a plan: the masters, clients, callers and faults of one simulated
// run. Wherever a list of choices repeats a value, the purpose is to make that value more likely.

const (
	ms     = time.Millisecond
	second = time.Second
)

// clockDrift is how fast or slow a drifting clock runs. Two clocks that drift apart differ by 0.8 %,
// which is within redlock.DefaultDriftFactor.
const clockDrift = 0.004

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
		{generate: (*planGenerator).singleClient, wrongClock: 20},
		{generate: (*planGenerator).minorityDown, wrongClock: 70},
	}, 4),
	slices.Repeat([]shape{
		{generate: (*planGenerator).standbys, change: 10, wrongClock: 20},
		{generate: (*planGenerator).races, change: 50, wrongClock: 30},
		{generate: (*planGenerator).busy, change: 10, wrongClock: 50},
		{generate: (*planGenerator).longHolder, change: 60, wrongClock: 30},
	}, 2),
	[]shape{
		{generate: (*planGenerator).revocations, change: 10, wrongClock: 20},
		{generate: (*planGenerator).manyLocks},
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
		{generate: (*planGenerator).briefRivals},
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

	family := shapes[seed%uint64(len(shapes))]
	g.drawMasters(family)
	family.generate(g)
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
func (g *planGenerator) drawMasters(family shape) {
	n := oneOf(g, 1, 2, 3, 3, 3, 3, 4, 5, 5, 6, 7)
	g.setups = []change.Setup{majoritySetup(0, n)}
	if g.percent(family.change) {
		c := oneOf(g, masterChanges...)
		before := majoritySetup(0, c.oldEnd)
		after := majoritySetup(c.newStart, c.newEnd)
		steps := append([]change.Setup{before}, change.Plan(before, after)...)
		first := g.intn(len(steps) - 1)
		n, g.setups = c.newEnd, steps[first:first+2]
	} else if g.percent(10) {
		g.setups[0].Quorum = min(n/2+2, n) // one more than a majority
	}

	g.Masters = make([]clockPlan, n)
	if g.percent(family.wrongClock) {
		g.Masters[g.intn(n)].Ahead = oneOf(g, 500*ms, 3*second, 3*second, -3*second, time.Hour, -time.Hour, -time.Hour)
	}
	for i := range g.Masters {
		if g.extra() {
			g.Masters[i].Drift = oneOf(g, -clockDrift, clockDrift)
		}
	}
}

// useExactMasters replaces the masters with n whose clocks are exact, and whose quorum is a majority.
func (g *planGenerator) useExactMasters(n int) {
	g.Masters = make([]clockPlan, n)
	g.setups = []change.Setup{majoritySetup(0, n)}
}

// drawCommonSettings chooses the settings that all clients must agree on.
func (g *planGenerator) drawCommonSettings() {
	var keyLife time.Duration // the longest time for which any key is set
	exclusive := true
	for _, c := range g.Callers {
		keyLife = max(keyLife, c.TTL, c.MinHold)
		exclusive = exclusive && !c.Shared && c.Slots < 2
	}
	for _, c := range g.Clients {
		keyLife = max(keyLife, c.TTL)
		exclusive = exclusive && !c.Shared
	}
	losesData := slices.ContainsFunc(g.Faults, func(f fault) bool { return f.effect().losesData })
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
func (g *planGenerator) addNearClients(n int) (numbers []int) { return g.addClients(n, nearOnly) }

// These constants tell addClients how far the clients may be from the masters.
const (
	nearOnly    = true
	anyDistance = false // a round trip may take most of the master timeout
)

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

		g.drawRoundTrips(&c, setup, near)
		g.drawExtras(&c)
		numbers = append(numbers, len(g.Clients))
		g.Clients = append(g.Clients, c)
	}
	return numbers
}

// drawRoundTrips chooses a client's distance from each master, and whether it starts without connections.
func (g *planGenerator) drawRoundTrips(c *clientPlan, setup change.Setup, near bool) {
	timeout := c.timeout(c.TTL)
	trip := oneOf(g, 200*time.Microsecond, ms, ms, 2*ms, timeout/10)
	if !near && g.percent(25) {
		trip = oneOf(g, timeout/4, timeout*45/100, timeout*8/10)
	}
	for _, name := range setup.Masters {
		master, _ := strconv.Atoi(name) // majoritySetup names the masters by number
		c.Trips[master] = g.between(trip/3, trip)
	}
	c.Cold = trip <= timeout/10 && g.percent(30)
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
		c.GoRedis = goRedisLikeConnect
	}
	if g.extra() {
		c.Clock = clockPlan{
			Ahead: oneOf(g, 0, 5*second, -time.Hour, 24*time.Hour),
			Drift: oneOf(g, 0, -clockDrift, clockDrift),
		}
	}
	c.OtherLibraries = g.rare()
}

// addSteadyCaller adds a caller whose random options end neither its call nor its lock early.
func (g *planGenerator) addSteadyCaller(c callerPlan) {
	const steady = true
	g.addCaller(c, steady)
}

// addUnsteadyCaller adds a caller whose random options may cut its call or its lock short.
func (g *planGenerator) addUnsteadyCaller(c callerPlan) {
	const steady = false
	g.addCaller(c, steady)
}

// addCaller gives a caller a random kind and options, and adds it to the plan. Unless the caller is
// steady, those options may end its call or its lock early.
func (g *planGenerator) addCaller(c callerPlan, steady bool) {
	client := &g.Clients[c.Client]
	switch k := oneOf(g, g.kinds...); {
	case c.Call == callNamesLock || k == writer: // a plain exclusive lock
	case k == reader:
		c.Shared = c.Call != callLead
		c.OneEntry = c.Shared && g.percent(50)
	default:
		c.Slots = int(k)
	}

	if c.Locks == nil {
		c.Locks = []string{"a"}
	}
	if c.Call == callAcquireAll && c.Many == 0 {
		c.Locks = oneOf(g, []string{"a", "b"}, []string{"a", "b", "c"}, []string{"0", "a"})
	}

	c.Traced = g.extra()
	c.Background = g.extra()
	c.Reenters = g.extra()
	// About half of the leaders return an error after losing their lock.
	c.Fails = c.Call == callLead && len(g.Callers)%2 == 0
	if !steady {
		g.drawLimits(&c, client)
	}
	if c.AutoExtend > 0 {
		c.AutoExtend = max(c.AutoExtend, c.TTL, client.TTL)
	}
	g.Callers = append(g.Callers, c)
}

// fillOtherSlots adds copies of the latest caller, so that no slot of its lock stays free.
func (g *planGenerator) fillOtherSlots() {
	holder := g.Callers[len(g.Callers)-1]
	for range holder.slots() - 1 {
		g.Callers = append(g.Callers, holder)
	}
}

// drawLimits chooses the options that limit a caller's wait and the life of its lock.
func (g *planGenerator) drawLimits(c *callerPlan, client *clientPlan) {
	ttl := client.TTL
	timeout := client.timeout(client.TTL)
	if g.extra() {
		c.TTL = 3 * ttl
	}
	if g.percent(25) && c.Call != callLead {
		c.Deadline = g.between(time.Microsecond, oneOf(g, 3*client.longestTrip(), 5*timeout))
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
	c.End = oneOf(g, releasesNormally, releasesNormally, releasesNormally, releasesNormally,
		abandons, cancelsHold, releasesSoon)
}

// waitingCall returns a random call that waits for its lock.
func (g *planGenerator) waitingCall() callKind {
	return oneOf(g, callAcquire, callAcquire, callDo, callDo, callAcquireAll, callNamesLock, callLead)
}

// anyCall returns a random call that acquires a lock.
func (g *planGenerator) anyCall() callKind {
	return oneOf(g, g.waitingCall(), g.waitingCall(), callTryAcquire)
}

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

// subset returns a random subset of n numbers, in their original order.
func (g *planGenerator) subset(n int, numbers []int) []int {
	numbers = slices.Clone(numbers)
	for len(numbers) > n {
		i := g.intn(len(numbers))
		numbers = slices.Delete(numbers, i, i+1)
	}
	return numbers
}

// addFault adds a fault of one of the given kinds, which hits the given masters and either one
// client or all.
func (g *planGenerator) addFault(at, length time.Duration, masters []int, kinds ...faultKind) {
	f := fault{
		Kind:    oneOf(g, kinds...),
		At:      at,
		For:     length,
		Masters: masters,
		Clients: g.subset(oneOf(g, 1, len(g.Clients)), g.allClients()),
	}

	timeout := g.Clients[f.Clients[0]].timeout(g.ttl)
	switch f.Kind {
	case faultSlowReplies, faultLateRequests:
		// The delay is below the master timeout, just above it, or up to a TTL above it.
		f.Amount = oneOf(g, timeout*6/10, timeout*6/10, timeout*12/10, g.between(timeout, timeout+g.ttl))
	case faultClockAhead, faultClockBack:
		f.Amount = oneOf(g, 100*ms, 3*second)
	case faultClientClock:
		f.Amount = oneOf(g, second, -time.Hour)
	}

	// Clear the fields that do not apply to this kind.
	switch k := f.effect(); {
	case k.client != nil:
		f.Masters, f.Clients = nil, f.Clients[:1]
	case k.master != nil:
		f.Clients = nil
	}
	if f.effect().instant {
		f.For = 0
	}
	if f.effect().losesData {
		f.Masters = g.subset(1, f.Masters)
	}
	g.Faults = append(g.Faults, f)
}

// Lists of fault kinds, for addFault.
var (
	outages = []faultKind{
		faultPartition, faultRefuse, faultNoReplies, faultSlowReplies, faultLateRequests,
		faultDrop, faultBlackHole, faultStall, faultStall, faultRestart,
	}
	everyFault = slices.Concat(outages, slices.Sorted(maps.Keys(faultEffects)))
)

// addRandomFaults adds n short faults that start before the given time.
func (g *planGenerator) addRandomFaults(n int, before time.Duration) {
	for range n {
		masters := g.subset(1+g.intn(len(g.Masters)), g.allMasters())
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
		masters := g.subset(oneOf(g, 1, spare), rightClocks)
		g.addFault(0, forever, masters,
			faultPartition, faultRefuse, faultSlowReplies, faultSlowReplies, faultSlowReplies, faultStall, faultRestart)
	}
}
