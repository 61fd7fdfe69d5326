package embedded

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/alicebob/miniredis/v2/server"
)

// A wallClock is the wall clock of one miniredis: the machine's time plus an offset. Time and TTLs
// do not advance on their own in miniredis, so a hook updates them before every command. As in
// Redis, time is frozen for the duration of a script.
type wallClock struct {
	mu     sync.Mutex // held across reading and setting the time, to keep updates in order
	offset time.Duration
	shown  time.Time // time that miniredis was last set to
	conns  sync.Map  // set of *server.Peer that are real connections rather than scripts

	// Unix times in seconds. They are atomic because a script must not lock mu.
	current, boot atomic.Int64
}

// start initializes the clock of an empty miniredis.
func (c *wallClock) start(m *miniredis.Miniredis) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.set(m)
}

// beforeCommand updates m's clock unless the command comes from a script. m is locked while a
// script runs, so setting its clock would deadlock.
func (c *wallClock) beforeCommand(m *miniredis.Miniredis, peer *server.Peer) {
	if peer.Ctx == nil { // true before a connection's first command; never true for a script
		c.conns.Store(peer, nil)
		peer.OnDisconnect(func() { c.conns.Delete(peer) })
	}
	if _, isConn := c.conns.Load(peer); isConn {
		c.mu.Lock()
		c.set(m)
		c.mu.Unlock()
	}
}

func (c *wallClock) uptimeSeconds() int64 { return c.current.Load() - c.boot.Load() }

// set brings m's clock up to date. Whereas Redis stores a key's expiry time, miniredis stores its
// remaining TTL, so set also shortens the TTLs, or lengthens them after a backward step. c.mu must
// be held.
func (c *wallClock) set(m *miniredis.Miniredis) {
	now := c.now()
	c.current.Store(now.Unix())
	m.FastForward(now.Sub(c.shown))
	m.SetTime(now)
	c.shown = now
}

// now returns the clock's current time. c.mu must be held.
func (c *wallClock) now() time.Time { return time.Now().Add(c.offset) }

// setBootTime backdates the master's start so that it reports the given uptime.
func (c *wallClock) setBootTime(uptime time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.boot.Store(c.now().Add(-uptime).Unix())
}

func (c *wallClock) reset() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.offset = 0
}

// step moves the clock by d.
func (c *wallClock) step(m *miniredis.Miniredis, d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.set(m) // expire keys first, so that a backward step does not revive them
	c.offset += d
	c.set(m)
}
