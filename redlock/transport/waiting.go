package transport

import "time"

// On the way to a master and back, the ticket of a waiter takes the place of the value, and the result of a release that of the counter.
// Masters of other packages rely on this encoding. The client uses it only through these functions.

// WaitRequest returns the request that adds a ticket to the list of waiting clients.
func WaitRequest(kind Kind, name, ticket string) Request {
	return Request{Op: OpWait, Kind: kind, Name: name, Value: ticket}
}

// LimitReservations makes a request to wait end the reservation for another client once it is older than d.
func (r *Request) LimitReservations(d time.Duration) { r.TTL = d }

// RefuseIfTicketAfter makes a master refuse a request to wait if it has a ticket that is later than a time, in microseconds. The reply names
// a reservation for that ticket as the holder, and the list stays as it is.
func (r *Request) RefuseIfTicketAfter(time int64) { r.Token = time }

// LeaveRequest returns the request that removes a ticket from that list. With wake, the master hands the lock over if it is free.
// It is for all slots, because any of them may be reserved for a client that has vanished.
func LeaveRequest(kind Kind, name, ticket string, wake bool) Request {
	kind.OnlySlot = false
	return Request{Op: OpLeave, Kind: kind, Name: name, Value: ticket, Wake: wake}
}

// HandedOver reports whether the master has woken a waiting client. The reply must be that to a release.
func (r Reply) HandedOver() bool { return r.Token > 0 }
