package redlock

import (
	"context"
	"errors"
	"fmt"
	"time"
)

// An attempt asks only for a lease, because its client may give up or die before it learns the outcome. A minimum hold that is longer
// is placed by an extension, as the last step before the caller gets the lock. So work that never began blocks no later work.

// The states of a claim's minimum hold.
const (
	holdWithheld int32 = iota // no request asks for more than the first lease
	holdAsked                 // requests ask for the rest of the hold
	holdPlaced                // a quorum has confirmed such a request
	holdIsTTL                 // and each extension asks for the length of the hold, see noteExtend
)

// placesHold reports whether a lock needs an extension before its caller gets it.
func (s *settings) placesHold() bool { return s.keyLife > s.firstLease }

// withHold asks for the lock until it has a grant with its minimum hold, or until the caller must give up.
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
		if !a.queued || a.timeLeft() <= 0 || a.interrupted() != nil || awaitsOperator(err) && !s.outlastsFaults {
			return nil, err
		}
		s.clock.Sleep(a.ctx, min(s.retryMax, a.timeLeft()))
		if ended := a.interrupted(); ended != nil {
			return nil, withLastFailure(ended, err)
		}
	}
}

// placeHolds returns nil if the masters keep the locks for their minimum hold, and the caller still wants them. Otherwise the caller must
// give the locks back.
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

// placeHold extends the keys to the end of the minimum hold.
func (l *Lock) placeHold(ctx context.Context) error {
	e, s := &l.grant.extender, l.grant.claim.settings
	if !s.autoExtend {
		e.stop() // the lease now lasts as long as the hold
	}
	e.claim.hold.Store(holdAsked)
	if _, err := e.ask(ctx, s.extendLimit); err != nil {
		return continueAlone(ctx, e.insistOnHold)
	}
	e.claim.hold.Store(holdPlaced)
	return nil
}

// insistOnHold tries while the lease lasts. A request without an answer may have placed the hold, and only the work can justify that.
func (e *extender) insistOnHold(ctx context.Context) error {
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
		s.clock.Sleep(ctx, min(s.masterTimeout, s.retryMax, e.lease.Left()))
	}
	if ctx.Err() != nil {
		return contextError(ctx, "acquire", c.name)
	}
	return errClosed
}

// noteExtend notes a call of Extend. A caller that has let more than its TTL pass counts on leases as long as the hold. A shorter one would
// end its work. Other callers keep their TTL, so that their crash does not block the lock for another hold.
func (e *extender) noteExtend() {
	c, s := e.claim, e.claim.settings
	if s.autoExtend || s.keyLife == s.ttl {
		return
	}
	age := c.core.since(c.start)
	if age-time.Duration(e.lastCall.Swap(int64(age))) > s.ttl {
		c.hold.Store(holdIsTTL)
	}
}

// nextTTL returns the TTL for which the next extension asks.
func (s *settings) nextTTL(hold int32) time.Duration {
	switch {
	case hold == holdIsTTL:
		return s.keyLife
	case hold == holdWithheld && s.placesHold():
		return s.firstLease
	}
	return s.ttl
}

// holdError turns the error of an extension into that of an acquisition.
func holdError(name string, err error) error {
	if errors.Is(err, ErrLost) {
		return fmt.Errorf("redlock: acquire %q: %w: %v", name, ErrHeld, err)
	}
	return fmt.Errorf("redlock: acquire %q: the minimum hold was not confirmed, and may stay if the release fails too: %w", name, err)
}

func awaitsOperator(err error) bool {
	q, ok := errors.AsType[*QuorumError](err)
	return ok && q.needsOperator(false)
}
