package sql_test

import (
	"context"
	"database/sql"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// noStatements is the work of an empty transaction.
func noStatements(context.Context, *sql.Tx) error { return nil }

func TestWithItemsReportsWhyItsLockEnded(t *testing.T) {
	useSQLiteTokens(t)
	synctest.Test(t, func(t *testing.T) {
		db, _ := newRecipeSQLite(t)
		locks := redlocktest.New(t)
		// transfer runs a transaction under two locks, and calls during in the middle of it.
		transfer := func(during func()) error {
			work := func(ctx context.Context, _ *sql.Tx) error {
				during()
				synctest.Wait() // for the rollback
				return ctx.Err()
			}
			return withItems(t.Context(), locks.Client, db, []string{"cup", "mug"}, work)
		}

		finishInTime := func() { time.Sleep(redlock.DefaultTTL / 2) }
		outlastLease := func() { time.Sleep(redlock.DefaultTTL) }
		loseOneLock := func() { locks.Steal("lock:item:mug") }

		// withItems does not extend its leases, so they expire after the default TTL.
		require.NoError(t, transfer(finishInTime))
		expired, lost := transfer(outlastLease), transfer(loseOneLock)

		require.ErrorIs(t, expired, redlock.ErrExpired)
		require.ErrorIs(t, lost, redlock.ErrLost)
		require.NotErrorIs(t, errors.Join(expired, lost), context.Canceled, "a caller would mistake it for a shutdown")
	})
}

// withItems holds the cup's lock while it waits for the mug's, so a long wait would block every caller
// that needs only the cup.
func TestWithItemsFreesItsLocksSoonWhileWithItemHoldsAnother(t *testing.T) {
	useSQLiteTokens(t)
	// withItems waits for half of the remaining time, but for no more than a second.
	tests := []struct{ deadline, wantWait time.Duration }{
		{deadline: time.Minute, wantWait: time.Second},
		{deadline: time.Second, wantWait: time.Second / 2},
	}

	synctest.Test(t, func(t *testing.T) {
		db, _ := newRecipeSQLite(t)
		locks := redlocktest.New(t)

		assertWithItemsGivesUp := func(context.Context, *sql.Tx) error {
			for _, test := range tests {
				ctx, cancel := context.WithTimeout(t.Context(), test.deadline)
				start := time.Now()

				err := withItems(ctx, locks.Client, db, []string{"cup", "mug"}, noStatements)
				cancel()

				require.ErrorIs(t, err, redlock.ErrNotRun)
				assert.Equal(t, test.wantWait, time.Since(start), "wait with a deadline of %v", test.deadline)
				synctest.Wait()
				assert.False(t, locks.Held("lock:item:cup"), "withItems should release its first lock")
			}
			return nil
		}

		// Another client holds the mug's lock for as long as the checks run.
		require.NoError(t, withItem(t.Context(), locks.NewClient(), db, "mug", assertWithItemsGivesUp))
	})
}
