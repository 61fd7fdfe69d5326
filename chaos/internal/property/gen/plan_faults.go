package gen

// This file generates the individual faults that Plans combines: delays, wrong clocks, data loss
// and partitions.

import (
	"strconv"
	"time"

	"pgregory.net/rapid"

	"github.com/quorumlock/quorumlock/chaos/internal/sim"
)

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
			{Fault: "amnesia", Master: master}, // is restored from an old backup
			{Fault: "evict", Master: master},   // does not report it
			{Fault: "restart-empty", Master: master},
			{Fault: "out-of-memory", Master: master},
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
