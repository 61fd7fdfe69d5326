package sql_test

import (
	"errors"
	"sync"
	"time"

	"github.com/quorumlock/quorumlock/internal/testenv"
)

// Each process also creates a table of its own in the same call, as the guide's program does.
func isCreatedConcurrently(d tokenTable) {
	create := d.tokens.CreateStatement()
	if d.driver != "mysql" { // that driver takes one statement at a time
		create += `; CREATE TABLE IF NOT EXISTS sale (number BIGINT)`
	}
	for range 10 {
		d.exec(`DROP TABLE lock_tokens`)
		d.exec(`DROP TABLE IF EXISTS sale`)
		var starting sync.WaitGroup
		errs := make([]error, 3)
		for i := range errs {
			starting.Go(func() { _, errs[i] = d.db.ExecContext(d.ctx, create) })
		}
		starting.Wait()
		must(d, errors.Join(errs...))
	}
	must(d, d.guardAndCommit(withLocks(d.ctx, 33, "a")))
}

// A long job has its transaction open, with a current lock and with a lock whose row was old.
func deletesOldRowsBesideHolders(d tokenTable) {
	now := time.Now().UnixMicro()
	old := time.Now().AddDate(0, 0, -31).UnixMicro()
	must(d, d.guardAndCommit(withLocks(d.ctx, old, "order:1", "order:3", "order:5", "order:7")))
	must(d, d.guardAndCommit(withLocks(d.ctx, now, "account", "report")))
	job := d.begin(false)
	must(d, d.tokens.Guard(withLocks(d.ctx, now, "order:5", "report"), job))
	others := withLocks(d.ctx, now, "account", "order:1", "order:2", "order:4")

	deleted := make(chan error, 1)
	switch d.driver {
	case "sqlite3": // SQLite has one writer at a time
		must(d, job.Commit())
		must(d, deleteOldRows(d.ctx, d.db))
		must(d, d.guardAndCommit(others))
	case "mysql":
		go func() { deleted <- deleteOldRows(d.ctx, d.db) }()
		d.awaitWaitingTransaction()
		must(d, d.guardAndCommit(others))
		must(d, job.Commit())
		must(d, <-deleted)
	default:
		d.exec(testenv.ReadPage(d, "../../../docs/operate/token-table.md").Blocks("sql")[0])
		must(d, d.guardAndCommit(others))
		must(d, job.Commit())
	}
	d.assertRowCount(6) // all but order:3 and order:7
	d.requireStale(d.guardAndCommit(withLocks(d.ctx, old, "order:5")), old, now)
}
