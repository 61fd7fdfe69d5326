package gooselock_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/fstest"
	"time"

	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/lib/pq"
	"github.com/pressly/goose/v3"
	"github.com/pressly/goose/v3/lock"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/gooselock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// A lossCase is a migration that loses the connection with the advisory lock, and then tries to write to
// the table "written".
type lossCase struct {
	name    string
	inTx    func(ctx context.Context, tx *sql.Tx, lose func()) error
	options []goose.ProviderOption
}

// insertRow is the write that must never be committed.
const insertRow = "INSERT INTO written VALUES (1);\n"

// loseLockHere stands for the loss of the lock in a list of statements.
const loseLockHere = "lose the lock"

// Behind a pooler, the locker holds the advisory lock on a second connection. If that connection is
// lost, another process can start to migrate, so this one must not commit anything more.
func TestSessionLockLetsNothingCommitAfterTheSecondConnectionIsLost(t *testing.T) {
	// In each case, the migration leaves its session in a different state, and the locker must still be
	// able to terminate that session.
	tests := []lossCase{
		{name: "writes before and after the loss", inTx: migrationOf(insertRow, loseLockHere, insertRow)},
		{
			name:    "WithDisableVersioning", // so goose sends no statement of its own before COMMIT
			inTx:    migrationOf(insertRow, loseLockHere),
			options: []goose.ProviderOption{goose.WithDisableVersioning(true)},
		},
		{
			name: "a failed transaction that recovers through a savepoint",
			inTx: migrationOf(insertRow, "SAVEPOINT s", "SELECT 1/0", loseLockHere, "ROLLBACK TO s"),
		},
		{
			name: "another role and its own COMMIT",
			inTx: migrationOf("SET LOCAL ROLE pg_monitor", loseLockHere, "COMMIT", insertRow),
		},
		{name: "open rows", inTx: loseLockWhileReading},
	}

	url := startPostgres(t)
	admin := openDB(t, url)
	_, err := admin.Exec("CREATE TABLE written (n int)")
	require.NoError(t, err)
	connectors := drivers(t, startPooler(t, url))
	connectors["wrapped pq"] = minimalConnector{connectors["pq"]}
	connectors["wrapped pgxpool"] = minimalConnector{connectors["pgxpool"]}

	for name, connector := range connectors {
		for _, tt := range tests {
			t.Run(name+"/"+tt.name, func(t *testing.T) {
				db := sql.OpenDB(connector)
				defer db.Close()
				db.SetMaxIdleConns(0) // as stdlib.OpenDBFromPool does
				p := tt.newProvider(t, admin, db)

				_, err := p.Up(testenv.Bounded(t))

				require.ErrorContains(t, err, "the connection holding the advisory lock was lost")
				assert.Zero(t, countRows(t, admin, "written"), "rows committed without the lock")

				// The next case uses the same database.
				_, err = admin.Exec("DELETE FROM written; DROP TABLE IF EXISTS goose_db_version")
				require.NoError(t, err)
			})
		}
	}
}

// migrationOf returns a Go migration that runs the statements. It ignores their errors, so that only the locker
// can keep it from committing.
func migrationOf(statements ...string) func(context.Context, *sql.Tx, func()) error {
	return func(ctx context.Context, tx *sql.Tx, lose func()) error {
		for _, statement := range statements {
			if statement == loseLockHere {
				lose()
			} else {
				tx.ExecContext(ctx, statement)
			}
		}
		return nil
	}
}

// loseLockWhileReading is a Go migration that writes, and then calls lose while a query keeps its
// connection busy.
func loseLockWhileReading(ctx context.Context, tx *sql.Tx, lose func()) error {
	if _, err := tx.ExecContext(ctx, insertRow); err != nil {
		return err
	}
	rows, err := tx.QueryContext(ctx, "SELECT generate_series(1, 10)")
	if err != nil {
		return err
	}
	defer rows.Close()
	lose()
	for rows.Next() {
		// Read the rows that were open during the loss.
	}
	return nil
}

// terminateLockHolder terminates the backend that holds an advisory lock, and waits until it is free.
func terminateLockHolder(t *testing.T, admin *sql.DB) {
	t.Helper()
	testenv.Eventually(t, "the advisory lock is free", func() (free bool) {
		const terminate = "SELECT count(pg_terminate_backend(pid)) = 0 FROM " + advisoryLocks
		require.NoError(t, admin.QueryRow(terminate).Scan(&free))
		return free
	})
}

// newProvider returns a provider for db with the case's migration, followed by an SQL migration that also writes.
func (l lossCase) newProvider(t *testing.T, admin, db *sql.DB) *goose.Provider {
	t.Helper()
	// The lease outlasts the test, so only the advisory lock is lost.
	inner := gooselock.New(redlocktest.New(t).Client, lockName, db, redlock.WithTTL(time.Hour))
	locker := &spyLocker{SessionLocker: inner}
	lose := func() {
		terminateLockHolder(t, admin)
		testenv.Eventually(t, "the session has ended", locker.ended)
	}

	step := &goose.GoFunc{RunTx: func(ctx context.Context, tx *sql.Tx) error { return l.inTx(ctx, tx, lose) }}
	files := fstest.MapFS{"2_next.sql": {Data: []byte("-- +goose Up\n" + insertRow)}}
	options := []goose.ProviderOption{
		goose.WithSessionLocker(locker),
		goose.WithDisableGlobalRegistry(true),
		goose.WithGoMigrations(goose.NewGoMigration(1, step, nil)),
	}
	p, err := goose.NewProvider(goose.DialectPostgres, db, files, append(options, l.options...)...)
	require.NoError(t, err)
	return p
}

// A spyLocker is a locker that records the connection that goose has locked.
type spyLocker struct {
	lock.SessionLocker
	conn *sql.Conn
}

func (s *spyLocker) SessionLock(ctx context.Context, conn *sql.Conn) error {
	s.conn = conn
	return s.SessionLocker.SessionLock(ctx, conn)
}

// ended reports whether the locker has ended the session. Raw fails once the connection is closed.
func (s *spyLocker) ended() bool { return s.conn.Raw(func(any) error { return nil }) != nil }

// otherDatabase is a driver for a database that does not understand PostgreSQL's statements.
type otherDatabase struct {
	driver.Connector
	driver.Conn
}

var errSyntax = errors.New("no such function")

func (d otherDatabase) Connect(context.Context) (driver.Conn, error) { return d, nil }
func (otherDatabase) Prepare(string) (driver.Stmt, error)            { return nil, errSyntax }
func (otherDatabase) Close() error                                   { return nil }

func TestSessionLockRefusesAnotherDatabase(t *testing.T) {
	locks, db := redlocktest.New(t), sql.OpenDB(otherDatabase{})
	defer db.Close()
	conn, err := db.Conn(t.Context())
	require.NoError(t, err)
	defer conn.Close()

	err = gooselock.New(locks.Client, lockName, db).SessionLock(t.Context(), conn)

	require.ErrorIs(t, err, errSyntax)
	require.ErrorContains(t, err, "PostgreSQL")
	testenv.Eventually(t, "the lock is free", func() bool { return !locks.Held(lockName) })
}

// goose gives a Go migration without a transaction the whole *sql.DB, so only its context can stop it.
func TestDoStopsAGoMigrationWithoutATransaction(t *testing.T) {
	locks, db := redlocktest.New(t), openDB(t, startPostgres(t))
	step := &goose.GoFunc{RunDB: func(ctx context.Context, _ *sql.DB) error {
		locks.Expire(lockName)
		<-ctx.Done()
		return nil
	}}
	p, err := goose.NewProvider(goose.DialectPostgres, db, nil,
		goose.WithDisableGlobalRegistry(true), goose.WithGoMigrations(goose.NewGoMigration(1, step, nil)))
	require.NoError(t, err)

	err = locks.Do(testenv.Bounded(t), lockName, func(ctx context.Context, _ *redlock.Lock) error {
		_, err := p.Up(ctx)
		return err
	})

	require.ErrorIs(t, err, redlock.ErrExpired)
	version, err := p.GetDBVersion(t.Context())
	require.NoError(t, err)
	assert.Zero(t, version, "the migration must not be recorded")
}

// A minimalConnector hides all methods of a driver's connections that are not required, as the plainest
// tracing library would.
type minimalConnector struct{ driver.Connector }

func (w minimalConnector) Connect(ctx context.Context) (driver.Conn, error) {
	conn, err := w.Connector.Connect(ctx)
	return struct{ driver.Conn }{conn}, err
}

// forPgx replaces the setting that lib/pq needs behind a pooler with pgx's equivalent.
func forPgx(url string) string {
	return strings.Replace(url, "binary_parameters=yes", "default_query_exec_mode=exec", 1)
}

// newPgxPool returns a pool of at most size connections, and closes it when the test ends.
func newPgxPool(t *testing.T, url string, size int) *pgxpool.Pool {
	t.Helper()
	pool, err := pgxpool.New(context.Background(), fmt.Sprintf("%s pool_max_conns=%d", forPgx(url), size))
	require.NoError(t, err)
	t.Cleanup(pool.Close)
	return pool
}

// drivers returns each kind of connector that may be behind a *sql.DB.
func drivers(t *testing.T, url string) map[string]driver.Connector {
	t.Helper()
	const ampleSize = 30
	pool := newPgxPool(t, url, ampleSize)
	libpq, err := pq.NewConnector(url)
	require.NoError(t, err)
	return map[string]driver.Connector{
		"pq":      libpq,
		"pgx":     stdlib.GetConnector(*pool.Config().ConnConfig),
		"pgxpool": stdlib.GetPoolConnector(pool),
	}
}
