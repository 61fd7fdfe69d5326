package plan

import (
	"maps"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/random"
)

// This file generates faults that start at a fixed time, with their kind, their size and the masters
// and clients that they hit. For faults that start at a step of a call, see shapes_aimed.go.
//
// A repeated value in a list of choices is more likely to be chosen.

// Lists of fault kinds, for addFault.
var (
	outages = []FaultKind{
		FaultPartition, FaultRefuse, FaultNoReplies, FaultSlowReplies, FaultLateRequests,
		FaultDrop, FaultBlackHole, FaultStall, FaultStall, FaultRestart,
	}
	// The data losses that masters report come from maybeReportLosses and the shape reportedLosses.
	everyFault = slices.DeleteFunc(slices.Concat(outages, slices.Sorted(maps.Keys(faultTraits))),
		func(kind FaultKind) bool { return faultTraits[kind].reported })
)

// addFault adds a fault of one of the given kinds, which hits the given masters and either one
// client or all.
func (g *generator) addFault(at, length time.Duration, masters []int, kinds ...FaultKind) {
	f := Fault{
		Kind:    random.OneOf(g, kinds...),
		At:      at,
		For:     length,
		Masters: masters,
		Clients: g.subset(random.OneOf(g, 1, len(g.Clients)), g.allClients()),
	}

	timeout := g.Clients[f.Clients[0]].TimeoutFor(g.ttl)
	switch f.Kind {
	case FaultSlowReplies, FaultLateRequests:
		// The delay is below the master timeout, just above it, or up to a TTL above it.
		f.Amount = random.OneOf(g, timeout*6/10, timeout*6/10, timeout*12/10, g.between(timeout, timeout+g.ttl))
	case FaultClockAhead, FaultClockBack:
		f.Amount = random.OneOf(g, 100*ms, 3*second)
	case FaultClientClock:
		f.Amount = random.OneOf(g, second, -time.Hour)
	}

	// Clear the fields that do not apply to this kind.
	switch f.scope() {
	case onClient:
		f.Masters, f.Clients = nil, f.Clients[:1]
	case onMaster:
		f.Clients = nil
	}
	if f.IsInstant() {
		f.For = 0
	}
	if f.LosesData() {
		f.Masters = g.subset(1, f.Masters)
	}
	g.Faults = append(g.Faults, f)
}

// addRandomFaults adds n short faults that start before the given time.
func (g *generator) addRandomFaults(n int, before time.Duration) {
	for range n {
		masters := g.subset(1+g.IntN(len(g.Masters)), g.allMasters())
		g.addFault(g.between(0, before), g.between(ms, random.OneOf(g, g.ttl/10, g.ttl)), masters, everyFault...)
	}
}

// maybeLoseMinority, with the given chance, disables masters for the whole plan, but no more than
// every client can spare.
func (g *generator) maybeLoseMinority(chance int) {
	spare := len(g.Masters)
	for _, s := range g.setups {
		spare = min(spare, s.Spare())
	}
	if spare > 0 && g.Percent(chance) {
		rightClocks := slices.DeleteFunc(g.allMasters(), func(master int) bool { return g.Masters[master].Ahead != 0 })
		masters := g.subset(random.OneOf(g, 1, spare), rightClocks)
		g.addFault(0, Forever, masters,
			FaultPartition, FaultRefuse, FaultSlowReplies, FaultSlowReplies, FaultSlowReplies, FaultStall, FaultRestart)
	}
}

// maybeReportLosses turns half of the plan's data losses into ones that the master reports.
func (g *generator) maybeReportLosses() {
	reported := map[FaultKind]FaultKind{FaultRestartEmpty: FaultRestartVolatile, FaultFlush: FaultEvict}
	for i, f := range g.Faults {
		if kind, exists := reported[f.Kind]; exists && g.Percent(50) {
			g.Faults[i].Kind = kind
		}
	}
}
