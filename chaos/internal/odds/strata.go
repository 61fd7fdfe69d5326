package odds

import (
	"cmp"
	"math"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/sim"
	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock"
)

// A fault at a truly random time almost always hits a free lock or a holder with no rival. The
// simulation therefore uses stratified sampling: it samples only the fault times and job arrivals
// that can produce two holders, and weights each stratum by its probability.

// A stratum is a set of fault times and job arrivals from which runs are sampled.
type stratum struct {
	weight float64
	draw   func(*rand.Rand) sim.Load
}

// tripsToGrant is the maximum number of round trips between a job becoming next in line and its
// grant: a release, a notification, an attempt and a confirmation.
const tripsToGrant = 4

// strata returns the strata for row and f. Strata for shared jobs, which several clients receive at
// once, are in addition to those for random jobs.
func (n Numbers) strata(row Row, f Fault) (all []stratum) {
	random := n.Shape == Random
	together := n.Shape != Random || n.Duplicates > 0
	if span := n.aftermath(row, f); span > 0 {
		if random {
			all = append(all, n.randomAround(row, f, span))
		}
		if together {
			all = append(all, n.sharedAround(row, f, span))
		}
		return all
	}
	// Each pair of adjacent ages bounds one stratum. A negative age lies before the grant.
	ages := []time.Duration{-tripsToGrant * n.RoundTrip, n.hold()}
	// A short risky period would get few samples, so it becomes its own stratum. The cutoff of a
	// quarter is a tuning choice that affects only the precision of the estimate.
	if riskyAge := n.riskyAge(row, f); riskyAge > 0 && riskyAge < n.hold()/4 {
		ages = slices.Insert(ages, 1, riskyAge)
	}
	for i, to := range ages[1:] {
		if random {
			all = append(all, n.duringRandomJob(row, f, ages[i], to))
		}
		if together {
			all = append(all, n.duringSharedJob(row, f, ages[i], to))
		}
	}
	return all
}

// aftermath returns how long a fault can affect jobs that start after it. It returns 0 if later
// leases depend only on healthy masters, or if a rolling restart is short compared with a job.
func (n Numbers) aftermath(row Row, f Fault) time.Duration {
	down := f.downtime(n)
	failover := n.DownAfter + sim.MaxElection
	roll := time.Duration(row.Masters) * n.Restart
	switch {
	case row.Sentinel && down > n.DownAfter && (f == Cut || down < failover):
		// Until then, the old master may grant leases that its successor lacks.
		return max(down, failover)
	case f == RollingRestart && row.Masters > 1 && n.hold() < 10*roll:
		// The factor 10 is a tuning choice. With longer jobs, at most one rolling restart in ten
		// sees a job start, and the simulation ignores those jobs.
		return roll
	}
	return 0
}

// riskyAge returns the age up to which a job is especially at risk, or 0 if there is none. That
// period is sampled separately.
func (n Numbers) riskyAge(row Row, f Fault) time.Duration {
	switch {
	case row.Sentinel && f.downtime(n) > n.DownAfter:
		return n.Lag + n.RoundTrip
	case f == PowerLoss:
		return n.Fsync
	case !n.waits() && (n.Shape == Cron || n.Duplicates > 0):
		return seconds(n.model().spread())
	}
	return 0
}

// newLoad returns the configuration for a run, leaving the jobs and the fault time unset.
func (n Numbers) newLoad(row Row, f Fault, r *rand.Rand) sim.Load {
	l := sim.Load{
		Masters:     row.Masters,
		Options:     n.Options(),
		Guard:       chaos.GuardReadsWrites,
		Clients:     n.Clients,
		Work:        n.hold(),
		RoundTrip:   n.RoundTrip,
		Partitioned: f == Partition,
		Connected:   f.restartsEmpty() && !n.startsProcesses(),
		Fault:       n.newFault(f, r),
		Watch:       n.Lease,
		MaxEvents:   maxEventsPerRun,
		Seed:        r.Uint64(),
	}
	// Watch until the holder has either a new lease from healthy masters or no lease at all.
	switch f {
	case RollingRestart:
		l.Watch += time.Duration(row.Masters) * n.Restart
	case Pause:
		l.Watch += n.Pause
	default:
		l.Watch += f.downtime(n)
	}
	if n.Shape == Leader {
		l.Call = sim.Leads
	} else if !n.waits() {
		l.Call = sim.Skips
	}
	if row.Sentinel {
		l.Sentinel = &chaos.Sentinel{DownAfter: n.DownAfter, Lag: n.Lag, MaxLag: row.maxLag}
	}
	if row.rejoin {
		l.Options = append(l.Options, redlock.WithRejoinDelay(n.Lease))
	}
	return l
}

// newFault translates f into a simulated fault whose magnitude is taken from n.
func (n Numbers) newFault(f Fault, r *rand.Rand) sim.LoadFault {
	switch f {
	case PowerLoss:
		if n.Fsync > 0 && r.Float64() < n.model().diskIsBusy() {
			return sim.LoadFault{Kind: sim.MasterDown, Amount: n.Restart, Loses: between(r, 0, n.Fsync)}
		}
		return sim.LoadFault{Kind: sim.MasterDown, Amount: n.Restart, Fsync: n.Fsync}
	case Death:
		return sim.LoadFault{Kind: sim.MasterDown, Amount: n.Outage}
	case Cut:
		return sim.LoadFault{Kind: sim.MasterIsolated, Amount: n.Outage}
	case ClockJump:
		return sim.LoadFault{Kind: sim.MasterClock, Amount: n.ClockStep}
	case Pause:
		return sim.LoadFault{Kind: sim.HolderPaused, Amount: n.Pause}
	case RollingRestart:
		return sim.LoadFault{Kind: sim.AllEmptied, Amount: n.Restart}
	case AllClocksJump:
		return sim.LoadFault{Kind: sim.AllClocks, Amount: n.ClockStep}
	}
	return sim.LoadFault{Kind: sim.MasterEmptied, Amount: n.Restart}
}

// duringJob returns the stratum of faults that occur in the interval [from, to] after a typical
// job's grant. Negative offsets represent the wait for that grant. There is one such interval per
// grant, so the fraction of time covered is the grant rate times the interval's length.
//
// The jobs function returns the arrivals and the number of jobs that precede the job in question.
func (n Numbers) duringJob(row Row, f Fault, from, to time.Duration, jobs func(*rand.Rand) (func() sim.Job, int)) stratum {
	share := n.model().grants * (to - from).Seconds()
	if f == Pause {
		share /= float64(n.Clients) // only a pause of the holder matters
	}
	return stratum{share, func(r *rand.Rand) sim.Load {
		l := n.newLoad(row, f, r)
		l.At = sim.Moment{From: sim.Grant, Offset: between(r, from, to)}
		if l.At.Offset < 0 {
			// The grant time is not known in advance, so count from the start of the turn.
			l.At = sim.Moment{From: sim.TurnStart, Offset: l.At.Offset - from}
			// Later grants do not depend on any reply sent before the fault. An attempt may take
			// two master timeouts.
			l.Watch = min(l.Watch, 2*n.masterTimeout()+n.maxTurnTime(f))
		}
		l.Jobs, l.At.Turn = jobs(r)
		return n.shortened(l)
	}}
}

// maxTurnTime returns the maximum time from when a job becomes next in line until it finishes.
func (n Numbers) maxTurnTime(f Fault) time.Duration {
	if f == Pause {
		return tripsToGrant*n.RoundTrip + n.hold() + n.Pause
	}
	return tripsToGrant*n.RoundTrip + n.hold()
}

// duringRandomJob is like duringJob, restricted to random jobs that have a rival. In an M/D/1
// queue, the probability that a job has to wait equals the load, and such runs place no condition
// on later arrivals. A job that does not wait has a rival only if the next job arrives before it
// finishes.
func (n Numbers) duringRandomJob(row Row, f Fault, from, to time.Duration) stratum {
	var waitChance float64
	if n.queues() {
		waitChance = n.load()
	}
	rivalChance := waitChance + (1-waitChance)*chanceWithin(n.Rate, n.maxTurnTime(f).Seconds())
	s := n.duringJob(row, f, from, to, func(r *rand.Rand) (func() sim.Job, int) {
		if r.Float64()*rivalChance < waitChance {
			times := n.queue(r)
			return n.randomJobs(r, times...), len(times) - 1
		}
		return n.randomJobs(r, 0, arrivalWithin(r, n.Rate, n.maxTurnTime(f))), 0
	})
	s.weight *= rivalChance
	return s
}

// duringSharedJob is like duringJob, restricted to jobs that several clients receive.
func (n Numbers) duringSharedJob(row Row, f Fault, from, to time.Duration) stratum {
	s := n.duringJob(row, f, from, to, func(r *rand.Rand) (func() sim.Job, int) {
		return n.sharedJobs(r, 0), 0
	})
	if n.Shape == Random {
		s.weight *= n.Duplicates
	}
	return s
}

// around returns a run whose fault occurs at a fixed time. The run counts double runs until the
// fault's aftermath is over.
func (n Numbers) around(row Row, f Fault, r *rand.Rand, at, span time.Duration) sim.Load {
	l := n.newLoad(row, f, r)
	l.At = sim.Moment{Offset: at}
	l.Watch = span + min(n.hold(), n.Lease)
	return l
}

// randomAround returns the stratum of runs in which at least two random jobs arrive around the time
// of the fault.
func (n Numbers) randomAround(row Row, f Fault, span time.Duration) stratum {
	const settled = 20 // number of jobs after which a queue's initial state no longer matters
	// A run starts with an empty queue, which takes on the order of 1/(1-load)² job times to reach
	// its steady state. The caps, settled and 3, are tuning choices. The load is clamped because it
	// can reach 1 if clients skip jobs.
	warmUp := time.Duration(float64(n.jobTime()) * min(1/math.Pow(1-min(n.load(), maxLoad), 2), settled))
	if !n.queues() {
		warmUp = min(warmUp, 3*n.jobTime())
	}
	window := warmUp + span + min(n.Work, n.Lease)
	atLeastOne := chanceWithin(n.Rate, window.Seconds())
	mean := n.Rate * window.Seconds()
	// The weight is the probability of at least one arrival minus that of exactly one.
	return stratum{atLeastOne - mean*math.Exp(-mean), func(r *rand.Rand) sim.Load {
		first := arrivalWithin(r, n.Rate, window)
		// Use rejection sampling, because an early job is more likely to be the first of two.
		for r.Float64()*atLeastOne > chanceWithin(n.Rate, (window-first).Seconds()) {
			first = arrivalWithin(r, n.Rate, window)
		}
		l := n.around(row, f, r, warmUp, span)
		l.Jobs = n.randomJobs(r, first, first+arrivalWithin(r, n.Rate, window-first))
		return l
	}}
}

// sharedAround returns the stratum of runs in which several clients receive the same job around the
// time of the fault. Its weight is the expected number of such jobs that overlap the fault or its
// aftermath, or 1 if there always is one.
func (n Numbers) sharedAround(row Row, f Fault, span time.Duration) stratum {
	at := n.jobTime()            // fault time
	starts := n.jobTime() + span // window in which the first job starts
	weight := n.Rate * starts.Seconds()
	switch {
	case n.Shape == Random:
		// Only the duplicated jobs are shared.
		weight = n.model().grants * starts.Seconds() * n.Duplicates
	case n.Shape == Leader:
		// There is always a leader. A random start within one lease varies the time since its last
		// extension. Another lease and waiterCycle let it extend, and the waiters poll, before the
		// fault.
		weight = 1
		at = 2*n.Lease + waiterCycle
		starts = n.Lease
	case weight > 1:
		// The window always contains a cron tick. Ticks repeat, so sample the first within one
		// period, and delay the fault by that period.
		starts = seconds(1 / n.Rate)
		weight = 1
		at += starts
	}
	return stratum{weight, func(r *rand.Rand) sim.Load {
		l := n.around(row, f, r, at, span)
		l.Jobs = n.sharedJobs(r, between(r, 0, starts))
		return l
	}}
}

// waiterCycle is longer than a waiter's longest polling interval.
const waiterCycle = 5 * time.Second

// shortened trims a long job before and after the fault, where the extensions and polls merely
// repeat. It preserves the order of all arrivals and the timing around the fault, so it may remove
// nothing.
func (n Numbers) shortened(l sim.Load) sim.Load {
	// kept is the margin preserved around the fault. The threshold of three margins leaves room for
	// one after the grant, one before the fault, and the remainder faultAge%kept.
	kept := max(n.Lease, n.Fsync, n.Lag, waiterCycle)
	if n.hold() <= 3*kept {
		return l
	}
	faultAge := l.At.Offset
	if faultAge > 3*kept {
		// Move the fault earlier by a whole multiple of kept.
		l.At.Offset = 2*kept + faultAge%kept
	}
	shift := faultAge - l.At.Offset
	l.Work = min(n.hold()-shift, l.At.Offset+l.Watch+kept)
	jobsAhead := time.Duration(l.At.Turn)
	start := jobsAhead * n.jobTime()
	newStart := jobsAhead * (n.jobTime() - n.hold() + l.Work)
	scale := func(d, from, to time.Duration) time.Duration {
		return time.Duration(float64(d) / float64(from) * float64(to))
	}
	next := l.Jobs
	l.Jobs = func() sim.Job {
		job := next()
		// Compress the arrivals that precede the job, and those in its early part. Arrivals near or
		// after the fault keep their distance from the fault.
		switch since := job.At - start; {
		case since < 0:
			job.At = scale(job.At, start, newStart)
		case since < faultAge-kept:
			job.At = newStart + scale(since, faultAge-kept, faultAge-kept-shift)
		default:
			job.At = newStart + since - shift
		}
		return job
	}
	return l
}

// queue returns the arrival times of a job that has to wait (the last element) and of the jobs
// ahead of it. By the Pollaczek-Khinchine formula, the wait is the sum of a geometrically
// distributed number of terms, each uniform between 0 and jobTime.
func (n Numbers) queue(r *rand.Rand) []time.Duration {
	wait := between(r, 0, n.jobTime())
	for r.Float64() < n.load() {
		wait += between(r, 0, n.jobTime())
	}
	// The jobs ahead run back to back from time 0, so this arrival yields the sampled wait.
	ahead := wait/n.jobTime() + 1
	arrival := ahead*n.jobTime() - wait
	var times []time.Duration
	for i := range ahead + 1 {
		times = append(times, arrival*i/ahead)
	}
	return times
}

// randomJobs returns a generator that yields the given arrivals followed by Poisson arrivals. Each
// job goes to a random client.
func (n Numbers) randomJobs(r *rand.Rand, given ...time.Duration) func() sim.Job {
	var last time.Duration
	return func() sim.Job {
		if len(given) > 0 {
			last, given = given[0], given[1:]
		} else {
			last += seconds(r.ExpFloat64() / n.Rate)
		}
		return sim.Job{At: last, Client: r.IntN(n.Clients)}
	}
}

// Jobs returns a generator of jobs that arrive as a Poisson process from time 0, each at a random
// client.
func (n Numbers) Jobs(r *rand.Rand) func() sim.Job { return n.randomJobs(r) }

// sharedJobs returns a generator for the arrivals of a shared job. A duplicate goes to two clients,
// and any other shared job goes to all of them. Only cron jobs repeat.
func (n Numbers) sharedJobs(r *rand.Rand, start time.Duration) func() sim.Job {
	var copies []sim.Job
	tick := 0
	spread := seconds(min(n.model().spread(), 1/n.Rate))
	return func() (next sim.Job) {
		if len(copies) == 0 && tick > 0 && n.Shape != Cron {
			return sim.Job{At: clock.Forever}
		}
		if len(copies) == 0 {
			at := start + seconds(float64(tick)/n.Rate)
			clients := r.Perm(n.Clients)
			tick++
			if n.Shape == Random {
				clients = clients[:2]
			}
			for i, client := range clients {
				delay := time.Duration(min(i, 1)) * between(r, 0, spread) // 0 for the first copy
				copies = append(copies, sim.Job{At: at + delay, Client: client, Task: tick})
			}
			slices.SortStableFunc(copies, func(a, b sim.Job) int { return cmp.Compare(a.At, b.At) })
		}
		next, copies = copies[0], copies[1:]
		return next
	}
}

// arrivalWithin samples the time of the next arrival, given that one occurs within d.
func arrivalWithin(r *rand.Rand, rate float64, d time.Duration) time.Duration {
	return seconds(-math.Log1p(-r.Float64()*chanceWithin(rate, d.Seconds())) / rate)
}

func between(r *rand.Rand, from, to time.Duration) time.Duration {
	return from + time.Duration(r.Float64()*float64(to-from))
}
