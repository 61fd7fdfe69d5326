package redlock

import (
	"context"
	"errors"
	"fmt"
	"sync/atomic"
	"time"
)

// A holdState says how far a claim has got with its minimum hold ([WithMinHold]).
//
// An attempt asks only for a lease, because its client may give up or die before it learns the
// outcome. If the hold is longer than that lease, an extension places it, as the last step before the
// caller gets the lock. So a job that never began does not block the next run for a whole hold.
//
//	from          to          when
//	holdWithheld  holdAsked   the masters have granted all locks of the call
//	holdAsked     holdPlaced  a quorum has confirmed an extension that covers the hold
//	any           holdIsTTL   the holder lets more than its TTL pass before a call of Extend
//
// A claim whose first lease covers the hold needs no such extension, and stays in holdWithheld. Only
// a claim without [WithAutoExtend] moves to holdIsTTL, and only if its hold is longer than its TTL.
type holdState int32

const (
	holdWithheld holdState = iota // no request asks for more than the first lease
	holdAsked                     // each request asks for at least the rest of the hold
	holdPlaced                    // requests do the same, and a quorum has confirmed one of them
	holdIsTTL                     // each extension asks for a lease as long as the whole hold
)

// An atomicHoldState is safe for concurrent use, because repairs and extensions run in the background.
type atomicHoldState struct{ value atomic.Int32 }

func (s *atomicHoldState) Load() holdState       { return holdState(s.value.Load()) }
func (s *atomicHoldState) Store(state holdState) { s.value.Store(int32(state)) }

// placesHold reports whether the minimum hold is longer than the first lease. The client must then
// place the hold: it extends the keys to the end of the hold before the caller gets the lock.
func (s *settings) placesHold() bool { return s.keyLife > s.firstLease }

// withHold gets a lock by calling ask, and then has the masters confirm the lock's minimum hold, if
// it has one. If they do not, withHold releases the lock. It then starts over, unless the caller
// may not wait any longer, or only an operator can help.
func (a *acquisition) withHold(ask func(acquisition) (*Lock, error)) (*Lock, error) {
	s := a.settings
	for {
		l, err := ask(*a)
		if err != nil || s.minHold == 0 {
			return l, err
		}
		if err = placeHolds(a.ctx, []*Lock{l}); err == nil {
			return l, nil
		}
		giveBack(a.ctx, []*Lock{l})
		if f := s.trace.Refused; f != nil {
			f(a.name, err)
		}
		callerWaits := a.queued && !a.isFinal(err)
		retryIsUseless := awaitsOperator(err) && !s.outlastsFaults
		if !callerWaits || retryIsUseless {
			return nil, err
		}
		a.client.core.sleep(a.ctx, min(s.retryMax, a.timeLeft()))
		if ended := a.interrupted(); ended != nil {
			return nil, withLastFailure(ended, err)
		}
	}
}

// placeHolds extends the keys of newly granted locks to the end of their minimum hold, unless the
// first lease already covers the hold. It returns an error if an extension fails or ctx has ended,
// and the caller must then release the locks.
func placeHolds(ctx context.Context, locks []*Lock) (err error) {
	if len(locks) == 0 {
		return nil
	}
	if ctx.Err() == nil && locks[0].grant.claim.settings.placesHold() {
		err = callEach(ctx, locks, (*Lock).placeHold, (*settings).extendTimeout)
	}
	if ctx.Err() != nil {
		return contextError(ctx, "acquire", locks[0].Name())
	}
	return err
}

// placeHold extends the keys of one lock to the end of its minimum hold.
func (l *Lock) placeHold(ctx context.Context) error {
	e, s := &l.grant.extender, l.grant.claim.settings
	if !s.autoExtend {
		e.stop() // it has only kept the lease alive while AcquireAll waited for other locks
	}
	e.claim.hold.Store(holdAsked)
	if err := e.ask(ctx, s.extendLimit); err != nil {
		return runOrDetach(ctx, e.retryHold)
	}
	e.claim.hold.Store(holdPlaced)
	return nil
}

// retryHold repeats the extension that places the minimum hold, for as long as the lease lasts.
// It keeps trying because a request without an answer may have placed the hold all the same. If the
// caller gave up then, the hold would block a job that has never run.
func (e *extender) retryHold(ctx context.Context) error {
	c, s := e.claim, e.claim.settings
	for ctx.Err() == nil && !c.core.closed() {
		err := e.extend(ctx, s.extendLimit, true)
		if err == nil {
			c.hold.Store(holdPlaced)
			return nil
		}
		if e.lease.Err() != nil || awaitsOperator(err) {
			return holdError(c.name, e.lease.LastFailure(err))
		}
		c.core.sleep(ctx, min(e.interval(), s.retryMax, e.lease.Left()))
	}
	if ctx.Err() != nil {
		return contextError(ctx, "acquire", c.name)
	}
	return errClosed
}

// noteExtend runs at each call of [Lock.Extend], and matters only if the minimum hold is longer
// than the TTL. If the holder has let more than its TTL pass since the last call, all extensions
// from now on ask for a lease as long as the hold (holdIsTTL).
//
// For example, with a TTL of 10 s and a hold of 5 minutes, the caller starts with a lease of 5
// minutes. A holder that extends once a minute relies on such long leases, and would lose the lock
// if they shrank to 10 s after the hold. A holder that extends every 3 s keeps leases of 10 s, so
// that its crash does not block the lock for another 5 minutes.
func (e *extender) noteExtend() {
	c, s := e.claim, e.claim.settings
	holdLengthensLease := !s.autoExtend && s.keyLife > s.ttl
	if !holdLengthensLease {
		return
	}
	age := c.core.since(c.start)
	sinceLastCall := age - time.Duration(e.lastCall.Swap(int64(age)))
	if sinceLastCall > s.ttl {
		c.hold.Store(holdIsTTL)
	}
}

// nextTTL returns the length of the lease for which the next extension asks.
func (s *settings) nextTTL(hold holdState) time.Duration {
	switch {
	case hold == holdIsTTL:
		return s.keyLife
	case hold == holdWithheld && s.placesHold():
		return s.firstLease
	}
	return s.ttl
}

// holdError turns the error of the extension that places a hold into the error of an acquisition.
func holdError(name string, err error) error {
	if errors.Is(err, ErrLost) {
		return fmt.Errorf("redlock: acquire %q: %w: %v", name, ErrHeld, err)
	}
	return fmt.Errorf("redlock: acquire %q: the minimum hold was not confirmed, and may stay if the release fails too: %w", name, err)
}

// awaitsOperator reports whether the masters will refuse the request until an operator changes them.
func awaitsOperator(err error) bool {
	q, ok := errors.AsType[*QuorumError](err)
	return ok && q.needsOperator(false)
}
