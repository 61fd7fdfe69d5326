package sim

import (
	"fmt"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
)

// This file defines the faults that affect clients.

var clientPause = Fault{
	Name: "client-pause", About: "one or two clients pause, for a moment or for minutes",
	Uses: []injection{pauses},
	Draw: func(b *planBuilder) {
		for range 1 + b.IntN(2) {
			b.add("pause", "", b.length())
		}
	},
}

var pauses = injection{
	name:   "pause",
	kind:   chaos.FaultPause,
	amount: length,
	apply: func(w *World, c *client, _ *master, d time.Duration) string {
		w.kernel.pause(&c.host, d)
		w.obstruct(&c.host, d)
		return fmt.Sprintf("is paused for %v", d)
	},
}

var clientCrash = Fault{
	Name: "client-crash", About: "a client dies",
	Uses: []injection{crashes},
	Draw: func(b *planBuilder) { b.add("crash", "", 0) },
}

var crashes = injection{
	name:   "crash",
	kind:   chaos.FaultKill,
	amount: noAmount,
	apply: func(w *World, c *client, _ *master, _ time.Duration) string {
		w.kernel.crash(&c.host)
		return "dies"
	},
}

var clientClockBack = Fault{
	Name: "client-clock-back", About: "a client's wall clock jumps back, and the client then pauses",
	Uses: []injection{stepsClientClock, pauses},
	Draw: func(b *planBuilder) {
		b.add("client-clock", "", -2*b.length())
		b.add("pause", "", b.length())
		// Apply both to the same client at the same step; otherwise the clock jump would have no
		// effect.
		last := len(b.plan.Faults) - 1
		b.plan.Faults[last].Client = b.plan.Faults[last-1].Client
		b.plan.Faults[last].Step = b.plan.Faults[last-1].Step
		if b.IntN(2) == 0 {
			b.add("pause", "", b.length())
		}
	},
}

var stepsClientClock = injection{
	name:   "client-clock",
	kind:   chaos.FaultClock,
	amount: step,
	apply: func(_ *World, c *client, _ *master, d time.Duration) string {
		c.clock.offset += d
		return fmt.Sprintf("its wall clock jumps by %v", d)
	},
}

var clientSlowClock = Fault{
	Name:  "client-slow-clock",
	About: "a client's clocks run up to 33 times slower than normal, so its work may outlast the lease",
	Uses:  []injection{slows},
	Draw: func(b *planBuilder) {
		lag := b.spread(32 * TTL)
		if b.IntN(2) == 0 {
			lag = b.upTo(4 * TTL) // near the rate at which a watchdog fires too late
		}
		takes := TTL + b.upTo(TTL) // how long the work takes on the slow client
		b.plan.Work = min(TTL*3/4, takes*TTL/(TTL+lag)).Truncate(time.Millisecond)
		b.add("slow", "", lag)
	},
}

var clientDrift = Fault{
	Name: "client-drift", About: "a client's clocks run slow by up to 1 %, and its work takes almost a full lease",
	Uses: []injection{slows},
	Draw: func(b *planBuilder) {
		// Leave enough of the lease to write and release.
		b.plan.Work = TTL*19/20 - time.Duration(b.IntN(20))*time.Millisecond
		b.add("slow", "", b.upTo(TTL/100))
	},
}

var slows = injection{
	name:   "slow",
	kind:   chaos.FaultClock,
	amount: length,
	apply: func(_ *World, c *client, _ *master, d time.Duration) string {
		c.clock.setRate(float64(TTL) / float64(TTL+d))
		return fmt.Sprintf("its clocks now take %v to advance by %v", TTL+d, TTL)
	},
}
