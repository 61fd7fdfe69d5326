package fence_test

import (
	"database/sql"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

// In these tests, the holder of the token 33 uses the row with the key "k". A stored token of 32 is
// therefore from an earlier holder, and one of 34 from a later holder. runScript checks that the guard
// sends exactly the listed statements.
var mysqlStock = fence.MySQL{Table: "stock", Key: "id", Mark: "token", Columns: []string{"n"}}

// The locking clauses of a SELECT.
const withoutLock, forUpdate = "", " FOR UPDATE"

// selectMySQLStock returns a SELECT that finds one row with this token.
func selectMySQLStock(columns, lockClause string, token redlock.Token) step {
	from := "FROM stock WHERE id = ?" + lockClause
	row := values{int64(1), token} // the number of matching rows comes first
	if columns != "token" {
		row = append(row, "7") // the column n
	}
	return step{
		statement: "SELECT (SELECT count(*) " + from + "), " + columns + " " + from,
		args:      values{"k", "k"},
		rows:      []values{row},
	}
}

// raiseMySQLToken is the UPDATE that raises the row's token to 33.
var raiseMySQLToken = step{
	statement: "UPDATE stock SET token = ? WHERE id = ? AND token < ?",
	args:      values{int64(33), "k", int64(33)},
}

// requireTokenRecheck checks that the guard follows steps with a locking read, and that it fails if
// that read finds a later token or if any statement fails.
func requireTokenRecheck(t *testing.T, guard func(*sql.Tx) error, columns string, steps ...step) {
	t.Helper()
	finding := func(token redlock.Token) []step {
		return append(slices.Clip(steps), selectMySQLStock(columns, forUpdate, token))
	}

	requireStale(t, runScript(t, guard, finding(34)...), fence.StaleError{Token: 33, Seen: 34})
	requireFailureAtEachStep(t, guard, finding(33)...)

	// If the token is still smaller after it was raised, the column cannot hold it.
	justRaised := len(steps) > 0 && steps[len(steps)-1].statement == raiseMySQLToken.statement
	if justRaised {
		require.ErrorContains(t, runScript(t, guard, finding(32)...), "must be a BIGINT")
	}
}

func TestMySQLReadsOnlyARowThatHasItsToken(t *testing.T) {
	get := func(tx *sql.Tx) error { return mysqlStock.Get(t.Context(), tx, "k", 33, new(string)) }
	getForUpdate := func(tx *sql.Tx) error { return mysqlStock.GetForUpdate(t.Context(), tx, "k", 33, new(string)) }
	plainRead := func(token redlock.Token) step { return selectMySQLStock("token, n", withoutLock, token) }
	lockingRead := func(token redlock.Token) step { return selectMySQLStock("token, n", forUpdate, token) }

	t.Run("Get locks the row only to raise its token", func(t *testing.T) {
		assert.NoError(t, runScript(t, get, plainRead(33)))
		assert.NoError(t, runScript(t, get, plainRead(32), lockingRead(32), raiseMySQLToken, lockingRead(33)))
	})

	t.Run("Get refuses a stale token", func(t *testing.T) {
		requireStale(t, runScript(t, get, plainRead(34)), fence.StaleError{Token: 33, Seen: 34})
		requireTokenRecheck(t, get, "token, n", plainRead(32))
	})

	t.Run("GetForUpdate always locks the row", func(t *testing.T) {
		assert.NoError(t, runScript(t, getForUpdate, lockingRead(33)))
	})

	t.Run("GetForUpdate refuses a stale token", func(t *testing.T) {
		requireTokenRecheck(t, getForUpdate, "token, n")
		requireTokenRecheck(t, getForUpdate, "token, n", lockingRead(32), raiseMySQLToken)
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
	lockingRead := func(token redlock.Token) step { return selectMySQLStock("token", forUpdate, token) }
	unchanged := step{statement: "UPDATE stock SET n = ? WHERE id = ? AND token = ?", args: values{"8", "k", int64(33)}}
	changed := unchanged
	changed.rows = []values{{}} // one row affected

	t.Run("raises the token before it writes", func(t *testing.T) {
		assert.NoError(t, runScript(t, set, lockingRead(32), raiseMySQLToken, lockingRead(33), changed))
	})

	t.Run("checks the token again if no row changed", func(t *testing.T) {
		assert.NoError(t, runScript(t, set, lockingRead(33), unchanged, lockingRead(33)))
	})

	t.Run("refuses a stale token at each read", func(t *testing.T) {
		requireTokenRecheck(t, set, "token")
		requireTokenRecheck(t, set, "token", lockingRead(32), raiseMySQLToken)
		requireTokenRecheck(t, set, "token", lockingRead(33), unchanged)
	})
}
