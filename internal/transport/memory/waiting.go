package memory

import (
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/internal/transport"
)

// This file mirrors scripts/waiting.lua and implements the wait-list operations: wait, which joins
// the list and polls the lock, and leave.

const (
	// listRenewal is the interval at which polls renew the TTL of an unchanged wait list. Renewals
	// are limited because on a real server every write goes to disk.
	listRenewal = 5 * time.Second

	// During a roll call, the lock is reserved for rollCallTicket, which sorts before every real
	// ticket. This blocks the lock for rollCallTTL while the waiters rejoin.
	rollCallTicket = "0"
	rollCallTTL    = 150 * time.Millisecond

	// maxPollDelay caps how long a reply lets a waiter sleep, because another library's key may
	// have any TTL.
	maxPollDelay = 1 << 40 * time.Millisecond
)

// insertTicket returns list with ticket inserted in order, if there is room, and whether the ticket is
// first in line.
func insertTicket(list []string, ticket string) (_ []string, isFirst bool) {
	const maxListBytes = 65536
	place, listed := slices.BinarySearch(list, ticket)
	offset := 0
	for _, earlier := range list[:place] {
		offset += len(earlier) + len(" ")
	}
	if !listed && offset < maxListBytes {
		list = slices.Insert(list, place, ticket)
	}
	return list, place == 0
}

// untilOverdue returns the time until a waiter considers another client's reservation overdue.
//
// forOthers applies to every waiter but the first and is derived from the limit in the waiter's own
// request. forFirst applies to the first waiter and is further capped by the duration that the
// other client asked for. mayBeOverdue is false if the key is not reserved, or if the reservation
// is too short ever to become overdue.
func (r *request) untilOverdue() (forFirst, forOthers time.Duration, mayBeOverdue bool) {
	w := parseTicket(r.reservedFor())
	if w.overdueTime == 0 {
		return 0, 0, false
	}
	asked := time.Duration(r.remaining(r.key))*time.Millisecond - w.overdueTime
	allowed := maxPollDelay
	if r.Op == transport.OpWait && r.TTL > 0 {
		allowed = asked + r.TTL.Truncate(time.Millisecond) - w.reservation
	}
	return min(asked, allowed), allowed, true
}

// rollCall finds out which waiters are still alive. It wakes them all, clears the list and briefly
// blocks the lock. The live waiters then rejoin with their original tickets.
func (r *request) rollCall() {
	for _, ticket := range r.tickets() {
		r.publish(parseTicket(ticket).channel, "")
	}
	r.storeTickets(nil)
	r.reserve(rollCallTicket, rollCallTTL)
}

// dropOverdue deletes a reservation whose client failed to take the lock in time. Other waiters may
// have disappeared along with that client, so a roll call follows unless this request proves that
// the next waiter is alive, or the list is empty. Neither exception applies to a request from a
// reader or for a slot.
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

// nextPoll returns the time until the lock key expires or another client's reservation becomes
// overdue, at which point the waiter must poll again. isFirst indicates that the waiter is first in
// line. The key must exist.
func (r *request) nextPoll(isFirst bool) time.Duration {
	left, forOthers, mayBeOverdue := r.untilOverdue()
	if !mayBeOverdue {
		left = time.Duration(r.remaining(r.key)) * time.Millisecond
	} else if !isFirst {
		left = forOthers
	}
	// A key still exists when its TTL is 0, so poll 1 ms later. noExpiry yields 0.
	return min(left+time.Millisecond, maxPollDelay)
}

// pollDelay returns how long the waiter may sleep before its next poll.
func (r *request) pollDelay(isFirst bool) time.Duration { return max(r.nextPoll(isFirst), 0) }

// futureTicket refuses a new ticket if the master holds one whose timestamp is ahead of the
// client's time. The client must then take a later ticket; otherwise a client whose clock is behind
// would keep overtaking the other waiter.
func (r *request) futureTicket() (refusal reply, found bool) {
	if r.Op != transport.OpWait || r.Token == 0 {
		return reply{}, false
	}
	last := r.reservedFor()
	if list := r.tickets(); len(list) > 0 {
		last = max(last, list[len(list)-1])
	}
	refusal = reply{Status: transport.Held, Holder: transport.ReservedPrefix + last}
	return refusal, transport.Since(last) > r.Token
}

// wait adds the client's ticket to the wait list. It replies Done if the client can take the lock
// now without overtaking another waiter. Otherwise the reply identifies the holder and tells the
// client how long it may sleep.
func (r *request) wait() reply {
	if r.reservedFor() == r.ticket {
		return success
	}
	list := r.tickets()
	if unrelatedData := list == nil && r.read(r.Waiters()) != nil; unrelatedData {
		if r.free() {
			return success
		}
		return r.refusal(r.key)
	}
	oldLength := len(list)
	list, isFirst := insertTicket(list, r.ticket)
	fresh := len(list) == oldLength && r.remaining(r.Waiters()) > (listTTL-listRenewal).Milliseconds()
	unlisted := !fresh && failed(r.set(r.listEntry(list), success))
	if r.free() && isFirst || r.mayTake() {
		return success
	}
	refused := r.refusal(r.key)
	if !r.free() && !unlisted {
		refused.Quiet = r.pollDelay(isFirst)
	}
	return refused
}

// leave removes the client's ticket. If r.wake is set, it also hands over a lock that is free or
// reserved for the client.
func (r *request) leave() reply {
	if r.wake {
		r.cancelReservation()
	}
	if r.wake && r.free() {
		return r.passOn()
	}
	// A client without a ticket may have taken the lock before this handover. Its release might not
	// send a message, so the first waiter has to poll.
	if tooLate := r.wake && r.ticket == "" && r.reservedFor() == ""; tooLate {
		r.notify(r.tickets(), r.Name+transport.NextSuffix)
	}
	r.withdraw()
	return success
}
