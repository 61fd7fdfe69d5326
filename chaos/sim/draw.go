package sim

import (
	"math/rand/v2"
	"strconv"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
)

// Draw returns the random plan of a seed. If the cell has no workload, the plan has a random one.
func (c Cell) Draw(seed uint64) Plan {
	p := c.draw(rand.New(rand.NewPCG(seed, 1)))
	p.Seed = seed
	return p
}

// draw returns a random plan without a seed.
func (c Cell) draw(d randSource) Plan {
	p := Plan{
		Scheme: c.Scheme.Name, Fault: c.Fault.Name, Guard: c.Guard, Workload: c.Workload, Waits: c.Scheme.Waits,
		Clients: 2 + d.IntN(2), Rounds: 1 + d.IntN(2),
	}
	if c.Scheme.SeveralHolders {
		p.Clients += 2 // more than a semaphore admits, or two writers and some readers
	}
	if all := chaos.Workloads(); p.Workload == "" {
		p.Workload = all[d.IntN(len(all))]
	}
	p.Work = time.Duration(min(d.IntN(4), 1)*d.IntN(200)) * time.Millisecond // without work, two clients seldom overlap
	c.Fault.Draw(&planBuilder{d, c.Scheme.Masters, &p})
	return p
}

// randSource has the random numbers for a plan.
type randSource interface {
	IntN(n int) int // 0 to n-1
	Perm(n int) []int
}

// planBuilder adds random faults to a plan.
type planBuilder struct {
	randSource
	masters int
	plan    *Plan
}

// add adds a fault before a random step of a random client.
func (b *planBuilder) add(fault, node string, amount time.Duration) {
	steps := 10 + 3*b.masters // of an acquire, a section and a release
	b.plan.Faults = append(b.plan.Faults, Injection{
		Client: strconv.Itoa(1 + b.IntN(b.plan.Clients)), Step: 1 + b.IntN(steps), Fault: fault, Master: node, Amount: amount,
	})
}

// master returns a master that the scheme uses.
func (b *planBuilder) master() string { return string(rune('A' + b.IntN(b.masters))) }

// length returns a random duration between one and three leases, in whole milliseconds. Half of them are below one and a half leases,
// because then the next client has just got the lock.
func (b *planBuilder) length() time.Duration {
	most := TTL / 2
	if b.IntN(2) == 0 {
		most = 2 * TTL
	}
	return TTL + time.Duration(b.IntN(int(most/time.Millisecond)))*time.Millisecond
}

// separate calls separateAll in half of the plans.
func (b *planBuilder) separate() {
	if b.IntN(2) == 0 {
		b.separateAll()
	}
}

// separateAll cuts each client off from a minority of the masters, so that two clients share only a few. Some faults break a lock only then.
func (b *planBuilder) separateAll() {
	if b.masters < 3 {
		return
	}
	for client := 1; client <= b.plan.Clients; client++ {
		for _, node := range b.Perm(b.masters)[:b.masters/2] {
			b.plan.Faults = append(b.plan.Faults, Injection{
				Client: strconv.Itoa(client), Step: 1, Fault: "cut", Master: string(rune('A' + node)),
			})
		}
	}
}
