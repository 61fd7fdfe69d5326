package redlock

import (
	"context"
	"hash/crc32"

	"github.com/quorumlock/quorumlock/redlock/internal/vote"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// MaxSlots is the limit of [WithSlots]. A request for any free slot names the keys of all slots.
const MaxSlots = 256

// WithSlots lets up to n callers hold the lock at the same time, like a semaphore. Each gets one of n slots, see [Lock.Slot]. A slot is an
// ordinary lock with its own tokens. So the resource must keep the largest token of each slot.
//
// Slot 0 is the lock without this option. If clients use different values of n, the largest one is the limit. Default 1. docs/design/proofs/several-holders.md has
// the rules.
func WithSlots(n int) Option { return Option{set: func(s *settings) { s.slots = n }} }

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
	c.survey = r
}

func (slotted) nextMove(b vote.Ballot, s vote.Standing) vote.Move { return vote.NextSlotMove(&b, s) }

func (slotted) adjustLook(_ *waiter, r *round) { acceptAnySlot(r) }

// adjustRound limits a release to one slot if all masters have granted the chosen one.
func (slotted) adjustRound(r *round) {
	r.OnlySlot = r.Op == transport.OpRelease && decide(r.claim.survey, vote.Unanimous)
}

// returnTicket passes on what is still reserved for the ticket. The waiting clients get the free slots before the next callers ask for them.
func (slotted) returnTicket(w *waiter) { w.removeTicket(true) }

func acceptAnySlot(r *round) *vote.SlotChoice {
	choice := new(vote.SlotChoice)
	r.AnySlot, r.choice = true, choice
	return choice
}
