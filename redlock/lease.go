package redlock

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock/internal/leaf"
)

// A lease is the time for which the client considers a lock valid. It ends once, and its contexts end with it. It knows only the clock.
type lease struct {
	name     string
	settings *settings

	mu          leaf.Mutex
	start       clock.Reading // when the client sent the request that set the end of the lease
	ttl         time.Duration // how long the masters keep the key after start
	ended       error         // ErrExpired, ErrLost or ErrReleased; set once
	endedError  error         // ended with details
	extendError error         // of the last extension; nil if it succeeded
	announced   bool          // trace.Lost was called
	contexts    []*lockContext
	watched     bool // lossTimer was set
	lossTimer   timer
}

// left returns how long the lease remains valid, or 0 if it has ended.
func (s *lease) left() time.Duration {
	now := s.settings.clock.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended != nil {
		return 0
	}
	return max(s.settings.validity(s.ttl)-now.Since(s.start), 0)
}

// keyLife returns how long the masters keep the key.
func (s *lease) keyLife() time.Duration {
	now := s.settings.clock.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.ttl - now.Since(s.start)
}

// until returns the end of the lease on the wall clock.
func (s *lease) until() time.Time {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.start.Wall.Add(s.settings.validity(s.ttl))
}

// endsAt returns the end of the lease on both clocks.
func (s *lease) endsAt() clock.Reading {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.endsAtLocked()
}

func (s *lease) endsAtLocked() clock.Reading { return s.start.Add(s.settings.validity(s.ttl)) }

// err returns nil while the lease is valid. It reads the clock, because the timer may be late. It calls no trace, because its caller may
// hold a mutex that the trace needs: the timer does that.
func (s *lease) err() error {
	if s.left() > 0 {
		return nil
	}
	return s.end(ErrExpired)
}

// prolong moves the end of the lease. It returns false if the old or the new lease has already ended.
func (s *lease) prolong(start clock.Reading, ttl time.Duration) bool {
	if s.err() != nil || s.settings.clock.Now().Since(start) >= s.settings.validity(ttl) {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended != nil {
		return false
	}
	if s.settings.validity(ttl)+start.Since(s.start) > s.settings.validity(s.ttl) { // false if a later extension was faster
		old := s.endsAtLocked()
		s.start, s.ttl = start, ttl
		if old.Since(s.endsAtLocked()) > 0 { // after a step of the wall clock, the new end is later on only one of the clocks
			for _, ctx := range s.contexts {
				ctx.shortenings.Add(1)
			}
		}
	}
	s.extendError = nil
	return true
}

// noteFailedExtension stores an error that explains the end of the lease.
func (s *lease) noteFailedExtension(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.extendError = err
}

// lastFailure returns the error of the last extension if that has failed. Otherwise it returns err.
func (s *lease) lastFailure(err error) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	return cmp.Or(s.extendError, err)
}

// end ends the lease and all its contexts. Only the first call sets the reason; every call returns it. When any call returns, the contexts
// have ended.
func (s *lease) end(kind error) error {
	s.mu.Lock()
	if s.ended == nil {
		s.ended = kind
	}
	if s.ended == ErrReleased {
		s.lossTimer.stop()
	}
	contexts := s.contexts
	if s.endedError == nil && (kind != ErrReleased || len(contexts) > 0) { // a release does not use the result
		s.endedError = s.explain()
	}
	err := s.endedError
	s.mu.Unlock()
	for _, ctx := range contexts {
		ctx.cancel(err)
	}
	return err
}

// explain returns the error of a lease that has ended. The caller holds mu.
func (s *lease) explain() error {
	e := &lockError{name: s.name, kind: s.ended}
	switch {
	case s.ended == ErrReleased:
	case s.ended == ErrLost && errors.Is(s.extendError, errRevoked):
		e.kind = errRevoked
	case s.extendError != nil:
		e.detail = fmt.Sprintf(": last extension: %v", s.extendError)
	case s.ended == ErrExpired:
		e.detail = fmt.Sprintf(": it was not extended for %v", s.settings.validity(s.ttl))
	}
	return e
}

// attach makes a context end with the lease.
func (s *lease) attach(ctx *lockContext) {
	s.mu.Lock()
	s.contexts = append(s.contexts, ctx)
	s.mu.Unlock()
	s.watch()
	s.err() // cancels ctx if the lease has already ended
}

// detach ends a context before the lease.
func (s *lease) detach(ctx *lockContext, cause error) {
	ctx.cancel(cause)
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.ended == nil { // otherwise end may be reading the list
		s.contexts = slices.DeleteFunc(s.contexts, func(other *lockContext) bool { return other == ctx })
	}
}

// watch starts the timer that ends the lease. Most locks need none, because they are released before anything depends on their end.
func (s *lease) watch() {
	s.mu.Lock()
	watched := s.watched
	s.mu.Unlock()
	if !watched {
		s.expire()
	}
}

// expire ends the lease if its time has passed. Otherwise it sets the timer again, because an extension has moved the end.
func (s *lease) expire() {
	if s.setLossTimer() == 0 {
		s.end(ErrExpired)
		s.announce()
	}
}

// setLossTimer sets the timer that ends the lease, and returns the rest of the lease. If the process is paused between reading the clock
// and setting the timer, the timer would be late. So setLossTimer checks the clock again, and repeats.
func (s *lease) setLossTimer() (left time.Duration) {
	const attempts, tolerance = 3, time.Millisecond
	left = s.left()
	for range attempts {
		s.mu.Lock()
		s.watched = true
		s.lossTimer.stop()
		if s.ended == nil && left > 0 {
			s.lossTimer = s.settings.clock.AfterFunc(left, s.expire)
		}
		s.mu.Unlock()
		before := left
		if left = min(s.left(), before); before-left < tolerance {
			break
		}
	}
	return left
}

// announce calls trace.Lost if the lock was lost. Only the first call does this.
func (s *lease) announce() {
	s.mu.Lock()
	kind := s.ended
	lost := kind != nil && kind != ErrReleased && !s.announced
	if lost {
		s.announced = true
		s.lossTimer.stop()
	}
	s.mu.Unlock()
	if f := s.settings.trace.Lost; lost && f != nil {
		f(s.name, kind)
	}
}

// A lockError is the error of a lock that has ended.
type lockError struct {
	name   string
	kind   error
	detail string
}

func (e *lockError) Error() string {
	return fmt.Sprintf("redlock: lock %q: %v%s", e.name, e.kind, e.detail)
}
func (e *lockError) Unwrap() error { return e.kind }
