package lease

import (
	"context"
	"sync/atomic"
)

// A Context ends with one or more leases. The timer of a lease is late after a pause of the process, so
// the Context checks its leases itself at each call of Err and Done.
type Context struct {
	// The embedded context comes from package context, so that derived contexts need no goroutine.
	context.Context
	cancel context.CancelCauseFunc

	// endIfLost checks the leases, and cancels the context if one of them has ended.
	endIfLost func() error

	shortenings atomic.Int64
}

// NewContext returns a context that [Lease.Attach] can tie to a lease. Its methods Err and Done
// call endIfLost first. endIfLost must cancel the context if a lease has ended, as [Lease.Err]
// does.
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

// check ends the context if one of its leases has ended. A context that has already ended skips the
// check, which would help to cancel all other contexts of that lease.
func (c *Context) check() {
	if !c.Ended() {
		c.endIfLost()
	}
}

// Ended reports whether the context was canceled. It does not check the leases.
func (c *Context) Ended() bool { return c.Context.Err() != nil }

// Cancel ends the context.
func (c *Context) Cancel() { c.cancel(nil) }

// CancelWith ends the context with a cause.
func (c *Context) CancelWith(cause error) { c.cancel(cause) }

// Shortenings counts how often the end of one of the context's leases has become earlier, which
// happens only after a step of the wall clock. A caller that has stored the earliest end must read the
// leases again when this count changes.
func (c *Context) Shortenings() int64 { return c.shortenings.Load() }
