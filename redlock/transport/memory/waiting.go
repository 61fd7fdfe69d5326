package memory

import (
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

const (
	listRenewal    = 5 * time.Second
	rollCallTicket = "0"
	rollCallLife   = 150 * time.Millisecond
	longestQuiet   = 1 << 40 * time.Millisecond
)

func with(list []string, ticket string) (_ []string, isFirst bool) {
	place, listed := slices.BinarySearch(list, ticket)
	if !listed {
		list = slices.Insert(list, place, ticket)
	}
	return list, place == 0
}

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

func (r *request) rollCall() {
	for _, ticket := range r.tickets() {
		r.publish(parse(ticket).channel, "")
	}
	r.store(nil)
	r.reserve(rollCallTicket, rollCallLife)
}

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

func (r *request) nextLook(isFirst bool) time.Duration {
	left, forOthers, mayBeOverdue := r.timeLeft()
	if !mayBeOverdue {
		left = time.Duration(r.left(r.key)) * time.Millisecond
	} else if !isFirst {
		left = forOthers
	}
	return min(left+time.Millisecond, longestQuiet)
}

func (r *request) quiet(isFirst bool) time.Duration { return max(r.nextLook(isFirst), 0) }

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

func (r *request) leave() reply {
	if r.wake {
		r.cancel()
	}
	if r.wake && r.free() {
		return r.passOn()
	}
	if tooLate := r.wake && r.ticket == "" && r.heir() == ""; tooLate {
		r.notify(r.tickets(), r.Name+transport.NextSuffix)
	}
	r.withdraw()
	return reply{}
}
