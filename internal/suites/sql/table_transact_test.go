package sql_test

import (
	"context"
	"database/sql"
	"errors"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

// testTransactCommitsOnlyOnSuccess is a test of testTable. The first invoice's total, which starts at 10,
// counts the transactions that commit.
func testTransactCommitsOnlyOnSuccess(d tokenTable) {
	earlier, _ := d.takeOver(d.ctx, "a")
	later, _ := d.takeOver(d.ctx, "a")
	// addThen returns work that changes the first invoice, and then ends in some way.
	addThen := func(end func() error) func(*sql.Tx) error {
		return func(tx *sql.Tx) error {
			_, err := tx.Exec(`UPDATE invoice SET total = total + 1 WHERE id = 1`)
			require.NoError(d, err)
			return end()
		}
	}
	add := addThen(func() error { return nil })

	// An error or a panic rolls the work back, and reaches the caller unchanged.
	failure := errors.New("the work has failed")
	err := d.tokens.Transact(later, d.db, addThen(func() error { return failure }))
	assert.Same(d, failure, err)
	assert.PanicsWithValue(d, failure, func() {
		d.tokens.Transact(later, d.db, addThen(func() error { panic(failure) }))
	})
	require.Zero(d, d.db.Stats().InUse, "open transactions")
	d.assertInvoices("open/10/0 open/20/0 open/30/0")

	// Successful work commits, both on a pool and on a single connection.
	conn, err := d.db.Conn(d.ctx)
	require.NoError(d, err)
	defer conn.Close()
	require.NoError(d, d.tokens.Transact(earlier, d.db, add)) // the rollbacks have taken the later token back
	require.NoError(d, d.tokens.Transact(later, conn, add))

	// A stale or invalid call runs no work.
	mustNotRun := func(*sql.Tx) error { return errors.New("the work has run") }
	require.ErrorIs(d, d.tokens.Transact(earlier, conn, mustNotRun), fence.ErrStale)
	require.ErrorIs(d, d.tokens.Transact(d.ctx, conn, mustNotRun), fence.ErrNoLock)
	require.ErrorIs(d, d.tokens.Transact(later, conn, nil), redlock.ErrInvalid)

	// Work whose context is canceled before the commit is rolled back.
	ctx, cancel := context.WithCancel(later)
	defer cancel()
	err = d.tokens.Transact(ctx, d.db, addThen(func() error {
		cancel()
		return nil
	}))
	require.ErrorIs(d, err, context.Canceled)
	d.assertInvoices("open/12/0 open/20/0 open/30/0")
}
