package sim

import (
	"context"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/check"
	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/quorum"
	"github.com/quorumlock/quorumlock/redlock"
)

// A Load is a stream of jobs for one lock of package redlock, and one fault. A client takes its jobs one after the other. Under the lock it
// reads the resource, works until it is done or has lost the lock, and writes. The resource answers at once, so its guard changes no times.
type Load struct {
	Masters  int
	Sentinel *chaos.Sentinel // may be nil
	Options  []redlock.Option
	Guard    chaos.Guard

	Clients         int
	Work, RoundTrip time.Duration // each packet takes half of a round trip, ± 10 %
	Partitioned     bool          // the first half of the clients reaches only a quorum
	Jobs            func() Job    // returns the next one
	Call            Call

	Fault LoadFault
	At    Moment
	Watch time.Duration // the longest time for which the run goes on after the fault, unless it waits for the writes of two holders
	Seed  uint64

	MaxEvents int // ends the run, unless it is 0
}

// A Call is how a client asks for the lock.
type Call int

// The calls.
const (
	Waits Call = iota // Do
	Skips             // TryAcquire; a client that is at work skips a job too
	Leads             // Lead, which runs the job again after a loss
)

// A Job arrives at a client, which is counted from 0.
type Job struct {
	At     time.Duration // clock.Forever if there are no more
	Client int
	Task   int // unless it is 0: the same for copies of a job; a holder leaves at once if it finds a copy done
}

// LoadOutcome is what the observer and the resource saw.
type LoadOutcome struct {
	TwoHolders bool
	DoubleRuns int // the jobs during which another client got the lock
	LostUpdate bool
	Wait       time.Duration // see [Runner.WaitAfter]
	Events     int           // of the event loop
}

// RunLoad plays a load. If the moment of its fault belongs to a turn, the run ends with that turn, and has at most one double run.
func (r *Runner) RunLoad(load Load) LoadOutcome { return r.newJobs(load).run() }

// WaitAfter plays one job and the fault, which may come after that job. Then a client asks for the lock. The outcome has its wait, which is
// at most Watch.
func (r *Runner) WaitAfter(load Load) LoadOutcome {
	load.Jobs = func() Job { return Job{At: clock.Forever} }
	j := r.newJobs(load)
	j.next, j.timesWait, j.outcome.Wait = Job{}, true, load.Watch
	return j.run()
}

// jobs is the state of a run of a load.
type jobs struct {
	Load
	runner    *Runner
	world     *World
	workers   []worker
	timesWait bool

	next    Job // the first that no client has got yet
	planned bool
	idle    int // clients without a job
	arrived int
	holders check.Holders
	turns   int          // that have ended
	done    map[int]bool // by task

	fault   faultState
	faultAt time.Duration
	over    bool
	outcome LoadOutcome
}

type worker struct {
	*client
	locks   *redlock.Client // nil before its first job
	backlog []int           // the tasks, including that of the present job
	doubled bool            // the present job counts as a double run
}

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
			l.distance, l.jitter = load.RoundTrip*9/20-latency, load.RoundTrip/10
			l.cut = load.Partitioned && number < load.Clients/2 && i >= quorum.Majority(load.Masters)
		}
		w.clients, j.workers = append(w.clients, c), append(j.workers, worker{client: c})
	}
	j.world = w
	return j
}

func (j *jobs) run() LoadOutcome {
	w, k := j.world, j.world.kernel
	j.planFault(RunStart)
	j.deliver()
	for !j.over && k.advance(clock.Forever) {
		j.outcome.Events += k.events
		k.events = 0 // Watch bounds the run
		j.over = j.over || j.MaxEvents > 0 && j.outcome.Events >= j.MaxEvents
	}
	j.over = true
	k.endAll()
	j.runner.exchanges, j.runner.history, j.runner.clients = w.exchanges, w.history, append(w.spares, w.clients...)
	return j.outcome
}

// deliver hands out the jobs that have arrived. While all clients are busy, jobs can wait here, which saves their events.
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

// decided reports whether a run that is about one turn has had its double run. It then only waits for the writes.
func (j *jobs) decided() bool { return j.outcome.TwoHolders && j.At.From != RunStart }

func (j *jobs) assign(c *worker, task int) {
	j.arrived++
	j.planFault(TurnStart)
	c.backlog = append(c.backlog, task)
	if len(c.backlog) == 1 {
		j.idle--
		j.world.kernel.spawn(&c.host, 0, func() { j.serve(c) })
	}
}

// serve does the jobs of a client until it has none.
func (j *jobs) serve(c *worker) {
	if c.locks == nil {
		options := append([]redlock.Option{redlock.WithClock(&c.clock), redlock.WithRandom(c.random), redlock.WithOwner(c.name)}, j.Options...)
		var err error
		if c.locks, err = redlock.NewOver(c.masters(), options...); err != nil {
			panic("sim: " + err.Error())
		}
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

// call runs a job under the lock. It drops the errors, because the observer has seen how it went.
func (j *jobs) call(c *worker, job func(context.Context, *redlock.Lock) error) {
	ctx := context.Background()
	switch j.Call {
	case Waits:
		c.locks.Do(ctx, lockName, job)
	case Leads:
		c.locks.Lead(ctx, lockName, job, redlock.WithTrace(&redlock.Trace{Refused: func(string, error) {}})) // otherwise it logs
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
	found, refused := w.register(0).Read(c.name, token)
	c.doubled = false
	if task := c.backlog[0]; c.clock.Sleep(ctx, j.Work) == nil && task != 0 {
		j.done[task] = true
	}
	if refused == nil {
		w.register(0).Write(c.name, token, found, found.Value+1)
	}
	w.record(chaos.Event{Actor: c.name, Kind: chaos.Left})
}

// observe follows the history, which it does not keep.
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
	switch {
	case e.Kind == chaos.Acquired && j.timesWait && j.fault == injected:
		o.Wait, j.over = e.At-j.faultAt, true
	case e.Kind == chaos.Acquired:
		j.planFault(Grant)
	case e.Kind == chaos.Left && j.decided():
		j.over = len(j.holders) == 0
	case e.Kind == chaos.Left:
		j.turns++
		j.over = j.At.From != RunStart && j.turns > j.At.Turn && !j.timesWait
		j.planFault(TurnStart)
	}
}

// countDoubleRuns counts the holders that were at work before the latest one.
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
