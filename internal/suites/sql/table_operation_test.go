package sql_test

import (
	"errors"
	"sync"

	"github.com/stretchr/testify/require"
)

// This test covers creating the token table. testTable runs it on each database.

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
