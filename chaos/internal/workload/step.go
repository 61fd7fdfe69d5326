package workload

import (
	"context"
	"errors"
	"sync"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/quorum"
	"github.com/quorumlock/quorumlock/redlock"
)

// This file implements the client steps that a scenario drives.

const maxLease = 24 * time.Hour // longer leases are treated as never expiring

// TryAcquire wraps [Client.Acquire] for use in a scenario; rate is the rate of the client's clock.
// After a successful call, lost is called as soon as the client notices that it no longer holds the
// lock.
func (c *Client) TryAcquire(timeout time.Duration, rate float64, lost func(chaos.Loss)) (chaos.Hold, *chaos.Grant) {
	began := c.Host.Elapsed()
	hold, err := c.Acquire(timeout)
	now := c.Host.Elapsed()
	if err != nil {
		return nil, &chaos.Grant{
			Began:   began,
			At:      now,
			Why:     chaos.Reason(err),
			Quorum:  mastersFailed(err),
			Delayed: errors.As(err, new(*redlock.RejoinError)),
			TooLate: errors.Is(err, redlock.ErrExpired),
		}
	}
	// Start the watcher through the clock, so that it also runs in virtual time.
	c.Clock.AfterFunc(0, func() {
		why := c.awaitLoss(hold)
		lost(chaos.Loss{At: c.Host.Elapsed(), Late: c.lateness(hold), Why: why})
	})
	return hold, grantOf(hold, began, now, rate)
}

// mastersFailed reports whether an attempt failed because too few masters executed it. A
// single-master scheme returns its master's error as it is, so every unknown error counts.
func mastersFailed(err error) bool {
	isAnswer := errors.Is(err, redlock.ErrHeld) || errors.Is(err, redlock.ErrExpired)
	return !isAnswer || errors.Is(err, redlock.ErrNoQuorum)
}

// Extend extends a lease. It succeeds if the lock returns no error and the client considers the
// lock valid afterward.
func (c *Client) Extend(hold chaos.Hold, rate float64) *chaos.Grant {
	began := c.Host.Elapsed()
	err := hold.Extend(context.Background())
	tooLate := err == nil && hold.Remaining() <= 0
	if tooLate {
		err = redlock.ErrExpired
	}
	if err != nil {
		return &chaos.Grant{Began: began, At: c.Host.Elapsed(), Why: chaos.Reason(err), TooLate: tooLate}
	}
	return grantOf(hold, began, c.Host.Elapsed(), rate)
}

// grantOf describes a successful call. It divides the remaining time by rate to convert it from the
// client's clock to the observer's.
func grantOf(hold chaos.Hold, began, now time.Duration, rate float64) *chaos.Grant {
	grant := &chaos.Grant{Granted: true, Token: hold.Token(), Share: chaos.ShareOf(hold), Began: began, At: now}
	if remaining := hold.Remaining(); remaining < maxLease {
		grant.Until = now + time.Duration(float64(remaining)/rate)
	}
	return grant
}

// awaitLoss waits until the lock is no longer valid, the way an application would: by watching its
// context if it has one, and its remaining time otherwise.
func (c *Client) awaitLoss(hold chaos.Hold) (reason string) {
	if h, ok := hold.(interface{ Context() context.Context }); ok {
		c.Clock.Sleep(h.Context(), clock.Forever)
		return context.Cause(h.Context()).Error()
	}
	for remaining := hold.Remaining(); remaining > 0; remaining = hold.Remaining() {
		c.Clock.Sleep(context.Background(), remaining)
	}
	return "its lease has expired"
}

// lateness returns how long ago the lease expired, or 0 if it has not expired or the lock does not
// report its expiry.
func (c *Client) lateness(hold chaos.Hold) time.Duration {
	if h, ok := hold.(interface{ Until() time.Time }); ok {
		return max(c.Clock.Now().Wall.Sub(h.Until()), 0)
	}
	return 0
}

// Breakpoints wraps a [chaos.RawRedis] and signals [chaos.FirstAnswer] and [chaos.BeforeDelete] on
// behalf of a scheme that sends plain Redis commands. Other schemes signal their own; see
// chaos.Env.At.
type Breakpoints struct {
	chaos.RawRedis
	Masters int // number of masters that the scheme uses
	Pass    func(chaos.Point)

	mu                sync.Mutex
	finished, granted int // requests and grants so far in the current attempt
}

// Do implements chaos.RawRedis.
func (b *Breakpoints) Do(ctx context.Context, master int, command ...string) (text string, ok bool, err error) {
	if command[0] == "DEL" {
		b.Pass(chaos.BeforeDelete)
	}
	text, ok, err = b.RawRedis.Do(ctx, master, command...)
	asksForLock := command[0] == "SET" || command[0] == "SETNX"
	if asksForLock && b.completesGrant(text == "OK" || text == "1") {
		b.Pass(chaos.FirstAnswer)
	}
	return text, ok, err
}

// completesGrant counts a finished request. It reports whether that was the attempt's last one, and
// a quorum granted the lock. It relies on these schemes asking each master once, in any order.
func (b *Breakpoints) completesGrant(granted bool) bool {
	b.mu.Lock()
	defer b.mu.Unlock()
	b.finished++
	if granted {
		b.granted++
	}
	if b.finished < b.Masters {
		return false
	}
	hasQuorum := b.granted >= quorum.Majority(b.Masters)
	b.finished, b.granted = 0, 0
	return hasQuorum
}
