package odds

import (
	"math"
	"time"

	"github.com/quorumlock/quorumlock/chaos/internal/sim"
)

// The formulas in this file estimate the double runs caused by one fault in a Sentinel group. See
// exposure.go for their common form. TestRiskAgreesWithTheRealClientForEachShape compares them with
// the simulation for Cut, Death and Restart, and fails if a formula underestimates by more than a
// factor of [Tolerance].

// failover returns the mean time from when a master stops responding until it is replaced.
func (n Numbers) failover() time.Duration { return n.DownAfter + (sim.MinElection+sim.MaxElection)/2 }

// withSentinel returns the risk for a master that can be replaced by a replica, a case that no
// guarantee covers. A fault that clears before the Sentinels detect it has the same effect as on a
// single master. Otherwise the result is averaged over a short, a medium and a long election, each
// of which has one of three outcomes:
//
//   - The master comes back and accepts writes before it is replaced.
//   - The master is partitioned but alive, so two masters grant the lock.
//   - The master is gone, and its successor lacks the latest writes.
//
// A master that comes back before it is replaced, but late enough that min-replicas-max-lag makes
// it refuse writes, falls under the second outcome for a Cut and under the third otherwise.
//
// During a Cut, random jobs collide independently, so with x expected double runs the probability
// of at least one is 1 - e^-x.
func (m model) withSentinel(r Row, f Fault) Risk {
	down := f.downtime(m.Numbers)
	if down <= m.DownAfter {
		x := m.onOneMaster(f)
		return Risk{Formula, x, x}
	}
	var x float64
	elections := []time.Duration{sim.MinElection, (sim.MinElection + sim.MaxElection) / 2, sim.MaxElection}
	for _, election := range elections {
		switch failover := (m.DownAfter + election).Seconds(); {
		case down.Seconds() < failover && (r.maxLag == 0 || down < r.maxLag+time.Second):
			x += m.backDuringElection(down.Seconds(), failover)
		case f == Cut:
			x += m.newSplit(r, failover).doubleRuns()
		default:
			x += m.afterLoss(m.unreplicatedWindow(), failover)
		}
	}
	x /= float64(len(elections))
	if f == Cut && m.Shape == Random {
		return Risk{Formula, x, -math.Expm1(-x)}
	}
	return Risk{Formula, x, min(1, x)}
}

// unreplicatedWindow returns the age of the oldest write missing from a replica: the replication
// lag plus the transit time.
func (m model) unreplicatedWindow() float64 { return m.Lag.Seconds() + m.trip }

// backDuringElection returns the expected number of double runs when the master comes back during
// the election. The successor lacks all writes made since the fault, so the client holding the lock
// at the failover is exposed until its next extension fails. The exposure starts immediately if its
// grant is among the lost writes, and otherwise when the lease known to the successor expires.
//
// Waiting jobs add to the risk, because they have piled up and start when the master comes back.
// They contribute the probability that such a job exists times the probability that it lasts until
// the failover.
func (m model) backDuringElection(down, failover float64) float64 {
	x := m.doubleRunsOf(func(at moment) exposure { // times are relative to the failover
		e := exposure{from: 0, to: min(m.work-at.age, m.extendEvery), wake: m.backoff(0)}
		if at.age > failover+m.unreplicatedWindow() {
			e.from = max(0, m.lease-at.phase-failover)
		}
		return e
	})
	if !m.waits() {
		return x
	}
	jobs := chanceWithin(m.grants, down)
	lasts := m.work / (failover - down)
	if m.Shape == Random {
		// Both factors are approximations. A random job also needs a rival: either a second job,
		// taken to be as likely as the first, or its own duplicate. The Rate*down jobs that piled
		// up run back to back, which keeps the lock held longer.
		jobs *= max(jobs, m.Duplicates)
		lasts *= 1 + m.Rate*down
	}
	// If the holder may have lost its lease, a waiter can take over.
	if down > m.valid-m.extendEvery {
		x = max(x, m.afterLoss(math.Inf(1), 0))
	}
	return min(1, x+jobs*min(1, lasts))
}

// A split models a network partition in which half of the clients stay with the old master and the
// rest get a new one. Times are relative to the start of the partition.
type split struct {
	model
	failover float64 // when the new master starts granting
	healed   float64 // when all clients have switched to the new master
	refuses  float64 // when the old master stops granting and extending
}

// newSplit returns a split in which the old master accepts writes until the partition heals or
// min-replicas-max-lag takes effect.
func (m model) newSplit(r Row, failover float64) split {
	healed := max(m.Outage.Seconds(), failover)
	s := split{model: m, failover: failover, healed: healed, refuses: healed}
	if r.maxLag > 0 {
		// A master counts its replicas once a second.
		s.refuses = min(s.healed, (r.maxLag + time.Second).Seconds())
	}
	return s
}

// doubleRuns sums the double runs for the job in progress when the partition begins and for the
// jobs that start later.
//
// If the lock is free when the partition begins, both sides grant it once the failover completes.
// If it is held, the release reaches only one side, and the other side is blocked until the key
// expires. That happens one lease after the last extension, which on average is half an extension
// interval old. Waiting jobs pile up on both sides in the meantime and then collide.
func (s split) doubleRuns() float64 {
	blocked := max(s.failover, s.lease-min(s.work, s.extendEvery)/2)
	x := s.holderAtCut() + (1-s.busy())*s.laterJobs(s.failover) + s.busy()*s.laterJobs(blocked)
	if s.Shape == Random && s.waits() && s.failover < blocked && blocked < s.refuses {
		_, share := s.cutOff()
		// The backlog is the jobs that arrive on one side while it is blocked, limited to those
		// that can start before the old master refuses writes. As an approximation, all of them
		// collide if a job has also arrived on the other side, and both sides use the same share.
		backlog := min(share*s.Rate*blocked, 1+(s.refuses-blocked)/s.jobTime().Seconds())
		x += s.busy() * backlog * chanceWithin(share*s.Rate, blocked)
	}
	return x
}

// lastWork returns the latest time at which a holder on the old side can still be working, given
// that its lease began at start. The holder keeps extending until the master refuses writes. It
// stops when its final lease expires, or earlier if an extension reaches the new master after the
// partition heals.
func (s split) lastWork(start float64) float64 {
	last := start + s.extendEvery*math.Floor((s.refuses-start)/s.extendEvery)
	return min(last+s.valid, max(last+s.extendEvery, s.healed+s.masterTimeout().Seconds()))
}

// holderAtCut returns the expected number of double runs for the job that holds the lock when the
// partition begins, weighting each side by its share of the clients.
//
// A holder on the old side is exposed from the time its key expires on the new master until it
// stops working. A holder on the new side is exposed on the old master if its lease outlasts the
// failover. Otherwise it stops, and a waiter on each side takes over.
func (s split) holderAtCut() float64 {
	clients, share := s.cutOff()
	wake := s.backoff(s.failover)
	onOldSide := s.against(s.Clients - clients).doubleRunsOf(func(at moment) exposure {
		return exposure{
			from: max(s.failover, s.expiry(at, s.unreplicatedWindow())),
			to:   min(s.work-at.age, s.lastWork(-at.phase)),
			wake: wake,
		}
	})
	onNewSide := s.overJob(func(at moment) float64 {
		expires := s.lease - at.phase
		if s.failover < s.valid-at.phase {
			// The holder continues on the new master while its key on the old one expires.
			e := exposure{from: expires, to: min(s.work-at.age, s.refuses), wake: wake}
			return s.against(clients).rival(at, e)
		}
		// A waiter on each side may take over.
		takenOver := s.Shape != Random && s.waits() && expires < s.refuses
		if takenOver && min(expires+s.work, s.lastWork(expires)) > s.failover {
			return 1
		}
		return 0
	})
	return share*onOldSide + (1-share)*onNewSide
}

// laterJobs returns the expected number of double runs among jobs that begin during the partition,
// given that the new master begins granting at start.
//
// A job delivered to all clients runs once on each side, so it counts whenever both masters grant
// the lock for it. Random jobs collide by chance: a job on the new side overlaps every job on the
// old side that begins within one job duration before or after it, hence 2*work. A duplicated
// random job runs twice if its two clients are on different sides.
func (s split) laterJobs(start float64) float64 {
	// end is when work on the old side stops. Unless it finishes first, a holder works for one
	// more lease once the master refuses writes. Once the partition heals, it works until its next
	// extension, on average half an interval later.
	end := min(s.refuses+min(s.work, s.valid), s.healed+min(s.work, s.extendEvery)/2)
	if end <= start {
		return 0
	}
	// reaching is the window in which the old master admits jobs that are still running at start.
	reaching := s.refuses - max(0, start-s.work)
	// together is the window in which a job delivered to both sides runs twice.
	together := max(0, s.refuses-start)
	if s.waits() {
		together = reaching
	}
	if s.Shape != Random {
		return s.grants * together
	}
	_, share := s.cutOff()
	oldRate, newRate := share*s.Rate, (1-share)*s.Rate
	// newJobs counts the new master's grants between start and end. Clients that skip jobs get the
	// rate given by Erlang's loss formula. Clients that wait run every job that has arrived since
	// the partition began, but at most one per jobTime.
	newJobs := newRate / (1 + newRate*s.work) * (end - start)
	if s.waits() {
		newJobs = min(newRate*end, 1+(end-start)/s.jobTime().Seconds())
	}
	// apart is the probability that two clients are on different sides.
	apart := 2 * share * (1 - share) * float64(s.Clients) / s.rivals
	return newJobs*min(1, oldRate*min(reaching, 2*s.work)) + s.grants*s.Duplicates*apart*together
}

// minReplicasSentinel returns the Sentinel row with min-replicas-to-write configured so that a
// partitioned master starts rejecting writes as early as possible.
func minReplicasSentinel() Row {
	r := SentinelRow()
	r.maxLag = 2 * time.Second // a replica reports once a second
	return r
}
