package sim

import (
	"fmt"
	"strconv"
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
		b.plan.Work = b.longestWork()
		if b.IntN(2) == 0 {
			// With less work, even a lock that has a drift allowance reaches its write.
			b.plan.Work -= b.upTo(TTL / 20)
			b.add("slow", "", b.upTo(TTL/100))
			return
		}
		// A break needs a waiter to ask just as a lease expires, so every lease should be at risk.
		for client := 1; client <= b.plan.Clients; client++ {
			slow := Injection{Client: strconv.Itoa(client), Step: 1, Fault: "slow", Amount: TTL / 100}
			b.plan.Faults = append(b.plan.Faults, slow)
		}
	},
}

// longestWork returns the most work that is safe while the clocks are right. More work would break
// a lock without any drift, and 4 ms less would hide a drift of 1%.
func (b *planBuilder) longestWork() time.Duration {
	const fast, slow = latency, latency + jitter // one packet

	// The grant, the read and the write take five packets, and the next holder's grant takes one.
	work := TTL - 5*slow + fast
	if b.plan.Guard != chaos.NoGuard {
		// An overlap does not count, so the write only has to arrive before the next holder's read.
		work = TTL - 4*slow + 2*fast
	}
	switch b.lock {
	case "blind-del", "setnx-expire": // their DEL must arrive within the lease
		return TTL - 6*slow
	case "get-then-del": // likewise, after a GET
		return TTL - 8*slow
	case "redlock-naive": // it asks the masters in turn, so its timing varies more
		return work - jitter
	}
	return work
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
