package gate

import (
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/transport"
)

// No fixed limit suits every client. One on a twentieth of a core can have only a few dozen rounds in
// flight, and one whose masters are 30 ms away needs a thousand to keep them busy. So each round votes:
//
//   - The target is 1.25 times the round trip without a backlog, plus 1/32 of the time that the round was
//     allowed. With the default timeout and nearby masters, that is 16 ms. A longer backlog would add
//     latency and cache misses, but no throughput.
//   - A round within the target raises the limit by one, which can double it in a round trip.
//   - A round that took over twice the target lowers the limit by one.
//
// Doubling the limit at most doubles the time, so the limit comes to rest between the two.
//
// Below one batch, the target has a sixth of the allowed time instead. Smaller batches cost throughput, and often
// gain nothing, because the rounds are waiting for the process's other goroutines rather than for each other.
const (
	minLimit   = 16
	firstLimit = 256 // one batch of the transport
	maxLimit   = transport.MaxInFlight
)

// A Sample describes a finished round. The zero value has no vote on the limit.
type Sample struct {
	// Allowed is how long the round could take: the master timeout, or less if its caller had less time.
	Allowed time.Duration

	// Load is the result of its call to [Gate.Sent].
	Load int

	// Took is how long the round was in flight.
	Took time.Duration

	// Answered is true if a quorum answered.
	Answered bool
}

// A limit is the number of rounds that may be in flight.
type limit struct {
	current, least, most int

	// trip estimates how long a round takes without a backlog. best is the shortest time that any has taken.
	trip, best time.Duration

	// tight is true if the last round that voted was not far from its timeout.
	tight bool
}

func newLimit() limit {
	return limit{current: firstLimit, least: minLimit, most: maxLimit, trip: clock.Forever, best: clock.Forever}
}

func (l *limit) fix(rounds int) { l.current, l.least, l.most = rounds, rounds, rounds }

// forReleases returns the limit for releases, which is higher by at most one batch. If rounds have little time to
// spare, that batch could time out, so it is only an eighth higher.
func (l *limit) forReleases() int {
	if l.tight {
		return l.current + l.current/8 + 1
	}
	return l.current + min(l.current, firstLimit)
}

// adjust counts a round's vote.
func (l *limit) adjust(s Sample) {
	if s.Answered {
		l.estimateTrip(s)
	}
	if s.Answered && s.Allowed < l.trip {
		return // no limit would have helped this caller
	}
	l.tight = s.isTight()
	backlog := s.Allowed / 32
	if l.current < firstLimit {
		backlog = s.Allowed / 6
	}
	target := min(l.trip, s.Allowed)*5/4 + backlog
	switch timedOut := !s.Answered && s.Took >= s.Allowed; {
	case timedOut || s.Took > 2*target:
		l.current = max(l.current-1, l.least)
	case s.Answered && s.Took <= target && l.current < s.safeLoad():
		l.current = min(l.current+1, l.most)
	}
}

// estimateTrip updates l.trip from a round that a quorum has answered.
func (l *limit) estimateTrip(s Sample) {
	const usualBacklog = 16 * time.Millisecond // a call with a long timeout must not hide a move from the others
	l.best = min(l.best, s.Took)
	atOneBatch := l.current == firstLimit-1 && s.Took <= s.Allowed/3
	switch {
	case s.Took <= l.best+min(s.Allowed/32, usualBacklog):
		l.trip = l.best // the masters are as near as ever, so slower rounds have waited for this process
	case s.Took < l.trip:
		l.trip = s.Took
	case l.current == l.least || atOneBatch:
		l.trip = s.Took // rounds stay slow where the limit stops falling, so the masters may have moved away
	}
}

// safeLoad returns the limit that a round within the target vouches for: twice its own load, or a quarter more
// if it was not far from its timeout. After a slow period, any such round restores the first limit.
func (s Sample) safeLoad() int {
	if s.isTight() {
		return max(s.Load*5/4, firstLimit)
	}
	return max(s.Load*2, firstLimit)
}

func (s Sample) isTight() bool { return s.Took > s.Allowed/8 }
