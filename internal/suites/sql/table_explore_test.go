package sql_test

import (
	"context"
	"database/sql"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock/fence"
)

// These tests let redlocktest.Explore run two services that add to one stock, guarded by the token table.
// rules_explored_test.go has the services' methods, and explains the bug in each wrong one. The cases
// that PostgreSQL and MariaDB have in common are in rules_test.go.

// assertExploreFails checks that Explore finds a broken schedule of the call, and that its report matches
// the regular expression wantReport.
func (b testbed) assertExploreFails(call serviceCall, wantReport string) {
	b.Helper()
	err := b.explore(call)
	require.Error(b, err, "Explore should find a broken schedule")
	assert.Regexp(b, wantReport, err.Error())
}

func TestTablePassesExploreOnSQLite(t *testing.T) {
	t.Parallel()
	b := testbed{driver: "sqlite3", dsn: sqliteDSN(t), tokens: fence.SQLiteTable("lock_tokens")}

	t.Run("if the read and the write are both guarded", func(t *testing.T) {
		err := b.withNewTables(t).explore(locked(service.inTwoTransactions))

		require.NoError(t, err)
	})
	t.Run("but not if the read comes before Transact", func(t *testing.T) {
		// The report attributes only the guard's own statements to the guard.
		// So the UPDATE has no label in parentheses before the arrow that shows its result.
		const wantReport = `(?s)\(fence.Table.Guard\).*UPDATE stock SET [^(]*->`
		b.withNewTables(t).assertExploreFails(locked(service.readBeforeTransact), wantReport)
	})
	t.Run("but not if the reading transaction is rolled back", func(t *testing.T) {
		b.withNewTables(t).assertExploreFails(locked(service.lookAndRollBack), notSerializable)
	})
}

// The SELECT's result is not used, but it makes the transaction take its snapshot before the guard.
// The later read of the stock uses that snapshot, and so misses what the previous holder has committed since.
func TestGuardAfterASelectLosesAnUpdateOnMariaDB(t *testing.T) {
	t.Parallel()
	b := mariaTestbed(t).withNewTables(t)
	selectBeforeGuard := func(s service, ctx context.Context) error {
		return s.inTransaction(ctx, func(tx *sql.Tx) error {
			if err := tx.QueryRowContext(ctx, `SELECT id FROM stock WHERE id = 2`).Scan(new(int)); err != nil {
				return err
			}
			return s.guardAndAdd(ctx, tx)
		})
	}

	b.assertExploreFails(locked(selectBeforeGuard), notSerializable)
}

func TestExploreFindsAWriteBesideTheGuardedTransaction(t *testing.T) {
	t.Parallel()
	b := postgresTestbed(t).withNewTables(t)
	// To save time, start with a schedule that is known to fail: A's 5th step times out, and arrives after
	// B has taken 6 steps.
	b.scenario.Replay = "late-A5-B6"

	b.assertExploreFails(service.writeThroughDB, "the delayed request ARRIVES: UPDATE stock SET")
}
