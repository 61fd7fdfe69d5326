package redlock

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock/internal/checked"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

const (
	// maxReleasePause is the longest pause between two repetitions of a release.
	maxReleasePause = time.Second

	// maxMissedReleases bounds the releases that wait for one master. The keys of other locks expire. A release that no quorum has
	// answered always waits: the client gets no new locks without a quorum, so the locks in use bound these.
	maxMissedReleases = 1024

	// maxRequestAge is how long a request may be on its way: the maximum segment lifetime of TCP.
	maxRequestAge = 2 * time.Minute
)

// A releaseRetrier repeats releases on one master, in the background.
type releaseRetrier struct {
	core   *core
	master int

	mu      checked.Mutex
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

	// Guarded by releaseRetrier.mu:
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

func (r *releaseRetrier) add(m missedRelease) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if known := r.byValue[m.value]; known != nil {
		known.late = known.late || m.late
		return
	}
	if r.core.closed() || !r.makeRoom() && !m.blocking() {
		return
	}
	if len(r.waiting) == 0 {
		r.byValue = map[string]*missedRelease{}
		r.core.runInBackground(func() { r.run(m.settings.masterTimeout) })
	}
	r.waiting, r.byValue[m.value] = append(r.waiting, &m), &m
}

// makeRoom reports whether another release can wait. It is more urgent than the oldest one if the master has confirmed that one.
func (r *releaseRetrier) makeRoom() bool {
	if len(r.waiting) >= maxMissedReleases && r.waiting[0].confirmed {
		delete(r.byValue, r.waiting[0].value)
		r.waiting = slices.Delete(r.waiting, 0, 1)
	}
	return len(r.waiting) < maxMissedReleases
}

// run repeats the releases until all are settled, or the client is closed. The pause follows the age of the newest release, so it doubles.
func (r *releaseRetrier) run(pause time.Duration) {
	for pass := 0; ; pass++ {
		r.core.clock.Sleep(r.core.lifetime, min(pause, maxReleasePause))
		batch := r.unsettled()
		if len(batch) == 0 {
			return
		}
		newest := batch[len(batch)-1]
		batch = slices.DeleteFunc(batch, func(m *missedRelease) bool { return r.core.since(m.since) < m.due })
		// A master that is down gets only one release. It may refuse only this one, so another one is first next time.
		if first := pass % max(len(batch), 1); len(batch) > 0 && r.send(batch[first:first+1]) {
			r.send(slices.Delete(batch, first, first+1))
		}
		pause = max(newest.settings.masterTimeout, r.core.since(newest.since))
	}
}

// unsettled removes the releases that are settled or beyond the bound, and returns the others. If there are none, run must end.
func (r *releaseRetrier) unsettled() []*missedRelease {
	now := r.core.clock.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	kept := 0
	r.waiting = slices.DeleteFunc(r.waiting, func(m *missedRelease) bool {
		done := m.settled(now) || r.core.closed() || kept >= maxMissedReleases && !m.blocking()
		if done {
			delete(r.byValue, m.value)
		} else {
			kept++
		}
		return done
	})
	return slices.Clone(r.waiting)
}

// send sends releases, and reports whether the master has answered any.
func (r *releaseRetrier) send(batch []*missedRelease) (answered bool) {
	var timeout time.Duration
	for _, m := range batch {
		timeout = max(timeout, m.settings.masterTimeout)
	}
	replies := r.core.masters.Gather(context.Background(), 2*timeout, len(batch), func(i int, to transport.Receiver) {
		m := batch[i]
		r.core.masters.SendTo(r.master, &transport.Request{
			Op: transport.OpRelease, Kind: m.kind, Name: m.name, Value: m.value, Timeout: timeout, Wake: true, Announce: true,
			Keep: keepUntil(m.holdEnd, r.core.clock.Now()),
		}, to)
	})
	for i, reply := range replies {
		if reply.Err != nil && !needsOperator(reply.Err) {
			continue
		}
		m := batch[i]
		age := r.core.since(m.since)
		m.due = age + min(age, maxReleasePause)
		r.mu.Lock()
		first := !m.confirmed
		m.confirmed, answered = true, true
		r.mu.Unlock()
		if first && m.shortfall != nil {
			m.shortfall.masters.Add(-1)
		}
		if f := m.settings.trace.CleanedUp; f != nil && first && reply.Err == nil {
			f(m.name, r.master)
		}
	}
	return answered
}

// noteShortfall stores how many more masters must answer the release, if the lock was granted.
func (c *claim) noteShortfall(masters int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.token != 0 {
		s := new(shortfall)
		s.masters.Store(int32(masters))
		c.shortfall.Store(s)
	}
}
