package simtest

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// The judges of this file watch the guarantees on progress, which docs/design/guarantees.md states.
// Such a judge may spare a corner that no user would notice. Its comment then gives the reason.

// An episode is a time in which calls ask for one lock without a break.
type episode struct {
	start   time.Duration
	free    bool // at its start, no sound master had a key, and no caller had the lock
	calls   int
	granted bool
	excused bool // a call has failed for a reason that the documentation allows
}

// Tolerances of measurement.
const (
	localDelay     = 20 * time.Millisecond // the client's own short pauses, such as a gap for version 0.1
	acquireTrips   = 12                    // a handshake, the script's text, and three rounds, each behind another batch
	requestTrips   = 6                     // the same for one round
	handshakeTrips = 4                     // to dial, for two steps of go-redis, and for the request
)

func (r *run) enterEpisode(l *lock, c *call) {
	if len(l.asking) == 0 {
		l.episode = episode{start: r.now(), free: r.untouched(l)}
	}
	l.episode.calls++
}

// enterOtherLibrary records that a process asks for a lock with another library, until it calls leave.
func (r *run) enterOtherLibrary(name string) (leave func()) {
	count := func(change int) {
		r.mu.Lock()
		defer r.mu.Unlock()
		l := r.lock(name)
		l.watch.otherLibraries += change
		l.watch.changed(r.now())
		l.episode.free = false
	}
	count(1)
	return func() { count(-1) }
}

// noteOtherLibrary records that a process has got a lock with another library.
func (r *run) noteOtherLibrary(c *call, name string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.note(name, "%v: has %q with another library", c, name)
	r.lock(name).watch.otherLibraryHeld = r.now()
}

// untouched reports whether nothing is left of earlier calls for a lock, and nothing of them is on its way.
func (r *run) untouched(l *lock) bool {
	if l.watch.used && r.now()-l.watch.lastChange < r.settleTime() || l.watch.otherLibraries > 0 {
		return false
	}
	for master, server := range r.masters {
		for _, key := range []string{l.name, transport.SlotKey(l.name, 1), transport.SlotKey(l.name, 2), transport.WaitersKey(l.name)} {
			if text, _ := server.Get(key); text != "" && r.answers(master, r.now()) {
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
	return d + localDelay
}

// gaps returns how long a call may stay back for other libraries. Each of its locks may have a gap.
func (r *run) gaps(c *call) (d time.Duration) {
	const gap = 300 * time.Millisecond
	expected := slices.ContainsFunc(r.plan.Clients, func(c clientPlan) bool { return c.OtherLibraries })
	for _, name := range c.Locks {
		usesOne := func(c callerPlan) bool { return c.Call == "other-library" && slices.Contains(c.Locks, name) }
		if expected || slices.ContainsFunc(r.plan.Callers, usesOne) {
			d += gap
		}
	}
	return d
}

func (r *run) leaveEpisode(l *lock, c *call, err error) {
	e := &l.episode
	e.granted = e.granted || err == nil
	if gaveUp := err != nil && c.waits(); gaveUp && !r.hasQuorums(r.answers, r.now()) {
		l.watch.vanished = true // its ticket stays on the masters
	}
	e.excused = e.excused || err != nil && r.mayFail(l, c, err)
	if len(l.asking) > 0 || !e.free || e.excused || !r.hasQuorums(r.answers, e.start) {
		return
	}
	if e.calls > 1 {
		r.check(raceHasWinner, e.granted, l.name, "%d calls have asked for a free lock, and none has got it", e.calls)
		return
	}
	r.check(freeLockIsGranted, e.granted, l.name, "%v has not got a free lock", c)
	if l.name == c.names[0] && r.asksAlone(c) {
		trips := time.Duration(acquireTrips)
		if r.quorumMayDisagree(c) {
			// The client then waits three times as long again for the other masters, and the first
			// answers may have needed a handshake.
			trips += 3 * handshakeTrips
		}
		r.judgePromptness(c, c.Call, c.start, trips*c.process.trip()+r.gaps(c), err)
	}
}

// asksAlone reports whether all locks of a call were free, and no other call has asked for them.
func (r *run) asksAlone(c *call) bool {
	return !slices.ContainsFunc(c.names, func(name string) bool {
		e := r.lock(name).episode
		return !e.free || e.calls > 1
	})
}

// mayFail reports whether the documentation allows a call to fail although its lock was free.
func (r *run) mayFail(l *lock, c *call, err error) bool {
	timedOut := errors.Is(err, context.DeadlineExceeded)
	needed := acquireTrips*c.process.trip() + localDelay
	if r.gaps(c) > 0 {
		needed += c.Deadline / 2 // a call stays back for at most half of its time
	}
	stepsClock := func(f fault) bool {
		return f.Kind == "client-clock" && slices.Contains(f.Clients, c.Client) && c.start <= f.At && f.At <= r.now()
	}
	switch {
	case c.process.running.Err() != nil || c.canceled():
		return true
	case timedOut && l.episode.calls > 1:
		return true // a race needs a winner only if none of its clients stops
	case timedOut && c.Deadline < needed:
		return true
	case len(c.names) > 1 && !r.asksAlone(c):
		return true // another lock of the set may not have been free
	case slices.ContainsFunc(r.plan.Faults, stepsClock):
		return true // the client goes by the faster of its two clocks, so its time may have run out
	}
	return r.lateByHandshake(c, c.start) || r.metDeadConnection(c)
}

// metDeadConnection reports whether the client has written to a connection that a fault has killed,
// during a call or in a batch for which the call may have waited. Such a request gets no answer,
// although its master is up.
func (r *run) metDeadConnection(c *call) bool { return r.metDeadConnectionSince(c, c.start) }

func (r *run) metDeadConnectionSince(c *call, since time.Duration) bool {
	for _, link := range c.process.links {
		if link.Traffic().LastLostWrite.After(r.start.Add(since - 2*c.process.longestTimeout)) {
			return true
		}
	}
	return false
}

// lateByHandshake reports whether a call has needed a new connection to a master that is so distant
// that the handshake and the answer together take longer than the timeout.
func (r *run) lateByHandshake(c *call, since time.Duration) bool {
	for master, link := range c.process.links {
		if link.Traffic().LastConnect.Sub(r.start) >= since && handshakeTrips*c.process.Trips[master] > c.timeout {
			return true
		}
	}
	return false
}

// promptBound returns how long an extension or a release may take if a quorum of sound masters has the key. Otherwise it returns never.
func (r *run) promptBound(grants []*grant) time.Duration {
	p := grants[0].call.process
	for _, g := range grants {
		backing := 0
		for master := range p.links {
			if r.answers(master, g.call.start) && r.keyOf(master, g.key(), g.call.owner) > g.call.timeout {
				backing++
			}
		}
		if backing < p.quorum() {
			return never // the call needs the slower masters for its quorum
		}
	}
	return requestTrips * p.trip()
}

// judgePromptness judges a call that has just returned. A fault may make the other masters as slow as it likes.
func (r *run) judgePromptness(c *call, op string, began, bound time.Duration, err error) {
	quorumAnswers := !r.faultBegan(began) && !r.metDeadConnection(c) && !r.lateByHandshake(c, began)
	if err == nil && bound < never && quorumAnswers {
		const perBatch = 16 // the fewest requests that share a round trip
		took, queued := r.now()-began, time.Duration(c.Many/perBatch)*c.process.trip()
		r.check(slowMastersDelayNothing, took <= bound+queued+localDelay, c.names[0], "%s of %v takes %v", op, c, took)
	}
}

// quorumMayDisagree reports whether the first masters that answer a call may disagree on its token
// or its slot. They agree on the token that the client proposes, unless a clock is wrong or the
// client does not know the masters' time yet.
func (r *run) quorumMayDisagree(c *call) bool {
	isWrong := func(clock clockPlan) bool { return clock.Ahead != 0 }
	stepsClock := func(f fault) bool { return f.Kind == "clock-ahead" || f.Kind == "clock-back" }
	wrongClock := slices.ContainsFunc(r.plan.Masters, isWrong) || slices.ContainsFunc(r.plan.Faults, stepsClock)
	return wrongClock || c.process.Cold || c.slots() > 1
}

// mostSlots is the largest number of slots that a plan draws.
const mostSlots = 3

// tick is the time between two looks at the locks that have waiters.
const tick = 50 * time.Millisecond

// A watch follows the waiters of one lock.
type watch struct {
	used       bool
	lastChange time.Duration // a call has begun or ended, or a lock has
	values     []string      // in its keys at the last tick
	blocker    string        // the value that was there last
	idleSince  time.Duration // for so long, a waiter could have had it
	vanished   bool          // a waiter has died, and its ticket may still have been there at the last grant

	otherLibraries   int           // the processes that now ask for the lock with another library, or have it
	otherLibraryHeld time.Duration // when such a process last got the lock, or 0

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

// hasOrphanedTicket reports whether a master still has a ticket of a client that no longer asks for the lock.
func (r *run) hasOrphanedTicket(l *lock) bool {
	for _, server := range r.masters {
		list, _ := server.Get(transport.WaitersKey(l.name))
		for slot := range mostSlots {
			if text, _ := server.Get(transport.SlotKey(l.name, slot)); transport.IsReservation(text) {
				list += " " + strings.TrimPrefix(text, transport.ReservedPrefix)
			}
		}
		for ticket := range strings.FieldsSeq(list) {
			_, channel, _ := strings.Cut(ticket, "-")
			client, known := r.subscribers.Load(channel)
			asks := func(c *call) bool { return c.process.number == client && !c.process.died }
			if !known || !slices.ContainsFunc(l.asking, asks) {
				return true
			}
		}
	}
	return false
}

// waiters returns the calls that wait for a lock now. A call whose maximum wait has passed no longer
// waits for its turn: it makes its last attempts, and judgeMaxWait bounds those.
func (l *lock) waiters() []*call {
	return slices.DeleteFunc(slices.Clone(l.asking), func(c *call) bool {
		return !c.waits() || c.overdue() || c.missing[0] != l.name || c.process.running.Err() != nil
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
		for _, c := range waiters {
			r.judgeLaterLocks(c)
		}
		getsNoAnswer := func(c *call) bool { return r.metDeadConnectionSince(c, r.now()) }
		if slices.ContainsFunc(l.asking, (*call).overdue) {
			l.watch.requests = nil // a link cannot tell last attempts from the requests of a waiter
		}
		if len(waiters) == 0 || !r.calm(r.now()) || slices.ContainsFunc(waiters, getsNoAnswer) {
			l.watch.idleSince, l.watch.requests = r.now(), nil
		} else if r.blocked(l, waiters) {
			l.watch.idleSince = r.now()
			r.judgeLoad(l, waiters)
		} else {
			l.watch.requests = nil
			r.judgeIdleTime(l, waiters)
		}
	}
}

// blocked reports whether keys keep a waiter out. The key of an attempt does not count, because it is
// gone at the next tick. Keys that should not be there have judges of their own.
func (r *run) blocked(l *lock, waiters []*call) bool {
	var values []string
	staying := map[place]string{}
	for slot := range mostSlots {
		for master, server := range r.masters {
			text, _ := server.Get(transport.SlotKey(l.name, slot))
			for _, value := range holdersIn(text) {
				if values = append(values, value); slices.Contains(l.watch.values, value) {
					staying[place{slot, master}] = value
				}
			}
		}
	}
	l.watch.values = values
	for _, c := range waiters {
		if blocker := r.blockerOf(c, staying); blocker != "" && !r.mayJoinReaders(l, c) {
			l.watch.blocker = blocker
			return true // the other waiters may be behind this one in line
		}
	}
	return false
}

// A place is the key of one slot on one master.
type place struct{ slot, master int }

// blockerOf returns one of the values that leave a waiter no quorum in any of its slots, or "".
func (r *run) blockerOf(c *call, staying map[place]string) (blocker string) {
	for slot := range c.slots() {
		free := 0
		for master := range r.masters {
			if c.process.links[master] == nil || !r.sound(master, r.now()) {
				continue
			}
			if value, taken := staying[place{slot, master}]; taken {
				blocker = value
			} else {
				free++
			}
		}
		if free >= c.process.quorum() {
			return ""
		}
	}
	return blocker
}

// mayJoinReaders reports whether a waiter is a reader that the present readers must admit.
func (r *run) mayJoinReaders(l *lock, c *call) bool {
	isRevoked := func(value string) bool { _, revoked := r.revoked[ownerOf(value)]; return revoked }
	if !c.Shared || slices.ContainsFunc(l.watch.values, isRevoked) {
		return false // a revocation lets no client in before the holder has ended
	}
	masters := map[redlock.Token]int{}
	for master := range c.process.links {
		if token, open := r.openList(master, l.name); open && r.sound(master, r.now()) {
			masters[token]++
		}
	}
	// A new reader needs a quorum of masters that have the token of the present readers.
	isQuorum := func(n int) bool { return n >= c.process.quorum() }
	return slices.ContainsFunc(slices.Collect(maps.Values(masters)), isQuorum)
}

// openList returns the token of the readers on a master, and whether that master admits more of them.
func (r *run) openList(master int, name string) (token redlock.Token, open bool) {
	text, _ := r.masters[master].Get(name)
	counter, _ := r.masters[master].Get(transport.CounterKey(name))
	list, shared := transport.ParseReaders(text)
	marked := slices.ContainsFunc(list.Entries, func(entry transport.Reader) bool { return entry.Marked })
	return list.Token, shared && (marked || counter == fmt.Sprint(int64(list.Token)))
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
	trips := 3*r.settleTime() + r.gaps(c)
	if hasLed := c.Call == "lead" && len(c.grants) > 0; hasLed && !r.undisturbed(c.since) {
		// Lead first releases the lock that it has lost. No quorum grants that, so it waits for all masters.
		trips += 2 * c.timeout
	}
	var gone *call
	if holder, known := r.owners.Load(ownerOf(l.watch.blocker)); known && holder.(*call).process.died {
		gone = holder.(*call)
	}
	followsLeader := gone != nil && gone.Call == "lead" && c.Call == "lead"
	switch {
	case followsLeader && l.watch.vanished:
		// Standbys have stopped too, and the masters need up to a second to skip them.
		return time.Second + trips, leaderIsReplaced
	case followsLeader:
		return c.process.retry() + trips, leaderIsReplaced
	case l.watch.vanished:
		ttl := max(c.ttl, time.Second) // a roll call takes its time, however short the TTL is
		return ttl + time.Second + trips, vanishedWaitersAreSkipped
	}
	backoff := c.process.retry() // no message may have woken the waiter
	if gone != nil {
		return backoff + trips, goneHolderFreesLock
	}
	return backoff + trips, freeLockIsGranted
}

// judgeLoad counts the requests of waiters while nothing happens to their lock.
func (r *run) judgeLoad(l *lock, waiters []*call) {
	const window = 4 * time.Second

	// A window may also have requests that are too rare to be a load: a check whether the lock is
	// stuck, or the first short backoffs of a series.
	const burst = 8
	w := &l.watch
	contest := 3 * waiters[0].process.longestTimeout // a new call first competes with what may be a rival
	if waiters[0].Shared {
		contest += time.Second // a reader first asks a few times, with backoffs, whether the present readers admit it
	}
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
				rate, allowed := float64(w.requests[way]-n)/window.Seconds(), r.allowedRate(l, c, waiters)+burst/window.Seconds()
				r.check(waitersAreQuiet, rate <= allowed, l.name, "%v sends %.1f requests a second to master %d; allowed: %.1f", c.process, rate, master, allowed)
			}
		}
	}
}

// allowedRate returns how many requests per second the client of a waiter may send for the lock.
func (r *run) allowedRate(l *lock, c *call, waiters []*call) float64 {
	const few = 4
	period, others := time.Second, 0.0
	for i, caller := range r.plan.Callers {
		if !slices.Contains(caller.Locks, l.name) {
			continue
		}
		ttl := r.plan.Clients[caller.Client].TTL
		period = min(period, ttl) // a waiter polls when a lease ends, and at least once per TTL
		if caller.Client != c.Client || c.callerPlan == &r.plan.Callers[i] {
			continue
		}
		// The link also counts the requests of the client's other callers.
		const extensionsPerTTL, revocationsPerSecond = 7, 8
		others += extensionsPerTTL / ttl.Seconds()
		if caller.Call == "revoke" {
			others += revocationsPerSecond
		}
	}
	// The holder of each further slot has a lease of its own, whose end the waiter may poll twice a TTL.
	rate := float64(few+2*(c.slots()-1))/period.Seconds() + others
	seesHolder := r.heldByQuorum(l, c) && !awaitsWriterWithOtherMasters(c, waiters)
	if getsNoMessage := c.process.NoMessages || ownerOf(l.watch.blocker) == "" || !seesHolder; getsNoMessage {
		const backoffsPerLongest = 3 // two on average, because a backoff is random
		rate += backoffsPerLongest / c.process.retry().Seconds()
		if c.process.NoMessages { // it asks for the lock instead of polling it, and then releases it on the masters that have not answered yet
			rate += backoffsPerLongest / c.process.retry().Seconds()
		}
	}
	return rate
}

// awaitsWriterWithOtherMasters reports whether a reader waits together with a writer that lacks one of
// the reader's masters, as during a change of the masters. The present readers do not keep a reader
// out, only the writer's ticket does. So the reader may see no quorum that refuses it.
func awaitsWriterWithOtherMasters(c *call, waiters []*call) bool {
	return c.Shared && slices.ContainsFunc(waiters, func(other *call) bool {
		for master := range c.process.links {
			if !other.Shared && other.process.links[master] == nil {
				return true
			}
		}
		return false
	})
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

// judgeLeaseLength judges a lease that has begun or has grown. It needs no crash: if the holder were
// gone now, its lock would stay taken for all of that lease.
func (r *run) judgeLeaseLength(g *grant, left time.Duration) {
	c := g.call
	seemsLate := r.stepsClock(c)
	allowed := max(c.ttl, g.at+c.MinHold-r.now())
	if c.extendLimit() == 0 && (g.extendsLate || seemsLate) {
		allowed = max(c.ttl, c.MinHold) // the hold becomes the TTL of a holder that extends late
	}
	r.check(goneHolderFreesLock, left <= allowed+slack(allowed), g.Name(), "%v is valid for %v; allowed: %v", g, left, allowed)
}

// judgeLaterLocks judges a call of AcquireAll that waits for a name. If it kept a later name meanwhile,
// it could deadlock with another set, and would keep a lock from its waiters without using it.
func (r *run) judgeLaterLocks(c *call) {
	givenBack := c.since + 4*c.timeout + r.settleTime() // after a round of attempts and a round of releases
	if len(c.missing) < 2 || r.now() < givenBack || !r.calm(c.start) {
		return
	}
	if c.OneEntry {
		return // the readers of a client share the entry, so it may be that of another call
	}
	for _, name := range c.missing[1:] {
		for slot := range c.slots() {
			masters := 0
			for master := range c.process.links {
				if r.keyOf(master, transport.SlotKey(name, slot), c.owner) > 0 {
					masters++
				}
			}
			r.check(freeLockIsGranted, masters < c.process.quorum(), name, "%v keeps %q while it waits for %q", c, name, c.missing[0])
		}
	}
}

// judgeRepairs judges a reader whose work ends. New readers need its token on the masters that have
// missed its grant, and have answered again for a while.
func (r *run) judgeRepairs(g *grant) {
	const repairTime = 3 * time.Second // a reader repeats a repair every 2 s
	c := g.call
	since := r.now() - repairTime - 2*c.timeout
	if _, revoked := r.revoked[c.owner]; !c.Shared || g.at > since || g.Err() != nil || revoked {
		return // a reader that has ended, or must let go, repairs nothing
	}
	for master := range c.process.links {
		losesData := func(f fault) bool { return f.kind().losesData && slices.Contains(f.Masters, master) }
		keepsData := !slices.ContainsFunc(r.plan.Faults, losesData)
		if keepsData && r.answers(master, since) && handshakeTrips*c.process.Trips[master] < c.timeout && c.process.running.Err() == nil {
			text, _ := r.masters[master].Get(g.key())
			r.check(freeLockIsGranted, text != "", g.Name(), "%v has not brought its token to master %d", g, master)
		}
	}
}

// judgeSuccession judges the wait for a lock whose holder has died, when it ends with a grant. Such
// a lock is often free only between two ticks.
func (r *run) judgeSuccession(l *lock, c *call) {
	holder, known := r.owners.Load(ownerOf(l.watch.blocker))
	if known && holder.(*call).process.died && slices.Contains(l.waiters(), c) {
		r.judgeIdleTime(l, []*call{c})
	}
}

// judgePassing counts for each waiter the turns of callers that came after its requests had the time to reach the masters.
func (r *run) judgePassing(l *lock, g *grant) {
	const turn = 30 * time.Millisecond
	r.judgeSuccession(l, g.call)
	l.watch.idleSince = r.now()
	l.watch.vanished = l.watch.vanished && r.hasOrphanedTicket(l)
	if r.missedHandover(l, g) {
		return // any client may get a lock first that no release has handed over
	}
	for _, c := range l.waiters() {
		if !r.calm(r.now()) {
			c.passes = 0
		}
		queued := c.since + 2*r.settleTime() // for a first attempt, and then for a subscription and a poll
		if !r.undisturbed(c.since) {         // its first attempt may wait for a slow master
			queued += 2 * c.timeout
		}
		passed := c != g.call && g.call.start > queued && !(c.Shared && g.call.Shared)
		// A waiter that the masters cannot wake has no place in their lists.
		if !passed || c.process.NoMessages || r.now()-c.lastPass < turn {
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

// missedHandover reports whether the lock of a new grant may have become free without a handover: a
// key has expired, or another library has deleted its key. That excuses the first grant of the slot
// after that moment, however late a gap or a backoff makes it. It also excuses the grants that
// follow at once, because readers enter together.
func (r *run) missedHandover(l *lock, g *grant) bool {
	previous := -never // the time of the slot's last grant
	for _, earlier := range l.grants {
		if earlier.Slot() == g.Slot() {
			previous = earlier.at
		}
	}
	if l.watch.otherLibraryHeld > max(previous, 0) {
		return true
	}
	return slices.ContainsFunc(l.grants, func(earlier *grant) bool {
		end, expires := earlier.keyExpiry()
		isFirst := earlier.Slot() == g.Slot() && previous < end
		return expires && (isFirst || r.now() < end+r.settleTime())
	})
}

// keyExpiry reports whether the key of a grant that has ended is left to expire, and returns about
// when it does. A release leaves the key for the rest of a minimum hold. A holder that has lost its
// lock may release it too late, or never.
func (g *grant) keyExpiry() (end time.Duration, expires bool) {
	c := g.call
	if g.loss != nil { // the key outlasts the lease by the drift
		drift := time.Duration(float64(c.ttl) * max(c.process.DriftFactor, redlock.DefaultDriftFactor))
		end, expires = g.until+drift+slack(c.ttl), c.End == abandons || errors.Is(g.loss, redlock.ErrExpired) || c.process.running.Err() != nil
	}
	holdEnd := g.at + c.MinHold + slack(c.MinHold)
	if c.MinHold > 0 && g.keepHold && g.ended < holdEnd {
		return max(end, holdEnd), true
	}
	return end, expires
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
