package sim

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
)

const (
	TTL        = 400 * time.Millisecond // default lease duration
	maxRunTime = 365 * 24 * time.Hour
)

const (
	lockName = "lock"
	items    = 2 // initial stock; less than the clients want in most runs
)

// A World holds the masters, network, clients and resource for one run. Its plan determines
// everything that happens.
type World struct {
	plan      Plan
	scheme    chaos.Scheme
	kernel    *kernel
	random    *rand.Rand
	masters   []*master
	group     *group // nil without Sentinel
	clients   []*client
	registers []*chaos.Register // indexed by slot
	lastMark  int64             // see chaos.GuardMark
	history   chaos.History
	obstacles []obstacle
	each      func(chaos.Event)
	trace     *Trace // may be nil

	faultApplied     bool // a fault may have affected a holder or waiter; see inject
	mainFaultApplied bool // likewise; see Injection.isMainFault

	exchanges     []*exchange // pool of exchanges, inherited from earlier worlds
	exchangesUsed int         // number of exchanges used by this world
	spares        []*client   // reusable clients from earlier worlds
}

// A Runner runs plans sequentially on one core, reusing memory between runs. The zero value is
// ready to use.
type Runner struct {
	kernel    kernel
	masters   []*master
	exchanges []*exchange
	clients   []*client
	history   chaos.History
	source    rand.PCG
	random    *rand.Rand
	trace     *Trace // may be nil
}

// Close stops all of the runner's coroutines.
func (r *Runner) Close() { r.kernel.close() }

// Run runs a single plan; see [Runner.Run].
func Run(scheme chaos.Scheme, plan Plan, each func(chaos.Event)) Outcome {
	var r Runner
	defer r.Close()
	return r.Run(scheme, plan, each)
}

// Run runs plan. If each is non-nil, it is called for every event. Run panics if the scheme cannot
// be opened, which indicates a bug in the scheme.
func (r *Runner) Run(scheme chaos.Scheme, plan Plan, each func(chaos.Event)) Outcome {
	_, outcome := r.run(scheme, plan, each)
	return outcome
}

// run is like Run, but also returns the world, which is valid until the next run.
func (r *Runner) run(scheme chaos.Scheme, plan Plan, each func(chaos.Event)) (*World, Outcome) {
	scheme.Masters = cmp.Or(plan.Masters, scheme.Masters)
	w := r.world(scheme, plan, each)
	spread := TTL / 4
	if scheme.SeveralHolders && w.random.IntN(2) == 0 {
		spread = jitter // so that the masters see the clients in different orders
	}
	for number := 1; number <= plan.Clients; number++ {
		c := w.newClient(number)
		w.clients = append(w.clients, c)
		// Stagger the clients' start times.
		start := w.randomDuration(spread)
		for _, caller := range c.callers() {
			w.kernel.spawn(&c.host, start, caller.run)
		}
		for i := range plan.Faults {
			if f := &plan.Faults[i]; f.At > 0 && f.Client == c.name {
				w.kernel.after(f.At, nil, func() { w.inject(c, i, "") })
			}
		}
	}
	complete := w.kernel.run(maxRunTime, w.settled)
	const maxSpares = 1000 // a deadlocked run uses far more than the next run will need
	r.exchanges = slices.Delete(w.exchanges, min(len(w.exchanges), maxSpares), len(w.exchanges))
	r.history = w.history
	r.clients = append(w.spares, w.clients...)
	return w, w.outcome(complete)
}

// world returns a new World, reusing memory from earlier ones.
func (r *Runner) world(scheme chaos.Scheme, plan Plan, each func(chaos.Event)) *World {
	k := &r.kernel
	k.reset()
	if r.masters == nil {
		r.random = rand.New(&r.source)
		for i := range chaos.MaxMasters {
			r.masters = append(r.masters, &master{name: MasterName(i), kernel: k})
		}
	}
	r.source.Seed(plan.Seed, 0)
	journal := slices.ContainsFunc(plan.Faults, func(i Injection) bool {
		return i.definition().mayUndoWrites()
	})
	for _, m := range r.masters {
		m.reset(journal)
	}
	w := &World{
		plan:      plan,
		scheme:    scheme,
		kernel:    k,
		random:    r.random,
		masters:   r.masters,
		exchanges: r.exchanges,
		spares:    r.clients,
		history:   r.history[:0],
		each:      each,
		trace:     r.trace,
	}
	w.startGroup(plan.Sentinel)
	return w
}

// register returns the register protected by slot, creating it if necessary.
func (w *World) register(slot int16) *chaos.Register {
	for next := int16(len(w.registers)); next <= slot; next++ {
		store := chaos.NewMemory(w.plan.Guard, w.plan.Workload.Initial(items))
		w.registers = append(w.registers, chaos.NewRegister(store, func(e chaos.Event) {
			e.Slot = next
			w.record(e)
		}))
	}
	return w.registers[slot]
}

// settled reports whether every client has finished or crashed.
func (w *World) settled() bool {
	for _, c := range w.clients {
		if !c.done() && !c.host.crashed {
			return false
		}
	}
	return true
}

// record appends e to the history at the current time. It is faster than a [chaos.Recorder], which
// locks and copies.
func (w *World) record(e chaos.Event) {
	e.At = w.kernel.now
	w.history = append(w.history, e)
	if w.each != nil {
		w.each(e)
	}
}

// randomDuration returns a duration in [0, d).
func (w *World) randomDuration(d time.Duration) time.Duration {
	return time.Duration(w.random.Uint64N(uint64(d)))
}
