package fence_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// These tests cover the statements around the work on a real PostgreSQL, with lib/pq. internal/suites/sql has
// the other drivers and databases, and holders that are really paused.

// A postgresCase has fresh masters, and a token table of its own.
type postgresCase struct {
	*testing.T
	ctx    context.Context
	locks  *redlocktest.Locks
	db     *sql.DB
	table  string
	tokens fence.Table
}

var tokenTables atomic.Int64

func newPostgresCase(t *testing.T) postgresCase {
	table := fmt.Sprint("tokens_", tokenTables.Add(1))
	c := postgresCase{
		T: t, ctx: testenv.Bounded(t), db: database(t), table: table, tokens: fence.PostgresTable(table),
		locks: redlocktest.New(t, redlock.WithTTL(time.Hour)),
	}
	mustExec(t, c.db, c.tokens.CreateStatement())
	return c
}

// committedLocks returns the names in the token table, as another session sees them.
func (c postgresCase) committedLocks() (names string) {
	const query = "SELECT coalesce(string_agg(name, ' ' ORDER BY name), '') FROM "
	require.NoError(c, c.db.QueryRowContext(c.ctx, query+c.table).Scan(&names))
	return names
}

func TestDoLetsPostgreSQLEndTheTransactionOnceItCannotCommit(t *testing.T) {
	const none = 0
	tests := map[string]struct {
		opts           []redlock.Option
		deadline, want time.Duration
	}{
		"the TTL":            {want: time.Hour},
		"with extensions":    {opts: []redlock.Option{redlock.WithAutoExtend(2 * time.Hour)}, want: 3 * time.Hour},
		"an early deadline":  {deadline: 30 * time.Minute, want: 30 * time.Minute},
		"a late deadline":    {deadline: 2 * time.Hour, want: time.Hour},
		"no limit":           {opts: []redlock.Option{redlock.WithAutoExtend(redlock.NoLimit)}, want: none},
		"only the deadline":  {opts: []redlock.Option{redlock.WithAutoExtend(redlock.NoLimit)}, deadline: 2 * time.Hour, want: 2 * time.Hour},
		"beyond the setting": {opts: []redlock.Option{redlock.WithTTL(30 * 24 * time.Hour)}, want: none},
	}
	c := newPostgresCase(t)
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			ctx := t.Context()
			if tt.deadline > 0 {
				var cancel func()
				ctx, cancel = context.WithTimeout(ctx, tt.deadline)
				defer cancel()
			}
			var seconds float64

			err := c.tokens.Do(ctx, c.locks.Client, c.db, []string{"a", "b"}, func(ctx context.Context, tx *sql.Tx) error {
				const query = "SELECT extract(epoch FROM current_setting('idle_in_transaction_session_timeout')::interval)"
				return tx.QueryRowContext(ctx, query).Scan(&seconds)
			}, tt.opts...)

			require.NoError(t, err)
			assert.Equal(t, tt.want, time.Duration(seconds*float64(time.Second)).Round(10*time.Minute))
		})
	}
}

// The caller may act on what the failed work has read, but only under its outer lock.
func TestDoKeepsOnlyTheTokensOfOuterLocksIfItsWorkFails(t *testing.T) {
	c := newPostgresCase(t)
	fails := func(context.Context, *sql.Tx) error { return errFailure }

	require.ErrorIs(t, c.tokens.Do(c.ctx, c.locks.Client, c.db, []string{"alone"}, fails), errFailure)
	assert.Empty(t, c.committedLocks(), "one transaction is enough without an outer lock")

	outer := mustAcquire(t, c.ctx, c.locks.Client, "outer")
	require.ErrorIs(t, c.tokens.Do(outer.Context(), c.locks.Client, c.db, []string{"first"}, fails), errFailure)
	assert.Contains(t, c.committedLocks(), "outer")

	require.ErrorIs(t, c.tokens.Do(outer.Context(), c.locks.Client, c.db, []string{"second"}, fails), errFailure)
	assert.NotContains(t, c.committedLocks(), "second", "and once the outer token is committed")
}

func TestTransactKeepsANewTokenBesideACommittedOneIfItsWorkFails(t *testing.T) {
	c := newPostgresCase(t)
	old := mustAcquire(t, c.ctx, c.locks.Client, "old").Context()
	require.NoError(t, c.tokens.Transact(old, c.db, noWork))
	both := mustAcquire(t, old, c.locks.Client, "new").Context()

	err := c.tokens.Transact(both, c.db, func(context.Context, *sql.Tx) error { return errFailure })

	require.ErrorIs(t, err, errFailure)
	assert.Equal(t, "new old", c.committedLocks())
}

// The work ignores the errors of its statements.
func TestDoSaysWhetherAWorkThatEndedItsTransactionMayHaveCommitted(t *testing.T) {
	const endedByWork, ignoredError = "the work ended the transaction itself", "the work ignored the error of a statement"
	tests := map[string]struct {
		statements string
		result     error
		want       string
	}{
		"a failed statement":              {statements: "SELECT 1/0", want: ignoredError},
		"COMMIT":                          {statements: "COMMIT", want: endedByWork},
		"COMMIT, then an error":           {statements: "COMMIT", result: errFailure, want: endedByWork},
		"a second transaction":            {statements: "COMMIT; BEGIN; SELECT txid_current()", want: endedByWork},
		"a second transaction that fails": {statements: "COMMIT; BEGIN; SELECT 1/0", want: endedByWork},
		"the driver's Commit":             {want: endedByWork},
	}
	c := newPostgresCase(t)
	for name, tt := range tests {
		t.Run(name, func(t *testing.T) {
			err := c.tokens.Do(c.ctx, c.locks.Client, c.db, []string{"a"}, func(ctx context.Context, tx *sql.Tx) error {
				if tt.statements == "" {
					return tx.Commit()
				}
				for statement := range strings.SplitSeq(tt.statements, "; ") {
					tx.ExecContext(ctx, statement)
				}
				return tt.result
			})

			require.ErrorContains(t, err, tt.want)
			assert.Equal(t, tt.want == endedByWork, errors.Is(err, fence.ErrMaybeCommitted), "%v", err)
			assert.Equal(t, tt.result != nil, errors.Is(err, errFailure), "%v", err)
		})
	}
}

func TestDoReturnsOnlyTheErrorOfAFailedStatement(t *testing.T) {
	c := newPostgresCase(t)
	var failure error

	err := c.tokens.Do(c.ctx, c.locks.Client, c.db, []string{"a"}, func(ctx context.Context, tx *sql.Tx) error {
		_, failure = tx.ExecContext(ctx, "SELECT 1/0")
		return failure
	})

	require.Error(t, failure)
	assert.EqualError(t, err, failure.Error())
}

func TestTransactRefusesTheSecondHolderOfAToken(t *testing.T) {
	c := newPostgresCase(t)
	first, second := twin(c.ctx, t, "a"), twin(c.ctx, t, "a")

	require.NoError(t, c.tokens.Transact(first.Context(), c.db, noWork))

	assert.ErrorIs(t, c.tokens.Transact(second.Context(), c.db, noWork), fence.ErrStale)
	assert.NoError(t, c.tokens.Transact(first.Context(), c.db, noWork))
}

func TestDoNamesTheRemedyForATableThatKeepsNoHolder(t *testing.T) {
	for change, want := range map[string]string{
		"DROP COLUMN holder":                     "ADD COLUMN holder",
		"ALTER COLUMN holder TYPE CHARACTER(40)": "does not keep the text",
	} {
		t.Run(change, func(t *testing.T) {
			c := newPostgresCase(t)
			mustExec(t, c.db, "ALTER TABLE "+c.table+" "+change)

			err := c.tokens.Do(c.ctx, c.locks.Client, c.db, []string{"a"}, noWork)

			assert.ErrorIs(t, err, redlock.ErrNotRun)
			assert.ErrorContains(t, err, want)
		})
	}
}
