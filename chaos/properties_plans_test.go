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
	"time"

	"pgregory.net/rapid"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/sim"
)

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

// oneInThree draws one of three values, and reports whether it is the last. It shrinks to false.
func oneInThree(t *rapid.T, label string) bool {
	return rapid.IntRange(1, 3).Draw(t, label+" if 3") == 3
}

// between generates a duration in the given range, in whole milliseconds.
func between(least, most time.Duration) *rapid.Generator[time.Duration] {
	milliseconds := rapid.Int64Range(least.Milliseconds(), most.Milliseconds())
	return rapid.Map(milliseconds, func(n int64) time.Duration { return time.Duration(n) * time.Millisecond })
}
