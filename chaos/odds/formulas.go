package odds

import (
	"math"
	"time"

	"github.com/quorumlock/quorumlock/chaos/sim"
)

// A Basis says what a figure rests on.
type Basis string

// The bases. A figure that was counted has none.
const (
	Guarantee Basis = "guarantee" // the documentation of package redlock rules the event out
	Formula   Basis = "formula"
	Bound     Basis = "bound" // a formula that depends on exact timing, and may be far too high
)

// Tolerance is the factor by which a result of the simulation or of real servers may exceed a formula.
const Tolerance = 3

// A Risk is what one fault at a random moment does to one name.
type Risk struct {
	Basis      Basis
	DoubleRuns float64 // the mean
	Chance     float64 // of at least one
}

// Allows reports whether a count of double runs fits the risk. The count is per name and fault.
func (r Risk) Allows(counted Estimate) bool {
	if r.Basis == Guarantee {
		return counted.Value == 0
	}
	return counted.Low <= Tolerance*r.DoubleRuns
}

// negligible is what a formula's 0 stands for in a range, because only a guarantee rules an event out.
const negligible = 1e-9

func (r Risk) twoHolders() Chance {
	if r.Basis == Guarantee {
		return Chance{Basis: Guarantee}
	}
	return Chance{Estimate: Estimate{Value: r.Chance, High: min(1, max(Tolerance*r.Chance, negligible))}, Basis: r.Basis}
}

// Risk returns the formula's result for a row and a fault.
func (n Numbers) Risk(r Row, f Fault) Risk {
	risk := n.formula(r, f)
	if risk.Basis == Formula && (f == ClockJump || f == AllClocksJump) && n.waitersMissClockJumps() {
		risk.Basis = Bound
	}
	return risk
}

// waitersMissClockJumps reports whether the formula for a clock jump can be far too high. The formula lets a waiter look at random moments.
// With a short lease, the waiter looks only when the lease that it has seen would end. During long work, that is just after an extension,
// so the waiter rarely finds the key that a clock jump has removed between two extensions.
func (n Numbers) waitersMissClockJumps() bool {
	return n.waits() && n.Lease <= 6*time.Second && n.hold() >= 10*n.Lease
}

func (n Numbers) formula(r Row, f Fault) Risk {
	m := n.model()
	once := func(basis Basis, x float64) Risk { return Risk{basis, x, x} }
	switch {
	case f == Pause:
		return once(Formula, m.paused())
	case r.Sentinel:
		return m.withSentinel(r, f)
	case n.keepsKeys(r, f) || r.rejoin && f != ClockJump && f != AllClocksJump:
		return Risk{Basis: Guarantee}
	case r.Masters == 1 || f == AllClocksJump:
		return once(Formula, m.onOneMaster(f))
	case f == RollingRestart:
		return once(Formula, m.rolling(r))
	case f == Partition:
		return once(Formula, m.partitioned(r))
	}
	return once(Bound, min(m.onOneMaster(f), m.beforeRepair(f.downtime(n).Seconds())))
}

// keepsKeys reports whether any two quorums of independent masters share one that keeps its keys in spite of the fault.
func (n Numbers) keepsKeys(r Row, f Fault) bool {
	switch f {
	case Death, Cut, Pause:
		return true
	case RollingRestart, AllClocksJump:
		return false
	}
	return r.mayBeFaulty() > 0 || f == PowerLoss && n.Fsync == 0
}

// damage returns the chance of a lost update in spite of a guard. It needs two holders, and a master that has lost a counter.
func (n Numbers) damage(r Row, f Fault) Chance {
	risk := n.Risk(r, f)
	if risk.Basis == Guarantee || f == Pause || f == ClockJump || f == AllClocksJump {
		return Chance{Basis: Guarantee}
	}
	return Chance{Estimate: Estimate{High: risk.twoHolders().High}, Basis: Bound}
}

// paused is for a client that stands still. It matters only if it is the holder. The waiters know when its lease ends.
func (m model) paused() float64 {
	return m.doubleRunsOf(func(at moment) exposure {
		return exposure{m.lease - at.phase, m.Pause.Seconds() + m.trip, m.trip}
	}) / float64(m.Clients)
}

// onOneMaster is for a fault that hits all copies of the key.
func (m model) onOneMaster(f Fault) float64 {
	switch f {
	case Death, Cut:
		return 0
	case PowerLoss:
		return m.powerLoss()
	case ClockJump, AllClocksJump:
		return m.doubleRunsOf(func(at moment) exposure {
			e := exposure{from: max(0, m.lease-at.phase-m.ClockStep.Seconds()), to: min(m.work-at.age, m.nextExtension(at, 0))}
			if m.waits() && e.from < e.to {
				e.from = 0 // a waiter that looks before the key ends sees when to come back
			}
			return e
		})
	}
	return m.afterLoss(math.Inf(1), m.Restart.Seconds())
}

// powerLoss is for a master that starts an fsync after a write as soon as the last fsync is old enough. So a grant waits for a part of the
// interval on a busy master, and not at all on a quiet one, unless a release has just started an fsync. If an earlier holder's key comes
// back, it keeps the rivals out.
func (m model) powerLoss() float64 {
	if m.Fsync == 0 {
		return 0
	}
	loses := func(wait float64) float64 {
		return m.afterLoss(wait+sim.FsyncTime.Seconds()+m.trip, m.Restart.Seconds())
	}
	interval, busy := m.Fsync.Seconds(), m.diskIsBusy()
	onBusy, onQuiet := (loses(interval/6)+loses(interval/2)+loses(interval))/3, loses(0)
	if m.queues() && m.Shape == Random && m.work <= m.beat {
		onBusy *= 1 - m.load()
	}
	if m.queues() && m.Shape == Random && m.work > interval {
		onQuiet += m.load() * (loses(interval) - onQuiet)
	}
	return busy*onBusy + (1-busy)*onQuiet
}

// diskIsBusy returns the chance that earlier writes delay the fsync of a write. It counts only the writes of these locks.
func (m model) diskIsBusy() float64 {
	if m.Shape == Cron && m.Names > 1 || m.beat < min(m.work, m.Fsync.Seconds()) {
		return 1
	}
	return chanceWithin(float64(m.Names)*2*m.grants+float64(m.Names-1)*m.busy()/m.beat, m.Fsync.Seconds())
}

// rolling is for masters that restart empty one by one. A rival needs a quorum without the key. One of these may have been down at the
// grant, so the job must span the restarts of the others. An extension in that span repairs the key.
func (m model) rolling(r Row) float64 {
	down := m.Restart.Seconds()
	span, atRisk := float64(r.quorum()-1)*down, m.work
	if !m.waits() && (m.Shape == Cron || m.Duplicates > 0) {
		atRisk = m.spread()
	}
	quorums := float64(1 + r.mayBeDown()) // that are empty, one after the other
	x := m.onSeveralMasters().afterLossWithWake(math.Inf(1), span, m.backoff(0))
	x *= min(quorums, 1+(quorums-1)*down/max(atRisk-span, down))
	if r.mayBeDown() > 0 {
		x *= min(1, quorums*max(0, 1-span/m.beat))
	}
	return min(1, x)
}

// cutOff returns the number of the clients on the smaller side of a cut or a partition, and their share.
func (m model) cutOff() (clients int, share float64) {
	return m.Clients / 2, float64(m.Clients/2) / float64(m.Clients)
}

// partitioned is for a holder that reaches only a quorum, of which one master restarts, and a rival that reaches all masters.
func (m model) partitioned(r Row) float64 {
	clients, share := m.cutOff()
	return share * float64(r.quorum()) / float64(r.Masters) * m.against(m.Clients-clients).onSeveralMasters().onOneMaster(Restart)
}

// beforeRepair is for one faulty master of three, five or seven. A holder has its key on all masters, unless a rival has asked for the
// free lock within the same round trip. Then the holder repairs the rest within two round trips, and only a fault before that matters.
func (m model) beforeRepair(down float64) float64 {
	contested := m.rivals * m.trip / m.spread()
	if m.Shape == Random {
		contested = (1-m.busy())*m.Rate*m.trip + m.Duplicates*m.trip/m.spread()
	}
	return m.grants * min(1, contested) * max(0, 2*m.trip-down)
}

// afterMasterDies returns the wait for a free lock.
func (n Numbers) afterMasterDies(r Row) Wait {
	retry := n.model().backoff(n.Outage.Seconds())
	switch {
	case r.mayBeDown() > 0:
		return Wait{Median: n.RoundTrip, Longest: 2 * n.RoundTrip}
	case r.Sentinel && n.Outage > n.DownAfter:
		return Wait{Median: min(n.Outage, n.failover()), Longest: min(n.Outage, n.DownAfter+sim.MaxElection) + seconds(retry)}
	}
	return Wait{Median: n.Outage, Longest: n.Outage + seconds(retry)}
}

// afterHolderDies returns the wait for the end of its lease.
func (n Numbers) afterHolderDies() Wait {
	return Wait{Median: n.Lease - min(n.hold(), n.Lease/3)/2, Longest: n.Lease + seconds(n.model().backoff(n.Lease.Seconds())) + 2*n.RoundTrip}
}
