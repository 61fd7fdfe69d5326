package main

import (
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/internal/transport"
)

// This file checks waiters' calls against the guarantees in docs/design/how-it-works.md.

const (
	// moment is the duration of a few round trips. Calls that start this close together are
	// considered unordered.
	moment = 25 * time.Millisecond

	// The timing promised by docs/design/how-it-works.md.
	turn         = 25 * time.Millisecond
	reservation  = 100*time.Millisecond + moment
	priorityLife = 2 * time.Second
	quiet        = 4 * time.Second
)

// begin records a new call.
func (t *trial) begin(c *call) {
	t.checkUse(c.began)
	t.calls = append(t.calls, c)
}

// end removes a call that has returned from t.calls and checks its result.
func (t *trial) end(c *call, granted bool) {
	now := c.client.now()
	t.checkUse(now)
	t.calls = slices.DeleteFunc(t.calls, func(other *call) bool { return other == c })
	c.client.advance()
	if granted {
		t.unusedSince = now
		for _, other := range t.calls {
			t.checkOrder(c, other, now)
		}
	}
	if !t.search.faultFree {
		return
	}
	switch waited := now - c.began; {
	case waited > c.limit+2*moment:
		t.violated(progress, "%s returned %v after its deadline", c.owner, waited-c.limit)
	case !granted && !c.tries && waited < c.limit:
		t.violated(progress, "%s gave up after %v of %v", c.owner, waited, c.limit)
	case !granted && t.search.races:
		t.checkWinner(c)
	case c.requests > t.search.requests+2*c.passes+int(waited/(ttl/4)) && t.search.requests > 0:
		t.violated(economy, "%s asked %d times in %v, while %d others got the lock",
			c.owner, c.requests, waited, c.passes)
	}
}

// noteRound records that the client started a new round.
func (w *watch) noteRound(r *transport.Request, g *grant) {
	if w.polled = r.Op == transport.OpWait; w.polled {
		_, w.channel, _ = strings.Cut(r.Value, "-")
	}
	if r.Op == transport.OpRelease && !r.Wake && g.returned {
		w.trial.keptAt = w.now()
	}
	for _, c := range w.trial.calls {
		if c.client.watch == w && (r.Op == transport.OpAcquire || r.Op == transport.OpWait) {
			c.requests++
		}
	}
}

// advance records that the client's other calls may only now have reached the front of its queue.
// It also clears their passer, so that the next grant starts a new streak.
func (c *waiter) advance() {
	for _, other := range c.trial.calls {
		if other.client == c {
			other.front, other.passer = c.now(), nil
		}
	}
}

// hasRoomFor reports whether c could be granted the lock alongside the current holders.
func (t *trial) hasRoomFor(c *call) bool {
	holders := 0
	for _, h := range t.holds {
		if together := c.reader && h.reads(); !together && !h.watch.stopped {
			holders++
		}
	}
	return holders < t.search.kind.slots
}

// checkUse checks that the lock has not been available to its next waiter for too long. If there is
// no such waiter, or the lock is not available to it, checkUse resets t.unusedSince. It must be
// called before every change to t.calls or t.holds.
func (t *trial) checkUse(now time.Duration) {
	var first *call
	if i := slices.IndexFunc(t.calls, func(c *call) bool { return !c.client.stopped }); i >= 0 {
		first = t.calls[i]
	}
	// The first waiter is rightly kept waiting if the lock has no room for it, or for a call that
	// may be ahead of it in line.
	mayGoFirst := func(c *call) bool {
		return !c.client.stopped && c.began <= first.front+moment && !t.hasRoomFor(c)
	}
	if first == nil || slices.ContainsFunc(t.calls, mayGoFirst) {
		t.unusedSince = now
	} else if unused := now - max(t.unusedSince, t.blockedUntil); t.search.unused > 0 && unused > t.search.unused {
		t.violated(progress, "the lock had room for %s for %v", first.owner, unused)
	}
}

// checkOrder checks that granted did not unfairly overtake a call that is still waiting. It also
// records the grant in waiting.passes and waiting.passer.
func (t *trial) checkOrder(granted, waiting *call, now time.Duration) {
	waiting.passes++
	if waiting.passer != granted.client {
		waiting.passer, waiting.passedSince = granted.client, now
	}
	oneQueue := t.search.kind.exclusive() && granted.client == waiting.client && !granted.tries && !waiting.tries
	if oneQueue && waiting.began < granted.began {
		t.violated(fairness, "%s got the lock before %s of the same client", granted.owner, waiting.owner)
	}
	inOrder := granted.began <= waiting.front+moment || granted.reader && waiting.reader
	// A reader may inherit the ticket of the previous reader in its process.
	follows := granted.reader && granted.front > granted.began
	if !t.search.fair || inOrder || follows || waiting.tries || waiting.client.stopped || waiting.queued() {
		return
	}
	// During a turn, the lock is not reserved between holds, so a newcomer may also get it.
	if now-t.keptAt < moment && now-waiting.passedSince < turn+moment {
		return
	}
	waiting.client.env.Clock.AfterFunc(moment, func() { // it may be about to get another slot
		if slices.Contains(t.calls, waiting) || t.search.kind.slots == 1 {
			t.violated(fairness, "%s got the lock at %v, before %s, which began %v earlier",
				granted.owner, now, waiting.owner, granted.began-waiting.began)
		}
	})
}

// queued reports whether c may be waiting behind another caller on the same client.
func (c *call) queued() bool {
	t := c.client.trial
	otherCall := func(other *call) bool { return other.client == c.client && other != c }
	ownHold := func(h *hold) bool { return h.call.client == c.client }
	return slices.ContainsFunc(t.calls, otherCall) || slices.ContainsFunc(t.holds, ownHold)
}

// checkWinner checks that when a call loses a race, another client won it.
func (t *trial) checkWinner(loser *call) {
	loser.client.env.Clock.AfterFunc(moment, func() {
		if t.hasRoomFor(loser) && len(t.calls) == 0 && loser.client.now()-loser.began < t.search.work {
			t.violated(progress, "%s lost a race, and the lock still has room for it", loser.owner)
		}
	})
}

// noteStop records that a client has crashed, or is paused for as long as the others will wait.
func (t *trial) noteStop(w *watch, now time.Duration) {
	t.checkUse(now)
	w.stopped = true
	t.blockedUntil = max(t.blockedUntil, now)
	if !w.polled { // it may hold keys or owe a handover
		t.blockedUntil = now + max(ttl, t.search.lease)
	}
}
