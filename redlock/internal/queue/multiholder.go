package queue

import "github.com/quorumlock/quorumlock/redlock/transport"

// Several readers, or the holders of several slots, can have a lock at the same time. So such a
// caller leaves the queue as soon as it has the lock, and gives the callers behind it a [Pass] to
// ask too.

// MustQueue reports whether a new caller for a slot must enter the queue before it asks the
// masters. If the queue has callers, the new one must queue only if the caller at the front wants
// the same number of slots. If the queue is empty, MustQueue returns inBurst, which says that too
// many callers are asking the masters already.
func (all *Set) MustQueue(name string, slots int16, inBurst bool) bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	if q := all.byName[name]; q != nil && !q.lingers {
		return q.slots == slots
	}
	return inBurst
}

// OfferSlots removes the caller at the front, which has got a slot, and offers one free slot to each
// of the next callers. The first of these callers also moves to the front, so that it keeps its
// place if another client takes its slot. The others leave the queue.
func (all *Set) OfferSlots(q *Queue, slots int16, free []int16) {
	all.mu.Lock()
	defer all.mu.Unlock()
	next := q.waiting.Front()
	for i := 0; i < len(free) && next != nil; i++ {
		element, c := next, next.Value.(*caller)
		if c.Slots != slots {
			break
		}
		c.Offered, c.Slot, next = true, free[i], next.Next()
		if i > 0 {
			q.waiting.Remove(element)
			c.signal.Set()
		}
	}
	all.advance(q)
}

// PassTicket removes the caller at the front, which has got the lock as a reader. If that caller has
// waited with a reader's ticket, the readers directly behind it get the ticket and leave the queue
// too.
func (all *Set) PassTicket(q *Queue, ticket string) {
	all.mu.Lock()
	defer all.mu.Unlock()
	for transport.Reads(ticket) && q.waiting.Len() > 0 {
		next := q.waiting.Front().Value.(*caller)
		if !next.Follows {
			break
		}
		q.waiting.Remove(q.waiting.Front())
		next.Ticket = ticket
		next.signal.Set()
	}
	all.advance(q)
}
