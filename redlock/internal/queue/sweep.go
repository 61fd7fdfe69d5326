package queue

import (
	"cmp"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock/internal/lease"
)

// sweepDelay is how long a queue may outlive its holder's lease if no caller waits in it. Such a queue
// has no timer of its own, because most locks are released in time, and a client may hold many
// thousands. If the lock is never released, [Set.sweep] frees the queue.
const sweepDelay = 500 * time.Millisecond

// sweepAfter schedules a sweep after d, but at least sweepDelay, unless one is due sooner. s.mu must be
// held.
func (s *Set) sweepAfter(d time.Duration) {
	d = max(d, sweepDelay)
	isDueSooner := s.sweepTimer != nil && s.sweepWait <= d
	if !isDueSooner && !s.closed() {
		s.sweepTimer.Stop()
		s.sweepTimer, s.sweepWait = s.clock.AfterFunc(d, s.sweep), d
	}
}

// sweep frees the queues whose unwatched leases have expired, and schedules the next sweep for when the
// first of the others may expire.
func (s *Set) sweep() {
	now := s.clock.Now()
	due, next := s.leasesDue(now)
	// Sort to keep simulations deterministic.
	slices.SortFunc(due, func(a, b *lease.Lease) int { return cmp.Compare(a.Name, b.Name) })
	for _, l := range due {
		if left := s.endIfExpired(l); left > 0 {
			s.noteValidUntil(l, now.Add(left))
			next = min(next, left)
		}
	}
	if next < clock.Forever {
		s.mu.Lock()
		defer s.mu.Unlock()
		s.sweepAfter(next)
	}
}

// leasesDue returns the unwatched leases that may have expired, and the time until the next one may.
func (s *Set) leasesDue(now clock.Reading) (due []*lease.Lease, next time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sweepTimer.Stop()
	next = clock.Forever
	for _, q := range s.byName {
		switch l, left := q.unwatched(), -now.Since(q.validUntil); {
		case l != nil && left <= 0:
			due = append(due, l)
		case l != nil:
			next = min(next, left)
		}
	}
	return due, next
}

func (s *Set) noteValidUntil(l *lease.Lease, until clock.Reading) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if q := s.byName[l.Name]; q != nil && q.lease == l {
		q.validUntil = until
	}
}
