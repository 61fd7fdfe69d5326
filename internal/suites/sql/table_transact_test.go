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

// testTable runs this test on each database. Each transaction adds 1 to the first invoice's total, so
// the total shows how many have committed.
func testTransactCommitsOnlyOnSuccess(d tokenTable) {
	// These are the contexts of two consecutive holders of one lock.
	earlier, _ := d.takeOver(d.ctx, "a")
	later, _ := d.takeOver(d.ctx, "a")

	// addThen returns work that changes the first invoice, and then calls end.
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
	d.assertFirstInvoice(invoice{state: "open", total: initialTotal})

	// Successful work commits, both on a pool and on a single connection. The earlier holder is not
	// stale yet, because the rollbacks above have also undone the later holder's token.
	conn, err := d.db.Conn(d.ctx)
	require.NoError(d, err)
	defer conn.Close()
	require.NoError(d, d.tokens.Transact(earlier, d.db, add))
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
	d.assertFirstInvoice(invoice{state: "open", total: initialTotal + 2}) // the two successful calls
}
