package redlock_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
)

// A hold that is longer than the TTL is placed by an extension, after the masters have granted the
// lock. In these tests, that extension fails or is never sent.

func TestAcquireReportsWhyItCouldNotPlaceItsHold(t *testing.T) {
	const maxWait = 2 * time.Second
	const denied = serverError("NOPERM this user has no permissions")
	tests := map[string]struct {
		injectFault func(*memoryMasters)
		want        error
		maxTime     time.Duration
	}{
		"the masters stay silent": {
			injectFault: func(m *memoryMasters) { m.setFault(onlyForOp(transport.OpExtend, failOn(errRequestLost, 0, 1, 2))) },
			want:        redlock.ErrNoQuorum,
			maxTime:     11 * time.Second, // the first lease, which outlasts the wait
		},
		"the masters need an operator": {
			injectFault: func(m *memoryMasters) { m.setFault(onlyForOp(transport.OpExtend, failOn(denied, 0, 1, 2))) },
			want:        denied,
		},
		"another client has taken the lock": {
			injectFault: func(m *memoryMasters) { m.putOnAll("lock", "rival") },
			want:        redlock.ErrHeld,
			maxTime:     maxWait + time.Second,
		},
	}
	for name, test := range tests {
		t.Run(name, inBubble(func(t *testing.T) {
			var refusals []error
			trace := &redlock.Trace{Refused: func(_ string, err error) { refusals = append(refusals, err) }}
			m, client := clientInMemory(t, redlock.WithTTL(10*time.Second), redlock.WithMinHold(longHold))
			m.before = beforeOp(transport.OpExtend, func() { test.injectFault(m) })

			took, err := m.measure(t, 10*time.Millisecond, func() error {
				return errorOf(client.Acquire(t.Context(), "lock", redlock.WithMaxWait(maxWait), redlock.WithTrace(trace)))
			})

			assert.ErrorIs(t, err, test.want)
			assert.LessOrEqual(t, took, test.maxTime)
			require.NotEmpty(t, refusals)
			assert.ErrorIs(t, refusals[0], test.want, "the traced refusal")
		}))
	}
}

func TestAcquirePausesBeforeItTriesToPlaceItsHoldAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, client := clientInMemory(t, redlock.WithTTL(10*time.Second), redlock.WithMinHold(longHold))
		m.before = beforeOp(transport.OpExtend, func() {
			if len(m.requests(transport.OpAcquire)) == 1 {
				m.deleteOnAll("lock")
			}
		})
		ctx, cancel := context.WithCancel(t.Context())
		acquired := acquireAsync(ctx, client.Acquire, "lock")

		synctest.Wait()
		cancel()

		err := (<-acquired).err
		assert.ErrorIs(t, err, context.Canceled)
		assert.ErrorContains(t, err, "minimum hold", "the last failure")
	})
}

// The job will not start, so its hold must not block the next run.
func TestAcquireThatIsCanceledAtItsGrantLeavesNoHold(t *testing.T) {
	for _, hold := range []time.Duration{time.Second, time.Hour} {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		trace := &redlock.Trace{Granted: func(string, redlock.Token, time.Duration) { cancel() }}
		m, client := clientInMemory(t, redlock.WithMinHold(hold), redlock.WithTrace(trace))

		_, err := client.Acquire(ctx, "lock")

		assert.ErrorIs(t, err, context.Canceled, "with a hold of %v", hold)
		assert.Empty(t, m.requests(transport.OpExtend))
		m.assertKeyCount(t, "lock", 0)
	}
}

func TestLeadWaitsForAnOperatorToAllowItsHold(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, client := clientInMemory(t, redlock.WithMinHold(longHold))
		m.fault = onlyForOp(transport.OpExtend, failOn(serverError("NOPERM this user has no permissions"), 0, 1, 2))
		terms := make(chan struct{}, 1)
		go client.Lead(t.Context(), "lock", func(ctx context.Context, _ *redlock.Lock) error {
			terms <- struct{}{}
			<-ctx.Done()
			return nil
		})
		m.advanceInSteps(t, 3*time.Second)
		require.Empty(t, terms)

		m.setFault(nil)
		m.advanceInSteps(t, 3*time.Second)

		assert.Len(t, terms, 1)
	})
}

func TestTryAcquireFailsIfItsLeaseExpiresBeforeItAsksForItsHold(t *testing.T) {
	m, client := clientInMemory(t, redlock.WithMinHold(longHold))
	pause := &redlock.Trace{Granted: func(string, redlock.Token, time.Duration) { m.clock.Advance(defaultLease) }}

	_, err := client.TryAcquire(t.Context(), "lock", redlock.WithTrace(pause))

	requireOnlyError(t, err, redlock.ErrExpired)
	m.assertKeyCount(t, "lock", 0)
}
