package redlock_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock"
)

// passTime advances the clock by d, in steps that are short enough for each extension to be on time.
// It must run in a synctest bubble.
func (m *memoryMasters) passTime(d time.Duration) {
	const step = 25 * time.Millisecond
	for range d / step {
		synctest.Wait()
		m.clock.Advance(step)
	}
}

func TestReentrantCallGetsTheLeaseThatItAsksFor(t *testing.T) {
	short := redlock.WithTTL(2 * time.Second)
	outers := map[string][]redlock.Option{
		"a short TTL":   {short},
		"a short limit": {short, redlock.WithAutoExtend(5 * time.Second)},
		"a short hold":  {redlock.WithTTL(200 * time.Millisecond), redlock.WithMinHold(2 * time.Second), redlock.WithMasterTimeout(time.Second)},
		"a reader":      {short, redlock.WithShared()},
	}
	inners := map[string]struct {
		opt      redlock.Option
		wantHint bool
	}{
		"WithAutoExtend": {opt: redlock.WithAutoExtend(time.Minute)},
		"WithTTL":        {opt: redlock.WithTTL(time.Minute), wantHint: true},
	}
	for outerName, opts := range outers {
		for innerName, inner := range inners {
			t.Run(outerName+"/"+innerName, inBubble(func(t *testing.T) {
				m, client := clientInMemory(t)
				outer := mustAcquire(t, client, "lock", opts...)
				m.passTime(1800 * time.Millisecond)

				err := client.Do(outer.Context(), "lock", func(ctx context.Context, _ *redlock.Lock) error {
					m.passTime(59 * time.Second)
					require.NoError(t, context.Cause(ctx))
					m.passTime(time.Second)
					return ctx.Err()
				}, redlock.WithReentrant(), redlock.WithShared(), inner.opt) // a writer can reenter as a reader too

				requireOnlyError(t, err, redlock.ErrExpired)
				if !inner.wantHint {
					assert.NotContains(t, err.Error(), expiryHint)
				}
			}))
		}
	}
}

func TestReentrantCallExtendsOnlyUntilItsRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, client := clientInMemory(t)
		outer := mustAcquire(t, client, "lock")
		set, err := client.AcquireAll(outer.Context(), []string{"lock", "other"},
			redlock.WithReentrant(), redlock.WithAutoExtend(redlock.NoLimit))
		require.NoError(t, err)
		m.passTime(time.Minute)

		require.NoError(t, set.Release(t.Context()))

		require.NoError(t, outer.Err())
		m.passTime(redlock.DefaultTTL)
		require.ErrorIs(t, outer.Err(), redlock.ErrExpired)
	})
}

func TestReentrantCallWithoutOptionsKeepsTheOuterLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, client := clientInMemory(t, redlock.WithReentrant(), redlock.WithTTL(time.Minute), redlock.WithMinHold(time.Second))
		outer := mustAcquire(t, client, "lock", redlock.WithTTL(2*time.Second), redlock.WithMinHold(0))
		inner := mustTryAcquire(t, outer.Context(), client, "lock")

		m.passTime(2 * time.Second)

		require.ErrorIs(t, inner.Err(), redlock.ErrExpired)
	})
}

func TestReentrantCallIsRefusedIfItAsksForAStrongerLock(t *testing.T) {
	for name, opt := range map[string]redlock.Option{
		"WithMinHold":     redlock.WithMinHold(time.Second),
		"WithQuorum":      redlock.WithQuorum(4),
		"WithDriftFactor": redlock.WithDriftFactor(0.2),
		"WithRejoinDelay": redlock.WithRejoinDelay(time.Minute),
	} {
		t.Run(name, func(t *testing.T) {
			m, client := clientInMemory(t, redlock.WithReentrant())
			m.clock.Advance(time.Hour) // past the rejoin delay
			plain, strong := mustAcquire(t, client, "plain"), mustAcquire(t, client, "strong", opt)

			_, err := client.Acquire(plain.Context(), "plain", opt)

			requireOnlyError(t, err, redlock.ErrInvalid)
			require.ErrorContains(t, err, name+" to the outer call")
			require.NoError(t, errorOf(client.Acquire(strong.Context(), "strong", opt)))
		})
	}
}
