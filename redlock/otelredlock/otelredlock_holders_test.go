package otelredlock_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock"
)

func TestTraceCountsEachOfSeveralHolders(t *testing.T) {
	kinds := map[string]redlock.Option{"slots": redlock.WithSlots(2), "shared": redlock.WithShared()}
	for name, kind := range kinds {
		t.Run(name, func(t *testing.T) {
			s := newSetup(t)
			for range 2 {
				_, err := s.locks.Acquire(t.Context(), "a", kind)
				require.NoError(t, err)
			}

			s.locks.Expire("a")

			s.assertMeasured(t, map[string]int{
				"redlock.acquire.duration s {}":            2,
				"redlock.lost {lock} {error.type=expired}": 2,
			})
		})
	}
}
