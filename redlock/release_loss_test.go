package redlock_test

import (
	"context"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
)

func TestDoReportsALossThatOnlyTheReleaseFinds(t *testing.T) {
	kinds := map[string]redlock.Option{
		"exclusive":    redlock.WithExclusive(),
		"reader":       redlock.WithShared(),
		"slot":         redlock.WithSlots(3),
		"minimum hold": redlock.WithMinHold(time.Minute),
	}
	for kind, opt := range kinds {
		for loss, value := range map[error]string{redlock.ErrLost: "rival", redlock.ErrExpired: ""} {
			t.Run(kind+"/"+loss.Error(), func(t *testing.T) {
				m, client := clientInMemory(t, opt)

				err := client.Do(t.Context(), "lock", func(_ context.Context, l *redlock.Lock) error {
					m.putSlot(l.Slot(), value, 0, 1, 2, 3, 4)
					return nil
				})

				requireOnlyError(t, err, loss)
				assertOutcome(t, err, redlock.ErrFinishedLate)
				require.NotContains(t, err.Error(), expiryHint)
			})
		}
	}
}

func TestDoAddsALossThatTheReleaseFindsToTheFunctionsError(t *testing.T) {
	m, client := clientInMemory(t)

	err := client.Do(t.Context(), "lock", func(context.Context, *redlock.Lock) error {
		m.putOnAll("lock", "rival")
		return errCaller
	})

	require.ErrorIs(t, err, errCaller)
	require.ErrorIs(t, err, redlock.ErrLost)
	assertOutcome(t, err, nil)
}

func TestDoReportsALossThatTheFunctionsOwnReleaseFinds(t *testing.T) {
	m, client := clientInMemory(t)

	err := client.Do(t.Context(), "lock", func(ctx context.Context, l *redlock.Lock) error {
		defer l.Release(ctx)
		m.putOnAll("lock", "rival")
		return nil
	})

	requireOnlyError(t, err, redlock.ErrLost)
	assertOutcome(t, err, redlock.ErrFinishedLate)
}

func TestDoReportsARevocationThatTheReleaseFinds(t *testing.T) {
	_, client := clientInMemory(t)

	err := client.Do(t.Context(), "lock", func(ctx context.Context, _ *redlock.Lock) error {
		status, err := client.Status(ctx, "lock")
		require.NoError(t, err)
		require.ErrorIs(t, client.Revoke(ctx, status.Holders, redlock.WithMaxWait(0)), redlock.ErrHeld)
		return nil
	})

	require.ErrorIs(t, err, redlock.ErrRevoked)
	assertOutcome(t, err, redlock.ErrFinishedLate)
}

func TestOuterDoReportsALossDuringAReentrantDo(t *testing.T) {
	m, client := clientInMemory(t, redlock.WithReentrant())

	err := client.Do(t.Context(), "lock", func(ctx context.Context, _ *redlock.Lock) error {
		return client.Do(ctx, "lock", func(context.Context, *redlock.Lock) error {
			m.deleteOnAll("lock")
			return nil
		})
	})

	assertOutcome(t, err, redlock.ErrFinishedLate)
}

func TestDoReportsNoLossIfTheKeysExpireDuringTheRelease(t *testing.T) {
	var released error
	trace := &redlock.Trace{Released: func(_ string, _ time.Duration, err error) { released = err }}
	m, client := clientInMemory(t, redlock.WithTrace(trace))

	err := client.Do(t.Context(), "lock", func(_ context.Context, l *redlock.Lock) error {
		m.clock.Advance(l.Remaining() - time.Millisecond)
		m.before = beforeOp(transport.OpRelease, func() { m.clock.Advance(defaultMasterTimeout / 2) })
		return nil
	})

	require.ErrorIs(t, released, redlock.ErrExpired)
	require.NoError(t, err)
}

func TestDoReportsNoLossIfOnlyAMinorityLacksTheKey(t *testing.T) {
	m, client := clientInMemory(t)

	require.NoError(t, client.Do(t.Context(), "lock", func(context.Context, *redlock.Lock) error {
		m.deleteKey("lock", 0, 1)
		m.setFault(failOn(errDown, 2))
		return nil
	}))
}

// Nothing interrupted the function, so another term would repeat work that is finished.
func TestLeadReturnsTheFunctionsResultIfOnlyTheReleaseFindsALoss(t *testing.T) {
	m, client := clientInMemory(t)
	terms := 0

	err := client.Lead(t.Context(), "lock", func(context.Context, *redlock.Lock) error {
		terms++
		require.Equal(t, 1, terms)
		m.deleteOnAll("lock")
		return nil
	})

	require.NoError(t, err)
}
