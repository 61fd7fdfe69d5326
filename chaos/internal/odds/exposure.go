package odds

import (
	"math"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
)

// Most formulas share the same form. A fault causes an exposure: a window during which the lock is
// free even though its holder is still working. The expected number of double runs is
//
//	grants per second x ∫ P(a rival requests the lock during the exposure) d(age)
//
// where age is the age of the job when the fault occurs. The formulas differ in their exposures.
//
// The formulas are approximate. A constant described as a heuristic is not derived from the model;
// the tests check only that the results agree with the simulation (see [Tolerance]).

// A model holds the parameters for a single lock name. Times are in seconds.
type model struct {
	Numbers
	work, lease, trip float64
	extendEvery       float64 // interval between extensions
	valid             float64 // how long a holder considers a lease valid
	grants            float64 // per second
	rivals            float64 // number of other clients able to acquire the lock
	// retryWindow is how long a non-waiting client keeps retrying when it cannot tell whether the
	// lock is held.
	retryWindow float64
	// onlyNew excludes the rivals that had asked for the lock before the fault.
	onlyNew bool
}

func (n Numbers) model() model {
	m := model{
		Numbers: n,
		work:    n.hold().Seconds(),
		lease:   n.Lease.Seconds(),
		trip:    n.RoundTrip.Seconds(),
		rivals:  float64(n.Clients - 1),
	}
	m.extendEvery = m.lease / 3 // as with redlock.WithAutoExtend
	m.valid = m.lease * (1 - redlock.DefaultDriftFactor)
	switch {
	case n.Shape == Leader:
		m.grants = 1 / m.work
	case n.waits():
		m.grants = n.Rate
	case n.Shape == Cron:
		// Clients skip the cron ticks that occur during a job.
		m.grants = n.Rate / math.Ceil(n.Rate*n.jobTime().Seconds())
	default:
		// Clients skip the jobs that arrive while the lock is held (Erlang's loss formula).
		m.grants = n.Rate / (1 + n.Rate*m.work)
	}
	return m
}

// against returns a copy of m in which only the given number of rivals can acquire the lock.
func (m model) against(rivals int) model {
	m.rivals = float64(rivals)
	return m
}

// onSeveralMasters returns a copy of m in which an attempt may find the key on some masters but not
// on others.
func (m model) onSeveralMasters() model {
	// The client gives a rival two master timeouts to remove its keys. Allowing four for the whole
	// call is a heuristic.
	m.retryWindow = 4 * m.masterTimeout().Seconds()
	return m
}

// busy returns the fraction of time that the lock is held.
func (m model) busy() float64 { return min(1, m.grants*m.work) }

// A moment is the holder's state when the fault occurs.
type moment struct {
	age   float64 // time since the grant
	phase float64 // time since the last extension, or since the grant if there was none
}

// An exposure is the window during which a rival would become a second holder. Times are relative
// to the fault.
type exposure struct {
	from, to float64
	wake     float64 // every waiter retries within this time; 0 if nothing wakes the waiters
}

// doubleRunsOf returns the expected number of double runs for a fault that affects only the current
// holder.
func (m model) doubleRunsOf(exposureAt func(moment) exposure) float64 {
	return m.overJob(func(at moment) float64 { return m.rival(at, exposureAt(at)) })
}

// overJob returns the average of chance over all time, treating it as 0 while the lock is free.
func (m model) overJob(chance func(moment) float64) float64 {
	sum := integral(min(m.work, m.extendEvery), func(phase, _ float64) float64 {
		return chance(moment{phase, phase})
	})
	// Add the extension intervals after the first. A job may have thousands, so each sample picks
	// one of them, and the result is scaled by their number.
	if intervals := math.Ceil(m.work/m.extendEvery) - 1; intervals > 0 {
		sum += intervals * integral(m.extendEvery, func(phase, which float64) float64 {
			if age := m.extendEvery*(1+math.Floor(which*intervals)) + phase; age < m.work {
				return chance(moment{age, phase})
			}
			return 0
		})
	}
	return min(1, m.grants*sum)
}

// integral integrates f over x in [0, end] while averaging over y in [0, 1]. The steps shrink
// toward x = 0, because some faults matter only during the first few milliseconds.
func integral(end float64, f func(x, y float64) float64) (sum float64) {
	// Each part applies the midpoint rule to the upper three quarters of the remaining range, so
	// ten parts omit only the first millionth. These numbers affect only precision and speed.
	const parts, steps = 10, 64
	for range parts {
		start := end / 4
		step := (end - start) / steps
		for i := range steps {
			// The fractional parts of multiples of the golden ratio cover [0, 1] evenly.
			_, y := math.Modf((float64(i) + 0.5) * math.Phi)
			sum += step * f(start+(float64(i)+0.5)*step, y)
		}
		end = start
	}
	return sum
}

// rival returns the probability that another client requests the lock during e.
func (m model) rival(at moment, e exposure) float64 {
	if e.to <= e.from {
		return 0
	}

	// Measured in job age, every client that arrives in [from, to] requests the lock during the
	// exposure. So does a fraction (pollShare) of the clients that were already waiting at an
	// earlier age (before).
	from, to := at.age+e.from, at.age+e.to
	before, pollShare := from, 0.0
	switch {
	case !m.waits():
		// A client that arrived since the fault may still be retrying.
		from -= min(e.from, m.retryWindow)
	case m.onlyNew:
		from = at.age // a client that arrived since the fault keeps retrying
	case e.wake > 0:
		pollShare = min(1, (e.to-e.from)/e.wake)
	default:
		from -= 4 * m.trip // a new waiter checks the lock a few times; 4 is a heuristic
		before = min(from, to-m.pollInterval())
		pollShare = min(1, (e.to-e.from)/m.pollInterval())
	}

	// Each client that received the same job as the holder makes one request within m.spread().
	// copyAsks is the probability that one such client requests the lock during the exposure.
	asked := func(age float64) float64 { return min(max(age/m.spread(), 0), 1) }
	copyAsks := min(1, asked(before)*pollShare+asked(to)-asked(from))
	switch {
	case m.Shape == Cron && math.Floor(to*m.Rate) > math.Floor(max(0, from)*m.Rate):
		return 1 // the exposure includes the next cron tick
	case m.Shape != Random:
		return 1 - math.Pow(1-copyAsks, m.rivals)
	}
	// The holder is safe only if no new job arrives, no waiter polls, and no duplicate of its own
	// job requests the lock.
	rate := m.Rate * m.rivals / float64(m.Clients)
	// The waiters arrived while the holder was queued or working. The cap of two per rival is a
	// heuristic.
	waiters := min(rate*max(0, m.queueing()+before), 2*m.rivals)
	return 1 - math.Exp(-rate*(to-from)-waiters*pollShare)*(1-m.Duplicates*m.rivals/float64(m.Clients-1)*copyAsks)
}

// queueing returns the mean waiting time of a random job, using the Pollaczek-Khinchine formula.
func (m model) queueing() float64 {
	if !m.queues() {
		return 0
	}
	return m.load() * m.jobTime().Seconds() / (2 * (1 - m.load()))
}

// pollInterval returns the polling interval of a waiter that receives no notification. Package
// redlock limits that interval to 4 s by default. A waiter also polls when the lease it last saw is
// due to expire. On average, that lease was half an extension interval old.
func (m model) pollInterval() float64 { return min(4, m.lease-m.extendEvery/2) }

// spread returns the window within which all clients start a job that they receive together. The
// model assumes one second, or half of the job if that is shorter.
func (m model) spread() float64 { return min(1, m.work/2) }

// backoff returns the longest a waiter takes to retry after the master has been down for the given
// time. The backoff limit doubles with each retry, so it is about the sum of the earlier delays
// plus the initial one.
func (m model) backoff(down float64) float64 {
	return min(redlock.DefaultRetryMax.Seconds(), down+redlock.DefaultRetryMin.Seconds()) + 2*m.trip
}

// expiry returns the time until the holder's key expires on a master that has lost its most recent
// writes. The lost argument is the age of the oldest lost write. The result is 0 if the grant
// itself was lost.
func (m model) expiry(at moment, lost float64) float64 {
	if lost >= at.age {
		return 0
	}
	// Each lost extension moves the expiry earlier by one interval and its round trip.
	extensions := max(0, 1+math.Floor((lost-at.phase)/m.extendEvery))
	return m.lease - at.phase - extensions*(m.extendEvery+m.trip)
}

// nextExtension returns the time until the holder's first extension after the master comes back.
// The holder stops working at that point if its key is gone. The model assumes that a failed
// extension is retried once per master timeout.
func (m model) nextExtension(at moment, down float64) float64 {
	next, retry := m.extendEvery-at.phase, m.masterTimeout().Seconds()
	return next + retry*math.Ceil(max(0, down-next)/retry)
}

// afterLoss returns the expected number of double runs when a quorum loses its most recent writes
// and is unavailable for down seconds. The lost argument is the age of the oldest lost write, or
// +Inf if all data is lost.
func (m model) afterLoss(lost, down float64) float64 {
	return m.afterLossWithWake(lost, down, m.backoff(down))
}

// afterLossWithWake is like afterLoss but takes the time within which the waiters retry.
func (m model) afterLossWithWake(lost, down, wake float64) float64 {
	return m.doubleRunsOf(func(at moment) exposure {
		return exposure{
			from: max(down, m.expiry(at, lost)),
			to:   min(m.work-at.age, m.valid-at.phase, m.nextExtension(at, down)),
			wake: wake,
		}
	})
}

// chanceWithin returns the probability that a Poisson process with the given rate produces at least
// one event within the given time.
func chanceWithin(rate, period float64) float64 { return -math.Expm1(-rate * period) }

// seconds converts s to a Duration, capped at a few decades to leave headroom for sums.
func seconds(s float64) time.Duration { return time.Duration(min(s*float64(time.Second), 1<<60)) }
