package plan

import (
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/internal/change"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/random"
)

// This file turns a seed into a plan. The seed selects a shape, or family of plans, which sets the
// timing of the callers and faults. The shapes files have those families, and the other generate
// files have the random masters, clients, callers and faults that they are built from.
//
// Wherever a list of choices repeats a value, the purpose is to make that value more likely.

const (
	ms     = time.Millisecond
	second = time.Second
)

// A generator generates one plan. The plan's shape sets the timing of its callers and faults;
// everything else is generated the same way for all shapes.
//
// Adding or reordering a random draw changes the plan that each seed generates.
type generator struct {
	*random.Source
	Plan
	setups []change.Setup // assigned to the clients in turn
	kinds  []Kind         // the kinds that callers choose from
	ttl    time.Duration  // the TTL of most clients
	extras int            // the chance of each extra option, in percent
}

// A shape is a family of plans.
type shape struct {
	generate   func(*generator)
	change     int // the chance, in percent, that the list of masters is being changed
	wrongClock int // the chance, in percent, that one master's clock is wrong
}

// shapes is the list that the seeds cycle through. Cheap shapes appear more often.
var shapes = slices.Concat(
	progressShapes,
	slices.Repeat([]shape{
		{generate: (*generator).mixed, change: 20, wrongClock: 30},
		{generate: (*generator).singleClient, wrongClock: 20},
		{generate: (*generator).minorityDown, wrongClock: 70},
	}, 4),
	slices.Repeat([]shape{
		{generate: (*generator).standbys, change: 10, wrongClock: 20},
		{generate: (*generator).races, change: 50, wrongClock: 30},
		{generate: (*generator).busy, change: 10, wrongClock: 50},
		{generate: (*generator).longHolder, change: 60, wrongClock: 30},
	}, 2),
	[]shape{
		{generate: (*generator).revocations, change: 10, wrongClock: 20},
		{generate: (*generator).manyLocks},
		{generate: (*generator).faultyMaster},
	},
	slices.Repeat([]shape{
		{generate: (*generator).aimedFaults, wrongClock: 10},
		{generate: (*generator).repeatedOutage, wrongClock: 10},
	}, 8),
	slices.Repeat([]shape{{generate: (*generator).aimedFaults, wrongClock: 10}}, 2),
	[]shape{
		{generate: (*generator).smallPool},
		{generate: (*generator).nestedSets, change: 10, wrongClock: 20},
		{generate: (*generator).overtakenRequests, wrongClock: 10},
	},
	slices.Repeat([]shape{
		{generate: (*generator).outagesDuringOneHold, wrongClock: 10},
		{generate: (*generator).holderDies, change: 10, wrongClock: 20},
	}, 3),
	slices.Repeat([]shape{
		{generate: (*generator).briefRivals},
		{generate: (*generator).changingQuorums},
		{generate: (*generator).lateRevocations, wrongClock: 10},
	}, 2),
	[]shape{
		{generate: (*generator).longOutage, wrongClock: 10},
		{generate: (*generator).smallPool},
		{generate: (*generator).shortLeaseBehindVanished, wrongClock: 20},
		{generate: (*generator).unbrokenStream, wrongClock: 20},
		{generate: (*generator).holdersStopExtending, wrongClock: 20},
	},
	slices.Repeat([]shape{{generate: (*generator).deadlinesDuringOutage, wrongClock: 10}}, 2),
	slices.Repeat([]shape{{generate: (*generator).reportedLosses, change: 10, wrongClock: 10}}, 2),
)

// Generate returns the plan of a seed.
func Generate(seed uint64) Plan {
	g := &generator{Source: random.New(^seed), Seed: seed}
	g.ttl = random.OneOf(g, 300*ms, second, 2*second, 2*second, 4*second, 10*second, 10*second, 30*second)
	g.extras = random.OneOf(g, 0, 10, 30)
	g.kinds = random.OneOf(g, kindMixes...)

	family := shapes[seed%uint64(len(shapes))]
	g.drawMasters(family)
	family.generate(g)
	g.drawCommonSettings()
	g.maybeReportLosses()
	g.maybeAddCrowds()
	g.maybeNarrowGates()
	return g.Plan
}

// between returns a random duration, rounded so that plans are easy to read.
func (g *generator) between(least, most time.Duration) time.Duration {
	drawn := least + g.UpTo(most-least)
	if drawn < 100*ms {
		return drawn.Round(time.Microsecond)
	}
	return drawn.Round(ms)
}

// extra decides at random whether to use an extra option.
func (g *generator) extra() bool { return g.Percent(g.extras) }

// rare is like extra, for options that should be less common.
func (g *generator) rare() bool { return g.extra() && g.Percent(g.extras) }

// subset returns a random subset of n numbers, in their original order.
func (g *generator) subset(n int, numbers []int) []int {
	numbers = slices.Clone(numbers)
	for len(numbers) > n {
		i := g.IntN(len(numbers))
		numbers = slices.Delete(numbers, i, i+1)
	}
	return numbers
}
