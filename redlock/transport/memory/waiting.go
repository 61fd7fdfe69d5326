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
	// tickets. So no client can take the lock for rollCallLife, while the waiters come back.
	rollCallTicket = "0"
	rollCallLife   = 150 * time.Millisecond

	// longestQuiet bounds the time for which a reply lets a waiter sleep. The key of another library
	// may have any life.
	longestQuiet = 1 << 40 * time.Millisecond
)

// with returns the list with a ticket in its place, and whether that ticket is the first.
func with(list []string, ticket string) (_ []string, isFirst bool) {
	place, listed := slices.BinarySearch(list, ticket)
	if !listed {
		list = slices.Insert(list, place, ticket)
	}
	return list, place == 0
}

// timeLeft returns how much longer a waiter lets the lock stay reserved for another client.
//
// forOthers applies to every waiter but the first in the list, and follows from the limit in the
// waiter's own request. forFirst applies to the first waiter, and also ends when the time that the
// other client has asked for is over. mayBeOverdue is false if the key has no reservation, or one
// that is too short to become overdue.
func (r *request) timeLeft() (forFirst, forOthers time.Duration, mayBeOverdue bool) {
	w := parse(r.heir())
	if w.overdueTime == 0 {
		return 0, 0, false
	}
	asked, allowed := time.Duration(r.left(r.key))*time.Millisecond-w.overdueTime, longestQuiet
	if r.Op == transport.OpWait && r.TTL > 0 {
		allowed = asked + r.TTL.Truncate(time.Millisecond) - w.reservation
	}
	return min(asked, allowed), allowed, true
}

// rollCall finds out which waiters are still there. It wakes all of them, empties the list, and
// keeps the lock free for a moment. The waiters that are still there come back with their tickets.
func (r *request) rollCall() {
	for _, ticket := range r.tickets() {
		r.publish(parse(ticket).channel, "")
	}
	r.store(nil)
	r.reserve(rollCallTicket, rollCallLife)
}

// skipAbsent ends a reservation whose client has not taken the lock in time. Other waiters may have
// vanished together with that client. So skipAbsent then calls rollCall, unless this request shows
// that the next waiter is still there.
func (r *request) skipAbsent() {
	left, _, _ := r.timeLeft()
	overdue := r.heir() != r.ticket && left < 0
	if !overdue {
		return
	}
	r.keys.remove(r.key)
	list := r.tickets()
	nextIsHere := r.Slots == 0 && !r.Shared && (len(list) == 0 || list[0] == r.ticket)
	if !nextIsHere {
		r.rollCall()
	}
}

// nextLook returns the time after which this waiter must poll again: when the lock's key expires,
// or when the reservation for another client is overdue. isFirst says whether the waiter is the
// first in the list. The key must exist.
func (r *request) nextLook(isFirst bool) time.Duration {
	left, forOthers, mayBeOverdue := r.timeLeft()
	if !mayBeOverdue {
		left = time.Duration(r.left(r.key)) * time.Millisecond
	} else if !isFirst {
		left = forOthers
	}
	return min(left+time.Millisecond, longestQuiet)
}

// quiet returns how long this waiter may sleep before it must poll the lock again.
func (r *request) quiet(isFirst bool) time.Duration { return max(r.nextLook(isFirst), 0) }

// fromTheFuture refuses a new ticket if the master has a ticket whose time is still in the future
// for this client. The client must then draw a later ticket. Otherwise a client whose clock is
// behind would pass the other waiter again and again.
func (r *request) fromTheFuture() (refusal reply, found bool) {
	if r.Op != transport.OpWait || r.Token == 0 {
		return reply{}, false
	}
	last := r.heir()
	if list := r.tickets(); len(list) > 0 {
		last = max(last, list[len(list)-1])
	}
	return reply{Status: transport.Held, Holder: transport.ReservedPrefix + last}, transport.Since(last) > r.Token
}

// wait adds the client's ticket to the list. It answers "done" if the client can take the lock now
// without passing another client. Otherwise the reply names the holder, and says how long the client
// may sleep.
func (r *request) wait() reply {
	if r.heir() == r.ticket {
		return reply{}
	}
	list := r.tickets()
	if otherData := list == nil && r.read(r.Waiters()) != nil; otherData {
		if r.free() {
			return reply{}
		}
		return r.refusal(r.key)
	}
	fresh := slices.Contains(list, r.ticket) && r.left(r.Waiters()) > (listLife-listRenewal).Milliseconds()
	list, isFirst := with(list, r.ticket)
	unlisted := !fresh && failed(r.set(r.listEntry(list), reply{}))
	if r.free() && isFirst || r.mayTake() {
		return reply{}
	}
	refused := r.refusal(r.key)
	if !r.free() && !unlisted {
		refused.Quiet = r.quiet(isFirst)
	}
	return refused
}

// leave removes the client's ticket. If the request asks to wake a client, leave also passes on a
// lock that is free or reserved for this client.
func (r *request) leave() reply {
	if r.wake {
		r.cancel()
	}
	if r.wake && r.free() {
		return r.passOn()
	}
	// A client without a ticket may have taken the lock before this handover. Its release may send
	// no message, so the first waiter must watch the lock.
	if tooLate := r.wake && r.ticket == "" && r.heir() == ""; tooLate {
		r.notify(r.tickets(), r.Name+transport.NextSuffix)
	}
	r.withdraw()
	return reply{}
}
