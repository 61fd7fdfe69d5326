package sql_test

import (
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

	require.NoError(d, d.guardAndCommit(withLocks(d.ctx, holderToken, "a")))
}

// The manual's cleanup runs while a long job has its transaction open. It must block no other holder,
// and must keep the row of order:5, which was old until the job used it again.
func testCleanupBlocksNoHolder(d tokenTable) {
	now := time.Now().UnixMicro()
	old := time.Now().AddDate(0, 0, -31).UnixMicro() // the cleanup keeps 30 days
	require.NoError(d, d.guardAndCommit(withLocks(d.ctx, old, "order:1", "order:3", "order:5", "order:7")))
	require.NoError(d, d.guardAndCommit(withLocks(d.ctx, now, "account", "report")))

	job := d.begin(readWrite)
	require.NoError(d, d.tokens.Guard(withLocks(d.ctx, now, "order:5", "report"), job))
	others := withLocks(d.ctx, now, "account", "order:1", "order:2", "order:4")

	// The cleanup must not block the holder of the other locks, even while it waits for the job.
	deleted := make(chan error, 1)
	switch d.driver {
	case "sqlite3": // SQLite has one writer at a time
		require.NoError(d, job.Commit())
		require.NoError(d, deleteOldRows(d.ctx, d.db))
		require.NoError(d, d.guardAndCommit(others))
	case "mysql":
		go func() { deleted <- deleteOldRows(d.ctx, d.db) }()
		d.awaitWaitingTransaction()
		require.NoError(d, d.guardAndCommit(others))
		require.NoError(d, job.Commit())
		require.NoError(d, <-deleted)
	default: // for PostgreSQL, the manual has a single statement
		d.exec(testenv.ReadPage(d, "../../../docs/operate/token-table.md").Blocks("sql")[0])
		require.NoError(d, d.guardAndCommit(others))
		require.NoError(d, job.Commit())
	}

	d.assertRowCount(6) // account, report, and orders 1, 2, 4 and 5; orders 3 and 7 were deleted
	d.requireStale(d.guardAndCommit(withLocks(d.ctx, old, "order:5")), old, now)
}
