package memory

import (
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

const (
	listLife       = time.Minute
	listRenewal    = 5 * time.Second
	rollCallTicket = "0"
	rollCallLife   = 150 * time.Millisecond
	longestQuiet   = 1 << 40 * time.Millisecond
)

// A waiter has the parts of a ticket.
type waiter struct {
	reads       bool
	reservation time.Duration
	overdueTime time.Duration
	channel     string
}

func parse(ticket string) waiter {
	_, channel, _ := strings.Cut(ticket, "-")
	w := waiter{reads: transport.Reads(ticket), reservation: transport.ReservationOf(ticket), channel: channel}
	if w.reservation > transport.OverdueTime {
		w.reservation, w.overdueTime = w.reservation-transport.OverdueTime, transport.OverdueTime
	}
	return w
}

func (r *request) tickets() []string {
	list := r.text(r.Waiters())
	if digits, _, ok := strings.Cut(list, "-"); !ok || digits == "" || strings.Trim(digits, "0123456789") != "" {
		return nil
	}
	return strings.Fields(list)
}

func (r *request) listEntry(list []string) entry {
	return entry{key: r.Waiters(), text: strings.Join(list, " ") + " ", expires: r.nowMs + listLife.Milliseconds()}
}

func (r *request) store(list []string) {
	switch {
	case slices.Equal(list, r.tickets()):
	case len(list) == 0:
		r.keys.remove(r.Waiters())
	default:
		r.keys.put(r.listEntry(list))
	}
}

func with(list []string, ticket string) (_ []string, isFirst bool) {
	place, listed := slices.BinarySearch(list, ticket)
	if !listed {
		list = slices.Insert(list, place, ticket)
	}
	return list, place == 0
}

func without(list []string, ticket string) (_ []string, wasFirst bool) {
	place := slices.Index(list, ticket)
	if place >= 0 {
		list = slices.Delete(list, place, place+1)
	}
	return list, place == 0
}

func (r *request) publish(channel, message string) bool {
	return r.keys.Publish != nil && r.keys.Publish(channel, message)
}

func (r *request) notify(list []string, message string) []string {
	for i, ticket := range list {
		if r.publish(parse(ticket).channel, message) {
			return list[i:]
		}
	}
	return nil
}

func (r *request) promote(list []string) { r.store(r.notify(list, r.Name+transport.NextSuffix)) }

func (r *request) heir() string {
	if ticket, ok := strings.CutPrefix(r.text(r.key), transport.ReservedPrefix); ok {
		return ticket
	}
	return ""
}

func (r *request) reserve(ticket string, life time.Duration) {
	if r.free() {
		life += parse(ticket).overdueTime
		r.set(entry{key: r.key, text: transport.ReservedPrefix + ticket, expires: r.nowMs + life.Milliseconds()}, reply{})
	}
}

func (r *request) cancel() bool {
	return r.ticket != "" && r.heir() == r.ticket && r.delete(r.key, transport.ReservedPrefix+r.ticket)
}

func (r *request) mayTake() bool { return r.ticket != "" && r.ticket <= r.heir() }

func (r *request) callReaders() {
	for _, ticket := range r.tickets() {
		if !transport.Reads(ticket) {
			break
		}
		r.publish(parse(ticket).channel, r.Name)
	}
}

func (r *request) withdraw() {
	if r.ticket == "" {
		return
	}
	if list, wasFirst := without(r.tickets(), r.ticket); wasFirst {
		r.promote(list)
	} else {
		r.store(list)
	}
}

func (r *request) postpone() {
	list, _ := without(r.tickets(), r.ticket)
	r.promote(list)
}

func (r *request) handOver(reserves bool) (woken bool) {
	list, _ := without(r.tickets(), r.ticket)
	if list = r.notify(list, r.Name); len(list) == 0 {
		r.store(nil)
		return false
	}
	r.promote(list[1:])
	first := parse(list[0])
	if reserves && first.reservation > 0 {
		r.reserve(list[0], first.reservation)
	}
	if reserves && first.reads {
		r.callReaders()
	}
	return true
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

func (r *request) dropWriters() {
	var kept []string
	for _, ticket := range r.tickets() {
		if ticket >= r.ticket || transport.Reads(ticket) {
			kept = append(kept, ticket)
		} else {
			r.notify([]string{ticket}, r.Name+transport.NextSuffix)
		}
	}
	r.store(kept)
}
