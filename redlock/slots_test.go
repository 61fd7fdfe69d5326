package redlock_test

import (
	"testing"

	"github.com/quorumlock/quorumlock/internal/keyspace"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

func TestSlotOfReversesSlotKey(t *testing.T) {
	beyond := transport.SlotKey("a", redlock.MaxSlots)
	for _, name := range []string{"a", "{a}b", "b{a}", "a:slot:1", "{a}:slot:01", "{a}:slot:0", beyond} {
		for _, slot := range []int{0, 1, redlock.MaxSlots - 1} {
			if gotName, gotSlot := keyspace.SlotOf(transport.SlotKey(name, slot)); gotName != name || gotSlot != slot {
				t.Errorf("slot %d of %q: got slot %d of %q", slot, name, gotSlot, gotName)
			}
		}
	}
}
