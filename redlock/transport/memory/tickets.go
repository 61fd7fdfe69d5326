package memory

import (
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

const listLife = time.Minute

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

func (r *request) mayTake() bool { return r.ticket != "" && r.ticket <= r.heir() }
