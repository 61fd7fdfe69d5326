package gooselock_test

import (
	"context"
	"crypto/rand"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"testing/fstest"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/stdlib"
	"github.com/pressly/goose/v3"
	"github.com/pressly/goose/v3/database"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/servers/child"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/gooselock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// The locker takes a lease on the masters, and then an advisory lock in PostgreSQL. In these tests, [up] runs
// goose under that locker, and admin is a direct connection that observes the database.

// The pool has only as many connections as the migration itself needs. The locker must still take the
// advisory lock, and must leave the pool as it found it.
func TestSessionLockProtectsASmallPool(t *testing.T) {
	withAndWithoutPooler(t, func(t *testing.T, url string, admin *sql.DB) {
		checkLocked := func() error {
			var n int
			if err := admin.QueryRow("SELECT count(*) FROM " + advisoryLocks).Scan(&n); err != nil {
				return err
			}
			if n != 1 {
				return fmt.Errorf("the migration runs under %d advisory locks", n)
			}
			return nil
		}
		withTx := inTx(func(context.Context, *sql.Tx) error { return checkLocked() })
		withDB := goose.NewGoMigration(1, &goose.GoFunc{RunDB: func(ctx context.Context, db *sql.DB) error {
			return errors.Join(db.PingContext(ctx), checkLocked())
		}}, nil)
		tests := []struct {
			name     string
			step     *goose.Migration
			poolSize int
		}{
			{name: "in a transaction", step: withTx, poolSize: 1},
			{name: "without a transaction", step: withDB, poolSize: 2}, // goose's session and the ping
		}
		locks := redlocktest.New(t)

		for name, connector := range drivers(t, url) {
			for _, tt := range tests {
				t.Run(name+"/"+tt.name, func(t *testing.T) {
					db := sql.OpenDB(connector)
					defer db.Close()
					db.SetMaxOpenConns(tt.poolSize)

					err := up(testenv.Bounded(t), locks.Client, db, noFiles, tt.step)

					assert.NoError(t, err)
					stats := db.Stats()
					assert.Equal(t, tt.poolSize, stats.MaxOpenConnections, "the pool's limit")
					assert.Zero(t, stats.InUse, "connections in use")
					assert.Zero(t, countRows(t, admin, advisoryLocks), "advisory locks")
				})
			}
		}
	})
}

// Without a pooler, goose's own session holds the advisory lock.
func TestSessionLockNeedsNoSecondDirectConnection(t *testing.T) {
	url, locks := startPostgres(t), redlocktest.New(t)
	tests := map[string]*sql.DB{
		"pq":         openDB(t, url),
		"pgxpool":    stdlib.OpenDBFromPool(newPgxPool(t, url, 1)),
		"wrapped pq": sql.OpenDB(minimalConnector{drivers(t, url)["pq"]}),
	}
	for name, db := range tests {
		t.Run(name, func(t *testing.T) {
			defer db.Close()
			assertOneConnection := inTx(func(context.Context, *sql.Tx) error {
				assert.Equal(t, 1, db.Stats().InUse, "connections in use")
				return nil
			})

			err := up(testenv.Bounded(t), locks.Client, db, noFiles, assertOneConnection)

			require.NoError(t, err)
		})
	}
}

// Behind a pooler, the client needs three connections: for goose's session, for the advisory lock, and
// for a Go migration without a transaction. The pooler needs two, because the advisory lock's open
// transaction occupies one.
func TestSessionLockRefusesAPoolThatWouldHang(t *testing.T) {
	url, locks := startPostgres(t), redlocktest.New(t)
	admin, pooler := openDB(t, url), startPooler(t, url)
	requireRefusal := func(db *sql.DB, remedy string) {
		t.Helper()
		defer db.Close()
		err := up(testenv.Bounded(t), locks.Client, db, noFiles, unreachableMigration())
		require.ErrorContains(t, err, remedy)
		testenv.Eventually(t, "both locks are free", func() bool {
			return !locks.Held(lockName) && countRows(t, admin, advisoryLocks) == 0
		})
	}
	gooselock.ShortenPoolTimeout(t)

	// The client's own pool is too small.
	requireRefusal(stdlib.OpenDBFromPool(newPgxPool(t, pooler, 1)), "must allow 3 connections")
	requireRefusal(stdlib.OpenDBFromPool(newPgxPool(t, pooler, 2)), "must allow 3 connections")

	// PgBouncer's pool is too small. The client connects in advance, so that only the wait for a
	// server connection can exceed the shortened timeout.
	db := openDB(t, startPooler(t, url, "default_pool_size = 1"))
	openIdleConnections(t, db, 3)
	requireRefusal(db, "set its pool size to 2 or more")
}

// openIdleConnections fills db's pool with n idle connections.
func openIdleConnections(t *testing.T, db *sql.DB, n int) {
	t.Helper()
	db.SetMaxIdleConns(n)
	var conns []*sql.Conn
	for range n {
		conn, err := db.Conn(t.Context())
		require.NoError(t, err)
		conns = append(conns, conn)
	}
	for _, conn := range conns {
		require.NoError(t, conn.Close())
	}
}

// CREATE INDEX CONCURRENTLY waits for every older snapshot, so it would hang if the locker kept one.
func TestSessionLockLetsAnIndexBeCreatedConcurrently(t *testing.T) {
	withAndWithoutPooler(t, func(t *testing.T, url string, admin *sql.DB) {
		_, err := admin.Exec("CREATE TABLE items (n int)")
		require.NoError(t, err)
		const migration = "-- +goose NO TRANSACTION\n-- +goose Up\nCREATE INDEX CONCURRENTLY ON items (n);\n"
		files := fstest.MapFS{"1_index.sql": {Data: []byte(migration)}}

		for _, connector := range drivers(t, url) {
			db := sql.OpenDB(connector)
			defer db.Close()
			require.NoError(t, up(testenv.Bounded(t), redlocktest.New(t).Client, db, files))
		}

		indexes := countRows(t, admin, "pg_index WHERE indrelid = 'items'::regclass AND indisvalid")
		assert.Equal(t, 3, indexes, "one valid index for each driver")
	})
}

func TestSessionUnlockFreesTheDatabaseAfterACancellation(t *testing.T) {
	url := startPostgres(t)
	admin := openDB(t, url)
	for name, connector := range drivers(t, url) {
		t.Run(name, func(t *testing.T) {
			db := sql.OpenDB(connector)
			defer db.Close()
			ctx, cancel := context.WithCancel(testenv.Bounded(t))
			defer cancel()
			cancelingStep := inTx(func(ctx context.Context, tx *sql.Tx) error {
				cancel()
				testenv.Eventually(t, "database/sql has rolled back", func() bool {
					_, err := tx.Exec("SELECT 1")
					return errors.Is(err, sql.ErrTxDone)
				})
				return ctx.Err()
			})

			err := up(ctx, redlocktest.New(t).Client, db, noFiles, cancelingStep)

			require.ErrorIs(t, err, context.Canceled)
			testenv.Eventually(t, "the advisory lock is free", func() bool {
				return countRows(t, admin, advisoryLocks) == 0
			})
		})
	}
}

// The holder loses its lease during a migration, but keeps the advisory lock. A second client
// therefore gets the lease, and then has to wait for the database.
func TestSessionLockWaitsForTheDatabaseUntilItsContextIsDone(t *testing.T) {
	withAndWithoutPooler(t, func(t *testing.T, url string, _ *sql.DB) {
		locks, db := redlocktest.New(t), openDB(t, url)
		var waiterErr error
		loseLeaseAndRunWaiter := inTx(func(ctx context.Context, _ *sql.Tx) error {
			locks.Expire(lockName)
			waiterErr = upAndCancelOnceWaiting(ctx, locks.NewClient(), db)
			return nil
		})

		holderErr := up(testenv.Bounded(t), locks.Client, db, noFiles, loseLeaseAndRunWaiter)

		require.ErrorIs(t, waiterErr, context.Canceled)
		require.ErrorIs(t, holderErr, redlock.ErrExpired)
		testenv.Eventually(t, "the lock is free", func() bool { return !locks.Held(lockName) })
	})
}

// upAndCancelOnceWaiting calls up, and cancels it when the locker logs that it is waiting for the
// advisory lock.
func upAndCancelOnceWaiting(ctx context.Context, locks *redlock.Client, db *sql.DB) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer slog.SetDefault(slog.Default())
	slog.SetDefault(slog.New(onWarning(cancel)))
	return up(ctx, locks, db, noFiles, unreachableMigration())
}

// A driver cancels a statement if its context is done, which can crash PgBouncer.
// The main check is in the tracer, which cancels the caller's context as each statement starts.
func TestSessionLockNeverCancelsAStatement(t *testing.T) {
	url := startPostgres(t)
	ctx, cancel := context.WithCancel(testenv.Bounded(t))
	defer cancel()
	config, err := pgx.ParseConfig(forPgx(startPooler(t, url)))
	require.NoError(t, err)
	cancelAndCheckStatement := func(statement context.Context) {
		cancel()
		assert.NoError(t, statement.Err(), "the caller's cancellation must not reach a statement")
	}
	config.Tracer = beforeStatement(cancelAndCheckStatement)
	db := stdlib.OpenDB(*config)
	defer db.Close()
	conn, err := db.Conn(t.Context())
	require.NoError(t, err)
	defer conn.Close()
	locker := gooselock.New(redlocktest.New(t).Client, lockName, db)

	// The first statement of this call cancels ctx.
	require.ErrorIs(t, locker.SessionLock(ctx, conn), context.Canceled)

	// Lock with another context, so that SessionUnlock can be tried with the canceled one.
	require.NoError(t, locker.SessionLock(t.Context(), conn))
	require.NoError(t, locker.SessionUnlock(ctx, conn))
}

// beforeStatement is a pgx tracer that is called with the context of each statement.
type beforeStatement func(context.Context)

func (f beforeStatement) TraceQueryStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceQueryStartData) context.Context {
	f(ctx)
	return ctx
}

func (beforeStatement) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}

// withAndWithoutPooler runs a test on a new database, directly and behind PgBouncer. admin is always
// direct.
func withAndWithoutPooler(t *testing.T, test func(t *testing.T, url string, admin *sql.DB)) {
	t.Run("direct", func(t *testing.T) {
		url := startPostgres(t)
		test(t, url, openDB(t, url))
	})
	t.Run("PgBouncer", func(t *testing.T) {
		url := startPostgres(t)
		test(t, startPooler(t, url, "default_pool_size = 60"), openDB(t, url))
	})
}

// countRows counts the rows of a table, which may be followed by a WHERE clause.
func countRows(t *testing.T, db *sql.DB, rows string) (n int) {
	t.Helper()
	require.NoError(t, db.QueryRow("SELECT count(*) FROM "+rows).Scan(&n))
	return n
}

// advisoryLocks selects the server's advisory locks, for countRows.
const advisoryLocks = "pg_locks WHERE locktype = 'advisory'"

// noFiles is the argument of up if all migrations are written in Go.
var noFiles fstest.MapFS

// up runs the migrations of files and steps, and records their versions in a new table.
func up(ctx context.Context, locks *redlock.Client, db *sql.DB, files fstest.MapFS, steps ...*goose.Migration) error {
	versions, err := database.NewStore(database.DialectPostgres, "v"+strings.ToLower(rand.Text()))
	if err != nil {
		return err
	}
	p, err := goose.NewProvider("", db, files, goose.WithStore(versions),
		goose.WithSessionLocker(gooselock.New(locks, lockName, db, redlock.WithTTL(time.Hour))),
		goose.WithDisableGlobalRegistry(true), goose.WithGoMigrations(steps...))
	if err == nil {
		_, err = p.Up(ctx)
	}
	return err
}

// inTx returns a Go migration that runs step in a transaction.
func inTx(step func(context.Context, *sql.Tx) error) *goose.Migration {
	return goose.NewGoMigration(1, &goose.GoFunc{RunTx: step}, nil)
}

// unreachableMigration returns a migration for a run that must fail before it starts to migrate.
func unreachableMigration() *goose.Migration { return inTx(nil) }

// startPooler starts PgBouncer in transaction mode, in front of a database. It returns the URL for clients.
func startPooler(t *testing.T, serverURL string, settings ...string) string {
	t.Helper()
	cmd := exec.Command(testenv.Program(t, "pgbouncer", "/usr/sbin/pgbouncer"), "pgbouncer.ini")
	var host, owner string
	_, err := fmt.Sscanf(serverURL, "host=%s user=%s", &host, &owner)
	require.NoError(t, err)
	cmd.Dir, err = child.TempDir()
	require.NoError(t, err)
	t.Cleanup(func() { os.RemoveAll(cmd.Dir) })

	config := fmt.Appendf(nil, `[databases]
postgres = host=%s user=%s
[pgbouncer]
unix_socket_dir = %s
auth_type = any
pool_mode = transaction
ignore_startup_parameters = extra_float_digits
%s
`, host, owner, cmd.Dir, strings.Join(settings, "\n"))
	require.NoError(t, os.WriteFile(filepath.Join(cmd.Dir, "pgbouncer.ini"), config, 0o644))

	if os.Getuid() == 0 { // PgBouncer refuses to run as root
		runAsUserPostgres(t, cmd)
	}
	var log child.Tail
	cmd.Stderr = &log
	process, err := child.Start(cmd)
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, process.Kill(context.Background())) })

	url := fmt.Sprintf("host=%s port=6432 user=%s dbname=postgres sslmode=disable binary_parameters=yes", cmd.Dir, owner)
	db := openDB(t, url)
	testenv.Eventually(t, "PgBouncer replies", func() bool {
		require.False(t, process.Ended(), "PgBouncer has exited: %s", &log)
		return db.Ping() == nil
	})
	return url
}

// runAsUserPostgres makes cmd run as the user postgres, who also becomes the owner of its folder.
func runAsUserPostgres(t *testing.T, cmd *exec.Cmd) {
	t.Helper()
	u, err := user.Lookup("postgres")
	require.NoError(t, err)
	uid, err := strconv.Atoi(u.Uid)
	require.NoError(t, err)
	require.NoError(t, os.Chown(cmd.Dir, uid, -1))
	cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uint32(uid)}}
}
