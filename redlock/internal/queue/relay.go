package queue

import "github.com/quorumlock/quorumlock/redlock/internal/lease"

// In a relay, the front caller passes its keys straight to the next one; see relay.go in package redlock.
// This file ensures that they reach only callers that were waiting before the relay's attempt began, which
// keeps the tokens in order. The queue only compares the value that identifies a relay.

// Book adds the callers directly behind the front of q to a relay, and returns their number. It stops
// after limit callers, or at the first whose Caller.Options do not fit. fits must not block. inLine is
// true if the front caller is waiting behind other clients.
func (s *Set) Book(q *Queue, relay any, inLine bool, limit int, fits func(options any) bool) (booked int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	// A relay that empties the queue ends the tenure. If other clients wait, a short one would cost more
	// round trips than it saves.
	if hasRivals := inLine || q.tenure.beganInLine; hasRivals && q.waiting.Len() < handoverTrips {
		return 0
	}
	for element := q.waiting.Front(); element != nil && booked < limit; element = element.Next() {
		c := element.Value.(*caller)
		if !fits(c.Options) {
			break
		}
		c.bookedBy = relay
		booked++
	}
	return booked
}

// CanPassOn reports whether l is the front caller's lease, the relay has booked the next caller, and the
// client's [tenure] allows another.
func (s *Set) CanPassOn(l *lease.Lease, relay any) bool {
	now := s.clock.Now().Boot
	s.mu.Lock()
	defer s.mu.Unlock()
	q := s.byName[l.Name]
	return q.nextIn(relay, l) != nil && q.tenure.hasTimeLeft(now)
}

// PassOn moves the relay's next caller to the front, with the relay in its [Place]. It returns false if that
// caller has left since CanPassOn.
func (s *Set) PassOn(l *lease.Lease, relay any) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	q := s.byName[l.Name]
	next := q.nextIn(relay, l)
	if next == nil {
		return false
	}
	next.relay = relay
	q.tenure.owesWake = true
	q.tenure.passes++
	s.advance(q)
	return true
}

// nextIn returns the caller behind the holder of l if the relay has booked it, and otherwise nil. q may be
// nil. Set.mu must be held.
func (q *Queue) nextIn(relay any, l *lease.Lease) *caller {
	if q == nil || q.lease != l || q.waiting.Len() == 0 {
		return nil
	}
	if next := q.waiting.Front().Value.(*caller); next.bookedBy == relay {
		return next
	}
	return nil
}
