package memory

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/quorumlock/quorumlock/internal/transport"
)

// This file mirrors scripts/slots.lua. Each slot is an ordinary lock and all slots share one wait
// list, so the functions here only choose the slot that an ordinary operation runs on. See
// docs/design/proofs/slots.md for the rules.

// slots implements the operations for a lock with several slots.
type slots struct{ *request }

// A rank orders slots from a client's point of view. Lower is better.
type rank int

const (
	owned            rank = iota // already held by the client
	reserved                     // reserved for the client
	free                         // neither held nor reserved
	reservedForLater             // reserved for a later waiter
	taken                        // unavailable to the client
)

// noSlot means that no slot is available to the client.
const noSlot int16 = -1

func (r slots) keyOf(slot int16) string { return transport.SlotKey(r.Name, int(slot)) }

// forSlot returns a copy of the request that treats one slot as an ordinary lock.
func (r slots) forSlot(slot int16) *request {
	single := *r.request
	single.key = r.keyOf(slot)
	single.counterKey = transport.CounterKey(single.key)
	return &single
}

// rank returns the rank of slot for the requesting client.
func (r slots) rank(slot int16) rank {
	single := *r.request
	single.key = r.keyOf(slot)
	switch {
	case single.free():
		return free
	case single.ours():
		return owned
	case !single.mayTake():
		return taken
	case single.reservedFor() == r.ticket:
		return reserved
	}
	return reservedForLater
}

// survey returns the best available slot, or noSlot. The search starts at the client's preferred
// slot, and ties go to the first slot found. It also returns the holder of each unavailable slot.
func (r slots) survey() (best int16, holders []string) {
	best, bestRank := noSlot, taken
	holders = make([]string, r.Slots)
	for step := range r.Slots {
		slot := (r.Slot + step) % r.Slots
		if slotRank := r.rank(slot); slotRank < bestRank {
			best, bestRank = slot, slotRank
		} else if slotRank == taken {
			holder, _, _ := strings.Cut(r.refusal(r.keyOf(slot)).Holder, "\t")
			holders[slot] = cmp.Or(holder, "?")
		}
	}
	return best, holders
}

// report adds the offered slot and the holders of all slots to a reply.
func report(offered int16, holders []string, answer reply) reply {
	answer.Holder, _, _ = strings.Cut(answer.Holder, "\t")
	answer.Survey = &transport.Survey{Offered: offered, Holders: holders}
	return answer
}

// handOverFree reserves each free slot for a waiter, until no waiters remain.
func (r slots) handOverFree() {
	for slot := range r.Slots {
		if r.read(r.Waiters()) != nil && r.rank(slot) == free {
			r.forSlot(slot).handOver()
		}
	}
}

// dropOthers deletes the client's keys and reservations in every slot but the requested one. This
// is safe because an attempt never switches slots once it has chosen one.
func (r slots) dropOthers() {
	if r.OnlySlot { // the other slots' keys are not passed to the script
		return
	}
	for slot := range r.Slots {
		if slot != r.Slot && r.rank(slot) < free {
			r.keys.remove(r.keyOf(slot))
		}
		if slot != r.Slot && r.value != "" {
			r.delete(r.keyOf(slot), revoked(r.value))
		}
	}
}

// acquireAny acquires the best available slot. If the client has no ticket, free slots are first
// handed to the waiters so that it cannot overtake them.
func (r slots) acquireAny() reply {
	if r.ticket == "" {
		r.handOverFree()
	}
	best, holders := r.survey()
	if best == noSlot {
		return report(best, holders, gone)
	}
	return report(best, holders, r.forSlot(best).acquire())
}

func (r slots) acquire() reply {
	if r.AnySlot {
		return r.acquireAny()
	}
	r.dropOthers()
	return r.forSlot(r.Slot).acquire()
}

func (r slots) confirm() reply { return r.forSlot(r.Slot).confirm() }

func (r slots) extend() reply { return r.forSlot(r.Slot).extend() }

func (r slots) repair() reply {
	r.dropOthers()
	return r.forSlot(r.Slot).repair()
}

func (r slots) release() reply {
	r.dropOthers()
	return r.forSlot(r.Slot).release()
}

func (r slots) revoke() reply { return r.forSlot(r.Slot).revoke() }

// waitersAhead counts the waiters in line ahead of the client.
func (r slots) waitersAhead() int {
	ahead, _ := slices.BinarySearch(r.tickets(), r.ticket)
	return ahead
}

// availability returns the number of slots open to the client, and which of the other slots may
// become free first. isFirst indicates that the client is first in line.
func (r slots) availability(isFirst bool) (open int, soonest int16) {
	soonest, shortest := r.Slot, int64(math.MaxInt64)
	for slot := range r.Slots {
		if r.rank(slot) < taken {
			open++
			continue
		}
		left := r.forSlot(slot).nextPoll(isFirst).Milliseconds()
		if left < shortest {
			soonest, shortest = slot, left
		}
	}
	return open, soonest
}

// dropAllOverdue deletes the overdue reservations in all slots.
func (r slots) dropAllOverdue() {
	for slot := range r.Slots {
		r.forSlot(slot).dropOverdue()
	}
}

// wait adds the client's ticket to the wait list. It offers the client a slot if one is reserved
// for it, or if there are more open slots than waiters ahead of it.
func (r slots) wait() reply {
	for slot := range r.Slots {
		if refusal, found := r.forSlot(slot).futureTicket(); found {
			return report(noSlot, slices.Repeat([]string{refusal.Holder}, int(r.Slots)), refusal)
		}
	}
	r.dropAllOverdue()
	best, holders := r.survey()
	if best != noSlot && r.rank(best) == reserved {
		return report(best, holders, success)
	}
	ahead := r.waitersAhead()
	open, soonest := r.availability(ahead == 0)
	if ahead >= open {
		best = noSlot
	}
	return report(best, holders, r.forSlot(soonest).wait())
}

// leave removes the client's ticket. If r.wake is set, it also hands over every slot that is free
// or reserved for the client.
func (r slots) leave() reply {
	r.dropAllOverdue()
	if !r.wake {
		return r.forSlot(r.Slot).leave()
	}
	r.dropOthers()
	answer := r.forSlot(r.Slot).leave()
	r.handOverFree()
	return answer
}
