package vote

import (
	"errors"
	"slices"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

var errNoSlotScan = errors.New("does not support slots")

// A SlotChoice is the [Choice] for a request that accepts any slot.
type SlotChoice struct {
	record
	Slot int16 // on which the ballot has the votes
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

// countSlot fills b with the votes on one slot.
func (c *SlotChoice) countSlot(b *Ballot, slot int16) {
	c.recount(b, func(r *Reply, v Vote) Vote {
		switch {
		case v.Answer == Failed:
		case r.Survey.Holders[slot] != "":
			v.Answer, v.Holder = Held, r.Survey.Holders[slot]
		case b.request.Op == transport.OpWait && r.Survey.Offered >= 0: // it is the waiter's turn, for any free slot
			v.Answer, v.Holder = Granted, ""
		case r.Survey.Offered != slot || v.Answer == Gone:
			v.Answer, v.Holder = Elsewhere, ""
		}
		return v
	})
}

// best returns the slot that is closest to a quorum. It is a taken one only if all are. It overwrites b.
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

// OthersFree returns the slots beside the chosen one that a quorum has shown as free. They begin at a random one, as the request does.
func (c *SlotChoice) OthersFree(b *Ballot) (free []int16) {
	other := *b
	other.Votes = slices.Clone(b.Votes)
	for step := range b.request.Slots {
		slot := (b.request.Slot + step) % b.request.Slots
		if c.countSlot(&other, slot); slot != c.Slot && other.Free() {
			free = append(free, slot)
		}
	}
	return free
}

// Unanimous reports whether every master has granted the chosen slot. Then the attempt has no key in another one.
func Unanimous(b *Ballot) bool { return b.Yes() == len(b.Votes) }

// NextSlotMove is [NextMove] for a lock with slots. The first round of an attempt sees all slots, and later ones only the chosen one.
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
