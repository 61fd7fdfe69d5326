package transport

// On the way to a master and back, the ticket of a waiter takes the place of the value, and the result of a release that of the counter.
// Masters of other packages rely on this encoding. The client uses it only through these functions.

// WaitRequest returns the request that adds a ticket to the list of waiting clients.
func WaitRequest(kind Kind, name, ticket string) Request {
	return Request{Op: OpWait, Kind: kind, Name: name, Value: ticket}
}

// LeaveRequest returns the request that removes a ticket from that list. With wake, the master hands the lock over if it is free.
// It is for all slots, because any of them may be reserved for a client that has vanished.
func LeaveRequest(kind Kind, name, ticket string, wake bool) Request {
	kind.OnlySlot = false
	return Request{Op: OpLeave, Kind: kind, Name: name, Value: ticket, Wake: wake}
}

// HandedOver reports whether the master has woken a waiting client. The reply must be that to a release.
func (r Reply) HandedOver() bool { return r.Token > 0 }

// Yielded is the counter in the reply to a release that has left the lock free, see [Request.Yield].
const Yielded Token = 2
