package transport

import (
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/checked"
	"github.com/quorumlock/quorumlock/quorum"
)

// Tolerance is how far an acquire's proposed token may differ from a master's clock. It must match
// the value in scripts/grant.lua.
const Tolerance = 2 * time.Second

const (
	// maxLead is how far a stale estimate is allowed to drift ahead of the masters' clocks.
	maxLead = 10 * time.Millisecond

	// trustTime is how long an estimate stays fresh. A clock that runs 1% fast gains maxLead in
	// this time.
	trustTime = 100 * maxLead
)

// masterTime estimates the masters' wall clocks from the timestamps in their replies. Between
// replies it extrapolates using the client's boot-time clock, so the client's wall clock plays no
// part.
type masterTime struct {
	// median is the median of the known offsets (the lower median for an even count), or 0 if none
	// is known.
	median atomic.Int64

	// mu guards the fields below.
	mu checked.Mutex

	// offsets holds each master's wall clock minus the client's boot-time clock, in microseconds.
	// An offset is 0 until the master has reported its time.
	offsets []int64

	// trustedUntil holds the boot time at which each offset becomes stale.
	trustedUntil []time.Duration
}

// learn updates a master's offset from the timestamp shown in a reply. The master read its clock at
// some point between sent and received, so the reply only narrows the offset to a range.
//
// If the current offset lies in that range, it is kept. Otherwise it is set to the low end of the
// range, so that the estimate is never ahead of the master.
func (t *masterTime) learn(master int, shown int64, sent, received time.Duration) {
	least, most := shown-received.Microseconds(), shown-sent.Microseconds()
	t.mu.Lock()
	defer t.mu.Unlock()
	// Measure from sent, because the client may have been paused before it read the reply.
	t.trustedUntil[master] = sent + trustTime
	if least <= t.offsets[master] && t.offsets[master] <= most {
		return
	}
	t.offsets[master] = least
	t.median.Store(t.medianSince(math.MinInt64))
}

// medianSince returns the median of the offsets from requests that were sent at the given boot time
// or later, or 0 if there are none. t.mu must be held.
func (t *masterTime) medianSince(sent time.Duration) int64 {
	known := make([]int64, 0, 8)
	for master, offset := range t.offsets {
		if offset != 0 && t.trustedUntil[master]-trustTime >= sent {
			known = append(known, offset)
		}
	}
	if len(known) == 0 {
		return 0
	}
	slices.Sort(known)
	return known[(len(known)-1)/2]
}

// earliest returns the [Request.EarliestTime] for an acquire with the given proposal, or 0 if none
// is needed.
//
// An acquire proposes the estimated time as its token. An idle client's estimate drifts, and
// [Tolerance] alone would let it push the masters' token counters 2 s ahead. A proposal based on a
// stale estimate therefore includes the earliest time that a master's clock should show if the
// estimate is still accurate.
func (t *masterTime) earliest(proposal Token, now time.Duration) int64 {
	median := t.median.Load()
	if median == 0 || proposal <= OwnTime {
		return 0
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	// skew is how far the slowest master lags the median, ignoring masters that were measured
	// recently or that lag by more than Tolerance.
	recent, skew := 0, int64(0)
	for master, offset := range t.offsets {
		behind := median - offset
		if now < t.trustedUntil[master] {
			recent++ // its distance from a stale median would measure drift, not skew
		} else if behind <= Tolerance.Microseconds() {
			skew = max(skew, behind)
		}
	}
	// Replies may have corrected the estimate since the caller derived its proposal from it. The
	// estimate is then fresh, but the proposal is not.
	justCorrected := proposal > t.median.Load()+(now+maxLead).Microseconds()
	if recent >= quorum.Majority(len(t.offsets)) && !justCorrected {
		return 0
	}
	return max(proposal-skew-maxLead.Microseconds(), 0)
}

// Time estimates the median of the masters' clocks at now, in microseconds. It falls back to the
// client's wall clock until a master has reported its time.
func (m *Masters) Time(now clock.Reading) int64 {
	if offset := m.time.median.Load(); offset != 0 {
		return offset + now.Boot.Microseconds()
	}
	return now.Wall.UnixMicro()
}

// RecentTime is like Time, but counts only the masters that have answered a request that was sent at
// since or later. The estimates of the others are wrong if the client's clock has stopped meanwhile.
func (m *Masters) RecentTime(since, now clock.Reading) int64 {
	m.time.mu.Lock()
	offset := m.time.medianSince(since.Boot)
	m.time.mu.Unlock()
	if offset == 0 {
		return m.Time(now)
	}
	return offset + now.Boot.Microseconds()
}

// SetTime records, for use by [Masters.Time], that a master's clock currently reads at least shown.
func (m *Masters) SetTime(master int, shown time.Time) {
	now := m.clock.Now().Boot
	m.time.learn(master, shown.UnixMicro(), now, now)
}
