package check_test

import (
	"strconv"
	"testing"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/check"
)

func TestJudgeKnowsWhichGrantsMayShareALock(t *testing.T) {
	writer := func(token int64) chaos.Event { return chaos.Event{Token: token} }
	reader := func(token int64) chaos.Event { return chaos.Event{Token: token, Share: chaos.Share{Reader: true}} }
	slot := func(slot int16, token int64) chaos.Event {
		return chaos.Event{Token: token, Share: chaos.Share{Limit: 2, Slot: slot}}
	}
	counted := slot(chaos.NoSlot, 0)
	for name, test := range map[string]struct {
		grants                chaos.History
		overlaps, tokenFaults int
	}{
		"a full semaphore":            {chaos.History{counted, counted}, 0, 0},
		"one holder too many":         {chaos.History{counted, counted, counted}, 1, 0},
		"two slots":                   {chaos.History{slot(0, 5), slot(1, 4)}, 0, 0},
		"two slots with one token":    {chaos.History{slot(0, 5), slot(1, 5)}, 0, 0},
		"one slot, a smaller token":   {chaos.History{slot(1, 5), slot(1, 4)}, 1, 1},
		"three writers":               {chaos.History{writer(1), writer(2), writer(3)}, 3, 0},
		"readers":                     {chaos.History{reader(5), reader(5)}, 0, 0},
		"readers with two tokens":     {chaos.History{reader(5), reader(6)}, 1, 0},
		"a reader repeats the writer": {chaos.History{writer(5), reader(5)}, 1, 1},
		"a writer repeats the reader": {chaos.History{reader(5), writer(5)}, 1, 1},
	} {
		var h chaos.History
		for i, e := range test.grants {
			e.Actor, e.Kind = strconv.Itoa(i+1), chaos.Acquired
			h = append(h, chaos.Event{Actor: e.Actor, Kind: chaos.Asked}, e)
		}
		if v := check.Judge(h, check.Criteria{}); v.Overlaps != test.overlaps || v.TokenFaults != test.tokenFaults {
			t.Errorf("%s: %+v", name, v)
		}
	}
}

func TestMostHoldersReturnsThePeak(t *testing.T) {
	h := chaos.History{
		{Actor: "1", Kind: chaos.Acquired},
		{Actor: "1", Kind: chaos.Began}, // a paused client is still in the critical section
		{Actor: "1", Kind: chaos.Expired},
		{Actor: "2", Kind: chaos.Acquired},
		{Actor: "1", Kind: chaos.Died},
		{Actor: "2", Kind: chaos.Left},
		{Actor: "3", Kind: chaos.Acquired},
	}
	if got := check.MostHolders(h); got != 2 {
		t.Errorf("MostHolders = %d, want 2", got)
	}
}
