package gooselock_test

import (
	"context"
	"database/sql"
	"fmt"
	"os"
	"os/exec"
	"os/user"
	"path/filepath"
	"strconv"
	"syscall"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/internal/child"
	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/gooselock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// startPooler starts PgBouncer in transaction mode, in front of a database. It returns the URL for clients.
func startPooler(t *testing.T, database string) string {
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
`, host, owner, cmd.Dir), 0o644))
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
	db := open(t, url)
	testenv.Eventually(t, "PgBouncer replies", func() bool {
		if process.Ended() {
			t.Fatalf("PgBouncer has ended: %s", &log)
		}
		return db.Ping() == nil
	})
	return url
}

func TestSessionLockEndsOnlyItsOwnSession(t *testing.T) {
	url := start(t)
	t.Run("direct", func(t *testing.T) { testSessions(t, url) })
	t.Run("PgBouncer", func(t *testing.T) { testSessions(t, startPooler(t, url)) })
}

func testSessions(t *testing.T, url string) {
	// lock returns a session that has the lock "k", and the function that unlocks it.
	lock := func(t *testing.T, locks *redlocktest.Locks, db *sql.DB) (*sql.Conn, func() error) {
		conn, err := db.Conn(t.Context())
		must(t, err)
		t.Cleanup(func() { conn.Close() })
		locker := gooselock.New(locks.Client, "k", db, redlock.WithTTL(time.Hour))
		must(t, locker.SessionLock(t.Context(), conn))
		return conn, func() error { return locker.SessionUnlock(t.Context(), conn) }
	}
	fails := func(t *testing.T, run func(context.Context, string, ...any) (sql.Result, error)) {
		testenv.Eventually(t, "the session has ended", func() bool {
			_, err := run(t.Context(), "SELECT 1")
			return err != nil
		})
	}

	t.Run("in a statement", func(t *testing.T) {
		locks, app := redlocktest.New(t), open(t, url)
		conn, unlock := lock(t, locks, open(t, url))
		bystander, err := app.Begin() // a pooler lends the process that the session has just used
		must(t, err)
		defer bystander.Rollback()
		ctx, ended := testenv.Bounded(t), make(chan error, 1)
		go func() {
			_, err := conn.ExecContext(ctx, "SELECT pg_sleep(3600)")
			ended <- err
		}()
		testenv.Eventually(t, "the statement runs", func() (runs bool) {
			must(t, app.QueryRow("SELECT count(*) > 0 FROM pg_stat_activity WHERE wait_event = 'PgSleep'").Scan(&runs))
			return runs
		})
		slept := make(chan error, 1)
		go func() {
			_, err := bystander.Exec("SELECT pg_sleep(0.5)")
			slept <- err
		}()
		locks.Expire("k")
		must(t, <-slept)
		if err := <-ended; err == nil || ctx.Err() != nil {
			t.Errorf("the statement was not interrupted: %v", err)
		}
		testenv.ErrorIs(t, unlock(), redlock.ErrExpired)
		must(t, bystander.Commit())
	})
	t.Run("between transactions", func(t *testing.T) {
		locks, db := redlocktest.New(t), open(t, url)
		conn, unlock := lock(t, locks, db)
		locks.Expire("k")
		testenv.Eventually(t, "the connection is closed", func() bool { return conn.Raw(func(any) error { return nil }) != nil })
		testenv.ErrorIs(t, unlock(), redlock.ErrExpired)
		must(t, db.Ping())
	})
	t.Run("without a second connection", func(t *testing.T) {
		locks, db := redlocktest.New(t), open(t, url)
		db.SetMaxOpenConns(1)
		err := migrate(t, locks, db, func(_ context.Context, tx *sql.Tx) error {
			locks.Expire(t.Name())
			fails(t, tx.ExecContext)
			return nil
		})
		testenv.ErrorIs(t, err, redlock.ErrExpired)
		var committed int
		must(t, db.QueryRow("SELECT count(*) FROM goose_db_version WHERE version_id = 1").Scan(&committed))
		if committed != 0 {
			t.Error("the migration has committed without its lock")
		}
	})
	t.Run("not after the unlock", func(t *testing.T) {
		conn, unlock := lock(t, redlocktest.New(t), open(t, url+` application_name='Bob\'s shop'`))
		must(t, unlock())
		var name string
		must(t, conn.QueryRowContext(t.Context(), "SHOW application_name").Scan(&name))
		if name != "Bob's shop" {
			t.Errorf("the application_name is %q", name)
		}
	})
}
