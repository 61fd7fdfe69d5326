package odds

import (
	"math"
	"time"

	"github.com/quorumlock/quorumlock/chaos/internal/sim"
	"github.com/quorumlock/quorumlock/internal/rejoin"
)

// A Basis describes how a figure was derived.
type Basis string

// The possible bases. A figure obtained by counting has an empty Basis.
const (
	Guarantee Basis = "guarantee" // ruled out by the documented guarantees of package redlock
	Formula   Basis = "formula"
	Bound     Basis = "bound" // a formula that depends on exact timing and may be far too high
)

// Tolerance is the factor by which a result from the simulation or from real servers may exceed a
// formula's prediction.
const Tolerance = 3

// A Risk is the effect on one lock name of a single fault that occurs at a random time.
type Risk struct {
	Basis      Basis
	DoubleRuns float64 // expected number of double runs
	Chance     float64 // probability of at least one double run
}

// Allows reports whether an observed number of double runs, per lock name and fault, is consistent
// with r.
func (r Risk) Allows(counted Estimate) bool {
	if r.Basis == Guarantee {
		return counted.Value == 0
	}
	return counted.Low <= Tolerance*r.DoubleRuns
}

// negligible is the upper bound used when a formula yields 0, because only a guarantee can rule an
// event out.
const negligible = 1e-9

// twoHolders returns r.Chance with an upper bound that allows for [Tolerance].
func (r Risk) twoHolders() Chance {
	if r.Basis == Guarantee {
		return Chance{Basis: Guarantee}
	}
	high := min(1, max(Tolerance*r.Chance, negligible))
	return Chance{Value: r.Chance, High: high, Basis: r.Basis}
}

// Risk returns the risk that the formulas predict for fault f in setup r.
func (n Numbers) Risk(r Row, f Fault) Risk {
	risk := n.formula(r, f)
	if risk.Basis == Formula && (f == ClockJump || f == AllClocksJump) && n.waitersMissClockJumps() {
		risk.Basis = Bound
	}
	return risk
}

// waitersMissClockJumps reports whether the clock jump formula may greatly overestimate the risk.
// The formula assumes that waiters poll at random times, but with a short lease a waiter polls only
// when the lease it last saw is due to expire. During a long job that is just after an extension,
// so the waiter rarely notices that a clock jump expired the key between two extensions.
func (n Numbers) waitersMissClockJumps() bool {
	// Both limits are heuristics. A test confirms that for a leader, the formula is more than ten
	// times too high with a lease of 6 s, but not with one of 7 s.
	return n.waits() && n.Lease <= 6*time.Second && n.hold() >= 10*n.Lease
}

// formula selects and evaluates the formula for r and f.
func (n Numbers) formula(r Row, f Fault) Risk {
	m := n.model()
	// If a fault causes at most one double run, the expected number equals the probability.
	once := func(basis Basis, x float64) Risk { return Risk{basis, x, x} }
	switch {
	case f == Pause:
		return once(Formula, m.paused())
	case r.Sentinel:
		return m.withSentinel(r, f)
	case n.keepsKeys(r, f) || r.noticesRestart(f) || r.rejoin && f != ClockJump && f != AllClocksJump:
		return Risk{Basis: Guarantee}
	case r.Masters == 1 || f == AllClocksJump:
		return once(Formula, m.onOneMaster(f))
	case f == RollingRestart:
		return once(Formula, m.rolling(r))
	}
	return once(Bound, min(m.onOneMaster(f), m.beforeRepair(f.downtime(n).Seconds())))
}

// keepsKeys reports whether any two quorums of independent masters share a master that retains its
// keys despite f.
func (n Numbers) keepsKeys(r Row, f Fault) bool {
	switch f {
	case Death, Cut, Pause:
		return true
	case RollingRestart, AllClocksJump:
		return false
	}
	return r.mayBeFaulty() > 0 || f == PowerLoss && n.Fsync == 0
}

// noticesRestart reports whether f restarts one master empty while every quorum includes an older
// one. Even a new client then gives the empty master no vote for one lease.
func (r Row) noticesRestart(f Fault) bool { return r.Masters > 1 && (f == Restart || f == Partition) }

// startsProcesses reports whether each job runs in a new process, as under cron. In the other
// shapes, the clients have used the masters before, so they notice every restart.
func (n Numbers) startsProcesses() bool { return n.Shape == Cron }

// afterEmptyRestart returns the expected number of double runs when a quorum is back empty after
// down seconds, and no master with its data is left. Only a new process counts those masters' votes.
func (m model) afterEmptyRestart(down, wake float64) float64 {
	if !m.startsProcesses() {
		return 0
	}
	m.onlyNew = true
	return m.afterLossWithWake(math.Inf(1), down, wake)
}

// keepsTokensApart reports whether two holders are guaranteed to have different tokens despite f. A
// repeated token requires both two holders and a master that lost its token counter.
func (n Numbers) keepsTokensApart(r Row, f Fault) bool {
	return n.Risk(r, f).Basis == Guarantee || f == Pause || f == ClockJump || f == AllClocksJump
}

// paused returns the expected number of double runs when a client pauses. The pause matters only if
// that client is the holder, and the waiters know when its lease expires.
func (m model) paused() float64 {
	return m.doubleRunsOf(func(at moment) exposure {
		return exposure{from: m.lease - at.phase, to: m.Pause.Seconds() + m.trip, wake: m.trip}
	}) / float64(m.Clients)
}

// onOneMaster returns the expected number of double runs for a fault that affects every copy of the
// key.
func (m model) onOneMaster(f Fault) float64 {
	switch f {
	case Death, Cut:
		return 0
	case PowerLoss:
		return m.powerLoss()
	case ClockJump, AllClocksJump:
		return m.doubleRunsOf(func(at moment) exposure {
			e := exposure{
				from: max(0, m.lease-at.phase-m.ClockStep.Seconds()),
				to:   min(m.work-at.age, m.nextExtension(at, 0)),
			}
			if m.waits() && e.from < e.to {
				e.from = 0 // a waiter that polls before the key expires learns when to retry
			}
			return e
		})
	}
	return m.afterEmptyRestart(m.Restart.Seconds(), m.backoff(m.Restart.Seconds()))
}

// powerLoss returns the expected number of double runs when a master loses power.
//
// After a write, the master starts an fsync as soon as the previous one is old enough. On a busy
// master, a grant's fsync is therefore delayed by part of the fsync interval. On an idle master it
// is not delayed at all, unless a release has just triggered an fsync. If an earlier holder's key
// reappears, it keeps rivals out.
func (m model) powerLoss() float64 {
	if m.Fsync == 0 {
		return 0
	}
	doubleRuns := func(fsyncDelay float64) float64 {
		return m.afterLoss(fsyncDelay+sim.FsyncTime.Seconds()+m.trip, m.Restart.Seconds())
	}
	interval := m.Fsync.Seconds()
	busy := m.diskIsBusy()
	// Average over a short, a medium and the longest delay. The three points are a heuristic.
	onBusy := (doubleRuns(interval/6) + doubleRuns(interval/2) + doubleRuns(interval)) / 3
	onIdle := doubleRuns(0)
	if m.queues() && m.Shape == Random && m.work <= m.extendEvery {
		// A job had to wait with probability load, and then an earlier holder's key reappears.
		onBusy *= 1 - m.load()
	}
	if m.queues() && m.Shape == Random && m.work > interval {
		// A job that had to wait is granted the lock just after a release has triggered an fsync.
		onIdle += m.load() * (doubleRuns(interval) - onIdle)
	}
	return busy*onBusy + (1-busy)*onIdle
}

// diskIsBusy returns the probability that earlier writes delay a write's fsync. Only writes for the
// modeled locks are considered.
func (m model) diskIsBusy() float64 {
	if m.Shape == Cron && m.Names > 1 || m.extendEvery < min(m.work, m.Fsync.Seconds()) {
		return 1
	}
	// Each job writes twice, to acquire and to release. The holders of the other locks also write
	// once per extension.
	return chanceWithin(float64(m.Names)*2*m.grants+float64(m.Names-1)*m.busy()/m.extendEvery, m.Fsync.Seconds())
}

// rolling returns the expected number of double runs when the masters restart empty one by one. A
// rival needs a quorum of masters that lack the key. One of them may have been down at the time of
// the grant, so the job must span the restarts of the rest. An extension during that span repairs
// the key.
func (m model) rolling(r Row) float64 {
	down := m.Restart.Seconds()
	span := float64(r.quorum()-1) * down
	atRisk := m.spread()                  // only new processes are rivals
	quorums := float64(1 + r.mayBeDown()) // number of quorums emptied in succession
	x := m.onSeveralMasters().afterEmptyRestart(span, m.backoff(0))
	// Each quorum catches the jobs that start in a window of length atRisk-span. The windows are
	// one restart apart and may overlap, so scale from one window to their union.
	x *= min(quorums, 1+(quorums-1)*down/max(atRisk-span, down))
	if r.mayBeDown() > 0 {
		// No extension falls within a given quorum's span with probability 1 - span/extendEvery.
		// The sum over the quorums bounds the probability that this holds for any of them.
		x *= min(1, quorums*max(0, 1-span/m.extendEvery))
	}
	return min(1, x)
}

// cutOff returns the number and fraction of clients on the smaller side of a Cut or Partition.
func (m model) cutOff() (clients int, share float64) {
	return m.Clients / 2, float64(m.Clients/2) / float64(m.Clients)
}

// beforeRepair bounds the double runs caused by one faulty master out of three, five or seven. A
// holder's key is on every master unless a rival requested the free lock within the same round
// trip. In that case the holder repairs the remaining masters within two round trips, and only a
// fault before the repair matters.
func (m model) beforeRepair(down float64) float64 {
	// contested is the expected number of rival requests within a round trip of the holder's.
	contested := m.rivals * m.trip / m.spread()
	if m.Shape == Random {
		contested = (1-m.busy())*m.Rate*m.trip + m.Duplicates*m.trip/m.spread()
	}
	return m.grants * min(1, contested) * max(0, 2*m.trip-down)
}

// afterMasterDies returns how long it takes to acquire a free lock after a master dies.
func (n Numbers) afterMasterDies(r Row) Wait {
	retry := n.model().backoff(n.Outage.Seconds())
	switch {
	case r.mayBeDown() > 0:
		return Wait{Median: n.RoundTrip, Longest: 2 * n.RoundTrip}
	case r.Sentinel && n.Outage > n.DownAfter:
		return Wait{
			Median:  min(n.Outage, n.failover()),
			Longest: min(n.Outage, n.DownAfter+sim.MaxElection) + seconds(retry),
		}
	}
	return Wait{Median: n.Outage, Longest: n.Outage + seconds(retry)}
}

// withoutVote returns how long a master has no vote after an empty restart. The
// client rounds the lease up to whole seconds, and adds one for the error of the uptime.
func (n Numbers) withoutVote() time.Duration { return rejoin.AfterStart(n.Lease, 0) }

// afterHolderDies returns how long a client waits for a dead holder's lease to expire. The median
// assumes that the holder dies halfway through its job or an extension interval, whichever is
// shorter.
func (n Numbers) afterHolderDies() Wait {
	return Wait{
		Median:  n.Lease - min(n.hold(), n.Lease/3)/2,
		Longest: n.Lease + seconds(n.model().backoff(n.Lease.Seconds())) + 2*n.RoundTrip,
	}
}
