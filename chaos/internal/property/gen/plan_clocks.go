package gen

// This file generates plans with long locks and correct clocks, in which no writer's token may get
// ahead of the time. Some of them are biased toward a reader that skips tokens.

import (
	"time"

	"pgregory.net/rapid"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/sim"
)

// PlansWithCorrectClocks generates plans in which clients repeatedly acquire the lock and extend it
// for up to four seconds. Masters hang and reboot, and clients stall, but all clocks are correct.
var PlansWithCorrectClocks = rapid.Custom(func(t *rapid.T) sim.Plan {
	// WithReaders is listed twice to favor it.
	locks := []string{WithReaders, WithReaders, "redlock-slots", FiveMasters, OneRedis}
	plan := sim.Plan{
		Scheme:   rapid.SampledFrom(locks).Draw(t, "scheme"),
		Waits:    true,
		Fault:    "any",
		Guard:    chaos.NoGuard,
		Workload: chaos.Counter,
		Clients:  rapid.IntRange(3, 4).Draw(t, "clients"),
		Rounds:   1,
		Work:     between(time.Second/2, 4*time.Second).Draw(t, "work"),
		Seed:     rapid.Uint64Max(1000).Draw(t, "network"),
		For:      6 * time.Second,
		Lease:    time.Second,
		Faults:   rapid.SliceOfN(stalls, 0, 3).Draw(t, "stalls"),
	}
	if rapid.Bool().Draw(t, "biased") {
		biasTowardSkippedTokens(t, &plan)
	}
	return plan
})

// stalls generates a fault that stops a client or a master for up to two seconds.
var stalls = rapid.Custom(func(t *rapid.T) sim.Injection {
	master := rapid.SampledFrom(allMasters).Draw(t, "master")
	fault := rapid.SampledFrom([]sim.Injection{
		{Fault: "pause"}, {Fault: "stall"}, {Fault: "hang", Master: master}, {Fault: "reboot", Master: master},
	}).Draw(t, "kind")
	fault.Client = rapid.SampledFrom([]string{"1", "2", "3"}).Draw(t, "client")
	fault.Step = rapid.IntRange(1, 60).Draw(t, "step")
	fault.Amount = between(time.Millisecond, 2*time.Second).Draw(t, "amount")
	return fault
})

// biasTowardSkippedTokens makes client 3 acquire the lock while master A is down. After A recovers,
// an attempt by client 1 raises A's counter. If client 3 is a reader, it must then skip tokens so
// that other readers can join it on A.
func biasTowardSkippedTokens(t *rapid.T, plan *sim.Plan) {
	// The clients start after the setup.
	const setup, outage = time.Millisecond, 20 * time.Millisecond
	plan.Work = between(2*time.Second, 4*time.Second).Draw(t, "long work")
	plan.Faults = append(plan.Faults,
		sim.Injection{Client: "3", At: setup, Fault: "reboot", Master: "A", Amount: outage},
		sim.Injection{Client: "1", At: setup, Fault: "absent", Amount: outage + setup},
		sim.Injection{Client: "2", At: setup, Fault: "absent", Amount: time.Second},
	)
}
