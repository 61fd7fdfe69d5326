package memory

import (
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

// This file follows scripts/waiting.lua. It has the operations with which a client waits for a lock:
// wait, which is a poll, and leave.

const (
	// listRenewal is how often a poll prolongs a list that has not changed. On a real server, each
	// write goes to the disk.
	listRenewal = 5 * time.Second

	// During a roll call, the lock is reserved for rollCallTicket, which comes before all real
	// tickets. So no client can take the lock for rollCallTTL, while the waiters come back.
	rollCallTicket = "0"
	rollCallTTL    = 150 * time.Millisecond

	// maxPollDelay bounds the time for which a reply lets a waiter sleep. The key of another library
	// may have any life.
	maxPollDelay = 1 << 40 * time.Millisecond
)

// insertTicket returns the list with a ticket in its place, and whether that ticket is the first.
func insertTicket(list []string, ticket string) (_ []string, isFirst bool) {
	place, listed := slices.BinarySearch(list, ticket)
	if !listed {
		list = slices.Insert(list, place, ticket)
	}
	return list, place == 0
}

// untilOverdue returns how much longer a waiter lets the lock stay reserved for another client.
//
// forOthers applies to every waiter but the first in the list, and follows from the limit in the
// waiter's own request. forFirst applies to the first waiter, and also ends when the time that the
// other client has asked for is over. mayBeOverdue is false if the key has no reservation, or one
// that is too short to become overdue.
func (r *request) untilOverdue() (forFirst, forOthers time.Duration, mayBeOverdue bool) {
	w := parseTicket(r.reservedFor())
	if w.overdueTime == 0 {
		return 0, 0, false
	}
	asked, allowed := time.Duration(r.remaining(r.key))*time.Millisecond-w.overdueTime, maxPollDelay
	if r.Op == transport.OpWait && r.TTL > 0 {
		allowed = asked + r.TTL.Truncate(time.Millisecond) - w.reservation
	}
	return min(asked, allowed), allowed, true
}

// rollCall finds out which waiters are still there. It wakes all of them, empties the list, and
// keeps the lock free for a moment. The waiters that are still there come back with their tickets.
func (r *request) rollCall() {
	for _, ticket := range r.tickets() {
		r.publish(parseTicket(ticket).channel, "")
	}
	r.storeTickets(nil)
	r.reserve(rollCallTicket, rollCallTTL)
}

// dropOverdue ends a reservation whose client has not taken the lock in time. Other waiters may have
// vanished together with that client. So dropOverdue then calls rollCall, unless this request shows
// that the next waiter is still there.
func (r *request) dropOverdue() {
	left, _, _ := r.untilOverdue()
	overdue := r.reservedFor() != r.ticket && left < 0
	if !overdue {
		return
	}
	r.keys.remove(r.key)
	list := r.tickets()
	clientIsNext := r.Slots == 0 && !r.Shared && (len(list) == 0 || list[0] == r.ticket)
	if !clientIsNext {
		r.rollCall()
	}
}

// nextPoll returns the time after which this waiter must poll again: when the lock's key expires,
// or when the reservation for another client is overdue. isFirst says whether the waiter is the
// first in the list. The key must exist.
func (r *request) nextPoll(isFirst bool) time.Duration {
	left, forOthers, mayBeOverdue := r.untilOverdue()
	if !mayBeOverdue {
		left = time.Duration(r.remaining(r.key)) * time.Millisecond
	} else if !isFirst {
		left = forOthers
	}
	return min(left+time.Millisecond, maxPollDelay)
}

// pollDelay returns how long this waiter may sleep before it must poll the lock again.
func (r *request) pollDelay(isFirst bool) time.Duration { return max(r.nextPoll(isFirst), 0) }

// futureTicket refuses a new ticket if the master has a ticket whose time is still in the future
// for this client. The client must then draw a later ticket. Otherwise a client whose clock is
// behind would pass the other waiter again and again.
func (r *request) futureTicket() (refusal reply, found bool) {
	if r.Op != transport.OpWait || r.Token == 0 {
		return reply{}, false
	}
	last := r.reservedFor()
	if list := r.tickets(); len(list) > 0 {
		last = max(last, list[len(list)-1])
	}
	return reply{Status: transport.Held, Holder: transport.ReservedPrefix + last}, transport.Since(last) > r.Token
}

// wait adds the client's ticket to the list. It answers "done" if the client can take the lock now
// without passing another client. Otherwise the reply names the holder, and says how long the client
// may sleep.
func (r *request) wait() reply {
	if r.reservedFor() == r.ticket {
		return reply{}
	}
	list := r.tickets()
	if unrelatedData := list == nil && r.read(r.Waiters()) != nil; unrelatedData {
		if r.free() {
			return reply{}
		}
		return r.refusal(r.key)
	}
	fresh := slices.Contains(list, r.ticket) && r.remaining(r.Waiters()) > (listTTL-listRenewal).Milliseconds()
	list, isFirst := insertTicket(list, r.ticket)
	unlisted := !fresh && failed(r.set(r.listEntry(list), reply{}))
	if r.free() && isFirst || r.mayTake() {
		return reply{}
	}
	refused := r.refusal(r.key)
	if !r.free() && !unlisted {
		refused.Quiet = r.pollDelay(isFirst)
	}
	return refused
}

// leave removes the client's ticket. If the request asks to wake a client, leave also passes on a
// lock that is free or reserved for this client.
func (r *request) leave() reply {
	if r.wake {
		r.cancelReservation()
	}
	if r.wake && r.free() {
		return r.passOn()
	}
	// A client without a ticket may have taken the lock before this handover. Its release may send
	// no message, so the first waiter must watch the lock.
	if tooLate := r.wake && r.ticket == "" && r.reservedFor() == ""; tooLate {
		r.notify(r.tickets(), r.Name+transport.NextSuffix)
	}
	r.withdraw()
	return reply{}
}
