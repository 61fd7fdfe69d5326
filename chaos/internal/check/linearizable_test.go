package check

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/quorumlock/quorumlock/chaos"
)

func TestLinearizableAcceptsOnlyHistoriesWithASerialOrder(t *testing.T) {
	const initial = 0
	read := func(client string, value int) chaos.Event {
		return chaos.Event{Actor: client, Kind: chaos.Read, Value: value}
	}
	wrote := func(client string, value int) chaos.Event {
		return chaos.Event{Actor: client, Kind: chaos.Wrote, Value: value}
	}
	refused := func(client string) chaos.Event { return chaos.Event{Actor: client, Kind: chaos.Refused} }
	inSlot1 := func(e chaos.Event) chaos.Event {
		e.Slot = 1
		return e
	}

	tests := []struct {
		name    string
		history chaos.History
		want    bool
	}{
		{
			name:    "nothing happened",
			history: nil,
			want:    true,
		},
		{
			name:    "one after the other",
			history: chaos.History{read("1", 0), wrote("1", 1), read("2", 1), wrote("2", 2)},
			want:    true,
		},
		{
			name:    "both read before either wrote",
			history: chaos.History{read("1", 0), read("2", 0), wrote("2", 1), wrote("1", 1)},
			want:    false,
		},
		{
			name:    "the second was refused",
			history: chaos.History{read("1", 0), read("2", 0), wrote("2", 1), refused("1")},
			want:    true,
		},
		{
			name:    "a read of a value that was never written",
			history: chaos.History{read("1", 7)},
			want:    false,
		},
		{
			name:    "a read of an old value",
			history: chaos.History{read("1", 0), wrote("1", 1), read("2", 0)},
			want:    false,
		},
		{
			name:    "two writes of one client",
			history: chaos.History{read("1", 0), wrote("1", 1), wrote("1", 2), read("2", 2)},
			want:    true,
		},
		{
			name:    "a wrong read before a right one",
			history: chaos.History{read("1", 7), read("1", 0)},
			want:    false,
		},
		{
			name:    "each slot has its own value",
			history: chaos.History{read("1", 0), wrote("1", 1), inSlot1(read("2", 0))},
			want:    true,
		},
		{
			name:    "a wrong read in the second slot",
			history: chaos.History{read("1", 0), inSlot1(read("2", 7))},
			want:    false,
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			assert.Equal(t, tt.want, Linearizable(tt.history, initial))
		})
	}
}

// The two checkers must agree on random reads and writes of an unguarded register: a history is
// linearizable if and only if it loses no update.
func TestLinearizableAgreesWithLostUpdates(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		history, initial := drawHistory(t)

		verdict := Judge(history, Criteria{Guard: chaos.NoGuard, Reached: true})

		noUpdateIsLost := verdict.LostUpdates == 0
		require.Equal(t, noUpdateIsLost, Linearizable(history, initial), "history:\n%v", history)
	})
}
