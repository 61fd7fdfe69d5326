package sql_test

import (
	"context"
	"database/sql"
	"errors"

	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

func transactsOnlySuccessfulWork(d tokenTable) {
	earlier, _ := d.takeOver(d.ctx, "a")
	later, _ := d.takeOver(d.ctx, "a")
	// addThen returns work that changes the first invoice, and then ends in some way.
	addThen := func(end func() error) func(*sql.Tx) error {
		return func(tx *sql.Tx) error {
			_, err := tx.Exec(`UPDATE invoice SET total = total + 1 WHERE id = 1`)
			must(d, err)
			return end()
		}
	}
	add := addThen(func() error { return nil })

	failure := errors.New("the work has failed")
	if err := d.tokens.Transact(later, d.db, addThen(func() error { return failure })); err != failure {
		d.Errorf("got %v, want the error of the work", err)
	}
	func() {
		defer func() {
			if got := recover(); got != failure {
				d.Errorf("got the panic %v, want that of the work", got)
			}
		}()
		d.tokens.Transact(later, d.db, addThen(func() error { panic(failure) }))
	}()
	if busy := d.db.Stats().InUse; busy > 0 {
		d.Fatalf("%d transactions are still open", busy)
	}
	d.assertInvoices("open/10/0 open/20/0 open/30/0")

	conn, err := d.db.Conn(d.ctx)
	must(d, err)
	defer conn.Close()
	must(d, d.tokens.Transact(earlier, d.db, add)) // the rollbacks have taken the later token back
	must(d, d.tokens.Transact(later, conn, add))

	mustNotRun := func(*sql.Tx) error { return errors.New("the work has run") }
	testenv.ErrorIs(d, d.tokens.Transact(earlier, conn, mustNotRun), fence.ErrStale)
	testenv.ErrorIs(d, d.tokens.Transact(d.ctx, conn, mustNotRun), fence.ErrNoLock)
	testenv.ErrorIs(d, d.tokens.Transact(later, conn, nil), redlock.ErrInvalid)

	ending, end := context.WithCancel(later)
	defer end()
	testenv.ErrorIs(d, d.tokens.Transact(ending, d.db, addThen(func() error { end(); return nil })), context.Canceled)
	d.assertInvoices("open/12/0 open/20/0 open/30/0")
}
