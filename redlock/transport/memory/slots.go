package memory

import (
	"cmp"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

// A slotRequest is carried out as scripts/slots.lua does.
type slotRequest struct {
	*transport.Request
	store  *Store
	ticket string
	ms     int64
}

// A rank says how well a slot suits a client. The lowest is the best.
type rank int

const (
	owned rank = iota
	reserved
	free
	reservedForLater
	taken
)

func (s *Store) runSlots(request *transport.Request, now time.Time) transport.Reply {
	r := slotRequest{request, s, request.Ticket, now.UnixMilli()}
	switch {
	case r.Op == transport.OpWait:
		r.ticket = r.Value
		return r.wait()
	case r.AnySlot:
		return r.takeAny(now)
	case r.Op == transport.OpLeave && r.Wake:
		r.ticket = r.Value
		defer r.handOver()
	}
	for slot := range r.Slots {
		if slot != r.Slot && r.rank(slot) < free && r.Op != transport.OpConfirm && r.Op != transport.OpExtend {
			s.remove(r.key(slot))
		}
	}
	if r.Op > transport.OpRepair {
		return s.release(request, r.key(r.Slot), r.ms)
	}
	return r.lock(r.Slot, now)
}

func (r slotRequest) key(slot int16) string { return transport.SlotKey(r.Name, int(slot)) }

func (r slotRequest) lock(slot int16, now time.Time) transport.Reply {
	var floor transport.Token
	if slot == 0 {
		floor = r.store.formerCounter(r.Name, r.ms)
	}
	return r.store.lock(&transport.Request{
		Op: r.Op, Name: r.key(slot), Value: r.Value, Token: r.Token, TTL: r.TTL, Retention: r.Retention, Ticket: r.Ticket,
	}, now, floor)
}

func (r slotRequest) rank(slot int16) rank {
	switch lock := r.store.find(r.key(slot), r.ms); {
	case lock == nil || lock.kind == aList:
		return free
	case lock.is(r.Value):
		return owned
	case r.ticket == "" || r.ticket > heir(lock):
		return taken
	case r.ticket == heir(lock):
		return reserved
	}
	return reservedForLater
}

// survey offers the best slot, and returns its rank.
func (r slotRequest) survey() (*transport.Survey, rank) {
	survey, best := &transport.Survey{Offered: -1, Holders: make([]string, r.Slots)}, taken
	for step := range r.Slots {
		slot := (r.Slot + step) % r.Slots
		if its := r.rank(slot); its < best {
			survey.Offered, best = slot, its
		} else if its == taken {
			holder, _, _ := strings.Cut(refusal(r.store.find(r.key(slot), r.ms), r.ms).Holder, "\t")
			survey.Holders[slot] = cmp.Or(holder, "?")
		}
	}
	return survey, best
}

// handOver reserves each free slot for a waiting client.
func (r slotRequest) handOver() {
	for slot := range r.Slots {
		if r.rank(slot) == free {
			r.store.leave(r.Name, r.key(slot), "", true, true, r.ms)
		}
	}
}

func (r slotRequest) takeAny(now time.Time) transport.Reply {
	if r.ticket == "" {
		r.handOver()
	}
	reply := refusal(nil, r.ms)
	survey, best := r.survey()
	if best != taken {
		reply = r.lock(survey.Offered, now)
	}
	reply.Survey = survey
	return reply
}

func (r slotRequest) wait() transport.Reply {
	survey, best := r.survey()
	if best == reserved {
		return transport.Reply{Survey: survey}
	}
	ahead, _ := slices.BinarySearch(r.store.tickets(r.Name, r.ms), r.ticket)
	open, soonest, end := 0, r.Slot, int64(math.MaxInt64)
	for slot := range r.Slots {
		if survey.Holders[slot] == "" {
			open++
			continue
		}
		lock := *r.store.find(r.key(slot), r.ms)
		if ahead > 0 && heir(&lock) != "" {
			lock.expires = math.MaxInt64 - 1
		}
		if lock.expires < end {
			soonest, end = slot, lock.expires
		}
	}
	if ahead >= open {
		survey.Offered = -1
	}
	reply := r.store.wait(r.Name, r.key(soonest), r.ticket, r.ms)
	reply.Survey = survey
	return reply
}
