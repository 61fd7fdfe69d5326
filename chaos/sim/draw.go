package sim

import (
	"math/bits"
	"math/rand/v2"
	"slices"
	"strconv"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/redlock/transport"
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
	b := &planBuilder{d, c.Scheme.Masters, c.Scheme.Quorum(), &p}
	p.Work = b.work(c.Scheme)
	c.Fault.Draw(b)
	if len(p.Faults) > 0 && !c.Fault.Progress && d.IntN(4) == 0 {
		b.setClientClocks()
	}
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
	masters, quorum int
	plan            *Plan
}

// add adds a fault before a random step of a random client.
func (b *planBuilder) add(fault, node string, amount time.Duration) {
	steps := 10 + 3*b.masters // of an acquire, a section and a release
	b.plan.Faults = append(b.plan.Faults, Injection{
		Client: strconv.Itoa(1 + b.IntN(b.plan.Clients)), Step: 1 + b.IntN(steps), Fault: fault, Master: node, Amount: amount,
	})
}

// setClientClocks makes each client's wall clock wrong by up to 2 s, which a master would accept as
// the time. No lock may depend on that clock.
func (b *planBuilder) setClientClocks() {
	for client := 1; client <= b.plan.Clients; client++ {
		wrong := b.upTo(transport.Tolerance)
		if b.IntN(2) == 0 {
			wrong = -wrong
		}
		b.plan.Faults = append(b.plan.Faults, Injection{Client: strconv.Itoa(client), At: atStart, Fault: "client-clock", Amount: wrong})
	}
}

// master returns a master that the scheme uses.
func (b *planBuilder) master() string { return string(rune('A' + b.IntN(b.masters))) }

// sharedMaster returns one of the masters that the fewest clients are cut off from. The plan must
// have only cuts so far.
func (b *planBuilder) sharedMaster() string {
	faults := make([]int, b.masters)
	for _, f := range b.plan.Faults {
		faults[f.Master[0]-'A']++
	}
	return string(rune('A' + slices.Index(faults, slices.Min(faults))))
}

// addOnAllMasters adds a fault of each master, all before the same step.
func (b *planBuilder) addOnAllMasters(fault string, amount time.Duration) {
	b.add(fault, "A", amount)
	same := b.plan.Faults[len(b.plan.Faults)-1]
	for i := 1; i < b.masters; i++ {
		same.Master = string(rune('A' + i))
		b.plan.Faults = append(b.plan.Faults, same)
	}
}

// work returns how long a holder works. Without a fault the work fits into the lease, unless the lock renews it.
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

// longest is the longest delay or step of a clock that the search draws. It outlasts a token counter, which is kept for ten minutes.
const longest = 15 * time.Minute

// length returns the length of a fault, from a round trip to minutes. Most breaks need a fault that ends while the next holder works. So
// many lengths are just above the lease, or above the timeout after which a client releases its lock.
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

// lag returns for how long a master has not saved or replicated its writes.
func (b *planBuilder) lag() time.Duration {
	switch b.IntN(4) {
	case 0:
		return b.upTo(4 * (latency + jitter)) // it can part two commands in a row
	case 1, 2:
		return b.upTo(TTL)
	}
	return b.spread(longest)
}

// upTo returns whole milliseconds, at least one.
func (b *planBuilder) upTo(most time.Duration) time.Duration {
	return time.Duration(1+b.IntN(int(most.Milliseconds()))) * time.Millisecond
}

// spread is like upTo, but each order of magnitude is about as likely as any other.
func (b *planBuilder) spread(most time.Duration) time.Duration {
	halvings := b.IntN(bits.Len64(uint64(most.Milliseconds())))
	return b.upTo(most >> halvings)
}

// separate calls separateAll in half of the plans.
func (b *planBuilder) separate() {
	if b.IntN(2) == 0 {
		b.separateAll()
	}
}

// separateAll cuts each client off from all masters but a quorum, so that two clients share only a few. Some faults break a lock only then.
func (b *planBuilder) separateAll() {
	if b.masters == b.quorum {
		return
	}
	for client := 1; client <= b.plan.Clients; client++ {
		for _, node := range b.Perm(b.masters)[:b.masters-b.quorum] {
			b.plan.Faults = append(b.plan.Faults, Injection{
				Client: strconv.Itoa(client), Step: 1, Fault: "cut", Master: string(rune('A' + node)),
			})
		}
	}
}
