package keyspace_test

import (
	"slices"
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

func TestCountedByReturnsEachLockOfACounter(t *testing.T) {
	for counter, want := range map[string][]string{
		transport.CounterKey("a"): {"{a}", "a"}, transport.CounterKey("{a}b"): {"{a}b"}, transport.SharedCounterKey("a"): nil,
	} {
		if got := keyspace.CountedBy(counter); !slices.Equal(got, want) || keyspace.IsSharedCounter(counter) != (want == nil) {
			t.Errorf("%s: %q, want %q; shared: %v", counter, got, want, keyspace.IsSharedCounter(counter))
		}
	}
}

func TestCompareKeepsTheSlotsOfALockTogether(t *testing.T) {
	want := []string{"a", transport.SlotKey("a", 2), transport.SlotKey("a", 10), "b"}
	if got := slices.SortedFunc(slices.Values(slices.Sorted(slices.Values(want))), keyspace.Compare); !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}
