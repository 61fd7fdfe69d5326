package docs_test

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// The manual copies the code in this file, which uses the lock without a database. The tests run in
// virtual time.

func refreshCatalog(ctx context.Context, locks *redlock.Client, refresh func(context.Context) error) error {
	err := locks.Do(ctx, "lock:catalog", func(ctx context.Context, _ *redlock.Lock) error {
		return refresh(ctx) // ctx is canceled if the lock is lost
	},
		redlock.WithMaxWait(0),            // tries once, instead of waiting for the holder
		redlock.WithAutoExtend(time.Hour), // keeps the lock past its default 10 s, for up to an hour
	)
	if errors.Is(err, redlock.ErrNotRun) && errors.Is(err, redlock.ErrHeld) {
		return nil // the refresh did not run, because the lock is held
	}
	return err
}

func TestRefreshCatalogIsSkippedWhileAnotherInstanceOutlastsTheTTL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := redlocktest.New(t)
		var refreshes atomic.Int32
		refresh := func(ctx context.Context) error {
			refreshes.Add(1)
			time.Sleep(6 * redlock.DefaultTTL)
			return ctx.Err()
		}
		var first sync.WaitGroup
		first.Go(func() { assert.NoError(t, refreshCatalog(t.Context(), locks.Client, refresh), "first instance") })
		time.Sleep(3 * redlock.DefaultTTL)

		began := time.Now()
		err := refreshCatalog(t.Context(), locks.NewClient(), refresh)
		took := time.Since(began)
		first.Wait()

		assert.NoError(t, err, "second instance")
		assert.Less(t, took, time.Second, "the second instance must not wait")
		assert.Equal(t, int32(1), refreshes.Load(), "refreshes")
	})
}

func TestRefreshCatalogDoesNotTakeAnOutageForASkip(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := redlocktest.New(t)
		locks.Stop(0, 1, 2)

		err := refreshCatalog(t.Context(), locks.Client, func(context.Context) error { return nil })

		assert.ErrorIs(t, err, redlock.ErrNoQuorum)
	})
}

// The refresh may need a lock of its own.
func TestRefreshCatalogDoesNotTakeItsOwnFailureForASkip(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		err := refreshCatalog(t.Context(), redlocktest.New(t).Client, func(context.Context) error { return redlock.ErrHeld })

		assert.ErrorIs(t, err, redlock.ErrHeld)
	})
}

// refillFromREADME has the README's first example, after the lines that connect.
func refillFromREADME(ctx context.Context, locks *redlock.Client, item string, refillIfMissing func(context.Context, string) error) error {
	return locks.Do(ctx, "lock:refill:"+item, func(ctx context.Context, _ *redlock.Lock) error {
		return refillIfMissing(ctx, item) // the previous holder may have refilled it
	}, redlock.WithMaxWait(5*time.Second)) // bounds the wait for the lock; keep it well below ctx's deadline
}

func TestRefillRunsOnceForConcurrentCallers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := redlocktest.New(t)
		var refills atomic.Int32
		refillIfMissing := func(context.Context, string) error {
			if missing := refills.Load() == 0; missing {
				time.Sleep(time.Second)
				refills.Add(1)
			}
			return nil
		}

		var callers sync.WaitGroup
		for range 3 {
			instance := locks.NewClient()
			callers.Go(func() { assert.NoError(t, refillFromREADME(t.Context(), instance, "mug", refillIfMissing)) })
		}
		callers.Wait()

		assert.Equal(t, int32(1), refills.Load(), "refills")
	})
}
