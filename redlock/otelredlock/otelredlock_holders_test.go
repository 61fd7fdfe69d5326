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
			f := newFixture(t)
			for range 2 {
				_, err := f.locks.Acquire(t.Context(), "a", kind)
				require.NoError(t, err)
			}

			f.locks.Expire("a")

			// Each key is "name unit {attributes}", and each value counts measurements.
			f.assertMeasured(t, map[string]int{
				"redlock.acquire.duration s {}":            2,
				"redlock.lost {lock} {error.type=expired}": 2,
			})
		})
	}
}
