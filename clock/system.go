package clock

import (
	"context"
	"slices"
	"sync"
	"time"
)

// checkInterval is how often pending waits are checked against the clocks.
const checkInterval = 100 * time.Millisecond

// system is the machine's clock. It uses the timers of package time, which ignore suspends and wall
// clock steps, so while waits are pending it also polls every checkInterval for overdue ones.
type system struct {
	// read returns the current time.
	read func() Reading

	// steady is set if both clocks of a reading are the one that drives the timers, as in a
	// testing/synctest bubble. No wait can then be overdue, so nothing polls.
	steady bool

	// signals holds freed signals for reuse. The pool is per clock because a signal's channel is
	// tied to a single testing/synctest bubble.
	signals sync.Pool

	// created is when the clock was created, on the timers' clock.
	created time.Time

	// mu guards the fields below, and each wait's index. Every timer needs it, so its holder must be quick:
	// if it allocates, it can be made to help the garbage collector while thousands of timers pile up.
	mu sync.Mutex

	// pending holds the waits longer than checkInterval, in no order.
	pending []*systemTimer

	// origin is a lower bound for the origins of all pending waits. Until the current origin passes it, no
	// wait can be overdue, and check skips them. See [system.readWithOrigin].
	origin Reading

	// checking is set while a call to check is scheduled.
	checking bool
}

// A systemTimer is a pending AfterFunc call. It runs f once d has elapsed since start.
type systemTimer struct {
	start, origin Reading
	d             time.Duration
	f             func()

	// timer normally runs f. If check finds the wait overdue first, it stops timer and runs f
	// itself.
	timer *time.Timer

	// index is the wait's position in system.pending, or one of the constants below.
	index int
}

const notYetAdded, removed = -1, -2

func newSystem(read func() Reading) *system {
	return &system{read: read, created: time.Now()}
}

// readWithOrigin returns the current time, and the origin that results from going back by the timers'
// time since s.created. The origin moves only in a suspend or a wall clock step, so a wait can be
// overdue only if the origin has moved forward since its start. A pause during the reads would move it
// too, so readWithOrigin then starts over.
func (s *system) readWithOrigin() (now, origin Reading) {
	for range 10 {
		age := time.Since(s.created)
		now = s.read()
		origin = now.Add(-age)
		if time.Since(s.created)-age < tolerance {
			break
		}
	}
	return now, origin
}

// earliest returns the earlier of two readings on each of the two clocks.
func earliest(a, b Reading) Reading {
	if b.Wall.Before(a.Wall) {
		a.Wall = b.Wall
	}
	a.Boot = min(a.Boot, b.Boot)
	return a
}

func (s *system) Now() Reading { return s.read() }

func (s *system) realTime(d time.Duration) (time.Duration, bool) { return d, true }

func (s *system) Sleep(ctx context.Context, d time.Duration) error {
	if err := ctx.Err(); err != nil || d <= 0 {
		return err
	}
	if d == Forever {
		<-ctx.Done()
		return ctx.Err()
	}
	done := make(chan struct{})
	stop := s.AfterFunc(d, func() { close(done) })
	select {
	case <-done:
		return nil
	case <-ctx.Done():
		stop()
		return ctx.Err()
	}
}

func (s *system) AfterFunc(d time.Duration, f func()) (stop func() bool) {
	switch {
	case d <= 0:
		go f()
		return func() bool { return false }
	case d <= checkInterval || s.steady:
		// A check could not run f any sooner than the timer does.
		return time.AfterFunc(d, f).Stop
	}
	t := &systemTimer{d: d, f: f, index: notYetAdded}
	t.start, t.origin = s.readWithOrigin()
	t.timer = time.AfterFunc(d, func() {
		s.remove(t)
		f()
	})
	s.add(t)
	return func() bool {
		s.remove(t)
		return t.timer.Stop()
	}
}

func (s *system) add(t *systemTimer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if t.index == removed { // the timer has fired already, because the process was paused
		return
	}
	t.index, s.pending = len(s.pending), append(s.pending, t)
	if !s.checking {
		s.checking, s.origin = true, t.origin
		time.AfterFunc(checkInterval, s.check)
	}
	s.origin = earliest(s.origin, t.origin)
}

func (s *system) remove(t *systemTimer) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.removeLocked(t)
}

// removeLocked moves the last pending wait into t's place.
func (s *system) removeLocked(t *systemTimer) {
	if last := len(s.pending) - 1; t.index >= 0 {
		s.pending[last].index = t.index
		s.pending[t.index] = s.pending[last]
		s.pending[last], s.pending = nil, s.pending[:last]
	}
	t.index = removed
}

// check looks for overdue waits, and reschedules itself as long as waits are pending. It visits them
// only after the clocks have gained on the timers, because a client may have many thousands.
func (s *system) check() {
	now, origin := s.readWithOrigin()
	s.mu.Lock()
	defer s.mu.Unlock()
	if origin.Since(s.origin) > tolerance {
		s.origin = origin
		s.runOverdue(now)
	}
	s.checking = len(s.pending) > 0
	if s.checking {
		time.AfterFunc(checkInterval, s.check)
	} else {
		s.pending = nil // a burst must not keep its memory
	}
}

// runOverdue runs the callbacks that are due according to the clocks but whose timers have not fired.
// It lowers s.origin to that of the remaining waits. s.mu must be held.
func (s *system) runOverdue(now Reading) {
	for _, t := range slices.Backward(s.pending) { // a removal moves only a wait that has been visited
		if now.Since(t.start) < t.d {
			s.origin = earliest(s.origin, t.origin)
			continue
		}
		s.removeLocked(t)
		if t.timer.Stop() {
			go t.f()
		}
	}
}
