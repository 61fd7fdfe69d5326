package redlock

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock/internal/leaf"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

const (
	// maxCatchUpPause is the longest pause between two repetitions of a release.
	maxCatchUpPause = time.Second

	// maxCatchUps bounds the releases that wait for one master. The keys of other locks expire. A release that no quorum has
	// answered always waits: the client gets no new locks without a quorum, so the locks in use bound these.
	maxCatchUps = 1024

	// maxRequestAge is how long a request may be on its way: the maximum segment lifetime of TCP.
	maxRequestAge = 2 * time.Minute
)

// A catchUp repeats releases on one master, in the background.
type catchUp struct {
	core   *core
	master int

	mu      leaf.Mutex
	waiting []*missedRelease          // run is running while there are any
	byValue map[string]*missedRelease // the same releases
}

// A missedRelease is the release of a key that a master may still have, or may still get.
type missedRelease struct {
	name, value string
	kind        transport.Kind
	settings    *settings
	holdEnd     time.Duration // of the minimum hold, on the boot-time clock
	shortfall   *shortfall    // nil unless the release of a granted lock has had no quorum
	since       clock.Reading
	due         time.Duration // the age at which run repeats it again; it doubles after each reply

	// Guarded by catchUp.mu:
	late      bool // a request that sets the key was not answered, so a reply to the release does not prove that the key stays away
	confirmed bool // the master has answered a repetition
}

// A shortfall counts the masters that must still answer a release until a quorum has. All masters' repetitions of the release share it.
type shortfall struct{ masters atomic.Int32 }

// blocking reports whether the keys may keep other clients from the lock.
func (m *missedRelease) blocking() bool { return m.shortfall != nil && m.shortfall.masters.Load() > 0 }

// settled reports whether the client can stop repeating the release. A master that answers again at the end of the TTL may set the key only
// then, so the repetitions go on until that key would expire.
func (m *missedRelease) settled(now clock.Reading) bool {
	age := now.Since(m.since)
	return age > 2*m.settings.keyLife || m.confirmed && (!m.late || age > maxRequestAge)
}

func (c *catchUp) add(m missedRelease) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if known := c.byValue[m.value]; known != nil {
		known.late = known.late || m.late
		return
	}
	if c.core.closed() || !c.makeRoom() && !m.blocking() {
		return
	}
	if len(c.waiting) == 0 {
		c.byValue = map[string]*missedRelease{}
		c.core.runInBackground(func() { c.run(m.settings.masterTimeout) })
	}
	c.waiting, c.byValue[m.value] = append(c.waiting, &m), &m
}

// makeRoom reports whether another release can wait. It is more urgent than the oldest one if the master has confirmed that one.
func (c *catchUp) makeRoom() bool {
	if len(c.waiting) >= maxCatchUps && c.waiting[0].confirmed {
		delete(c.byValue, c.waiting[0].value)
		c.waiting = slices.Delete(c.waiting, 0, 1)
	}
	return len(c.waiting) < maxCatchUps
}

// run repeats the releases until all are settled, or the client is closed. The pause follows the age of the newest release, so it doubles.
func (c *catchUp) run(pause time.Duration) {
	for pass := 0; ; pass++ {
		c.core.clock.Sleep(c.core.lifetime, min(pause, maxCatchUpPause))
		batch := c.unsettled()
		if len(batch) == 0 {
			return
		}
		newest := batch[len(batch)-1]
		batch = slices.DeleteFunc(batch, func(m *missedRelease) bool { return c.core.since(m.since) < m.due })
		// A master that is down gets only one release. It may refuse only this one, so another one is first next time.
		if first := pass % max(len(batch), 1); len(batch) > 0 && c.send(batch[first:first+1]) {
			c.send(slices.Delete(batch, first, first+1))
		}
		pause = max(newest.settings.masterTimeout, c.core.since(newest.since))
	}
}

// unsettled removes the releases that are settled or beyond the bound, and returns the others. If there are none, run must end.
func (c *catchUp) unsettled() []*missedRelease {
	now := c.core.clock.Now()
	c.mu.Lock()
	defer c.mu.Unlock()
	kept := 0
	c.waiting = slices.DeleteFunc(c.waiting, func(m *missedRelease) bool {
		done := m.settled(now) || c.core.closed() || kept >= maxCatchUps && !m.blocking()
		if done {
			delete(c.byValue, m.value)
		} else {
			kept++
		}
		return done
	})
	return slices.Clone(c.waiting)
}

// send sends releases, and reports whether the master has answered any.
func (c *catchUp) send(batch []*missedRelease) (answered bool) {
	var timeout time.Duration
	for _, m := range batch {
		timeout = max(timeout, m.settings.masterTimeout)
	}
	replies := c.core.masters.Gather(context.Background(), 2*timeout, len(batch), func(i int, to transport.Receiver) {
		m := batch[i]
		c.core.masters.SendTo(c.master, &transport.Request{
			Op: transport.OpRelease, Kind: m.kind, Name: m.name, Value: m.value, Timeout: timeout, Wake: true, Announce: true,
			Keep: keepUntil(m.holdEnd, c.core.clock.Now()),
		}, to)
	})
	for i, reply := range replies {
		if reply.Err != nil && !needsOperator(reply.Err) {
			continue
		}
		m := batch[i]
		age := c.core.since(m.since)
		m.due = age + min(age, maxCatchUpPause)
		c.mu.Lock()
		first := !m.confirmed
		m.confirmed, answered = true, true
		c.mu.Unlock()
		if first && m.shortfall != nil {
			m.shortfall.masters.Add(-1)
		}
		if f := m.settings.trace.CleanedUp; f != nil && first && reply.Err == nil {
			f(m.name, c.master)
		}
	}
	return answered
}
