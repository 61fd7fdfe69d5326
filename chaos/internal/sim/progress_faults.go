package sim

import (
	"fmt"
	"strconv"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
)

// ProgressFaults returns the faults under which the search checks progress. Each is applied to a
// random [Service].
func ProgressFaults() []Fault {
	return []Fault{
		progressFault("distances", "competing clients have different latencies",
			func(*planBuilder) {}),
		progressFault("network-stall", "the network briefly stalls for some clients",
			(*planBuilder).stall, stalls),
		progressFault("clients-die", "some clients die together, and their connections close",
			func(b *planBuilder) { b.killSome(crashes) }, crashes),
		progressFault("clients-vanish", "some clients vanish together, but their connections stay open",
			func(b *planBuilder) { b.killSome(vanishes) }, vanishes),
		progressFault("rolling-restart", "the masters reboot one at a time while a client holds the lock",
			(*planBuilder).rollingRestart, reboots, stays),
		leaderFault("leader-vanishes", "a leader vanishes",
			func(*planBuilder) int { return 0 }),
		leaderFault("standbys-vanish", "a leader vanishes together with some standbys",
			func(b *planBuilder) int { return b.plan.Clients - 1 - b.survivors() }),
	}
}

func leaderFault(name, about string, standbys func(*planBuilder) int) Fault {
	f := progressFault(name, about, func(b *planBuilder) { b.killLeader(standbys(b)) }, vanishes)
	f.hasLeader = true
	return f
}

func progressFault(name, about string, draw func(*planBuilder), uses ...injection) Fault {
	return Fault{
		Name:     name,
		About:    about,
		Progress: true,
		Uses:     append(uses, movesAway, isAbsent),
		Draw: func(b *planBuilder) {
			b.service()
			draw(b)
		},
	}
}

// between returns a random duration in [least, most], in whole milliseconds.
func (b *planBuilder) between(least, most time.Duration) time.Duration {
	return least + time.Duration(b.IntN(int((most-least).Milliseconds())+1))*time.Millisecond
}

// addAt adds a client fault at a fixed time.
func (b *planBuilder) addAt(at time.Duration, client int, fault injection, amount time.Duration) {
	b.plan.Faults = append(b.plan.Faults, Injection{
		Client: strconv.Itoa(client),
		At:     at,
		Fault:  fault.name,
		Amount: amount,
	})
}

// service generates the load. Some clients are far from the masters, and some start late.
func (b *planBuilder) service() {
	p := b.plan
	if b.IntN(2) == 0 {
		p.Clients = 2 + b.IntN(p.Clients) // with few clients, the same competitor keeps winning
	} else {
		p.Clients += 1 + b.IntN(2*p.Clients)
	}
	p.Rounds = 1
	p.Work = b.between(50*time.Millisecond, 400*time.Millisecond)
	p.Lease = time.Duration(1+b.IntN(3)) * time.Second
	p.For = p.Lease + 5*time.Second
	p.Rest = time.Duration(b.IntN(2)) * b.between(0, time.Second)
	distant := b.IntN(5) // distant clients out of every four
	for client := 1; client <= p.Clients; client++ {
		if b.IntN(4) < distant {
			b.moveAway(client)
		}
		if client > 1 && b.IntN(3) == 0 {
			b.addAt(setupTime, client, isAbsent, b.between(time.Millisecond, time.Second))
		}
	}
}

func (b *planBuilder) moveAway(client int) {
	b.addAt(setupTime, client, movesAway, b.between(time.Millisecond, 20*time.Millisecond))
}

// stall holds up some clients' packets, either during their first round or at a random time.
// Distant clients stall more often.
func (b *planBuilder) stall() {
	for range 1 + b.IntN(3) {
		d := b.between(50*time.Millisecond, 1500*time.Millisecond)
		client := 1 + b.IntN(1+b.IntN(b.plan.Clients)) // biased toward a shared lock's few writers
		if b.IntN(2) == 0 {
			b.moveAway(client)
		}
		if b.IntN(3) == 0 {
			b.addAt(b.between(setupTime, 2*time.Second), client, stalls, d)
			continue
		}
		step := 1 + b.IntN(1+b.masters)
		b.plan.Faults = append(b.plan.Faults, Injection{
			Client: strconv.Itoa(client),
			Step:   step,
			Fault:  stalls.name,
			Amount: d,
		})
	}
}

// survivors picks how many clients stay alive. It is biased toward small numbers, because any
// survivor may wake the rest.
func (b *planBuilder) survivors() int { return 1 + b.IntN(1+b.IntN(b.plan.Clients-1)) }

// killSome kills several clients simultaneously, as a machine or zone failure would.
func (b *planBuilder) killSome(fault injection) {
	at := b.between(100*time.Millisecond, 2*time.Second)
	for _, i := range b.Perm(b.plan.Clients)[b.survivors():] {
		b.addAt(at, i+1, fault, 0)
	}
}

// killLeader gives client 1 time to become the leader, then makes it vanish along with the given
// number of standbys.
func (b *planBuilder) killLeader(standbys int) {
	b.plan.Leads, b.plan.Work, b.plan.Rest = true, 0, 0
	at := b.between(time.Second, 3*time.Second)
	b.addAt(at, 1, vanishes, 0)
	for client := 2; client <= b.plan.Clients; client++ {
		b.addAt(setupTime, client, isAbsent, 200*time.Millisecond)
		if client <= 1+standbys {
			b.addAt(at, client, vanishes, 0)
		}
	}
}

// rollingRestart reboots the masters as described in docs/operate/masters.md: each is back up for
// one lease before the next goes down. One client holds the lock until well after the last reboot.
// The first clients, which are the writers if the lock is shared, may be absent.
func (b *planBuilder) rollingRestart() {
	p := b.plan
	at := b.between(time.Second, 2*time.Second)
	down := b.between(10*time.Millisecond, 2*p.Lease)
	for _, i := range b.Perm(b.masters) {
		p.Faults = append(p.Faults, Injection{
			Client: "1",
			At:     at,
			Fault:  reboots.name,
			Master: MasterName(i),
			Amount: down,
		})
		at += down + p.Lease
	}
	p.For = at + 8*time.Second
	absent := b.IntN(p.Clients - 1)
	b.addAt(setupTime, p.Clients-b.IntN(p.Clients-absent), stays, p.For-3*time.Second)
	for client := 1; client <= absent; client++ {
		b.addAt(setupTime, client, isAbsent, p.For)
	}
}

// The next three injections configure a client. They have no fault kind and do not excuse any
// delay.

var movesAway = injection{
	name:   "far",
	amount: length,
	apply: func(_ *World, c *client, _ *master, d time.Duration) string {
		for i := range c.links {
			c.links[i].distance = d
			c.links[i].jitter = jitter + d/10
		}
		return fmt.Sprintf("is %v away from the masters", d)
	},
}

var isAbsent = injection{
	name:   "absent",
	amount: length,
	apply: func(w *World, c *client, _ *master, d time.Duration) string {
		c.absentUntil = max(c.absentUntil, w.kernel.at(d))
		return fmt.Sprintf("does not need the lock for %v", d)
	},
}

var stays = injection{
	name:   "stay",
	amount: length,
	apply: func(w *World, c *client, _ *master, d time.Duration) string {
		c.staysUntil = w.kernel.at(d)
		return fmt.Sprintf("will keep the lock until %.3fs", c.staysUntil.Seconds())
	},
}

var stalls = injection{
	name:   "stall",
	kind:   chaos.FaultPacket,
	amount: length,
	apply: func(w *World, c *client, _ *master, d time.Duration) string {
		for i := range c.links {
			c.links[i].stalledUntil = max(c.links[i].stalledUntil, w.kernel.at(d))
		}
		w.obstruct(&c.host, d)
		return fmt.Sprintf("its network stalls for %v", d)
	},
}

var vanishes = injection{
	name:   "vanish",
	kind:   chaos.FaultKill,
	amount: noAmount,
	apply: func(w *World, c *client, _ *master, _ time.Duration) string {
		for i := range c.links {
			c.links[i].cut = true
		}
		w.kernel.crash(&c.host)
		return "vanishes, but its connections stay open"
	},
}

var reboots = injection{
	name:     "reboot",
	kind:     chaos.FaultKill,
	onMaster: true,
	amount:   length,
	apply: func(w *World, _ *client, m *master, d time.Duration) string {
		w.killFor(m, d)
		w.kernel.after(d, nil, func() {
			m.down = w.kernel.now < m.upAt
			m.updateGroup()
			m.restart()
		})
		return fmt.Sprintf("is down for %v, but keeps its data", d)
	},
}
