package verify

import (
	"context"
	"fmt"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/world"
)

// This file plays a process that takes the same lock with another library. Such a rival has no ticket
// in the masters' wait lists and announces no release, but the client's waiters must still get the lock.

// lockWithOtherLibrary polls with SET NX, as most libraries do.
func (r *run) lockWithOtherLibrary(c *call) {
	const tries = 8
	const release = "if redis.call('GET', KEYS[1]) == ARGV[1] then return redis.call('DEL', KEYS[1]) end"
	p, name := c.process, c.names[0]
	leave := r.recorder.enterOtherLibrary(name)
	defer leave()

	for range tries {
		value := fmt.Sprintf("other%d=", r.IntN(1<<40))
		votes := c.sendToAllMasters(func(ctx context.Context, master redis.UniversalClient) bool {
			return master.Do(ctx, "SET", name, value, "NX", "PX", c.ttl.Milliseconds()).Err() == nil
		})
		granted := votes >= p.QuorumSize()
		if granted {
			r.recorder.noteOtherLibrary(c, name)
			world.Sleep(p.running, min(c.Hold, c.ttl/2))
		}

		c.sendToAllMasters(func(ctx context.Context, master redis.UniversalClient) bool {
			return master.Eval(ctx, release, []string{name}, value).Err() == nil
		})
		if granted || !world.Sleep(p.running, 50*time.Millisecond+r.UpTo(200*time.Millisecond)) {
			return
		}
	}
}

// sendToAllMasters sends a command to all masters, and counts those on which it succeeds in time.
func (c *call) sendToAllMasters(command func(context.Context, redis.UniversalClient) bool) (succeeded int) {
	p := c.process
	results := make(chan bool, len(p.Connections))
	ctx, cancel := context.WithTimeout(p.running, c.timeout)
	defer cancel()
	for _, master := range p.Connections {
		go func() { results <- command(ctx, master) }()
	}
	for range p.Connections {
		select {
		case ok := <-results:
			if ok {
				succeeded++
			}
		case <-ctx.Done():
		}
	}
	return succeeded
}
