package fence

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/quorumlock/quorumlock/internal/lockctx"
)

// A postgresProtocol does without a savepoint, whose rows would have another xmin than the
// transaction, and so mislead triggers.
//
// Instead, it commits the token of an outer lock before the work begins, unless an earlier transaction
// has. No earlier holder can write after that, whatever becomes of the work. The tokens of Do's own
// locks may be rolled back with the work, because nothing follows under those locks.
type postgresProtocol struct {
	table    Table
	life     time.Duration // within which one of the locks expires
	readOnly bool          // all locks are read locks, whose holders could overwrite each other

	secondTry bool  // the first transaction has committed the tokens
	id        int64 // of the guarded transaction
}

// wasCommitted is true if a row of the upsert t had its token and holder before. A subquery does not
// see the changes of its own statement. At SERIALIZABLE it reads nothing, because a read would make the
// transactions of unrelated locks conflict.
const wasCommitted = "current_setting('transaction_isolation') <> 'serializable' AND EXISTS (SELECT FROM %s AS prior" +
	" WHERE prior.name = t.name AND prior.token = t.token AND prior.holder IS NOT DISTINCT FROM t.holder)"

// setReadOnly continues the last column of the guard's last statement. PostgreSQL checks that setting when a
// statement begins, so the guard still stores its tokens.
const setReadOnly = " || set_config('transaction_read_only', 'on', true)"

// beforeWork adds its own columns to the guard's statement, so that they cost no round trip.
func (p *postgresProtocol) beforeWork(ctx context.Context, tx transaction, wait rowWait) (ready bool, err error) {
	left := p.life
	if deadline, ok := ctx.Deadline(); ok {
		left = min(left, max(time.Until(deadline), 0))
	}
	ready, rowsLeft := true, len(wait.rows)
	upsert := func(run query, table string, rows []lockRow) (stored []storedRow, err error) {
		args := arguments(rows)
		committed := "true"
		if !p.secondTry && slices.ContainsFunc(rows, func(row lockRow) bool { return !row.own }) {
			committed = fmt.Sprintf(wasCommitted, table)
		}
		settings, timeout := limitsColumn(left, len(args)+1)
		if rowsLeft -= len(rows); rowsLeft == 0 && p.readOnly {
			settings += setReadOnly
		}
		statement := postgresUpsert(table, len(rows)) + ", txid_current(), " + committed + ", " + settings
		err = run(statement, append(args, timeout), func(scan func(...any) error) error {
			var row storedRow
			var isCommitted bool
			err := scan(&row.name, &row.token, &row.holder, &p.id, &isCommitted, new(any))
			stored = append(stored, row)
			ready = ready && (isCommitted || isOwn(rows, row.name))
			return err
		})
		return stored, err
	}
	err = p.table.store(ctx, wait, tx.query(ctx), inBatches(upsert))
	p.secondTry = true
	return ready, err
}

const readOnlyTransaction = "25006"

var errReaderWrites = invalid("the transaction is read-only, because it has only read locks, whose holders share a token " +
	"and could overwrite each other; acquire the lock without WithShared")

// afterWork checks that the guarded transaction is still open and has not failed. It also does so
// after an error, because work that has sent COMMIT cannot be rolled back.
func (p *postgresProtocol) afterWork(ctx context.Context, tx transaction, workErr error) error {
	if p.readOnly && sqlState(workErr) == readOnlyTransaction {
		workErr = fmt.Errorf("%w; %w", workErr, errReaderWrites)
	}
	err := p.check(tx.query(ctx))
	if err == nil {
		return workErr
	}

	switch reason := explainEnd(ctx, tx, err); {
	case workErr == nil:
		return failedBecause(reason)
	case errors.Is(reason, ErrMaybeCommitted):
		return fmt.Errorf("%w; %w", workErr, failedBecause(reason))
	}
	return withContextError(ctx, workErr) // the check has failed for the same reason as the work
}

// check returns nil if run is in the guarded transaction, and that transaction has not failed.
func (p *postgresProtocol) check(run query) error {
	var id sql.NullInt64
	err := run("SELECT txid_current_if_assigned() AS "+lockctx.Bookkeeping, nil,
		func(scan func(...any) error) error { return scan(&id) })
	if err == nil && id.Int64 != p.id || sqlState(err) == inFailedTransaction && p.hasCommitted(run) {
		return errOtherTransaction
	}
	return err
}

// hasCommitted reports whether the guarded transaction had committed before another one failed on its
// connection, as when the work calls a helper that sends BEGIN and COMMIT.
func (p *postgresProtocol) hasCommitted(run query) (committed bool) {
	// A failed transaction answers no query. The driver still expects to roll one back, so begin another.
	if run("ROLLBACK AND CHAIN /* "+lockctx.Bookkeeping+" */", nil, nil) == nil {
		run("SELECT txid_status($1) = 'committed' AS "+lockctx.Bookkeeping, []any{p.id},
			func(scan func(...any) error) error { return scan(&committed) })
	}
	return committed
}
