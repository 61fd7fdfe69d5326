package sim

import (
	"time"

	"github.com/quorumlock/quorumlock/internal/rejoin"
	"github.com/quorumlock/quorumlock/internal/transport/memory"
)

// MasterName returns the name of the master with the zero-based index i: A, B and so on.
func MasterName(i int) string { return string(rune('A' + i)) }

// masterIndex is the inverse of MasterName.
func masterIndex(name string) int { return int(name[0] - 'A') }

// epoch is the wall-clock time at the start of a run.
var epoch = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// A master is a simulated Redis master.
type master struct {
	name   string
	kernel *kernel
	host   host          // paused while the master hangs
	offset time.Duration // how far the master's clock is ahead
	down   bool          // killed and not yet restarted
	upAt   time.Duration // when all pending reboots complete
	boots  int           // calls to disconnect; requests sent before the last one are refused
	store  memory.Store
	disk   disk

	subscriptions []*subscription

	isolated    bool   // can reach only isolated clients
	group       *group // nil without Sentinel
	replication replication
}

// reset returns the master to its initial, empty state. Only some faults need a journal.
func (m *master) reset(journal bool) {
	m.host = host{backlog: m.host.backlog[:0]}
	m.offset = 0
	m.down = false
	m.upAt = 0
	m.boots = 0
	m.subscriptions = m.subscriptions[:0]
	m.store.Publish = m.publish
	m.isolated = false
	m.group = nil
	m.replication = replication{}
	m.disk = disk{}
	m.store.Clear()
	m.store.Started, m.store.Info = longAgo, rejoin.Report{}
	m.store.Journal(nil)
	if journal {
		m.keepJournal()
	}
}

// keepJournal starts recording writes, so that a fault can revert them.
func (m *master) keepJournal() {
	m.store.Journal(func() time.Duration {
		m.disk.write(m.kernel.now)
		return m.kernel.now
	})
}

// longAgo is the start time of the masters in a new run.
var longAgo = epoch.Add(-24 * time.Hour)

// wall returns the time on the master's clock.
func (m *master) wall() time.Time { return epoch.Add(m.kernel.now + m.offset) }

// kill takes the master down until start is called.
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

// restart closes all connections to the master and resets its uptime.
func (m *master) restart() {
	m.disconnect()
	m.store.Restart(m.wall())
	m.awaitFullSync()
}

// lackAppendOnlyFile completes a restart without an append-only file, which the master then reports.
func (m *master) lackAppendOnlyFile() {
	m.store.Clear()
	m.store.Info.Volatile = true
}

// disconnect closes all connections to the master.
func (m *master) disconnect() {
	m.boots++
	for _, s := range m.subscriptions {
		s.disconnect()
	}
	m.subscriptions = nil
}
