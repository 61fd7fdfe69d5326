package verify

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/plan"
)

// The checkers in this file cover calls that ask for a free lock: one of them must get it, without
// waiting for the slower masters.
//
// A master is responsive if no fault affects new calls to it. r.check(guarantee, condition, ...)
// reports a violation of the guarantee if the condition is false.

// An episode is a period during which at least one call is always asking for a lock.
type episode struct {
	start   time.Duration
	free    bool // at its start, no responsive master had a key, and no caller held the lock
	calls   int
	granted bool
	excused bool // a call has failed for a reason that the documentation allows
}

// enterEpisode counts a new call, which starts an episode if no other call is asking for the lock.
func (r *recorder) enterEpisode(l *lock, c *call) {
	if len(l.asking) == 0 {
		l.episode = episode{start: r.Now(), free: r.isUnused(l)}
	}
	l.episode.calls++
}

// isUnused reports whether earlier calls for a lock have left no keys, holders or requests in flight.
func (r *recorder) isUnused(l *lock) bool {
	recentlyUsed := l.watch.used && r.Now()-l.watch.lastChange < r.settleTime()
	if recentlyUsed || l.watch.otherLibraries > 0 {
		return false
	}

	keys := []string{l.name, transport.SlotKey(l.name, 1), transport.SlotKey(l.name, 2), transport.WaitersKey(l.name)}
	for master, server := range r.Masters {
		for _, key := range keys {
			if text, _ := server.Get(key); text != "" && r.responsive(master, r.Now()) {
				return false
			}
		}
	}

	return !slices.ContainsFunc(l.grants, func(g *grant) bool { return g.ended == plan.Never && !g.stopped })
}

// leaveEpisode records the result of a call. The last call to leave ends the episode.
func (r *recorder) leaveEpisode(l *lock, c *call, err error) {
	e := &l.episode
	e.granted = e.granted || err == nil
	gaveUp := err != nil && c.waits()
	if gaveUp && !r.hasQuorums(r.responsive, r.Now()) {
		l.watch.waiterVanished = true // its ticket stays on the masters
	}
	if err != nil && !e.excused {
		e.excused = r.mayFail(l, c, err)
	}
	if len(l.asking) == 0 {
		r.checkFinishedEpisode(l, c, err)
	}
}

// checkFinishedEpisode checks that an episode that began with a free lock has led to a grant. Its last
// call, c, has just returned err.
func (r *recorder) checkFinishedEpisode(l *lock, c *call, err error) {
	e := &l.episode
	mustGrant := e.free && !e.excused && r.hasQuorums(r.responsive, e.start)
	if !mustGrant {
		return
	}
	if e.calls > 1 {
		r.check(raceHasWinner, e.granted, l.name, "%d calls have asked for a free lock, and none has got it", e.calls)
		return
	}

	r.check(freeLockIsGranted, e.granted, l.name, "%v has not got a free lock", c)
	if l.name == c.names[0] && r.isUncontended(c) {
		trips := time.Duration(acquireTrips)
		if r.quorumMayDisagree(c) {
			// The client then waits three times as long again for the other masters, and the first
			// answers may have needed a handshake.
			trips += 3 * plan.HandshakeTrips
		}
		r.checkPromptness(c, operation(c.Call), c.start, trips*c.process.LongestTrip()+r.otherLibraryPause(c), err)
	}
}

// isUncontended reports whether all locks of a call were free, and no other call has asked for them.
func (r *recorder) isUncontended(c *call) bool {
	return !slices.ContainsFunc(c.names, func(name string) bool {
		e := r.lock(name).episode
		return !e.free || e.calls > 1
	})
}

// mayFail reports whether the documentation allows a call to fail although its lock was free.
func (r *recorder) mayFail(l *lock, c *call, err error) bool {
	timedOut := errors.Is(err, context.DeadlineExceeded)
	needed := acquireTrips*c.process.LongestTrip() + localDelay
	if r.otherLibraryPause(c) > 0 {
		needed += c.Deadline / 2 // a call stays back for at most half of its time
	}
	stepsClock := func(f plan.Fault) bool {
		return f.StepsClockOf(c.Client) && c.start <= f.At && f.At <= r.Now()
	}

	switch {
	case c.process.closed() || c.canceled():
		return true
	case timedOut && l.episode.calls > 1:
		return true // a race needs a winner only if none of its clients stops
	case timedOut && c.Deadline < needed:
		return true
	case len(c.names) > 1 && !r.isUncontended(c):
		return true // another lock of the set may not have been free
	case slices.ContainsFunc(r.plan.Faults, stepsClock):
		return true // the client goes by the faster of its two clocks, so its time may have run out
	}
	return r.handshakeExceedsTimeout(c, c.start) || r.usedDeadConnection(c)
}

// promptnessLimit returns how long an extension or a release may take if a quorum of responsive masters
// has the key. Otherwise it returns plan.Never.
func (r *recorder) promptnessLimit(grants []*grant) time.Duration {
	p := grants[0].call.process
	for _, g := range grants {
		mastersWithKey := 0
		for master := range p.Links {
			if r.responsive(master, g.call.start) && r.keyTTL(master, g.key(), g.call.owner) > g.call.timeout {
				mastersWithKey++
			}
		}
		if mastersWithKey < p.QuorumSize() {
			return plan.Never // the call needs the slower masters for its quorum
		}
	}
	return requestTrips * p.LongestTrip()
}

// checkPromptness checks that a successful operation took at most bound, however slow the masters
// outside its quorum are.
func (r *recorder) checkPromptness(c *call, op operation, began, bound time.Duration, err error) {
	quorumAnswers := !r.faultBegan(began) && !r.usedDeadConnection(c) && !r.handshakeExceedsTimeout(c, began)
	if err != nil || bound >= plan.Never || !quorumAnswers || c.process.waitsAtGate() {
		return
	}

	const perBatch = 16 // the fewest requests that share a round trip
	queued := time.Duration(c.Many/perBatch) * c.process.LongestTrip()
	took := r.Now() - began
	r.check(slowMastersDelayNothing, took <= bound+queued+localDelay, c.names[0], "%s of %v takes %v", op, c, took)
}

// quorumMayDisagree reports whether the first masters that answer a call may disagree on its token
// or its slot. They agree on the token that the client proposes, unless a clock is wrong or the
// client does not know the masters' time yet.
func (r *recorder) quorumMayDisagree(c *call) bool {
	isWrong := func(clock plan.ClockSpec) bool { return clock.Ahead != 0 }
	stepsClock := func(f plan.Fault) bool { return f.Kind == plan.FaultClockAhead || f.Kind == plan.FaultClockBack }
	wrongClock := slices.ContainsFunc(r.plan.Masters, isWrong) || slices.ContainsFunc(r.plan.Faults, stepsClock)
	return wrongClock || c.process.Cold || c.SlotCount() > 1
}

// checkLaterLocks checks that AcquireAll holds no later name while it waits for one. Otherwise it
// could deadlock with another set, and would keep a lock from its waiters without using it.
func (r *recorder) checkLaterLocks(c *call) {
	const rounds = 2 // one of attempts and one of releases
	releasedBy := c.since + rounds*timeoutsPerRound*c.timeout + r.settleTime()
	if len(c.missing) < 2 || r.Now() < releasedBy || !r.hasHealthyQuorums(c.start) {
		return
	}
	if c.OneEntry {
		return // the readers of a client share the entry, so it may be that of another call
	}

	for _, name := range c.missing[1:] {
		for slot := range c.SlotCount() {
			mastersWithKey := 0
			for master := range c.process.Links {
				if r.keyTTL(master, transport.SlotKey(name, slot), c.owner) > 0 {
					mastersWithKey++
				}
			}
			r.check(freeLockIsGranted, mastersWithKey < c.process.QuorumSize(), name,
				"%v keeps %q while it waits for %q", c, name, c.missing[0])
		}
	}
}

// checkRepairs checks, when a reader finishes its work, that it has repaired the masters that
// missed its grant and have been responsive for a while. New readers need its token there.
func (r *recorder) checkRepairs(g *grant) {
	const repairTime = 3 * time.Second // a reader repeats a repair every 2 s
	c := g.call
	since := r.Now() - repairTime - timeoutsPerRound*c.timeout
	if !c.Shared || g.at > since {
		return
	}
	_, revoked := r.revoked[c.owner]
	if g.Err() != nil || revoked || c.process.closed() {
		return // such a reader no longer repairs
	}

	for master := range c.process.Links {
		losesData := func(f plan.Fault) bool { return f.LosesData() && slices.Contains(f.Masters, master) }
		keepsData := !slices.ContainsFunc(r.plan.Faults, losesData)
		reachable := r.responsive(master, since) && plan.HandshakeTrips*c.process.Trips[master] < c.timeout
		if keepsData && reachable {
			text, _ := r.Masters[master].Get(g.key())
			r.check(freeLockIsGranted, text != "", g.Name(), "%v has not brought its token to master %d", g, master)
		}
	}
}
