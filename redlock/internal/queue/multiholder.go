package queue

import "github.com/quorumlock/quorumlock/redlock/transport"

// A reader and the holder of a slot leave the queue as soon as they have the lock, and take other callers with them.

// MustQueue reports whether a new caller for a slot enters the queue without an attempt. It never does so behind another kind of lock.
func (all *Set) MustQueue(name string, slots int16, inBurst bool) bool {
	all.mu.Lock()
	defer all.mu.Unlock()
	if q := all.byName[name]; q != nil && !q.lingers {
		return q.slots == slots
	}
	return inBurst
}

// OfferSlots removes the caller at the front, and offers the free slots to the next callers. The first of them also goes to the front,
// so lost contests cannot starve it.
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

// PassTicket removes the caller at the front. If it has the ticket of a reader, the readers behind it get that ticket.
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
