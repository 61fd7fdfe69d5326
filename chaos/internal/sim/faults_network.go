package sim

import (
	"fmt"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
)

// This file defines the faults that affect the network.

var lateWrite = Fault{
	Name: "late-write", About: "a write is delayed on its way to the resource",
	Uses: []injection{delaysWrite},
	Draw: func(b *planBuilder) { b.add("late-write", "", b.length()) },
}

var delaysWrite = injection{
	name:   "late-write",
	kind:   chaos.FaultPacket,
	amount: length,
	apply: func(_ *World, c *client, _ *master, d time.Duration) string {
		c.lateWrite = d
		return fmt.Sprintf("its next write is delayed for %v", d)
	},
}

var latePackets = Fault{
	Name: "late-packets", About: "requests and replies are delayed",
	Uses: []injection{delaysRequest, delaysReply},
	Draw: func(b *planBuilder) {
		if b.IntN(4) == 0 {
			// Stay within the timeouts, so that the client gets a lock with little of its lease
			// left.
			b.addOnAllMasters("late-reply", b.upTo(TTL/2))
			return
		}
		for range 1 + b.IntN(5) {
			b.add([]string{"late-request", "late-reply"}[b.IntN(2)], b.master(), b.length())
		}
	},
}

var delaysRequest = injection{
	name:     "late-request",
	kind:     chaos.FaultPacket,
	onMaster: true,
	amount:   length,
	apply: func(w *World, c *client, m *master, d time.Duration) string {
		w.link(c, m).lateRequest = d
		return fmt.Sprintf("the next request from client %s is delayed for %v", c.name, d)
	},
}

var delaysReply = injection{
	name:     "late-reply",
	kind:     chaos.FaultPacket,
	onMaster: true,
	amount:   length,
	apply: func(w *World, c *client, m *master, d time.Duration) string {
		w.link(c, m).lateReply = d
		return fmt.Sprintf("its next reply to client %s is delayed for %v", c.name, d)
	},
}

var lostPackets = Fault{
	Name: "lost-packets", About: "requests and replies are lost, or each client is partitioned from a minority of the masters",
	Uses: []injection{losesRequest, losesReply, cuts},
	Draw: func(b *planBuilder) {
		if hasMinority := b.masters > b.quorum; hasMinority && b.IntN(4) == 0 {
			b.partitionClients()
			return
		}
		for range 1 + b.IntN(3) {
			b.add([]string{"lose-request", "lose-reply"}[b.IntN(2)], b.master(), 0)
		}
	},
}

var losesRequest = injection{
	name:     "lose-request",
	kind:     chaos.FaultPacket,
	onMaster: true,
	amount:   noAmount,
	apply: func(w *World, c *client, m *master, _ time.Duration) string {
		w.link(c, m).loseRequest = true
		return "the next request from client " + c.name + " is lost"
	},
}

var losesReply = injection{
	name:     "lose-reply",
	kind:     chaos.FaultPacket,
	onMaster: true,
	amount:   noAmount,
	apply: func(w *World, c *client, m *master, _ time.Duration) string {
		w.link(c, m).loseReply = true
		return "its next reply to client " + c.name + " is lost"
	},
}

// cuts permanently partitions a client from a master. The master faults use it too; see
// [planBuilder.maybePartition].
var cuts = injection{
	name:     "cut",
	kind:     chaos.FaultPartition,
	onMaster: true,
	amount:   noAmount,
	apply: func(w *World, c *client, m *master, _ time.Duration) string {
		w.link(c, m).cut = true
		return "is partitioned from"
	},
}

// drops is a temporary partition. The search never generates it.
var drops = injection{
	name:     "drop",
	kind:     chaos.FaultPacket,
	onMaster: true,
	amount:   length,
	apply: func(w *World, c *client, m *master, d time.Duration) string {
		l := w.link(c, m)
		l.drops++
		w.obstruct(&m.host, d)
		w.kernel.after(d, nil, func() { l.drops-- })
		return fmt.Sprintf("its packets to and from client %s are lost for %v", c.name, d)
	},
}

func (w *World) link(c *client, m *master) *link { return &c.links[masterIndex(m.name)] }
