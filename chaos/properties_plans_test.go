//go:build unix && !race

package chaos_test

// This file has the plan generators for properties_virtual_test.go.
//
// A plan describes one simulated run. Clients are numbered from 1, masters are named A to E, and
// a lease lasts sim.TTL (400 ms) by default. A fault is injected at a fixed time (At), before one
// of a client's steps, such as a request or a reply (Step), or before its first write
// (BeforeWrite). Amount is the fault's duration, or the size of a clock jump. The less obvious
// fault names are:
//
//	absent  the client does not request the lock for a while
//	clock   a master's clock jumps
//	cut     a permanent partition between a client and a master
//	drop    a temporary partition between a client and a master
//	forget  a master fails over to a replica that lags by Amount
//	reboot  a master is down for a while
//	slow    the client's clocks run slow
//	stall   all of the client's connections are delayed

import (
	"slices"
	"strconv"
	"time"

	"pgregory.net/rapid"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/sim"
)

var allMasters = []string{"A", "B", "C", "D", "E"}

const (
	// beforeFirstRequest is the time of a fault that is in effect from the start.
	beforeFirstRequest = time.Nanosecond

	// workTime is the time between a client's read and its write.
	workTime = sim.TTL / 2
)

// masterFaults controls whether a plan may combine wrong master clocks with data loss.
type masterFaults int

const (
	wrongClockOrLostData   masterFaults = iota // never both
	wrongClockAndLostData                      // any clock may also jump
	smallOffsetAndLostData                     // no jumps; one master is under a second off
)

// plans generates plans in which each client acquires the lock, reads a counter, works, and writes
// the next number. The faults include pauses, delayed packets, partitions and wrong client clocks.
func plans(scheme string, guard chaos.Guard, allowed masterFaults) *rapid.Generator[sim.Plan] {
	masters := rapid.Just("A")
	if scheme != oneRedis {
		// C is listed three times to favor it. Under the partition onlyCInCommon, it is the only
		// master that keeps two clients from both getting a majority.
		masters = rapid.SampledFrom([]string{"C", "C", "C", "A", "B", "D", "E"})
	}

	return rapid.Custom(func(t *rapid.T) sim.Plan {
		plan := sim.Plan{
			Scheme:   scheme,
			Waits:    true,
			Fault:    "any",
			Guard:    guard,
			Workload: chaos.Counter,
			Work:     workTime,
			Clients:  rapid.IntRange(2, 3).Draw(t, "clients"),
			Rounds:   rapid.IntRange(1, 3).Draw(t, "rounds"),
			Seed:     rapid.Uint64Max(1000).Draw(t, "network"),
			Faults:   rapid.SliceOfN(delays(masters), 0, 5).Draw(t, "delays"),
		}
		if scheme == withReaders {
			addReaders(t, &plan, masters)
		}
		if oneInThree(t, "biased") {
			biasTowardRepeatedTokens(t, &plan, allowed)
		} else {
			addIndependentFaults(t, &plan, masters, allowed)
		}
		return plan
	})
}

// addIndependentFaults adds random partitions, data loss and wrong clocks, as far as allowed.
func addIndependentFaults(t *rapid.T, plan *sim.Plan, masters *rapid.Generator[string], allowed masterFaults) {
	// addUpTo appends a limited number of fault groups, and reports whether it appended any.
	addUpTo := func(most int, label string, faults *rapid.Generator[[]sim.Injection]) bool {
		groups := rapid.SliceOfN(faults, 0, most).Draw(t, label)
		plan.Faults = append(plan.Faults, slices.Concat(groups...)...)
		return len(groups) > 0
	}

	if plan.Scheme != oneRedis {
		addUpTo(1, "partition", rapid.OneOf(rapid.Just(onlyCInCommon(plan.Clients)), partitions))
	}
	losesData := addUpTo(2, "losses", losses(masters))
	if allowed == smallOffsetAndLostData {
		plan.Faults = append(plan.Faults, smallOffset(t)...)
		return
	}
	addUpTo(3, "clocks of clients", wrongClientClocks)
	if !losesData || allowed == wrongClockAndLostData {
		addUpTo(2, "clocks of masters", wrongMasterClocks(masters))
	}
}

// biasTowardRepeatedTokens adds the sequence of faults that can repeat a token, which independent
// faults produce in fewer than one plan in a thousand. Client 1 holds the lock while a clock is
// ahead, which can push the counter ahead too. A master then loses client 2's grant before client 2
// writes.
func biasTowardRepeatedTokens(t *rapid.T, plan *sim.Plan, allowed masterFaults) {
	add := func(fault ...sim.Injection) { plan.Faults = append(plan.Faults, fault...) }
	master := "A"
	if plan.Scheme != oneRedis {
		master = "C"
		add(onlyCInCommon(plan.Clients)...)
	}
	plan.Rounds++

	ahead := between(1500*time.Millisecond, 5*time.Second).Draw(t, "ahead")
	clientClockAhead := sim.Injection{Client: "1", At: beforeFirstRequest, Fault: "client-clock", Amount: ahead}
	switch allowed {
	case smallOffsetAndLostData:
		add(smallOffset(t)...)
	case wrongClockAndLostData:
		add(sim.Injection{Client: "1", At: beforeFirstRequest, Fault: "clock", Master: master, Amount: ahead})
		add(sim.Injection{Client: "1", BeforeWrite: true, Fault: "clock", Master: master, Amount: -ahead})
		add(clientClockAhead)
	case wrongClockOrLostData:
		add(clientClockAhead)
	}

	// The replica lags by more than client 2 has worked, so that it lacks the grant. The pause gives
	// another client time to acquire the lock.
	lag := between(workTime+workTime/20, 2*workTime).Draw(t, "lag")
	pauseTime := between(workTime, 2*sim.TTL).Draw(t, "pause")
	add(sim.Injection{Client: "2", BeforeWrite: true, Fault: "forget", Master: master, Amount: lag})
	add(sim.Injection{Client: "2", BeforeWrite: true, Fault: "pause", Amount: pauseTime})
}

// smallOffset sets master A's clock slightly ahead from the start. Client 1 adopts that clock
// because it has not called Start.
func smallOffset(t *rapid.T) []sim.Injection {
	ahead := between(200*time.Millisecond, 900*time.Millisecond).Draw(t, "offset")
	return []sim.Injection{
		{Client: "1", At: beforeFirstRequest, Fault: "clock", Master: "A", Amount: ahead},
		withoutStart("1"),
	}
}

// withoutStart makes a client behave as if it came straight from redlock.New. The simulation skips
// Start for a client whose clock the plan sets, so a negligible offset is enough.
func withoutStart(client string) sim.Injection {
	return sim.Injection{Client: client, At: beforeFirstRequest, Fault: "client-clock", Amount: time.Microsecond}
}

// addReaders adds one more reader, and delays for client 3. Clients 3 and above are readers.
func addReaders(t *rapid.T, plan *sim.Plan, masters *rapid.Generator[string]) {
	plan.Clients++
	for _, fault := range rapid.SliceOfN(delays(masters), 0, 3).Draw(t, "delays of a reader") {
		fault.Client = "3"
		plan.Faults = append(plan.Faults, fault)
	}
}

// amounts generates the length of a fault: either close to the TTL, or anything up to 15 minutes.
var amounts = rapid.OneOf(between(sim.TTL/2, 4*sim.TTL), between(time.Millisecond, 15*time.Minute))

// atAnyStep schedules a fault before a random step of client 1 or 2.
func atAnyStep(t *rapid.T, fault sim.Injection) sim.Injection {
	fault.Client = rapid.SampledFrom([]string{"1", "2"}).Draw(t, "client")
	fault.Step = rapid.IntRange(0, 40).Draw(t, "step")
	fault.BeforeWrite = fault.Step == 0 // steps are numbered from 1, so 0 can stand for the write
	return fault
}

// delays generates a fault that delays a client, a master or a message, but loses no data.
func delays(masters *rapid.Generator[string]) *rapid.Generator[sim.Injection] {
	return rapid.Custom(func(t *rapid.T) sim.Injection {
		master, amount := masters.Draw(t, "master"), amounts.Draw(t, "amount")
		return atAnyStep(t, rapid.SampledFrom([]sim.Injection{
			{Fault: "pause", Amount: amount},
			{Fault: "late-write", Amount: amount},
			{Fault: "restart", Master: master}, // restarts with its data
			{Fault: "late-request", Master: master, Amount: amount},
			{Fault: "late-reply", Master: master, Amount: amount},
			{Fault: "hang", Master: master, Amount: amount},
		}).Draw(t, "kind"))
	})
}

// wrongClientClocks generates a client clock that starts with an offset, jumps, or runs slow.
var wrongClientClocks = rapid.Custom(func(t *rapid.T) []sim.Injection {
	amount := rapid.OneOf(between(time.Second, 2*time.Second), amounts).Draw(t, "amount")
	fault := atAnyStep(t, rapid.SampledFrom([]sim.Injection{
		{Fault: "client-clock", Amount: amount},
		{Fault: "client-clock", Amount: -amount},
		{Fault: "slow", Amount: min(amount, 4*sim.TTL)},
	}).Draw(t, "kind"))
	if fromTheStart := !oneInThree(t, "later"); fromTheStart {
		fault.At, fault.Step, fault.BeforeWrite = beforeFirstRequest, 0, false
	}
	return []sim.Injection{fault}
})

// wrongMasterClocks generates a master clock that jumps, or that starts ahead and is corrected
// later.
func wrongMasterClocks(masters *rapid.Generator[string]) *rapid.Generator[[]sim.Injection] {
	return rapid.Custom(func(t *rapid.T) []sim.Injection {
		master := masters.Draw(t, "master")
		amount := rapid.OneOf(rapid.Just(5*time.Second), amounts).Draw(t, "amount")
		if rapid.Bool().Draw(t, "is corrected") {
			correctedAt := between(workTime/2, 2*workTime).Draw(t, "moment")
			return []sim.Injection{
				{Client: "1", Fault: "clock", Master: master, Amount: amount, At: beforeFirstRequest},
				{Client: "1", Fault: "clock", Master: master, Amount: -amount, At: correctedAt},
			}
		}
		amount = rapid.SampledFrom([]time.Duration{-amount, amount}).Draw(t, "step of the clock")
		return []sim.Injection{atAnyStep(t, sim.Injection{Fault: "clock", Master: master, Amount: amount})}
	})
}

// losses generates a fault in which a master loses all its data or its most recent writes.
func losses(masters *rapid.Generator[string]) *rapid.Generator[[]sim.Injection] {
	return rapid.Custom(func(t *rapid.T) []sim.Injection {
		master := masters.Draw(t, "master")
		lag := between(time.Millisecond, 2*workTime).Draw(t, "lag")
		loss := atAnyStep(t, rapid.SampledFrom([]sim.Injection{
			{Fault: "forget", Master: master, Amount: lag}, // a failover
			{Fault: "power-loss", Master: master, Amount: lag},
			{Fault: "amnesia", Master: master}, // restarts empty
			{Fault: "evict", Master: master},
		}).Draw(t, "kind"))
		return []sim.Injection{loss}
	})
}

// onlyCInCommon partitions the network so that clients 1 and 4 reach masters A, B and C, while the
// other clients reach C, D and E.
func onlyCInCommon(clients int) (cuts []sim.Injection) {
	unreachable := map[int][]string{1: {"D", "E"}, 2: {"A", "B"}, 3: {"A", "B"}, 4: {"D", "E"}}
	for client := 1; client <= clients; client++ {
		for _, master := range unreachable[client] {
			cuts = append(cuts, sim.Injection{Client: strconv.Itoa(client), Step: 1, Fault: "cut", Master: master})
		}
	}
	return cuts
}

// partitions separates clients 1 and 2 from different masters, leaving each with a large majority,
// a bare majority or a minority.
var partitions = rapid.Custom(func(t *rapid.T) (all []sim.Injection) {
	masters := rapid.Permutation(allMasters).Draw(t, "masters")
	at := rapid.OneOf(rapid.Just(beforeFirstRequest), between(time.Millisecond, sim.TTL)).Draw(t, "moment")
	amount := between(sim.TTL/2, 4*sim.TTL).Draw(t, "amount")

	for _, client := range []string{"1", "2"} {
		cut := rapid.IntRange(1, min(3, len(masters))).Draw(t, "cut off")
		for _, master := range masters[:cut] {
			all = append(all, sim.Injection{Client: client, Fault: "drop", Master: master, At: at, Amount: amount})
		}
		masters = masters[cut:]
	}
	return all
})

// plansWithinAssumptions generates plans that satisfy Redlock's assumptions: masters keep their
// data, no clock jumps during a lease, and a holder stops working when its lease expires. Clock
// offsets and network faults in the lock's traffic are unrestricted. With redlock-watchdog, clients
// extend their leases while they work.
var plansWithinAssumptions = rapid.Custom(func(t *rapid.T) sim.Plan {
	workTimes := []time.Duration{sim.TTL / 10, sim.TTL / 2, endsInTheMargin, 2 * sim.TTL}
	plan := sim.Plan{
		Scheme:   rapid.SampledFrom([]string{fiveMasters, "redlock-watchdog", oneRedis}).Draw(t, "scheme"),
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

// plansWithCorrectClocks generates plans in which clients repeatedly acquire the lock and extend it
// for up to four seconds. Masters hang and reboot, and clients stall, but all clocks are correct.
var plansWithCorrectClocks = rapid.Custom(func(t *rapid.T) sim.Plan {
	locks := []string{withReaders, withReaders, "redlock-slots", fiveMasters, oneRedis} // withReaders has double weight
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
		Service:  sim.Service{For: 6 * time.Second, Lease: time.Second},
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

// oneInThree draws one of three values, and reports whether it is the last. It shrinks to false.
func oneInThree(t *rapid.T, label string) bool {
	return rapid.IntRange(1, 3).Draw(t, label+" if 3") == 3
}

// between generates a duration in the given range, in whole milliseconds.
func between(least, most time.Duration) *rapid.Generator[time.Duration] {
	milliseconds := rapid.Int64Range(least.Milliseconds(), most.Milliseconds())
	return rapid.Map(milliseconds, func(n int64) time.Duration { return time.Duration(n) * time.Millisecond })
}
