package gen

// This file generates plans that violate Redlock's assumptions, so that only a guard can protect
// the data. Some plans have only independent faults, and the others are biased toward the sequence
// of faults that can repeat a token.

import (
	"slices"
	"time"

	"pgregory.net/rapid"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/sim"
)

// MasterFaults controls whether a plan may combine wrong master clocks with data loss.
type MasterFaults int

// These are the combinations that a plan may have.
const (
	WrongClockOrLostData   MasterFaults = iota // never both
	WrongClockAndLostData                      // any clock may also jump
	SmallOffsetAndLostData                     // no jumps; one master is under a second off
)

// Plans generates plans in which each client acquires the lock, reads a counter, works, and writes
// the next number. The faults include pauses, delayed packets, partitions and wrong client clocks.
func Plans(scheme string, guard chaos.Guard, allowed MasterFaults) *rapid.Generator[sim.Plan] {
	masters := rapid.Just("A")
	if scheme != OneRedis {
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
		if scheme == WithReaders {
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

// BarePlans generates the same plans as [Plans], but their clients send tokens without a holder.
func BarePlans(scheme string, guard chaos.Guard, allowed MasterFaults) *rapid.Generator[sim.Plan] {
	return rapid.Map(Plans(scheme, guard, allowed), func(plan sim.Plan) sim.Plan {
		plan.Bare = true
		return plan
	})
}

// addIndependentFaults adds random partitions, data loss and wrong clocks, as far as allowed.
func addIndependentFaults(t *rapid.T, plan *sim.Plan, masters *rapid.Generator[string], allowed MasterFaults) {
	// addUpTo appends a limited number of fault groups, and reports whether it appended any.
	addUpTo := func(most int, label string, faults *rapid.Generator[[]sim.Injection]) bool {
		groups := rapid.SliceOfN(faults, 0, most).Draw(t, label)
		plan.Faults = append(plan.Faults, slices.Concat(groups...)...)
		return len(groups) > 0
	}

	if plan.Scheme != OneRedis {
		addUpTo(1, "partition", rapid.OneOf(rapid.Just(onlyCInCommon(plan.Clients)), partitions))
	}
	losesData := addUpTo(2, "losses", losses(masters))
	if allowed == SmallOffsetAndLostData {
		plan.Faults = append(plan.Faults, smallOffset(t)...)
		return
	}
	addUpTo(3, "clocks of clients", wrongClientClocks)
	if !losesData || allowed == WrongClockAndLostData {
		addUpTo(2, "clocks of masters", wrongMasterClocks(masters))
	}
}

// biasTowardRepeatedTokens adds the sequence of faults that can repeat a token, which independent
// faults produce in fewer than one plan in a thousand. Client 1 holds the lock while a clock is
// ahead, which can push the counter ahead too. A master then loses client 2's grant before client 2
// writes.
func biasTowardRepeatedTokens(t *rapid.T, plan *sim.Plan, allowed MasterFaults) {
	add := func(fault ...sim.Injection) { plan.Faults = append(plan.Faults, fault...) }
	master := "A"
	if plan.Scheme != OneRedis {
		master = "C"
		add(onlyCInCommon(plan.Clients)...)
	}
	plan.Rounds++

	ahead := between(1500*time.Millisecond, 5*time.Second).Draw(t, "ahead")
	clientClockAhead := sim.Injection{Client: "1", At: beforeFirstRequest, Fault: "client-clock", Amount: ahead}
	switch allowed {
	case SmallOffsetAndLostData:
		add(smallOffset(t)...)
	case WrongClockAndLostData:
		add(sim.Injection{Client: "1", At: beforeFirstRequest, Fault: "clock", Master: master, Amount: ahead})
		add(sim.Injection{Client: "1", BeforeWrite: true, Fault: "clock", Master: master, Amount: -ahead})
		add(clientClockAhead)
	case WrongClockOrLostData:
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
