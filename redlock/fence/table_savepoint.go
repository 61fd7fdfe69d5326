package fence

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"

	"github.com/quorumlock/quorumlock/internal/lockctx"
)

// A savepointProtocol is for MySQL and SQLite, and so for database/sql. A savepoint after the guard
// lets it undo the work alone, and disappears if the database ends the transaction early.
type savepointProtocol struct {
	table   Table
	tx      *sql.Tx
	running *sql.Rows // stays open during the work; see dialect.interruptsWrites
}

func (p *savepointProtocol) beforeWork(ctx context.Context, tx transaction, wait rowWait) (ready bool, err error) {
	if err := p.table.store(ctx, wait, tx.query(ctx), p.table.dialect.upsert); err != nil {
		return false, err
	}
	p.tx = tx.(sqlTx).tx
	if err = p.exec(ctx, "SAVEPOINT "); err == nil && p.table.dialect.interruptsWrites {
		err = p.keepRunning(ctx)
	}
	if err != nil {
		return false, fmt.Errorf("fence: set a savepoint: %w", withContextError(ctx, err))
	}
	return true, nil
}

// keepRunning starts a query, and leaves it unfinished.
func (p *savepointProtocol) keepRunning(ctx context.Context) (err error) {
	p.running, err = p.tx.QueryContext(ctx, "SELECT 1 AS "+lockctx.Bookkeeping+" UNION ALL SELECT 2")
	if err == nil && !p.running.Next() {
		err = cmp.Or(p.running.Err(), sql.ErrNoRows)
	}
	return err
}

// afterWork commits only the token if the work has failed.
func (p *savepointProtocol) afterWork(ctx context.Context, tx transaction, workErr error) error {
	if p.running != nil {
		p.running.Close()
	}
	if workErr == nil {
		if err := p.exec(ctx, "RELEASE SAVEPOINT "); err != nil {
			return failedBecause(p.explain(ctx, tx, err, nil))
		}
		return nil
	}

	err := p.exec(ctx, "ROLLBACK TO SAVEPOINT ")
	if err == nil {
		err = commitToken(ctx, tx)
	}
	if err != nil {
		return &unkeptError{work: workErr, reason: p.explain(ctx, tx, err, workErr), contextCause: context.Cause(ctx)}
	}
	return workErr
}

// exec runs a statement that ends with the savepoint's name.
func (p *savepointProtocol) exec(ctx context.Context, statement string) error {
	_, err := p.tx.ExecContext(ctx, statement+lockctx.Bookkeeping)
	return err
}

// explain is like [explainEnd], but also knows what a lost savepoint means.
func (p *savepointProtocol) explain(ctx context.Context, tx transaction, err, workErr error) error {
	d := p.table.dialect
	if !d.lostSavepoint(err) {
		return explainEnd(ctx, tx, err)
	}
	err = fmt.Errorf("the database ended the transaction early, %s: %w", d.endsEarly, err)
	if workErr != nil && d.rolledBack(workErr) { // the work has stopped at the rollback
		return err
	}
	return maybeCommitted(err)
}

// An unkeptError reports that work has failed, and that its token could not be committed. It hides
// the work's error from errors.Is, because a caller that acted on a sentinel such as sql.ErrNoRows
// could duplicate an earlier holder's insert.
type unkeptError struct {
	work, reason error
	contextCause error // nil unless the context is done
}

func (e *unkeptError) Error() string {
	return fmt.Sprintf("%v; fence: the token was not kept, because %v", e.work, e.reason)
}

func (e *unkeptError) Is(target error) bool {
	fromContext := target == context.Canceled || target == context.DeadlineExceeded || errors.Is(e.contextCause, target)
	return (fromContext || target == ErrMaybeCommitted) && errors.Is(e.work, target)
}

func (e *unkeptError) As(target any) bool { return errors.As(e.work, target) }
func (e *unkeptError) Unwrap() error      { return e.reason }
