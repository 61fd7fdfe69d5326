package sim

import (
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
)

// lostMemoryAndClock is the double fault that breaks the order of tokens. A wrong clock pushes a
// counter ahead of all clocks. If the master then loses that counter, the next token is too small;
// if it loses an increment, a token is repeated.
var lostMemoryAndClock = Fault{
	Name:  "lost-memory-and-clock",
	About: "a master whose clock was ahead loses data, so a token can repeat or be smaller than an earlier one",
	Uses:  []injection{cuts, stepsMasterClock, restoresBackup, losesPower},
	Draw: func(b *planBuilder) {
		b.partitionIfHarmless()
		master := b.sharedMaster()
		wrongClock := func(ahead time.Duration) (correction Injection) {
			jump := Injection{Client: "1", Step: 1, Fault: "clock", Master: master, Amount: ahead}
			b.plan.Faults = append(b.plan.Faults, jump)
			b.add("clock", master, -ahead)
			return b.plan.Faults[len(b.plan.Faults)-1]
		}
		if b.IntN(2) == 0 {
			restart := wrongClock(time.Hour)
			restart.Fault, restart.Amount = "amnesia", 0
			b.plan.Faults = append(b.plan.Faults, restart)
			return
		}
		wrongClock(3 * time.Second) // the keys survive, and live that much longer
		// The data loss must hit a later grant whose holder is still working.
		b.plan.Rounds = 2
		b.plan.Work = TTL * 3 / 4
		b.add("power-loss", master, b.spread(TTL/10))
	},
}

// bareToken draws the same plans as lostMemoryAndClock, so it shows that holders are what protects
// the data there.
var bareToken = Fault{
	Name:  "bare-token",
	About: "like lost-memory-and-clock, but the clients send their tokens without a holder",
	Uses:  lostMemoryAndClock.Uses,
	Draw: func(b *planBuilder) {
		lostMemoryAndClock.Draw(b)
		b.plan.Bare = true
	},
}

// hasWrongClockAndDataLoss reports whether the plan both steps a master's clock and loses data.
func (p Plan) hasWrongClockAndDataLoss() bool {
	stepsClock := func(i Injection) bool { return i.Fault == stepsMasterClock.name }
	losesData := func(i Injection) bool { return i.definition().kind == chaos.FaultDataLoss }
	return slices.ContainsFunc(p.Faults, stepsClock) && slices.ContainsFunc(p.Faults, losesData)
}
