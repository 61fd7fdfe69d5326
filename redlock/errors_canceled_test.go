package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock"
)

// Workers take context.Canceled for a shutdown, so a lost lock must not match it.

func TestDoHidesOnlyTheCancellationThatALossCauses(t *testing.T) {
	results := map[string]func(context.Context) error{
		"the context's error": context.Context.Err,
		"the context's cause": context.Cause,
		"a wrapped error":     func(ctx context.Context) error { return fmt.Errorf("query: %w", ctx.Err()) },
		"a joined error":      func(ctx context.Context) error { return errors.Join(errDown, ctx.Err()) },
	}
	for name, result := range results {
		for loss, lose := range loseLockWith {
			t.Run(fmt.Sprintf("%s/%v", name, loss), func(t *testing.T) {
				m, client := clientInMemory(t)
				var own *fs.PathError

				err := client.Do(t.Context(), "lock", func(ctx context.Context, l *redlock.Lock) error {
					lose(m, l)
					own = &fs.PathError{Op: "read", Err: errors.Join(errCaller, result(ctx))}
					return own
				})

				requireOnlyError(t, err, loss)
				require.ErrorIs(t, err, errCaller)
				require.ErrorContains(t, err, own.Error())
				found, _ := errors.AsType[*fs.PathError](err)
				assert.Same(t, own, found)
			})
		}
	}
}

func TestDoMatchesCanceledAfterALossIfTheCallerCanceled(t *testing.T) {
	m, client := clientInMemory(t)
	ctx, cancel := context.WithCancel(t.Context())

	err := client.Do(ctx, "lock", func(ctx context.Context, l *redlock.Lock) error {
		m.clock.Advance(l.Remaining())
		cancel()
		return ctx.Err()
	})

	require.ErrorIs(t, err, redlock.ErrExpired)
	require.ErrorIs(t, err, context.Canceled)
}

func TestDoDoesNotMatchCanceledIfTheCallersDeadlineFollowsALoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, client := clientInMemory(t)
		caller, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()

		err := client.Do(caller, "lock", func(ctx context.Context, l *redlock.Lock) error {
			m.clock.Advance(l.Remaining())
			<-ctx.Done()
			<-caller.Done()
			return ctx.Err()
		})

		requireOnlyError(t, err, redlock.ErrExpired)
	})
}

func TestNestedDoDoesNotMatchCanceledAfterEitherLoss(t *testing.T) {
	for _, lost := range []string{"outer", "inner"} {
		t.Run(lost, func(t *testing.T) {
			m, client := clientInMemory(t)

			err := client.Do(t.Context(), "outer", func(ctx context.Context, outer *redlock.Lock) error {
				return client.Do(ctx, "inner", func(ctx context.Context, inner *redlock.Lock) error {
					loseLockWith[redlock.ErrLost](m, map[string]*redlock.Lock{"outer": outer, "inner": inner}[lost])
					return ctx.Err()
				})
			})

			requireOnlyError(t, err, redlock.ErrLost)
		})
	}
}

func TestLeadDoesNotMatchCanceledAfterALostTerm(t *testing.T) {
	var traced error
	m, client := clientInMemory(t, redlock.WithTrace(&redlock.Trace{LeadFailed: func(_ string, err error) { traced = err }}))

	err := client.Lead(t.Context(), "lock", func(ctx context.Context, l *redlock.Lock) error {
		m.putOnAll("lock", "rival")
		loseLockWith[redlock.ErrLost](m, l)
		return errors.Join(errCaller, ctx.Err())
	}, redlock.WithMaxWait(0))

	requireOnlyError(t, err, redlock.ErrHeld)
	require.ErrorIs(t, err, errCaller)
	require.ErrorIs(t, traced, errCaller)
	require.NotErrorIs(t, traced, context.Canceled)
}

func TestExtendAndReleaseDoNotMatchCanceledUnderTheContextOfALostSet(t *testing.T) {
	m, client := clientInMemory(t)
	set, err := client.AcquireAll(t.Context(), []string{"a", "b"})
	require.NoError(t, err)
	loseLockWith[redlock.ErrLost](m, set.Lock("a"))

	requireOnlyError(t, set.Extend(set.Context()), redlock.ErrLost)
	requireOnlyError(t, set.Lock("a").Extend(set.Context()), redlock.ErrLost)
	requireOnlyError(t, set.Release(set.Context()), redlock.ErrLost)
}

func TestAcquireAllDoesNotMatchCanceledIfTheCallersDeadlineFollowsALoss(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, client := clientInMemory(t)
		m.putOnAll("b", "rival")
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		stall := &redlock.Trace{Refused: func(string, error) {
			m.clock.Advance(redlock.DefaultTTL)
			<-ctx.Done()
		}}

		_, err := client.AcquireAll(ctx, []string{"a", "b"}, redlock.WithTrace(stall))

		require.ErrorIs(t, err, redlock.ErrExpired)
		require.NotErrorIs(t, err, context.Canceled)
	})
}
