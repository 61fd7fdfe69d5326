package gooselock_test

import (
	"context"
	"database/sql"
	"sync"
	"testing"

	"github.com/pressly/goose/v3"
	"github.com/pressly/goose/v3/lock"

	"github.com/quorumlock/quorumlock/internal/postgres"
	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/gooselock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

var must = testenv.NoError

// startPostgres returns the URL of an empty database. If this machine cannot run that, the test ends.
func startPostgres(t *testing.T) string {
	t.Helper()
	if _, err := postgres.Programs(); err != nil {
		testenv.Missing(t, err.Error())
	}
	server, err := postgres.Start(testenv.Bounded(t))
	must(t, err)
	t.Cleanup(func() { must(t, server.Close()) })
	return server.URL()
}

func openDB(t *testing.T, url string) *sql.DB {
	t.Helper()
	db, err := sql.Open("postgres", url)
	must(t, err)
	t.Cleanup(func() { db.Close() })
	return db
}

// migrate runs one migration, as a process of its own would.
func migrate(t *testing.T, locks *redlocktest.Locks, db *sql.DB, step func(ctx context.Context, tx *sql.Tx) error) error {
	p, err := goose.NewProvider(goose.DialectPostgres, db, nil,
		goose.WithSessionLocker(gooselock.New(locks.NewClient(), t.Name(), db)), goose.WithDisableGlobalRegistry(true),
		goose.WithGoMigrations(goose.NewGoMigration(1, &goose.GoFunc{RunTx: step}, nil)))
	must(t, err)
	_, err = p.Up(testenv.Bounded(t))
	return err
}

func TestSessionLockLetsOneProcessMigrate(t *testing.T) {
	db, locks := openDB(t, startPostgres(t)), redlocktest.New(t)
	runs := make(chan bool, 10)
	var migrating sync.WaitGroup
	for range 3 {
		migrating.Go(func() {
			if err := migrate(t, locks, db, func(context.Context, *sql.Tx) error { runs <- true; return nil }); err != nil {
				t.Error(err)
			}
		})
	}
	migrating.Wait()
	if len(runs) != 1 {
		t.Errorf("the migration ran %d times", len(runs))
	}
}

func TestNewCopiesTheName(t *testing.T) {
	db, locks := openDB(t, startPostgres(t)), redlocktest.New(t)
	conn, err := db.Conn(t.Context())
	must(t, err)
	defer conn.Close()
	var locker lock.SessionLocker
	testenv.Reused("migrate", func(name string) { locker = gooselock.New(locks.Client, name, db) })
	must(t, locker.SessionLock(t.Context(), conn))
	if !locks.Held("migrate") {
		t.Error("the lock has another name")
	}
	must(t, locker.SessionUnlock(t.Context(), conn))
}

func TestSessionLockAdmitsNoReader(t *testing.T) {
	locks := redlocktest.New(t, redlock.WithShared())
	db := openDB(t, startPostgres(t))
	conn, err := db.Conn(t.Context())
	testenv.NoError(t, err)
	defer conn.Close()
	locker := gooselock.New(locks.Client, "k", db)
	testenv.NoError(t, locker.SessionLock(t.Context(), conn))
	_, err = locks.TryAcquire(t.Context(), "k")
	testenv.ErrorIs(t, err, redlock.ErrHeld)
	testenv.NoError(t, locker.SessionUnlock(t.Context(), conn))
}
