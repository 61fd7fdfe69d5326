package fence_test

import (
	"database/sql"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

// In these tests, the holder of the token 33 uses the row with the key "k". A stored token of 32 is
// therefore from an earlier holder, and one of 34 from a later holder. runScript checks that the guard
// sends exactly the listed statements.
var mysqlStock = fence.MySQL{Table: "stock", Key: "id", Mark: "token", Columns: []string{"n"}}

// mysqlPlainRead is a SELECT that finds one row with this token.
func mysqlPlainRead(token redlock.Token) step {
	return step{
		statement: "SELECT (SELECT count(*) FROM stock WHERE id = ?), token, n FROM stock WHERE id = ?",
		args:      values{"k", "k"},
		rows:      []values{{int64(1), token, "7"}},
	}
}

// raiseMySQLToken is the UPDATE that raises the row's token to 33.
var raiseMySQLToken = step{
	statement: "UPDATE stock SET token = ? WHERE id = ? AND token < ?",
	args:      values{int64(33), "k", int64(33)},
}

// requireRefusedBy34 checks that the guard sends these statements, and then reports that 33 is below 34.
func requireRefusedBy34(t *testing.T, guard func(*sql.Tx) error, steps ...step) {
	t.Helper()
	err := runScript(t, guard, steps...)
	requireStale(t, err, fence.StaleError{Token: 33, Seen: 34})
}

func TestMySQLReadsOnlyARowThatHasItsToken(t *testing.T) {
	get := func(tx *sql.Tx) error { return mysqlStock.Get(t.Context(), tx, "k", 33, new(string)) }
	getForUpdate := func(tx *sql.Tx) error { return mysqlStock.GetForUpdate(t.Context(), tx, "k", 33, new(string)) }
	lockingRead := func(token redlock.Token) step {
		return step{
			statement: "SELECT (SELECT count(*) FROM stock WHERE id = ? FOR UPDATE), token, n" +
				" FROM stock WHERE id = ? FOR UPDATE",
			args: values{"k", "k"},
			rows: []values{{int64(1), token, "7"}},
		}
	}

	t.Run("Get locks the row only to raise its token", func(t *testing.T) {
		assert.NoError(t, runScript(t, get, mysqlPlainRead(33)))
		assert.NoError(t, runScript(t, get, mysqlPlainRead(32), lockingRead(32), raiseMySQLToken, lockingRead(33)))
	})

	t.Run("Get refuses a stale token", func(t *testing.T) {
		requireRefusedBy34(t, get, mysqlPlainRead(34))
		requireRefusedBy34(t, get, mysqlPlainRead(32), lockingRead(34))
	})

	t.Run("Get returns the error of each statement", func(t *testing.T) {
		requireFailureAtEachStep(t, get, mysqlPlainRead(32), lockingRead(33))
	})

	t.Run("GetForUpdate always locks the row", func(t *testing.T) {
		assert.NoError(t, runScript(t, getForUpdate, lockingRead(33)))
	})

	t.Run("GetForUpdate refuses a stale token", func(t *testing.T) {
		requireRefusedBy34(t, getForUpdate, lockingRead(34))
		requireRefusedBy34(t, getForUpdate, lockingRead(32), raiseMySQLToken, lockingRead(34))
	})

	t.Run("GetForUpdate returns the error of each statement", func(t *testing.T) {
		requireFailureAtEachStep(t, getForUpdate, lockingRead(33))
		requireFailureAtEachStep(t, getForUpdate, lockingRead(32), raiseMySQLToken, lockingRead(33))
	})

	t.Run("the column cannot hold the token", func(t *testing.T) {
		// The row still has a smaller token after the guard has raised it.
		err := runScript(t, getForUpdate, lockingRead(32), raiseMySQLToken, lockingRead(32))

		assert.ErrorContains(t, err, "must be a BIGINT")
	})

	t.Run("two rows have the key", func(t *testing.T) {
		twoRows := lockingRead(33)
		twoRows.rows = []values{{int64(2), int64(33), "7"}} // count, token, n

		assert.ErrorContains(t, runScript(t, getForUpdate, twoRows), "must be unique")
	})

	t.Run("the stored token is NULL", func(t *testing.T) {
		null := lockingRead(33)
		null.rows = []values{{int64(1), nil, "7"}} // count, token, n

		assert.ErrorContains(t, runScript(t, getForUpdate, null), "is NULL")
	})
}

func TestMySQLWritesOnlyARowThatHasItsToken(t *testing.T) {
	set := func(tx *sql.Tx) error { return mysqlStock.Set(t.Context(), tx, "k", 33, "8") }
	lockingRead := func(token redlock.Token) step {
		return step{
			statement: "SELECT (SELECT count(*) FROM stock WHERE id = ? FOR UPDATE), token" +
				" FROM stock WHERE id = ? FOR UPDATE",
			args: values{"k", "k"},
			rows: []values{{int64(1), token}},
		}
	}
	updateNoRow := step{statement: "UPDATE stock SET n = ? WHERE id = ? AND token = ?", args: values{"8", "k", int64(33)}}
	updateOneRow := updateNoRow
	updateOneRow.rows = []values{{}} // one row affected

	t.Run("raises the token before it writes", func(t *testing.T) {
		assert.NoError(t, runScript(t, set, lockingRead(32), raiseMySQLToken, lockingRead(33), updateOneRow))
	})

	t.Run("the column cannot hold the token", func(t *testing.T) {
		// The row still has a smaller token after the guard has raised it.
		err := runScript(t, set, lockingRead(32), raiseMySQLToken, lockingRead(32))

		assert.ErrorContains(t, err, "must be a BIGINT")
	})

	// MySQL also reports no affected row if the row already had these values, which is a success.
	t.Run("checks the token again if no row changed", func(t *testing.T) {
		assert.NoError(t, runScript(t, set, lockingRead(33), updateNoRow, lockingRead(33)))
	})

	t.Run("refuses a stale token at each read", func(t *testing.T) {
		requireRefusedBy34(t, set, lockingRead(34))
		requireRefusedBy34(t, set, lockingRead(32), raiseMySQLToken, lockingRead(34))
		requireRefusedBy34(t, set, lockingRead(33), updateNoRow, lockingRead(34))
	})

	t.Run("returns the error of each statement", func(t *testing.T) {
		requireFailureAtEachStep(t, set, lockingRead(33))
		requireFailureAtEachStep(t, set, lockingRead(32), raiseMySQLToken, lockingRead(33))
		requireFailureAtEachStep(t, set, lockingRead(33), updateNoRow, lockingRead(33))
	})
}
