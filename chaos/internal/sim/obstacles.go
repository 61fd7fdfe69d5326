package sim

import (
	"context"
	"math/bits"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/clock"
)

// No lock can be granted while its only master is hung. This file distinguishes such unavoidable
// waits from deadlocks.

// maxWait bounds a single wait for the lock.
const maxWait = chaos.MaxWait * TTL

// An obstacle is a fault that may prevent a client from acquiring even a correct lock.
type obstacle struct {
	host *host // the affected client or master
	end  time.Duration
}

// obstruct records an obstacle that affects h for d.
func (w *World) obstruct(h *host, d time.Duration) {
	w.obstacles = append(w.obstacles, obstacle{h, w.kernel.at(d)})
}

// acquire waits for the lock and returns nil if the client never gets it. A timeout counts as a
// deadlock only if nothing was in the way during the second half of the wait; otherwise the client
// tries again. A client that cannot reach a quorum (see cutMasters) stops trying, which is not a
// deadlock either.
func (c caller) acquire() chaos.Hold {
	w := c.world
	c.asking++
	defer func() { c.asking-- }()
	for {
		w.record(chaos.Event{Actor: c.name, Kind: chaos.Asked})
		hold, err := c.Acquire(maxWait)
		since := w.kernel.now - maxWait/2
		switch {
		case c.host.crashed: // crashed on a request whose reply it does not wait for
			return nil
		case err == nil:
			return hold
		case !w.hasQuorumWithout(c.cutMasters()):
			c.deny("it cannot reach a majority of the masters in time")
			return nil
		case c.obstructed(since):
			c.deny("a fault interfered, so the client will retry")
			c.awaitChange()
		case w.inUse(since):
			c.deny("the lock was busy; retrying")
		default:
			w.record(chaos.Event{Actor: c.name, Kind: chaos.GaveUp})
			return nil
		}
	}
}

func (c caller) deny(why string) {
	c.world.record(chaos.Event{Actor: c.name, Kind: chaos.Denied, Text: why})
}

// A masterSet is a bit set of masters.
type masterSet uint

func (w *World) hasQuorumWithout(lost masterSet) bool {
	return lost == 0 || w.scheme.Masters-bits.OnesCount(uint(lost)) >= w.scheme.Quorum()
}

// cutMasters returns the masters that are unreachable from the client, or whose round trip takes at
// least half a lease.
func (c *client) cutMasters() (cut masterSet) {
	for i := range c.world.scheme.Masters {
		if l := &c.links[i]; l.cut || l.distance >= TTL/4 {
			cut |= 1 << i
		}
	}
	return cut
}

// obstructed reports whether the client's wait is explained by faults still in effect after since.
// Faults on a minority of masters are no excuse. Neither is another client's pause, if the scheme
// promises that leases expire.
func (c *client) obstructed(since time.Duration) bool {
	w := c.world
	affected := func(h *host) bool {
		return slices.ContainsFunc(w.obstacles, func(o obstacle) bool { return o.host == h && o.end > since })
	}
	for _, other := range w.clients {
		if affected(&other.host) && (other == c || w.scheme.Validity == nil) {
			return true
		}
	}
	lost := c.cutMasters()
	for i, m := range w.masters[:w.scheme.Masters] {
		if affected(&m.host) {
			lost |= 1 << i
		}
	}
	return !w.hasQuorumWithout(lost)
}

// awaitChange puts an obstructed client to sleep until a fault starts or clears, so that a fault
// lasting hours costs no more to simulate than one lasting a minute.
func (c *client) awaitChange() {
	w := c.world
	now, next := w.kernel.now, clock.Forever
	if !c.obstructed(now) {
		return
	}
	for _, o := range w.obstacles {
		if o.end > now {
			next = min(next, o.end)
		}
	}
	for _, f := range w.plan.Faults {
		if f.At > now {
			next = min(next, f.At)
		}
	}
	w.kernel.sleep(context.Background(), next-now, nil)
}

// inUse reports whether a running client was in the critical section at any point after since.
func (w *World) inUse(since time.Duration) bool {
	works := func(c *client) bool { return c.inside > 0 && !c.stopped() }
	left := func(e chaos.Event) bool {
		return e.At > since && (e.Kind == chaos.Left || e.Kind == chaos.Died)
	}
	return slices.ContainsFunc(w.clients, works) || slices.ContainsFunc(w.history, left)
}
