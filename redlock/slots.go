package redlock

import (
	"context"
	"hash/crc32"

	"github.com/quorumlock/quorumlock/redlock/internal/queue"
	"github.com/quorumlock/quorumlock/redlock/internal/vote"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// A lock with [WithSlots] is a row of ordinary locks, its slots, which share one list of waiting
// clients. A caller usually asks the masters for any slot. The replies show on which slot a quorum
// agrees, and from then on the attempt is that for an ordinary lock. docs/design/proofs/slots.md has
// the rules.
//
// If callers must wait, only the one at the front of the client's queue waits on the masters. The
// replies that grant its slot also show which other slots are free. The caller offers each of these
// slots to one caller behind it, and those callers then ask at the same time, each for its own slot.

// MaxSlots is the largest number of slots that [WithSlots] accepts. There is a limit because a
// request for any free slot names the keys of all slots.
const MaxSlots = 256

// Slot returns the slot of a lock with [WithSlots], from 0 to n-1. It returns 0 for other locks.
func (l *Lock) Slot() int { return int(l.grant.claim.kind.Slot) }

// slotted is the [kind] of a lock with several slots.
type slotted struct {
	ordinary

	// slots is the number of slots.
	slots int16
}

func (k slotted) onMasters() transport.Kind { return transport.Kind{Slots: k.slots} }

// ask runs one round that asks for the lock. The first round of an attempt asks for any slot, and
// chooses one. Later rounds ask only for that slot. An attempt must never change its slot, because a
// late request for one slot deletes the attempt's keys in all other slots.
func (k slotted) ask(ctx context.Context, a *attempt) {
	if a.round != nil {
		k.ordinary.ask(ctx, a)
		return
	}
	c := &a.grant.claim
	c.kind.Slot = k.preferredSlot(c.value)
	r := a.nextRound()
	choice := acceptAnySlot(r)
	r.run(ctx, untilWonOrTaken)
	c.kind.Slot = choice.Slot
	c.slotScan = r
}

// preferredSlot returns the slot at which the masters begin to search for a free one. It depends on
// the random value of the attempt, so that rivals seldom ask for the same slot.
func (k slotted) preferredSlot(value string) int16 {
	return int16(crc32.ChecksumIEEE([]byte(value)) % uint32(k.slots))
}

func (slotted) nextMove(b vote.Ballot, s vote.Standing) vote.Move { return vote.NextSlotMove(&b, s) }

// adjustPoll makes a poll ask whether the waiter can have any of the slots.
func (slotted) adjustPoll(_ *waiter, r *round) { acceptAnySlot(r) }

// adjustRound lets a release name only the chosen slot if all masters have granted that slot.
// Otherwise the release names all slots, because a master may have granted another one.
func (slotted) adjustRound(r *round) {
	r.OnlySlot = r.Op == transport.OpRelease && decide(r.claim.slotScan, vote.Unanimous)
}

// returnTicket removes the ticket of a waiter that has got a slot. It also asks the masters to hand
// over all slots that are free, or still reserved for that ticket. So the other waiting clients get
// these slots before the next callers of this client ask for them.
func (slotted) returnTicket(w *waiter) { w.removeTicket(true) }

// acceptAnySlot makes a round ask for any slot. After the round, the result says which slot was chosen.
func acceptAnySlot(r *round) *vote.SlotChoice {
	choice := new(vote.SlotChoice)
	r.AnySlot, r.choice = true, choice
	return choice
}

// maxScannedSlots bounds the work that a burst of new callers gives the masters. A request for any
// free slot makes a master read all slots of the lock. Once the client's unanswered requests cover
// more slots than this, further callers enter the queue. There each is offered one free slot, and a
// request for that slot costs far less.
const maxScannedSlots = 4 * MaxSlots

// wait acquires a slot for a caller that may wait. The caller first asks for any slot, unless other
// callers come first. Then it waits in the client's queue, until it is offered a slot or reaches the
// front.
func (k slotted) wait(a acquisition) (*Lock, error) {
	l, done, err := k.askAtOnce(a)
	if done {
		return l, err
	}
	for {
		at := a.enterQueue(a.timeLeft(), queue.Caller{Slots: k.slots, Failure: err})
		if at.Offered {
			if l, done, err = k.takeOffer(a, at); done {
				return l, a.withReason(err, at.Reason)
			}
			at.Reason = err
		}
		if !at.Offered || at.Queue != nil {
			return a.waitInLineIfHeld(at)
		}
	}
}

// askAtOnce lets a new caller ask for any slot before it enters the queue. done is true if l and
// err are the result of the whole call.
//
// If the caller has time to wait, askAtOnce sends nothing in two cases: other callers of this
// client come first, or too many are asking already (maxScannedSlots).
func (k slotted) askAtOnce(a acquisition) (l *Lock, done bool, err error) {
	inBurst := a.client.scannedSlots.Add(int64(k.slots)) > maxScannedSlots
	defer a.client.scannedSlots.Add(-int64(k.slots))
	canWait := a.timeLeft() > a.client.core.reservation() // the queue may need that long to reach a free slot
	if canWait && a.client.queues.MustQueue(a.name, k.slots, inBurst) {
		return nil, false, nil
	}
	l, err = a.compete("")
	return l, a.isFinal(err), err
}

// takeOffer asks the masters for the slot that the caller was offered in the queue. done is true if
// l and err are the result of the whole call. If the caller is at the front of the queue, it stays
// there unless the call is over.
func (k slotted) takeOffer(a acquisition, at queue.Place) (l *Lock, done bool, err error) {
	done = true // even if a callback panics
	defer func() {
		if done && at.Queue != nil {
			a.client.queues.Leave(at.Queue)
		}
	}()
	a.settings = new(*a.settings)
	a.settings.kind = offeredSlot{k, at.Slot}
	l, err = a.compete("")
	return l, a.isFinal(err), err
}

// granted takes a caller that has got a slot out of the queue. It offers the other free slots to the
// next callers.
func (k slotted) granted(q *queue.Queue, g *grant, _ string) {
	slotScan := g.claim.slotScan
	free := decide(slotScan, slotScan.choice.(*vote.SlotChoice).OthersFree)
	g.queues.OfferSlots(q, k.slots, free)
}

// offeredSlot is the [kind] of an attempt that asks for one slot, which its caller was offered in
// the queue. The attempt competes for that slot as for an ordinary lock.
type offeredSlot struct {
	slotted

	// slot is the slot that was offered.
	slot int16
}

func (k offeredSlot) onMasters() transport.Kind {
	return transport.Kind{Slots: k.slots, Slot: k.slot, OnlySlot: true}
}

func (k offeredSlot) ask(ctx context.Context, a *attempt) { k.ordinary.ask(ctx, a) }

func (k offeredSlot) nextMove(b vote.Ballot, s vote.Standing) vote.Move {
	return k.ordinary.nextMove(b, s)
}

func (offeredSlot) adjustRound(*round) {}
