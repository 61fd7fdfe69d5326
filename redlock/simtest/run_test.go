package simtest

import (
	"context"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/internal/simredis"
)

// A run is one play of a plan.
type run struct {
	*world
	plan       plan    // as the judges see it: an aimed fault enters it, under mu, when it begins
	allFaults  []fault // even the aimed ones that have not begun; it needs no mutex
	tolerance  tolerance
	processes  []*process
	goroutines sync.WaitGroup

	ctx    context.Context // of the calls; it ends after the last judge
	active context.Context // ends with the plan, or with the first failure
	stop   context.CancelFunc

	mu       sync.Mutex // guards the records: locks, calls, grants and processes
	locks    map[string]*lock
	lasting  []*grant // whose lease or minimum hold may not have ended
	calls    int
	sequence int                      // orders requests and grants of the same moment
	owners   sync.Map                 // has the *call of each owner; the network reads it
	revoked  map[string]time.Duration // when Status has last shown each owner that an operator means to revoke

	triggers  []*trigger // guarded by mu, as are the histories
	histories map[tappedValue]keyHistory

	readerTTLs  sync.Map // has the longest TTL of each owner that reads; the network reads it
	subscribers sync.Map // has the number of the client for each channel; the network writes it

	granting map[string][]int // the masters that have had each value; the network's mutex guards it

	failureMu sync.Mutex
	failure   *failure
}

// A failure is a sentence that was false.
type failure struct {
	judge  *judge
	lock   string // or ""
	events string
}

// A process is a client of a plan.
type process struct {
	*client
	*clientPlan
	run     *run
	running context.Context // ends when it is closed
	stop    context.CancelFunc

	calling       context.Context // of the calls that begin now; guarded by run.mu
	cancelCalling context.CancelFunc
	cancelations  []time.Duration

	longestTimeout time.Duration

	ended            time.Duration   // when it was closed; never until then
	died             bool            // its last packets were lost
	lastCall         time.Duration   // the end of it
	failedExtensions []time.Duration // when; each may have begun a slow round
	checks           bool            // it has checked its masters
}

// goRedisOptions has clients that applications may pass.
var goRedisOptions = map[string]func(*redis.Options){
	"":                    func(*redis.Options) {},
	"resp2":               func(o *redis.Options) { o.Protocol = 2 },
	"small-pool":          func(o *redis.Options) { o.PoolSize = 4 },
	"small-pool-one-dial": func(o *redis.Options) { o.PoolSize, o.DialerRetries = 4, 1 },
	"no-timeouts":         func(o *redis.Options) { o.ReadTimeout, o.WriteTimeout = -1, -1 },
	"as-connect": func(o *redis.Options) {
		o.MaxRetries, o.DialerRetries, o.ContextTimeoutEnabled, o.DisableIdentity = -1, 1, true, true
	},
}

// runPlan returns the first failure of a plan, or nil.
func runPlan(t *testing.T, p plan) (f *failure) {
	inWorld(t, p.Seed, len(p.Masters), func(w *world) {
		r := &run{world: w, plan: p, tolerance: toleranceOf(&p), locks: map[string]*lock{}, revoked: map[string]time.Duration{}}
		r.granting = map[string][]int{}
		var cancel context.CancelFunc
		r.ctx, cancel = context.WithCancel(w.Context())
		r.active, r.stop = context.WithCancel(r.ctx)
		r.allFaults = p.Faults
		r.plan.Faults = slices.DeleteFunc(slices.Clone(p.Faults), func(f fault) bool { return f.Aim != nil })
		r.setUp()
		if len(r.plan.Faults) < len(p.Faults) {
			r.tapNetwork()
		}
		for _, f := range p.Faults {
			r.goroutines.Go(func() { r.inject(f) })
		}
		for i := range p.Callers {
			r.processes[p.Callers[i].Client].start(&p.Callers[i])
		}
		for r.now() < p.Length && sleep(r.active, tick) {
			r.checkWaiters()
			r.checkKeys()
		}
		r.stop()
		r.closeAll()
		cancel()
		r.goroutines.Wait()
		r.failureMu.Lock()
		defer r.failureMu.Unlock()
		f = r.failure
	})
	return f
}

// setUp starts the masters and the clients. The time of the plan begins after that.
func (r *run) setUp() {
	for i, master := range r.masters {
		master.StepClock(r.plan.Masters[i].Ahead)
		master.SetClockRate(1 + r.plan.Masters[i].Drift)
		master.Written = func(key, value string, life time.Duration) { r.checkKeyTTL(i, key, value, life) }
		master.Ran = func(from *simredis.Link, words []string, reply any) { r.noteCommand(i, from, words, reply) }
	}
	for i := range r.plan.Clients {
		r.processes = append(r.processes, r.newProcess(&r.plan.Clients[i]))
	}
	if r.plan.Strict {
		operator := r.connect(r.plan.Clients[0].Trips, goRedisOptions[""], slices.Concat(r.plan.Clients[0].options(&r.plan),
			[]redlock.Option{redlock.WithTTL(time.Minute), redlock.WithMasterTimeout(10 * time.Second), redlock.WithFenceRetention(0)})...)
		//lint:ignore SA1019 it must keep working
		must(r, use(operator.Initialize)(r.ctx, redlock.Initialization{LongestTTL: time.Second, First: true}))
		operator.Close()
	}
	for _, p := range r.processes {
		if p.Starts {
			use(p.Start)(r.ctx) // a distant master may miss its time, and is admitted later
		}
		p.fillPools()
		if !p.Cold {
			must(r, p.warmUp(r.ctx))
		}
	}
	time.Sleep(2 * time.Second)
	r.eventsMu.Lock()
	defer r.eventsMu.Unlock()
	r.start, r.events = time.Now(), nil
}

func (r *run) newProcess(c *clientPlan) *process {
	p := &process{clientPlan: c, run: r, ended: never, checks: c.Starts, longestTimeout: c.timeout(c.TTL)}
	newClient := use(redlock.New)
	if c.NoMessages {
		newClient = newWithoutMessages
	}
	p.client = r.connectWith(newClient, c.Trips, goRedisOptions[c.GoRedis], c.options(&r.plan)...)
	p.clock.Step(c.Clock.Ahead)
	must(r, p.clock.SetRate(1+c.Clock.Drift))
	p.running, p.stop = context.WithCancel(r.active)
	p.calling, p.cancelCalling = context.WithCancel(r.ctx)
	for _, caller := range r.plan.Callers {
		if caller.Client == p.number {
			p.longestTimeout = max(p.longestTimeout, c.timeoutOf(&caller))
		}
	}
	return p
}

func (p *process) fillPools() {
	var pings sync.WaitGroup
	for _, connection := range slices.Repeat(p.connections, p.Idle) {
		pings.Go(func() { connection.Ping(p.run.ctx) })
	}
	pings.Wait()
}

// callContext returns the context for a call that begins now.
func (p *process) callContext() context.Context {
	p.run.mu.Lock()
	defer p.run.mu.Unlock()
	return p.calling
}

// cancelCalls cancels the calls that have begun. Later calls are not affected.
func (p *process) cancelCalls() {
	p.run.mu.Lock()
	defer p.run.mu.Unlock()
	p.cancelCalling()
	p.calling, p.cancelCalling = context.WithCancel(p.run.ctx)
	p.cancelations = append(p.cancelations, p.run.now())
}

// die ends a process whose last packets do not arrive.
func (p *process) die(cutOff func(*simredis.Link)) {
	p.run.mu.Lock()
	p.died = true
	p.run.noteDeath(p)
	p.run.mu.Unlock()
	for _, l := range p.links {
		cutOff(l)
	}
	p.close()
}

func (p *process) close() {
	r := p.run
	r.mu.Lock()
	p.ended = min(p.ended, r.now())
	r.mu.Unlock()
	p.stop()
	began := r.now()
	use(p.Close)()
	const forWorkers = 50 * time.Millisecond
	took := r.now() - began
	r.check(goroutinesEnd, took <= 3*p.longestTimeout+forWorkers+slack(took), "", "Close of %v takes %v", p, took)
}

// closeAll closes each client twice at the same time, whatever faults go on.
func (r *run) closeAll() {
	r.note("", "all clients are closed")
	for _, p := range slices.Repeat(r.processes, 2) {
		r.goroutines.Go(p.close)
	}
	r.checkAfterClose()
}

// check reports a sentence as false unless it holds. Each call counts as work of the judge.
func (r *run) check(j *judge, holds bool, lock, format string, args ...any) {
	j.cases.Add(1)
	if holds || !regexp.MustCompile(*onlyJudge).MatchString(j.name) {
		return
	}
	r.failureMu.Lock()
	defer r.failureMu.Unlock()
	if r.failure == nil {
		r.note(lock, "FALSE: "+format, args...)
		r.failure = &failure{j, lock, r.formatEvents(lock)}
		r.stop()
	}
}

// formatEvents returns the faults, and the last events of one lock or of all.
func (r *run) formatEvents(lock string) string {
	const length = 30
	r.eventsMu.Lock()
	defer r.eventsMu.Unlock()
	var lines []string
	for _, e := range slices.Backward(r.events) {
		relevant := lock == "" || e.lock == lock
		if e.lock == "" || relevant && (len(lines) < length || *wire) {
			lines = append(lines, e.String())
		}
	}
	slices.Reverse(lines)
	return strings.Join(lines, "\n")
}

func (r *run) noteCommand(master int, from *simredis.Link, words []string, reply any) {
	if slices.ContainsFunc(words, func(word string) bool { return strings.HasPrefix(word, badName) }) {
		r.check(badInput, false, "", "master %d gets %q", master, words)
	}
	sender := slices.IndexFunc(r.clients, func(c *client) bool { return c.links[master] == from })
	if strings.EqualFold(words[0], "subscribe") {
		r.subscribers.Store(words[1], sender)
	}
	if !*wire {
		return
	}
	if strings.HasPrefix(strings.ToUpper(words[0]), "EVAL") {
		words = words[3:]
	}
	r.note("", "    client %d to master %d: %.300s: %.200q", sender, master, strings.Join(words, " | "), fmt.Sprint(reply))
}

// slack returns by how much a wait may seem too long: clocks drift, and masters round to milliseconds.
func slack(d time.Duration) time.Duration { return d/100 + 2*time.Millisecond }
