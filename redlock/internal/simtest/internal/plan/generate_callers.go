package plan

import (
	"cmp"
	"time"

	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/random"
)

// This file generates the callers of a plan. The shape decides when a caller starts and how long it
// works. The functions here add its kind of lock and its options, in combinations that the client
// must accept.
//
// A repeated value in a call of OneOf is more likely to be chosen. g.extra and g.rare decide at
// random whether the plan uses an unusual option.

// kindMixes lists the combinations of kinds that the callers of a plan may have.
var kindMixes = [][]Kind{
	{Writer}, {Writer}, {Writer}, {Writer},
	{TwoSlots}, {ThreeSlots},
	{Reader}, {Reader, Writer}, {Reader, Reader, Writer},
	{Reader, Writer, TwoSlots, ThreeSlots},
}

// addSteadyCaller adds a caller whose random options end neither its call nor its lock early.
func (g *generator) addSteadyCaller(c CallerSpec) {
	const steady = true
	g.addCaller(c, steady)
}

// addUnsteadyCaller adds a caller whose random options may cut its call or its lock short.
func (g *generator) addUnsteadyCaller(c CallerSpec) {
	const steady = false
	g.addCaller(c, steady)
}

// addCaller gives a caller a random kind and options, and adds it to the plan. Unless the caller is
// steady, those options may end its call or its lock early.
func (g *generator) addCaller(c CallerSpec, steady bool) {
	client := &g.Clients[c.Client]
	switch k := random.OneOf(g, g.kinds...); {
	case c.Call == CallNamesLock || k == Writer: // a plain exclusive lock
	case k == Reader:
		c.Shared = c.Call != CallLead
		c.OneEntry = c.Shared && g.Percent(50)
	default:
		c.Slots = int(k)
	}

	if c.Locks == nil {
		c.Locks = []string{"a"}
	}
	if c.Call == CallAcquireAll && c.Many == 0 {
		c.Locks = random.OneOf(g, []string{"a", "b"}, []string{"a", "b", "c"}, []string{"0", "a"})
	}

	c.Traced = g.extra()
	c.Background = g.extra()
	c.Reenters = g.extra()
	// About half of the leaders return an error after losing their lock.
	c.Fails = (c.Call == CallLead || c.Call == CallDo) && len(g.Callers)%2 == 0
	if !steady {
		g.drawLimits(&c, client)
	}
	if c.AutoExtend > 0 {
		c.AutoExtend = max(c.AutoExtend, c.TTL, client.TTL)
	}
	g.Callers = append(g.Callers, c)
}

// fillOtherSlots adds copies of the latest caller, so that no slot of its lock stays free.
func (g *generator) fillOtherSlots() {
	holder := g.Callers[len(g.Callers)-1]
	for range holder.SlotCount() - 1 {
		g.Callers = append(g.Callers, holder)
	}
}

// drawLimits chooses the options that limit a caller's wait and the life of its lock.
func (g *generator) drawLimits(c *CallerSpec, client *ClientSpec) {
	ttl := client.TTL
	timeout := client.TimeoutFor(client.TTL)
	if g.extra() {
		c.TTL = 3 * ttl
	}
	if g.Percent(25) && c.Call != CallLead {
		c.Deadline = g.between(time.Microsecond, random.OneOf(g, 3*client.LongestTrip(), 5*timeout))
	}
	if g.extra() {
		c.MaxWait = random.OneOf(g, noWait, timeout, ttl)
	}

	if !c.Shared && (g.extra() || g.Percent(10)) {
		c.MinHold = random.OneOf(g, ttl/4, ttl, 2*ttl)
		if c.MaxWait == 0 && len(g.Callers)%2 == 0 {
			c.MaxWait = c.MinHold / 2 // the default
		}
	}
	if g.Percent(30) {
		c.AutoExtend = cmp.Or(c.AutoExtend, random.OneOf(g, noLimit, 2*ttl))
	}
	c.Extends = c.Extends || g.Percent(30)
	c.Linger = random.OneOf(g, 0, 0, ttl/2)
	c.End = random.OneOf(g, ReleasesNormally, ReleasesNormally, ReleasesNormally, ReleasesNormally,
		Abandons, CancelsHold, ReleasesSoon)
}

// waitingCall returns a random call that waits for its lock.
func (g *generator) waitingCall() CallKind {
	return random.OneOf(g, CallAcquire, CallAcquire, CallDo, CallDo, CallAcquireAll, CallNamesLock, CallLead)
}

// anyCall returns a random call that acquires a lock.
func (g *generator) anyCall() CallKind {
	return random.OneOf(g, g.waitingCall(), g.waitingCall(), CallTryAcquire)
}

// maybeAddCrowds surrounds some callers of a finished plan with a [Crowd], so that relays meet the faults
// of every shape.
func (g *generator) maybeAddCrowds() {
	if !g.Percent(40) {
		return
	}
	for i := range g.Callers {
		c := &g.Callers[i]
		queues := c.Call == CallAcquire || c.Call == CallDo
		ordinary := !c.Shared && c.SlotCount() == 1 && c.MinHold == 0
		if queues && ordinary && c.Many == 0 && g.Percent(60) {
			largest := random.OneOf(g, 2, 2, 4, 10)
			c.Crowd = Crowd{Ahead: 1 + g.IntN(largest), Behind: g.IntN(largest), Hold: g.between(0, random.OneOf(g, 0, ms, 10*ms))}
		}
	}
}
