package embedded

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/alicebob/miniredis/v2/server"
)

// wallClock is the wall clock of one miniredis: the machine's, with an offset. The clock of a miniredis stands still between
// two calls of SetTime, so a hook sets it before every command. As in Redis, a script sees one time from its first command to
// its last.
type wallClock struct {
	mu     sync.Mutex // held while the time is read and set, so that no later reading is set first
	offset time.Duration
	conns  sync.Map // of *server.Peer: the connections, as opposed to the scripts

	// Unix times in seconds. They are atomic because a script must not lock mu.
	current, boot atomic.Int64
}

// start makes the TTLs of an empty miniredis follow this clock.
func (c *wallClock) start(m *miniredis.Miniredis) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.set(m)
	m.ClockTTL(true)
}

// beforeCommand sets the clock of m, unless the command comes from a script. During a script the miniredis is locked, and
// setting its clock would block forever.
func (c *wallClock) beforeCommand(m *miniredis.Miniredis, peer *server.Peer) {
	if peer.Ctx == nil { // true for a connection before its first command, and never for a script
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

// set sets the clock of m. The caller holds mu.
func (c *wallClock) set(m *miniredis.Miniredis) {
	now := c.now()
	c.current.Store(now.Unix())
	m.SetTime(now)
}

// now returns the time that the clock shows. The caller holds mu.
func (c *wallClock) now() time.Time { return time.Now().Add(c.offset) }

// setBootTime sets the start of the master to a time before now.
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

// step moves the clock by d. Redis stores when a key expires, and miniredis how much time it has left. So after a step
// backwards this method makes that time longer; after a step forwards miniredis makes it shorter.
func (c *wallClock) step(m *miniredis.Miniredis, d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.set(m)
	updateTTLs(m)
	c.offset += d
	if d < 0 {
		m.FastForward(d)
	}
	c.set(m)
	updateTTLs(m)
}

// updateTTLs makes miniredis subtract the time that has passed from every TTL, which it does when a database is used.
func updateTTLs(m *miniredis.Miniredis) { m.DB(0) }
