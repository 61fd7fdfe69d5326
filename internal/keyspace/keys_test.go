package keyspace_test

import (
	"slices"
	"testing"

	"github.com/quorumlock/quorumlock/internal/keyspace"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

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
