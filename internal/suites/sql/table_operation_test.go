package sql_test

import (
	"errors"
	"sync"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testenv"
)

// This file holds testTable's claims about creating the token table and deleting its old rows.

// Each process also creates a table of its own in the same call, as the guide's program does.
func testConcurrentCreation(d tokenTable) {
	create := d.tokens.CreateStatement()
	if d.driver != "mysql" { // that driver takes one statement at a time
		create += `; CREATE TABLE IF NOT EXISTS sale (number BIGINT)`
	}

	for range 10 { // the race does not happen every time
		d.exec(`DROP TABLE lock_tokens`)
		d.exec(`DROP TABLE IF EXISTS sale`)

		var starting sync.WaitGroup
		errs := make([]error, 3)
		for i := range errs {
			starting.Go(func() { _, errs[i] = d.db.ExecContext(d.ctx, create) })
		}
		starting.Wait()

		require.NoError(d, errors.Join(errs...))
	}

	require.NoError(d, d.guardAndCommit(withLocks(d.ctx, 33, "a")))
}

// A long job has its transaction open, with a current lock and with a lock whose row was old.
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
	default:
		d.exec(testenv.ReadPage(d, "../../../docs/operate/token-table.md").Blocks("sql")[0])
		require.NoError(d, d.guardAndCommit(others))
		require.NoError(d, job.Commit())
	}

	d.assertRowCount(6) // all but order:3 and order:7
	d.requireStale(d.guardAndCommit(withLocks(d.ctx, old, "order:5")), old, now)
}
