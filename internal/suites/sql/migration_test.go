package sql_test

import (
	"bufio"
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"os/exec"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/servers/child"
	"github.com/quorumlock/quorumlock/internal/suites/stored"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

// migrationSteps returns the part of the upgrade guide that has the statements for the database.
func migrationSteps(t *testing.T) testenv.Page {
	return testenv.ReadPage(t, "../../../docs/upgrading/6056b9a4.md").Section("Migrate the database")
}

// withoutHolders is the last release whose guards had no holder column.
const withoutHolders = "d6d566e3"

// A program of that release increments a total throughout the guide's upgrade and its
// rollback. No lock keeps it and the test apart, so only the guard prevents a lost update.
func TestMigrationAddsTheHolderBesideAReleaseWithoutIt(t *testing.T) {
	t.Parallel()
	source, err := filepath.Abs("testdata/counter/main.go")
	require.NoError(t, err)
	program := filepath.Join(stored.BuildRelease(t, withoutHolders, "internal/suites/sql", source), "main")

	databases := []struct {
		driver string
		start  func(testing.TB) (dsn string)
	}{
		{"postgres", postgresDSN},
		{"mysql", mariaDSN},
		{"sqlite3", sqliteDSN},
	}
	guards := []struct {
		kind      string
		migration string
		increment func(database, redlock.Token) error
	}{
		{"row", migrationSteps(t).Find(`ALTER TABLE invoice .*`), incrementThroughRow},
		{"table", migrationSteps(t).Find(`ALTER TABLE lock_tokens .*`), incrementThroughTable},
	}
	for _, db := range databases {
		t.Run(db.driver, func(t *testing.T) {
			s := setup{driver: db.driver, dsn: db.start(t)}
			for _, g := range guards {
				t.Run(g.kind, func(t *testing.T) {
					d := openDatabase(t, s)
					d.exec(`ALTER TABLE invoice DROP COLUMN token_holder`)
					testMigration(d, startCounter(d, program, g.kind), g.migration, g.increment)
				})
			}
		})
	}
}

// ALTER TABLE waits for a backup's transaction, and the guards wait behind it, unless it times out.
func TestMigrationGivesUpBehindAnOpenTransaction(t *testing.T) {
	t.Parallel()
	for server, s := range map[string]struct {
		driver string
		start  func(*testing.T) (dsn string)
	}{
		"PostgreSQL":        {"postgres", func(t *testing.T) string { return postgresDSN(t) }},
		"MySQL and MariaDB": {"mysql", func(t *testing.T) string { return mariaDSN(t) }},
	} {
		t.Run(s.driver, func(t *testing.T) {
			d := openDatabase(t, setup{driver: s.driver, dsn: s.start(t)})
			d.exec(`ALTER TABLE invoice DROP COLUMN token_holder`)
			backup := d.begin(readOnly)
			require.NoError(t, backup.QueryRow(`SELECT count(*) FROM invoice`).Scan(new(int)))

			session, err := d.db.Conn(d.ctx)
			require.NoError(t, err)
			defer session.Close()
			_, err = session.ExecContext(d.ctx, migrationSteps(t).Find(`(SET .*?) +-- `+server))
			require.NoError(t, err)
			migration := migrationSteps(t).Find(`ALTER TABLE invoice .*`)
			_, err = session.ExecContext(d.ctx, migration)
			require.Error(t, err)
			require.NoError(t, d.ctx.Err(), "the server must end the wait")

			require.NoError(t, backup.Commit())
			d.exec(migration)
		})
	}
}

func TestCreateStatementStallsNoGuardBehindABackup(t *testing.T) {
	t.Parallel()
	beginBackup := func(d tokenTable) *sql.Tx {
		backup := d.begin(readOnly)
		require.NoError(d, backup.QueryRow(`SELECT count(*) FROM lock_tokens`).Scan(new(int)))
		return backup
	}

	t.Run("MariaDB", func(t *testing.T) {
		d := openTokenTable(t, setup{driver: "mysql", dsn: mariaDSN(t)}, mysqlTokens)
		beginBackup(d)

		d.exec(d.tokens.CreateStatement())
	})

	t.Run("PostgreSQL", func(t *testing.T) {
		d := openTokenTable(t, setup{driver: "postgres", dsn: postgresDSN(t)}, fence.PostgresTable("lock_tokens"))
		d.exec(`ALTER TABLE lock_tokens DROP COLUMN holder`)
		backup := beginBackup(d)

		_, err := d.db.ExecContext(d.ctx, d.tokens.CreateStatement())

		assert.ErrorContains(t, err, "a backup keeps the token table from being set up, so try again later (55P03)")

		// A later attempt adds the column, and leaves the migration's own limit in place.
		require.NoError(t, backup.Commit())
		migration := d.begin(readWrite)
		mustExec(t, migration, `SET LOCAL lock_timeout = '90s'`, d.tokens.CreateStatement(), `SELECT holder FROM lock_tokens`)
		var limit string
		require.NoError(t, migration.QueryRow(`SHOW lock_timeout`).Scan(&limit))
		assert.Equal(t, "90s", limit)
	})
}

// Each increment reads in a transaction that fails, so its token must outlast a rollback in both releases.
func TestMixedFleetSharesATokenTable(t *testing.T) {
	t.Parallel()
	source, err := filepath.Abs("testdata/lastcounter/main.go")
	require.NoError(t, err)
	program := filepath.Join(stored.BuildRelease(t, stored.LastRelease, "internal/suites/sql", source), "main")
	d := openTokenTable(t, setup{driver: "postgres", dsn: postgresDSN(t)}, fence.PostgresTable("lock_tokens"))

	runBeside(d.database, startCounter(d.database, program, "table"), incrementThroughTable)
}

// rounds is the number of increments in each phase of a test with two releases.
const rounds = 30

// attempt increments the total with a new token, which is odd, because the old program's are even.
func attempt(d database, increment func(database, redlock.Token) error) error {
	token := time.Now().UnixMicro() | 1
	return increment(d.asHolder("new", token), token)
}

func testMigration(d database, old *counter, migration string, increment func(database, redlock.Token) error) {
	old.await(d, rounds)

	// The new release fails until the operator has run the guide's statement, which its error repeats.
	require.Equal(d, migration, d.migrationIn(attempt(d, increment)))
	old.await(d, rounds)
	require.Equal(d, migration, d.migrationIn(attempt(d, increment)))
	d.exec(migration)
	old.await(d, rounds)

	runBeside(d, old, increment)
}

// runBeside increments the total while the old program does, and checks that no increment is lost.
func runBeside(d database, old *counter, increment func(database, redlock.Token) error) {
	var increments int64
	for goal := old.increments.Load() + rounds; increments < rounds || old.increments.Load() < goal; {
		old.requireRunning(d)
		if err := attempt(d, increment); !errors.Is(err, fence.ErrStale) {
			require.NoError(d, err)
			increments++
		}
		time.Sleep(time.Millisecond) // SQLite has no queue, so a tight loop could starve the old program
	}

	// After a rollback, the old program runs alone on the table.
	old.await(d, rounds)
	require.NoError(d, old.stop(), "the old program: %s", &old.log)

	var total int64
	require.NoError(d, d.db.QueryRow(`SELECT total FROM invoice WHERE id = 1`).Scan(&total))
	assert.Equal(d, initialTotal+old.increments.Load()+increments, total)
}

func incrementThroughRow(d database, token redlock.Token) error {
	invoices := d.withRowGuard(invoices).guard
	var state string
	var total int
	if err := invoices.Get(d.ctx, d.db, invoice1, token, &state, &total); err != nil {
		return err
	}
	return invoices.Set(d.ctx, d.db, invoice1, token, state, total+1)
}

// incrementThroughTable uses the token table that the old program has created. Its first transaction
// fails on purpose.
func incrementThroughTable(d database, token redlock.Token) error {
	tokens := map[string]func(string) fence.Table{
		"postgres": fence.PostgresTable, "mysql": fence.MySQLTable, "sqlite3": fence.SQLiteTable,
	}[d.driver]("lock_tokens")
	ctx := fence.WithLock(d.ctx, "invoice", 0, token)
	var total int
	err := tokens.Transact(ctx, d.db, func(ctx context.Context, tx *sql.Tx) error {
		return cmp.Or(tx.QueryRowContext(ctx, `SELECT total FROM invoice WHERE id = 1`).Scan(&total), sql.ErrNoRows)
	})
	if !errors.Is(err, sql.ErrNoRows) {
		return err
	}
	return tokens.Transact(ctx, d.db, func(ctx context.Context, tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, fmt.Sprintf(`UPDATE invoice SET total = %d WHERE id = 1`, total+1))
		return err
	})
}

// A counter is a running testdata/counter.
type counter struct {
	increments atomic.Int64
	ended      atomic.Bool
	log        child.Tail
	stop       func() error // lets the program finish its increment, and waits for its exit
}

func startCounter(d database, program, kind string) *counter {
	c := new(counter)
	cmd := exec.CommandContext(d.ctx, program, d.driver, d.dsn, kind)
	cmd.Stderr = &c.log
	stdin, err := cmd.StdinPipe()
	require.NoError(d, err)
	stdout, err := cmd.StdoutPipe()
	require.NoError(d, err)
	require.NoError(d, cmd.Start())

	wait := sync.OnceValue(func() error {
		defer c.ended.Store(true)
		for lines := bufio.NewScanner(stdout); lines.Scan(); {
			c.increments.Add(1)
		}
		return cmd.Wait()
	})
	go wait()
	c.stop = func() error {
		stdin.Close()
		return wait()
	}
	d.Cleanup(func() { c.stop() })
	return c
}

// await waits until the program has made n more increments.
func (c *counter) await(d database, n int64) {
	d.Helper()
	goal := c.increments.Load() + n
	testenv.Eventually(d, "increments by the old program", func() bool { return c.increments.Load() >= goal || c.ended.Load() })
	c.requireRunning(d)
}

func (c *counter) requireRunning(d database) {
	d.Helper()
	require.False(d, c.ended.Load(), "the old program has exited: %s", &c.log)
}
