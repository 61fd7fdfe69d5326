package vote

import (
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/internal/transport"
)

// A lock with slots admits one holder per slot. In reply to a request for any slot, each master offers
// at most one, and sends a survey that lists the holders of all slots. A slot is taken if one rival
// holds it on a quorum, which is three of the five masters here.

// A slotStates is what one master reports about slots 0, 1 and 2.
type slotStates [3]int

// A slot is offered to us, free, or held by another client.
const (
	offered = iota - 1
	free
	client1
	client2
	client3
	client4
	client5
	client6
	client7
)

// countSurveys counts the replies to a request for any of three slots that tries slot 1 first. There
// are five masters, and those without a reply are still pending.
func countSurveys(op transport.Op, replies []slotStates) (*SlotChoice, *Ballot) {
	request := transport.Request{Op: op, AnySlot: true, Slots: 3, Slot: 1}
	c, b := new(SlotChoice), newBallotOfFive(request)
	for master, states := range replies {
		c.Count(b, states.replyOf(master))
	}
	return c, b
}

func (states slotStates) replyOf(master int) Reply {
	survey := &transport.Survey{Offered: int16(slices.Index(states[:], offered)), Holders: make([]string, 3)}
	for slot, state := range states {
		if state != offered && state != free {
			survey.Holders[slot] = clientValue(state)
		}
	}
	r := Reply{Master: master, Status: transport.Done, Survey: survey}
	if survey.Offered < 0 {
		r.Status = transport.Gone
	}
	return r
}

// The client has acted on slot 0, so a late quorum for slot 2 must not win the ballot.
func TestSlotChoiceKeepsItsSlotOnceSettled(t *testing.T) {
	choice, b := countSurveys(transport.OpAcquire, []slotStates{{offered, free, free}})
	assert.False(t, b.TimedOut)
	b.TimedOut = true

	choice.Settle()
	for master := 1; master < 5; master++ {
		choice.Count(b, slotStates{free, free, offered}.replyOf(master))
	}

	assert.Equal(t, int16(0), choice.Slot)
	assert.Equal(t, 1, b.Yes(), "grants")
	assert.True(t, b.TimedOut, "a late reply must not undo the timeout")
}

// A waiter's turn counts for every free slot, so the last reply gives slot 2 the most grants.
func TestSlotChoiceKeepsItsSlotOnceWon(t *testing.T) {
	turn := slotStates{client1, offered, free}

	choice, _ := countSurveys(transport.OpWait, []slotStates{turn, turn, turn, {client1, client2, offered}})

	assert.Equal(t, int16(1), choice.Slot)
}

func TestSlotChoiceInterpretsAReplyThatIsNotAGrant(t *testing.T) {
	tests := map[string]struct {
		op   transport.Op
		want Answer
	}{
		"a waiter is offered a slot":        {op: transport.OpWait, want: Granted},
		"the offered slot has not been set": {op: transport.OpAcquire, want: Elsewhere},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			choice, b := countSurveys(tt.op, nil)
			reply := slotStates{client1, offered, client2}.replyOf(0)
			reply.Status = transport.Gone

			choice.Count(b, reply)

			assert.Equal(t, tt.want, b.Votes[0].Answer)
		})
	}
}

func TestSlotChoiceKeepsAMastersError(t *testing.T) {
	choice, b := countSurveys(transport.OpAcquire, nil)

	choice.Count(b, failure)

	assert.ErrorIs(t, b.Votes[0].Err, failure.Err)
}

// A pick is the slot that a SlotChoice has selected, and the number of masters that grant it.
type pick struct {
	slot   int16
	grants int
}

func TestSlotChoicePicksTheSlotThatIsClosestToAQuorum(t *testing.T) {
	tests := map[string]struct {
		replies []slotStates
		want    pick
	}{
		"a tie goes to the request's first slot": {
			replies: []slotStates{{offered, free, free}, {free, offered, free}, {free, free, offered}},
			want:    pick{slot: 1, grants: 1},
		},
		"a tie without that slot goes to the next one": {
			replies: []slotStates{{offered, free, free}, {free, free, offered}},
			want:    pick{slot: 2, grants: 1},
		},
		"the slot with the most grants": {
			replies: []slotStates{{offered, free, free}, {offered, free, free}, {free, offered, free}},
			want:    pick{slot: 0, grants: 2},
		},
		"a slot that is free on a quorum beats one with more grants": {
			replies: []slotStates{{offered, free, free}, {offered, free, free}, {client1, free, offered}},
			want:    pick{slot: 2, grants: 1},
		},
		"among slots that are free on a quorum, the grants decide": {
			replies: []slotStates{
				{offered, free, free},
				{offered, free, free},
				{free, offered, free},
				{client1, free, offered},
			},
			want: pick{slot: 0, grants: 2},
		},
		"a free slot beats a taken one with more grants": {
			replies: []slotStates{
				{offered, free, free},
				{offered, free, free},
				{client1, free, offered},
				{client1, free, free},
				{client1, free, free},
			},
			want: pick{slot: 2, grants: 1},
		},
		// Client 1 has taken slot 0. Slots 1 and 2 are split among rivals, and slot 1 wins the tie.
		"a contested slot beats a taken one with more grants": {
			replies: []slotStates{
				{offered, client2, client3},
				{offered, client2, client4},
				{client1, client5, client5},
				{client1, client4, client6},
				{client1, client4, client7},
			},
			want: pick{slot: 1, grants: 0},
		},
		"all slots are taken": {
			replies: []slotStates{
				{client1, client2, client3},
				{client1, client2, client3},
				{client1, client2, client3},
			},
			want: pick{slot: 1, grants: 0},
		},
		"a quorum grants one slot": {
			replies: []slotStates{
				{offered, free, free},
				{offered, free, free},
				{offered, free, free},
				{free, offered, free},
				{free, offered, free},
			},
			want: pick{slot: 0, grants: 3},
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			choice, b := countSurveys(transport.OpAcquire, tt.replies)

			assert.Equal(t, tt.want, pick{slot: choice.Slot, grants: b.Yes()})
		})
	}
}

// A waiter whose turn has come may request any free slot, whichever slot the master offers.
func TestSlotChoiceCountsAWaitersTurnForEachFreeSlot(t *testing.T) {
	tests := map[string]struct {
		replies []slotStates
		want    pick
	}{
		"each master offers a different slot": {
			replies: []slotStates{{offered, free, free}, {free, offered, free}, {free, free, offered}},
			want:    pick{slot: 1, grants: 3},
		},
		"the request's first slot is held on one master": {
			replies: []slotStates{{offered, client1, free}, {offered, free, free}, {offered, free, free}},
			want:    pick{slot: 2, grants: 3},
		},
		"only one master offers a slot": {
			replies: []slotStates{{offered, free, free}, {free, free, free}, {free, free, free}},
			want:    pick{slot: 1, grants: 1},
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			choice, b := countSurveys(transport.OpWait, tt.replies)

			assert.Equal(t, tt.want, pick{slot: choice.Slot, grants: b.Yes()})
		})
	}
}

// The list leaves out the slot that the masters have granted.
func TestOthersFreeListsTheSlotsThatAQuorumShowsAsFree(t *testing.T) {
	tests := map[string]struct {
		replies []slotStates
		want    []int16
	}{
		"the list wraps around": {
			replies: []slotStates{{free, offered, free}, {free, offered, free}, {free, offered, free}},
			want:    []int16{2, 0},
		},
		"the list begins at the request's first slot": {
			replies: []slotStates{{offered, free, free}, {offered, free, free}, {offered, free, free}},
			want:    []int16{1, 2},
		},
		"one slot is free on only two masters": {
			replies: []slotStates{{free, offered, free}, {free, offered, client1}, {free, offered, free}},
			want:    []int16{0},
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			choice, b := countSurveys(transport.OpAcquire, tt.replies)

			others := choice.OthersFree(b)

			assert.Equal(t, tt.want, others)
			granted := b.Masters(func(v Vote) bool { return v.Answer == Granted })
			assert.Len(t, granted, 3, "OthersFree has changed the votes to %+v", b.Votes)
		})
	}
}

func TestUnanimousNeedsEveryMaster(t *testing.T) {
	fiveGrants := slices.Repeat([]Reply{grant(5)}, 5)
	fourGrants := fiveGrants[:4]

	assert.True(t, Unanimous(plainBallot(transport.OpAcquire, fiveGrants...)))
	assert.False(t, Unanimous(plainBallot(transport.OpAcquire, fourGrants...)))
}

func TestRefusalCallsALockBusyIfTheMastersGrantDifferentSlots(t *testing.T) {
	_, b := countSurveys(transport.OpAcquire, []slotStates{
		{offered, free, free},
		{free, offered, free},
		{free, free, offered},
	})

	assert.Equal(t, Busy, Refusal(b))
}

func TestNextSlotMoveFinishesAfterASurveyOnlyIfNoSlotIsFree(t *testing.T) {
	standing := Standing{Value: ourValue, Rivals: noRivalStays}
	_, allFree := countSurveys(transport.OpAcquire, []slotStates{
		{offered, free, free},
		{free, offered, free},
		{free, free, offered},
	})
	_, allHeld := countSurveys(transport.OpAcquire, []slotStates{
		{client1, client2, client3},
		{client1, client2, client3},
		{client1, client2, client3},
	})

	assert.Equal(t, AskNow, NextSlotMove(allFree, standing))
	assert.Equal(t, Finish, NextSlotMove(allHeld, standing))
}

// These rounds ask for one slot only, so another may still be free. MakeWay releases the grants for a
// new attempt, Lead keeps them and retries, and Finish gives up.
func TestNextSlotMoveStartsOverIfTheChosenSlotIsTaken(t *testing.T) {
	tests := map[string]struct {
		replies []Reply
		rounds  int
		want    Move
	}{
		"slot is taken": {
			replies: []Reply{heldBy(1), heldBy(1), heldBy(1)},
			rounds:  MaxContestRounds - 1,
			want:    MakeWay,
		},
		"slot is free, but was not granted": {
			replies: []Reply{grant(5), noKey, noKey},
			rounds:  1,
			want:    MakeWay,
		},
		"no rounds are left": {
			replies: []Reply{heldBy(1), heldBy(1), heldBy(1)},
			rounds:  MaxContestRounds,
			want:    Finish,
		},
		"masters fail": {
			replies: []Reply{failure, failure, failure},
			rounds:  1,
			want:    Finish,
		},
		// We are client 5, and the client with the smallest number leads.
		"vote is split": {
			replies: []Reply{grant(5), grant(5), heldBy(6), heldBy(6), heldBy(7)},
			rounds:  1,
			want:    Lead,
		},
	}
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			b := plainBallot(transport.OpAcquire, tt.replies...)
			standing := Standing{Value: ourValue, ContestRounds: tt.rounds, Rivals: noRivalStays}

			assert.Equal(t, tt.want, NextSlotMove(b, standing))
		})
	}
}
