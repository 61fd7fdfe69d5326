package check_test

import (
	"strconv"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/internal/check"
)

func TestJudgeKnowsWhichGrantsMayShareALock(t *testing.T) {
	writer := func(token int64) chaos.Event { return chaos.Event{Token: token} }
	reader := func(token int64) chaos.Event { return chaos.Event{Token: token, Reader: true} }
	// These are grants of a semaphore for two holders.
	inSlot0 := func(token int64) chaos.Event { return chaos.Event{Token: token, Limit: 2, Slot: 0} }
	inSlot1 := func(token int64) chaos.Event { return chaos.Event{Token: token, Limit: 2, Slot: 1} }
	withoutSlot := chaos.Event{Limit: 2, Slot: chaos.NoSlot}

	tests := []struct {
		name            string
		grants          chaos.History // each to another client, and never released
		wantOverlaps    int           // pairs of conflicting grants, or grants beyond the limit
		wantTokenFaults int           // repeated or decreasing tokens
	}{
		{name: "a full semaphore", grants: chaos.History{withoutSlot, withoutSlot}},
		{name: "one holder too many", grants: chaos.History{withoutSlot, withoutSlot, withoutSlot}, wantOverlaps: 1},
		// Each slot has its own sequence of tokens.
		{name: "two slots", grants: chaos.History{inSlot0(5), inSlot1(4)}},
		{name: "two slots with one token", grants: chaos.History{inSlot0(5), inSlot1(5)}},
		{
			name:            "one slot, a smaller token",
			grants:          chaos.History{inSlot1(5), inSlot1(4)},
			wantOverlaps:    1,
			wantTokenFaults: 1,
		},
		{name: "three writers", grants: chaos.History{writer(1), writer(2), writer(3)}, wantOverlaps: 3},
		{name: "readers", grants: chaos.History{reader(5), reader(5)}},
		// Concurrent readers must share a token, or a guard would refuse one of them.
		{name: "readers with two tokens", grants: chaos.History{reader(5), reader(6)}, wantOverlaps: 1},
		{
			name:            "a reader gets the writer's token",
			grants:          chaos.History{writer(5), reader(5)},
			wantOverlaps:    1,
			wantTokenFaults: 1,
		},
		{
			name:            "a writer gets the reader's token",
			grants:          chaos.History{reader(5), writer(5)},
			wantOverlaps:    1,
			wantTokenFaults: 1,
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			var history chaos.History
			for i, grant := range tt.grants {
				grant.Actor, grant.Kind = strconv.Itoa(i+1), chaos.Acquired
				history = append(history, chaos.Event{Actor: grant.Actor, Kind: chaos.Asked}, grant)
			}

			verdict := check.Judge(history, check.Criteria{})

			assert.Equal(t, tt.wantOverlaps, verdict.Overlaps, "overlaps")
			assert.Equal(t, tt.wantTokenFaults, verdict.TokenFaults, "token faults")
		})
	}
}

func TestMostHoldersReturnsThePeak(t *testing.T) {
	history := chaos.History{
		{Actor: "1", Kind: chaos.Acquired},
		{Actor: "1", Kind: chaos.Began}, // a paused client is still in the critical section
		{Actor: "1", Kind: chaos.Expired},
		{Actor: "2", Kind: chaos.Acquired}, // the peak: clients 1 and 2
		{Actor: "1", Kind: chaos.Died},
		{Actor: "2", Kind: chaos.Left},
		{Actor: "3", Kind: chaos.Acquired},
	}

	assert.Equal(t, 2, check.MostHolders(history))
}
