package memory

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

// This file follows scripts/slots.lua. Each slot is an ordinary lock, and all slots of a lock share
// one list of waiting clients. So the functions here only choose the slot for an ordinary operation.
// docs/design/proofs/slots.md has the rules.

// slots is a request for a lock with several slots.
type slots struct{ *request }

// A rank says how well a slot suits a client. The lowest is the best.
type rank int

const (
	owned            rank = iota // the client already has the slot
	reserved                     // the slot is reserved for the client
	free                         // the slot has no key
	reservedForLater             // the slot is reserved for a client that has not waited as long
	taken                        // the client cannot have the slot
)

// noSlot stands for the slot if the client can have none.
const noSlot int16 = -1

func (r slots) keyOf(slot int16) string { return transport.SlotKey(r.Name, int(slot)) }

// forSlot returns the same request for one slot, as if that slot were an ordinary lock.
func (r slots) forSlot(slot int16) *request {
	single := *r.request
	single.key = r.keyOf(slot)
	single.counterKey = transport.CounterKey(single.key)
	return &single
}

// rank returns how well a slot suits the client.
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

// survey returns the slot that suits the client best, or noSlot. It searches from the client's
// preferred slot on, and takes the first of equally good slots. It also returns the holder of each
// slot that the client cannot have.
func (r slots) survey() (best int16, holders []string) {
	best, holders, bestRank := noSlot, make([]string, r.Slots), taken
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

// handOverFree reserves each free slot for a waiting client, as long as clients wait.
func (r slots) handOverFree() {
	for slot := range r.Slots {
		if r.read(r.Waiters()) != nil && r.rank(slot) == free {
			r.forSlot(slot).handOver(true)
		}
	}
}

// dropOthers deletes the client's keys and reservations in all slots but the one that the request
// names. That is safe because an attempt that has chosen a slot never changes to another one.
func (r slots) dropOthers() {
	if r.OnlySlot { // the script does not get their keys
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

// acquireAny acquires the slot that suits the client best. If the client has no ticket, acquireAny
// first hands the free slots to the waiting clients, so that the client cannot pass them.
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

// waitersAhead counts the clients that have waited longer than this one.
func (r slots) waitersAhead() int {
	ahead, _ := slices.BinarySearch(r.tickets(), r.ticket)
	return ahead
}

// availability returns how many slots the client can have now, and which of the other slots may become
// free first. isFirst says whether the client is the first in the list.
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

// dropAllOverdue ends the reservation of each slot whose client has not come in time.
func (r slots) dropAllOverdue() {
	for slot := range r.Slots {
		r.forSlot(slot).dropOverdue()
	}
}

// wait adds the client's ticket to the list. It offers the client a slot if one is reserved for the
// client, or if one would be left after each earlier waiter has taken a slot.
func (r slots) wait() reply {
	for slot := range r.Slots {
		if refusal, found := r.forSlot(slot).futureTicket(); found {
			return report(noSlot, slices.Repeat([]string{refusal.Holder}, int(r.Slots)), refusal)
		}
	}
	r.dropAllOverdue()
	best, holders := r.survey()
	if best != noSlot && r.rank(best) == reserved {
		return report(best, holders, reply{})
	}
	ahead := r.waitersAhead()
	open, soonest := r.availability(ahead == 0)
	if ahead >= open {
		best = noSlot
	}
	return report(best, holders, r.forSlot(soonest).wait())
}

// leave removes the client's ticket. If the request asks to wake a client, leave also hands over all
// slots that are free or reserved for this client.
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
