package otelredlock_test

import (
	"testing"

	"github.com/quorumlock/quorumlock/redlock"
)

func TestTraceCountsEachOfSeveralHolders(t *testing.T) {
	for _, kind := range []redlock.Option{redlock.WithSlots(2), redlock.WithShared()} {
		s := newSetup(t)
		for range 2 {
			_, err := s.locks.Acquire(t.Context(), "a", kind)
			must(t, err)
		}
		s.locks.Expire("a")
		s.assertMeasured(t, map[string]int{"redlock.acquire.duration s {}": 2, "redlock.lost {lock} {error.type=expired}": 2})
	}
}
