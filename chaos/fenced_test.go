package chaos

import (
	"errors"
	"fmt"
	"math"
	"testing"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

func TestFencedStoreLetsPackageFenceDecide(t *testing.T) {
	value := fence.NewValue(0)
	store := NewFenced(GuardReadsWrites, value)
	if err := value.Write(34, 7); err != nil {
		t.Fatal(err)
	}
	if err := store.Write(33, Snapshot{}, 8); !errors.Is(err, ErrStale) {
		t.Errorf("a write with an older token: %v", err)
	}
	if found, err := store.Read(34); err != nil || found.Value != 7 {
		t.Errorf("a read finds %+v, %v", found, err)
	}
}

func TestFencedStoreOrdersTheTokensOfOtherLocks(t *testing.T) {
	for _, guard := range []Guard{GuardWrites, GuardReadsWrites} {
		for _, first := range []redlock.Token{math.MinInt64, -1, 0, 1, 1 << 53, math.MaxInt64 - 1} {
			store := NewMemory(guard, 0)
			for _, token := range []redlock.Token{first, first, first + 1} {
				if err := store.Write(token, Snapshot{}, 1); err != nil {
					t.Errorf("guard %s, token %d: %v", guard, token, err)
				}
			}
			want := fmt.Sprintf("stale fencing token: %d is smaller than %d", first, first+1)
			if err := store.Write(first, Snapshot{}, 2); fmt.Sprint(err) != want {
				t.Errorf("guard %s: the error is %v, want %s", guard, err, want)
			}
		}
	}
}
