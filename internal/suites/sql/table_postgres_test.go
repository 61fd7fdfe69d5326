package sql_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

// These tests cover the statements around the work on PostgreSQL, with lib/pq and both forms of pgx.

const nativePgx = "native pgx"

// A postgresClient calls Do and Transact through one driver. Its tokenTable has a pool of its own.
type postgresClient struct {
	tokenTable
	via      string
	do       func(ctx context.Context, names []string, work func(context.Context, session) error, opts ...redlock.Option) error
	transact func(ctx context.Context, work func(context.Context, session) error) error
}

// reconnect returns a copy of c that has a single connection, with further settings in its DSN.
func (c postgresClient) reconnect(settings string) postgresClient {
	dsn := c.dsn + " " + settings
	if c.via == nativePgx {
		pool, err := pgxpool.New(c.ctx, dsn+" pool_max_conns=1")
		require.NoError(c, err)
		c.Cleanup(pool.Close)
		c.do = func(ctx context.Context, names []string, work func(context.Context, session) error, opts ...redlock.Option) error {
			return fence.DoPgx(ctx, c.tokens, c.locks.Client, pool, names, pgxWork(work), opts...)
		}
		c.transact = func(ctx context.Context, work func(context.Context, session) error) error {
			return fence.TransactPgx(ctx, c.tokens, pool, pgxWork(work))
		}
		return c
	}
	db := openDB(c, c.via, dsn)
	db.SetMaxOpenConns(1)
	c.do = func(ctx context.Context, names []string, work func(context.Context, session) error, opts ...redlock.Option) error {
		return c.tokens.Do(ctx, c.locks.Client, db, names, sqlWork(work), opts...)
	}
	c.transact = func(ctx context.Context, work func(context.Context, session) error) error {
		return c.tokens.Transact(ctx, db, sqlWork(work))
	}
	return c
}

func noSessionWork(context.Context, session) error { return nil }

func TestGuardedTransactionsOnPostgreSQL(t *testing.T) {
	t.Parallel()
	s := setup{driver: "postgres", dsn: postgresDSN(t)}
	for name, test := range map[string]func(postgresClient){
		"tell whether they have committed":      testTellsWhetherItCommitted,
		"run the work in no subtransaction":     testRunsTheWorkInNoSubtransaction,
		"commit an outer token before the work": testCommitsAnOuterTokenFirst,
		"commit its holder before the work":     testCommitsAnOuterHolderFirst,
		"keep unrelated locks apart":            testKeepsSerializableLocksApart,
		"set timeouts that follow the locks":    testSetsTimeoutsThatFollowTheLocks,
		"work with views and without prepare":   testWorksWithOtherTablesAndProtocols,
	} {
		for _, via := range []string{"postgres", "pgx", nativePgx} {
			t.Run(name+"/"+via, func(t *testing.T) {
				d := openTokenTable(t, s, fence.PostgresTable("lock_tokens"))
				test(postgresClient{tokenTable: d, via: via}.reconnect(""))
			})
		}
	}
}

// The work adds 1 and sends a statement, whose error it ignores. It then returns nil or an error.
func testTellsWhetherItCommitted(c postgresClient) {
	const (
		committed  = "committed"
		rolledBack = "rolled back"
		unknown    = "unknown"
		callCommit = "tx.Commit"
	)
	c.exec(`DROP TABLE IF EXISTS checked_late;
		CREATE TABLE checked_late (n INT UNIQUE DEFERRABLE INITIALLY DEFERRED);
		CREATE OR REPLACE FUNCTION end_session() RETURNS trigger LANGUAGE plpgsql AS
			$$BEGIN PERFORM pg_terminate_backend(pg_backend_pid()); PERFORM pg_sleep(60); RETURN NULL; END$$;
		CREATE CONSTRAINT TRIGGER end_session AFTER INSERT ON checked_late INITIALLY DEFERRED
			FOR EACH ROW WHEN (NEW.n < 0) EXECUTE FUNCTION end_session()`)
	failure := errors.New("the work has failed")
	outer, _ := c.takeOver(c.ctx, "outer")

	for _, tt := range []struct{ statement, afterNil, afterError string }{
		{statement: `SET LOCAL TIME ZONE 'Asia/Kathmandu'`, afterNil: committed, afterError: rolledBack},
		{statement: `SAVEPOINT own; ROLLBACK TO own`, afterNil: committed, afterError: rolledBack},
		{statement: `SELECT 1/0`, afterNil: rolledBack, afterError: rolledBack},
		{statement: `SELECT pg_terminate_backend(pg_backend_pid()), pg_sleep(60)`, afterNil: rolledBack, afterError: rolledBack},
		{statement: `INSERT INTO checked_late VALUES (1), (1)`, afterNil: rolledBack, afterError: rolledBack},
		{statement: `INSERT INTO checked_late VALUES (-1)`, afterNil: unknown, afterError: rolledBack},
		{statement: `ROLLBACK`, afterNil: unknown, afterError: unknown},
		{statement: `COMMIT`, afterNil: unknown, afterError: unknown},
		{statement: `COMMIT AND CHAIN`, afterNil: unknown, afterError: unknown},
		{statement: `COMMIT; BEGIN; SELECT 1/0`, afterNil: unknown, afterError: unknown},
		{statement: `SAVEPOINT own; SELECT 1/0`, afterNil: rolledBack, afterError: rolledBack},
		{statement: callCommit, afterNil: unknown, afterError: unknown},
	} {
		for result, want := range map[error]string{nil: tt.afterNil, failure: tt.afterError} {
			work := func(ctx context.Context, s session) error {
				require.NoError(c, addOne(ctx, s))
				if tt.statement == callCommit {
					s.commit()
				} else {
					s.exec(tt.statement)
				}
				return result
			}
			for form, call := range map[string]func() error{
				"Do":       func() error { return c.do(c.ctx, []string{"own"}, work) },
				"Transact": func() error { return c.transact(outer, work) },
			} {
				before := c.total()

				err := call()

				about := fmt.Sprintf("%s with %s and the result %v: %v", form, tt.statement, result, err)
				assert.Equal(c, want == committed, err == nil, about)
				assert.Equal(c, want == unknown, errors.Is(err, fence.ErrMaybeCommitted), about)
				assert.Equal(c, result != nil, errors.Is(err, failure), about)
				if want != unknown {
					assert.Equal(c, want == committed, c.total() > before, about)
				}
			}
		}
	}
}

// Triggers compare xmin with the transaction's ID to find the rows that it has written.
func testRunsTheWorkInNoSubtransaction(c postgresClient) {
	var isOwnRow bool

	err := c.do(c.ctx, []string{"own"}, func(ctx context.Context, s session) error {
		return errors.Join(addOne(ctx, s), s.scan(`SELECT xmin = pg_current_xact_id()::xid FROM invoice WHERE id = 1`, &isOwnRow))
	})

	require.NoError(c, err)
	assert.True(c, isOwnRow)
}

// The caller acts on sql.ErrNoRows under the outer lock, so an earlier holder must not insert the row afterward.
func testCommitsAnOuterTokenFirst(c postgresClient) {
	calls := 0
	findNothing := func(context.Context, session) error {
		calls++
		return sql.ErrNoRows
	}
	for form, call := range map[string]func(context.Context) error{
		"Transact": func(ctx context.Context) error { return c.transact(ctx, findNothing) },
		"Do":       func(ctx context.Context) error { return c.do(ctx, []string{"own"}, findNothing) },
		"a reentrant Do": func(ctx context.Context) error {
			return c.do(ctx, []string{"outer"}, findNothing, redlock.WithReentrant())
		},
		"in the second statement of Do": func(ctx context.Context) error {
			return c.do(ctx, numberedNames(333), findNothing, redlock.WithMaxWait(time.Minute))
		},
	} {
		earlier, _ := c.takeOver(c.ctx, "outer")
		require.NoError(c, c.guardAndCommit(earlier))
		later, _ := c.takeOver(c.ctx, "outer")
		calls = 0

		err := call(later)

		assert.Same(c, sql.ErrNoRows, err, form)
		assert.Equal(c, 1, calls, form)
		assert.ErrorIs(c, c.guardAndCommit(earlier), fence.ErrStale, form)
	}
}

// The row already has the token, from a caller without a holder.
func testCommitsAnOuterHolderFirst(c postgresClient) {
	require.NoError(c, c.guardAndCommit(withLocks(c.ctx, holderToken, "outer")))

	err := c.transact(c.grantOf(holderToken, "first", "outer"), func(context.Context, session) error { return sql.ErrNoRows })

	require.ErrorIs(c, err, sql.ErrNoRows)
	assert.ErrorIs(c, c.transact(c.grantOf(holderToken, "second", "outer"), noSessionWork), fence.ErrStale)
}

// PostgreSQL reads a small table whole, so each transaction would have read the row that the other writes.
func testKeepsSerializableLocksApart(c postgresClient) {
	const level = "default_transaction_isolation=serializable"
	first, second := c.reconnect(level), c.reconnect(level)
	a, _ := c.takeOver(c.ctx, "a")
	b, _ := c.takeOver(c.ctx, "b")
	require.NoError(c, errors.Join(first.transact(a, noSessionWork), second.transact(b, noSessionWork)))
	c.exec(`ANALYZE lock_tokens`)

	err := first.transact(a, func(context.Context, session) error { return second.transact(b, noSessionWork) })

	assert.NoError(c, err)
}

func testSetsTimeoutsThatFollowTheLocks(c postgresClient) {
	var got string
	show := func(_ context.Context, s session) error {
		return s.scan(`SELECT string_agg(round(setting::int / 1000.0) || 's', ' ' ORDER BY name) FROM pg_settings
			WHERE name IN ('idle_in_transaction_session_timeout', 'statement_timeout')`, &got)
	}
	expect := func(want string, err error) {
		c.Helper()
		require.NoError(c, err)
		assert.Equal(c, want, got)
	}
	unbounded, own, minute := context.Background(), []string{"own"}, redlock.WithTTL(time.Minute)
	outer, _ := c.takeOver(unbounded, "outer")

	expect("61s 61s", c.do(unbounded, own, show, minute))
	expect("0s 0s", c.transact(outer, show)) // on the same connection
	expect("61s 61s", c.do(outer, []string{"a", "b"}, show, minute))
	expect("361s 361s", c.do(unbounded, own, show, minute, redlock.WithAutoExtend(5*time.Minute)))
	expect("0s 0s", c.do(unbounded, own, show, minute, redlock.WithAutoExtend(redlock.NoLimit)))
	expect("0s 0s", c.do(outer, []string{"outer"}, show, redlock.WithReentrant()))
	expect("20s 61s", c.reconnect("idle_in_transaction_session_timeout=20s statement_timeout=1d").do(unbounded, own, show, minute))
	expect("61s 20s", c.reconnect("idle_in_transaction_session_timeout=1d statement_timeout=20s").do(unbounded, own, show, minute))
	expect("3601s 3601s", c.transact(movingDeadline{outer, time.Hour}, show))
}

// A movingDeadline is a context whose deadline is always equally far away, however slow the test is.
type movingDeadline struct {
	context.Context
	left time.Duration
}

func (c movingDeadline) Deadline() (time.Time, bool) { return time.Now().Add(c.left), true }

func testWorksWithOtherTablesAndProtocols(c postgresClient) {
	c.exec(`DROP TABLE IF EXISTS parted CASCADE;
		CREATE TABLE parted (name VARCHAR(255) PRIMARY KEY, token BIGINT NOT NULL, holder VARCHAR(40)) PARTITION BY HASH (name);
		CREATE TABLE only_part PARTITION OF parted FOR VALUES WITH (MODULUS 1, REMAINDER 0);
		CREATE VIEW viewed AS SELECT * FROM parted`)
	modes := []string{"default_query_exec_mode=exec", "default_query_exec_mode=simple_protocol"}
	if c.via == "postgres" {
		modes = []string{"binary_parameters=yes"}
	}

	for _, table := range []string{"public.lock_tokens", "parted", "viewed"} {
		for _, mode := range modes {
			c.tokens = fence.PostgresTable(table)
			client := c.reconnect(mode)
			outer, _ := c.takeOver(c.ctx, "outer")

			assert.NoError(c, client.do(outer, []string{"own"}, addOne), "Do on %s with %s", table, mode)
			assert.NoError(c, client.transact(outer, addOne), "Transact on %s with %s", table, mode)
		}
	}
}

// The first holder's context has a deadline that never cancels it, as in a process that is paused.
func TestTransactLetsPostgreSQLEndAPausedHolder(t *testing.T) {
	t.Parallel()
	s := setup{driver: "postgres", dsn: postgresOnTCP(t)} // no timeout ends a write to a Unix socket
	for moment, query := range map[string]string{
		"between statements":       `SELECT 1`,
		"during a statement":       `SELECT pg_sleep(3600)`,
		"in the middle of results": `SELECT repeat('x', 100000) FROM generate_series(1, 100000)`,
	} {
		t.Run(moment, func(t *testing.T) {
			d := openTokenTable(t, s, fence.PostgresTable("lock_tokens"))
			first, _ := d.takeOver(d.ctx, "a")
			require.NoError(t, d.guardAndCommit(first)) // so that Transact needs only one transaction
			guarded, resume := make(chan struct{}), make(chan struct{})
			var holder sync.WaitGroup
			holder.Go(func() {
				err := d.tokens.Transact(movingDeadline{first, 0}, d.db, func(_ context.Context, tx *sql.Tx) error {
					close(guarded)
					if rows, err := tx.Query(query); err == nil {
						defer rows.Close()
					}
					<-resume
					return nil
				})
				assert.Error(t, err)
				assert.NotErrorIs(t, err, fence.ErrMaybeCommitted)
			})
			<-guarded

			next, _ := d.takeOver(d.ctx, "a")
			bounded, cancel := context.WithTimeout(next, time.Minute)
			defer cancel()
			assert.NoError(t, d.guardAndCommit(bounded))

			close(resume)
			holder.Wait()
		})
	}
}

func TestDocumentedWrappersChooseTheIsolationLevel(t *testing.T) {
	t.Parallel()
	d := openTokenTable(t, setup{driver: "postgres", dsn: postgresDSN(t)}, fence.PostgresTable("lock_tokens"))
	pool, err := pgxpool.New(d.ctx, d.dsn)
	require.NoError(t, err)
	defer pool.Close()
	outer, _ := d.takeOver(d.ctx, "outer")
	var level string
	show := func(_ context.Context, s session) error { return s.scan(`SHOW transaction_isolation`, &level) }

	require.NoError(t, d.doOn(atLevel{d.db, sql.LevelSerializable})([]string{"own"}, show))
	assert.Equal(t, "serializable", level)

	require.NoError(t, fence.TransactPgx(outer, d.tokens, pgxAtLevel{pool, pgx.RepeatableRead}, pgxWork(show)))
	assert.Equal(t, "repeatable read", level)
}
