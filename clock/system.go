package clock

import (
	"context"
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

	// mu guards pending and checking.
	mu sync.Mutex

	// pending is the set of waits longer than checkInterval.
	pending map[*systemTimer]struct{}

	// checking is set while a call to check is scheduled.
	checking bool
}

// A systemTimer is a pending AfterFunc call. It runs f once d has elapsed since start.
type systemTimer struct {
	start Reading
	d     time.Duration
	f     func()

	// timer normally runs f. If check finds the wait overdue first, it stops timer and runs f
	// itself.
	timer *time.Timer
}

func newSystem(read func() Reading) *system {
	return &system{read: read, pending: make(map[*systemTimer]struct{})}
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
	t := &systemTimer{start: s.read(), d: d, f: f}
	s.mu.Lock()
	defer s.mu.Unlock()
	t.timer = time.AfterFunc(d, func() {
		s.remove(t)
		f()
	})
	s.pending[t] = struct{}{}
	if !s.checking {
		s.checking = true
		time.AfterFunc(checkInterval, s.check)
	}
	return func() bool {
		s.remove(t)
		return t.timer.Stop()
	}
}

func (s *system) remove(t *systemTimer) {
	s.mu.Lock()
	delete(s.pending, t)
	s.mu.Unlock()
}

// check runs the callbacks that are due according to the clocks but whose timers have not fired. It
// reschedules itself as long as waits are pending.
func (s *system) check() {
	now := s.read()
	s.mu.Lock()
	defer s.mu.Unlock()
	for t := range s.pending {
		if now.Since(t.start) < t.d {
			continue
		}
		delete(s.pending, t)
		if t.timer.Stop() {
			go t.f()
		}
	}
	s.checking = len(s.pending) > 0
	if s.checking {
		time.AfterFunc(checkInterval, s.check)
	}
}
