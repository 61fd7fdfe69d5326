package fence

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quorumlock/quorumlock/internal/lockctx"
)

// A protocol is the statements around the work of a guarded transaction. They have two tasks beside
// the guard's own:
//
//   - The token of an outer lock must be committed even if the work fails, because the caller may act
//     on what the work has read, such as sql.ErrNoRows.
//   - A transaction that has failed or ended early must be noticed, because COMMIT would succeed.
type protocol interface {
	// beforeWork guards tx. If ready is false, tx must commit without the work. The protocol is then
	// ready in the next transaction.
	beforeWork(ctx context.Context, tx transaction, wait rowWait) (ready bool, err error)

	// afterWork takes the result of the work, and returns nil only if tx may commit the work.
	afterWork(ctx context.Context, tx transaction, workErr error) error
}

// transact is the driver-independent implementation of [Table.Transact]. The locks of the rows expire
// within life. It reports whether it has called the work. Package redlocktest looks for its name on
// the stack.
func (t Table) transact(ctx context.Context, begin beginFunc, rows []lockRow, life time.Duration) (called bool, err error) {
	c := call{table: t, begin: begin, rows: rows, protocol: &savepointProtocol{table: t}}
	if t.dialect == &postgres {
		c.protocol = &postgresProtocol{table: t, life: shortestLife(rows, life), readOnly: onlyReaders(ctx, rows)}
	}
	if called, err = c.try(ctx); !called && err == nil {
		called, err = c.try(ctx)
	}
	if err != nil && called && ctx.Err() != nil && c.queued != "" {
		err = fmt.Errorf("%w; the work began late, because %s", err, c.queued)
	}
	return called, err
}

// A call is one call of Transact or Do, once it has its locks.
type call struct {
	table    Table
	begin    beginFunc
	rows     []lockRow
	protocol protocol
	queued   string // the cause of a long wait behind siblings, or ""
}

// try runs one transaction, and reports whether it has called the work.
func (c *call) try(ctx context.Context) (called bool, err error) {
	wait := beginRowWait(c.rows)
	stopLog := wait.logIfBlocked(c.table, wait.beginCause)
	tx, work, err := c.begin(ctx)
	stopLog()
	if err != nil {
		return false, afterWait(ctx, wait.began, err, wait.beginCause())
	}
	defer tx.rollback(ctx)
	ready, err := c.protocol.beforeWork(ctx, tx, wait)
	if err != nil {
		return false, err
	}
	if c.queued == "" && time.Since(wait.began) >= longWait {
		c.queued = wait.behindSiblings()
	}
	addOpen(c.rows, 1)
	defer addOpen(c.rows, -1)

	if !ready {
		if err := commitToken(ctx, tx); err != nil {
			return false, fmt.Errorf("fence: commit the token: %w", err)
		}
		return false, nil
	}
	workCtx, end := lockctx.WithTransaction(ctx)
	defer end()
	if err := c.protocol.afterWork(ctx, tx, work(workCtx)); err != nil {
		return true, err
	}
	return true, c.commitWork(ctx, tx)
}

// commitToken commits a transaction that has no changes of the work.
func commitToken(ctx context.Context, tx transaction) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	if err := tx.commit(ctx); err != nil {
		return withContextError(ctx, err)
	}
	return nil
}

// commitWork commits tx. Its error matches [ErrMaybeCommitted] unless tx has certainly not committed.
func (c *call) commitWork(ctx context.Context, tx transaction) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	switch err := tx.commit(ctx); {
	case err == nil && c.table.dialect == &postgres && ctx.Err() != nil:
		// lib/pq cancels the statement when ctx is done. PostgreSQL then stops waiting for a synchronous
		// replica, and reports success.
		return maybeCommitted(fmt.Errorf("fence: the commit may not have reached a synchronous replica: %w", ctx.Err()))
	case err == nil || c.table.dialect.rolledBack(err):
		return err
	default:
		return maybeCommitted(fmt.Errorf("fence: commit: %w", withContextError(ctx, err)))
	}
}

func maybeCommitted(err error) error { return fmt.Errorf("%w; %w", err, ErrMaybeCommitted) }

// errOtherTransaction means that the connection is no longer in the transaction that passed the guard.
var errOtherTransaction = errors.New("it has sent a statement such as COMMIT or ROLLBACK")

// explainEnd names the reason why a statement after the work has failed with err.
func explainEnd(ctx context.Context, tx transaction, err error) error {
	switch {
	case errors.Is(err, errOtherTransaction) || tx.endedByWork(ctx, err):
		return maybeCommitted(fmt.Errorf("the work ended the transaction itself: %w", err))
	case ctx.Err() != nil:
		return fmt.Errorf("its context is done: %w", withContextError(ctx, err))
	case sqlState(err) == inFailedTransaction:
		return fmt.Errorf("the work ignored the error of a statement: %w", err)
	}
	return fmt.Errorf("the database could not finish it, as after a lost connection or with rows left open: %w", err)
}

// failedBecause returns the error for work that has succeeded, but cannot commit.
func failedBecause(reason error) error {
	return fmt.Errorf("fence: the transaction has failed, because %w", reason)
}
