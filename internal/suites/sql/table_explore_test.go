package sql_test

import (
	"context"
	"database/sql"
	"fmt"
	"regexp"
	"testing"

	"github.com/quorumlock/quorumlock/redlock/fence"
)

// rules_test.go explores what PostgreSQL and MariaDB have in common.

// assertStory requires that Explore finds a broken schedule of the call, and that its story matches.
func (b testbed) assertStory(call serviceCall, story string) {
	b.Helper()
	if err := explored(call)(b); !regexp.MustCompile(story).MatchString(fmt.Sprint(err)) {
		b.Errorf("want a story with %q, got:\n%v", story, err)
	}
}

func TestTablePassesExploreOnSQLite(t *testing.T) {
	t.Parallel()
	b := testbed{driver: "sqlite3", dsn: sqliteDSN(t), tokens: fence.SQLiteTable("lock_tokens")}
	must(t, explored(locked(service.inTwoTransactions))(b.withNewTables(t)))

	t.Run("but not if the read comes before Transact", func(t *testing.T) {
		const story = `(?s)\(fence.Table.Guard\).*UPDATE stock SET [^(]*->` // only the guard's own statements have its name
		b.withNewTables(t).assertStory(locked(service.readBeforeTransact), story)
	})
	t.Run("but not if the reading transaction is rolled back", func(t *testing.T) {
		b.withNewTables(t).assertStory(locked(service.lookAndReturnErrNoRows), notSerializable)
	})
}

// The result of that SELECT is not used, but it fixes the snapshot.
func TestGuardAfterASelectLosesAnUpdateOnMariaDB(t *testing.T) {
	t.Parallel()
	mariaTestbed(t).withNewTables(t).assertStory(locked(func(s service, ctx context.Context) error {
		return s.inTransaction(ctx, func(tx *sql.Tx) error {
			if err := tx.QueryRowContext(ctx, `SELECT id FROM stock WHERE id = 2`).Scan(new(int)); err != nil {
				return err
			}
			return s.guardAndAdd(ctx, tx)
		})
	}), notSerializable)
}

func TestExploreFindsAWriteBesideTheGuardedTransaction(t *testing.T) {
	t.Parallel()
	b := postgresTestbed(t).withNewTables(t)
	b.scenario.Replay = "late-A5-B6"
	b.assertStory(service.writeThroughDB, "the delayed request ARRIVES: UPDATE stock SET")
}
