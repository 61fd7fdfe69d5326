package vote

import (
	"fmt"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/redlock/transport"
)

// countSurveys counts the replies of five masters to a request for any of three slots, beginning with
// slot 1. A word has a character for each slot: "*" if the master offers the slot, "-" if the slot
// is free, or else the digit of its holder.
func countSurveys(op transport.Op, words string) (*SlotChoice, *Ballot) {
	request := transport.Request{Op: op, AnySlot: true, Kind: transport.Kind{Slots: 3, Slot: 1}}
	c, b := new(SlotChoice), NewBallot(&request, 3, make([]Vote, 5))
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
		c.Count(&b, r)
	}
	return c, &b
}

type pick struct {
	slot   int16
	grants int
}

func pickFor(op transport.Op) func(string) pick {
	return func(words string) pick {
		c, b := countSurveys(op, words)
		return pick{c.Slot, b.Yes()}
	}
}

func TestSlotChoicePicksTheSlotThatIsClosestToAQuorum(t *testing.T) {
	check(t, pickFor(transport.OpAcquire), map[string]pick{
		"*-- -*- --*":         {1, 1}, // in a tie, the first slot of the request
		"*-- --*":             {2, 1},
		"*-- *-- -*-":         {0, 2},
		"*-- *-- 1-* 1-- 1--": {2, 1}, // a free slot, although another one has more grants
		"*23 *24 155 146 147": {1, 0}, // not slot 0, which a quorum gives to one holder
		"123 123 123":         {1, 0},
		"*-- *-- *-- -*- -*-": {0, 3},
	})
}

func TestSlotChoiceCountsAWaitersTurnForEachFreeSlot(t *testing.T) {
	check(t, pickFor(transport.OpWait), map[string]pick{
		"*-- -*- --*": {1, 3},
		"*1- *-- *--": {2, 3},
		"*-- --- ---": {1, 1},
	})
}

func TestOthersFreeListsTheSlotsThatAQuorumShowsAsFree(t *testing.T) {
	check(t, func(w string) string {
		c, b := countSurveys(transport.OpAcquire, w)
		others := c.OthersFree(b)
		if granted := b.Masters(func(v Vote) bool { return v.Answer == Granted }); len(granted) != 3 {
			t.Errorf("%s: OthersFree has changed the votes to %+v", w, b.Votes)
		}
		return fmt.Sprint(others)
	}, map[string]string{"-*- -*- -*-": "[2 0]", "*-- *-- *--": "[1 2]", "-*- -*1 -*-": "[0]"})
}

func TestUnanimousNeedsEveryMaster(t *testing.T) {
	check(t, func(w string) bool { return Unanimous(plainBallot(transport.OpAcquire, w)) },
		map[string]bool{"d5 d5 d5 d5 d5": true, "d5 d5 d5 d5": false})
}

func TestRefusalCallsALockBusyIfTheMastersGrantDifferentSlots(t *testing.T) {
	if _, b := countSurveys(transport.OpAcquire, "*-- -*- --*"); Refusal(b) != Busy {
		t.Errorf("the outcome is %v, want Busy", Refusal(b))
	}
}

func TestNextSlotMoveEndsAfterASurveyOnlyIfNoSlotIsFree(t *testing.T) {
	check(t, func(w string) Move {
		_, b := countSurveys(transport.OpAcquire, w)
		return NextSlotMove(b, Standing{Value: clientValue("5"), Rivals: stayingRival("")})
	}, map[string]Move{"*-- -*- --*": AskNow, "123 123 123": Finish})
}

func TestNextSlotMoveStartsOverIfTheChosenSlotIsTaken(t *testing.T) {
	for _, c := range []struct {
		words  string
		rounds int
		want   Move
	}{
		{"h1 h1 h1", MaxContestRounds - 1, MakeWay},
		{"h1 h1 h1", MaxContestRounds, Finish},
		{"e0 e0 e0", 1, Finish},
		{"d5 d5 h6 h6 h7", 1, Lead},
	} {
		standing := Standing{Value: clientValue("5"), ContestRounds: c.rounds, Rivals: stayingRival("")}
		if got := NextSlotMove(plainBallot(transport.OpAcquire, c.words), standing); got != c.want {
			t.Errorf("%s after %d rounds: got %v, want %v", c.words, c.rounds, got, c.want)
		}
	}
}
