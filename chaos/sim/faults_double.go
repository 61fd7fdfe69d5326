package sim

import "time"

// lostMemoryAndClock is the double fault that breaks tokens. A master restarts without its counters, and its clock has gone back.
var lostMemoryAndClock = Fault{
	Name:  "lost-memory-and-clock",
	About: "a master whose clock was ahead comes back empty and with the right time, so that a later token can be smaller than an earlier one",
	Uses:  []injection{cuts, stepsMasterClock, forgetsAll},
	Draw: func(b *planBuilder) {
		b.separateAll()
		master := b.master()
		b.plan.Faults = append(b.plan.Faults, Injection{Client: "1", Step: 1, Fault: "clock", Master: master, Amount: time.Hour})
		b.add("clock", master, -time.Hour)
		restart := b.plan.Faults[len(b.plan.Faults)-1]
		restart.Fault, restart.Amount = "amnesia", 0
		b.plan.Faults = append(b.plan.Faults, restart)
	},
}
