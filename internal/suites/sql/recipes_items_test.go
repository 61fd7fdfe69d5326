package sql_test

import (
	"context"
	"database/sql"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

func noStatements(context.Context, *sql.Tx) error { return nil }

func TestWithItemsReportsWhyItsLockEnded(t *testing.T) {
	useSQLiteTokens(t)
	synctest.Test(t, func(t *testing.T) {
		db, _ := newRecipeFile(t)
		locks := redlocktest.New(t)
		transfer := func(during func()) error {
			return withItems(t.Context(), locks.Client, db, []string{"cup", "mug"}, func(ctx context.Context, _ *sql.Tx) error {
				during()
				synctest.Wait() // for the rollback
				return ctx.Err()
			})
		}
		must(t, transfer(func() { time.Sleep(redlock.DefaultTTL / 2) }))
		testenv.ErrorIs(t, transfer(func() { time.Sleep(redlock.DefaultTTL) }), redlock.ErrExpired)
		testenv.ErrorIs(t, transfer(func() { locks.Steal("lock:item:mug") }), redlock.ErrLost)
	})
}

func TestWithItemsFreesItsLocksSoonWhileWithItemHoldsAnother(t *testing.T) {
	useSQLiteTokens(t)
	synctest.Test(t, func(t *testing.T) {
		db, _ := newRecipeFile(t)
		locks := redlocktest.New(t)
		must(t, withItem(t.Context(), locks.NewClient(), db, "mug", func(context.Context, *sql.Tx) error {
			for deadline, want := range map[time.Duration]time.Duration{time.Minute: time.Second, time.Second: time.Second / 2} {
				ctx, cancel := context.WithTimeout(t.Context(), deadline)
				start := time.Now()
				err := withItems(ctx, locks.Client, db, []string{"cup", "mug"}, noStatements)
				cancel()
				testenv.ErrorIs(t, err, redlock.ErrNotRun)
				if waited := time.Since(start); waited != want {
					t.Errorf("with a deadline of %v, withItems waited %v, want %v", deadline, waited, want)
				}
				synctest.Wait()
				if locks.Held("lock:item:cup") {
					t.Error("withItems kept its first lock")
				}
			}
			return nil
		}))
	})
}
