package vote

import (
	"errors"
	"slices"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

// errNoSlotScan is the error of a master whose reply does not list the holders of all slots.
var errNoSlotScan = errors.New("does not support slots")

// A SlotChoice is the [Choice] for a request that accepts any slot. The masters may grant different
// slots, so the choice picks the slot that is closest to a quorum, and counts only the votes on
// that slot. Once the ballot is won or settled, the slot never changes (slots.md, "The proof for
// slots").
type SlotChoice struct {
	record

	// Slot is the picked slot, on which the ballot has the votes.
	Slot int16
}

func (c *SlotChoice) Count(b *Ballot, r Reply) {
	hasSlotScan := r.Survey != nil && len(r.Survey.Holders) == int(b.request.Slots)
	if r.vote().Answer != Failed && !hasSlotScan {
		r.Err = errNoSlotScan
	}
	c.replies = append(c.replies, r)
	if !c.final {
		c.Slot = c.best(b)
	}
	c.countSlot(b, c.Slot)
	c.final = c.final || b.Won()
}

// countSlot replaces the votes in b with the masters' votes on this slot.
func (c *SlotChoice) countSlot(b *Ballot, slot int16) {
	c.recount(b, func(r *Reply, v Vote) Vote {
		switch {
		case v.Answer == Failed:
		case r.Survey.Holders[slot] != "":
			v.Answer, v.Holder = Held, r.Survey.Holders[slot]
		// It is the waiter's turn, and the waiter may then ask for any free slot.
		case b.request.Op == transport.OpWait && r.Survey.Offered >= 0:
			v.Answer, v.Holder = Granted, ""
		case r.Survey.Offered != slot || v.Answer == Gone:
			v.Answer, v.Holder = Elsewhere, ""
		}
		return v
	})
}

// best returns the slot that is closest to a quorum. It returns a slot that another client holds
// only if all slots are held. best overwrites the votes in b while it compares the slots, so the
// caller must call countSlot afterward.
func (c *SlotChoice) best(b *Ballot) (best int16) {
	var highest [3]int
	for step := range b.request.Slots {
		slot := (b.request.Slot + step) % b.request.Slots
		c.countSlot(b, slot)
		free := min(b.Yes()+b.elsewhere, b.need)
		if b.Taken() {
			free = -1
		}
		score := [3]int{free, b.Yes(), b.elsewhere}
		if step == 0 || slices.Compare(score[:], highest[:]) > 0 {
			best, highest = slot, score
		}
	}
	return best
}

// OthersFree returns the slots, other than the picked one, that a quorum has shown as free. The
// list begins at the random slot at which the request began to look.
func (c *SlotChoice) OthersFree(b *Ballot) (free []int16) {
	other := *b
	other.Votes = slices.Clone(b.Votes)
	for step := range b.request.Slots {
		slot := (b.request.Slot + step) % b.request.Slots
		c.countSlot(&other, slot)
		if slot != c.Slot && other.Free() {
			free = append(free, slot)
		}
	}
	return free
}

// Unanimous reports whether every master has granted the picked slot. The attempt then has no key
// in any other slot.
func Unanimous(b *Ballot) bool { return b.Yes() == len(b.Votes) }

// NextSlotMove is [NextMove] for a lock with slots. The first round of an attempt sees all slots.
// If that round has found a free slot, the attempt asks for that slot at once. Later rounds see
// only that one slot. If a rival wins it, the caller makes a new attempt, which looks for another
// slot.
func NextSlotMove(b *Ballot, s Standing) Move {
	sawAllSlots := b.request.AnySlot
	if sawAllSlots && b.Free() {
		return AskNow
	}
	move := NextMove(b, s)
	anotherMayBeFree := !sawAllSlots && !b.Unreachable()
	if move == Finish && anotherMayBeFree && s.ContestRounds < MaxContestRounds {
		return MakeWay
	}
	return move
}
