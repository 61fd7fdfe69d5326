package vote

import (
	"errors"
	"slices"

	"github.com/quorumlock/quorumlock/internal/transport"
)

// errNoSlotScan indicates that a master's reply did not list the holder of every slot.
var errNoSlotScan = errors.New("does not support slots")

// A SlotChoice is the [Choice] for a request that accepts any slot. Masters may grant different
// slots, so it selects the one closest to a quorum and counts only the votes for that slot. Once
// the ballot is settled, the slot never changes, and once it is won, only a veto changes it
// (slots.md, "The proof for slots").
type SlotChoice struct {
	replyLog

	// Slot is the selected slot, to which the ballot's votes refer.
	Slot int16
}

// Count implements [Choice].
func (c *SlotChoice) Count(b *Ballot, r Reply) {
	hasSlotScan := r.Survey != nil && len(r.Survey.Holders) == int(b.request.Slots)
	if r.vote().Answer != Failed && !hasSlotScan {
		r.Err = errNoSlotScan
	}
	c.replies = append(c.replies, r)
	if mayChange := !b.Won() || len(r.Misfits) > 0; mayChange && !c.final {
		c.Slot = c.best(b)
	}
	c.countSlot(b, c.Slot)
}

// countSlot replaces the votes in b with the masters' votes for slot.
func (c *SlotChoice) countSlot(b *Ballot, slot int16) {
	c.recount(b, func(r *Reply, v Vote) Vote {
		switch {
		case v.Answer == Failed: // stays failed, and may have no Survey
		case r.Survey.Holders[slot] != "":
			v.Answer, v.Holder = Held, r.Survey.Holders[slot]
		// A waiter whose turn has come may request any free slot.
		case b.request.Op == transport.OpWait && r.Survey.Offered >= 0:
			v.Answer, v.Holder = Granted, ""
		case r.Survey.Offered != slot || v.Answer == Gone:
			v.Answer, v.Holder = Elsewhere, ""
		}
		return v
	})
}

// best returns the slot closest to a quorum, choosing one held by another client only if all slots
// are held. It uses b as scratch space, so the caller must call countSlot afterward.
func (c *SlotChoice) best(b *Ballot) (best int16) {
	var highest [3]int
	for step := range b.request.Slots {
		slot := (b.request.Slot + step) % b.request.Slots
		c.countSlot(b, slot)
		// Rank slots by the number of masters on which they are free (a quorum is enough), then by
		// grants, then by the masters that could still grant them. Ties go to the first slot tried.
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

// OthersFree returns the unselected slots that a quorum reported as free, in order from the
// request's random starting slot.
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

// Unanimous reports whether every master granted the selected slot, in which case the attempt left
// no keys in other slots.
func Unanimous(b *Ballot) bool { return b.Yes() == len(b.Votes) }

// NextSlotMove is [NextMove] for a lock with slots. An attempt's first round examines all slots,
// and if it finds a free one, the attempt requests it immediately. Later rounds see only that slot,
// so if a rival wins it, the caller starts a new attempt to look for another, unless the contest
// has reached [MaxContestRounds].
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
