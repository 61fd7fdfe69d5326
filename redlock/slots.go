package redlock

import (
	"context"
	"hash/crc32"

	"github.com/quorumlock/quorumlock/redlock/internal/queue"
	"github.com/quorumlock/quorumlock/redlock/internal/vote"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// MaxSlots is the limit of [WithSlots]. A request for any free slot names the keys of all slots.
const MaxSlots = 256

// Slot returns the slot of a lock with [WithSlots], from 0 to n-1. It returns 0 for other locks.
func (l *Lock) Slot() int { return int(l.grant.claim.kind.Slot) }

// slotted is the [kind] of a lock with several slots.
type slotted struct {
	ordinary
	slots int16
}

func (k slotted) onMasters() transport.Kind { return transport.Kind{Slots: k.slots} }

// ask chooses the slot in the first round. An attempt never changes it, because a late request for one slot deletes the keys of the others.
func (k slotted) ask(ctx context.Context, a *attempt) {
	if a.round != nil {
		k.ordinary.ask(ctx, a)
		return
	}
	c := &a.grant.claim
	c.kind.Slot = int16(crc32.ChecksumIEEE([]byte(c.value)) % uint32(k.slots)) // begin at a random one, so that rivals seldom meet
	r := a.nextRound()
	choice := acceptAnySlot(r)
	r.run(ctx, untilWonOrTaken)
	c.kind.Slot = choice.Slot
	c.slotScan = r
}

func (slotted) nextMove(b vote.Ballot, s vote.Standing) vote.Move { return vote.NextSlotMove(&b, s) }

func (slotted) adjustPoll(_ *waiter, r *round) { acceptAnySlot(r) }

// adjustRound limits a release to one slot if all masters have granted the chosen one.
func (slotted) adjustRound(r *round) {
	r.OnlySlot = r.Op == transport.OpRelease && decide(r.claim.slotScan, vote.Unanimous)
}

// returnTicket passes on what is still reserved for the ticket. The waiting clients get the free slots before the next callers ask for them.
func (slotted) returnTicket(w *waiter) { w.removeTicket(true) }

func acceptAnySlot(r *round) *vote.SlotChoice {
	choice := new(vote.SlotChoice)
	r.AnySlot, r.choice = true, choice
	return choice
}

// Only the caller at the front of a queue waits for a slot on the masters. The replies that grant its slot also show which others are free.
// It offers each of these to one caller behind it, and these callers ask at the same time.

// maxScannedSlots bounds the slots that callers outside the queues ask for at one time. The rest of a burst gets offers, which cost far less.
const maxScannedSlots = 4 * MaxSlots

// wait asks for any slot if it may. Then it waits for the front of the queue, or for an offer.
func (k slotted) wait(a acquisition) (*Lock, error) {
	l, over, err := k.askAtOnce(a)
	if over {
		return l, err
	}
	for {
		at := a.enterQueue(a.timeLeft(), queue.Caller{Slots: k.slots})
		if at.Offered {
			if l, over, err = k.takeOffer(a, at); over {
				return l, err
			}
		}
		if !at.Offered || at.Queue != nil {
			return a.waitAt(after(at, err))
		}
	}
}

// askAtOnce asks for any slot, unless that would pass other callers of this client. It reports whether the call is over.
func (k slotted) askAtOnce(a acquisition) (l *Lock, over bool, err error) {
	inBurst := a.client.scannedSlots.Add(int64(k.slots)) > maxScannedSlots
	defer a.client.scannedSlots.Add(-int64(k.slots))
	canWait := a.timeLeft() > a.client.core.reservation() // the queue may need that long to reach a free slot
	if canWait && a.client.queues.MustQueue(a.name, k.slots, inBurst) {
		return nil, false, nil
	}
	l, err = a.compete("")
	return l, a.endsWith(err), err
}

// takeOffer asks for the offered slot, and reports whether the call is over. Otherwise a caller at the front stays there.
func (k slotted) takeOffer(a acquisition, at queue.Place) (l *Lock, over bool, err error) {
	over = true // even if a callback panics
	defer func() {
		if over && at.Queue != nil {
			a.client.queues.Leave(at.Queue)
		}
	}()
	a.settings = new(*a.settings)
	a.settings.kind = offeredSlot{k, at.Slot}
	l, err = a.compete("")
	return l, a.endsWith(err), err
}

// granted offers the free slots to the next callers.
func (k slotted) granted(q *queue.Queue, g *grant, _ string) {
	slotScan := g.claim.slotScan
	free := decide(slotScan, slotScan.choice.(*vote.SlotChoice).OthersFree)
	g.queues.OfferSlots(q, k.slots, free)
}

// offeredSlot is the [kind] of an attempt that knows its slot from the start. It competes as for an ordinary lock.
type offeredSlot struct {
	slotted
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
