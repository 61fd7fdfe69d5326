package main

import (
	"context"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/internal/keyspace"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
)

// jointSearches returns the searches in which all of a client's readers use the same owner and
// therefore share entries on the masters.
func jointSearches() []search {
	all := []search{
		{name: "calm", draw: clients(3, 2), exclusive: true,
			faultFree: true, unused: reservation + 2*moment},
		{name: "lost", draw: loseSome, exclusive: true, tidy: noKey},
		{name: "late", draw: contended(mixedFaults), extend: 20 * ttl, counting: true, exclusive: true,
			givesUp: true, duplicates: true},
		{name: "vanish", draw: contended(mixedFaultsAndEvict), extend: 20 * ttl, counting: true,
			duplicates: true},
	}
	for i := range all {
		s := &all[i]
		s.name = "joint-" + s.name
		s.joint = true
		s.callers = 5
		s.longest = ttl / 2
	}
	return all
}

// jointOptions gives a reader its client's shared owner, plus a unique retention that distinguishes
// its requests from other readers'.
func (c *waiter) jointOptions(reader *call) []redlock.Option {
	reader.retention = time.Hour + time.Duration(c.calls)*time.Millisecond
	return []redlock.Option{redlock.WithOwner(c.jointOwner()), redlock.WithFenceRetention(reader.retention)}
}

func (w *watch) jointOwner() string { return "readers of " + w.env.Client }

// jointGrantOf returns the latest attempt by the reader that sent r, or an empty grant if that
// attempt used a different value.
func (w *watch) jointGrantOf(r *transport.Request) *grant {
	if g := w.lastAsked[r.Retention]; g != nil && g.Value == r.Value {
		return g
	}
	return new(grant)
}

// useJointly runs an additional caller. Half of these callers arrive in a single burst, and in
// fault-free searches some readers never release the lock.
func (c *waiter) useJointly(ctx context.Context, name string) {
	if c.pick(2) == 0 {
		c.env.Clock.Sleep(ctx, c.upTo(ttl/2))
	}
	h, err := c.acquire(ctx, name)
	if err != nil {
		return
	}
	if t := c.trial; t.search.faultFree && h.reads() && c.pick(4) == 0 {
		c.env.Clock.Sleep(ctx, ttl)
		c.noteRelease(h.call)
		t.holds = slices.DeleteFunc(t.holds, func(other *hold) bool { return other == h })
		return
	}
	c.env.Clock.Sleep(ctx, c.upTo(c.trial.search.longest))
	h.Remaining()
	h.Release(ctx)
}

// maxEntries is the number of entries that a client's holders may use in the absence of faults. A
// second entry is created when a reader arrives just as the last holder leaves.
const maxEntries = 2

// checkEntries checks that the client stays within maxEntries if the search has no faults. It also
// records the time in c.changed, and checks after delay that only its holders' entries remain. That
// check is skipped if the client has a call in progress by then, or if c.changed has advanced.
func (c *waiter) checkEntries(delay time.Duration) {
	t := c.trial
	changed := c.now()
	if n := len(c.heldValues()); n > maxEntries && t.search.faultFree {
		t.violated(economy, "the %s have %d entries", c.jointOwner(), n)
	}
	c.changed = changed
	c.env.Clock.AfterFunc(delay, func() {
		ownCall := func(other *call) bool { return other.client == c }
		if c.changed != changed || slices.ContainsFunc(t.calls, ownCall) {
			return
		}
		for master := range masterCount {
			for _, e := range c.peek(master, t.lock).entries {
				if keyspace.OwnerOf(e.value) == c.jointOwner() && !c.heldValues()[e.value] {
					t.violated(tidiness, "master %c keeps %q after its last reader", 'A'+master, e.value)
				}
			}
		}
	})
}

// heldValues returns the set of lock values held by the client's readers.
func (w *watch) heldValues() map[string]bool {
	values := map[string]bool{}
	for _, h := range w.trial.holds {
		if h.watch == w && h.reads() {
			values[h.grant.Value] = true
		}
	}
	return values
}

// checkJointRequest checks a new request against the other readers that share its value, following
// the correctness proof.
func (w *watch) checkJointRequest(r *transport.Request) {
	t := w.trial
	if r.Op == transport.OpConfirm && r.Shared && r.TTL < ttl {
		t.violated(exclusion, "a confirmation relies on the expiry that an earlier reader set on the entry")
	}
	for _, h := range t.holds {
		if r.Op == transport.OpRelease && h.grant.Value == r.Value && h.Lock.Remaining() > 0 {
			t.violated(exclusion, "the client releases the entry of %s", h.call.owner)
		}
	}
	for _, g := range w.grants {
		// After a pause, an expired attempt's request may be sent after the release.
		reusesReleased := r.Op == transport.OpAcquire && g.Value == r.Value && slices.Contains(g.released[:], true)
		if reusesReleased && t.search.faultFree {
			t.violated(exclusion, "a reader reuses the released value %q", r.Value)
		}
	}
}

// checkJointToken checks that an entry has only one token and that no reader tried to confirm a
// larger one.
func (h *hold) checkJointToken() {
	t := h.watch.trial
	for _, other := range t.granted {
		if other.grant.Value == h.grant.Value && other.Token() != h.Token() {
			t.violated(tokens, "one entry has the tokens %d and %d", other.Token(), h.Token())
		}
	}
	for r := range h.watch.rounds {
		if r.Op == transport.OpConfirm && r.Value == h.grant.Value && r.Token > h.Token() {
			t.violated(tokens, "an entry has token %d after a larger one was confirmed", h.Token())
		}
	}
}
