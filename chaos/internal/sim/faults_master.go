package sim

import (
	"fmt"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
)

// This file defines the faults that affect masters.

var masterHang = Fault{
	Name: "master-hang", About: "a master hangs and later resumes",
	Uses: []injection{hangs},
	Draw: func(b *planBuilder) { b.add("hang", b.master(), b.length()) },
}

var hangs = injection{
	name:     "hang",
	kind:     chaos.FaultPause,
	onMaster: true,
	amount:   length,
	apply: func(w *World, _ *client, m *master, d time.Duration) string {
		w.kernel.pause(&m.host, d)
		if m.watched() {
			m.updateGroup()
			w.kernel.after(d, nil, m.updateGroup)
		}
		w.obstruct(&m.host, d)
		return fmt.Sprintf("hangs for %v", d)
	},
}

// oneMasterFault returns a fault that may partition the clients, and applies i to a random master.
// drawAmount is nil if i takes no amount.
func oneMasterFault(name, about string, i injection, drawAmount func(*planBuilder) time.Duration) Fault {
	draw := func(b *planBuilder) {
		b.maybePartition()
		master, amount := b.master(), time.Duration(0)
		if drawAmount != nil {
			amount = drawAmount(b)
		}
		b.add(i.name, master, amount)
	}
	return Fault{Name: name, About: about, Uses: []injection{cuts, i}, Draw: draw}
}

var masterRestart = oneMasterFault("master-restart",
	"a master is killed and restarts immediately with its data",
	restarts, nil)

var restarts = injection{
	name:     "restart",
	kind:     chaos.FaultRestart,
	onMaster: true,
	amount:   noAmount,
	apply: func(_ *World, _ *client, m *master, _ time.Duration) string {
		m.restart()
		return "restarts with its data"
	},
}

var masterAmnesia = oneMasterFault("master-amnesia",
	"a master without an append-only file is killed and restarts empty",
	restartsEmpty, nil)

var restartsEmpty = injection{
	name:     "restart-empty",
	kind:     chaos.FaultDataLoss,
	onMaster: true,
	amount:   noAmount,
	apply: func(_ *World, _ *client, m *master, _ time.Duration) string {
		m.restart()
		m.lackAppendOnlyFile()
		return "restarts empty, without an append-only file"
	},
}

var masterDiskLoss = oneMasterFault("master-disk-loss",
	"a master loses its disk, and is restored from an old backup",
	restoresBackup, nil)

// restoresBackup empties a master that reports an append-only file, so no client suspects the loss.
var restoresBackup = injection{
	name:     "amnesia",
	kind:     chaos.FaultDataLoss,
	onMaster: true,
	amount:   noAmount,
	apply: func(_ *World, _ *client, m *master, _ time.Duration) string {
		m.restart()
		m.store.Clear()
		return "is restored from an old backup"
	},
}

var masterPowerLoss = oneMasterFault("master-power-loss",
	"a master loses power, and with it its latest writes",
	losesPower, (*planBuilder).lag)

var losesPower = injection{
	name:     "power-loss",
	kind:     chaos.FaultDataLoss,
	onMaster: true,
	amount:   length,
	apply: func(w *World, _ *client, m *master, d time.Duration) string {
		m.restart()
		m.store.Revert(w.kernel.now - d)
		return fmt.Sprintf("loses power and restarts without the last %v of writes", d)
	},
}

var failover = oneMasterFault("failover",
	"a master fails over to a lagging replica",
	failsOver, (*planBuilder).lag)

// failsOver replaces the master with a lagging replica that has the same uptime.
var failsOver = injection{
	name:     "forget",
	kind:     chaos.FaultDataLoss,
	onMaster: true,
	amount:   length,
	apply: func(w *World, _ *client, m *master, d time.Duration) string {
		m.disconnect()
		m.store.Revert(w.kernel.now - d)
		return fmt.Sprintf("fails over to its replica, losing the last %v of writes", d)
	},
}

var masterClockForward = oneMasterFault("master-clock-forward",
	"a master's clock jumps ahead",
	stepsMasterClock, (*planBuilder).length)

var masterClockBack = oneMasterFault("master-clock-back",
	"a master's clock jumps back",
	stepsMasterClock, func(b *planBuilder) time.Duration { return -b.length() })

var stepsMasterClock = injection{
	name:     "clock",
	kind:     chaos.FaultClock,
	onMaster: true,
	amount:   step,
	apply: func(w *World, _ *client, m *master, d time.Duration) string {
		m.offset += d
		w.obstruct(&m.host, -d) // a backward jump makes keys live that much longer
		return fmt.Sprintf("its wall clock jumps by %v", d)
	},
}

var eviction = Fault{
	Name: "eviction", About: "masters under memory pressure evict keys that have a TTL",
	Uses: []injection{evicts},
	Draw: func(b *planBuilder) {
		for range 1 + b.IntN(b.masters) {
			b.add("out-of-memory", b.master(), 0)
		}
	},
}

var evicts = injection{
	name:     "out-of-memory",
	kind:     chaos.FaultDataLoss,
	onMaster: true,
	amount:   noAmount,
	apply: func(_ *World, _ *client, m *master, _ time.Duration) string {
		m.store.Evict()
		return "evicts every key that has a TTL"
	},
}

// evictsUnseen is like evicts, for a master that does not report its evictions.
var evictsUnseen = injection{
	name:     "evict",
	kind:     chaos.FaultDataLoss,
	onMaster: true,
	amount:   noAmount,
	apply: func(_ *World, _ *client, m *master, _ time.Duration) string {
		report := m.store.Info
		m.store.Evict()
		m.store.Info = report
		return "evicts every key that has a TTL, and does not report it"
	},
}
