package sql_test

import (
	"context"
	"database/sql"
	"errors"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testenv/verdict"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// A testbed is a database on which services change the stock in guarded transactions.
type testbed struct {
	driver, dsn string
	tokens      fence.Table

	// These parameters of the DSN make a wait for a row fail, and make the server end an idle transaction.
	lockTimeout, idleTimeout string

	// withNewTables sets these.
	*testing.T
	scenario redlocktest.Scenario // without calls
}

// postgresTestbed starts a PostgreSQL server.
func postgresTestbed(t *testing.T) testbed {
	return testbed{
		driver:      "postgres",
		dsn:         postgresDSN(t),
		tokens:      fence.PostgresTable("lock_tokens"),
		lockTimeout: " lock_timeout=100",
		idleTimeout: " idle_in_transaction_session_timeout=1000",
	}
}

// mariaTestbed turns snapshot isolation off, because it would catch some bugs that MySQL does not catch.
func mariaTestbed(t *testing.T) testbed {
	return testbed{
		driver:      "mysql",
		dsn:         mariaDSN(t) + "?innodb_lock_wait_timeout=600&innodb_snapshot_isolation=OFF",
		tokens:      fence.MySQLTable("lock_tokens"),
		lockTimeout: "&innodb_lock_wait_timeout=0",
		idleTimeout: "&idle_transaction_timeout=1",
	}
}

// withNewTables returns the testbed of one test, with a stock of 100, one open job, no tokens and
// no requests.
func (b testbed) withNewTables(t *testing.T) testbed {
	b.T, b.scenario = t, stockScenario(t, b.driver, b.dsn)
	db := b.open("")
	mustExec(t, db,
		`DROP TABLE IF EXISTS lock_tokens`, b.tokens.CreateStatement(),
		`DROP TABLE IF EXISTS request`, `CREATE TABLE request (id BIGINT PRIMARY KEY)`,
		`DROP TABLE IF EXISTS job`, `CREATE TABLE job (id INT PRIMARY KEY, done BOOLEAN)`,
		`INSERT INTO job VALUES (1, false)`,
	)

	resetStock := b.scenario.Reset
	b.scenario.Reset = func() error {
		_, err := db.Exec(`DELETE FROM request`)
		return errors.Join(err, resetStock())
	}
	require.NoError(t, b.scenario.Reset())
	return b
}

// open returns a new connection pool, whose DSN ends with the given parameter.
func (b testbed) open(parameter string) *sql.DB {
	return openDB(b, b.driver, b.dsn+parameter)
}

// A service is the code under test. It adds n to the stock.
type service struct {
	shop
	tokens fence.Table
}

func (b testbed) service(locks *redlock.Client, db *sql.DB, n int) service {
	return service{shop: shop{locks: locks, db: db, mysql: b.driver == "mysql", n: n}, tokens: b.tokens}
}

// A serviceCall is one way in which a service can add to the stock.
type serviceCall func(service, context.Context) error

// explored returns a form in which Explore runs the call in two services. Its error describes
// a broken schedule.
func explored(call serviceCall) func(testbed) error {
	return func(b testbed) error {
		adding := func(n int) func(context.Context, *redlocktest.Process) error {
			return func(ctx context.Context, p *redlocktest.Process) error {
				return call(b.service(p.Client, p.OpenDB(b.driver, b.dsn), n), ctx)
			}
		}
		b.scenario.A, b.scenario.B = adding(1), adding(10)

		report := verdict.Of(b.T, func(t testing.TB) { redlocktest.Explore(t, b.scenario) }).String()
		b.Log(report)

		if !strings.HasPrefix(report, "redlocktest: no schedule is broken") {
			return errors.New(report)
		}
		return nil
	}
}

// replayed is like explored, but for a call with a bug. It saves time by starting with a schedule
// that is known to be broken.
func replayed(call serviceCall, onPostgreSQL, onMariaDB string) func(testbed) error {
	return func(b testbed) error {
		b.scenario.Replay = onPostgreSQL
		if b.driver == "mysql" {
			b.scenario.Replay = onMariaDB
		}
		return explored(call)(b)
	}
}
