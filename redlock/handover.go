package redlock

import (
	"time"

	"github.com/quorumlock/quorumlock/redlock/internal/leaf"
	"github.com/quorumlock/quorumlock/redlock/internal/timer"
)

const (
	// checkDelay is the time from a handover to its first check, and between two checks. One of them must reach the masters during the
	// grace of the reservation.
	checkDelay = 350 * time.Millisecond

	// watchTime allows two checks, because the grace of a distant waiter begins after the first.
	watchTime = 2 * checkDelay
)

// handovers has the locks that this client has just handed over. The next clients in the list may all have vanished, the later ones sleep,
// and a master has no timers. So this client sends further requests, at which the masters skip the clients that have not come.
type handovers struct {
	mu     leaf.Mutex
	byName map[string]*handover
}

type handover struct {
	due   time.Duration // of the last check for the latest handover, on the boot-time clock
	timer timer.Timer
}

// watchHandover plans the checks. The handovers of a busy lock share their checks.
func (c *core) watchHandover(name string, s *settings) {
	all := &c.handovers
	all.mu.Lock()
	defer all.mu.Unlock()
	if c.closed() {
		return
	}
	if all.byName == nil {
		all.byName = map[string]*handover{}
	}
	due := c.clock.Now().Boot + watchTime
	if h := all.byName[name]; h != nil {
		h.due = due
		return
	}
	all.byName[name] = &handover{due, c.clock.AfterFunc(checkDelay, func() { c.checkHandover(name, s) })}
}

func (c *core) checkHandover(name string, s *settings) {
	all := &c.handovers
	all.mu.Lock()
	if c.closed() {
		all.mu.Unlock()
		return
	}
	h := all.byName[name]
	if left := h.due - c.clock.Now().Boot; left > 0 {
		h.timer = c.clock.AfterFunc(min(left, checkDelay), func() { c.checkHandover(name, s) })
	} else if delete(all.byName, name); len(all.byName) == 0 {
		all.byName = nil // a map does not shrink
	}
	all.mu.Unlock()
	c.leave(name, "", false, s)
}

// close stops the timers after the client has been closed.
func (all *handovers) close() {
	all.mu.Lock()
	defer all.mu.Unlock()
	for _, h := range all.byName {
		h.timer.Stop()
	}
}
