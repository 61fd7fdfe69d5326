package diagnosis

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/internal/transport"
)

// reinspectInterval is the minimum interval between inspections of an unfit master, which an
// operator may fix at any time.
const reinspectInterval = time.Second

// An Admission holds back requests to each master until that master passes an inspection, so that a
// client can start without waiting for slow masters. If a master fails its inspection, a later
// request triggers another.
type Admission struct {
	Config   *Config
	Lifetime context.Context // cancels all inspections when done

	// Admitted is called when a master passes, before it receives any request.
	Admitted func(master int, m MasterHealth)
	// Unfit is called once when a master becomes unfit, unless Start already returned the finding.
	Unfit func(master int, f Finding)

	mu         sync.Mutex
	candidates []candidate
	started    bool          // Start has returned
	progress   chan struct{} // signaled after each inspection
}

// A candidate holds the admission state of one master.
type candidate struct {
	server   *transport.Redis
	follower *follower
	admitted atomic.Bool
	running  chan struct{} // closed when the inspection in progress finishes; nil if there is none
	reported bool          // reported as unfit and not found fit since
	review   review

	// Result of the last inspection.
	health      MasterHealth
	inspectedAt time.Time
	refusal     *Finding // nil if the master passed
}

// Start inspects all masters. Once a quorum is available, it waits only stragglerWait for the rest
// and reports [FindingNoAnswer] for those that have not replied. If the result is going to be an
// error, Start waits for all masters so that the error is complete.
func (a *Admission) Start(ctx context.Context, servers []*transport.Redis, stragglerWait time.Duration) Health {
	a.mu.Lock()
	a.Config.anyShard = len(servers) == 1
	a.Config.started = make(chan struct{})
	defer close(a.Config.started)
	a.candidates = make([]candidate, len(servers))
	a.progress = make(chan struct{}, 1)
	for i, server := range servers {
		a.candidates[i].server = server
		a.candidates[i].health = unanswered(server, a.Config)
		a.candidates[i].follower = newFollower(server, a.Config)
		server.SetAdmission(func(ctx context.Context) error { return a.gate(ctx, i) })
		server.SetWitness(func(answer transport.Answer) { a.witness(i, answer) })
		a.beginInspection(i)
	}
	a.mu.Unlock()

	ctx, cancel := context.WithTimeout(ctx, inspectionsTimeout(servers, a.Config.Timeout))
	defer cancel()
	a.await(ctx, stragglerWait)

	a.mu.Lock()
	defer a.mu.Unlock()
	a.started = true
	var health Health
	for i := range a.candidates {
		health.Masters = append(health.Masters, a.candidates[i].health.clone())
	}
	health.conclude(a.Config)
	return health
}

// await blocks until every master has been inspected, ctx is done, or stragglerWait has elapsed
// since the client became able to start. It counts stragglerWait in ticks so that a process pause
// does not use it up.
func (a *Admission) await(ctx context.Context, stragglerWait time.Duration) {
	const steps = 5
	var ticks <-chan time.Time
	for passed := 0; ctx.Err() == nil; {
		complete, enough := a.state()
		if complete || enough && passed >= steps {
			return
		}
		if enough && ticks == nil {
			ticks = time.Tick(stragglerWait / steps)
		}
		select {
		case <-ticks:
			passed++
		case <-a.progress:
		case <-ctx.Done():
		}
	}
}

// state reports whether all masters have been inspected, and whether the client could start without
// the remaining ones.
func (a *Admission) state() (complete, enough bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	inspected, available, suspect := 0, 0, false
	addresses := map[string]bool{}
	for i := range a.candidates {
		c := &a.candidates[i]
		if !c.inspectedAt.IsZero() {
			inspected++
		}
		if c.admitted.Load() && c.health.find(isUnavailable) == nil {
			available++
		}
		// A faulty master list or a repeated address rules out an early start, so that Start can
		// report on every master.
		suspect = suspect || c.unfit() && faultsList(*c.refusal) || addresses[c.server.Name()]
		addresses[c.server.Name()] = true
	}
	return inspected == len(a.candidates), available >= a.Config.Quorum && !suspect
}

// gate implements [transport.Admission]. It returns nil if a batch may be sent to the master,
// waiting for an inspection if necessary. It also keeps the master's follower running.
func (a *Admission) gate(ctx context.Context, master int) error {
	c := &a.candidates[master]
	c.follower.noteUse(a.Lifetime)
	if c.admitted.Load() {
		return nil
	}
	a.mu.Lock()
	a.beginInspection(master)
	running := c.running
	a.mu.Unlock()
	if running != nil {
		select {
		case <-running:
		case <-ctx.Done():
			return ctx.Err()
		case <-a.Lifetime.Done(): // this client has no keys on the master, so Close need not wait
			return redis.ErrClosed
		}
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if c.refusal != nil {
		return *c.refusal
	}
	return nil
}

// beginInspection starts a background inspection of the master unless the master is admitted, is
// being inspected, or was found unfit less than reinspectInterval ago. a.mu must be held.
func (a *Admission) beginInspection(master int) {
	c := &a.candidates[master]
	if c.admitted.Load() || c.running != nil || c.unfit() && time.Since(c.inspectedAt) < reinspectInterval {
		return
	}
	c.running = make(chan struct{})
	go func() {
		m := inspect(a.Lifetime, c.server, a.Config, false)
		if toReport := a.endInspection(master, m); toReport != nil {
			a.Unfit(master, *toReport)
		}
	}()
}

// endInspection admits or refuses the master based on m. It returns the finding to report, if any.
func (a *Admission) endInspection(master int, m MasterHealth) (toReport *Finding) {
	a.mu.Lock()
	defer a.mu.Unlock()
	c := &a.candidates[master]
	c.health = m
	c.inspectedAt = time.Now()
	c.refusal = a.refusalReason(master, m.clone())
	if c.refusal == nil {
		a.Admitted(master, m)
		c.admitted.Store(true)
		c.review.runID.Store(&m.RunID)
		c.follower.noteUse(a.Lifetime)
	}
	if c.unfit() && a.started && !c.reported {
		toReport = c.refusal
	}
	// Only passing clears the flag, so an unfit master is not reported again after an outage.
	c.reported = c.refusal != nil && (c.reported || c.unfit())
	close(c.running)
	c.running = nil
	select {
	case a.progress <- struct{}{}:
	default:
	}
	return toReport
}

// refusalReason returns the reason the master cannot join those already admitted, or nil. a.mu must
// be held.
func (a *Admission) refusalReason(master int, m MasterHealth) *Finding {
	for i := range a.candidates {
		if other := &a.candidates[i]; i != master && other.admitted.Load() {
			m.compare(&other.health, i)
		}
	}
	if unfit := cmp.Or(m.find(faultsList), m.find(isUnfit)); unfit != nil {
		return unfit
	}
	// An unavailable master may also be unfit without showing it. A rejoin delay cannot mask other
	// findings, and every request checks for it anyway.
	return m.find(func(f Finding) bool {
		return isUnavailable(f) && f.Code != FindingRejoining
	})
}

func (c *candidate) unfit() bool { return c.refusal != nil && isUnfit(*c.refusal) }

func faultsList(f Finding) bool    { return f.Code.FaultsList() }
func isUnfit(f Finding) bool       { return f.Code.Severity() == Unfit }
func isUnavailable(f Finding) bool { return f.Code.Severity() == Unavailable }

// find returns the first finding that matches, or nil.
func (m *MasterHealth) find(matches func(Finding) bool) *Finding {
	if i := slices.IndexFunc(m.Findings, matches); i >= 0 {
		return &m.Findings[i]
	}
	return nil
}

func (m *MasterHealth) clone() MasterHealth {
	clone := *m
	clone.Findings = slices.Clone(m.Findings)
	return clone
}
