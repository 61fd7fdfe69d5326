package sim

import (
	"time"

	"github.com/quorumlock/quorumlock/clock"
)

// kernel is the event loop, and has the virtual time. Processes are coroutines. Each runs from one wait to the next inside an event, so
// nothing is concurrent. Events run in the order of their times. Events of the same time run in the order in which they were planned.
type kernel struct {
	now     time.Duration
	planned uint64
	horizon time.Duration // of the last planned packet or call
	queue   queue
	spare   []*event   // for reuse
	parked  []*process // in the order in which they started to wait
	ready   []wakeUp   // processes that continue after the present event
	idle    []*process // for reuse
	running *process
	events  int  // the number so far
	ran     bool // a process has run in the present event
	over    bool
}

// reset prepares the kernel for another run.
func (k *kernel) reset() {
	for _, next := range k.queue {
		k.free(next.event)
	}
	clear(k.queue)
	k.ready = k.ready[:0]
	k.queue = k.queue[:0]
	k.now, k.horizon, k.planned, k.events, k.ran, k.over = 0, 0, 0, 0, false, false
}

// close ends the coroutines that wait for reuse.
func (k *kernel) close() {
	for _, p := range k.idle {
		p.stop()
	}
	k.idle = nil
}

// event is a call of do, the start of a process, the end of its wait, or a step of an exchange. Only do needs a closure, because the others
// are frequent. An event of a host waits while the host is paused, and does not happen after the host has crashed.
type event struct {
	host *host

	do       func()
	start    *timer
	wake     *process
	wakes    int
	exchange *exchange
	leg      leg
	owned    bool // by its exchange, which reuses it
}

// after plans a call.
func (k *kernel) after(d time.Duration, h *host, do func()) {
	k.horizon = max(k.horizon, k.at(d))
	k.plan(d, event{host: h, do: do})
}

// plan plans an event.
func (k *kernel) plan(d time.Duration, e event) {
	k.planned++
	var place *event
	if n := len(k.spare); n > 0 {
		place, k.spare = k.spare[n-1], k.spare[:n-1]
	} else {
		place = new(event)
	}
	*place = e
	place.owned = false
	k.queue.push(item{k.at(d), k.planned, place})
}

// send plans a packet, whose event belongs to an exchange.
func (k *kernel) send(d time.Duration, packet *event) {
	k.horizon = max(k.horizon, k.at(d))
	k.planned++
	k.queue.push(item{k.at(d), k.planned, packet})
}

// at returns the time at which d has passed.
func (k *kernel) at(d time.Duration) time.Duration {
	if d > clock.Forever-k.now {
		return clock.Forever
	}
	return k.now + max(d, 0)
}

// free keeps an event for reuse.
func (k *kernel) free(e *event) {
	if e.owned {
		return
	}
	*e = event{}
	k.spare = append(k.spare, e)
}

// maxEvents bounds the cost of a run. Time in which nothing happens is free.
const maxEvents = 500_000

// run runs events until done returns true, and then until all that was in flight has happened: packets, timed faults, and the ends of pauses.
// It reports whether it got that far within the time limit and maxEvents. Then it ends all processes.
func (k *kernel) run(limit time.Duration, done func() bool) (complete bool) {
	defer k.endAll()
	for !done() {
		if !k.advance(limit) {
			return false
		}
	}
	end := k.horizon // fixed, because a client may send requests in the background forever
	for k.advance(min(end, limit)) {
	}
	return end <= limit && k.events < maxEvents
}

// advance runs the next event. It returns false if there is none up to the limit.
func (k *kernel) advance(limit time.Duration) bool {
	switch p := k.nextSleeper(); {
	case k.events >= maxEvents:
		return false
	case p != nil && p.until.at <= limit:
		k.now = p.until.at
		p.until = item{}
		k.carryOut(&event{host: p.host, wake: p, wakes: p.wakes})
	case len(k.queue) > 0 && k.queue[0].at <= limit:
		next := k.queue.pop()
		k.now = next.at
		k.carryOut(next.event)
		k.free(next.event)
	default:
		return false
	}
	for i := 0; i < len(k.ready); i++ {
		next := k.ready[i]
		k.carryOut(&event{host: next.process.host, wake: next.process, wakes: next.wakes})
	}
	k.ready = k.ready[:0]
	if k.ran { // otherwise no context has ended
		k.ran = false
		k.wakeEnded()
	}
	return true
}

func (k *kernel) endAll() {
	k.over = true
	for len(k.parked) > 0 {
		k.end(k.parked[0])
	}
}

func (k *kernel) carryOut(e *event) {
	if e.host != nil {
		if e.host.crashed {
			return
		}
		if e.host.paused > 0 {
			e.host.backlog = append(e.host.backlog, *e)
			if e.exchange != nil && e.leg == arriving {
				e.exchange.giveUpInTime()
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
		k.wake(e.wake, e.wakes)
	default:
		e.exchange.proceed(e.leg)
	}
}
