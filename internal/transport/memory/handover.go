package memory

import (
	"slices"

	"github.com/quorumlock/quorumlock/internal/transport"
)

// This file mirrors scripts/handover.lua: it hands a lock over to the next waiter and removes
// clients from the wait list.

// removeTicket returns list without ticket, and whether the ticket was first in line.
func removeTicket(list []string, ticket string) (_ []string, wasFirst bool) {
	place := slices.Index(list, ticket)
	if place >= 0 {
		list = slices.Delete(list, place, place+1)
	}
	return list, place == 0
}

// publish sends a message and reports whether the channel has a subscriber.
func (r *request) publish(channel, message string) bool {
	return r.keys.Publish != nil && r.keys.Publish(channel, message)
}

// notify sends a message to the first waiter in list that is still connected. It returns the list
// starting at that waiter, or nil if none is connected.
func (r *request) notify(list []string, message string) []string {
	for i, ticket := range list {
		if r.publish(parseTicket(ticket).channel, message) {
			return list[i:]
		}
	}
	return nil
}

// promote stores a wait list whose first waiter has changed. It tells that waiter to poll soon,
// because its predecessor may never take the lock.
func (r *request) promote(list []string) { r.storeTickets(r.notify(list, r.Name+transport.NextSuffix)) }

// cancelReservation deletes the client's reservation and reports whether there was one.
func (r *request) cancelReservation() bool {
	return r.ticket != "" && r.reservedFor() == r.ticket && r.delete(r.key, transport.ReservedPrefix+r.ticket)
}

// wakeReaders wakes the readers that are in line ahead of the first writer.
func (r *request) wakeReaders() {
	for _, ticket := range r.tickets() {
		if !transport.Reads(ticket) {
			break
		}
		r.publish(parseTicket(ticket).channel, r.Name)
	}
}

// remindReaders tells every reader in list to poll soon, and so to learn when a minimum hold
// expires. No handover marks that moment, so the readers would otherwise enter one by one. This
// includes the readers behind a writer, which may give up in the meantime.
func (r *request) remindReaders(list []string) {
	for _, ticket := range list {
		if transport.Reads(ticket) {
			r.publish(parseTicket(ticket).channel, r.Name+transport.NextSuffix)
		}
	}
}

// withdraw removes the client's ticket from the wait list.
func (r *request) withdraw() {
	if r.ticket == "" {
		return
	}
	if list, wasFirst := removeTicket(r.tickets(), r.ticket); wasFirst {
		r.promote(list)
	} else {
		r.storeTickets(list)
	}
}

// handOver wakes the first waiter other than the requesting client and removes both of their
// tickets. It reserves the lock for that waiter if its ticket asks for that, and wakes the readers
// directly behind a reader. It reports whether there was a waiter to wake.
//
// During a minimum hold, the lock cannot be reserved. The waiter's ticket then stays in the list,
// because the hold may expire before the waiter can rejoin.
func (r *request) handOver() (woken bool) {
	list, _ := removeTicket(r.tickets(), r.ticket)
	if list = r.notify(list, r.Name); len(list) == 0 {
		r.storeTickets(nil)
		return false
	}
	if r.Keep > 0 {
		r.notify(list[1:], r.Name+transport.NextSuffix)
		r.remindReaders(list[1:])
		r.storeTickets(list)
		return true
	}
	r.promote(list[1:])
	first := parseTicket(list[0])
	if first.reservation > 0 {
		r.reserve(list[0], first.reservation)
	}
	if first.reads {
		r.wakeReaders()
	}
	return true
}

// passOn runs after a lock is released or a reservation is canceled, and hands the lock over if the
// request asks for it. It returns the reply to a release, which indicates whether a waiter was
// woken.
func (r *request) passOn() reply {
	switch {
	case !r.wake:
		r.withdraw()
	case r.handOver():
		return reply{Status: transport.Done, Token: 1} // see [transport.Reply.HandedOver]
	}
	return success
}
