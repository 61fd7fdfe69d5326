package change

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
)

const (
	fleetSize = 3 // processes
	fleetTTL  = 2 * time.Second
	minHold   = 2 * time.Second // of cronLock
)

// Each process competes for these locks, one of each kind.
const (
	plainLock  = "plain"
	slotsLock  = "slots"
	sharedLock = "shared"
	cronLock   = "cron"
	leaderLock = "leader"
)

// A fleet simulates a service during rolling deployments. Its processes compete for locks while they
// are replaced one by one, and it records each grant that violates mutual exclusion or token order.
type fleet struct {
	connect  func(Setup) *redlock.Client
	workTime time.Duration // how long a process usually holds a lock, and then pauses

	processes   [fleetSize]*process // nil before the first deployment
	deployments int

	mu          sync.Mutex
	recent      map[string][]grant // by key: the latest grant, and any that were still valid at that time
	grantCounts map[string]int     // by lock name
	violations  []string
}

// newFleet returns a fleet without processes. Each process will get its client from connect.
func newFleet(workTime time.Duration, connect func(Setup) *redlock.Client) *fleet {
	return &fleet{
		connect:     connect,
		workTime:    workTime,
		recent:      map[string][]grant{},
		grantCounts: map[string]int{},
	}
}

// A process is one instance of the service, with a goroutine for each lock.
type process struct {
	client     *redlock.Client
	index      int // in fleet.processes
	deployment int // the deployment that started it, counted from 1
	cancel     context.CancelFunc
	workers    sync.WaitGroup
}

// A job is one use of a lock.
type job struct {
	lock     string
	duration time.Duration // zero releases the lock at once
	reader   bool
	minHold  time.Duration
	options  []redlock.Option
}

// idleJob returns a job whose lock is acquired only twice: by the last process of deployment n as it
// stops, and by the first process of deployment n+2 as it starts. No client carries the lock's counter
// over to the new masters in between, so only the wait after each step keeps the two tokens in order.
func idleJob(n int) job { return job{lock: fmt.Sprint("idle ", n)} }

// deploy replaces each process in turn with one that uses s.
func (f *fleet) deploy(s Setup) {
	overlap := 10 * f.workTime // how long a process runs beside its replacement

	f.deployments++
	for i, old := range f.processes {
		f.processes[i] = f.startProcess(i, s)
		time.Sleep(overlap)
		if old != nil {
			f.stopProcess(old)
		}
	}
}

// stop stops all processes.
func (f *fleet) stop() {
	for _, p := range f.processes {
		f.stopProcess(p)
	}
}

// startProcess starts a process that keeps acquiring one lock of each kind.
func (f *fleet) startProcess(index int, s Setup) *process {
	ctx, cancel := context.WithCancel(context.Background())
	p := &process{client: f.connect(s), index: index, deployment: f.deployments, cancel: cancel}
	if index == 0 {
		f.run(context.Background(), p, idleJob(p.deployment-2))
	}

	random := rand.New(rand.NewPCG(uint64(index), uint64(p.deployment)))
	jobs := []job{
		{lock: plainLock, duration: f.workTime},
		{lock: slotsLock, duration: f.workTime, options: []redlock.Option{redlock.WithSlots(2)}},
		{lock: sharedLock, duration: f.workTime},
		{lock: cronLock, minHold: minHold},
		// A leader keeps its lock until its process stops.
		{lock: leaderLock, duration: time.Hour, options: []redlock.Option{redlock.WithAutoExtend(redlock.NoLimit)}},
	}
	for _, j := range jobs {
		p.workers.Go(func() {
			for ctx.Err() == nil {
				if j.lock == sharedLock {
					j.reader = random.IntN(3) > 0 // two reads for each write, on average
				}
				f.run(ctx, p, j)
				time.Sleep(f.workTime)
			}
		})
	}
	return p
}

// stopProcess cancels a process's jobs, waits for them, and closes its client.
func (f *fleet) stopProcess(p *process) {
	p.cancel()
	p.workers.Wait()
	if p.index == fleetSize-1 {
		f.run(context.Background(), p, idleJob(p.deployment))
	}
	p.client.Close()
}

// run acquires the job's lock, records the grant, and holds the lock for the job's duration.
func (f *fleet) run(ctx context.Context, p *process, j job) {
	options := append([]redlock.Option{redlock.WithTTL(fleetTTL), redlock.WithMaxWait(time.Minute)}, j.options...)
	if j.reader {
		options = append(options, redlock.WithShared())
	}
	if j.minHold > 0 {
		options = append(options, redlock.WithMinHold(j.minHold))
	}

	// Errors are normal while a process stops. If there are too many, starved reports the lock.
	_ = p.client.Do(ctx, j.lock, func(ctx context.Context, l *redlock.Lock) error {
		g := grant{Lock: l, reader: j.reader}
		if j.minHold > 0 {
			g.minHoldEnd = time.Now().Add(min(l.Remaining(), j.minHold))
		}
		f.record(g)

		select {
		case <-time.After(j.duration):
		case <-ctx.Done():
		}
		return nil
	}, options...)
}

// A grant is a lock that one of the processes has acquired.
type grant struct {
	*redlock.Lock
	reader     bool
	minHoldEnd time.Time // zero without a minimum hold
}

// ended reports whether the lock was released, was lost or has expired.
func (g grant) ended() bool { return g.Err() != nil }

// excludesOthers reports whether the lock is still valid, or is within its minimum hold.
func (g grant) excludesOthers() bool { return !g.ended() || time.Now().Before(g.minHoldEnd) }

// sharesWith reports whether both grants are read locks with the same token.
func (g grant) sharesWith(other grant) bool {
	return g.reader && other.reader && g.Token() == other.Token()
}

// record counts a grant, and checks it against the earlier grants of the same lock and slot.
func (f *fleet) record(g grant) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if g.ended() {
		return // its successor may have been recorded already, which would look like a violation
	}
	f.grantCounts[g.Name()]++

	key := transport.SlotKey(g.Name(), g.Slot())
	for _, earlier := range f.recent[key] {
		switch {
		case g.sharesWith(earlier): // allowed
		case earlier.excludesOthers():
			f.violations = append(f.violations, "two holders of "+key)
		case g.Token() <= earlier.Token():
			f.violations = append(f.violations, "a token out of order for "+key)
		}
	}

	stillValid := slices.DeleteFunc(f.recent[key], grant.ended)
	f.recent[key] = append(stillValid, g)
}

// starved returns the locks that were granted less than once per two deployments. The bound is low
// because leaderLock normally changes hands only when its holder is replaced.
func (f *fleet) starved() (names []string) {
	for _, name := range []string{plainLock, slotsLock, sharedLock, cronLock, leaderLock} {
		if f.grantCounts[name] < f.deployments/2 {
			names = append(names, name)
		}
	}
	return names
}
