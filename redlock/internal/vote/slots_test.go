package vote

import (
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

// countSurveys counts the replies of five masters to a request for any of three slots, beginning with
// slot 1. A word has a character for each slot: "*" if the master offers the slot, "-" if the slot
// is free, or else the digit of its holder.
func countSurveys(op transport.Op, words string) (*SlotChoice, *Ballot) {
	request := transport.Request{Op: op, AnySlot: true, Kind: transport.Kind{Slots: 3, Slot: 1}}
	c, b := new(SlotChoice), newBallotOfFive(request)
	for master, word := range strings.Fields(words) {
		survey := &transport.Survey{Offered: int16(strings.Index(word, "*")), Holders: make([]string, 3)}
		for slot, holder := range word {
			if holder != '*' && holder != '-' {
				survey.Holders[slot] = clientValue(string(holder))
			}
		}
		r := Reply{Master: master, Reply: transport.Reply{Survey: survey}}
		if survey.Offered < 0 {
			r.Status = transport.Gone
		}
		c.Count(b, r)
	}
	return c, b
}

// A pick is the slot that a SlotChoice has selected, and the number of masters that grant it.
type pick struct {
	slot   int16
	grants int
}

func TestSlotChoicePicksTheSlotThatIsClosestToAQuorum(t *testing.T) {
	for replies, want := range map[string]pick{
		"*-- -*- --*":         {slot: 1, grants: 1}, // in a tie, the first slot of the request
		"*-- --*":             {slot: 2, grants: 1},
		"*-- *-- -*-":         {slot: 0, grants: 2},
		"*-- *-- 1-* 1-- 1--": {slot: 2, grants: 1}, // a free slot, although another one has more grants
		"*23 *24 155 146 147": {slot: 1, grants: 0}, // not slot 0, which a quorum gives to one holder
		"123 123 123":         {slot: 1, grants: 0},
		"*-- *-- *-- -*- -*-": {slot: 0, grants: 3},
	} {
		choice, b := countSurveys(transport.OpAcquire, replies)

		assert.Equal(t, want, pick{slot: choice.Slot, grants: b.Yes()}, replies)
	}
}

func TestSlotChoiceCountsAWaitersTurnForEachFreeSlot(t *testing.T) {
	for replies, want := range map[string]pick{
		"*-- -*- --*": {slot: 1, grants: 3},
		"*1- *-- *--": {slot: 2, grants: 3},
		"*-- --- ---": {slot: 1, grants: 1},
	} {
		choice, b := countSurveys(transport.OpWait, replies)

		assert.Equal(t, want, pick{slot: choice.Slot, grants: b.Yes()}, replies)
	}
}

func TestOthersFreeListsTheSlotsThatAQuorumShowsAsFree(t *testing.T) {
	for replies, want := range map[string][]int16{
		"-*- -*- -*-": {2, 0},
		"*-- *-- *--": {1, 2},
		"-*- -*1 -*-": {0},
	} {
		choice, b := countSurveys(transport.OpAcquire, replies)

		others := choice.OthersFree(b)

		assert.Equal(t, want, others, replies)
		granted := b.Masters(func(v Vote) bool { return v.Answer == Granted })
		assert.Len(t, granted, 3, "%s: OthersFree has changed the votes to %+v", replies, b.Votes)
	}
}

func TestUnanimousNeedsEveryMaster(t *testing.T) {
	assert.True(t, Unanimous(plainBallot(transport.OpAcquire, "d5 d5 d5 d5 d5")), "five grants")
	assert.False(t, Unanimous(plainBallot(transport.OpAcquire, "d5 d5 d5 d5")), "four grants")
}

func TestRefusalCallsALockBusyIfTheMastersGrantDifferentSlots(t *testing.T) {
	_, b := countSurveys(transport.OpAcquire, "*-- -*- --*")

	assert.Equal(t, Busy, Refusal(b))
}

func TestNextSlotMoveFinishesAfterASurveyOnlyIfNoSlotIsFree(t *testing.T) {
	standing := Standing{Value: ourValue, Rivals: noRivalStays}
	_, allFree := countSurveys(transport.OpAcquire, "*-- -*- --*")
	_, allHeld := countSurveys(transport.OpAcquire, "123 123 123")

	assert.Equal(t, AskNow, NextSlotMove(allFree, standing))
	assert.Equal(t, Finish, NextSlotMove(allHeld, standing))
}

func TestNextSlotMoveStartsOverIfTheChosenSlotIsTaken(t *testing.T) {
	for name, test := range map[string]struct {
		replies string // see parseReply
		rounds  int
		want    Move
	}{
		"slot is taken":      {replies: "h1 h1 h1", rounds: MaxContestRounds - 1, want: MakeWay},
		"no rounds are left": {replies: "h1 h1 h1", rounds: MaxContestRounds, want: Finish},
		"masters fail":       {replies: "e0 e0 e0", rounds: 1, want: Finish},
		"vote is split":      {replies: "d5 d5 h6 h6 h7", rounds: 1, want: Lead},
	} {
		b := plainBallot(transport.OpAcquire, test.replies)
		standing := Standing{Value: ourValue, ContestRounds: test.rounds, Rivals: noRivalStays}

		assert.Equal(t, test.want, NextSlotMove(b, standing), name)
	}
}
