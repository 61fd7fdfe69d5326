package gooselock_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/fstest"
	"time"

	"github.com/pressly/goose/v3"
	"github.com/pressly/goose/v3/database"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
	"github.com/quorumlock/quorumlock/internal/testing/testproc"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/gooselock"
)

func TestMain(m *testing.M) {
	testproc.Main(migrator.run)
	os.Exit(masterstest.Main(m))
}

// The locker takes two locks: a lease on the masters, and then an advisory lock in the database. These
// tests pause a migrating process until its lease expires, so that only the advisory lock protects it.
//
// A process blocks at each checkpoint that it reaches, until the test calls Resume. Its lease is still
// extended meanwhile, unless the test also calls Pause, which sends SIGSTOP. Every process that has to
// wait for the advisory lock blocks at the checkpoint "waiting", so a successor needs Resume too.

// A migrator can be paused at these checkpoints.
const (
	waiting             = "waiting" // has the lease, and waits for the lock in the database
	inTransaction       = "in_transaction"
	betweenTransactions = "between_transactions"
	noTransaction       = "no_transaction" // after the first statement of an SQL migration without a transaction
	runDB               = "run_db"         // after the statement of a Go migration without a transaction
)

// errLeaseEnded is how a migrator reports that its lease has expired or its lock was lost.
var errLeaseEnded = errors.New("the lease has ended")

// shortTTL is the TTL of a process that is paused. The test waits until that lease expires.
const shortTTL = 2 * time.Second

// successorTTL is the TTL of all other processes, whose leases must not expire.
const successorTTL = time.Minute

// A migrator is a process that applies four migrations. Each adds a row to the table Name.
type migrator struct {
	Masters           []string
	Driver, URL, Name string
	TTL               time.Duration
	StopAt            string // the point at which the process waits for the test
}

func TestSessionLockAppliesEachMigrationOnceAfterAPause(t *testing.T) {
	withAndWithoutPooler(t, func(t *testing.T, url string, admin *sql.DB) {
		masterURLs := startMasters(t)

		var cases sync.WaitGroup // t.Parallel would let only a few cases wait for their leases together
		for _, driver := range []string{"postgres", "pgx"} {
			m := migrator{Masters: masterURLs, Driver: driver, URL: url, TTL: successorTTL}
			cases.Go(func() {
				t.Run(driver+"_"+waiting, func(t *testing.T) { testPausedWaiter(t, admin, m) })
			})
			for _, point := range []string{inTransaction, betweenTransactions, noTransaction, runDB} {
				cases.Go(func() {
					t.Run(driver+"_"+point, func(t *testing.T) { testPausedHolder(t, admin, m, point) })
				})
			}
		}
		cases.Wait()
	})
}

// testPausedHolder pauses a process that has both locks, until its successor has the lease. The
// successor must wait for the advisory lock, and the paused process must report its lost lease.
func testPausedHolder(t *testing.T, admin *sql.DB, m migrator, point string) {
	m.Name = m.Driver + "_" + point
	m.createTable(t, admin)
	paused := m.pauseAt(t, point)
	successor := testproc.Start(t, m)
	successor.Await(waiting)

	successor.Resume()
	paused.Resume()

	assertLosesLease(t, paused)
	assertSucceeds(t, successor)
	m.checkAppliedOnce(t, admin)
}

// testPausedWaiter pauses a process that has only the lease, until another one has migrated. The
// paused process must then report its lost lease.
func testPausedWaiter(t *testing.T, admin *sql.DB, m migrator) {
	m.Name = m.Driver + "_" + waiting
	m.createTable(t, admin)
	// The holder only serves to make the second process wait for the advisory lock.
	holder := m.pauseAt(t, inTransaction)
	paused := m.pauseAt(t, waiting)

	holder.Kill()
	testenv.Eventually(t, "the server has freed the dead holder's lock", func() bool {
		return countRows(t, admin, fmt.Sprintf("%s AND objid = %d", advisoryLocks, gooselock.Key(m.Name))) == 0
	})
	successor := testproc.Start(t, m)
	assertSucceeds(t, successor)

	paused.Resume()
	assertLosesLease(t, paused)
	m.checkAppliedOnce(t, admin)
}

// Behind a pooler, an open transaction holds the advisory lock. The locker must override both of the
// defaults below: the 1 s timeout would abort that transaction before the paused process's 2 s lease
// expires, and under repeatable read it would keep a snapshot.
func TestSessionLockOverridesUnsafeServerDefaults(t *testing.T) {
	url := startPostgres(t)
	admin := openDB(t, url)
	_, err := admin.Exec(`ALTER DATABASE postgres SET idle_in_transaction_session_timeout = '1s';
		ALTER DATABASE postgres SET default_transaction_isolation = 'repeatable read'`)
	require.NoError(t, err)
	masterURLs := startMasters(t)
	m := migrator{Masters: masterURLs, Driver: "pgx", URL: startPooler(t, url), Name: "items", TTL: successorTTL}
	m.createTable(t, admin)

	paused := m.pauseAt(t, betweenTransactions)
	successor := testproc.Start(t, m)
	successor.Await(waiting)
	successor.Resume()

	// This statement waits for every open snapshot, so it would hang if either locker kept one.
	_, err = admin.ExecContext(testenv.Bounded(t), "CREATE INDEX CONCURRENTLY ON items (version)")
	require.NoError(t, err)
	paused.Resume()

	assertLosesLease(t, paused)
	assertSucceeds(t, successor)
	m.checkAppliedOnce(t, admin)
}

// On a direct connection, the advisory lock can only be lost together with the session.
// The paused process's open transaction is therefore rolled back, and only the successor's rows
// remain.
func TestSessionLockLetsNothingCommitAfterAPausedProcessLosesTheDatabasesLock(t *testing.T) {
	url := startPostgres(t)
	admin := openDB(t, url)
	masterURLs := startMasters(t)
	m := migrator{Masters: masterURLs, Driver: "postgres", URL: url, Name: "items", TTL: successorTTL}
	m.createTable(t, admin)

	paused := m.pauseAt(t, inTransaction)
	terminateLockHolder(t, admin)
	successor := testproc.Start(t, m)
	assertSucceeds(t, successor)
	paused.Resume()

	assertLosesLease(t, paused)
	m.checkAppliedOnce(t, admin)
}

func (m migrator) createTable(t *testing.T, admin *sql.DB) {
	t.Helper()
	_, err := admin.Exec("CREATE TABLE " + m.Name + " (version int)")
	require.NoError(t, err)
}

func (m migrator) checkAppliedOnce(t *testing.T, admin *sql.DB) {
	t.Helper()
	query := "SELECT string_agg(version::text, ' ' ORDER BY version) FROM " + m.Name
	var applied string
	require.NoError(t, admin.QueryRow(query).Scan(&applied))
	assert.Equal(t, "1 2 3 4", applied, "committed migrations")
}

// pauseAt starts a process, and pauses it at a point.
func (m migrator) pauseAt(t *testing.T, point string) *testproc.Process {
	t.Helper()
	m.TTL, m.StopAt = shortTTL, point
	p := testproc.Start(t, m)
	p.Await(point)
	p.Pause()
	return p
}

// assertSucceeds waits for a process to finish without an error.
func assertSucceeds(t *testing.T, p *testproc.Process) {
	t.Helper()
	assert.Empty(t, p.Await(testproc.Finished), "the process's error")
}

// assertLosesLease waits for a process to finish with errLeaseEnded.
func assertLosesLease(t *testing.T, p *testproc.Process) {
	t.Helper()
	assert.Equal(t, errLeaseEnded.Error(), p.Await(testproc.Finished), "the paused process's error")
}

// startMasters starts three masters, and returns their URLs.
func startMasters(t *testing.T) []string {
	t.Helper()
	return masterstest.URLs(masterstest.Take(t, masterstest.ProcessOrEmbedded(t), 3, masters.AOFAlways), "")
}

// The rest of this file implements the migrating process.

// run is the main function of the process.
func (m migrator) run() error {
	ctx := context.Background()
	locks, err := redlock.Connect(ctx, m.Masters, redlock.WithTTL(m.TTL), redlock.WithMasterTimeout(shortTTL/4))
	if err != nil {
		return err
	}
	defer locks.Close()

	if m.Driver == "pgx" {
		m.URL = forPgx(m.URL)
	}
	db, err := sql.Open(m.Driver, m.URL)
	if err != nil {
		return err
	}
	defer db.Close()
	db.SetMaxOpenConns(2) // goose's session, and one for the Go migration without a transaction

	reachWaiting := sync.OnceFunc(func() { testproc.Reach(waiting) })
	slog.SetDefault(slog.New(onWarning(reachWaiting)))

	err = m.migrate(ctx, locks, db)
	// The error is ErrLost if the successor has the lease by now.
	if errors.Is(err, redlock.ErrExpired) || errors.Is(err, redlock.ErrLost) {
		return errLeaseEnded
	}
	return err
}

// migrate applies one migration of each kind: in Go and in SQL, with and without a transaction.
func (m migrator) migrate(ctx context.Context, locks *redlock.Client, db *sql.DB) error {
	file := func(text string) *fstest.MapFile { return &fstest.MapFile{Data: []byte(text)} }
	files := fstest.MapFS{
		"2_plain.sql": file("-- +goose Up\n" + m.insert(2)),
		"3_steps.sql": file("-- +goose NO TRANSACTION\n-- +goose Up\n" + m.insert(3) + "SELECT '" + noTransaction + "';\n"),
	}
	first := &goose.GoFunc{RunTx: func(ctx context.Context, tx *sql.Tx) error {
		defer m.reach(inTransaction)
		_, err := tx.ExecContext(ctx, m.insert(1))
		return err
	}}
	last := &goose.GoFunc{RunDB: func(ctx context.Context, db *sql.DB) error {
		defer m.reach(runDB)
		_, err := db.ExecContext(ctx, m.insert(4))
		return err
	}}

	versions, err := database.NewStore(database.DialectPostgres, m.Name+"_versions")
	if err != nil {
		return err
	}
	p, err := goose.NewProvider("", db, files,
		goose.WithSessionLocker(gooselock.New(locks, m.Name, db)),
		goose.WithStore(versions),
		goose.WithVerbose(true),
		goose.WithLogger(m), // for the checkpoints in Printf
		goose.WithDisableGlobalRegistry(true),
		goose.WithGoMigrations(goose.NewGoMigration(1, first, nil), goose.NewGoMigration(4, last, nil)))
	if err != nil {
		return err
	}
	_, err = p.Up(ctx)
	return err
}

func (m migrator) insert(version int) string {
	return fmt.Sprintf("INSERT INTO %s VALUES (%d);\n", m.Name, version)
}

// reach waits for the test if the process must stop at this point.
func (m migrator) reach(point string) {
	if point == m.StopAt {
		testproc.Reach(point)
	}
}

// Printf receives goose's log. An SQL migration cannot call reach, so the lines that goose logs about
// it serve as its checkpoints.
func (m migrator) Printf(format string, args ...any) {
	switch line := fmt.Sprintf(format, args...); {
	case strings.Contains(line, "2_plain.sql"):
		m.reach(betweenTransactions)
	case strings.Contains(line, "SELECT '"+noTransaction):
		m.reach(noTransaction)
	}
}

func (migrator) Fatalf(format string, args ...any) { panic(fmt.Sprintf(format, args...)) }

// onWarning is a handler that is called when the locker logs that it waits.
type onWarning func()

func (onWarning) Enabled(context.Context, slog.Level) bool { return true }
func (f onWarning) WithAttrs([]slog.Attr) slog.Handler     { return f }
func (f onWarning) WithGroup(string) slog.Handler          { return f }

func (f onWarning) Handle(_ context.Context, r slog.Record) error {
	if strings.HasPrefix(r.Message, "gooselock: waiting") {
		f()
	}
	return nil
}
