package sim

import (
	"time"

	"github.com/quorumlock/quorumlock/clock"
)

// A kernel runs the event loop and keeps virtual time. Processes are coroutines that run from one
// wait to the next within a single event, so nothing is concurrent. Events run in time order, and
// simultaneous events run in the order they were scheduled.
type kernel struct {
	now       time.Duration
	scheduled uint64        // events and sleeps scheduled so far; orders simultaneous ones
	horizon   time.Duration // time of the latest scheduled packet or call
	queue     queue
	spare     []*event   // free list of events
	parked    []*process // blocked processes, in the order they blocked
	ready     []wakeUp   // processes to resume after the current event
	idle      []*process // free list of processes
	running   *process
	events    int  // number of events run so far
	ran       bool // the current event ran a process or delivered a batch's replies
	over      bool // the run has ended, so a process that blocks is terminated
}

// reset prepares the kernel for another run.
func (k *kernel) reset() {
	for _, next := range k.queue {
		k.free(next.event)
	}
	clear(k.queue)
	k.ready = k.ready[:0]
	k.queue = k.queue[:0]
	k.now, k.horizon = 0, 0
	k.scheduled, k.events = 0, 0
	k.ran, k.over = false, false
}

// close stops the idle coroutines.
func (k *kernel) close() {
	for _, p := range k.idle {
		p.stop()
	}
	k.idle = nil
}

// An event calls do, starts a process, wakes a process or advances an exchange. The last three are
// frequent, so they have their own fields to avoid allocating a closure. An event that belongs to a
// host is deferred while the host is paused, and dropped if the host has crashed.
type event struct {
	host *host

	do       func()
	start    *timer
	wake     *process
	waitID   int
	exchange *exchange
	leg      leg
	owned    bool // belongs to an exchange, which reuses it
}

// after schedules do to run after d on host h, which may be nil.
func (k *kernel) after(d time.Duration, h *host, do func()) {
	k.horizon = max(k.horizon, k.at(d))
	k.schedule(d, event{host: h, do: do})
}

// schedule queues a copy of e to run after d.
func (k *kernel) schedule(d time.Duration, e event) {
	k.scheduled++
	var place *event
	if n := len(k.spare); n > 0 {
		place, k.spare = k.spare[n-1], k.spare[:n-1]
	} else {
		place = new(event)
	}
	*place = e
	place.owned = false
	k.queue.push(item{k.at(d), k.scheduled, place})
}

// send schedules a packet to arrive after d. The event remains owned by its exchange.
func (k *kernel) send(d time.Duration, packet *event) {
	k.horizon = max(k.horizon, k.at(d))
	k.scheduled++
	k.queue.push(item{k.at(d), k.scheduled, packet})
}

// at returns the time d from now, saturating at clock.Forever.
func (k *kernel) at(d time.Duration) time.Duration {
	if d > clock.Forever-k.now {
		return clock.Forever
	}
	return k.now + max(d, 0)
}

// free returns e to the free list, unless an exchange owns it.
func (k *kernel) free(e *event) {
	if e.owned {
		return
	}
	*e = event{}
	k.spare = append(k.spare, e)
}

// maxEvents bounds the cost of a run. Idle virtual time costs nothing.
const maxEvents = 500_000

// run processes events until done returns true, then drains whatever was still pending: packets,
// timed faults and pauses. It reports whether it finished within limit and maxEvents. It terminates
// all processes before returning.
func (k *kernel) run(limit time.Duration, done func() bool) (complete bool) {
	defer k.terminateAll()
	for !done() {
		if !k.advance(limit) {
			return false
		}
	}
	end := k.horizon // snapshot it, because a client may send background requests forever
	for k.advance(min(end, limit)) {
	}
	return end <= limit && k.events < maxEvents
}

// advance runs the next event. It returns false if no event is due by limit or maxEvents has been
// reached.
func (k *kernel) advance(limit time.Duration) bool {
	switch p := k.nextSleeper(); {
	case k.events >= maxEvents:
		return false
	case p != nil && p.until.at <= limit:
		k.now = p.until.at
		p.until = item{}
		k.dispatch(&event{host: p.host, wake: p, waitID: p.waitID})
	case len(k.queue) > 0 && k.queue[0].at <= limit:
		next := k.queue.pop()
		k.now = next.at
		k.dispatch(next.event)
		k.free(next.event)
	default:
		return false
	}
	for i := 0; i < len(k.ready); i++ { // a resumed process may append to k.ready
		next := k.ready[i]
		k.dispatch(&event{host: next.process.host, wake: next.process, waitID: next.waitID})
	}
	k.ready = k.ready[:0]
	if k.ran { // otherwise no context can have been canceled
		k.ran = false
		k.wakeCanceled()
	}
	return true
}

// terminateAll marks the run as finished and terminates all processes.
func (k *kernel) terminateAll() {
	k.over = true
	for len(k.parked) > 0 {
		k.terminate(k.parked[0])
	}
}

// dispatch runs e, unless its host is paused or has crashed.
func (k *kernel) dispatch(e *event) {
	if e.host != nil {
		if e.host.crashed {
			return
		}
		if e.host.paused > 0 {
			e.host.backlog = append(e.host.backlog, *e)
			if e.exchange != nil && e.leg == arriving {
				e.exchange.scheduleTimeout()
			}
			return
		}
	}
	k.events++
	switch {
	case e.do != nil:
		e.do()
	case e.start != nil:
		k.start(e.host, e.start)
	case e.wake != nil:
		k.wake(e.wake, e.waitID)
	default:
		e.exchange.proceed(e.leg)
	}
}
