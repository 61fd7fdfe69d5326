package sim

import (
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/transport/memory"
)

// Timing of a Sentinel group. A test in package live compares these values with real Sentinels.
const (
	// MinElection and MaxElection bound how long a failover takes on top of
	// down-after-milliseconds. Sentinels poll once a second, so the first unanswered PING is sent
	// up to a second late, and the leader observes the promotion a second after requesting it.
	// Split votes are not modeled.
	MinElection = 1250 * time.Millisecond
	MaxElection = 2500 * time.Millisecond

	// replicationTick is the interval of Redis's replication housekeeping, in which replicas
	// connect and masters count their replicas.
	replicationTick = time.Second

	// MinFullSync and MaxFullSync bound how long a restarted master is without replicas. The
	// replicas need a full resynchronization, which since Redis 7 the master delays by 5 s
	// (repl-diskless-sync-delay). One tick passes before that delay and another after it. The
	// harness's real servers disable the delay to save time.
	MinFullSync = 5 * time.Second
	MaxFullSync = MinFullSync + 2*replicationTick
)

// A group turns master A into a [chaos.Sentinel] group. Its two replicas have the same lag and
// never fail.
type group struct {
	chaos.Sentinel
	world  *World
	first  *master // the original master
	outage *outage // nil while the Sentinels can reach the master
}

// An outage is a period during which the Sentinels and replicas cannot reach the master.
type outage struct {
	since   time.Duration
	replica memory.Store // the replicas' data when the outage began
}

// replication records the most recent period during which a master had no replicas.
type replication struct {
	lost, back  time.Duration
	refusesFrom time.Duration // min-replicas-to-write refuses writes in [refusesFrom, back)
	copied      time.Duration // when the full sync after a restart completes
}

// startGroup turns master A into a Sentinel group if settings is non-nil.
func (w *World) startGroup(settings *chaos.Sentinel) {
	if settings != nil {
		w.group = &group{Sentinel: *settings, world: w, first: w.masters[0]}
		w.masters[0].group = w.group
		w.masters[0].keepJournal()
	}
}

func (g *group) master() *master { return g.world.masters[0] }

// watched reports whether m is the master that the Sentinels currently monitor.
func (m *master) watched() bool { return m.group != nil && m.group.master() == m }

// reachable reports whether m responds to other servers.
func (m *master) reachable() bool { return !m.down && !m.isolated && m.host.paused == 0 }

// updateGroup starts or ends an outage as needed. It must be called whenever a fault may have
// changed m's reachability.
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

// beginOutage stops replication and schedules the failover.
func (g *group) beginOutage() {
	m, k := g.master(), g.world.kernel
	o := &outage{since: k.now, replica: m.store.Clone()}
	o.replica.Revert(k.now - g.Lag)
	g.outage = o
	r := &m.replication
	// A master that is still waiting for a full sync lost its replicas earlier, and keeps those
	// times.
	if refusesFrom := k.at(g.MaxLag + g.world.randomDuration(replicationTick)); r.copied <= k.now {
		r.lost, r.refusesFrom = k.now, refusesFrom
	}
	r.back = clock.Forever
	failover := g.Detection() + MinElection + g.world.randomDuration(MaxElection-MinElection)
	k.after(failover, nil, func() {
		if g.outage == o {
			g.promote()
		}
	})
	g.world.obstruct(&m.host, failover)
}

// endOutage resumes replication from the master, whatever data it now holds. It has no effect once
// down-after-milliseconds has elapsed.
func (g *group) endOutage() {
	now := g.world.kernel.now
	if now-g.outage.since <= g.Detection() {
		g.outage = nil
		r := &g.master().replication
		r.back = max(now+g.world.randomDuration(replicationTick), r.copied)
	}
}

// awaitFullSync records that m has restarted and has no replicas yet. If the Sentinels have given
// up on m, it never gets any.
func (m *master) awaitFullSync() {
	now := m.kernel.now
	m.replication = replication{lost: now, back: clock.Forever, refusesFrom: now}
	if m.watched() && m.group.outage == nil {
		m.replication.copied = now + MinFullSync + m.group.world.randomDuration(MaxFullSync-MinFullSync)
		m.replication.back = m.replication.copied
	}
}

// promote replaces the master with a replica. The old master keeps its faults and any clients
// isolated with it.
func (g *group) promote() {
	w, old := g.world, g.master()
	promoted := &master{name: old.name, kernel: w.kernel, group: g, store: g.outage.replica}
	promoted.store.Started = longAgo
	promoted.store.Publish = promoted.publish
	w.masters[0] = promoted
	if w.trace != nil {
		w.trace.promote(old, promoted)
	}
	g.outage = nil
	now := w.kernel.now // the other replica does not need a full sync
	promoted.replication = replication{lost: now, back: now + w.randomDuration(replicationTick), refusesFrom: now}
	w.obstruct(&promoted.host, 0) // clients had to wait for the promotion
	g.switchClients()
	w.record(chaos.Event{
		Actor:     old.name,
		Kind:      chaos.Began,
		Fault:     chaos.FaultDataLoss,
		FaultName: "forget",
		Text:      "is replaced by a replica: " + g.String(),
	})
}

// switchClients redirects every client that can reach the Sentinels to the current master, closing
// its connections to the old one.
func (g *group) switchClients() {
	w := g.world
	for _, c := range w.clients {
		l := &c.links[0]
		old := l.master
		if old == g.master() || c.isolated {
			continue
		}
		l.master = g.master()
		for _, x := range w.exchanges[:w.exchangesUsed] {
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

// abort fails an exchange whose connection was closed by the client. A request still in flight is
// never executed.
func (x *exchange) abort() {
	x.boots = -1 // matches no master, so that arrive refuses the request
	if !x.over {
		c := x.link.client
		c.world.kernel.schedule(0, event{host: &c.host, exchange: x, leg: refused})
	}
}
