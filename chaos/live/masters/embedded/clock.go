package embedded

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/alicebob/miniredis/v2"
	"github.com/alicebob/miniredis/v2/server"
)

// wallClock is the wall clock of one miniredis: the machine's, with an offset. The clock and the TTLs of a miniredis stand
// still, so a hook moves them before every command. As in Redis, a script sees one time from its first command to its last.
type wallClock struct {
	mu     sync.Mutex // held while the time is read and set, so that no later reading is set first
	offset time.Duration
	shown  time.Time // what the miniredis was last set to
	conns  sync.Map  // of *server.Peer: the connections, as opposed to the scripts

	// Unix times in seconds. They are atomic because a script must not lock mu.
	current, boot atomic.Int64
}

// start sets the clock of an empty miniredis.
func (c *wallClock) start(m *miniredis.Miniredis) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.set(m)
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

// set sets the clock of m. Redis stores when a key expires, and miniredis how much time it has left. So set makes that time
// shorter, or longer after a step backwards. The caller holds mu.
func (c *wallClock) set(m *miniredis.Miniredis) {
	now := c.now()
	c.current.Store(now.Unix())
	m.FastForward(now.Sub(c.shown))
	m.SetTime(now)
	c.shown = now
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

// step moves the clock by d.
func (c *wallClock) step(m *miniredis.Miniredis, d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.set(m) // a key that has expired stays away after a step backwards
	c.offset += d
	c.set(m)
}
