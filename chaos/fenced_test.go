package chaos

import (
	"fmt"
	"math"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

// The harness must exercise the guard that users get, so the store cannot track tokens by itself.
func TestFencedStoreLetsPackageFenceDecide(t *testing.T) {
	const staleToken, currentToken = 33, 34
	const staleValue, currentValue = 8, 7
	value := fence.NewValue(0)
	store := NewFenced(GuardReadsWrites, value)
	require.NoError(t, value.Write(t.Context(), currentToken, currentValue)) // bypasses the store

	err := store.Write(t.Context(), staleToken, Snapshot{}, staleValue)
	assert.ErrorIs(t, err, ErrStale)

	found, err := store.Read(t.Context(), currentToken)
	require.NoError(t, err)
	assert.Equal(t, currentValue, found.Value)
}

// Other locks can issue any int64, including tokens that are not positive or too large for a float64.
func TestFencedStoreOrdersTheTokensOfOtherLocks(t *testing.T) {
	tokens := []redlock.Token{math.MinInt64, -1, 0, 1, 1 << 53, math.MaxInt64 - 1}

	for _, guard := range []Guard{GuardWrites, GuardReadsWrites} {
		for _, token := range tokens {
			t.Run(fmt.Sprintf("%s/%d", guard, token), func(t *testing.T) {
				store := NewMemory(guard, 0)
				require.NoError(t, store.Write(t.Context(), token, Snapshot{}, 1), "the first token")
				require.NoError(t, store.Write(t.Context(), token, Snapshot{}, 1), "the same token")
				require.NoError(t, store.Write(t.Context(), token+1, Snapshot{}, 1), "a larger token")

				err := store.Write(t.Context(), token, Snapshot{}, 2)

				assert.EqualError(t, err, fmt.Sprintf("stale fencing token: %d is smaller than %d", token, token+1))
			})
		}
	}
}
