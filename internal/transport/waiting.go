package transport

import "time"

// The waiting protocol overloads some fields: [Request.Value] carries the ticket, and [Reply.Token]
// carries the result of a release. Master implementations in other packages rely on this encoding.
// The client uses it only through the functions in this file.

// WaitRequest returns a request that adds a [Ticket] to the lock's wait list.
func WaitRequest(kind Kind, name, ticket string) Request {
	return Request{Op: OpWait, Kind: kind, Name: name, Value: ticket}
}

// LimitReservations makes a wait request cancel another client's reservation if it is older than d.
// A reservation no longer than [OverdueTime] is left to expire.
func (r *Request) LimitReservations(d time.Duration) { r.TTL = d }

// RefuseIfTicketAfter makes a wait request fail on any master that holds a ticket dated after the
// given time, in microseconds. Such a master leaves its wait list unchanged and reports the later
// ticket in [Reply.Holder], formatted as a reservation.
func (r *Request) RefuseIfTicketAfter(time int64) { r.Token = time }

// LeaveRequest returns a request that removes a [Ticket] from the lock's wait list. If wake is true
// and the lock is free, the master hands it over to the next client. The request covers all slots,
// because any of them may be reserved for a client that has disappeared.
func LeaveRequest(kind Kind, name, ticket string, wake bool) Request {
	kind.OnlySlot = false
	return Request{Op: OpLeave, Kind: kind, Name: name, Value: ticket, Wake: wake}
}

// HandedOver reports whether the master woke a waiting client. It is meaningful only for the reply
// to a release.
func (r Reply) HandedOver() bool { return r.Token > 0 }
