package fence_test

import (
	"context"
	"database/sql"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

// This module does not import pgx, so these tests give the calls for pgx its methods on top of database/sql.

type pgxPool struct{ db *sql.DB }

func (p pgxPool) Begin(ctx context.Context) (pgxTx, error) {
	tx, err := p.db.BeginTx(context.WithoutCancel(ctx), nil) // pgx does not roll back by itself
	return pgxTx{tx}, err
}

type pgxTx struct{ tx *sql.Tx }

func (p pgxTx) Begin(context.Context) (pgxTx, error) { return p, nil }
func (p pgxTx) Commit(context.Context) error         { return p.tx.Commit() }

func (p pgxTx) Rollback(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	return p.tx.Rollback()
}

func (p pgxTx) Query(ctx context.Context, statement string, args ...any) (pgxRows, error) {
	rows, err := p.tx.QueryContext(ctx, statement, args...)
	return pgxRows{rows}, err
}

type pgxRows struct{ *sql.Rows }

func (r pgxRows) Close() { r.Rows.Close() }

func noPgxWork(context.Context, pgxTx) error { return nil }

func TestCallsForPgxCommitTheirTokens(t *testing.T) {
	c := newPostgresCase(t)
	outer := mustAcquire(t, c.ctx, c.locks.Client, "b")

	require.NoError(t, fence.DoPgx(c.ctx, c.tokens, c.locks.Client, pgxPool{c.db}, []string{"a"}, noPgxWork))
	require.NoError(t, fence.TransactPgx(outer.Context(), c.tokens, pgxPool{c.db}, noPgxWork))

	assert.Equal(t, "a b", c.committedLocks())
}

func TestDoPgxRollsBackAfterItsContextIsCanceled(t *testing.T) {
	c := newPostgresCase(t)
	ctx, cancel := context.WithCancel(c.ctx)
	var used pgxTx

	err := fence.DoPgx(ctx, c.tokens, c.locks.Client, pgxPool{c.db}, []string{"a"}, func(_ context.Context, tx pgxTx) error {
		used = tx
		cancel()
		return nil
	})

	require.ErrorIs(t, err, context.Canceled)
	assert.ErrorIs(t, used.tx.Rollback(), sql.ErrTxDone, "an open transaction would block the next holder")
}

func TestCallsForPgxRefuseBadInput(t *testing.T) {
	c := newPostgresCase(t)
	ctx, pool := mustAcquire(t, c.ctx, c.locks.Client, "outer").Context(), pgxPool{c.db}
	for cause, err := range map[string]error{
		"needs a context, a database and a function": fence.TransactPgx[pgxTx](ctx, c.tokens, pool, nil),
		"needs a Table from PostgresTable":           fence.TransactPgx(ctx, sqliteTokens, pool, noPgxWork),
		"is a transaction":                           fence.DoPgx(ctx, c.tokens, c.locks.Client, pgxTx{}, []string{"a"}, noPgxWork),
	} {
		assert.ErrorIs(t, err, redlock.ErrInvalid, cause)
		assert.ErrorContains(t, err, cause)
	}
}
