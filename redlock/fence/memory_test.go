package fence_test

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

func TestDoRecordsTheTokenEvenIfTheOperationFails(t *testing.T) {
	// requireRecorded checks that g has recorded laterToken and is still usable: it refuses a smaller token
	// and an invalid one, and accepts laterToken again.
	requireRecorded := func(t *testing.T, g *fence.Guard) {
		t.Helper()
		notRun := func() error {
			assert.Fail(t, "a refused operation ran")
			return nil
		}
		requireStale(t, g.Do(t.Context(), ourToken, notRun), fence.StaleError{Token: ourToken, Seen: laterToken})
		require.ErrorIs(t, g.Do(t.Context(), 0, notRun), redlock.ErrInvalid)
		require.NoError(t, g.Do(t.Context(), laterToken, noop))
	}

	t.Run("success", func(t *testing.T) {
		var g fence.Guard

		err := g.Do(t.Context(), laterToken, noop)

		assert.NoError(t, err)
		requireRecorded(t, &g)
	})

	t.Run("error", func(t *testing.T) {
		var g fence.Guard

		err := g.Do(t.Context(), laterToken, func() error { return errFailure })

		assert.Same(t, errFailure, err)
		requireRecorded(t, &g)
	})

	t.Run("panic", func(t *testing.T) {
		var g fence.Guard

		assert.PanicsWithValue(t, errFailure, func() {
			g.Do(t.Context(), laterToken, func() error { panic(errFailure) })
		})

		requireRecorded(t, &g)
	})
}

func TestDoRunsOneOperationAtATime(t *testing.T) {
	var g fence.Guard
	var running atomic.Int32
	operation := func() error {
		concurrent := running.Add(1)
		defer running.Add(-1)
		assert.Equal(t, int32(1), concurrent, "operations running at once")
		runtime.Gosched() // gives another operation a chance to overlap
		return nil
	}

	var all sync.WaitGroup
	for range 8 {
		all.Go(func() {
			for range 50 {
				assert.NoError(t, g.Do(t.Context(), ourToken, operation))
			}
		})
	}
	all.Wait()
}

func TestGuardsSeparateResources(t *testing.T) {
	var g fence.Guards

	err := g.Do(t.Context(), "a", laterToken, func() error {
		return g.Do(t.Context(), "b", ourToken, noop) // while the operation on "a" is running
	})

	require.NoError(t, err)
	requireStale(t, g.Do(t.Context(), "a", ourToken, noop), fence.StaleError{Token: ourToken, Seen: laterToken})
	assert.NoError(t, g.Do(t.Context(), "b", ourToken, noop))
}

func TestGuardsReturnTheOperationsErrorAndKeepItsToken(t *testing.T) {
	methods := map[string]func(*fence.Guards, context.Context, string, redlock.Token, func() error) error{
		"Do":   (*fence.Guards).Do,
		"Read": (*fence.Guards).Read,
	}
	for name, call := range methods {
		t.Run(name, func(t *testing.T) {
			for _, failure := range assortedErrors {
				var g fence.Guards
				fail := func() error { return failure }

				err := call(&g, t.Context(), "a", laterToken, fail)

				assertSameError(t, failure, err)
				requireStale(t, call(&g, t.Context(), "a", ourToken, fail), fence.StaleError{Token: ourToken, Seen: laterToken})
				require.ErrorIs(t, call(&g, t.Context(), "a", 0, fail), redlock.ErrInvalid)
			}
		})
	}
}

func TestValueReturnsNothingToAStaleReader(t *testing.T) {
	var v fence.Value[string]
	require.NoError(t, v.Write(t.Context(), laterToken, "new"))

	got, err := v.Read(t.Context(), ourToken)

	assert.ErrorIs(t, err, fence.ErrStale)
	assert.Empty(t, got)
}
