package redlocktest_test

import (
	"bytes"
	"context"
	"database/sql"
	"database/sql/driver"
	"errors"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime/debug"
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

// The fake driver has three optional features: Ping, an extra method on its rows, and a converter for
// arguments. The call under test uses all three, and checks them as it goes.
func TestOpenDBKeepsTheDriversOptionalFeatures(t *testing.T) {
	incrementAndCheckFeatures := func(_ context.Context, db *sql.DB) error {
		assert.ErrorIs(t, db.Ping(), errPinged, "Ping must reach the driver")

		tx, err := db.Begin()
		if err != nil {
			return err
		}
		defer tx.Rollback()

		var n int64
		var unwrapped bool
		if err := tx.QueryRow("SELECT n").Scan(&n, &unwrapped); err != nil {
			return err
		}
		assert.True(t, unwrapped, "package sql must get the driver's own rows, because a copy would lack FutureMethod")

		// This fails unless the driver's converter gets to turn the amount into a number.
		if _, err := tx.Exec("UPDATE n", amount{n + 1}); err != nil {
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

// A new release of Go may add an optional interface, which the wrapper of a connection or a statement
// must then pass on. Rows and results need no change, because the caller can get the driver's own.
func TestOpenDBKnowsEveryInterfaceOfPackageDriver(t *testing.T) {
	known := strings.Fields(`Driver DriverContext Connector Tx Result ColumnConverter NamedValueChecker
		Conn ConnBeginTx ConnPrepareContext Pinger Execer ExecerContext Queryer QueryerContext SessionResetter Validator
		Stmt StmtExecContext StmtQueryContext`)

	declared := interfacesOfPackageDriver(t)

	assert.GreaterOrEqual(t, len(declared), len(known), "interfaces found in driver.go")
	for _, name := range declared {
		if !strings.HasPrefix(name, "Rows") {
			assert.Contains(t, known, name, "OpenDB does not know driver.%s", name)
		}
	}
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
func (oldStatement) Query([]driver.Value) (driver.Rows, error)   { return new(futureRows), nil }

func (oldStatement) Exec(args []driver.Value) (driver.Result, error) {
	oldNumber.Store(args[0].(int64))
	return driver.ResultNoRows, nil
}

// futureRows is a result of one row. FutureMethod stands for an optional interface that a later
// release of Go may add. The column "unwrapped" is true if package sql has called Next, rather than
// a wrapper that copies the rows.
type futureRows struct{ done bool }

func (*futureRows) Columns() []string { return []string{"n", "unwrapped"} }
func (*futureRows) Close() error      { return nil }
func (*futureRows) FutureMethod()     {}

func (r *futureRows) Next(dest []driver.Value) error {
	if r.done {
		return io.EOF
	}
	r.done = true
	dest[0] = oldNumber.Load()
	dest[1] = bytes.Contains(debug.Stack(), []byte("database/sql.(*Rows).Next"))
	return nil
}
