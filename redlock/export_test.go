package redlock

import (
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/redlock/diagnosis"
)

var realGrace = startGrace

// On a busy machine, any master may miss the grace period. So Start waits for all, unless a test calls UseRealGrace.
func init() { startGrace = time.Hour }

// UseRealGrace restores the grace period for a test that is not parallel.
func UseRealGrace(t *testing.T) {
	before := startGrace
	startGrace = realGrace
	t.Cleanup(func() { startGrace = before })
}

// Queued returns how many acquisitions wait behind the front of a name's queue.
func (c *Client) Queued(name string) int {
	c.queues.mu.Lock()
	defer c.queues.mu.Unlock()
	if q := c.queues.byName[name]; q != nil {
		return q.waiting.Len()
	}
	return 0
}

// DialTimeout returns that of the first master of a client from Connect.
func (c *Client) DialTimeout() time.Duration { return diagnosis.DialTimeout(c.connections[0]) }

// Queues returns how many names have a queue.
func (c *Client) Queues() int {
	c.queues.mu.Lock()
	defer c.queues.mu.Unlock()
	return len(c.queues.byName)
}

// Entries returns how many entries take new readers.
func (c *Client) Entries() int {
	c.entries.mu.Lock()
	defer c.entries.mu.Unlock()
	return len(c.entries.current)
}

// ErrNotAwaited is the reason of a master that had not replied when the outcome was known.
var ErrNotAwaited = errNotAwaited
