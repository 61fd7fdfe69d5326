package fence_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"pgregory.net/rapid"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

// A holder adds 1 to a resource, by a read and a later write.
type holder struct {
	token     redlock.Token
	hasRead   bool // it has read, and will write next
	valueRead int
}

// A run is the result of a schedule of reads and writes.
type run struct {
	log          []string
	acknowledged int // number of accepted writes
	refused      int // number of refused reads and writes
	final        int // the resource's value at the end
}

// lost returns the number of lost updates. The value starts at 0, and each accepted write should add 1.
func (r *run) lost() int { return r.acknowledged - r.final }

// interleave lets holders with random tokens run their operations in a random order. A holder that
// is refused starts again with the same token.
func interleave(t *rapid.T, on resource) *run {
	const minHolders, maxHolders = 2, 4
	const minSteps, maxSteps = 2, 16

	tokens := rapid.SliceOfNDistinct(rapid.Uint64Range(1, 9), minHolders, maxHolders, rapid.ID).Draw(t, "tokens")
	var holders []*holder
	for _, token := range tokens {
		holders = append(holders, &holder{token: redlock.Token(token)})
	}

	// The schedule says which holder takes each step.
	schedule := rapid.SliceOfN(rapid.IntRange(0, len(holders)-1), minSteps, maxSteps).Draw(t, "schedule")
	r := new(run)
	for _, i := range schedule {
		r.step(t, on, holders[i])
	}

	var err error
	r.final, err = on.read(t.Context(), redlock.Token(slices.Max(tokens)))
	require.NoError(t, err)
	return r
}

// step runs the next operation of one holder.
func (r *run) step(t *rapid.T, on resource, h *holder) {
	var err error
	if h.hasRead {
		err = on.write(t.Context(), h.token, h.valueRead+1)
		r.log = append(r.log, fmt.Sprintf("%d writes %d: %v", h.token, h.valueRead+1, err))
		if err == nil {
			r.acknowledged++
		}
		h.hasRead = false
	} else {
		h.valueRead, err = on.read(t.Context(), h.token)
		r.log = append(r.log, fmt.Sprintf("%d reads %d: %v", h.token, h.valueRead, err))
		h.hasRead = err == nil
	}

	if errors.Is(err, fence.ErrStale) {
		r.refused++
		return
	}
	require.NoError(t, err)
}

func TestReadModifyWriteLosesNoUpdate(t *testing.T) {
	eachGuard(t, func(t *testing.T, newResource func(testing.TB) resource) {
		written, refused := 0, 0

		rapid.Check(t, func(rt *rapid.T) {
			r := interleave(rt, newResource(t))

			require.Zero(rt, r.lost(), "lost updates, out of %d:\n%s", r.acknowledged, strings.Join(r.log, "\n"))
			written += r.acknowledged
			refused += r.refused
		})

		assert.Positive(t, written, "the schedules must include accepted writes")
		assert.Positive(t, refused, "the schedules must include refused operations")
	})
}

// unguardedReads is a resource with a common bug: only writes use the guard.
type unguardedReads struct {
	guard fence.Guard
	value int
}

func (w *unguardedReads) read(context.Context, redlock.Token) (int, error) { return w.value, nil }

func (w *unguardedReads) write(ctx context.Context, token redlock.Token, value int) error {
	return w.guard.Do(ctx, token, func() error {
		w.value = value
		return nil
	})
}

// The schedules of TestReadModifyWriteLosesNoUpdate can find this bug. Two reads and two accepted
// writes are enough.
func TestGuardingOnlyWritesLosesAnUpdate(t *testing.T) {
	runs := rapid.Custom(func(rt *rapid.T) *run { return interleave(rt, new(unguardedReads)) })

	for seed := range 10_000 {
		r := runs.Example(seed)
		minimal := len(r.log) == 4 && r.refused == 0
		if minimal && r.lost() > 0 {
			t.Log(strings.Join(r.log, "\n"))
			return
		}
	}
	assert.Fail(t, "no schedule of four accepted steps loses an update")
}

func TestConcurrentHoldersLoseNoUpdate(t *testing.T) {
	const holders, rounds = 8, 5
	const largestToken = holders // the tokens start at 1
	eachGuard(t, func(t *testing.T, newResource func(testing.TB) resource) {
		r := newResource(t)

		var all sync.WaitGroup
		acknowledged := make([]int, holders)
		for i := range holders {
			token := redlock.Token(i + 1)
			all.Go(func() { acknowledged[i] = incrementUntilStale(t, r, token, rounds) })
		}
		all.Wait()

		want := 0
		for _, n := range acknowledged {
			want += n
		}
		assert.Equal(t, rounds, acknowledged[holders-1], "the holder with the largest token must never be refused")
		got, err := r.read(t.Context(), largestToken)
		require.NoError(t, err)
		assert.Equal(t, want, got, "the value must count every accepted update")
	})
}

// incrementUntilStale adds 1 to r up to limit times, and returns the number of accepted writes. Any error
// other than ErrStale fails the test.
func incrementUntilStale(t *testing.T, r resource, token redlock.Token, limit int) (accepted int) {
	for range limit {
		value, err := r.read(t.Context(), token)
		if err == nil {
			err = r.write(t.Context(), token, value+1)
		}
		if err != nil {
			assert.ErrorIs(t, err, fence.ErrStale)
			break
		}
		accepted++
	}
	return accepted
}
