package simtest

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// An episode is a time in which calls ask for one lock without a break.
type episode struct {
	start   time.Duration
	free    bool // at its start, no sound master had a key, and no caller had the lock
	calls   int
	granted bool
	gaveUp  bool // a call has ended for a reason of its own
}

func (r *run) enterEpisode(l *lock, c *call) {
	if len(l.asking) == 0 {
		l.episode = episode{start: r.now(), free: !c.process.crowded && r.untouched(l)}
	}
	l.episode.calls++
}

// untouched reports whether nothing is left of earlier calls for a lock, and nothing of them is on its way.
func (r *run) untouched(l *lock) bool {
	if l.watch.used && r.now()-l.watch.lastChange < r.settleTime() || r.sharedWithOtherLibrary() {
		return false
	}
	if slices.ContainsFunc(r.plan.Faults, func(f fault) bool { return (f.Kind == "drop" || f.Kind == "swallow") && f.At <= r.now() }) {
		return false // a client may not have noticed its dead connections yet
	}
	for master, server := range r.masters {
		for _, key := range []string{l.name, transport.SlotKey(l.name, 1), transport.SlotKey(l.name, 2), transport.WaitersKey(l.name)} {
			if text, _ := server.Get(key); text != "" && r.sound(master, r.now()) {
				return false
			}
		}
	}
	return !slices.ContainsFunc(l.grants, func(g *grant) bool { return g.ended == never && !g.stopped })
}

// settleTime is how long the requests of a call may follow it.
func (r *run) settleTime() (d time.Duration) {
	for _, p := range r.processes {
		d = max(d, 8*p.trip())
	}
	return d + 20*time.Millisecond
}

func (r *run) sharedWithOtherLibrary() bool {
	return slices.ContainsFunc(r.plan.Callers, func(c callerPlan) bool { return c.Call == "other-library" })
}

func (r *run) leaveEpisode(l *lock, c *call, err error) {
	e := &l.episode
	interrupted := errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) || c.process.running.Err() != nil
	e.granted = e.granted || err == nil
	e.gaveUp = e.gaveUp || err != nil && (interrupted || c.MaxWait > 0 || len(c.names) > 1 || r.stepsClientClock() || r.lateByHandshake(c))
	if len(l.asking) > 0 || !e.free || e.gaveUp || !r.calm(e.start) {
		return
	}
	if e.calls > 1 {
		r.check(raceHasWinner, e.granted, l.name, "%d calls have asked for a free lock, and none has got it", e.calls)
		return
	}
	r.check(freeLockIsGranted, e.granted, l.name, "%v has not got a free lock", c)
	if len(c.names) == 1 && !c.process.OtherLibraries { // with that option, it may wait for the end of a gap
		const trips = 12 // a handshake, the script's text, and up to three rounds behind another batch each
		r.judgePromptness(c, c.Call, c.start, trips*c.process.trip(), err)
	}
}

// lateByHandshake reports whether a call has needed a new connection, which is so distant that the answer takes longer than the timeout.
func (r *run) lateByHandshake(c *call) bool {
	const trips = 4 // to dial, for two steps of go-redis, and for the request
	for master, link := range c.process.links {
		if link.Traffic().LastDial.Sub(r.start) >= c.start && trips*c.process.Trips[master] > c.timeout {
			return true
		}
	}
	return false
}

// promptBound returns how long an extension or a release may take if a quorum of sound masters has the key. Otherwise it returns never.
func (r *run) promptBound(grants []*grant) time.Duration {
	g, backing := grants[0], 0
	for master := range g.call.process.links {
		if r.sound(master, g.call.start) && r.keyOf(master, g.key(), g.call.owner) > g.call.timeout {
			backing++
		}
	}
	if backing < g.call.process.quorum() || len(grants) > 1 {
		return never
	}
	return 6 * g.call.process.trip()
}

// judgePromptness judges a call that has just returned. A fault may make the other masters as slow as it likes.
func (r *run) judgePromptness(c *call, op string, began, bound time.Duration, err error) {
	unharmed := !slices.ContainsFunc(r.plan.Faults, func(f fault) bool { return f.Masters != nil && f.At >= began && f.At <= r.now() })
	if err == nil && bound < never && unharmed && !c.process.crowded {
		took := r.now() - began
		r.check(slowMastersDelayNothing, took <= bound+20*time.Millisecond, c.names[0], "%s of %v takes %v", op, c, took)
	}
}

// tick is the time between two looks at the locks that have waiters.
const tick = 50 * time.Millisecond

// A watch follows the waiters of one lock.
type watch struct {
	used       bool
	lastChange time.Duration // a call has begun or ended, or a lock has
	values     []string      // in its keys at the last tick
	blocker    string        // the value that was there last
	idleSince  time.Duration // for so long, a waiter could have had it
	idle       *judge        // of that time, if it has begun
	vanished   bool          // a waiter has died

	windowStart time.Duration // of the count of requests
	requests    map[[2]int]int
}

func (w *watch) changed(now time.Duration) { w.used, w.lastChange = true, now }

// noteDeath marks the locks whose next holder a dying process may be.
func (r *run) noteDeath(p *process) {
	for _, l := range r.locks {
		asks := slices.ContainsFunc(l.asking, func(c *call) bool { return c.process == p })
		justLeft := r.now()-l.watch.lastChange < time.Second
		l.watch.vanished = l.watch.vanished || asks || justLeft
	}
}

// waiters returns the calls that wait for a lock now.
func (l *lock) waiters() []*call {
	return slices.DeleteFunc(slices.Clone(l.asking), func(c *call) bool {
		return !c.waits() || c.missing[0] != l.name || c.process.running.Err() != nil
	})
}

func (r *run) judgeWaiters() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for _, l := range r.locks {
		if len(l.asking) == 0 {
			continue
		}
		waiters := l.waiters()
		if len(waiters) == 0 || !r.calm(r.now()) || waiters[0].process.crowded {
			l.watch.idleSince, l.watch.idle, l.watch.requests = r.now(), nil, nil
		} else if r.blocked(l, waiters) {
			l.watch.idleSince = r.now()
			r.judgeLoad(l, waiters)
		} else {
			l.watch.requests = nil
			r.judgeIdleTime(l, waiters)
		}
	}
}

// blocked reports whether keys keep the waiters out. The key of an attempt does not count, because it is gone at the next tick.
// Keys that should not be there have judges of their own.
func (r *run) blocked(l *lock, waiters []*call) bool {
	slots, same := 0, true
	for _, c := range waiters {
		slots, same = max(slots, c.slots()), same && c.slots() == waiters[0].slots()
	}
	var values []string
	taken := 0
	for slot := range slots {
		stays := false
		for master, server := range r.masters {
			if !r.sound(master, r.now()) {
				continue
			}
			text, _ := server.Get(transport.SlotKey(l.name, slot))
			for _, value := range holdersIn(text) {
				if values = append(values, value); slices.Contains(l.watch.values, value) {
					stays, l.watch.blocker = true, value
				}
			}
		}
		if stays {
			taken++
		}
	}
	l.watch.values = values
	return taken == slots || taken > 0 && !same
}

// judgeIdleTime judges how long a lock has been free while clients wait for it.
func (r *run) judgeIdleTime(l *lock, waiters []*call) {
	since, allowed, j := never, time.Duration(0), freeLockIsGranted
	for _, c := range waiters {
		delay, sentence := r.allowedDelay(l, c)
		if since = min(since, c.since); delay > allowed {
			allowed, j = delay, sentence
		}
	}
	idle := r.now() - max(since, l.watch.idleSince)
	r.check(j, idle <= allowed+2*tick, l.name, "the lock has been free for %v, and %v still waits; allowed: %v", idle, waiters, allowed)
}

// allowedDelay returns how long a free lock may take to reach a waiter, and the sentence that says so.
func (r *run) allowedDelay(l *lock, c *call) (time.Duration, *judge) {
	trips := 3 * r.settleTime()
	if r.sharedWithOtherLibrary() || slices.ContainsFunc(r.plan.Clients, func(c clientPlan) bool { return c.OtherLibraries }) {
		trips += 750 * time.Millisecond // a gap for them
	}
	var gone *call
	if holder, known := r.owners.Load(ownerOf(l.watch.blocker)); known && holder.(*call).process.died {
		gone = holder.(*call)
	}
	followsLeader := gone != nil && gone.Call == "lead" && c.Call == "lead"
	switch {
	case followsLeader && l.watch.vanished:
		return time.Second + trips, leaderIsReplaced
	case followsLeader:
		return c.process.retry() + trips, leaderIsReplaced
	case l.watch.vanished:
		return c.ttl + time.Second + trips, vanishedWaitersAreSkipped
	case gone != nil:
		return 2*c.process.retry() + trips, goneHolderFreesLock
	}
	return 2*c.process.retry() + trips, freeLockIsGranted
}

// judgeLoad counts the requests of waiters while nothing happens to their lock.
func (r *run) judgeLoad(l *lock, waiters []*call) {
	const window = 4 * time.Second
	w := &l.watch
	contest := 3 * waiters[0].process.longestTimeout // a new call first competes with what may be a rival
	counting := w.requests != nil && w.windowStart > w.lastChange+contest
	if counting && r.now()-w.windowStart < window {
		return
	}
	before := w.requests
	w.windowStart, w.requests = r.now(), map[[2]int]int{}
	for _, c := range waiters {
		for master, link := range c.process.links {
			way := [2]int{c.process.number, master}
			w.requests[way] = link.Requests(l.name)
			cleanUp := 2 * max(c.ttl, c.MinHold) // for so long, a client repeats the releases of attempts that got no answer
			if n, counted := before[way]; counting && counted && r.sound(master, r.now()-cleanUp) {
				rate, allowed := float64(w.requests[way]-n)/window.Seconds(), r.allowedRate(l, c)
				r.check(waitersAreQuiet, rate <= allowed, l.name, "%v sends %.1f requests a second to master %d; allowed: %.1f", c.process, rate, master, allowed)
			}
		}
	}
}

// allowedRate returns how many requests per second the client of a waiter may send for the lock.
func (r *run) allowedRate(l *lock, c *call) float64 {
	rate := 4.0 // a writer keeps readers out once a second, and once a minute the client checks whether the lock is stuck
	for _, caller := range r.plan.Callers {
		if !slices.Contains(caller.Locks, l.name) {
			continue
		}
		if ttl := r.plan.Clients[caller.Client].TTL; caller.Client == c.process.number {
			rate += 7 / ttl.Seconds() // its own extensions
		} else {
			rate += 2 / ttl.Seconds() // a poll at the end of each lease
		}
		if caller.Call == "revoke" && caller.Client == c.process.number {
			rate += 8
		}
	}
	getsNoMessage := ownerOf(l.watch.blocker) == "" || !r.heldByQuorum(l, c)
	if getsNoMessage || c.Shared {
		rate += 3 / c.process.retry().Seconds() // it backs off
	}
	return rate
}

// heldByQuorum reports whether a waiter can see that the lock has a holder.
func (r *run) heldByQuorum(l *lock, c *call) bool {
	for slot := range c.slots() {
		masters := 0
		for _, g := range l.grants {
			for master := range c.process.links {
				if g.Slot() == slot && g.ended == never && r.sound(master, r.now()) && r.keyOf(master, g.key(), g.call.owner) > 0 {
					masters++
				}
			}
			if masters < c.process.quorum() {
				masters = 0
			}
		}
		if masters == 0 {
			return false
		}
	}
	return true
}

// judgePassing counts for each waiter the turns of callers that came after its requests had the time to reach the masters.
func (r *run) judgePassing(l *lock, g *grant) {
	const turn = 30 * time.Millisecond
	l.watch.idleSince = r.now()
	for _, c := range l.waiters() {
		if !r.calm(r.now()) {
			c.passes = 0
		}
		queued := c.since + r.settleTime()
		if !r.undisturbed(c.since) {
			queued += 2 * c.timeout // its first attempt may wait for a slow master
		}
		passed := c != g.call && g.call.start > queued && !(c.Shared && g.call.Shared)
		if !passed || r.now()-c.lastPass < turn {
			continue
		}
		c.passes, c.lastPass = c.passes+1, r.now()
		all, own, exclusive := 0, 0, true
		for _, caller := range r.plan.Callers {
			if slices.Contains(caller.Locks, l.name) {
				all, exclusive = all+caller.slots(), exclusive && caller.slots() == 1 && !caller.Shared
				if caller.Client == c.Client {
					own++
				}
			}
		}
		allowed := 2*all*own + 2
		if exclusive && own == 1 { // the waiter has its ticket at once, so only a caller that finds the lock free gets it first
			allowed = all
		}
		r.check(waitersAreServed, c.passes <= allowed, l.name, "%v is passed %d times", c, c.passes)
	}
}

// staysAlive reports whether a caller extends its lock, and has the time for it.
func (r *run) staysAlive(g *grant) bool {
	c, p := g.call, g.call.process
	extends := c.extendLimit() == redlock.NoLimit || c.Extends && c.Deadline == 0 && c.AutoExtend == 0
	fresh := g.Remaining() > c.ttl*3/4 || c.extendLimit() > 0
	return extends && fresh && c.timeout <= c.ttl/20 && p.trip() <= c.timeout/8 && r.tolerance.faulty == 0 && !r.stepsClientClock()
}

// undisturbed reports whether no fault was felt from a time until now.
func (r *run) undisturbed(since time.Duration) bool {
	for master := range r.masters {
		if !r.sound(master, since) {
			return false
		}
	}
	return true
}

// expectSurvivors decides which locks must survive a fault that begins now.
func (r *run) expectSurvivors(f fault) {
	r.mu.Lock()
	defer r.mu.Unlock()
	alone := !slices.ContainsFunc(r.plan.Faults, func(other fault) bool {
		return other.Masters != nil && other.At <= f.At && other.healed(&r.plan) > f.At && other.String() != f.String()
	})
	for _, l := range r.locks {
		for _, g := range l.grants {
			if f.Masters != nil {
				g.survives = g.survives && g.ended == never && alone && r.outlasts(g, f)
			}
		}
	}
}

// outlasts reports whether a fault is too small to end a lock.
func (r *run) outlasts(g *grant, f fault) bool {
	p, ttl, spared := g.call.process, g.call.ttl, 0
	for master := range p.links {
		if r.keyOf(master, g.key(), g.call.owner) == 0 {
			return false
		}
		if !f.hits(p.number, master) {
			spared++
		}
	}
	switch {
	case spared >= p.quorum():
		return true
	case f.Kind == "slow" || f.Kind == "late":
		return f.Amount <= ttl/16
	case f.Kind == "restart" || f.Kind == "refuse" || f.Kind == "cut": // go-redis may pause for a second after dials have failed
		return r.plan.Rejoin == 0 && f.end()-f.At+time.Second <= ttl/4
	}
	return f.end()-f.At <= ttl/4
}

func (r *run) judgeSurvival(g *grant) {
	_, revoked := r.revoked[g.call.owner]
	if g.survives && !revoked && !g.stopped && g.call.process.running.Err() == nil {
		r.check(locksSurvive, false, g.Name(), "%v is lost, although it was extended", g)
	}
}
