package redlocktest_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// Process.OpenDB wraps a SQL driver, so that each statement becomes a step that Explore can schedule.
// These tests check that the wrapper hides nothing that the driver can do. They use oldDriver, a fake
// whose database is one number.

// onOldDriver returns a scenario in which both calls run f under a lock, with the number at 100.
func onOldDriver(f func(context.Context, *sql.DB) error) redlocktest.Scenario {
	return redlocktest.Scenario{
		A: func(ctx context.Context, p *redlocktest.Process) error {
			db := p.OpenDB("old", "")
			return p.Client.Do(ctx, "n", func(ctx context.Context, _ *redlock.Lock) error { return f(ctx, db) })
		},
		Reset: func() error {
			oldNumber.Store(100)
			return nil
		},
		State: func() (any, error) { return oldNumber.Load(), nil },
	}
}

// The fake driver has three optional features: Ping, rows that scan their own columns, and a converter
// for arguments. The call under test uses all three, and checks them as it goes.
func TestOpenDBKeepsTheDriversOptionalFeatures(t *testing.T) {
	incrementAndCheckFeatures := func(_ context.Context, db *sql.DB) error {
		assert.ErrorIs(t, db.Ping(), errPinged, "Ping must reach the driver")

		tx, err := db.Begin()
		if err != nil {
			return err
		}
		defer tx.Rollback()

		var n int64
		var step amount // only the driver can scan this type
		if err := tx.QueryRow("SELECT n").Scan(&n, &step); err != nil {
			return err
		}

		// This fails unless the driver's converter gets to turn the amount into a number.
		if _, err := tx.Exec("UPDATE n", amount{n + step.n}); err != nil {
			return err
		}
		return tx.Commit()
	}

	report := explore(t, onOldDriver(incrementAndCheckFeatures))

	// The increment has no guard, so Explore finds a lost update: both calls write 100 + 1. That
	// shows that the statements were still turned into steps.
	assert.Regexp(t, `A UPDATE n \[101\]`, report.String())
	assert.Regexp(t, `B UPDATE n \[101\]`, report.String())
	assert.Contains(t, report.String(), "The state is 101")
	assert.Contains(t, report.String(), "SELECT n -> (100, ?) (200, ?) (300, ?)", "the call read only the first row")
}

func TestExploreExplainsWhyRawFails(t *testing.T) {
	useRaw := func(ctx context.Context, db *sql.DB) error {
		conn, err := db.Conn(ctx)
		if err != nil {
			return err
		}
		// The type assertion panics, because c is the wrapper.
		return conn.Raw(func(c any) error { return c.(oldDriver).Commit() })
	}

	report := explore(t, onOldDriver(useRaw))

	assert.Contains(t, report.Fatal, "sql.Conn.Raw cannot expose the driver's connection. Open the database yourself")
}

// A new release of Go may add an optional interface, which the wrappers must then pass on.
func TestOpenDBKnowsEveryInterfaceOfPackageDriver(t *testing.T) {
	known := strings.Fields(`Driver DriverContext Connector Tx Result ColumnConverter NamedValueChecker
		Conn ConnBeginTx ConnPrepareContext Pinger Execer ExecerContext Queryer QueryerContext SessionResetter Validator
		Stmt StmtExecContext StmtQueryContext
		Rows RowsColumnScanner RowsNextResultSet RowsColumnTypeScanType RowsColumnTypeDatabaseTypeName
		RowsColumnTypeLength RowsColumnTypeNullable RowsColumnTypePrecisionScale`)

	declared := interfacesOfPackageDriver(t)

	assert.ElementsMatch(t, known, declared)
}

// interfacesOfPackageDriver returns the exported interfaces in the installed database/sql/driver/driver.go.
func interfacesOfPackageDriver(t *testing.T) (names []string) {
	t.Helper()
	folder, err := exec.Command("go", "list", "-f", "{{.Dir}}", "database/sql/driver").Output()
	require.NoError(t, err)
	source, err := os.ReadFile(filepath.Join(strings.TrimSpace(string(folder)), "driver.go"))
	require.NoError(t, err)

	declaration := regexp.MustCompile(`(?m)^type ([A-Z]\w*) interface`)
	for _, match := range declaration.FindAllStringSubmatch(string(source), -1) {
		names = append(names, match[1])
	}
	return names
}

// An oldDriver has no method with a context, except Ping. Its database is one number, which Exec sets
// and Query returns.
type oldDriver struct{}

var (
	oldNumber atomic.Int64
	errPinged = errors.New("pinged")
)

func init() { sql.Register("old", oldDriver{}) }

func (d oldDriver) Open(string) (driver.Conn, error)  { return d, nil }
func (oldDriver) Prepare(string) (driver.Stmt, error) { return oldStatement{}, nil }
func (d oldDriver) Begin() (driver.Tx, error)         { return d, nil }
func (oldDriver) Ping(context.Context) error          { return errPinged }
func (oldDriver) Close() error                        { return nil }
func (oldDriver) Commit() error                       { return nil }
func (oldDriver) Rollback() error                     { return nil }

// An oldStatement ignores its SQL text, and converts its own arguments.
type oldStatement struct{}

// An amount is an argument that only the driver's converter accepts.
type amount struct{ n int64 }

func (oldStatement) Close() error                                { return nil }
func (oldStatement) NumInput() int                               { return -1 }
func (s oldStatement) ColumnConverter(int) driver.ValueConverter { return s }
func (oldStatement) ConvertValue(v any) (driver.Value, error)    { return v.(amount).n, nil }
func (oldStatement) Query([]driver.Value) (driver.Rows, error)   { return new(scanningRows), nil }

func (oldStatement) Exec(args []driver.Value) (driver.Result, error) {
	oldNumber.Store(args[0].(int64))
	return driver.ResultNoRows, nil
}

// scanningRows is a result of three rows, which scans its own columns: the number, and one that
// needs a destination of the type amount.
type scanningRows struct{ row int64 }

func (*scanningRows) Columns() []string         { return []string{"n", "amount"} }
func (*scanningRows) Close() error              { return nil }
func (*scanningRows) Next([]driver.Value) error { return errors.ErrUnsupported }

func (r *scanningRows) NextRow() error {
	if r.row++; r.row > 3 {
		return io.EOF
	}
	return nil
}

func (r *scanningRows) ScanColumn(ctx driver.ScanContext, i int, dest any) error {
	if i == 0 {
		return sql.ConvertAssign(ctx, dest, oldNumber.Load()*r.row)
	}
	a, ok := dest.(*amount)
	if !ok {
		return errors.ErrUnsupported
	}
	a.n = 1
	return nil
}
