package fence_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

// Each token and value is also the key of a row, so an argument in the wrong place changes that row.
func TestSQLChangesOnlyItsRowOnSQLite(t *testing.T) {
	db := openSQLite(t)
	execute(t, db, `CREATE TABLE invoice (id BIGINT PRIMARY KEY, state TEXT, total BIGINT, token BIGINT NOT NULL)`)
	execute(t, db, `INSERT INTO invoice VALUES (1, 'open', 10, 0), (2, 'open', 20, 0), (3, 'open', 30, 0)`)
	wantFirstRow := func(want string) {
		t.Helper()
		var table string
		must(t, db.QueryRow(`SELECT group_concat(printf('%s/%s/%s', state, total, token)) FROM invoice`).Scan(&table))
		if want += ",open/20/0,open/30/0"; table != want {
			t.Fatalf("the table is %s, want %s", table, want)
		}
	}

	must(t, invoices.Set(bounded(t), db, 1, 2, "sent", 3))
	wantFirstRow("sent/3/2")
	if got, err := get(t, db, 3); got != "sent3" || err != nil {
		t.Errorf("got %s, %v", got, err)
	}
	wantFirstRow("sent/3/3")

	_, err := get(t, db, 2)
	mustBeStale(t, err, fence.StaleError{Token: 2, Seen: 3})
	mustBeStale(t, invoices.Set(bounded(t), db, 1, 2, "paid", 3), fence.StaleError{Token: 2, Seen: 3})
	mustBe(t, invoices.Set(bounded(t), db, 4, 3, "paid", 2), sql.ErrNoRows)
	wantFirstRow("sent/3/3")
}

// openSQLite returns an empty database of this machine's SQLite library. A driver from another module would compile for minutes.
func openSQLite(t *testing.T) *sql.DB {
	cc, program := testenv.Compiler(t), filepath.Join(t.TempDir(), "sqlite")
	if exec.Command(cc, "-E", "testdata/sqlite.c").Run() != nil {
		testenv.Missing(t, "no sqlite3.h (libsqlite3-dev)")
	}
	if out, err := exec.Command(cc, "-o", program, "testdata/sqlite.c", "-lsqlite3").CombinedOutput(); err != nil {
		t.Fatalf("%v\n%s", err, out)
	}
	db := sql.OpenDB(sqlite(program))
	t.Cleanup(func() { must(t, db.Close()) })
	return db
}

// sqlite is a driver, and its connection. It runs the program at this path for each statement.
type sqlite string

func (s sqlite) Driver() driver.Driver                        { return s }
func (s sqlite) Open(string) (driver.Conn, error)             { return s, nil }
func (s sqlite) Connect(context.Context) (driver.Conn, error) { return s, nil }
func (sqlite) Prepare(string) (driver.Stmt, error)            { return nil, errors.ErrUnsupported }
func (sqlite) Begin() (driver.Tx, error)                      { return nil, errors.ErrUnsupported }
func (sqlite) Close() error                                   { return nil }

func (s sqlite) ExecContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Result, error) {
	_, changed, err := s.run(ctx, query, args)
	return driver.RowsAffected(changed), err
}

func (s sqlite) QueryContext(ctx context.Context, query string, args []driver.NamedValue) (driver.Rows, error) {
	row, _, err := s.run(ctx, query, args)
	return &row, err
}

func (s sqlite) run(ctx context.Context, query string, args []driver.NamedValue) (row oneRow, changed int, err error) {
	cmd := exec.CommandContext(ctx, string(s), string(s)+".db", query)
	for _, arg := range args {
		cmd.Args = append(cmd.Args, fmt.Sprint(arg.Value))
	}
	out, err := cmd.CombinedOutput()
	if err != nil {
		return nil, 0, fmt.Errorf("%w: %s", err, out)
	}
	words := strings.Fields(string(out))
	changed, err = strconv.Atoi(words[len(words)-1])
	return words[:len(words)-1], changed, err
}

// oneRow is the result of a query that finds at most one row.
type oneRow []string

func (r *oneRow) Columns() []string { return make([]string, len(*r)) }
func (r *oneRow) Close() error      { return nil }

func (r *oneRow) Next(dest []driver.Value) error {
	if len(*r) == 0 {
		return io.EOF
	}
	for i, value := range *r {
		dest[i] = value
	}
	*r = nil
	return nil
}
