package redlock_test

import (
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/internal/keyspace"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

func TestSlotOfReversesSlotKey(t *testing.T) {
	names := []string{
		"a", "{a}b", "b{a}",
		// These names resemble the key of a slot, but SlotKey returns none of them for a valid slot of "a".
		"a:slot:1", "{a}:slot:01", "{a}:slot:0", transport.SlotKey("a", redlock.MaxSlots),
	}
	for _, name := range names {
		for _, slot := range []int{0, 1, redlock.MaxSlots - 1} {
			key := transport.SlotKey(name, slot)

			gotName, gotSlot := keyspace.SlotOf(key)

			assert.Equal(t, name, gotName, "the name in %q", key)
			assert.Equal(t, slot, gotSlot, "the slot in %q", key)
		}
	}
}
