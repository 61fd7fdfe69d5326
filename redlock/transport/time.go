package transport

import (
	"slices"
	"sync/atomic"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/quorum"
	"github.com/quorumlock/quorumlock/redlock/internal/checked"
)

// Tolerance is how far the token that an acquire proposes may differ from a master's clock.
// scripts/grant.lua has the same number.
const Tolerance = 2 * time.Second

const (
	// maxLead is how far an old estimate may have drifted ahead of the masters' clocks.
	maxLead = 10 * time.Millisecond

	// trustTime is how long an estimate is recent. A clock that is 1 % fast gains maxLead in this time.
	trustTime = 100 * maxLead
)

// masterTime estimates the masters' wall clocks from the times in their replies. Between replies it
// follows the client's boot-time clock, so the client's own wall clock does not matter.
type masterTime struct {
	// median is the median of the known offsets, or 0 if none is known.
	median atomic.Int64

	// mu guards the fields below.
	mu checked.Mutex

	// offsets has, for each master, its wall clock minus the client's boot-time clock, in
	// microseconds. An offset is 0 until that master has shown its time.
	offsets []int64

	// trustedUntil has, for each master, the time on the client's boot-time clock until which the
	// offset counts as recent.
	trustedUntil []time.Duration
}

// learn updates the estimate of a master's clock from one reply. That clock showed the time shown
// at some moment between sent and received, so the reply gives only a range for the master's
// offset.
//
// learn keeps the present offset if it lies in that range. Otherwise it takes the smallest offset
// of the range, so that the estimate is never ahead of the master.
func (t *masterTime) learn(master int, shown int64, sent, received time.Duration) {
	least, most := shown-received.Microseconds(), shown-sent.Microseconds()
	t.mu.Lock()
	defer t.mu.Unlock()
	t.trustedUntil[master] = sent + trustTime // the client may have been paused before it read the reply
	if least <= t.offsets[master] && t.offsets[master] <= most {
		return
	}
	t.offsets[master] = least
	known := slices.DeleteFunc(append(make([]int64, 0, 8), t.offsets...), func(offset int64) bool { return offset == 0 })
	slices.Sort(known)
	if len(known) > 0 {
		t.median.Store(known[(len(known)-1)/2])
	}
}

// earliest returns the [Request.EarliestTime] for an acquire with this proposal, or 0 if it needs none.
//
// While a client is idle, its clock drifts, and [Tolerance] would let it put the counters 2 s ahead.
// So an old estimate comes with the least time that a master must show if the estimate is still right.
func (t *masterTime) earliest(proposal Token, now time.Duration) int64 {
	median := t.median.Load()
	if median == 0 || proposal <= OwnTime {
		return 0
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	recent, skew := 0, int64(0)
	for master, offset := range t.offsets {
		behind := median - offset
		if now < t.trustedUntil[master] {
			recent++ // its distance from an old median would be the drift, and not the skew
		} else if behind <= Tolerance.Microseconds() {
			skew = max(skew, behind)
		}
	}
	justCorrected := proposal > t.median.Load()+(now+maxLead).Microseconds()
	if recent >= quorum.Majority(len(t.offsets)) && !justCorrected {
		return 0
	}
	return max(proposal-skew-maxLead.Microseconds(), 0)
}

// Time estimates the median of the masters' clocks at the moment now, in microseconds. Until a
// master has shown its time, Time returns the client's wall clock.
func (m *Masters) Time(now clock.Reading) int64 {
	if offset := m.time.median.Load(); offset != 0 {
		return offset + now.Boot.Microseconds()
	}
	return now.Wall.UnixMicro()
}

// SetTime tells [Masters.Time] that the clock of a master shows at least this time now.
func (m *Masters) SetTime(master int, shown time.Time) {
	now := m.clock.Now().Boot
	m.time.learn(master, shown.UnixMicro(), now, now)
}
