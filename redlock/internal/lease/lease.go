// Package lease decides when a lock ends for its holder. It knows only the clock.
package lease

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock/internal/checked"
	"github.com/quorumlock/quorumlock/redlock/internal/timer"
)

// Terms has the settings that a lease depends on.
type Terms struct {
	Clock       clock.Clock
	DriftFactor float64
	Lost        func(name string, reason error) // may be nil
}

// Validity returns how long after its start a lease remains valid: the TTL minus the drift.
func (t *Terms) Validity(ttl time.Duration) time.Duration {
	const driftFloor = 2 * time.Millisecond // Redis rounds times to milliseconds
	return ttl - time.Duration(float64(ttl)*t.DriftFactor) - driftFloor
}

// A Lease is the time for which the client considers a lock valid. It ends once, and its contexts end with it.
type Lease struct {
	Name  string
	Terms *Terms

	mu          checked.Mutex
	start       clock.Reading // when the client sent the request that set the end of the lease
	ttl         time.Duration // how long the masters keep the key after start
	ended       error         // ErrExpired, ErrLost or ErrReleased; set once
	endedError  error         // ended with details
	extendError error         // of the last extension; nil if it succeeded
	announced   bool          // Terms.Lost was called
	contexts    []*Context
	watched     bool // lossTimer was set
	lossTimer   timer.Timer
}

// Begin starts a lease that no other goroutine knows yet.
func (l *Lease) Begin(start clock.Reading, ttl time.Duration) { l.start, l.ttl = start, ttl }

// Left returns how long the lease remains valid, or 0 if it has ended.
func (l *Lease) Left() time.Duration {
	now := l.Terms.Clock.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ended != nil {
		return 0
	}
	return max(l.Terms.Validity(l.ttl)-now.Since(l.start), 0)
}

// KeyLife returns how long the masters keep the key.
func (l *Lease) KeyLife() time.Duration {
	now := l.Terms.Clock.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.ttl - now.Since(l.start)
}

// Until returns the end of the lease on the wall clock.
func (l *Lease) Until() time.Time {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.start.Wall.Add(l.Terms.Validity(l.ttl))
}

// EndsAt returns the end of the lease on both clocks.
func (l *Lease) EndsAt() clock.Reading {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.endsAtLocked()
}

func (l *Lease) endsAtLocked() clock.Reading { return l.start.Add(l.Terms.Validity(l.ttl)) }

// Err returns nil while the lease is valid. It reads the clock, because the timer may be late. It calls no trace, because its caller may
// hold a mutex that the trace needs: the timer does that.
func (l *Lease) Err() error {
	if l.Left() > 0 {
		return nil
	}
	return l.End(ErrExpired)
}

// Prolong moves the end of the lease. It returns false if the old or the new lease has already ended.
func (l *Lease) Prolong(start clock.Reading, ttl time.Duration) bool {
	if l.Err() != nil || l.Terms.Clock.Now().Since(start) >= l.Terms.Validity(ttl) {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ended != nil {
		return false
	}
	if l.Terms.Validity(ttl)+start.Since(l.start) > l.Terms.Validity(l.ttl) { // false if a later extension was faster
		old := l.endsAtLocked()
		l.start, l.ttl = start, ttl
		if old.Since(l.endsAtLocked()) > 0 { // after a step of the wall clock, the new end is later on only one of the clocks
			for _, ctx := range l.contexts {
				ctx.shortenings.Add(1)
			}
		}
	}
	l.extendError = nil
	return true
}

// NoteFailedExtension stores an error that explains the end of the lease.
func (l *Lease) NoteFailedExtension(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.extendError = err
}

// LastFailure returns the error of the last extension if that has failed. Otherwise it returns err.
func (l *Lease) LastFailure(err error) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return cmp.Or(l.extendError, err)
}

// End ends the lease and all its contexts. Only the first call sets the reason; every call returns it. When any call returns, the contexts
// have ended.
func (l *Lease) End(kind error) error {
	l.mu.Lock()
	if l.ended == nil {
		l.ended = kind
	}
	if l.ended == ErrReleased {
		l.lossTimer.Stop()
	}
	contexts := l.contexts
	if l.endedError == nil && (kind != ErrReleased || len(contexts) > 0) { // a release does not use the result
		l.endedError = l.explain()
	}
	err := l.endedError
	l.mu.Unlock()
	for _, ctx := range contexts {
		ctx.cancel(err)
	}
	return err
}

// explain returns the error of a lease that has ended. The caller holds mu.
func (l *Lease) explain() error {
	e := &Error{Name: l.Name, Kind: l.ended}
	switch {
	case l.ended == ErrReleased:
	case l.ended == ErrLost && errors.Is(l.extendError, ErrRevoked):
		e.Kind = ErrRevoked
	case l.extendError != nil:
		e.Detail = fmt.Sprintf(": last extension: %v", l.extendError)
	case l.ended == ErrExpired:
		e.Detail = fmt.Sprintf(": it was not extended for %v", l.Terms.Validity(l.ttl))
	}
	return e
}

// Attach makes a context end with the lease.
func (l *Lease) Attach(ctx *Context) {
	l.mu.Lock()
	l.contexts = append(l.contexts, ctx)
	l.mu.Unlock()
	l.Watch()
	l.Err() // cancels ctx if the lease has already ended
}

// Detach ends a context before the lease.
func (l *Lease) Detach(ctx *Context, cause error) {
	ctx.cancel(cause)
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ended == nil { // otherwise End may be reading the list
		l.contexts = slices.DeleteFunc(l.contexts, func(other *Context) bool { return other == ctx })
	}
}

// Watch starts the timer that ends the lease. Most locks need none, because they are released before anything depends on their end.
func (l *Lease) Watch() {
	l.mu.Lock()
	watched := l.watched
	l.mu.Unlock()
	if !watched {
		l.expire()
	}
}

// expire ends the lease if its time has passed. Otherwise it sets the timer again, because an extension has moved the end.
func (l *Lease) expire() {
	if l.setLossTimer() == 0 {
		l.End(ErrExpired)
		l.Announce()
	}
}

// setLossTimer sets the timer that ends the lease, and returns the rest of the lease. If the process is paused between reading the clock
// and setting the timer, the timer would be late. So setLossTimer checks the clock again, and repeats.
func (l *Lease) setLossTimer() (left time.Duration) {
	const attempts, tolerance = 3, time.Millisecond
	left = l.Left()
	for range attempts {
		l.mu.Lock()
		l.watched = true
		l.lossTimer.Stop()
		if l.ended == nil && left > 0 {
			l.lossTimer = l.Terms.Clock.AfterFunc(left, l.expire)
		}
		l.mu.Unlock()
		before := left
		if left = min(l.Left(), before); before-left < tolerance {
			break
		}
	}
	return left
}

// Announce calls Terms.Lost if the lock was lost. Only the first call does this.
func (l *Lease) Announce() {
	l.mu.Lock()
	kind := l.ended
	lost := kind != nil && kind != ErrReleased && !l.announced
	if lost {
		l.announced = true
		l.lossTimer.Stop()
	}
	l.mu.Unlock()
	if f := l.Terms.Lost; lost && f != nil {
		f(l.Name, kind)
	}
}
