package gen

// This file generates plans whose faults Redlock must survive without a guard. Some of them are
// biased toward an outage during a lease extension.

import (
	"time"

	"pgregory.net/rapid"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/sim"
)

// PlansWithinAssumptions generates plans that satisfy Redlock's assumptions: masters keep their
// data, no clock jumps during a lease, and a holder stops working when its lease expires. Clock
// offsets and network faults in the lock's traffic are unrestricted. With redlock-watchdog, clients
// extend their leases while they work.
var PlansWithinAssumptions = rapid.Custom(func(t *rapid.T) sim.Plan {
	workTimes := []time.Duration{sim.TTL / 10, sim.TTL / 2, endsInTheMargin, 2 * sim.TTL}
	plan := sim.Plan{
		Scheme:   rapid.SampledFrom([]string{FiveMasters, "redlock-watchdog", OneRedis}).Draw(t, "scheme"),
		Waits:    true,
		Fault:    "any",
		Guard:    chaos.NoGuard,
		Workload: chaos.Counter,
		Clients:  3,
		Rounds:   rapid.IntRange(1, 2).Draw(t, "rounds"),
		Work:     rapid.SampledFrom(workTimes).Draw(t, "work"),
		Seed:     rapid.Uint64Max(1000).Draw(t, "network"),
		Faults:   rapid.SliceOfN(toleratedFaults, 0, 12).Draw(t, "faults"),
	}
	if oneInThree(t, "outage") {
		plan.Scheme, plan.Work = "redlock-watchdog", 2*sim.TTL
		plan.Faults = append(plan.Faults, outages.Draw(t, "outage")...)
	}
	return plan
})

// endsInTheMargin is a work duration that reaches into the last 6 ms of the TTL, which the client
// must reserve for clock drift. The preceding acquisition and read take 2 to 6 ms.
const endsInTheMargin = sim.TTL - 8*time.Millisecond

// outages partitions client 1 from the masters while it extends its lease. An incorrect extension
// admits a second holder only if the next extension fails, which independent faults almost never
// cause.
var outages = rapid.Custom(func(t *rapid.T) (all []sim.Injection) {
	addOn := func(targets []string, fault sim.Injection) {
		for _, master := range targets {
			fault.Master = master
			all = append(all, fault)
		}
	}
	masters := rapid.Permutation(allMasters).Draw(t, "masters")
	firstTwo, lastTwo := masters[:2], masters[3:]
	drawMajority := func() []string { return masters[:rapid.IntRange(3, 5).Draw(t, "majority")] }
	moment := between(sim.TTL/2, sim.TTL).Draw(t, "moment")

	// At first, client 1 can lock only three masters. The other two are free or have another
	// client's key.
	addOn(lastTwo, sim.Injection{Client: "1", Fault: "drop", At: beforeFirstRequest, Amount: moment})
	addOn(drawMajority(), sim.Injection{Client: "2", Fault: "drop", At: beforeFirstRequest, Amount: moment})
	addOn(drawMajority(), sim.Injection{Client: "3", Fault: "drop", At: beforeFirstRequest, Amount: moment})

	// The next extension either gets slow replies or reaches only three masters, two of which
	// refuse it.
	if rapid.Bool().Draw(t, "slow") {
		delay := between(sim.TTL/20, sim.TTL/2).Draw(t, "delay")
		addOn(masters, sim.Injection{Client: "1", Fault: "late-reply", At: moment, Amount: delay})
	} else {
		addOn(firstTwo, sim.Injection{Client: "1", Fault: "drop", At: moment, Amount: 4 * sim.TTL})
	}

	// Extensions are a third of a lease apart, so this partition blocks the following one.
	addOn(drawMajority(), sim.Injection{Client: "1", Fault: "drop", At: moment + sim.TTL/3, Amount: 4 * sim.TTL})
	return all
})

// toleratedFaults generates a fault that Redlock must survive without a guard.
var toleratedFaults = rapid.Custom(func(t *rapid.T) sim.Injection {
	master := rapid.SampledFrom(allMasters).Draw(t, "master")
	amount := between(sim.TTL/2, 4*sim.TTL).Draw(t, "amount")
	clockOffset := 1000 * amount // 200 to 1600 s, but set before the first lease
	step := rapid.IntRange(1, 30).Draw(t, "step")
	fault := rapid.SampledFrom([]sim.Injection{
		{Fault: "drop", Master: master, Amount: amount, At: beforeFirstRequest}, // a partition
		{Fault: "clock", Master: master, Amount: clockOffset, At: beforeFirstRequest},
		{Fault: "client-clock", Amount: clockOffset, At: beforeFirstRequest},
		{Fault: "drop", Master: master, Amount: amount, Step: step},
		{Fault: "late-request", Master: master, Amount: amount, Step: step},
		{Fault: "late-reply", Master: master, Amount: amount, Step: step},
		{Fault: "hang", Master: master, Amount: amount, Step: step},
		{Fault: "restart", Master: master, Step: step},
		{Fault: "crash", Step: step},
	}).Draw(t, "kind")
	fault.Client = rapid.SampledFrom([]string{"1", "2", "3"}).Draw(t, "client")
	return fault
})
