package lease

import (
	"context"
	"sync/atomic"
)

// A Context checks the leases of its locks on each call of Err and Done, because the timer of a lease may be late. It contains a
// context of package context, so that derived contexts need no goroutine.
type Context struct {
	context.Context
	cancel      context.CancelCauseFunc
	endIfLost   func() error
	shortenings atomic.Int64
}

// NewContext returns a context for [Lease.Attach]. endIfLost must cancel it if a lock has ended, as [Lease.Err] does.
func NewContext(parent context.Context, endIfLost func() error) *Context {
	ctx, cancel := context.WithCancelCause(parent)
	return &Context{Context: ctx, cancel: cancel, endIfLost: endIfLost}
}

// Err implements [context.Context].
func (c *Context) Err() error {
	c.endIfLost()
	return c.Context.Err()
}

// Done implements [context.Context].
func (c *Context) Done() <-chan struct{} {
	c.endIfLost()
	return c.Context.Done()
}

// Cancel ends the context.
func (c *Context) Cancel() { c.cancel(nil) }

// Shortenings returns how often the end of one of its leases has become earlier on one of the clocks.
func (c *Context) Shortenings() int64 { return c.shortenings.Load() }
