package sql_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/go-sql-driver/mysql"
	"github.com/lib/pq"
	_ "github.com/mattn/go-sqlite3"

	"github.com/quorumlock/quorumlock/internal/postgres"
	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

var must = testenv.NoError

type guard interface {
	Get(ctx context.Context, db fence.Queryer, key any, token redlock.Token, dest ...any) error
	GetForUpdate(ctx context.Context, db fence.Queryer, key any, token redlock.Token, dest ...any) error
	Set(ctx context.Context, db fence.Queryer, key any, token redlock.Token, values ...any) error
}

var invoices = fence.SQL{Table: "invoice", Key: "id", Mark: "token", Columns: []string{"state", "total"}}

// A setup is a database with the settings of its connections.
type setup struct {
	name, driver, dsn string
	guard             guard
	snapshots         bool // a transaction keeps seeing what it saw first
}

func TestRowGuardOnPostgreSQL(t *testing.T) {
	level := postgresDSN(t) + " default_transaction_isolation="
	testRowGuard(t,
		setup{"read committed", "postgres", level + "'read committed'", invoices, false},
		setup{"repeatable read", "postgres", level + "'repeatable read'", invoices, true})
}

func TestRowGuardOnMariaDB(t *testing.T) {
	dsn := mariaDSN(t)
	table, level := fence.MySQL(invoices), dsn+"?tx_isolation="
	testRowGuard(t,
		setup{"read committed", "mysql", level + "'READ-COMMITTED'", table, false},
		setup{"repeatable read", "mysql", level + "'REPEATABLE-READ'", table, true},
		setup{"lax sql_mode", "mysql", dsn + "?sql_mode=''", table, true},
		setup{"found rows as text", "mysql", dsn + "?clientFoundRows=true&interpolateParams=true", table, true})

	t.Run("the statements of fence.SQL fail", func(t *testing.T) {
		d := openDatabase(t, setup{driver: "mysql", dsn: dsn, guard: invoices})
		_, err := d.get(d.db, 1, 33)
		if err == nil || d.set(d.db, 1, 33, "sent") == nil {
			t.Error("they pass")
		}
		d.assertInvoices("open/10/0 open/20/0 open/30/0")
	})
}

func TestRowGuardOnMySQL(t *testing.T) {
	dsn, isolation := mysqlServer(t)
	table := fence.MySQL(invoices)
	testRowGuard(t,
		setup{"read committed", "mysql", dsn + isolation + "='READ-COMMITTED'", table, false},
		setup{"repeatable read", "mysql", dsn + isolation + "='REPEATABLE-READ'", table, true},
		setup{"lax sql_mode", "mysql", dsn + "sql_mode=''", table, true},
		setup{"found rows as text", "mysql", dsn + "clientFoundRows=true&interpolateParams=true", table, true})
}

func TestRowGuardOnSQLite(t *testing.T) {
	testRowGuard(t, setup{"wal", "sqlite3", sqliteDSN(t), invoices, true})
}

func postgresDSN(t testing.TB) string {
	if _, err := postgres.Programs(); err != nil {
		testenv.Missing(t, err.Error())
	}
	server, err := postgres.Start(testenv.Bounded(t))
	must(t, err)
	t.Cleanup(func() { server.Close() })
	return server.URL()
}

func sqliteDSN(t *testing.T) string {
	dsn := filepath.Join(t.TempDir(), "db") + "?_journal_mode=WAL&_synchronous=OFF&_busy_timeout=600000"
	db, err := sql.Open("sqlite3", dsn)
	must(t, err)
	defer db.Close()
	if err := db.Ping(); err != nil && strings.Contains(err.Error(), "CGO_ENABLED=0") {
		testenv.Missing(t, "the driver of SQLite needs a C compiler")
	}
	return dsn
}

func testRowGuard(t *testing.T, setups ...setup) {
	for _, s := range setups {
		for _, c := range claims {
			t.Run(s.name+"/"+c.name, func(t *testing.T) { c.test(openDatabase(t, s)) })
		}
	}
}

// A database has three invoices that have seen no token.
type database struct {
	*testing.T
	setup
	ctx context.Context
	db  *sql.DB
}

func openDatabase(t *testing.T, s setup) database {
	db, err := sql.Open(s.driver, s.dsn)
	must(t, err)
	db.SetMaxIdleConns(2 * readers)
	t.Cleanup(func() { must(t, db.Close()) })
	d := database{t, s, testenv.Bounded(t), db}
	d.exec(`DROP TABLE IF EXISTS invoice`)
	d.exec(`CREATE TABLE invoice (id BIGINT PRIMARY KEY, state TEXT, total BIGINT, token BIGINT DEFAULT 0)`)
	d.exec(`INSERT INTO invoice (id, state, total) VALUES (1, 'open', 10), (2, 'open', 20), (3, 'open', 30)`)
	return d
}

func (d database) exec(statement string) {
	d.Helper()
	_, err := d.db.ExecContext(d.ctx, statement)
	must(d, err)
}

// begin starts a transaction with the isolation level of the setup.
func (d database) begin(readOnly bool) *sql.Tx {
	d.Helper()
	tx, err := d.db.BeginTx(d.ctx, &sql.TxOptions{ReadOnly: readOnly})
	must(d, err)
	d.Cleanup(func() { tx.Rollback() })
	return tx
}

// sharedLock returns the context and the token of a reader.
func (d database) sharedLock() (context.Context, redlock.Token) {
	d.Helper()
	l, err := redlocktest.New(d.T).NewClient().Acquire(d.ctx, "invoices", redlock.WithShared(), redlock.WithTTL(10*time.Minute))
	must(d, err)
	return l.Context(), l.Token()
}

func (d database) get(on fence.Queryer, id int, token redlock.Token) (state string, err error) {
	err = d.guard.Get(d.ctx, on, id, token, &state, new(int))
	return state, err
}

func (d database) set(on fence.Queryer, id int, token redlock.Token, state string) error {
	return d.guard.Set(d.ctx, on, id, token, state, 3)
}

func (d database) assertState(on fence.Queryer, id int, token redlock.Token, want string) {
	d.Helper()
	if got, err := d.get(on, id, token); got != want || err != nil {
		d.Errorf("token %d reads %q, %v; want %q", token, got, err, want)
	}
}

func (d database) requireStale(err error, token, seen redlock.Token) {
	d.Helper()
	testenv.ErrorIs(d, err, fence.ErrStale)
	want := fence.StaleError{Token: token, Seen: seen}
	if got, ok := errors.AsType[*fence.StaleError](err); !ok || *got != want {
		d.Errorf("got %v, want %v", err, &want)
	}
}

// assertInvoices checks state/total/token of each row.
func (d database) assertInvoices(want string) {
	d.Helper()
	rows, err := d.db.QueryContext(d.ctx, `SELECT state, total, token FROM invoice ORDER BY id`)
	must(d, err)
	var all []string
	for rows.Next() {
		var state, total, token string
		must(d, rows.Scan(&state, &total, &token))
		all = append(all, fmt.Sprintf("%s/%s/%s", state, total, token))
	}
	must(d, rows.Err())
	if got := strings.Join(all, " "); got != want {
		d.Errorf("the table has %s, want %s", got, want)
	}
}

// assertFirstRowLocked checks that a transaction has locked the first row.
func (d database) assertFirstRowLocked() {
	d.Helper()
	statement := `SELECT id FROM invoice WHERE id = 1 FOR UPDATE NOWAIT`
	if d.driver == "sqlite3" {
		statement = `PRAGMA busy_timeout = 0; BEGIN IMMEDIATE`
	}
	other, err := sql.Open(d.driver, d.dsn)
	must(d, err)
	defer other.Close()
	_, err = other.ExecContext(d.ctx, statement)
	if !strings.Contains(strings.ToLower(fmt.Sprint(err)), "lock") {
		d.Errorf("the row is not locked: %v", err)
	}
}

// isConflict reports whether the database has refused a statement because the row is newer than its snapshot.
func isConflict(err error) bool {
	if e, ok := errors.AsType[*pq.Error](err); ok {
		return e.Code == "40001"
	}
	if e, ok := errors.AsType[*mysql.MySQLError](err); ok {
		return e.Number == 1020 // with innodb_snapshot_isolation
	}
	return strings.Contains(fmt.Sprint(err), "database is locked") // the type of SQLite's errors exists only with cgo
}
