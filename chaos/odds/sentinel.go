package odds

import (
	"math"
	"time"

	"github.com/quorumlock/quorumlock/chaos/sim"
)

// These formulas count the double runs of one fault in a Sentinel group. exposure.go explains their
// common form. TestRiskAgreesWithTheRealClientForEachShape compares them with the simulation for a
// cut, a death and a restart, and fails if one is too low by more than [Tolerance].

// failover returns the mean time from the silence of a master to its replacement.
func (n Numbers) failover() time.Duration { return n.DownAfter + (sim.MinElection+sim.MaxElection)/2 }

// withSentinel has the formulas for a master that a replica may replace. No guarantee covers that.
// A fault that ends before the Sentinels notice it acts as on one master. Otherwise the result is the
// mean over a short, a middle and a long election, each of which ends in one of three ways:
//
//   - The master is back, and accepts writes, before it is replaced.
//   - The master is cut off but alive, so two masters grant.
//   - The master is gone, and its successor lacks the latest writes.
//
// In a cut, random jobs meet independently, so the chance of at least one double run is 1 - e^-x.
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
			x += m.backTooLate(down.Seconds(), failover)
		case f == Cut:
			x += m.newSplit(r, failover).doubleRuns()
		default:
			x += m.afterLoss(m.behind(), failover)
		}
	}
	x /= float64(len(elections))
	if f == Cut && m.Shape == Random {
		return Risk{Formula, x, -math.Expm1(-x)}
	}
	return Risk{Formula, x, min(1, x)}
}

// behind returns the age of the oldest write that a replica lacks: the lag, and the way there.
func (m model) behind() float64 { return m.Lag.Seconds() + m.trip }

// backTooLate is for a master that returns during the election. The successor has none of its
// writes since the fault. So the holder at the failover is exposed until its next extension fails: at
// once if its grant is among these writes, and otherwise from the end of the lease that the successor
// knows. Waiting jobs add to that, because they have piled up and start when the master returns. Their
// term is the chance that there is such a job, times the chance that it lasts until the failover.
func (m model) backTooLate(down, failover float64) float64 {
	x := m.doubleRunsOf(func(at moment) exposure { // counted from the failover
		e := exposure{0, min(m.work-at.age, m.beat), m.backoff(0)}
		if at.age > failover+m.behind() {
			e.from = max(0, m.lease-at.phase-failover)
		}
		return e
	})
	if !m.waits() {
		return x
	}
	jobs, lasts := chanceWithin(m.grants, down), m.work/(failover-down)
	if m.Shape == Random {
		jobs, lasts = jobs*max(jobs, m.Duplicates), lasts*(1+m.Rate*down)
	}
	if down > m.valid-m.beat { // the holder may have lost its lease, and a waiter takes over
		x = max(x, m.afterLoss(math.Inf(1), 0))
	}
	return min(1, x+jobs*min(1, lasts))
}

// A split is a cut in which the old master keeps half of the clients, and the others get a new
// master. Its times count from the cut.
type split struct {
	model
	failover float64 // from here on, the new master grants
	healed   float64 // from here on, all clients use the new master
	refuses  float64 // from here on, the old master neither grants nor extends
}

// newSplit lets the old master work until the cut heals, or until min-replicas-max-lag stops it.
func (m model) newSplit(r Row, failover float64) split {
	healed := max(m.Outage.Seconds(), failover)
	s := split{m, failover, healed, healed}
	if r.maxLag > 0 {
		s.refuses = min(s.healed, (r.maxLag + time.Second).Seconds()) // a master counts its replicas once a second
	}
	return s
}

// doubleRuns adds the job that runs when the cut begins, and the jobs that begin later. If the lock is
// free at the cut, both sides grant from the failover on. If it is held, the release reaches only one
// side, and the other is blocked until the key expires: a lease after the last extension, which is on
// average half an interval old. Jobs that wait pile up meanwhile, and then meet on both sides.
func (s split) doubleRuns() float64 {
	blocked := max(s.failover, s.lease-min(s.work, s.beat)/2)
	x := s.holderAtCut() + (1-s.busy())*s.laterJobs(s.failover) + s.busy()*s.laterJobs(blocked)
	if s.Shape == Random && s.waits() && s.failover < blocked && blocked < s.refuses {
		_, share := s.cutOff()
		x += s.busy() * min(share*s.Rate*blocked, 1+(s.refuses-blocked)/s.jobTime().Seconds()) * chanceWithin(share*s.Rate, blocked)
	}
	return x
}

// lastWork returns until when a holder on the old side can work, if its lease began at that time.
// Its last extension is the last one before the master refuses. It stops when that lease ends, or
// earlier if an extension reaches the new master after the cut has healed.
func (s split) lastWork(start float64) float64 {
	last := start + s.beat*math.Floor((s.refuses-start)/s.beat)
	return min(last+s.valid, max(last+s.beat, s.healed+s.masterTimeout().Seconds()))
}

// holderAtCut returns the double runs of the job that has the lock when the cut begins. Each
// side counts with its share of the clients. A holder on the old side is exposed from when its key has
// expired on the new master until its work ends. A holder on the new side is exposed on the old
// master, if its lease outlasts the failover. Otherwise it stops, and a waiter on each side takes over.
func (s split) holderAtCut() float64 {
	clients, share := s.cutOff()
	wake := s.backoff(s.failover)
	onOldSide := s.against(s.Clients - clients).doubleRunsOf(func(at moment) exposure {
		return exposure{max(s.failover, s.expiry(at, s.behind())), min(s.work-at.age, s.lastWork(-at.phase)), wake}
	})
	onNewSide := s.overJob(func(at moment) float64 {
		expires := s.lease - at.phase
		if s.failover < s.valid-at.phase { // the holder goes on with the new master, and its key on the old one expires
			return s.against(clients).rival(at, exposure{expires, min(s.work-at.age, s.refuses), wake})
		}
		takenOver := s.Shape != Random && s.waits() && expires < s.refuses // by a waiter on each side
		if takenOver && min(expires+s.work, s.lastWork(expires)) > s.failover {
			return 1
		}
		return 0
	})
	return share*onOldSide + (1-share)*onNewSide
}

// laterJobs returns the double runs among the jobs that begin during the cut, if the new master
// grants from start on. A job that all clients get runs once on each side, so it counts whenever both
// masters grant it. Random jobs meet by chance: a job on the new side overlaps each job on the old
// side that begins less than one work time before or after it, hence 2*work. A duplicate of a random
// job runs twice if its two clients are on different sides.
func (s split) laterJobs(start float64) float64 {
	end := min(s.refuses+min(s.work, s.valid), s.healed+min(s.work, s.beat)/2) // of the work on the old side
	if end <= start {
		return 0
	}
	reaching := s.refuses - max(0, start-s.work) // the time in which the old master grants jobs that last until start
	together := max(0, s.refuses-start)          // the time in which a job that both sides get runs twice
	if s.waits() {
		together = reaching
	}
	if s.Shape != Random {
		return s.grants * together
	}
	_, share := s.cutOff()
	oldRate, newRate := share*s.Rate, (1-share)*s.Rate
	newJobs := newRate / (1 + newRate*s.work) * (end - start)
	if s.waits() {
		newJobs = min(newRate*end, 1+(end-start)/s.jobTime().Seconds())
	}
	apart := 2 * share * (1 - share) * float64(s.Clients) / s.rivals // the chance that two clients are on different sides
	return newJobs*min(1, oldRate*min(reaching, 2*s.work)) + s.grants*s.Duplicates*apart*together
}

// curedSentinel returns Sentinel with min-replicas-to-write, whose master stops as early as it can after a cut.
func curedSentinel() Row {
	r := SentinelRow()
	r.maxLag = 2 * time.Second // a replica reports once a second
	return r
}
