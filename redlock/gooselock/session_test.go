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

	"github.com/quorumlock/quorumlock/internal/child"
	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/gooselock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// startPooler starts PgBouncer in transaction mode, in front of a database. It returns the URL for clients.
func startPooler(t *testing.T, database string, settings ...string) string {
	cmd := exec.Command(testenv.Program(t, "pgbouncer", "/usr/sbin/pgbouncer"), "pgbouncer.ini")
	var host, owner string
	_, err := fmt.Sscanf(database, "host=%s user=%s", &host, &owner)
	must(t, err)
	cmd.Dir, err = child.TempDir()
	must(t, err)
	t.Cleanup(func() { os.RemoveAll(cmd.Dir) })
	must(t, os.WriteFile(filepath.Join(cmd.Dir, "pgbouncer.ini"), fmt.Appendf(nil, `[databases]
postgres = host=%s user=%s
[pgbouncer]
unix_socket_dir = %s
auth_type = any
pool_mode = transaction
ignore_startup_parameters = extra_float_digits
%s
`, host, owner, cmd.Dir, strings.Join(settings, "\n")), 0o644))
	if os.Getuid() == 0 { // PgBouncer refuses to run as root
		u, err := user.Lookup("postgres")
		must(t, err)
		uid, err := strconv.Atoi(u.Uid)
		must(t, err)
		must(t, os.Chown(cmd.Dir, uid, -1))
		cmd.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Uid: uint32(uid)}}
	}
	var log child.Tail
	cmd.Stderr = &log
	process, err := child.Start(cmd)
	must(t, err)
	t.Cleanup(func() { must(t, process.Kill(context.Background())) })
	url := fmt.Sprintf("host=%s port=6432 user=%s dbname=postgres sslmode=disable binary_parameters=yes", cmd.Dir, owner)
	db := openDB(t, url)
	testenv.Eventually(t, "PgBouncer replies", func() bool {
		if process.Ended() {
			t.Fatalf("PgBouncer has ended: %s", &log)
		}
		return db.Ping() == nil
	})
	return url
}

// forEachRoute runs a test on a new database, directly and behind PgBouncer. admin is always direct.
func forEachRoute(t *testing.T, test func(t *testing.T, url string, admin *sql.DB)) {
	t.Run("direct", func(t *testing.T) {
		url := startPostgres(t)
		test(t, url, openDB(t, url))
	})
	t.Run("PgBouncer", func(t *testing.T) {
		url := startPostgres(t)
		test(t, startPooler(t, url, "default_pool_size = 60"), openDB(t, url))
	})
}

func countRows(t *testing.T, db *sql.DB, rows string) (n int) {
	t.Helper()
	must(t, db.QueryRow("SELECT count(*) FROM "+rows).Scan(&n))
	return n
}

const advisoryLocks = "pg_locks WHERE locktype = 'advisory'"

// up runs the migrations of files and steps, and records their versions in a new table.
func up(ctx context.Context, locks *redlock.Client, db *sql.DB, files fstest.MapFS, steps ...*goose.Migration) error {
	versions, err := database.NewStore(database.DialectPostgres, "v"+strings.ToLower(rand.Text()))
	if err != nil {
		return err
	}
	p, err := goose.NewProvider("", db, files, goose.WithStore(versions),
		goose.WithSessionLocker(gooselock.New(locks, "k", db, redlock.WithTTL(time.Hour))),
		goose.WithDisableGlobalRegistry(true), goose.WithGoMigrations(steps...))
	if err == nil {
		_, err = p.Up(ctx)
	}
	return err
}

func inTx(step func(context.Context, *sql.Tx) error) *goose.Migration {
	return goose.NewGoMigration(1, &goose.GoFunc{RunTx: step}, nil)
}

func TestSessionLockProtectsASmallPool(t *testing.T) {
	forEachRoute(t, func(t *testing.T, url string, admin *sql.DB) {
		check := func() error {
			if n := countRows(t, admin, advisoryLocks); n != 1 {
				return fmt.Errorf("the migration runs under %d advisory locks", n)
			}
			return nil
		}
		withTx := inTx(func(context.Context, *sql.Tx) error { return check() })
		withDB := goose.NewGoMigration(1, &goose.GoFunc{RunDB: func(ctx context.Context, db *sql.DB) error {
			return errors.Join(db.PingContext(ctx), check())
		}}, nil)
		locks := redlocktest.New(t)
		for name, connector := range drivers(t, url) {
			for size, step := range map[int]*goose.Migration{1: withTx, 2: withDB} {
				db := sql.OpenDB(connector)
				defer db.Close()
				db.SetMaxOpenConns(size)
				if err := up(testenv.Bounded(t), locks.Client, db, nil, step); err != nil {
					t.Errorf("%s with %d connections: %v", name, size, err)
				}
				if stats := db.Stats(); stats.MaxOpenConnections != size || stats.InUse != 0 || countRows(t, admin, advisoryLocks) != 0 {
					t.Errorf("%s with %d connections: the locker has left a lock, a connection or a limit: %+v", name, size, stats)
				}
			}
		}
	})
}

func TestSessionLockNeedsNoSecondDirectConnection(t *testing.T) {
	url, locks := startPostgres(t), redlocktest.New(t)
	all := map[string]*sql.DB{"pq": openDB(t, url), "pgxpool": stdlib.OpenDBFromPool(newPgxPool(t, url, 1))}
	all["wrapped pq"] = sql.OpenDB(wrapper{drivers(t, url)["pq"]})
	for name, db := range all {
		defer db.Close()
		must(t, up(testenv.Bounded(t), locks.Client, db, nil, inTx(func(context.Context, *sql.Tx) error {
			if n := db.Stats().InUse; n != 1 {
				t.Errorf("%s: %d connections are in use", name, n)
			}
			return nil
		})))
	}
}

func TestSessionLockRefusesAPoolThatWouldHang(t *testing.T) {
	url, locks := startPostgres(t), redlocktest.New(t)
	admin, pooler := openDB(t, url), startPooler(t, url)
	refuses := func(db *sql.DB, remedy string) {
		t.Helper()
		defer db.Close()
		testenv.ErrorContains(t, up(testenv.Bounded(t), locks.Client, db, nil, inTx(nil)), remedy)
		testenv.Eventually(t, "both locks are free", func() bool { return !locks.Held("k") && countRows(t, admin, advisoryLocks) == 0 })
	}
	gooselock.ShortenPoolTimeout(t)
	refuses(stdlib.OpenDBFromPool(newPgxPool(t, pooler, 1)), "must allow 3 connections")
	refuses(stdlib.OpenDBFromPool(newPgxPool(t, pooler, 2)), "must allow 3 connections")

	db := openDB(t, startPooler(t, url, "default_pool_size = 1"))
	db.SetMaxIdleConns(3)
	var conns []*sql.Conn
	for range 3 { // so that only the wait for the server can take too long
		conn, err := db.Conn(t.Context())
		must(t, err)
		conns = append(conns, conn)
	}
	for _, conn := range conns {
		must(t, conn.Close())
	}
	refuses(db, "set its pool size to 2 or more")
}

func TestSessionLockLetsAnIndexBeCreatedConcurrently(t *testing.T) {
	forEachRoute(t, func(t *testing.T, url string, admin *sql.DB) {
		_, err := admin.Exec("CREATE TABLE items (n int)")
		must(t, err)
		files := fstest.MapFS{"1_index.sql": {Data: []byte("-- +goose NO TRANSACTION\n-- +goose Up\nCREATE INDEX CONCURRENTLY ON items (n);\n")}}
		for _, connector := range drivers(t, url) {
			db := sql.OpenDB(connector)
			defer db.Close()
			must(t, up(testenv.Bounded(t), redlocktest.New(t).Client, db, files))
		}
		if n := countRows(t, admin, "pg_index WHERE indrelid = 'items'::regclass AND indisvalid"); n != 3 {
			t.Errorf("3 migrations have created %d indexes", n)
		}
	})
}

func TestSessionUnlockFreesTheDatabaseAfterACancellation(t *testing.T) {
	url := startPostgres(t)
	admin := openDB(t, url)
	for name, connector := range drivers(t, url) {
		db := sql.OpenDB(connector)
		defer db.Close()
		ctx, cancel := context.WithCancel(testenv.Bounded(t))
		testenv.ErrorIs(t, up(ctx, redlocktest.New(t).Client, db, nil, inTx(func(ctx context.Context, tx *sql.Tx) error {
			cancel()
			testenv.Eventually(t, "database/sql has rolled back", func() bool {
				_, err := tx.Exec("SELECT 1")
				return errors.Is(err, sql.ErrTxDone)
			})
			return ctx.Err()
		})), context.Canceled)
		cancel()
		testenv.Eventually(t, name+" has freed the advisory lock", func() bool { return countRows(t, admin, advisoryLocks) == 0 })
	}
}

func TestSessionLockWaitsForTheDatabaseUntilItsContextIsDone(t *testing.T) {
	forEachRoute(t, func(t *testing.T, url string, _ *sql.DB) {
		locks, db := redlocktest.New(t), openDB(t, url)
		err := up(testenv.Bounded(t), locks.Client, db, nil, inTx(func(ctx context.Context, _ *sql.Tx) error {
			locks.Expire("k")
			ctx, cancel := context.WithCancel(ctx)
			defer cancel()
			defer slog.SetDefault(slog.Default())
			slog.SetDefault(slog.New(onWarning(cancel)))
			testenv.ErrorIs(t, up(ctx, locks.NewClient(), db, nil, inTx(nil)), context.Canceled)
			return nil
		}))
		testenv.ErrorIs(t, err, redlock.ErrExpired)
		testenv.Eventually(t, "the lock is free", func() bool { return !locks.Held("k") })
	})
}

// A driver cancels a statement if its context ends, which can crash PgBouncer.
func TestSessionLockCancelsNoStatement(t *testing.T) {
	url := startPostgres(t)
	ctx, cancel := context.WithCancel(testenv.Bounded(t))
	defer cancel()
	config, err := pgx.ParseConfig(forPgx(startPooler(t, url)))
	must(t, err)
	config.Tracer = beforeStatement(func(statement context.Context) {
		if cancel(); statement.Err() != nil {
			t.Error("the context of a statement has ended")
		}
	})
	db := stdlib.OpenDB(*config)
	defer db.Close()
	conn, err := db.Conn(t.Context())
	must(t, err)
	defer conn.Close()
	locker := gooselock.New(redlocktest.New(t).Client, "k", db)
	testenv.ErrorIs(t, locker.SessionLock(ctx, conn), context.Canceled)
	must(t, locker.SessionLock(t.Context(), conn))
	must(t, locker.SessionUnlock(ctx, conn))
}

// beforeStatement is a tracer of pgx.
type beforeStatement func(context.Context)

func (f beforeStatement) TraceQueryStart(ctx context.Context, _ *pgx.Conn, _ pgx.TraceQueryStartData) context.Context {
	f(ctx)
	return ctx
}

func (beforeStatement) TraceQueryEnd(context.Context, *pgx.Conn, pgx.TraceQueryEndData) {}
