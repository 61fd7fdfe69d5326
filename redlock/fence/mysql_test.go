package fence_test

import (
	"database/sql"
	"slices"
	"testing"

	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

// In these tests, the holder of the token 33 uses the row with the key "k".
var stock = fence.MySQL{Table: "stock", Key: "id", Mark: "token", Columns: []string{"n"}}

// selectMySQLStock returns a SELECT that finds one row with this token.
func selectMySQLStock(columns, suffix string, token redlock.Token) step {
	from, row := "FROM stock WHERE id = ?"+suffix, values{int64(1), token}
	if columns != "token" {
		row = append(row, "7")
	}
	return step{statement: "SELECT (SELECT count(*) " + from + "), " + columns + " " + from, args: values{"k", "k"}, rows: []values{row}}
}

var raiseMySQLToken = step{statement: "UPDATE stock SET token = ? WHERE id = ? AND token < ?", args: values{int64(33), "k", int64(33)}}

// requireLastReadDecides checks a guard whose last statement, after these steps, reads the latest token.
func requireLastReadDecides(t *testing.T, guard func(*sql.Tx) error, columns string, steps ...step) {
	t.Helper()
	finding := func(token redlock.Token) []step {
		return append(slices.Clip(steps), selectMySQLStock(columns, " FOR UPDATE", token))
	}
	requireStale(t, runScript(t, guard, finding(34)...), fence.StaleError{Token: 33, Seen: 34})
	requireFailureAtEachStep(t, guard, finding(33)...)
	if len(steps) > 0 && steps[len(steps)-1].statement == raiseMySQLToken.statement {
		testenv.ErrorContains(t, runScript(t, guard, finding(32)...), "must be a BIGINT")
	}
}

func TestMySQLReadsOnlyARowThatHasItsToken(t *testing.T) {
	get := func(tx *sql.Tx) error { return stock.Get(t.Context(), tx, "k", 33, new(string)) }
	getForUpdate := func(tx *sql.Tx) error { return stock.GetForUpdate(t.Context(), tx, "k", 33, new(string)) }
	plain := func(token redlock.Token) step { return selectMySQLStock("token, n", "", token) }
	locking := func(token redlock.Token) step { return selectMySQLStock("token, n", " FOR UPDATE", token) }

	must(t, runScript(t, get, plain(33)))
	must(t, runScript(t, get, plain(32), locking(32), raiseMySQLToken, locking(33)))
	requireStale(t, runScript(t, get, plain(34)), fence.StaleError{Token: 33, Seen: 34})
	requireLastReadDecides(t, get, "token, n", plain(32))

	must(t, runScript(t, getForUpdate, locking(33)))
	requireLastReadDecides(t, getForUpdate, "token, n")
	requireLastReadDecides(t, getForUpdate, "token, n", locking(32), raiseMySQLToken)

	twoRows, null := locking(33), locking(33)
	twoRows.rows[0][0], null.rows[0][1] = int64(2), nil
	testenv.ErrorContains(t, runScript(t, getForUpdate, twoRows), "must be unique")
	testenv.ErrorContains(t, runScript(t, getForUpdate, null), "is NULL")
}

func TestMySQLWritesOnlyARowThatHasItsToken(t *testing.T) {
	set := func(tx *sql.Tx) error { return stock.Set(t.Context(), tx, "k", 33, "8") }
	locking := func(token redlock.Token) step { return selectMySQLStock("token", " FOR UPDATE", token) }
	unchanged := step{statement: "UPDATE stock SET n = ? WHERE id = ? AND token = ?", args: values{"8", "k", int64(33)}}
	changed := unchanged
	changed.rows = []values{{}}

	must(t, runScript(t, set, locking(32), raiseMySQLToken, locking(33), changed))
	must(t, runScript(t, set, locking(33), unchanged, locking(33)))
	requireLastReadDecides(t, set, "token")
	requireLastReadDecides(t, set, "token", locking(32), raiseMySQLToken)
	requireLastReadDecides(t, set, "token", locking(33), unchanged)
}
