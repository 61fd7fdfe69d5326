package redlock

// Queued returns how many acquisitions wait behind the front of a name's queue.
func (c *Client) Queued(name string) int {
	c.queues.mu.Lock()
	defer c.queues.mu.Unlock()
	if q := c.queues.byName[name]; q != nil {
		return q.waiting.Len()
	}
	return 0
}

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
