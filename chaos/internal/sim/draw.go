package sim

import (
	"math/bits"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/internal/transport"
)

// Draw generates the random plan for seed. If the cell specifies no workload, one is chosen at
// random.
func (c Cell) Draw(seed uint64) Plan {
	p := c.draw(rand.New(rand.NewPCG(seed, 1)))
	p.Seed = seed
	return p
}

// draw generates a random plan from source, leaving its Seed unset.
func (c Cell) draw(source randSource) Plan {
	p := Plan{
		Scheme: c.Scheme.Name, Fault: c.Fault.Name, Guard: c.Guard, Workload: c.Workload, Waits: c.Scheme.Waits,
		Clients: 2 + source.IntN(2), Rounds: 1 + source.IntN(2),
	}
	if c.Scheme.SeveralHolders {
		p.Clients += 2 // enough to oversubscribe a semaphore, or for two writers plus readers
	}
	if all := chaos.Workloads(); p.Workload == "" {
		p.Workload = all[source.IntN(len(all))]
	}
	b := &planBuilder{source, c.Scheme.Base(), c.Scheme.Masters, c.Scheme.Quorum(), &p}
	p.Work = b.work(c.Scheme)
	c.Fault.Draw(b)
	if len(p.Faults) > 0 && !c.Fault.Progress && source.IntN(4) == 0 {
		b.setClientClocks()
	}
	return p
}

// A randSource supplies the random numbers used to generate a plan.
type randSource interface {
	IntN(n int) int // returns a value in [0, n)
	Perm(n int) []int
}

// A planBuilder adds random faults to a plan.
type planBuilder struct {
	randSource
	lock            string // the scheme's base name
	masters, quorum int
	plan            *Plan
}

// add adds a fault before a random step of a random client.
func (b *planBuilder) add(fault, master string, amount time.Duration) {
	steps := 10 + 3*b.masters // one acquisition, critical section and release
	b.plan.Faults = append(b.plan.Faults, Injection{
		Client: strconv.Itoa(1 + b.IntN(b.plan.Clients)),
		Step:   1 + b.IntN(steps),
		Fault:  fault,
		Master: master,
		Amount: amount,
	})
}

// setClientClocks skews each client's wall clock by up to 2 s, little enough that a master would
// accept it as the current time. No lock may depend on that clock.
func (b *planBuilder) setClientClocks() {
	for client := 1; client <= b.plan.Clients; client++ {
		skew := b.upTo(transport.Tolerance)
		if b.IntN(2) == 0 {
			skew = -skew
		}
		b.plan.Faults = append(b.plan.Faults, Injection{
			Client: strconv.Itoa(client),
			At:     atStart,
			Fault:  "client-clock",
			Amount: skew,
		})
	}
}

// master returns the name of a random master used by the scheme.
func (b *planBuilder) master() string { return MasterName(b.IntN(b.masters)) }

// sharedMaster returns a master from which the fewest clients are partitioned. The plan must not
// yet contain any faults other than cuts.
func (b *planBuilder) sharedMaster() string {
	faults := make([]int, b.masters)
	for _, f := range b.plan.Faults {
		faults[masterIndex(f.Master)]++
	}
	return MasterName(slices.Index(faults, slices.Min(faults)))
}

// addOnAllMasters adds the fault to every master, all before the same step.
func (b *planBuilder) addOnAllMasters(fault string, amount time.Duration) {
	b.add(fault, "A", amount)
	same := b.plan.Faults[len(b.plan.Faults)-1]
	for i := 1; i < b.masters; i++ {
		same.Master = MasterName(i)
		b.plan.Faults = append(b.plan.Faults, same)
	}
}

// work picks how long a holder works. In the absence of faults the work fits within the lease,
// unless the lock renews its leases.
func (b *planBuilder) work(s chaos.Scheme) time.Duration {
	switch n := b.IntN(8); {
	case n < 2:
		return 0
	case n < 7:
		return b.upTo(TTL / 2)
	case s.Renews:
		return TTL/2 + b.upTo(2*TTL)
	}
	return TTL/2 + b.upTo(TTL*2/5)
}

// longest is the largest duration that planBuilder.length and planBuilder.lag return. It exceeds
// the ten minutes for which a token counter is retained.
const longest = 15 * time.Minute

// length picks a fault duration, anywhere from a round trip to minutes. Most breaks require a fault
// that clears while the next holder is working, so it is biased toward durations just above the
// lease, or just above the timeout after which a client releases its lock.
func (b *planBuilder) length() time.Duration {
	switch b.IntN(8) {
	case 0, 1, 2:
		return TTL + b.upTo(TTL/2)
	case 3, 4:
		return b.upTo(3 * TTL)
	case 5:
		return requestTimeout + b.upTo(TTL/2)
	}
	return b.spread(longest)
}

// lag picks how far behind a master is in persisting or replicating its writes.
func (b *planBuilder) lag() time.Duration {
	switch b.IntN(4) {
	case 0:
		return b.upTo(4 * (latency + jitter)) // short enough to split two consecutive commands
	case 1, 2:
		return b.upTo(TTL)
	}
	return b.spread(longest)
}

// upTo returns a random whole number of milliseconds between 1 ms and most.
func (b *planBuilder) upTo(most time.Duration) time.Duration {
	return time.Duration(1+b.IntN(int(most.Milliseconds()))) * time.Millisecond
}

// spread is like upTo, but all orders of magnitude are about equally likely.
func (b *planBuilder) spread(most time.Duration) time.Duration {
	halvings := b.IntN(bits.Len64(uint64(most.Milliseconds())))
	return b.upTo(most >> halvings)
}

// maybePartition calls partitionIfHarmless in half of the plans.
func (b *planBuilder) maybePartition() {
	if b.IntN(2) == 0 {
		b.partitionIfHarmless()
	}
}

// partitionIfHarmless calls partitionClients to prepare for another fault. It spares redlock-naive,
// which a partition alone breaks (see [lostPackets]), because the other fault would get the blame.
func (b *planBuilder) partitionIfHarmless() {
	if b.lock != "redlock-naive" {
		b.partitionClients()
	}
}

// partitionClients partitions each client from all but a quorum of masters, so that any two clients
// have few masters in common. Some faults break a lock only in that situation.
func (b *planBuilder) partitionClients() {
	if b.masters == b.quorum {
		return
	}
	for client := 1; client <= b.plan.Clients; client++ {
		for _, master := range b.Perm(b.masters)[:b.masters-b.quorum] {
			b.plan.Faults = append(b.plan.Faults, Injection{
				Client: strconv.Itoa(client), Step: 1, Fault: "cut", Master: MasterName(master),
			})
		}
	}
}
