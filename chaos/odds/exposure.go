package odds

import (
	"math"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
)

// Most formulas have one form. A fault causes an exposure: a time in which the lock is free although its holder is at work. The double runs are
//
//	grants per second x ∫ (the chance that a rival asks during the exposure) d(the age of the job at the fault)
//
// and the formulas differ in their exposures.

// A model has the numbers of one name, with times in seconds.
type model struct {
	Numbers
	work, lease, trip float64
	beat              float64 // from one extension to the next
	valid             float64 // how long a holder considers a lease valid
	grants            float64 // per second
	rivals            float64 // the other clients that can get in
	persists          float64 // how long a client that does not wait goes on asking, if it cannot tell whether the lock is taken
}

func (n Numbers) model() model {
	m := model{Numbers: n, work: n.hold().Seconds(), lease: n.Lease.Seconds(), trip: n.RoundTrip.Seconds(), rivals: float64(n.Clients - 1)}
	m.beat, m.valid = m.lease/3, m.lease*(1-redlock.DefaultDriftFactor)
	switch {
	case n.Shape == Leader:
		m.grants = 1 / m.work
	case n.waits():
		m.grants = n.Rate
	case n.Shape == Cron:
		m.grants = n.Rate / math.Ceil(n.Rate*n.jobTime().Seconds())
	default:
		m.grants = n.Rate / (1 + n.Rate*m.work)
	}
	return m
}

// against returns the model in which only so many clients can get in.
func (m model) against(rivals int) model {
	m.rivals = float64(rivals)
	return m
}

// onSeveralMasters returns the model in which an attempt may find keys on some masters, and none on others.
func (m model) onSeveralMasters() model {
	m.persists = 4 * m.masterTimeout().Seconds()
	return m
}

// busy returns the share of the time in which the lock is held.
func (m model) busy() float64 { return min(1, m.grants*m.work) }

// A moment is the state of a holder at the fault.
type moment struct {
	age   float64 // the time since its grant
	phase float64 // the time since its grant or its last extension
}

// An exposure is the time in which a rival gets the lock beside the holder. It counts from the fault.
type exposure struct {
	from, to float64
	wake     float64 // the time within which each waiter asks; 0 if nothing wakes the waiters
}

// doubleRunsOf returns the double runs of a fault that harms only the holder of that moment.
func (m model) doubleRunsOf(exposureAt func(moment) exposure) float64 {
	return m.overJob(func(at moment) float64 { return m.rival(at, exposureAt(at)) })
}

// overJob returns the mean of a chance over all time, in which it is 0 without a holder.
func (m model) overJob(chance func(moment) float64) float64 {
	sum := integral(min(m.work, m.beat), func(phase, _ float64) float64 { return chance(moment{phase, phase}) })
	if beats := math.Ceil(m.work/m.beat) - 1; beats > 0 { // those after the first
		sum += beats * integral(m.beat, func(phase, which float64) float64 {
			if age := m.beat*(1+math.Floor(which*beats)) + phase; age < m.work {
				return chance(moment{age, phase})
			}
			return 0
		})
	}
	return min(1, m.grants*sum)
}

// integral integrates f over x from 0 to end, and takes the mean over y from 0 to 1. Its steps get smaller towards 0, because some faults
// harm only the first milliseconds.
func integral(end float64, f func(x, y float64) float64) (sum float64) {
	const parts, steps = 10, 64
	for range parts {
		start := end / 4
		step := (end - start) / steps
		for i := range steps {
			_, y := math.Modf((float64(i) + 0.5) * math.Phi)
			sum += step * f(start+(float64(i)+0.5)*step, y)
		}
		end = start
	}
	return sum
}

// rival returns the chance that another client asks for the lock during an exposure.
func (m model) rival(at moment, e exposure) float64 {
	if e.to <= e.from {
		return 0
	}

	// Each client that arrives between two ages of the job asks during the exposure. Of those that began to wait before a third age, a share does.
	from, to := at.age+e.from, at.age+e.to
	before, looks := from, 0.0
	switch {
	case !m.waits():
		from -= min(e.from, m.persists)
	case e.wake > 0:
		looks = min(1, (e.to-e.from)/e.wake)
	default:
		from -= 4 * m.trip // a new waiter looks a few times
		before, looks = min(from, to-m.quiet()), min(1, (e.to-e.from)/m.quiet())
	}

	// Each client that got the same job as the holder asks once within the spread.
	asked := func(age float64) float64 { return min(max(age/m.spread(), 0), 1) }
	copyAsks := min(1, asked(before)*looks+asked(to)-asked(from))
	switch {
	case m.Shape == Cron && math.Floor(to*m.Rate) > math.Floor(max(0, from)*m.Rate):
		return 1 // the next tick
	case m.Shape != Random:
		return 1 - math.Pow(1-copyAsks, m.rivals)
	}
	rate := m.Rate * m.rivals / float64(m.Clients)
	waiters := min(rate*max(0, m.queueing()+before), 2*m.rivals)
	return 1 - math.Exp(-rate*(to-from)-waiters*looks)*(1-m.Duplicates*m.rivals/float64(m.Clients-1)*copyAsks)
}

// queueing returns the mean wait of a random job, by the Pollaczek-Khinchine formula.
func (m model) queueing() float64 {
	if !m.queues() {
		return 0
	}
	return m.load() * m.jobTime().Seconds() / (2 * (1 - m.load()))
}

// quiet returns the time between two looks of a waiter that gets no message. It also looks when the lease that it has seen ends.
func (m model) quiet() float64 { return min(4, m.lease-m.beat/2) }

// spread returns the time within which all clients start a job that they get together.
func (m model) spread() float64 { return min(1, m.work/2) }

// backoff returns the time within which a waiter asks again, if the master has been down for so long.
func (m model) backoff(down float64) float64 {
	return min(redlock.DefaultRetryMax.Seconds(), down+redlock.DefaultRetryMin.Seconds()) + 2*m.trip
}

// expiry returns when the holder's key ends, on a master that has lost the writes of the latest time.
func (m model) expiry(at moment, lost float64) float64 {
	if lost >= at.age {
		return 0
	}
	extensions := max(0, 1+math.Floor((lost-at.phase)/m.beat))
	return m.lease - at.phase - extensions*(m.beat+m.trip)
}

// nextExtension returns when the holder first extends after a master is back. If its key is gone, it stops then.
func (m model) nextExtension(at moment, down float64) float64 {
	next, retry := m.beat-at.phase, m.masterTimeout().Seconds()
	return next + retry*math.Ceil(max(0, down-next)/retry)
}

// afterLoss returns the double runs if a quorum loses the writes of the latest time, and is down for some time.
func (m model) afterLoss(lost, down float64) float64 {
	return m.afterLossWithWake(lost, down, m.backoff(down))
}

func (m model) afterLossWithWake(lost, down, wake float64) float64 {
	return m.doubleRunsOf(func(at moment) exposure {
		return exposure{max(down, m.expiry(at, lost)), min(m.work-at.age, m.valid-at.phase, m.nextExtension(at, down)), wake}
	})
}

// chanceWithin returns the chance that a Poisson process has an event within some time.
func chanceWithin(rate, time float64) float64 { return -math.Expm1(-rate * time) }

// seconds converts a time. Its limit of decades leaves room for sums.
func seconds(s float64) time.Duration { return time.Duration(min(s*float64(time.Second), 1<<60)) }
