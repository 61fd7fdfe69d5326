package sim

import (
	"context"
	"iter"
	"time"

	"github.com/quorumlock/quorumlock/clock"
)

// A wakeUp wakes a process from one particular wait. It has no effect if that wait is already over.
type wakeUp struct {
	process *process
	waitID  int
}

// A process is a coroutine running on a host.
type process struct {
	host      *host
	job       func()
	next      func() (struct{}, bool)
	stop      func()
	yield     func(struct{}) bool
	ctx       context.Context // interrupts the wait when done; nil afterward
	signal    *clock.Signal   // interrupts the wait when set
	until     item            // sleep deadline, or zero if none
	waitID    int             // number of waits so far; identifies the current wait
	parked    bool
	ended     bool // must exit instead of resuming
	unwinding bool // is unwinding its stack by panicking; see exit
}

// nextSleeper returns the process that is due to wake before the next event, or nil. Sleeps are
// kept out of the event queue because there are only a few at a time and most are interrupted.
func (k *kernel) nextSleeper() (first *process) {
	var next *item
	if len(k.queue) > 0 {
		next = &k.queue[0]
	}
	for _, p := range k.parked {
		if p.until.order != 0 && (next == nil || p.until.before(next)) {
			first, next = p, &p.until
		}
	}
	return first
}

// wakeCanceled wakes the processes whose context is done. Only client code can cancel a context, so
// the loop calls wakeCanceled after each event that ran a process or delivered a batch's replies.
func (k *kernel) wakeCanceled() {
	for _, p := range k.parked {
		if p.ctx != nil && p.ctx.Err() != nil {
			p.ctx = nil // wake it only once
			k.wakeSoon(p, p.waitID)
		}
	}
}

// A timer starts a process when it fires, unless it is stopped first.
type timer struct {
	job  func()
	over bool // already fired or stopped
}

// stop cancels the timer and reports whether that prevented it from firing.
func (t *timer) stop() bool {
	stopped := !t.over
	t.over = true
	return stopped
}

// spawn schedules job to start after d as a new process on h.
func (k *kernel) spawn(h *host, d time.Duration, job func()) *timer {
	t := &timer{job: job}
	k.schedule(d, event{host: h, start: t})
	return t
}

func (k *kernel) start(h *host, t *timer) {
	if t.over {
		return
	}
	t.over = true
	p := k.process()
	p.host, p.job = h, t.job
	k.resume(p)
}

// process returns a coroutine that runs its job when resumed. Coroutines are reused because
// creating one takes longer than most jobs.
func (k *kernel) process() *process {
	if n := len(k.idle); n > 0 {
		p := k.idle[n-1]
		k.idle = k.idle[:n-1]
		return p
	}
	p := new(process)
	p.next, p.stop = iter.Pull(func(yield func(struct{}) bool) {
		p.yield = yield
		for {
			p.run()
			p.host, p.job, p.ctx, p.signal = nil, nil, nil, nil
			p.waitID++ // a stale wake-up for this job must not wake the next one
			k.idle = append(k.idle, p)
			if !yield(struct{}{}) {
				return
			}
		}
	})
	return p
}

// run runs the job until it returns or calls exit.
func (p *process) run() {
	defer func() {
		if p.unwinding {
			recover()
			p.unwinding = false
		}
	}()
	p.job()
}

// resume runs p until it blocks again or finishes.
func (k *kernel) resume(p *process) {
	before := k.running
	k.running, k.ran = p, true
	p.next()
	k.running = before
}

// wake resumes p if it is still in the wait identified by waitID. Only the event loop may call it.
func (k *kernel) wake(p *process, waitID int) {
	if p.parked && p.waitID == waitID {
		k.unpark(p)
		k.resume(p)
	}
}

// wakeNow wakes p immediately after the current event.
func (k *kernel) wakeNow(p *process, waitID int) { k.ready = append(k.ready, wakeUp{p, waitID}) }

// wakeSoon wakes p at the current time, after the events already scheduled for that time.
func (k *kernel) wakeSoon(p *process, waitID int) { k.wakeAfter(0, p, waitID) }

func (k *kernel) wakeAfter(d time.Duration, p *process, waitID int) {
	k.schedule(d, event{host: p.host, wake: p, waitID: waitID})
}

// park blocks the running process until it is woken or ctx is done. If the host has crashed or the
// run is over, park terminates the process instead of returning.
func (k *kernel) park(ctx context.Context) {
	p := k.running
	if k.over || p.host.crashed {
		p.exit()
	}
	p.ctx, p.parked = nil, true
	if ctx.Done() != nil {
		p.ctx = ctx
	}
	k.parked = append(k.parked, p)
	if !p.yield(struct{}{}) || p.ended || p.host.crashed {
		p.exit()
	}
}

// exit terminates the running process immediately. Its deferred functions still run.
func (p *process) exit() {
	p.unwinding = true
	panic("sim: the process has exited") // recovered in run
}

func (k *kernel) unpark(p *process) {
	p.parked, p.until = false, item{}
	p.waitID++
	for i, other := range k.parked {
		if other == p {
			k.parked = append(k.parked[:i], k.parked[i+1:]...)
			return
		}
	}
}

// terminate makes a parked process exit.
func (k *kernel) terminate(p *process) {
	k.unpark(p)
	p.ended = true
	k.resume(p)
	p.ended = false
}

// sleep blocks the running process until d elapses, ctx is done or signal is set. The signal may be
// nil.
func (k *kernel) sleep(ctx context.Context, d time.Duration, signal *clock.Signal) error {
	if err := ctx.Err(); err != nil || d <= 0 {
		return err
	}
	p := k.running
	if d != clock.Forever {
		k.scheduled++
		p.until = item{at: k.at(d), order: k.scheduled}
	}
	p.signal = signal
	k.park(ctx)
	p.signal = nil
	return ctx.Err()
}

// set wakes the process waiting for signal, if any.
func (k *kernel) set(signal *clock.Signal) {
	for _, p := range k.parked {
		if p.signal == signal {
			p.signal = nil
			k.wakeNow(p, p.waitID)
			return
		}
	}
}
