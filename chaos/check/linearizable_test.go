package check

import (
	"testing"

	"pgregory.net/rapid"

	"github.com/quorumlock/quorumlock/chaos"
)

func TestLinearizableAcceptsOnlyHistoriesWithASerialOrder(t *testing.T) {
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
	for _, test := range []struct {
		name    string
		history chaos.History
		want    bool
	}{
		{"nothing happened", nil, true},
		{"one after the other", chaos.History{read("1", 0), wrote("1", 1), read("2", 1), wrote("2", 2)}, true},
		{"both read before either wrote", chaos.History{read("1", 0), read("2", 0), wrote("2", 1), wrote("1", 1)}, false},
		{"the second was refused", chaos.History{read("1", 0), read("2", 0), wrote("2", 1), refused("1")}, true},
		{"a read of a value that was never written", chaos.History{read("1", 7)}, false},
		{"a read of an old value", chaos.History{read("1", 0), wrote("1", 1), read("2", 0)}, false},
		{"two writes of one client", chaos.History{read("1", 0), wrote("1", 1), wrote("1", 2), read("2", 2)}, true},
		{"a wrong read before a right one", chaos.History{read("1", 7), read("1", 0)}, false},
		{"each slot has its own value", chaos.History{read("1", 0), wrote("1", 1), inSlot1(read("2", 0))}, true},
		{"a wrong read in the second slot", chaos.History{read("1", 0), inSlot1(read("2", 7))}, false},
	} {
		if got := Linearizable(test.history, 0); got != test.want {
			t.Errorf("%s: %t, want %t", test.name, got, test.want)
		}
	}
}

func TestLinearizableAgreesWithLostUpdates(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		h, initial := drawHistory(t)
		v := Judge(h, Criteria{Guard: chaos.NoGuard, Reached: true})
		if serial := Linearizable(h, initial); serial != (v.LostUpdates == 0) {
			t.Fatalf("%d lost updates, serial %t: %v", v.LostUpdates, serial, h)
		}
	})
}
