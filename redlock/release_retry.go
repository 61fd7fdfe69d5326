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

// A key that stays on a master after its release keeps other clients from that master until the key
// expires. So the client repeats a release in the background in two cases:
//
//   - The master has not answered the release. The repetitions end with the first answer.
//   - The master has not answered a request that sets the key. That request may arrive after the
//     release and set the key again, so the repetitions go on even after an answer, for as long as
//     that request may be on its way (maxRequestAge).
//
// In both cases, the repetitions end after twice the key's life at the latest, which is 20 s by
// default. A repetition is harmless, because a release deletes only a key that has the released
// value.

const (
	// maxReleasePause is the longest pause between two repetitions of a release.
	maxReleasePause = time.Second

	// maxMissedReleases bounds the releases that the client remembers for one master. The client
	// drops further releases, and leaves their keys to expire.
	//
	// The exception is a release that no quorum has answered, which the client always remembers.
	// The number of such releases cannot exceed that of the locks in use, because the client gets
	// no new locks without a quorum.
	maxMissedReleases = 1024

	// maxRequestAge is how long a request may be on its way: the maximum segment lifetime of TCP.
	maxRequestAge = 2 * time.Minute
)

// repeatRelease hands the claim's release to the retriers of these masters. late says that a request
// that sets the key may still arrive there.
func (c *claim) repeatRelease(masters []int, late bool) {
	if len(masters) == 0 || c.valueOwner.postpone(masters) {
		return
	}
	for _, master := range masters {
		c.retriers[master].add(missedRelease{
			name: c.name, value: c.value, kind: c.kind, settings: c.settings,
			holdEnd: c.start.Boot + c.keepFor, since: c.core.clock.Now(),
			late: late, shortfall: c.shortfall.Load(),
		})
	}
}

// A shortfall counts how many more masters must answer a release until a quorum has answered it. The
// retriers of all masters share that count.
type shortfall struct{ masters atomic.Int32 }

// noteShortfall records how many more masters must answer the release before a quorum has answered
// it. Until then, the retriers keep the release even if their lists are full. noteShortfall ignores
// the rollback of a failed attempt, because an outage causes any number of rollbacks.
func (c *claim) noteShortfall(masters int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if wasGranted := c.token != 0; wasGranted {
		s := new(shortfall)
		s.masters.Store(int32(masters))
		c.shortfall.Store(s)
	}
}

// A missedRelease is the release of a key that one master may still have, or may still get.
type missedRelease struct {
	name, value string
	kind        transport.Kind
	settings    *settings

	// holdEnd is the end of the minimum hold on the boot-time clock. Until then, a repetition asks the
	// master to keep the key.
	holdEnd time.Duration

	// shortfall is nil, unless the lock was granted and too few masters have answered its release.
	shortfall *shortfall

	// since is when the retrier got the release. The age of the release counts from here.
	since clock.Reading

	// due is the age at which the next repetition is sent. The pause doubles after each answer, up
	// to maxReleasePause.
	due time.Duration

	// late is true if a request that sets the key may still arrive, so that an answer to the release
	// does not prove that the key stays away. releaseRetrier.mu guards it.
	late bool

	// confirmed is true once the master has answered a repetition. releaseRetrier.mu guards it.
	confirmed bool
}

// blocking reports whether the released keys may still be on so many masters that no other client can
// get the lock.
func (m *missedRelease) blocking() bool { return m.shortfall != nil && m.shortfall.masters.Load() > 0 }

// settled reports whether the client can stop repeating the release.
func (m *missedRelease) settled(now clock.Reading) bool {
	age := now.Since(m.since)
	// A master that is back after one TTL may set the key only then, and keep it for a second TTL.
	keyHasExpired := age > 2*m.settings.keyLife
	keyMayComeBack := m.late && age <= maxRequestAge
	return keyHasExpired || m.confirmed && !keyMayComeBack
}

// A releaseRetrier repeats the missed releases of one master. It has a goroutine only while it has
// such releases.
type releaseRetrier struct {
	core   *core
	master int

	mu checked.Mutex

	// waiting has the releases that are not settled, the oldest first.
	waiting []*missedRelease

	// byValue finds the same releases by the value of their key.
	byValue map[string]*missedRelease
}

// add remembers a release, and starts the goroutine if the release is the only one. It drops the
// release if the client is closed, or if maxMissedReleases leaves no room.
func (r *releaseRetrier) add(m missedRelease) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if known := r.byValue[m.value]; known != nil {
		known.late = known.late || m.late
		return
	}
	if r.core.closed() {
		return
	}
	if !r.makeRoom() && !m.blocking() {
		return
	}
	if len(r.waiting) == 0 {
		r.byValue = map[string]*missedRelease{}
		r.core.runInBackground(func() { r.run(m.settings.masterTimeout) })
	}
	r.waiting, r.byValue[m.value] = append(r.waiting, &m), &m
}

// makeRoom reports whether the list has room for a new release. If the list is full, it first drops the
// oldest release, provided that the master has confirmed it. The caller holds mu.
func (r *releaseRetrier) makeRoom() bool {
	if len(r.waiting) >= maxMissedReleases && r.waiting[0].confirmed {
		delete(r.byValue, r.waiting[0].value)
		r.waiting = slices.Delete(r.waiting, 0, 1)
	}
	return len(r.waiting) < maxMissedReleases
}

// run repeats the releases until none needs repeating or the client is closed. Between two passes,
// it pauses for as long as the newest release has been waiting. So the pauses double while no new
// release arrives, up to maxReleasePause.
func (r *releaseRetrier) run(pause time.Duration) {
	for pass := 0; ; pass++ {
		r.core.clock.Sleep(r.core.lifetime, min(pause, maxReleasePause))
		batch := r.unsettled()
		if len(batch) == 0 {
			return
		}
		newest := batch[len(batch)-1]
		due := slices.DeleteFunc(batch, func(m *missedRelease) bool { return r.core.since(m.since) < m.due })
		r.sendIfUp(due, pass)
		pause = max(newest.settings.masterTimeout, r.core.since(newest.since))
	}
}

// sendIfUp sends one of the releases as a probe, and the others only if the master answers. So a master
// that is down gets one request per pass. Each pass takes another release as its probe, because the
// master may fail for only one of them.
func (r *releaseRetrier) sendIfUp(batch []*missedRelease, pass int) {
	if len(batch) == 0 {
		return
	}
	probe := pass % len(batch)
	if r.send(batch[probe : probe+1]) {
		r.send(slices.Delete(batch, probe, probe+1))
	}
}

// unsettled returns the releases that must still be repeated. It drops the others from the list,
// and also those beyond maxMissedReleases. If the result is empty, run must end, because add starts
// a new goroutine for the next release.
func (r *releaseRetrier) unsettled() []*missedRelease {
	now := r.core.clock.Now()
	r.mu.Lock()
	defer r.mu.Unlock()
	kept := 0
	r.waiting = slices.DeleteFunc(r.waiting, func(m *missedRelease) bool {
		tooMany := kept >= maxMissedReleases && !m.blocking()
		drop := m.settled(now) || r.core.closed() || tooMany
		if drop {
			delete(r.byValue, m.value)
		} else {
			kept++
		}
		return drop
	})
	return slices.Clone(r.waiting)
}

// send sends releases to the master, waits for the replies, and reports whether the master has answered
// any of them.
func (r *releaseRetrier) send(batch []*missedRelease) (answered bool) {
	var timeout time.Duration
	for _, m := range batch {
		timeout = max(timeout, m.settings.masterTimeout)
	}
	sendOne := func(i int, to transport.Receiver) {
		m := batch[i]
		r.core.masters.SendTo(r.master, &transport.Request{
			Op: transport.OpRelease, Kind: m.kind, Name: m.name, Value: m.value,
			Timeout: timeout, Wake: true, Announce: true, Keep: keepUntil(m.holdEnd, r.core.clock.Now()),
		}, to)
	}
	for i, reply := range r.core.masters.Gather(context.Background(), 2*timeout, len(batch), sendOne) {
		// A refusal that only an operator can end counts as an answer, because repeating is useless.
		if reply.Err == nil || needsOperator(reply.Err) {
			r.noteAnswer(batch[i], reply)
			answered = true
		}
	}
	return answered
}

// noteAnswer records that the master has answered a repeated release. It also schedules the next
// repetition, in case a delayed request may still set the key. The first answer counts toward the
// release's quorum, and is reported to the trace.
func (r *releaseRetrier) noteAnswer(m *missedRelease, reply transport.Reply) {
	age := r.core.since(m.since)
	m.due = age + min(age, maxReleasePause)
	r.mu.Lock()
	isFirst := !m.confirmed
	m.confirmed = true
	r.mu.Unlock()
	if !isFirst {
		return
	}
	if m.shortfall != nil {
		m.shortfall.masters.Add(-1)
	}
	if f := m.settings.trace.CleanedUp; f != nil && reply.Err == nil {
		f(m.name, r.master)
	}
}
