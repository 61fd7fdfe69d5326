package queue

import "github.com/quorumlock/quorumlock/internal/transport"

// Read locks and locks with slots can have several holders at once. Their callers therefore leave
// the queue as soon as they acquire the lock, and give the callers behind them a [Pass] to try as
// well.

// MustQueue reports whether a new caller that wants a slot must enter the queue before contacting
// the masters. If the queue is occupied, it must do so only if the front caller specified the same
// number of slots. If the queue is empty, the result is inBurst, which indicates that too many
// callers already have requests in flight.
func (s *Set) MustQueue(name string, slots int16, inBurst bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if q := s.byName[name]; q != nil && !q.lingers {
		return q.slots == slots
	}
	return inBurst
}

// OfferSlots removes the front caller, which has acquired a slot, and offers the free slots to the
// callers behind it, one each. The first of them moves to the front, so that it keeps its place if
// another client takes its slot. The other recipients leave the queue. The offers stop at the first
// caller that specified a different number of slots.
func (s *Set) OfferSlots(q *Queue, slots int16, free []int16) {
	s.mu.Lock()
	defer s.mu.Unlock()
	next := q.waiting.Front()
	for i := 0; i < len(free) && next != nil; i++ {
		element, c := next, next.Value.(*caller)
		if c.Slots != slots {
			break
		}
		c.Offered = true
		c.Slot = free[i]
		next = next.Next()
		if i > 0 {
			q.waiting.Remove(element)
			c.signal.Set()
		}
	}
	s.advance(q)
}

// PassTicket removes the front caller, which has acquired a read lock. If it waited with a reader's
// ticket (see [transport.ReadingTicket]), the readers directly behind it that set Caller.Follows
// inherit the ticket and leave the queue too.
func (s *Set) PassTicket(q *Queue, ticket string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for transport.Reads(ticket) && q.waiting.Len() > 0 {
		next := q.waiting.Front().Value.(*caller)
		if !next.Follows {
			break
		}
		q.waiting.Remove(q.waiting.Front())
		next.Ticket = ticket
		next.signal.Set()
	}
	s.advance(q)
}
