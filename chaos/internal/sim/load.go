package sim

import (
	"context"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/check"
	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/inject"
	"github.com/quorumlock/quorumlock/quorum"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

// A Load describes a stream of jobs competing for one redlock lock, plus a single fault. Each
// client runs its jobs sequentially. While holding the lock, it reads the resource, works until it
// finishes or loses the lock, and then writes, unless the read was refused. The resource responds
// instantly, so the choice of guard does not affect timing.
type Load struct {
	Masters  int
	Sentinel *chaos.Sentinel // may be nil
	Options  []redlock.Option
	Guard    chaos.Guard

	Clients         int
	Work, RoundTrip time.Duration // a packet takes half a round trip, ±10%
	Partitioned     bool          // the first half of the clients can reach only a quorum
	Connected       bool          // each client has used the masters before the run
	Jobs            func() Job    // returns the next job
	Call            Call

	Fault LoadFault
	At    Moment
	// Watch limits how long the run continues after the fault, unless it is waiting for two
	// overlapping holders to write.
	Watch time.Duration
	Seed  uint64

	MaxEvents int // stop after this many events; 0 means no limit
}

// A Call selects the method that clients use to request the lock.
type Call int

// The supported calls.
const (
	Waits Call = iota // Do
	Skips             // TryAcquire; a busy client also skips the job
	Leads             // Lead, which reruns the job after losing the lock
)

// A Job is a unit of work that arrives at a client. Clients are numbered from 0.
type Job struct {
	At     time.Duration // arrival time, or clock.Forever if there are no more jobs
	Client int
	// Task, if nonzero, is shared by all copies of the same job. A holder that finds a copy already
	// completed releases the lock immediately.
	Task int
}

// A LoadOutcome reports what the observer and the resource saw while running a [Load].
type LoadOutcome struct {
	TwoHolders bool
	DoubleRuns int // jobs during which another client acquired the lock
	LostUpdate bool
	SameToken  bool          // the guard refused a second holder of a token
	Wait       time.Duration // see [Runner.WaitAfter]
	Events     int           // events run by the event loop
}

// RunLoad runs a load. If the fault is timed relative to a turn (see [Anchor]), the run stops after
// that turn and contains at most one double run.
func (r *Runner) RunLoad(load Load) LoadOutcome { return r.newJobs(load).run() }

// WaitAfter runs a single job and injects the fault, possibly after the job has finished. A client
// then requests the lock. The outcome's Wait is how long that client waited, up to load.Watch.
func (r *Runner) WaitAfter(load Load) LoadOutcome {
	load.Jobs = func() Job { return Job{At: clock.Forever} }
	j := r.newJobs(load)
	j.next = Job{} // the single job arrives at client 0 at time 0
	j.measuresWait = true
	j.outcome.Wait = load.Watch
	return j.run()
}

// jobs holds the state of a running Load.
type jobs struct {
	Load
	runner       *Runner
	world        *World
	workers      []worker
	measuresWait bool

	next    Job  // next job to be assigned to a client
	planned bool // a call to deliver is scheduled for the arrival of next
	idle    int  // number of clients with no job
	arrived int  // number of jobs assigned so far
	holders check.Holders
	turns   int          // number of completed turns
	done    map[int]bool // set of completed tasks

	fault   faultState
	faultAt time.Duration
	over    bool
	outcome LoadOutcome
}

// A worker is a client that runs jobs.
type worker struct {
	*client
	locks   *redlock.Client // nil until its first use
	backlog []int           // pending tasks, including the current one
	doubled bool            // the current job was counted as a double run
}

// newJobs sets up the simulated masters, clients and network for load.
func (r *Runner) newJobs(load Load) *jobs {
	plan := Plan{Seed: load.Seed, Guard: load.Guard, Sentinel: load.Sentinel}
	j := &jobs{Load: load, runner: r, idle: load.Clients, next: load.Jobs(), done: map[int]bool{}}
	w := r.world(chaos.Scheme{Masters: load.Masters}, plan, j.observe)
	for _, m := range w.masters[:load.Masters] {
		if load.Fault.Loses > 0 || load.Fault.Fsync > 0 {
			m.disk.interval = load.Fault.Fsync
			m.keepJournal()
		}
	}
	for number := range load.Clients {
		c := w.newHost(number + 1)
		for i := range load.Masters {
			l := &c.links[i]
			// A packet takes between 45% and 55% of the round trip.
			l.distance = load.RoundTrip*9/20 - latency
			l.jitter = load.RoundTrip / 10
			l.cut = load.Partitioned && number < load.Clients/2 && i >= quorum.Majority(load.Masters)
		}
		w.clients = append(w.clients, c)
		j.workers = append(j.workers, worker{client: c})
	}
	j.world = w
	return j
}

func (j *jobs) run() LoadOutcome {
	w, k := j.world, j.world.kernel
	if j.Connected {
		j.connectAll()
	}
	j.scheduleFault(RunStart)
	j.deliver()
	for !j.over && k.advance(clock.Forever) {
		j.outcome.Events += k.events
		k.events = 0 // the run is bounded by Watch instead
		j.over = j.over || j.MaxEvents > 0 && j.outcome.Events >= j.MaxEvents
	}
	j.over = true
	k.terminateAll()
	j.runner.exchanges = w.exchanges
	j.runner.history = w.history
	j.runner.clients = append(w.spares, w.clients...)
	return j.outcome
}

// deliver assigns the jobs that have arrived. While all clients are busy it leaves jobs pending,
// which avoids scheduling an event for each. With Skips, it drops any job that its client could not
// start on arrival. Once the run is decided, it assigns no more jobs.
func (j *jobs) deliver() {
	k := j.world.kernel
	if j.decided() {
		return
	}
	for ; j.idle > 0 && j.next.At <= k.now; j.next = j.Jobs() {
		if c := &j.workers[j.next.Client]; j.Call != Skips || len(c.backlog) == 0 && j.next.At == k.now {
			j.assign(c, j.next.Task)
		}
	}
	if j.idle > 0 && !j.planned && j.next.At != clock.Forever {
		j.planned = true
		k.after(j.next.At-k.now, nil, func() {
			j.planned = false
			j.deliver()
		})
	}
}

// decided reports whether a single-turn run has already seen its double run. From then on, the run
// only waits for the holders' writes.
func (j *jobs) decided() bool { return j.outcome.TwoHolders && j.At.From != RunStart }

func (j *jobs) assign(c *worker, task int) {
	j.arrived++
	j.scheduleFault(TurnStart)
	c.backlog = append(c.backlog, task)
	if len(c.backlog) == 1 {
		j.idle--
		j.world.kernel.spawn(&c.host, 0, func() { j.serve(c) })
	}
}

// connectAll lets each client acquire a lock of its own, and postpones the jobs until all have.
func (j *jobs) connectAll() {
	k := j.world.kernel
	pending := len(j.workers)
	for i := range j.workers {
		c := &j.workers[i]
		k.spawn(&c.host, 0, func() {
			j.open(c)
			c.locks.Do(context.Background(), c.name, func(context.Context, *redlock.Lock) error { return nil })
			pending--
		})
	}
	for pending > 0 && k.advance(clock.Forever) {
		k.events = 0
	}
	start, next := k.now, j.Jobs
	postpone := func(job Job) Job {
		job.At += min(start, clock.Forever-job.At)
		return job
	}
	j.next, j.Jobs = postpone(j.next), func() Job { return postpone(next()) }
}

// open creates c's lock client.
func (j *jobs) open(c *worker) {
	options := append([]redlock.Option{
		redlock.WithClock(&c.clock),
		inject.WithRandom(c.random),
		redlock.WithOwner(c.name),
	}, j.Options...)
	var err error
	if c.locks, err = inject.NewOver(c.masters(), options...); err != nil {
		panic("sim: " + err.Error())
	}
}

// serve runs c's jobs until its backlog is empty or the run is decided.
func (j *jobs) serve(c *worker) {
	if c.locks == nil {
		j.open(c)
	}
	for ; len(c.backlog) > 0 && !j.decided(); c.backlog = c.backlog[1:] {
		j.call(c, func(ctx context.Context, l *redlock.Lock) error {
			if !j.done[c.backlog[0]] && !j.decided() {
				j.work(ctx, c, l.Token())
			}
			return nil
		})
	}
	j.idle++
	j.deliver()
}

// call runs job under the lock. Errors are ignored, because the observer sees the outcome.
func (j *jobs) call(c *worker, job func(context.Context, *redlock.Lock) error) {
	ctx := context.Background()
	switch j.Call {
	case Waits:
		c.locks.Do(ctx, lockName, job)
	case Leads:
		// The Refused callback keeps Lead from logging.
		c.locks.Lead(ctx, lockName, job, redlock.WithTrace(&redlock.Trace{Refused: func(string, error) {}}))
	case Skips:
		if l, err := c.locks.TryAcquire(ctx, lockName); err == nil {
			job(l.Context(), l)
			l.Release(ctx)
		}
	}
}

func (j *jobs) work(ctx context.Context, c *worker, token redlock.Token) {
	w := j.world
	w.record(chaos.Event{Actor: c.name, Kind: chaos.Acquired, Token: token})
	caller := c.identity(token, fence.HolderFrom(ctx, token))
	found, err := w.register(0).Read(caller)
	c.doubled = false
	if task := c.backlog[0]; c.clock.Sleep(ctx, j.Work) == nil && task != 0 {
		j.done[task] = true
	}
	if err == nil {
		w.register(0).Write(caller, found, found.Value+1)
	}
	w.record(chaos.Event{Actor: c.name, Kind: chaos.Left})
}

// observe updates the outcome from e and discards the history. It also schedules the fault when e
// is its anchor, and ends the run once the outcome is known.
func (j *jobs) observe(e chaos.Event) {
	j.world.history = j.world.history[:0]
	if j.over {
		return
	}
	o := &j.outcome
	if j.holders.Observe(e) > 0 {
		j.countDoubleRuns()
	}
	o.LostUpdate = o.LostUpdate || e.Lost
	o.SameToken = o.SameToken || e.SameToken
	switch {
	case e.Kind == chaos.Acquired && j.measuresWait && j.fault == injected:
		o.Wait, j.over = e.At-j.faultAt, true
	case e.Kind == chaos.Acquired:
		j.scheduleFault(Grant)
	case e.Kind == chaos.Left && j.decided():
		j.over = len(j.holders) == 0
	case e.Kind == chaos.Left:
		j.turns++
		j.over = j.At.From != RunStart && j.turns > j.At.Turn && !j.measuresWait
		j.scheduleFault(TurnStart)
	}
}

// countDoubleRuns counts a double run for each holder that was already working when the newest one
// acquired the lock. Each job counts at most once.
func (j *jobs) countDoubleRuns() {
	for _, earlier := range j.holders[:len(j.holders)-1] {
		if c := j.worker(earlier.Actor); !c.doubled {
			c.doubled = true
			j.outcome.DoubleRuns++
		}
	}
	j.outcome.TwoHolders = true
}

func (j *jobs) worker(name string) *worker {
	return &j.workers[slices.IndexFunc(j.workers, func(c worker) bool { return c.name == name })]
}
