package sim

import (
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock/transport/memory"
)

// The times of a Sentinel group. A test of package live compares them with real Sentinels.
const (
	// MinElection and MaxElection bound what a failover takes beyond down-after-milliseconds. Sentinels ask once a second: the first PING
	// without a reply is up to a second late, and the leader sees its promotion a second after it has sent it. The model has no split vote.
	MinElection = 1250 * time.Millisecond
	MaxElection = 2500 * time.Millisecond

	// replicationTick is how often a Redis server looks after its replication: a replica connects, and a master counts its replicas.
	replicationTick = time.Second

	// MinFullSync and MaxFullSync bound the time for which a restarted master has no replica. The replicas need a full copy, and since
	// Redis 7 the master waits 5 s before it sends one (repl-diskless-sync-delay). A tick passes before that wait, and another after it.
	// The real servers of the harness do without that wait, to save time.
	MinFullSync = 5 * time.Second
	MaxFullSync = MinFullSync + 2*replicationTick
)

// A group makes master A a [chaos.Sentinel] group. Both replicas have the same lag, and no faults.
type group struct {
	chaos.Sentinel
	world  *World
	first  *master // at the start of the run
	outage *outage // nil while the Sentinels reach the master
}

// An outage is a time in which the Sentinels and the replicas do not reach the master.
type outage struct {
	since   time.Duration
	replica memory.Store // what the replicas had then
}

// replication has the latest time in which a master had no replica.
type replication struct {
	lost, back  time.Duration
	refusesFrom time.Duration // with min-replicas-to-write, the master refuses writes from here until back
	copied      time.Duration // the end of the full copy after a restart
}

// startGroup makes master A a Sentinel group, if there are settings.
func (w *World) startGroup(settings *chaos.Sentinel) {
	if settings != nil {
		w.group = &group{Sentinel: *settings, world: w, first: w.masters[0]}
		w.masters[0].group = w.group
		w.masters[0].keepJournal()
	}
}

func (g *group) master() *master { return g.world.masters[0] }

// upTo returns a random time below d.
func (g *group) upTo(d time.Duration) time.Duration {
	return time.Duration(g.world.random.Uint64N(uint64(d)))
}

// watched reports whether the master is the one that Sentinels watch.
func (m *master) watched() bool { return m.group != nil && m.group.master() == m }

// reachable reports whether other servers get replies from the master.
func (m *master) reachable() bool { return !m.down && !m.isolated && m.host.paused == 0 }

// updateGroup must be called when a fault may have changed whether the master is reachable.
func (m *master) updateGroup() {
	if !m.watched() {
		return
	}
	switch g := m.group; {
	case g.outage == nil && !m.reachable():
		g.beginOutage()
	case g.outage != nil && m.reachable():
		g.endOutage()
	}
}

// beginOutage stops the replication, and plans the failover.
func (g *group) beginOutage() {
	m, k := g.master(), g.world.kernel
	o := &outage{since: k.now, replica: m.store.Clone()}
	o.replica.Revert(k.now - g.Lag)
	g.outage = o
	r := &m.replication
	if refusesFrom := k.at(g.MaxLag + g.upTo(replicationTick)); r.copied <= k.now {
		r.lost, r.refusesFrom = k.now, refusesFrom
	}
	r.back = clock.Forever
	failover := g.Detection() + MinElection + g.upTo(MaxElection-MinElection)
	k.after(failover, nil, func() {
		if g.outage == o {
			g.promote()
		}
	})
	g.world.obstruct(&m.host, failover)
}

// endOutage lets the replicas follow the master again, with whatever data it has. After down-after-milliseconds that is too late.
func (g *group) endOutage() {
	now := g.world.kernel.now
	if now-g.outage.since <= g.Detection() {
		g.outage = nil
		r := &g.master().replication
		r.back = max(now+g.upTo(replicationTick), r.copied)
	}
}

// awaitFullSync notes that a master has restarted, and has no replica yet. If the Sentinels have given it up, it never gets one.
func (m *master) awaitFullSync() {
	now := m.kernel.now
	m.replication = replication{lost: now, back: clock.Forever, refusesFrom: now}
	if m.watched() && m.group.outage == nil {
		m.replication.copied = now + MinFullSync + m.group.upTo(MaxFullSync-MinFullSync)
		m.replication.back = m.replication.copied
	}
}

// promote replaces the master by a replica. The old master keeps its faults, and the clients that are isolated with it.
func (g *group) promote() {
	w, old := g.world, g.master()
	promoted := &master{name: old.name, kernel: w.kernel, group: g, store: g.outage.replica}
	promoted.store.Started, promoted.store.Publish = longAgo, promoted.publish
	w.masters[0], g.outage = promoted, nil
	now := w.kernel.now // the other replica needs no full copy
	promoted.replication = replication{lost: now, back: now + g.upTo(replicationTick), refusesFrom: now}
	w.obstruct(&promoted.host, 0) // the clients have waited for it
	g.switchClients()
	w.record(chaos.Event{Actor: old.name, Kind: chaos.Began, Fault: chaos.FaultDataLoss, Text: "is replaced by a replica: " + g.String()})
}

// switchClients sends all clients that reach the Sentinels to the present master. They close their connections to the old one.
func (g *group) switchClients() {
	w := g.world
	for _, c := range w.clients {
		l := &c.links[0]
		old := l.master
		if old == g.master() || c.isolated {
			continue
		}
		l.master = g.master()
		for _, x := range w.exchanges[:w.exchanged] {
			if x.link == l {
				x.abort()
			}
		}
		old.subscriptions = slices.DeleteFunc(old.subscriptions, func(s *subscription) bool {
			if s.link == l {
				s.disconnect()
			}
			return s.link == l
		})
	}
}

// abort ends an exchange whose connection the client has closed. If its request is still on its way, no master executes it.
func (x *exchange) abort() {
	x.boots = -1
	if !x.over {
		c := x.link.client
		c.world.kernel.plan(0, event{host: &c.host, exchange: x, leg: refused})
	}
}
