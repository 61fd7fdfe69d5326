package gooselock_test

import (
	"context"
	"database/sql"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pressly/goose/v3"
	"github.com/pressly/goose/v3/lock"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/lockctx"
	"github.com/quorumlock/quorumlock/internal/servers/postgres"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/gooselock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

const lockName = "k"

// startPostgres returns the URL of an empty database. It ends the test if PostgreSQL is not installed.
func startPostgres(t *testing.T) string {
	t.Helper()
	if _, err := postgres.Programs(); err != nil {
		testenv.Missing(t, err.Error())
	}
	server, err := postgres.Start(testenv.Bounded(t))
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, server.Close()) })
	return server.URL()
}

// openDB opens a database with lib/pq, and closes it when the test ends.
func openDB(t *testing.T, url string) *sql.DB {
	t.Helper()
	db, err := sql.Open("postgres", url)
	require.NoError(t, err)
	t.Cleanup(func() { db.Close() })
	return db
}

// migrate runs one migration, as a process of its own would.
func migrate(t *testing.T, locks *redlocktest.Locks, db *sql.DB, step func(context.Context, *sql.Tx) error) error {
	p, err := goose.NewProvider(goose.DialectPostgres, db, nil,
		goose.WithSessionLocker(gooselock.New(locks.NewClient(), t.Name(), db)),
		goose.WithDisableGlobalRegistry(true),
		goose.WithGoMigrations(inTx(step)))
	if err != nil {
		return err
	}
	_, err = p.Up(testenv.Bounded(t))
	return err
}

func TestSessionLockLetsOneProcessMigrate(t *testing.T) {
	db, locks := openDB(t, startPostgres(t)), redlocktest.New(t)
	var runs atomic.Int32
	countRun := func(context.Context, *sql.Tx) error {
		runs.Add(1)
		return nil
	}

	var migrating sync.WaitGroup
	for range 3 {
		migrating.Go(func() { assert.NoError(t, migrate(t, locks, db, countRun)) })
	}
	migrating.Wait()

	assert.Equal(t, int32(1), runs.Load(), "runs of the migration")
}

// testenv.Reused overwrites the name's bytes after the call, as some web frameworks do.
func TestNewCopiesTheName(t *testing.T) {
	db, locks := openDB(t, startPostgres(t)), redlocktest.New(t)
	conn, err := db.Conn(t.Context())
	require.NoError(t, err)
	defer conn.Close()

	var locker lock.SessionLocker
	testenv.Reused("migrate", func(name string) { locker = gooselock.New(locks.Client, name, db) })
	require.NoError(t, locker.SessionLock(t.Context(), conn))

	assert.True(t, locks.Held("migrate"), "the lock must have the original name")
	require.NoError(t, locker.SessionUnlock(t.Context(), conn))
}

// This client takes read locks by default, so its TryAcquire would succeed if the locker had followed
// that default instead of taking an exclusive lock.
func TestSessionLockAdmitsNoReader(t *testing.T) {
	locks := redlocktest.New(t, redlock.WithShared())
	db := openDB(t, startPostgres(t))
	conn, err := db.Conn(t.Context())
	require.NoError(t, err)
	defer conn.Close()
	locker := gooselock.New(locks.Client, lockName, db)

	require.NoError(t, locker.SessionLock(t.Context(), conn))

	_, err = locks.TryAcquire(t.Context(), lockName)
	require.ErrorIs(t, err, redlock.ErrHeld)
	require.NoError(t, locker.SessionUnlock(t.Context(), conn))
}

// With a minimum hold, a caller of the client gives up after half the hold.
func TestSessionLockOutwaitsAHolderIfTheClientHasAMinimumHold(t *testing.T) {
	const hold = 10 * time.Millisecond
	db, locks := openDB(t, startPostgres(t)), redlocktest.New(t, redlock.WithMinHold(hold))
	conn, err := db.Conn(t.Context())
	require.NoError(t, err)
	defer conn.Close()
	holder, err := locks.NewClient().Acquire(t.Context(), lockName)
	require.NoError(t, err)
	releaseLater := redlock.WithTrace(&redlock.Trace{Acquiring: func(context.Context, string) func(redlock.Token, error) {
		time.AfterFunc(20*hold, func() { holder.Release(context.Background()) })
		return nil
	}})
	locker := gooselock.New(locks.Client, lockName, db, releaseLater)

	require.NoError(t, locker.SessionLock(testenv.Bounded(t), conn))

	require.NoError(t, locker.SessionUnlock(t.Context(), conn))
}

func TestSessionLockIsRefusedInsideTransact(t *testing.T) {
	db, locks := openDB(t, startPostgres(t)), redlocktest.New(t)
	conn, err := db.Conn(t.Context())
	require.NoError(t, err)
	defer conn.Close()
	ctx, end := lockctx.WithTransaction(t.Context())
	defer end()

	err = gooselock.New(locks.Client, lockName, db).SessionLock(ctx, conn)

	require.ErrorIs(t, err, redlock.ErrInvalid)
}
