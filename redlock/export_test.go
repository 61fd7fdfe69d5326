package redlock

import (
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/redlock/diagnosis"
)

var realStragglerWait = stragglerWait

// On a busy machine, any master may answer later than Start usually waits. So Start waits for all, unless a test calls UseRealStragglerWait.
func init() { stragglerWait = time.Hour }

// UseRealStragglerWait restores that wait for a test that is not parallel.
func UseRealStragglerWait(t *testing.T) {
	before := stragglerWait
	stragglerWait = realStragglerWait
	t.Cleanup(func() { stragglerWait = before })
}

// Settled reports whether the client has no call and no request under way. It ignores the repetitions of releases, which may go on for
// minutes, and only delete the client's own keys.
func (c *Client) Settled() bool {
	repeating := int64(0)
	for i := range c.retriers {
		r := &c.retriers[i]
		r.mu.Lock()
		repeating += int64(min(len(r.waiting), 1))
		r.mu.Unlock()
	}
	return c.core.work.Load() == repeating
}

// Queued returns how many acquisitions wait behind the front of a name's queue.
func (c *Client) Queued(name string) int { return c.queues.Waiting(name) }

// DialTimeout returns that of the first master of a client from Connect.
func (c *Client) DialTimeout() time.Duration {
	return diagnosis.DialTimeout(redisServers(c)[0].Client())
}

// Contexts returns how many contexts each call of Err must cancel once this handle is released.
func (l *Lock) Contexts() int {
	l.grant.mu.Lock()
	defer l.grant.mu.Unlock()
	return len(l.contexts)
}

// Queues returns how many names have a queue.
func (c *Client) Queues() int { return c.queues.Len() }

// Entries returns how many entries take new readers.
func (c *Client) Entries() int {
	c.entries.mu.Lock()
	defer c.entries.mu.Unlock()
	return len(c.entries.current)
}

// ErrNotAwaited is the reason of a master that had not replied when the outcome was known.
var ErrNotAwaited = errNotAwaited

// These functions build the errors that nest one message in another.
var (
	ContextError    = contextError
	WithLastFailure = withLastFailure
	HoldError       = holdError
)
