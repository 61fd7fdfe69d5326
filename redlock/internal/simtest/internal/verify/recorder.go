package verify

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/plan"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/world"
)

// This file records the calls and grants of a running plan, and passes each event to the checkers.
// Times are measured from the start of the run.

// A recorder keeps the history of a run, and checks each event against it. The run reports events
// through methods that take mu, and never changes the records itself. The checkers that those
// methods call rely on mu being held.
type recorder struct {
	*world.World
	*findings

	// These fields do not change once the calls have begun.
	processes []*process
	allFaults []plan.Fault // includes the aimed faults that have not begun
	tolerance tolerance

	mu           sync.Mutex // also guards each lock, call and grant, and the history of each process
	plan         plan.Plan  // an aimed fault is added to it only when it begins
	locks        map[string]*lock
	activeGrants []*grant // the grants whose lease or minimum hold may still last
	calls        int
	sequence     int                      // orders requests and grants of the same moment
	revoked      map[string]time.Duration // by owner: when Status last showed a holder chosen for revocation

	// The masters' hooks use these fields. They run under the network's mutex, so they cannot take mu.
	owners      sync.Map         // maps each owner to its *call
	readerTTLs  sync.Map         // maps each reader's owner to its longest TTL
	subscribers sync.Map         // maps each channel to its client's number
	granting    map[string][]int // the masters that have stored each value; guarded by the network's mutex
}

// newRecorder returns a recorder for a run of p, which reports to found.
func newRecorder(w *world.World, p plan.Plan, found *findings) *recorder {
	allFaults, tolerance := p.Faults, toleranceOf(&p)
	p.Faults = slices.DeleteFunc(slices.Clone(p.Faults), plan.Fault.IsAimed)
	return &recorder{
		World:     w,
		findings:  found,
		allFaults: allFaults,
		tolerance: tolerance,
		plan:      p,
		locks:     map[string]*lock{},
		revoked:   map[string]time.Duration{},
		granting:  map[string][]int{},
	}
}

// lock returns the record of a lock name, creating it if necessary.
func (r *recorder) lock(name string) *lock {
	if r.locks[name] == nil {
		r.locks[name] = &lock{name: name, revocations: map[string]time.Duration{}}
	}
	return r.locks[name]
}

// newCall returns the record of a new call. Unless the caller shares an entry or belongs to a crowd, the
// call gets a unique owner, by which the checkers recognize its keys.
func (r *recorder) newCall(p *process, caller *plan.CallerSpec, all *crowd, names []string) *call {
	r.mu.Lock()
	defer r.mu.Unlock()

	r.calls++
	c := &call{
		CallerSpec: caller,
		process:    p,
		crowd:      all,
		label:      fmt.Sprintf("%v, call %d", p, r.calls),
		names:      names,
		ttl:        cmp.Or(caller.TTL, p.TTL),
		timeout:    p.TimeoutOf(caller),
		finished:   plan.Never,
		granted:    map[string]int{},
		losses:     map[string]int{},
		attempts:   map[string]time.Duration{},
		grants:     map[string]*grant{},
	}

	switch {
	case caller.OneEntry:
		c.owner = p.String()
	case all != nil:
		c.owner = all.owner
		r.owners.Store(c.owner, c) // any of its calls has the right options
	default:
		c.owner = c.label
		r.owners.Store(c.owner, c)
	}
	if c.owner != c.label {
		for _, name := range names {
			r.lock(name).sharers = append(r.lock(name).sharers, c)
		}
	}
	if caller.Shared {
		longest, _ := r.readerTTLs.LoadOrStore(c.owner, c.ttl)
		r.readerTTLs.Store(c.owner, max(longest.(time.Duration), c.ttl))
	}
	return c
}

// begin records that a call asks for its locks.
func (r *recorder) begin(c *call) {
	r.mu.Lock()
	defer r.mu.Unlock()

	r.sequence++
	c.requested = r.sequence
	c.start = r.Now()
	c.waitFor(c.names)

	for _, name := range c.names {
		r.Note(name, "%v: %s %q", c, c.Call, name)
		l := r.lock(name)
		r.enterEpisode(l, c)
		l.asking = append(l.asking, c)
		l.watch.changed(r.Now())
	}
}

// finish records and checks the result of a call, and returns its grants.
func (r *recorder) finish(c *call, err error, locks ...*redlock.Lock) (grants []*grant) {
	if errors.Is(err, redlock.ErrInvalid) {
		r.Errorf("the plan has a bad call: %v\n%v", err, r.plan)
	}

	r.mu.Lock()
	defer r.mu.Unlock()
	c.process.lastCall = r.Now()
	if err == nil {
		for _, l := range locks {
			grants = append(grants, r.addGrant(c, l))
		}
	}
	for _, name := range c.names {
		if err != nil {
			r.Note(name, "%v: %.200v", c, err)
		}
		l := r.lock(name)
		l.asking = slices.DeleteFunc(l.asking, func(other *call) bool { return other == c })
		l.watch.changed(r.Now())
		r.leaveEpisode(l, c, err)
	}

	r.checkContext(c, operation(c.Call), c.start, c.Deadline)
	r.checkAcquisition(c)
	r.checkMaxWait(c)
	if err != nil {
		r.checkOverload(c, err)
		r.checkFailure(c, err)
		r.expectCleanUp(c)
	}
	return grants
}

// addGrant records and checks a lock that a call has returned.
func (r *recorder) addGrant(c *call, l *redlock.Lock) *grant {
	r.coverage.countUse(l.Name, l.Slot, l.Token, l.Until, l.Bind, l.Context)
	r.sequence++
	name := l.Name()
	g := &grant{
		Lock:       l,
		call:       c,
		began:      c.attempts[name],
		at:         r.Now(),
		returned:   r.sequence,
		ended:      plan.Never,
		keepHold:   true,
		keyMasters: map[int]bool{},
	}
	if c.crowd != nil {
		g.began, c.crowd.latest = c.crowd.began, g
		c.granted[name]++
	}
	g.mustSurvive = r.extendsInTime(g)
	r.Note(name, "%v: has %q, token %d, slot %d, until %v",
		c, name, l.Token(), l.Slot(), l.Until().Sub(r.Start))
	c.grants[name] = g
	r.noteLease(g)

	record := r.lock(name)
	r.checkGrant(record, g)
	r.checkCounters(g)
	r.checkTakeover(record, c)
	r.endIdleTime(record)
	r.checkOvertaking(record, g)
	r.checkQueueOrder(record, g)

	if c.Many == 0 { // checking that many keys at every tick would take too long
		r.activeGrants = append(r.activeGrants, g)
	}
	record.grants = append(record.grants, g)

	work, _ := l.Bind(l.Context()) // canceled when the lock ends
	context.AfterFunc(work, func() { r.noteEnd(g) })
	return g
}

// noteLease records and checks a new or extended lease.
func (r *recorder) noteLease(g *grant) {
	left := r.leaseLeft(g)
	g.until = max(g.until, r.Now()+left)
	if left > 0 {
		g.renewed, g.keyMasters = r.Now(), map[int]bool{}
		r.noteKeyMasters(g)
	}
	r.checkQuorumKeepsKey(oneHolder, g, left)
	r.checkLeaseLength(g, left)
}

// noteEnd records that a lock's context is done, and checks the reason if the lock was lost.
func (r *recorder) noteEnd(g *grant) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.coverage.countUse(g.Err)
	err := g.Err()
	if err == nil { // the context of Do is also canceled with the caller's
		return
	}

	g.ended = r.Now()
	r.lock(g.Name()).watch.changed(r.Now())
	if !errors.Is(err, redlock.ErrReleased) {
		g.loss = err
		r.Note(g.Name(), "%v: %.200v", g.call, err)
		r.checkLoss(g)
	}
}

// neverGranted reports whether a value in a key belongs to a call that has not returned that lock.
func (r *recorder) neverGranted(key, value string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	owner, known := r.owners.Load(ownerOf(value))
	return known && owner.(*call).crowd == nil && owner.(*call).grants[key] == nil
}
