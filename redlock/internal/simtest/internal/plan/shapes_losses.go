package plan

import (
	"time"

	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/random"
)

// This file generates plans in which masters restart without an append-only file or evict keys, so
// that only the default delay of redlock.WithRejoinDelay keeps a second holder out.
//
// A repeated value in a call of OneOf is more likely to be chosen.

// probeLock is the lock that a client asks for only to learn of an eviction.
const probeLock = "probe"

// reportedLosses generates a holder, data losses on any number of masters during its lease, and
// rivals that ask both during the delay and after it.
func (g *generator) reportedLosses() {
	g.ttl = min(g.ttl, 4*second)
	clients := g.addNearClients(2 + g.IntN(2))
	for i := range g.Clients {
		g.Clients[i].TTL = g.ttl // the delay covers no lease that is longer than the caller's
		g.Clients[i].Timeout = 0
		g.Clients[i].Cold = g.Clients[i].Cold && g.Percent(30)
	}
	g.addSteadyCaller(CallerSpec{
		Call:       g.waitingCall(),
		Hold:       random.OneOf(g, g.ttl*9/10, 2*g.ttl),
		AutoExtend: random.OneOf(g, 0, noLimit),
	})

	var lastLoss time.Duration
	kind := random.OneOf(g, FaultRestartVolatile, FaultEvict)
	for range 1 + g.IntN(2) {
		f := Fault{Kind: kind, At: lastLoss + g.between(g.ttl/20, g.ttl/4)}
		f.Masters = g.subset(random.OneOf(g, 1, len(g.Masters)/2+1, len(g.Masters)), g.allMasters())
		if !f.IsInstant() {
			f.For = g.between(ms, g.ttl/10)
		}
		g.Faults, lastLoss = append(g.Faults, f), f.End()
	}

	delayEnds := lastLoss + 2*g.ttl + 10*second
	for _, client := range clients {
		probe := CallerSpec{Client: client, Call: CallTryAcquire, Locks: []string{probeLock}, Start: lastLoss + g.ttl/2}
		g.Callers = append(g.Callers, probe)
		for _, start := range []time.Duration{g.between(0, lastLoss+g.ttl/4), delayEnds} {
			g.addSteadyCaller(CallerSpec{
				Client: client,
				Call:   g.anyCall(),
				Start:  start,
				Again:  g.IntN(3),
				Rest:   g.ttl / 5,
				Hold:   g.ttl / 10,
			})
		}
	}

	if g.Percent(30) { // the holder has only a bare majority
		g.addFault(0, lastLoss+g.ttl, g.subset(1, g.allMasters()), FaultPartition, FaultRefuse)
	}
	g.Length = delayEnds + 2*g.ttl + 2*second
}
