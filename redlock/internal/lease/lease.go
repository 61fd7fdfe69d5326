// Package lease decides when a lock ends for its holder. It knows nothing of masters or votes, only the
// client's clock.
//
// A lease is valid until one TTL, minus the drift, after the client began to ask for it. Once it has
// ended, for whatever reason, it is never valid again. The proof of exclusion rests on both rules.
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
	Clock clock.Clock

	// DriftFactor is the share of a TTL that the client gives up, because a master's clock may run
	// faster than its own.
	DriftFactor float64

	// AutoExtendLimit is the limit of WithAutoExtend, or 0 without that option. The lease uses it only
	// to explain its expiry.
	AutoExtendLimit time.Duration

	// Lost is called once if the lease ends in any other way than by a release. It may be nil.
	Lost func(name string, reason error)
}

// Validity returns how long after its start a lease remains valid: the TTL minus the drift.
func (t *Terms) Validity(ttl time.Duration) time.Duration {
	const driftFloor = 2 * time.Millisecond // Redis rounds times to milliseconds
	return ttl - time.Duration(float64(ttl)*t.DriftFactor) - driftFloor
}

// A Lease is the time for which the client considers a lock valid. Its contexts end when it ends.
type Lease struct {
	Name  string
	Terms *Terms

	mu checked.Mutex

	// start is the clock reading before the request that has set the present end of the lease. A quorum
	// of the masters keeps the key for at least ttl after start.
	start clock.Reading
	ttl   time.Duration

	// age is the time from the first request for the lock to start.
	age time.Duration

	// ended is nil until the lease ends. Then it is ErrExpired, ErrLost or ErrReleased for good.
	ended error

	// endedError is the error that callers get after the end. It adds the name and the details to ended.
	endedError error

	// extendError says why the last extension has failed. It is nil if that extension has succeeded.
	extendError error

	// announced is true once Terms.Lost has been called.
	announced bool

	// contexts are canceled when the lease ends.
	contexts []*Context

	// lossTimer ends the lease when its time has passed. watched is true once that timer has been set.
	watched   bool
	lossTimer timer.Timer
}

// Begin starts the lease. start is the clock reading from before the first request for the lock.
// Begin takes no mutex, so it must be called before another goroutine can use the lease.
func (l *Lease) Begin(start clock.Reading, ttl time.Duration) { l.start, l.ttl = start, ttl }

// Left returns how long the lease remains valid, or 0 if it has ended.
func (l *Lease) Left() time.Duration {
	now := l.Terms.Clock.Now()
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ended != nil {
		return 0
	}
	elapsed := now.Since(l.start)
	return max(l.Terms.Validity(l.ttl)-elapsed, 0)
}

// KeyLife returns the rest of the TTL, for which a quorum of the masters still keeps the key. A
// minimum hold may keep the key longer. Unlike Left, KeyLife does not subtract the drift, ignores an
// early end of the lease, and is negative after the TTL has passed.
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

// EndsAt returns the end of the lease on the boot-time clock and on the wall clock.
func (l *Lease) EndsAt() clock.Reading {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.endsAtLocked()
}

func (l *Lease) endsAtLocked() clock.Reading { return l.start.Add(l.Terms.Validity(l.ttl)) }

// Err returns nil while the lease is valid, and otherwise the reason for its end. It reads the clock
// at each call, because the timer is late after a pause of the process.
//
// Err does not call Terms.Lost, because its caller may hold a mutex that this callback needs. The
// timer or the next call of Announce does that.
func (l *Lease) Err() error {
	if l.Left() > 0 {
		return nil
	}
	return l.End(ErrExpired)
}

// Released reports whether Err would match ErrReleased. Unlike Err, it does not allocate.
func (l *Lease) Released() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return errors.Is(l.ended, ErrReleased)
}

// Prolong moves the end of the lease to ttl after start, unless the lease already lasts longer. It
// returns false and changes nothing if the lease has ended, or if the new end is already in the
// past.
func (l *Lease) Prolong(start clock.Reading, ttl time.Duration) bool {
	if l.Err() != nil || l.Terms.Clock.Now().Since(start) >= l.Terms.Validity(ttl) {
		return false
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ended != nil {
		return false
	}
	// The new end is not the later one if the replies to a later extension have arrived first.
	if l.Terms.Validity(ttl)+start.Since(l.start) > l.Terms.Validity(l.ttl) {
		old := l.endsAtLocked()
		l.age += start.Since(l.start)
		l.start, l.ttl = start, ttl
		// After a step of the wall clock, the new end may be earlier on one of the two clocks.
		if old.Since(l.endsAtLocked()) > 0 {
			for _, ctx := range l.contexts {
				ctx.shortenings.Add(1)
			}
		}
	}
	l.extendError = nil
	return true
}

// NoteFailedExtension stores why an extension has failed. If the lease then runs out, its error names
// this failure as the cause.
func (l *Lease) NoteFailedExtension(err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.extendError = err
}

// LastFailure returns the error of the last extension, or err if that extension has not failed.
func (l *Lease) LastFailure(err error) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	return cmp.Or(l.extendError, err)
}

// End ends the lease and all its contexts, and returns the error that describes the end. kind is
// the reason, such as ErrExpired. A lease that has already ended keeps its first reason.
//
// The contexts have ended by the time that any call of End returns. If kind is ErrReleased, the
// result may be nil, because a release does not use it.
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
	if len(contexts) > 0 { // only now, because a concurrent call must not return before they have ended
		l.mu.Lock()
		l.contexts = nil
		l.mu.Unlock()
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
	case l.ended == ErrExpired && l.reachesLimit():
		e.Detail = fmt.Sprintf(": it reached the limit of WithAutoExtend, %v", l.Terms.AutoExtendLimit)
	case l.ended == ErrExpired:
		e.Detail = fmt.Sprintf(": it was not extended for %v", l.Terms.Validity(l.ttl))
	}
	return e
}

// reachesLimit reports whether the lease lasts as long as WithAutoExtend allows. The caller holds mu.
func (l *Lease) reachesLimit() bool {
	const rounding = time.Millisecond // a TTL is rounded down to whole milliseconds
	limit := l.Terms.AutoExtendLimit
	return limit > 0 && l.age+l.ttl >= limit-rounding
}

// Attach makes a context end with the lease.
func (l *Lease) Attach(ctx *Context) {
	l.mu.Lock()
	if l.ended == nil {
		l.contexts = append(l.contexts, ctx)
	}
	l.mu.Unlock()
	l.Watch()
	if err := l.Err(); err != nil {
		ctx.cancel(err)
	}
}

// Detach cancels a context, and removes it from the lease. The lease goes on.
func (l *Lease) Detach(ctx *Context) {
	ctx.Cancel()
	l.DropEnded()
}

// DropEnded removes the contexts that have ended.
func (l *Lease) DropEnded() {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ended == nil { // otherwise End may be reading the list
		l.contexts = slices.DeleteFunc(l.contexts, (*Context).Ended)
	}
}

// Watch starts the timer that ends the lease, unless that timer is already set. Only a context or a
// callback needs the timer, because all other users ask Err, which reads the clock.
func (l *Lease) Watch() {
	l.mu.Lock()
	watched := l.watched
	l.mu.Unlock()
	if !watched {
		l.expire()
	}
}

// expire ends the lease if its time has passed. Otherwise it sets the timer for the present end, which
// an extension may have moved.
func (l *Lease) expire() {
	if l.setLossTimer() == 0 {
		l.End(ErrExpired)
		l.Announce()
	}
}

// setLossTimer sets the timer that ends the lease, and returns the rest of the lease. If the process
// is paused between reading the clock and setting the timer, the timer would be late. So setLossTimer
// reads the clock again afterward, and sets the timer once more if time has passed.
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

// Announce calls Terms.Lost if the lease has ended in any other way than by a release. It does so at
// most once.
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
