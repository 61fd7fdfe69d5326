package sql_test

import (
	"context"
	"database/sql"
	"errors"
	"sync"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testenv"
)

// These tests cover creating the token table and deleting its old rows. testTable runs them on each
// database.

// Instances that start together all run CreateStatement, and none of them may fail. Each also creates a
// table of its own in the same call, as the guide's program does.
func testConcurrentCreation(d tokenTable) {
	const instances = 3
	create := d.tokens.CreateStatement()
	if d.driver != "mysql" { // that driver takes one statement at a time
		create += `; CREATE TABLE IF NOT EXISTS sale (number BIGINT)`
	}

	for range 10 { // the race does not happen every time
		d.exec(`DROP TABLE lock_tokens`)
		d.exec(`DROP TABLE IF EXISTS sale`)

		var starting sync.WaitGroup
		errs := make([]error, instances)
		for i := range errs {
			starting.Go(func() { _, errs[i] = d.db.ExecContext(d.ctx, create) })
		}
		starting.Wait()

		require.NoError(d, errors.Join(errs...))
	}

	// The guard accepts the table that the last race has created.
	require.NoError(d, d.guardAndCommit(withLocks(d.ctx, holderToken, "a")))
}

// The manual's cleanup deletes rows whose token, a time in microseconds, is more than 30 days old. Here it
// runs while a long job has its transaction open. It must block no other holder, and must keep the row of
// order:5, which was old until the job used it again.
func testCleanupBlocksNoHolder(d tokenTable) {
	newToken := time.Now().UnixMicro()
	oldToken := time.Now().AddDate(0, 0, -31).UnixMicro()
	require.NoError(d, d.guardAndCommit(withLocks(d.ctx, oldToken, "order:1", "order:3", "order:5", "order:7")))
	require.NoError(d, d.guardAndCommit(withLocks(d.ctx, newToken, "account", "report")))

	job := d.begin(readWrite)
	require.NoError(d, d.tokens.Guard(withLocks(d.ctx, newToken, "order:5", "report"), job))
	// The other holder needs a recent row, an old row, and two new rows in the gaps between old ones.
	otherHolder := withLocks(d.ctx, newToken, "account", "order:1", "order:2", "order:4")

	switch d.driver {
	case "sqlite3":
		d.cleanUpOnSQLite(otherHolder, job)
	case "mysql":
		d.cleanUpOnMySQL(otherHolder, job)
	default:
		d.cleanUpOnPostgreSQL(otherHolder, job)
	}

	d.assertRowCount(6) // account, report, and orders 1, 2, 4 and 5; orders 3 and 7 were deleted

	// The row of order:5 still has the job's token, so a stale holder is refused.
	err := d.guardAndCommit(withLocks(d.ctx, oldToken, "order:5"))
	d.requireStale(err, oldToken, newToken)
}

// cleanUpOnSQLite runs the job, the cleanup and the other holder in turn, because SQLite has one writer at
// a time. So on SQLite, the test checks only which rows remain.
func (d tokenTable) cleanUpOnSQLite(otherHolder context.Context, job *sql.Tx) {
	require.NoError(d, job.Commit())
	require.NoError(d, deleteOldRows(d.ctx, d.db))
	require.NoError(d, d.guardAndCommit(otherHolder))
}

// cleanUpOnMySQL runs the manual's deleteOldRows, which deletes one row at a time and has to wait for the
// job at order:5. The other holder commits during that wait, and would hang if the cleanup kept rows locked.
func (d tokenTable) cleanUpOnMySQL(otherHolder context.Context, job *sql.Tx) {
	cleanupErr := make(chan error, 1)
	go func() { cleanupErr <- deleteOldRows(d.ctx, d.db) }()
	d.awaitWaitingTransaction()

	require.NoError(d, d.guardAndCommit(otherHolder))

	require.NoError(d, job.Commit())
	require.NoError(d, <-cleanupErr)
}

// cleanUpOnPostgreSQL runs the manual's single DELETE, which selects its rows with FOR UPDATE SKIP LOCKED.
// The job commits last, so the test would hang if the cleanup or the other holder waited for it.
func (d tokenTable) cleanUpOnPostgreSQL(otherHolder context.Context, job *sql.Tx) {
	deleteUnlockedOldRows := testenv.ReadPage(d, "../../../docs/operate/token-table.md").Blocks("sql")[0]

	d.exec(deleteUnlockedOldRows)
	require.NoError(d, d.guardAndCommit(otherHolder))

	require.NoError(d, job.Commit())
}
