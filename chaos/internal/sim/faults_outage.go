package sim

import (
	"fmt"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
)

// This file defines prolonged outages, during which Sentinels may replace the master. The search
// never generates them.

// killFor kills m, and records that it stays down for at least d. The caller schedules the restart.
func (w *World) killFor(m *master, d time.Duration) {
	m.upAt = max(m.upAt, w.kernel.at(d))
	m.kill()
	w.obstruct(&m.host, d)
}

var kills = injection{
	name:     "kill",
	kind:     chaos.FaultDataLoss,
	onMaster: true,
	amount:   length,
	apply: func(w *World, _ *client, m *master, d time.Duration) string {
		w.killFor(m, d)
		w.kernel.after(d, nil, func() {
			if m.down && w.kernel.now >= m.upAt {
				m.start()
				m.lackAppendOnlyFile()
				if w.trace != nil { // no event marks the restart
					w.trace.readKeys(m, "", chaos.FaultDataLoss)
				}
			}
		})
		return fmt.Sprintf("is killed and restarts empty after %v", d)
	},
}

// isolates partitions the network. One side contains the master, the injection's client and all
// lower-numbered clients. It has no effect while an earlier such partition lasts.
var isolates = injection{
	name:     "isolate",
	kind:     chaos.FaultPartition,
	onMaster: true,
	amount:   length,
	apply: func(w *World, c *client, m *master, d time.Duration) string {
		clients := w.clients[:slices.Index(w.clients, c)+1]
		if clients[0].isolated {
			return "is unaffected, because the network is already partitioned"
		}
		isolate(m, clients, true)
		w.obstruct(&m.host, d)
		for _, isolated := range clients {
			w.obstruct(&isolated.host, d)
		}
		w.kernel.after(d, nil, func() { isolate(m, clients, false) })
		return fmt.Sprintf("is partitioned for %v from all other servers and from clients numbered above %s", d, c.name)
	},
}

// isolate creates or heals a network partition. When it heals, the Sentinels redirect any clients
// whose master was replaced in the meantime.
func isolate(m *master, clients []*client, isolated bool) {
	m.isolated = isolated
	for _, c := range clients {
		c.isolated = isolated
	}
	m.updateGroup()
	if m.group != nil {
		m.group.switchClients()
	}
}
