package sim

import "time"

// lostMemoryAndClock is the double fault that breaks tokens. A wrong clock leaves a counter ahead of all
// clocks. The next token is too small if the master loses that counter, and repeats if it loses a step.
var lostMemoryAndClock = Fault{
	Name:  "lost-memory-and-clock",
	About: "a master whose clock was ahead loses data, so that a token can repeat, or be smaller than an earlier one",
	Uses:  []injection{cuts, stepsMasterClock, forgetsAll, losesPower},
	Draw: func(b *planBuilder) {
		b.separateAll()
		master := b.sharedMaster()
		b.plan.Faults = append(b.plan.Faults, Injection{Client: "1", Step: 1, Fault: "clock", Master: master, Amount: time.Hour})
		b.add("clock", master, -time.Hour)
		if b.IntN(2) == 0 {
			b.add("amnesia", master, 0)
		} else {
			// A token repeats if the loss hits a later grant, whose holder is still at work.
			b.plan.Rounds, b.plan.Work = 2, TTL*3/4
			b.add("power-loss", master, b.upTo(TTL/10))
		}
	},
}
