package transport

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock/internal/checked"
)

// Tolerance is how far a proposal may be from the clock of a master. scripts/grant.lua has the same number.
const Tolerance = 2 * time.Second

// masterTime has the time of the masters, as their replies show it. It carries that time forward with the boot-time clock, so the
// client's wall clock does not matter.
type masterTime struct {
	median atomic.Int64 // of the offsets

	mu      checked.Mutex
	offsets []int64 // by master: its wall clock minus the boot-time clock, in microseconds; 0 until it has answered
}

// learn stores that a master's clock showed a time between two readings of the boot-time clock. It keeps an offset that agrees with this,
// because a slow reply says little. Otherwise it takes the smallest possible one, so the client is never ahead of the master.
func (t *masterTime) learn(master int, shown int64, sent, received time.Duration) {
	least, most := shown-received.Microseconds(), shown-sent.Microseconds()
	t.mu.Lock()
	defer t.mu.Unlock()
	if least <= t.offsets[master] && t.offsets[master] <= most {
		return
	}
	t.offsets[master] = least
	known := slices.DeleteFunc(append(make([]int64, 0, 8), t.offsets...), func(offset int64) bool { return offset == 0 })
	if slices.Sort(known); len(known) > 0 {
		t.median.Store(known[(len(known)-1)/2])
	}
}

// Time returns the median of the masters' clocks, in microseconds. Before the first reply, it returns the client's wall clock.
func (m *Masters) Time(now clock.Reading) int64 {
	if offset := m.time.median.Load(); offset != 0 {
		return offset + now.Boot.Microseconds()
	}
	return now.Wall.UnixMicro()
}

// SetTime stores that the clock of a master shows at least this time now.
func (m *Masters) SetTime(master int, shown time.Time) {
	now := m.clock.Now().Boot
	m.time.learn(master, shown.UnixMicro(), now, now)
}
