package clock_test

import (
	"context"
	"errors"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
)

func TestWithTimeoutExpiresByItsClock(t *testing.T) {
	v := clock.NewVirtual(noon)
	ctx, cancel := clock.WithTimeout(context.Background(), v, 10*time.Second)
	defer cancel()

	v.Advance(10*time.Second - 1)
	require.NoError(t, ctx.Err())
	require.NoError(t, context.Cause(ctx))

	v.Advance(1)
	select {
	case <-ctx.Done():
	default:
		require.Fail(t, "the context is not done when Advance returns")
	}

	cancel()
	late, cancelLate := context.WithCancel(ctx)
	defer cancelLate()
	assert.Equal(t, context.DeadlineExceeded, ctx.Err(), "cancel must not change the error")
	assert.Equal(t, context.DeadlineExceeded, late.Err(), "a context derived after the timeout")
}

func TestWithTimeoutReportsTheDeadlineOfItsParent(t *testing.T) {
	v := clock.NewVirtual(noon)
	outer, cancelOuter := clock.WithTimeout(context.Background(), v, time.Second)
	defer cancelOuter()
	inner, cancelInner := clock.WithTimeout(outer, v, time.Minute)
	defer cancelInner()

	v.Advance(time.Second)

	assert.Equal(t, context.DeadlineExceeded, inner.Err())
}

// assertIdenticalError compares errors with ==, as callers do with a context's errors. ErrorIs
// would accept a wrapped error, and Equal a copy.
func assertIdenticalError(t *testing.T, want, got error) {
	t.Helper()
	identical := got == want
	assert.True(t, identical, "got error %#v, want %#v", got, want)
}

// The test never waits, so both the context and a derived one must be done by the time end returns.
func TestWithTimeoutIsCanceledSynchronously(t *testing.T) {
	lost := errors.New("lost")

	// triggers holds the three things that can end the context.
	type triggers struct {
		clock        *clock.Virtual
		cancelParent context.CancelCauseFunc
		cancel       context.CancelFunc
	}
	tests := map[string]struct {
		end                func(triggers)
		wantErr, wantCause error
	}{
		"its clock": {
			end:       func(tr triggers) { tr.clock.Advance(time.Hour) },
			wantErr:   context.DeadlineExceeded,
			wantCause: context.DeadlineExceeded,
		},
		"its parent": {
			end:       func(tr triggers) { tr.cancelParent(lost) },
			wantErr:   context.Canceled,
			wantCause: lost,
		},
		"its cancel": {
			end:       func(tr triggers) { tr.cancel() },
			wantErr:   context.Canceled,
			wantCause: context.Canceled,
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			v := clock.NewVirtual(noon)
			parent, cancelParent := context.WithCancelCause(context.Background())
			defer cancelParent(nil)
			ctx, cancel := clock.WithTimeout(parent, v, time.Minute)
			defer cancel()
			derived, cancelDerived := context.WithCancel(ctx)
			defer cancelDerived()

			test.end(triggers{clock: v, cancelParent: cancelParent, cancel: cancel})

			assertIdenticalError(t, test.wantErr, ctx.Err())
			assertIdenticalError(t, test.wantCause, context.Cause(ctx))
			assert.Error(t, derived.Err()) // a derived context shows a timeout only in its cause
			assertIdenticalError(t, test.wantCause, context.Cause(derived))

			v.Advance(time.Hour) // a later timeout changes nothing
			assertIdenticalError(t, test.wantErr, ctx.Err())
		})
	}
}

func TestWithTimeoutExpiresAtOnceWithoutADuration(t *testing.T) {
	for _, d := range []time.Duration{0, -time.Second} {
		ctx, cancel := clock.WithTimeout(context.Background(), clock.NewVirtual(noon), d)

		assert.Equal(t, context.DeadlineExceeded, ctx.Err(), "WithTimeout(%v)", d)
		cancel()
	}
}

// No context is ever canceled, so a goroutine that watched one would stay blocked, and synctest
// would fail the test.
func TestWithTimeoutStartsNoGoroutine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		parent, cancelParent := context.WithCancel(context.Background())
		_ = cancelParent // keeps go vet quiet

		for range 10 {
			ctx, cancel := clock.WithTimeout(parent, clock.NewVirtual(noon), time.Minute)
			_, cancelDerived := context.WithCancel(ctx)
			_, _ = cancel, cancelDerived
		}
	})
}

// A countingClock counts the pending timers, and all that were created.
type countingClock struct {
	clock.Clock
	pending, created atomic.Int64
}

func (c *countingClock) AfterFunc(d time.Duration, f func()) func() bool {
	c.pending.Add(1)
	c.created.Add(1)
	stop := c.Clock.AfterFunc(d, f)
	return func() bool {
		prevented := stop()
		if prevented {
			c.pending.Add(-1)
		}
		return prevented
	}
}

func TestWithTimeoutCancelStopsItsTimer(t *testing.T) {
	c := &countingClock{Clock: clock.NewVirtual(noon)}

	_, cancel := clock.WithTimeout(context.Background(), c, time.Minute)
	require.Equal(t, int64(1), c.pending.Load(), "timers before cancel")

	cancel()
	cancel() // a second call is harmless
	assert.Zero(t, c.pending.Load(), "timers after cancel")
}

func TestWithTimeoutLeavesNoTimerIfItsParentIsAlreadyCanceled(t *testing.T) {
	c := &countingClock{Clock: clock.NewVirtual(noon)}
	parent, cancelParent := context.WithCancel(context.Background())
	cancelParent()

	_, cancel := clock.WithTimeout(parent, c, time.Minute)
	defer cancel()

	assert.Zero(t, c.pending.Load())
}

// Callers compare a deadline with time.Now, so it must be in real time. Each case has a timeout of one
// minute, which takes two minutes on a clock at half speed. On a virtual clock it takes an unknown
// time, so only the parent's deadline applies.
func TestWithTimeoutReturnsADeadlineInPackageTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		now := time.Now()
		slow := clock.NewSkewed(clock.Runtime())
		slow.Step(-time.Hour)
		require.NoError(t, slow.SetRate(0.5))
		early, cancelEarly := context.WithDeadline(t.Context(), now.Add(time.Second))
		defer cancelEarly()
		late, cancelLate := context.WithDeadline(t.Context(), now.Add(time.Hour))
		defer cancelLate()

		tests := map[string]struct {
			parent context.Context
			clock  clock.Clock
			want   time.Time // zero for no deadline
		}{
			"the real time": {
				parent: t.Context(), clock: clock.Runtime(), want: now.Add(time.Minute),
			},
			"a clock at half speed, an hour behind": {
				parent: t.Context(), clock: slow, want: now.Add(2 * time.Minute),
			},
			"a virtual clock": {
				parent: t.Context(), clock: clock.NewVirtual(noon), want: time.Time{},
			},
			"a virtual clock behind a skewed one": {
				parent: t.Context(), clock: clock.NewSkewed(clock.NewVirtual(noon)), want: time.Time{},
			},
			"an earlier parent": {
				parent: early, clock: slow, want: now.Add(time.Second),
			},
			"a later parent": {
				parent: late, clock: clock.Runtime(), want: now.Add(time.Minute),
			},
			"a later parent of a slow clock": {
				parent: late, clock: slow, want: now.Add(2 * time.Minute),
			},
			"a later parent of a virtual clock": {
				parent: late, clock: clock.NewVirtual(noon), want: now.Add(time.Hour),
			},
			"a virtual clock behind two others": {
				parent: t.Context(),
				clock:  clock.NewSkewed(clock.NewSkewed(clock.NewVirtual(noon))),
				want:   time.Time{},
			},
			"a slow clock behind a skewed one": {
				parent: t.Context(), clock: clock.NewSkewed(slow), want: now.Add(2 * time.Minute),
			},
			"a parent of a virtual clock": {
				parent: early, clock: clock.NewVirtual(noon), want: now.Add(time.Second),
			},
		}
		for name, test := range tests {
			ctx, cancel := clock.WithTimeout(test.parent, test.clock, time.Minute)

			got, ok := ctx.Deadline()

			assert.Equal(t, !test.want.IsZero(), ok, "%s: whether there is a deadline", name)
			assert.WithinDuration(t, test.want, got, 0, name)
			cancel()
		}
	})
}

func TestWithTimeoutKeepsTheValuesOfItsParent(t *testing.T) {
	type key struct{}
	parent := context.WithValue(t.Context(), key{}, "value")

	ctx, cancel := clock.WithTimeout(parent, clock.NewVirtual(noon), time.Minute)
	defer cancel()

	assert.Equal(t, "value", ctx.Value(key{}))
}
