package redlock

import (
	"errors"
	"time"

	"github.com/quorumlock/quorumlock/redlock/internal/leaf"
)

const (
	// The client looks at a lock that has kept callers out for firstStuckLook, and then once per stuckLookPause.
	firstStuckLook = 5 * time.Second
	stuckLookPause = time.Minute

	// maxRefusedLocks bounds the memory of a client that is refused ever new names.
	maxRefusedLocks = 1024
)

// A stuckWatch reports stuck locks. It has no timer: only a caller that waits or is refused causes a look.
type stuckWatch struct {
	mu    leaf.Mutex
	locks map[string]*refusedLock
}

// A refusedLock has kept a caller out. Its times are on the boot-time clock.
type refusedLock struct {
	nextLook  time.Duration
	firstSeen map[string]time.Duration // the holders of the last look, by value; the masters do not show the age of all
}

// noteRefusal notes the error with which a call ends.
func (a *acquisition) noteRefusal(err error) {
	if errors.Is(err, ErrHeld) {
		a.client.core.keptOut(a.name, a.settings, a.client.core.since(a.start))
	}
}

// keptOut notes that a holder has kept a caller out for so long. It looks at the lock if that is due, and does not wait for the result.
func (c *core) keptOut(name string, s *settings, waited time.Duration) {
	if c.closed() {
		return
	}
	l, due := c.stuck.note(name, c.clock.Now().Boot, waited)
	if !due {
		return
	}
	c.runInBackground(func() {
		status := newLook(c, s, name).status(c.lifetime, false)
		stuck := s.stuckBounds().judge(status, c.stuck.seenFor(l, status, c.clock.Now().Boot))
		if stuck == nil || len(stuck.Undated) > 0 { // a later look will know
			return
		}
		report := s.trace.Stuck
		if report == nil {
			report = LogTrace(nil).Stuck
		}
		report(name, stuck)
	})
}

// note returns what is known of a lock, and whether a look is due.
func (w *stuckWatch) note(name string, now, waited time.Duration) (l *refusedLock, due bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if l = w.locks[name]; l == nil {
		w.makeRoom()
		l = &refusedLock{nextLook: now - waited + firstStuckLook}
		w.locks[name] = l
	}
	if due = now >= l.nextLook; due {
		l.nextLook = now + stuckLookPause
	}
	return l, due
}

// makeRoom drops a random lock if there are too many. So even a lock that is seldom asked for has a chance to stay. The caller holds mu.
func (w *stuckWatch) makeRoom() {
	if w.locks == nil {
		w.locks = map[string]*refusedLock{}
	}
	for name := range w.locks {
		if len(w.locks) < maxRefusedLocks {
			return
		}
		delete(w.locks, name)
	}
}

// seenFor returns by value how long ago the client first saw each holder of a status.
func (w *stuckWatch) seenFor(l *refusedLock, status Status, now time.Duration) map[string]time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	firstSeen, ages := map[string]time.Duration{}, map[string]time.Duration{}
	for _, h := range status.Holders {
		first, known := l.firstSeen[*h.value]
		if !known {
			first = now
		}
		firstSeen[*h.value], ages[*h.value] = first, now-first
	}
	if status.State != StateUnknown {
		l.firstSeen = firstSeen
	}
	return ages
}
