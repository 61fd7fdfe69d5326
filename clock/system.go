package clock

import (
	"context"
	"sync"
	"time"
)

// checkInterval is the time between two comparisons of the pending waits with the clocks.
const checkInterval = 100 * time.Millisecond

// system is the clock of this machine. It waits with the timers of package time, which ignore
// suspend and steps of the wall clock. So while waits are pending, system also checks every
// checkInterval whether their time has passed.
type system struct {
	// read returns the current time.
	read func() Reading

	// signals has freed signals for reuse. Each clock has its own pool, because a signal's channel
	// belongs to one bubble of testing/synctest.
	signals sync.Pool

	// mu guards pending and checking.
	mu sync.Mutex

	// pending has the waits that are longer than checkInterval.
	pending map[*systemTimer]struct{}

	// checking is set while a call of check is scheduled.
	checking bool
}

// A systemTimer is a pending AfterFunc, which must run f once d has passed since start.
type systemTimer struct {
	start Reading
	d     time.Duration
	f     func()

	// timer runs f when it fires. If check finds the time over before that, check stops the timer
	// and runs f itself.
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
	case d <= checkInterval:
		// A check would not come before the timer fires.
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

// check runs the functions whose time has passed on the clocks, although their timers have not
// fired. It repeats while waits are pending.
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
