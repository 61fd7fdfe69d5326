package memory

import (
	"slices"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

// This file follows scripts/handover.lua. It shows how a lock passes to the next waiting client, and
// how a client leaves the list.

// removeTicket returns the list without a ticket, and whether that ticket was the first.
func removeTicket(list []string, ticket string) (_ []string, wasFirst bool) {
	place := slices.Index(list, ticket)
	if place >= 0 {
		list = slices.Delete(list, place, place+1)
	}
	return list, place == 0
}

// publish sends a message, and reports whether a client has subscribed to the channel.
func (r *request) publish(channel, message string) bool {
	return r.keys.Publish != nil && r.keys.Publish(channel, message)
}

// notify sends a message to the first client of a list that is still connected. It returns the list
// from that client on, or nil if no client is connected.
func (r *request) notify(list []string, message string) []string {
	for i, ticket := range list {
		if r.publish(parseTicket(ticket).channel, message) {
			return list[i:]
		}
	}
	return nil
}

// promote stores the list of waiting clients after another client has become the first in it. It
// tells that client to poll the lock soon, because the client that has just left the list may never
// take the lock.
func (r *request) promote(list []string) { r.storeTickets(r.notify(list, r.Name+transport.NextSuffix)) }

// cancelReservation deletes a reservation for this client, and reports whether there was one.
func (r *request) cancelReservation() bool {
	return r.ticket != "" && r.reservedFor() == r.ticket && r.delete(r.key, transport.ReservedPrefix+r.ticket)
}

// wakeReaders wakes the waiting readers that come before the first waiting writer.
func (r *request) wakeReaders() {
	for _, ticket := range r.tickets() {
		if !transport.Reads(ticket) {
			break
		}
		r.publish(parseTicket(ticket).channel, r.Name)
	}
}

// withdraw removes this client's ticket from the list.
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

// handOver wakes the first waiting client other than this one, and removes the tickets of both. If
// reserves is true, it also reserves the lock for that client. It reports whether any client was
// waiting.
func (r *request) handOver(reserves bool) (woken bool) {
	list, _ := removeTicket(r.tickets(), r.ticket)
	if list = r.notify(list, r.Name); len(list) == 0 {
		r.storeTickets(nil)
		return false
	}
	r.promote(list[1:])
	first := parseTicket(list[0])
	if reserves && first.reservation > 0 {
		r.reserve(list[0], first.reservation)
	}
	if reserves && first.reads {
		r.wakeReaders()
	}
	return true
}

// passOn runs when a lock or a reservation has ended, and hands the lock over if the request asks
// for that. It returns the reply to a release, which says whether a client was woken.
func (r *request) passOn() reply {
	switch {
	case r.announce():
		r.postpone()
		return reply{Token: transport.Yielded}
	case !r.wake:
		r.withdraw()
	case r.handOver(r.Keep == 0):
		return reply{Token: 1}
	}
	return reply{}
}
