package transport

import "time"

// The requests of waiters reuse fields: the ticket travels in [Request.Value], and the result of a
// release in [Reply.Token]. Masters of other packages rely on this encoding. The client uses it
// only through the functions of this file.

// WaitRequest returns the request that adds a ticket to the list of waiting clients.
func WaitRequest(kind Kind, name, ticket string) Request {
	return Request{Op: OpWait, Kind: kind, Name: name, Value: ticket}
}

// LimitReservations changes a wait request so that the master ends another client's reservation if
// that reservation is older than d.
func (r *Request) LimitReservations(d time.Duration) { r.TTL = d }

// RefuseIfTicketAfter makes a wait request fail on a master that has a ticket later than the given
// time, in microseconds. Such a master leaves its list of waiting clients as it is. It reports the
// later ticket in the reply's Holder, in the form of a reservation.
func (r *Request) RefuseIfTicketAfter(time int64) { r.Token = time }

// LeaveRequest returns the request that removes a ticket from the list of waiting clients. If wake
// is true and the lock is free, the master hands the lock over to the next client. The request
// covers all slots, because any slot may be reserved for a client that has vanished.
func LeaveRequest(kind Kind, name, ticket string, wake bool) Request {
	kind.OnlySlot = false
	return Request{Op: OpLeave, Kind: kind, Name: name, Value: ticket, Wake: wake}
}

// HandedOver reports whether the master has woken a waiting client. Call it only on the reply to a
// release.
func (r Reply) HandedOver() bool { return r.Token > 0 }
