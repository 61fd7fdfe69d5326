package simtest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// A lock has what the judges know about one name.
type lock struct {
	name    string
	asking  []*call // for it
	grants  []*grant
	sharers []*call // all readers so far that have the owner of their client
	episode episode
	watch   watch

	// revocations has the owners for which Revoke has been called, and when Status has shown each.
	revocations map[string]time.Duration
}

// A call asks for locks. Each term of a leader is a call of its own.
type call struct {
	*callerPlan
	process      *process
	owner        string
	names        []string
	ttl, timeout time.Duration
	start        time.Duration
	requested    int           // see run.sequence
	over         time.Duration // when it has failed, or has released its locks; never until then

	granted, losses map[string]int // the calls of Trace.Granted and Trace.Lost, by name

	missing   []string                 // the names that it does not have yet; it waits for the first
	since     time.Duration            // for so long
	lastAsked time.Duration            // when it last asked the masters for a lock or a token
	attempts  map[string]time.Duration // when the attempt began that got a name
	grants    map[string]*grant
	passes    int
	lastPass  time.Duration
}

func (c *call) String() string { return c.owner }

// waits reports whether the call waits for a holder.
func (c *call) waits() bool { return c.Call != "try" && c.MaxWait >= 0 }

// overdue reports whether the maximum wait of the call has passed.
func (c *call) overdue() bool {
	waited := c.process.run.now() - c.since
	return c.MaxWait > 0 && waited+slack(waited) >= c.MaxWait
}

// firstLease returns the longest lease that the call may ask for before it places a minimum hold.
func (c *call) firstLease() time.Duration { return max(c.ttl, 2*c.timeout) }

// timesGranted returns how many grants the call has had for these names, including those that its
// caller never saw.
func (c *call) timesGranted(names ...string) (n int) {
	for _, name := range names {
		n += c.granted[name]
	}
	return n
}

// A grant is a lock that a caller has got.
type grant struct {
	*redlock.Lock
	call     *call
	began    time.Duration // its attempt
	at       time.Duration
	returned int           // see run.sequence
	until    time.Duration // the end of its last lease

	ended    time.Duration // when its context has ended; never until then
	loss     error
	stopped  bool // the caller no longer works
	keepHold bool // the minimum hold was not canceled
	survives bool // its caller extends it in time, and has not given it up

	lastExtend  time.Duration // when its caller last called Extend; 0 before the first call
	extendsLate bool          // its caller has once let more than the TTL pass before such a call

	renewed time.Duration // when it was granted or extended last
	keepers map[int]bool  // the masters that have had its key for all of the last lease
}

func (g *grant) String() string { return fmt.Sprintf("%v with token %d", g.call, g.Token()) }

func (g *grant) key() string { return transport.SlotKey(g.Name(), use(g.Slot)()) }

func (r *run) lock(name string) *lock {
	if r.locks[name] == nil {
		r.locks[name] = &lock{name: name, revocations: map[string]time.Duration{}}
	}
	return r.locks[name]
}

// newCall returns a call with an owner of its own.
func (p *process) newCall(caller *callerPlan, names []string) *call {
	r := p.run
	r.mu.Lock()
	defer r.mu.Unlock()
	r.calls++
	c := &call{callerPlan: caller, process: p, names: names, ttl: cmp.Or(caller.TTL, p.TTL), owner: fmt.Sprintf("%v, call %d", p, r.calls)}
	c.timeout, c.attempts, c.grants = p.timeoutOf(caller), map[string]time.Duration{}, map[string]*grant{}
	c.over, c.granted, c.losses = never, map[string]int{}, map[string]int{}
	if caller.OneEntry {
		c.owner = p.String()
		for _, name := range names {
			r.lock(name).sharers = append(r.lock(name).sharers, c)
		}
	} else {
		r.owners.Store(c.owner, c)
	}
	if caller.Shared {
		longest, _ := r.readerTTLs.LoadOrStore(c.owner, c.ttl)
		r.readerTTLs.Store(c.owner, max(longest.(time.Duration), c.ttl))
	}
	return c
}

// begin records that a call asks for its locks.
func (r *run) begin(c *call) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.sequence++
	c.start, c.since, c.requested, c.missing, c.passes = r.now(), r.now(), r.sequence, c.names, 0
	for _, name := range c.names {
		r.note(name, "%v: %s %q", c, c.Call, name)
		l := r.lock(name)
		r.enterEpisode(l, c)
		l.asking = append(l.asking, c)
		l.watch.changed(r.now())
	}
}

// finish records the result of a call, and returns its grants.
func (r *run) finish(c *call, err error, locks ...*redlock.Lock) (grants []*grant) {
	if isBadInput(err) {
		r.Errorf("the plan has a bad call: %v\n%v", err, r.plan)
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	c.process.lastCall = r.now()
	if err == nil {
		for _, l := range locks {
			grants = append(grants, r.addGrant(c, l))
		}
	}
	for _, name := range c.names {
		if err != nil {
			r.note(name, "%v: %.200v", c, err)
		}
		l := r.lock(name)
		l.asking = slices.DeleteFunc(l.asking, func(other *call) bool { return other == c })
		l.watch.changed(r.now())
		r.leaveEpisode(l, c, err)
	}
	r.checkContext(c, c.Call, c.start, c.Deadline)
	r.checkAcquisition(c)
	r.checkMaxWait(c)
	if err != nil {
		r.checkFailure(c, err)
		r.expectCleanUp(c)
	}
	return grants
}

func isBadInput(err error) bool {
	return errors.Is(err, redlock.ErrInvalid) && !errors.Is(err, redlock.ErrClosed)
}

func (r *run) addGrant(c *call, l *redlock.Lock) *grant {
	r.sequence++
	name := use(l.Name)()
	g := &grant{Lock: l, call: c, began: c.attempts[name], at: r.now(), returned: r.sequence, ended: never, keepHold: true, keepers: map[int]bool{}}
	g.survives = r.extendsInTime(g)
	r.note(name, "%v: has %q, token %d, slot %d, until %v", c, name, use(l.Token)(), l.Slot(), use(l.Until)().Sub(r.start))
	c.grants[name] = g
	r.noteLease(g)
	record := r.lock(name)
	r.checkGrant(record, g)
	r.checkCounters(g)
	r.checkOvertaking(record, g)
	r.checkQueueOrder(record, g)
	if c.Many == 0 { // a crowd would take too long
		r.lasting = append(r.lasting, g)
	}
	record.grants = append(record.grants, g)
	work, _ := use(l.Bind)(use(l.Context)()) // it ends with the lock
	context.AfterFunc(work, func() { r.noteEnd(g) })
	return g
}

// noteLease records the end of a lease that has begun or has grown.
func (r *run) noteLease(g *grant) {
	left := r.leaseLeft(g)
	g.until = max(g.until, r.now()+left)
	if left > 0 {
		g.renewed, g.keepers = r.now(), map[int]bool{}
		r.noteKeepers(g)
	}
	r.checkBacking(oneHolder, g, left)
	r.checkLeaseLength(g, left)
}

// noteExtendCall records that a caller is about to call Extend.
func (r *run) noteExtendCall(grants []*grant) {
	for _, g := range grants {
		pause := r.now() - max(g.lastExtend, g.began)
		g.lastExtend, g.extendsLate = r.now(), g.extendsLate || pause+slack(pause) > g.call.ttl
	}
}

// noteEnd runs when the context of a lock has ended.
func (r *run) noteEnd(g *grant) {
	r.mu.Lock()
	defer r.mu.Unlock()
	err := use(g.Err)()
	if err == nil { // the context of Do also ends with the caller's
		return
	}
	g.ended = r.now()
	r.lock(g.Name()).watch.changed(r.now())
	if !errors.Is(err, redlock.ErrReleased) {
		g.loss = err
		r.note(g.Name(), "%v: %.200v", g.call, err)
		r.checkLoss(g)
	}
}

// stopWork records that a caller no longer works under its locks.
func (r *run) stopWork(grants []*grant) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, g := range grants {
		r.note(g.Name(), "%v: ends its work %s", g.call, g.call.End)
		r.checkLossIsFinal(g)
		r.checkRepairs(g)
		g.stopped, g.survives = true, g.survives && g.Err() != nil // a loss may stop the work before its judge runs
		g.keepHold = g.call.End != cancelsHold
	}
}

// options returns those of a call, with the trace that the judges need.
func (r *run) options(c *call) []redlock.Option {
	locked := func(f func()) {
		r.mu.Lock()
		defer r.mu.Unlock()
		f()
	}
	trace := &redlock.Trace{
		Refused: func(string, error) {}, // otherwise Lead logs
		RoundStarted: func(op redlock.Op, _ string) {
			if op == transport.OpAcquire || op == transport.OpConfirm {
				locked(func() { r.noteRound(c, op) })
			}
		},
		Granted: func(name string, _ redlock.Token, took time.Duration) {
			locked(func() {
				c.attempts[name] = r.now() - took - slack(took)
				c.granted[name]++
			})
		},
		Acquiring: func(_ context.Context, name string) func(redlock.Token, error) {
			return func(redlock.Token, error) { locked(func() { r.noteKept(c, name) }) }
		},
		Extended: func(name string, _ time.Time) {
			locked(func() {
				if g := c.grants[name]; g != nil {
					r.noteLease(g)
				}
			})
		},
		Stuck: func(name string, err error) { r.note(name, "%v: %v", c, err) },
		ExtendFailed: func(string, error) {
			locked(func() { c.process.failedExtensions = append(c.process.failedExtensions, r.now()) })
		},
	}
	if c.Traced {
		lost := func(name string, _ error) { locked(func() { r.checkLostCallback(c, name) }) }
		trace = use(redlock.JoinTraces)(trace, &redlock.Trace{Lost: lost}, use(redlock.LogTrace)(slog.New(slog.DiscardHandler)))
	}
	return append(c.callerPlan.options(c.process.clientPlan), use(redlock.WithOwner)(c.owner), use(redlock.WithTrace)(trace))
}

// noteKept records that AcquireAll has a lock, and now waits for the next one.
func (r *run) noteKept(c *call, name string) {
	if len(c.missing) > 1 && c.missing[0] == name {
		c.missing, c.since, c.passes = c.missing[1:], r.now(), 0
		r.lock(name).watch.changed(r.now())
	}
}

// holdersIn returns the values in the key of a lock: one, or that of each reader. A reservation has none.
func holdersIn(text string) (values []string) {
	if list, shared := transport.ParseReaders(text); shared {
		for _, entry := range list.Entries {
			values = append(values, entry.Value)
		}
		return values
	}
	if text == "" || transport.IsReservation(text) {
		return nil
	}
	return []string{text}
}

func ownerOf(value string) string { return use(redlock.OwnerOf)(transport.Unsuffixed(value)) }

// keyTTL returns how long a master keeps a key for an owner, or 0.
func (r *run) keyTTL(master int, key, owner string) time.Duration {
	text, life := r.masters[master].Get(key)
	if !strings.Contains(text, owner) {
		return 0
	}
	list, shared := transport.ParseReaders(text)
	if !shared && ownerOf(text) == owner {
		return life
	}
	for _, entry := range list.Entries { // the latest end is first
		if ownerOf(entry.Value) == owner {
			return min(life, r.masters[master].LifeUntil(entry.End))
		}
	}
	return 0
}
