package fence_test

import (
	"context"
	"database/sql"
	"testing"

	"github.com/lib/pq"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

// invoiceID is the key of the row that openInvoices inserts.
const invoiceID = 1

var invoices = fence.SQL{Table: "invoice", Key: "id", Mark: "token", Columns: []string{"state", "total"}}

// SQLite numbers placeholders by their first appearance, so the CASE exists only to put $1 before $2.
func TestStatementsTakeTheKeyThenTheTokenThenTheValues(t *testing.T) {
	const (
		update = "UPDATE invoice SET token = CASE WHEN id = $1 THEN $2 ELSE token END"
		where  = " WHERE id = $1 AND token <= $2" +
			" AND CAST(token AS BIGINT) <= CAST($2 AS BIGINT)" + // as numbers, even in a text column
			" AND (SELECT count(*) FROM invoice WHERE id = $1) = 1" + // the key is unique
			" AND CAST(COALESCE('16777217', token) AS BIGINT) = 16777217" // a REAL would round 2^24 + 1
	)

	read, write := fence.StatementsFor(invoices)

	assert.Equal(t, update+where+" RETURNING state, total", read)
	assert.Equal(t, update+", state = $3, total = $4"+where, write)
}

func TestSQLRefusesIncompleteSettings(t *testing.T) {
	var nowhere fence.Queryer // nil, so that a statement would panic
	var text string

	tests := map[string]fence.SQL{
		"zero value":                {},
		"no table":                  {Key: "id", Mark: "token", Columns: []string{"state"}},
		"no key":                    {Table: "invoice", Mark: "token", Columns: []string{"state"}},
		"no mark":                   {Table: "invoice", Key: "id", Columns: []string{"state"}},
		"no columns":                {Table: "invoice", Key: "id", Mark: "token"},
		"two columns for one value": invoices,
	}
	for name, s := range tests {
		t.Run(name, func(t *testing.T) {
			assert.ErrorIs(t, s.Get(testenv.Bounded(t), nowhere, invoiceID, ourToken, &text), redlock.ErrInvalid)
			assert.ErrorIs(t, s.Set(testenv.Bounded(t), nowhere, invoiceID, ourToken, text), redlock.ErrInvalid)
		})
	}
}

// openInvoices creates the table with one row.
func openInvoices(t *testing.T) *sql.DB {
	t.Helper()
	db := database(t)
	mustExec(t, db, `DROP TABLE IF EXISTS invoice`)
	mustExec(t, db, `CREATE TABLE invoice (id BIGINT PRIMARY KEY, state TEXT, total BIGINT, token BIGINT DEFAULT 0)`)
	mustExec(t, db, `INSERT INTO invoice VALUES (1, 'open', 10)`)
	return db
}

func mustExec(t testing.TB, db fence.Queryer, statement string) {
	t.Helper()
	_, err := db.ExecContext(testenv.Bounded(t), statement)
	require.NoError(t, err)
}

type invoice struct {
	state string
	total int
}

// getInvoice reads invoice 1 through the guard.
func getInvoice(t testing.TB, db fence.Queryer, token redlock.Token) (row invoice, err error) {
	err = invoices.Get(testenv.Bounded(t), db, invoiceID, token, &row.state, &row.total)
	return row, err
}

func TestSQLGuardsAllColumnsOfARow(t *testing.T) {
	db := openInvoices(t)

	require.NoError(t, invoices.Set(testenv.Bounded(t), db, invoiceID, ourToken, "sent", 20))

	got, err := getInvoice(t, db, ourToken)
	require.NoError(t, err)
	assert.Equal(t, invoice{state: "sent", total: 20}, got)

	err = invoices.Set(testenv.Bounded(t), db, invoiceID, earlierToken, "open", 10)
	requireStale(t, err, fence.StaleError{Token: earlierToken, Seen: ourToken})
}

func TestSQLReportsAMissingRow(t *testing.T) {
	db := openInvoices(t)
	mustExec(t, db, `DELETE FROM invoice`)

	_, getErr := getInvoice(t, db, ourToken)
	setErr := invoices.Set(testenv.Bounded(t), db, invoiceID, ourToken, "sent", 20)

	assert.ErrorIs(t, getErr, sql.ErrNoRows)
	assert.NotErrorIs(t, getErr, fence.ErrStale)
	assert.ErrorIs(t, setErr, sql.ErrNoRows)
	assert.NotErrorIs(t, setErr, fence.ErrStale)
}

// A hookedDB calls afterExec after each statement.
type hookedDB struct {
	fence.Queryer
	afterExec func()
}

func (l hookedDB) ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error) {
	defer l.afterExec()
	return l.Queryer.ExecContext(ctx, query, args...)
}

// The row appears after the UPDATE has missed it, but before the guard looks for the reason. Nothing was
// written, so Set must still fail.
func TestSetReportsARowThatWasInsertedTooLate(t *testing.T) {
	db := openInvoices(t)
	mustExec(t, db, `DELETE FROM invoice`)
	insert := func() { mustExec(t, db, `INSERT INTO invoice VALUES (1, 'open', 10)`) }

	err := invoices.Set(testenv.Bounded(t), hookedDB{Queryer: db, afterExec: insert}, invoiceID, ourToken, "sent", 20)

	assert.ErrorIs(t, err, sql.ErrNoRows)
}

func TestSQLRefusesEveryTokenIfTheMarkIsNull(t *testing.T) {
	db := openInvoices(t)
	mustExec(t, db, `UPDATE invoice SET token = NULL`)

	_, getErr := getInvoice(t, db, ourToken)
	setErr := invoices.Set(testenv.Bounded(t), db, invoiceID, ourToken, "sent", 20)

	assert.Error(t, getErr)
	assert.Error(t, setErr)
}

// mustBegin starts a transaction. It is rolled back at the end of the test.
func mustBegin(t testing.TB, db *sql.DB, level sql.IsolationLevel) *sql.Tx {
	t.Helper()
	tx, err := db.BeginTx(testenv.Bounded(t), &sql.TxOptions{Isolation: level})
	require.NoError(t, err)
	t.Cleanup(func() { tx.Rollback() })
	return tx
}

func TestRefusalKeepsTheTransactionUsable(t *testing.T) {
	db := openInvoices(t)
	require.NoError(t, invoices.Set(testenv.Bounded(t), db, invoiceID, laterToken, "open", 10))
	tx := mustBegin(t, db, sql.LevelDefault)
	mustExec(t, tx, `INSERT INTO invoice VALUES (2, 'open', 10)`)

	err := invoices.Set(testenv.Bounded(t), tx, invoiceID, ourToken, "sent", 20)
	requireStale(t, err, fence.StaleError{Token: ourToken, Seen: laterToken})
	require.NoError(t, tx.Commit())

	var n int
	require.NoError(t, db.QueryRowContext(testenv.Bounded(t), `SELECT count(*) FROM invoice`).Scan(&n))
	assert.Equal(t, 2, n, "rows, including the one inserted before the refusal")
}

func TestRollbackRemovesTheToken(t *testing.T) {
	db := openInvoices(t)
	tx := mustBegin(t, db, sql.LevelDefault)
	_, err := getInvoice(t, tx, laterToken)
	require.NoError(t, err)

	require.NoError(t, tx.Rollback())

	err = invoices.Set(testenv.Bounded(t), db, invoiceID, ourToken, "sent", 20)
	assert.NoError(t, err, "our token must be accepted after the later one was rolled back")
}

// The statement starts before the later holder has committed its token, and waits for the row. It
// must then check the token again.
func TestSetFailsAfterWaitingForALaterHolder(t *testing.T) {
	db := openInvoices(t)
	tx := mustBegin(t, db, sql.LevelReadCommitted)
	_, err := getInvoice(t, tx, laterToken)
	require.NoError(t, err)

	refused := make(chan error)
	ctx := testenv.Bounded(t)
	go func() { refused <- invoices.Set(ctx, db, invoiceID, ourToken, "sent", 20) }()
	testenv.Eventually(t, "the statement waits for the row", func() (waits bool) {
		require.NoError(t, db.QueryRowContext(ctx, `SELECT count(*) > 0 FROM pg_locks WHERE NOT granted`).Scan(&waits))
		return waits
	})
	require.NoError(t, invoices.Set(testenv.Bounded(t), tx, invoiceID, laterToken, "paid", 30))
	require.NoError(t, tx.Commit())

	requireStale(t, <-refused, fence.StaleError{Token: ourToken, Seen: laterToken})
	got, err := getInvoice(t, db, laterToken)
	require.NoError(t, err)
	assert.Equal(t, invoice{state: "paid", total: 30}, got)
}

// Our token still looks valid in the transaction's snapshot, so it is PostgreSQL that must refuse the
// write.
func TestSetFailsOnAnOldSnapshot(t *testing.T) {
	db := openInvoices(t)
	for _, level := range []sql.IsolationLevel{sql.LevelRepeatableRead, sql.LevelSerializable} {
		t.Run(level.String(), func(t *testing.T) {
			mustExec(t, db, `UPDATE invoice SET token = 0`)
			tx := mustBegin(t, db, level)
			mustExec(t, tx, `SELECT token FROM invoice`) // its snapshot has the token 0
			_, err := getInvoice(t, db, laterToken)
			require.NoError(t, err)

			err = invoices.Set(testenv.Bounded(t), tx, invoiceID, ourToken, "sent", 20)

			var pqErr *pq.Error
			require.ErrorAs(t, err, &pqErr)
			assert.Equal(t, serializationFailure, stateError(pqErr.Code))
		})
	}
}

// An UPDATE would fail in the read-only transaction, so a Get that succeeds there has sent none.
// internal/suites/sql has more tests of readers, for each database.
func TestGetOnlyReadsIfTheRowHasTheToken(t *testing.T) {
	db := openInvoices(t)
	_, err := getInvoice(t, db, laterToken)
	require.NoError(t, err)
	tx := mustBegin(t, db, sql.LevelRepeatableRead)
	mustExec(t, tx, `SET TRANSACTION READ ONLY`)

	got, err := getInvoice(t, tx, laterToken)
	require.NoError(t, err)
	assert.Equal(t, invoice{state: "open", total: 10}, got)

	got, err = getInvoice(t, tx, ourToken)
	requireStale(t, err, fence.StaleError{Token: ourToken, Seen: laterToken})
	assert.Zero(t, got, "a refused Get must read nothing")
}

func TestSetFailsIfItsContextIsCanceled(t *testing.T) {
	db := openInvoices(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()

	require.ErrorIs(t, invoices.Set(ctx, db, invoiceID, ourToken, "sent", 20), context.Canceled)
}
