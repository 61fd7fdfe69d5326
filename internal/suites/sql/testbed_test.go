package sql_test

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/verdict"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// A testbed is a database on which services change the stock in guarded transactions. Starting a
// server is slow, so subtests share one, and each calls withNewTables for its own testbed.
type testbed struct {
	driver, dsn string
	tokens      fence.Table

	// These are DSN parameters for openWith.
	lockTimeout string // makes a statement fail soon if it has to wait for a row lock
	idleTimeout string // makes the server abort a transaction that is idle for a second

	// The remaining fields belong to one test, and are set by withNewTables.
	*testing.T
	scenario redlocktest.Scenario // resets and reads the stock; explore adds the code under test
}

// postgresTestbed starts a PostgreSQL server.
func postgresTestbed(t *testing.T) testbed {
	return testbed{
		driver:      "postgres",
		dsn:         postgresDSN(t),
		tokens:      fence.PostgresTable("lock_tokens"),
		lockTimeout: " lock_timeout=100",                         // milliseconds
		idleTimeout: " idle_in_transaction_session_timeout=1000", // milliseconds
	}
}

// mariaTestbed starts a MariaDB server. Snapshot isolation is off, because it would protect some code
// that is unsafe on MySQL. A wait for a row lock times out after 600 s, which even a busy machine does
// not reach.
func mariaTestbed(t *testing.T) testbed {
	return testbed{
		driver:      "mysql",
		dsn:         mariaDSN(t) + "?innodb_lock_wait_timeout=600&innodb_snapshot_isolation=OFF",
		tokens:      fence.MySQLTable("lock_tokens"),
		lockTimeout: "&innodb_lock_wait_timeout=0", // do not wait at all
		idleTimeout: "&idle_transaction_timeout=1", // seconds
	}
}

// withNewTables recreates all tables, and returns a copy of the testbed that reports to t. The stock is
// initialStock, there is one unfinished job, and there are no tokens or request IDs.
func (b testbed) withNewTables(t *testing.T) testbed {
	b.T = t
	b.scenario = stockScenario(t, b.driver, b.dsn)

	db := b.open()
	mustExec(t, db,
		`DROP TABLE IF EXISTS lock_tokens`,
		b.tokens.CreateStatement(),

		`DROP TABLE IF EXISTS request`,
		`CREATE TABLE request (id BIGINT PRIMARY KEY)`,

		`DROP TABLE IF EXISTS job`,
		`CREATE TABLE job (id INT PRIMARY KEY, done BOOLEAN)`,
		`INSERT INTO job (id, done) VALUES (1, false)`,
	)

	// A request ID left by an earlier schedule would make an idempotent call skip its work.
	resetStock := b.scenario.Reset
	b.scenario.Reset = func() error {
		_, err := db.Exec(`DELETE FROM request`)
		return errors.Join(err, resetStock())
	}
	require.NoError(t, b.scenario.Reset())
	return b
}

// defaultSettings is the DSN parameter that changes nothing.
const defaultSettings = ""

// open returns a new connection pool.
func (b testbed) open() *sql.DB { return b.openWith(defaultSettings) }

// openWith is like open, but appends a parameter, such as b.lockTimeout, to the DSN.
func (b testbed) openWith(parameter string) *sql.DB {
	return openDB(b, b.driver, b.dsn+parameter)
}

// newService returns a service that adds 1 to the stock, and is guarded by the token table.
func (b testbed) newService(locks *redlock.Client, db *sql.DB) service {
	return service{locks: locks, db: db, mysql: b.driver == "mysql", amount: 1, tokens: b.tokens}
}

// withItem runs work in a guarded transaction, under the lock of one item.
func withItem(
	ctx context.Context, locks *redlock.Client, db *sql.DB, item string, work func(context.Context, *sql.Tx) error,
) error {
	return tokens.Do(ctx, locks, db, []string{"lock:item:" + item}, work)
}

// noStatements is the work of an empty transaction.
func noStatements(context.Context, *sql.Tx) error { return nil }

// A serviceCall is one way to add to the stock. The service comes before the context so that a method
// expression, such as service.addInWithItem, has this type.
type serviceCall func(service, context.Context) error

// Explore's two processes add different amounts, so the final stock shows whose update was lost or
// repeated.
const (
	amountOfA = 1
	amountOfB = 10
)

// explore runs call in two competing processes under [redlocktest.Explore]. If a schedule is broken, it
// returns Explore's report as an error instead of failing the test, because many tests expect that.
func (b testbed) explore(call serviceCall) error {
	processThatAdds := func(amount int) func(context.Context, *redlocktest.Process) error {
		return func(ctx context.Context, p *redlocktest.Process) error {
			s := b.newService(p.Client, p.OpenDB(b.driver, b.dsn))
			s.amount = amount
			return call(s, ctx)
		}
	}
	scenario := b.scenario
	scenario.A = processThatAdds(amountOfA)
	scenario.B = processThatAdds(amountOfB)

	report := verdict.Of(b.T, func(t testing.TB) { redlocktest.Explore(t, scenario) }).String()
	b.Log(report)

	if !strings.HasPrefix(report, "redlocktest: no schedule is broken") {
		return errors.New(report)
	}
	return nil
}
