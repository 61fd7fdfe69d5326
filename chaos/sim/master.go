package sim

import (
	"time"

	"github.com/quorumlock/quorumlock/redlock/transport/memory"
)

// epoch is the time on the wall clocks at the start of a run.
var epoch = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// A master is a simulated Redis master.
type master struct {
	name   string
	kernel *kernel
	host   host // paused if the master hangs
	offset time.Duration
	down   bool          // killed and not restarted yet
	upAt   time.Duration // the end of its reboots
	boots  int           // the number of restarts; packets that were sent before the last one are lost
	store  memory.Store
	disk   disk

	subscriptions []*subscription

	isolated    bool   // it reaches only the isolated clients
	group       *group // nil without Sentinel
	replication replication
}

// reset makes the master new and empty. Only some faults need the journal.
func (m *master) reset(journal bool) {
	m.host, m.offset, m.down, m.upAt, m.boots = host{backlog: m.host.backlog[:0]}, 0, false, 0, 0
	m.subscriptions, m.store.Publish = m.subscriptions[:0], m.publish
	m.isolated, m.group, m.replication, m.disk = false, nil, replication{}, disk{}
	m.store.Clear()
	m.store.Started = longAgo
	m.store.Journal(nil)
	if journal {
		m.keepJournal()
	}
}

func (m *master) keepJournal() {
	m.store.Journal(func() time.Duration {
		m.disk.write(m.kernel.now)
		return m.kernel.now
	})
}

// longAgo is when the masters of a new run have started.
var longAgo = epoch.Add(-24 * time.Hour)

// wall returns the time on the master's clock.
func (m *master) wall() time.Time { return epoch.Add(m.kernel.now + m.offset) }

// kill ends the master until start.
func (m *master) kill() {
	m.down = true
	m.disconnect()
	m.updateGroup()
}

func (m *master) start() {
	m.down = false
	m.updateGroup()
	m.restart()
}

// restart ends all connections to the master and resets its uptime.
func (m *master) restart() {
	m.disconnect()
	m.store.Started = m.wall()
	m.awaitFullSync()
}

// disconnect ends all connections to the master.
func (m *master) disconnect() {
	m.boots++
	for _, s := range m.subscriptions {
		s.disconnect()
	}
	m.subscriptions = nil
}
