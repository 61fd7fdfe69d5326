package plan

import (
	"maps"
	"slices"
	"strconv"
	"time"

	"github.com/quorumlock/quorumlock/internal/change"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/random"
)

// This file generates the clients of a plan: their options, their clocks and their distance from
// each master. Every round trip is shorter than the client's master timeout, although that of a
// distant client may take most of it.
//
// A repeated value in a call of OneOf is more likely to be chosen. g.extra and g.rare decide at
// random whether the plan uses an unusual option.

// addNearClients adds n clients whose round trips are short compared with the master timeout.
func (g *generator) addNearClients(n int) (numbers []int) { return g.addClients(n, nearOnly) }

// These constants tell addClients how far the clients may be from the masters.
const (
	nearOnly    = true
	anyDistance = false // a round trip may take most of the master timeout
)

// addClients adds n clients with random options, and returns their numbers.
func (g *generator) addClients(n int, near bool) (numbers []int) {
	for range n {
		setup := g.setups[len(g.Clients)%len(g.setups)]
		c := ClientSpec{TTL: g.ttl, Trips: map[int]time.Duration{}, Starts: g.extra(), Shared: g.rare()}
		if g.extra() {
			c.TTL = random.OneOf(g, second, 3*second, 10*second)
		}
		if g.extra() {
			c.Timeout = c.TTL / random.OneOf[time.Duration](g, 10, 20, 40)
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
func (g *generator) drawRoundTrips(c *ClientSpec, setup change.Setup, near bool) {
	timeout := c.TimeoutFor(c.TTL)
	trip := random.OneOf(g, 200*time.Microsecond, ms, ms, 2*ms, timeout/10)
	if !near && g.Percent(25) {
		trip = random.OneOf(g, timeout/4, timeout*45/100, timeout*8/10)
	}
	for _, name := range setup.Masters {
		master, _ := strconv.Atoi(name) // majoritySetup names the masters by number
		c.Trips[master] = g.between(trip/3, trip)
	}
	c.Cold = trip <= timeout/10 && g.Percent(30)
}

// drawExtras chooses a client's less common options.
func (g *generator) drawExtras(c *ClientSpec) {
	if g.extra() {
		c.Retry = random.OneOf(g, 100*ms, 500*ms)
	}
	if g.extra() {
		c.DriftFactor = 0.05
	}
	if g.extra() {
		c.GoRedis = random.OneOf(g, slices.Sorted(maps.Keys(GoRedisOptions))...)
	} else if g.Percent(50) { // most applications use Connect, whose clients fail at once if a master refuses
		c.GoRedis = GoRedisLikeConnect
	}
	if g.extra() {
		c.Clock = ClockSpec{
			Ahead: random.OneOf(g, 0, 5*second, -time.Hour, 24*time.Hour),
			Drift: random.OneOf(g, 0, -clockDrift, clockDrift),
		}
	}
	c.OtherLibraries = g.rare()
}

// drawCommonSettings chooses the settings that all clients must agree on.
func (g *generator) drawCommonSettings() {
	var keyLife time.Duration // the longest time for which any key is set
	for _, c := range g.Callers {
		keyLife = max(keyLife, c.TTL, c.MinHold)
	}
	for _, c := range g.Clients {
		keyLife = max(keyLife, c.TTL)
	}
	losesData := slices.ContainsFunc(g.Faults, func(f Fault) bool { return f.LosesData() && !f.IsReported() })

	if g.extra() || (losesData && g.Percent(50)) {
		g.Rejoin = keyLife
	}

	for i := range g.Clients {
		if g.extra() {
			g.Clients[i].Retention = max(2*keyLife, 10*second)
		}
	}
}

// allClients returns the numbers of the clients so far.
func (g *generator) allClients() (all []int) {
	for client := range g.Clients {
		all = append(all, client)
	}
	return all
}

// maybeNarrowGates gives the clients of some plans so low a limit that their few callers overload them.
// Dozens of callers would then wait for longer than the checkers of progress allow.
func (g *generator) maybeNarrowGates() {
	if !g.Percent(15) || slices.ContainsFunc(g.Callers, func(c CallerSpec) bool { return c.Many > 0 }) {
		return
	}
	for i := range g.Clients {
		g.Clients[i].Limit = random.OneOf(g, 1, 1, 2, 4)
	}
}
