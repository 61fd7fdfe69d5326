package lease

import (
	"context"
	"sync/atomic"
)

// A Context is tied to one or more leases and is canceled as soon as any of them is no longer
// valid. Timers fire late after a process pause, so every call to Err or Done also checks the
// leases directly.
type Context struct {
	// Embedding a standard context lets derived contexts propagate cancellation without a
	// goroutine.
	context.Context
	cancel context.CancelCauseFunc

	// endIfLost cancels the context if any of its leases is no longer valid.
	endIfLost func() error

	// shortenings is incremented by [Lease.Prolong]; see [Context.Shortenings].
	shortenings atomic.Int64
}

// NewContext returns a context that can be tied to a lease with [Lease.Attach]. Its Err and Done
// methods first call endIfLost, which must cancel the context if a lease is no longer valid, as
// [Lease.Err] does.
func NewContext(parent context.Context, endIfLost func() error) *Context {
	ctx, cancel := context.WithCancelCause(parent)
	return &Context{Context: ctx, cancel: cancel, endIfLost: endIfLost}
}

// Err implements [context.Context].
func (c *Context) Err() error {
	c.check()
	return c.Context.Err()
}

// Done implements [context.Context].
func (c *Context) Done() <-chan struct{} {
	c.check()
	return c.Context.Done()
}

// check cancels c if any of its leases is no longer valid. If c is already done, the check is
// skipped so that the caller is not drawn into canceling all of the lease's other contexts.
func (c *Context) check() {
	if !c.Ended() {
		c.endIfLost()
	}
}

// Ended reports whether the context is done, without checking the leases.
func (c *Context) Ended() bool { return c.Context.Err() != nil }

// Cancel cancels the context.
func (c *Context) Cancel() { c.cancel(nil) }

// CancelWith cancels the context with the given cause.
func (c *Context) CancelWith(cause error) { c.cancel(cause) }

// Shortenings returns the number of times the expiry of one of c's leases has moved earlier, which
// happens only after a wall clock step. Callers that cache the earliest expiry must recompute it
// when the count changes.
func (c *Context) Shortenings() int64 { return c.shortenings.Load() }
