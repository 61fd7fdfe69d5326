package sql_test

import (
	"context"
	"database/sql"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// One transfer uses database/sql and the other pgx. They run in opposite directions, and each writes totals
// that it has read earlier, so only the locks keep them from deadlocking or losing an update.
func TestReadmeTransfersExcludeEachOther(t *testing.T) {
	const (
		read  = `SELECT (SELECT total FROM account WHERE id = $1), (SELECT total FROM account WHERE id = $2)`
		write = `UPDATE account SET total = CASE id WHEN $1 THEN $3::bigint ELSE $4 END WHERE id IN ($1, $2)`
	)
	db, dsn := newRecipeSchema(t, postgresDSN(t), "transfers")
	mustExec(t, db, `INSERT INTO account (id, total) VALUES (2, 100)`)
	pool, err := pgxpool.New(t.Context(), dsn)
	require.NoError(t, err)
	defer pool.Close()
	locks := redlocktest.New(t, redlock.WithTTL(time.Hour))

	withSQL := func(ctx context.Context, tx *sql.Tx, from, to string, amount int) error {
		var source, target int
		if err := tx.QueryRowContext(ctx, read, from, to).Scan(&source, &target); err != nil {
			return err
		}
		_, err := tx.ExecContext(ctx, write, from, to, source-amount, target+amount)
		return err
	}
	withPgx := func(ctx context.Context, tx pgx.Tx, from, to string, amount int) error {
		var source, target int
		if err := tx.QueryRow(ctx, read, from, to).Scan(&source, &target); err != nil {
			return err
		}
		_, err := tx.Exec(ctx, write, from, to, source-amount, target+amount)
		return err
	}
	// A busy machine can outlast the wait for the locks.
	untilRun := func(transfer func() error) {
		err := transfer()
		for isNotRun(err) && errors.Is(err, redlock.ErrHeld) {
			err = transfer()
		}
		assert.NoError(t, err)
	}

	var transfers sync.WaitGroup
	for range 5 {
		transfers.Go(func() {
			untilRun(func() error { return transferFromREADME(t.Context(), locks.Client, db, "1", "2", 10, withSQL) })
		})
		transfers.Go(func() {
			untilRun(func() error { return pgxTransfer(t.Context(), locks.Client, pool, "2", "1", 1, withPgx) })
		})
	}
	transfers.Wait()

	var totals [2]int
	require.NoError(t, db.QueryRow(read, 1, 2).Scan(&totals[0], &totals[1]))
	assert.Equal(t, [2]int{55, 145}, totals)
}

func TestPruneDailyDeletesARowAfterThirtyDays(t *testing.T) {
	const day = 24 * time.Hour
	useSQLiteTokens(t)
	synctest.Test(t, func(t *testing.T) {
		db, _ := newRecipeSQLite(t)
		locks := redlocktest.New(t)
		require.NoError(t, withItem(t.Context(), locks.Client, db, "cup", noStatements))
		time.Sleep(2 * day)
		require.NoError(t, withItem(t.Context(), locks.Client, db, "box", noStatements))
		time.Sleep(29 * day)
		require.NoError(t, withItem(t.Context(), locks.Client, db, "mug", noStatements))
		ctx, cancel := context.WithTimeout(t.Context(), day+time.Hour)
		defer cancel()

		require.ErrorIs(t, pruneDaily(ctx, locks.Client, db), context.DeadlineExceeded)

		var kept string
		const names = `SELECT group_concat(name) FROM (SELECT name FROM lock_tokens ORDER BY name)`
		require.NoError(t, db.QueryRow(names).Scan(&kept))
		assert.Equal(t, "lock:item:box,lock:item:mug", kept)
	})
}
