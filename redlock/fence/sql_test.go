package fence_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"testing"

	"github.com/lib/pq"

	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

var invoices = fence.SQL{Table: "invoice", Key: "id", Mark: "token", Columns: []string{"state", "total"}}

func TestStatementsTakeTheKeyThenTheTokenThenTheValues(t *testing.T) {
	const fit = " AND CAST(token AS BIGINT) <= CAST($2 AS BIGINT) AND (SELECT count(*) FROM invoice WHERE id = $1) = 1" +
		" AND CAST(COALESCE('16777217', token) AS BIGINT) = 16777217"
	for got, want := range map[string]string{
		invoices.ReadStatement():  "UPDATE invoice SET token = CASE WHEN id = $1 THEN $2 ELSE token END WHERE id = $1 AND token <= $2" + fit + " RETURNING state, total",
		invoices.WriteStatement(): "UPDATE invoice SET token = CASE WHEN id = $1 THEN $2 ELSE token END, state = $3, total = $4 WHERE id = $1 AND token <= $2" + fit,
	} {
		if got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}

func TestSQLRefusesIncompleteSettings(t *testing.T) {
	var nowhere fence.Queryer // nil, so that a statement would panic
	var text string
	for _, s := range []fence.SQL{
		{},
		{Key: "id", Mark: "token", Columns: []string{"state"}},
		{Table: "invoice", Mark: "token", Columns: []string{"state"}},
		{Table: "invoice", Key: "id", Columns: []string{"state"}},
		{Table: "invoice", Key: "id", Mark: "token"},
		invoices, // has two columns, not one
	} {
		mustBe(t, s.Get(bounded(t), nowhere, 1, 33, &text), redlock.ErrInvalid)
		mustBe(t, s.Set(bounded(t), nowhere, 1, 33, text), redlock.ErrInvalid)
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
	_, err := db.ExecContext(bounded(t), statement)
	must(t, err)
}

// getInvoice reads the row.
func getInvoice(t testing.TB, db fence.Queryer, token redlock.Token) (string, error) {
	var state string
	var total int
	err := invoices.Get(bounded(t), db, 1, token, &state, &total)
	return fmt.Sprint(state, total), err
}

func TestSQLGuardsAllColumnsOfARow(t *testing.T) {
	db := openInvoices(t)
	must(t, invoices.Set(bounded(t), db, 1, 33, "sent", 20))
	if got, err := getInvoice(t, db, 33); got != "sent20" || err != nil {
		t.Errorf("got %s, %v", got, err)
	}
	requireStale(t, invoices.Set(bounded(t), db, 1, 32, "open", 10), fence.StaleError{Token: 32, Seen: 33})
}

func TestSQLReportsAMissingRow(t *testing.T) {
	db := openInvoices(t)
	mustExec(t, db, `DELETE FROM invoice`)
	_, err := getInvoice(t, db, 33)
	for _, err := range []error{err, invoices.Set(bounded(t), db, 1, 33, "sent", 20)} {
		mustBe(t, err, sql.ErrNoRows)
		if errors.Is(err, fence.ErrStale) {
			t.Errorf("%v", err)
		}
	}
}

// A slowDB calls meanwhile after each statement.
type slowDB struct {
	fence.Queryer
	meanwhile func()
}

func (l slowDB) ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error) {
	defer l.meanwhile()
	return l.Queryer.ExecContext(ctx, query, args...)
}

func TestSetReportsARowThatWasInsertedTooLate(t *testing.T) {
	db := openInvoices(t)
	mustExec(t, db, `DELETE FROM invoice`)
	slow := slowDB{db, func() { mustExec(t, db, `INSERT INTO invoice VALUES (1, 'open', 10)`) }}
	mustBe(t, invoices.Set(bounded(t), slow, 1, 33, "sent", 20), sql.ErrNoRows)
}

func TestSQLRefusesEveryTokenIfTheMarkIsNull(t *testing.T) {
	db := openInvoices(t)
	mustExec(t, db, `UPDATE invoice SET token = NULL`)
	if _, err := getInvoice(t, db, 33); err == nil {
		t.Error("Get accepts a token")
	}
	if err := invoices.Set(bounded(t), db, 1, 33, "sent", 20); err == nil {
		t.Error("Set accepts a token")
	}
}

// mustBegin starts a transaction. It is rolled back at the end of the test.
func mustBegin(t testing.TB, db *sql.DB, level sql.IsolationLevel) *sql.Tx {
	t.Helper()
	tx, err := db.BeginTx(bounded(t), &sql.TxOptions{Isolation: level})
	must(t, err)
	t.Cleanup(func() { tx.Rollback() })
	return tx
}

func TestRefusalKeepsTheTransactionUsable(t *testing.T) {
	db := openInvoices(t)
	must(t, invoices.Set(bounded(t), db, 1, 34, "open", 10))
	tx := mustBegin(t, db, sql.LevelDefault)
	mustExec(t, tx, `INSERT INTO invoice VALUES (2, 'open', 10)`)
	requireStale(t, invoices.Set(bounded(t), tx, 1, 33, "sent", 20), fence.StaleError{Token: 33, Seen: 34})
	must(t, tx.Commit())
	var n int
	must(t, db.QueryRowContext(bounded(t), `SELECT count(*) FROM invoice`).Scan(&n))
	if n != 2 {
		t.Errorf("the table has %d rows, want 2", n)
	}
}

func TestRollbackRemovesTheToken(t *testing.T) {
	db := openInvoices(t)
	tx := mustBegin(t, db, sql.LevelDefault)
	_, err := getInvoice(t, tx, 34)
	must(t, err)
	must(t, tx.Rollback())
	must(t, invoices.Set(bounded(t), db, 1, 33, "sent", 20))
}

// The statement starts before the later holder has raised the token, and waits for the row. It must check the token again.
func TestSetFailsAfterWaitingForALaterHolder(t *testing.T) {
	db := openInvoices(t)
	tx := mustBegin(t, db, sql.LevelReadCommitted)
	_, err := getInvoice(t, tx, 34)
	must(t, err)
	refused := make(chan error)
	ctx := bounded(t)
	go func() { refused <- invoices.Set(ctx, db, 1, 33, "sent", 20) }()
	testenv.Eventually(t, "the statement waits for the row", func() (waits bool) {
		must(t, db.QueryRowContext(ctx, `SELECT count(*) > 0 FROM pg_locks WHERE NOT granted`).Scan(&waits))
		return waits
	})
	must(t, invoices.Set(bounded(t), tx, 1, 34, "paid", 30))
	must(t, tx.Commit())
	requireStale(t, <-refused, fence.StaleError{Token: 33, Seen: 34})
	if got, err := getInvoice(t, db, 34); got != "paid30" || err != nil {
		t.Errorf("got %s, %v", got, err)
	}
}

func TestSetFailsOnAnOldSnapshot(t *testing.T) {
	db := openInvoices(t)
	for _, level := range []sql.IsolationLevel{sql.LevelRepeatableRead, sql.LevelSerializable} {
		t.Run(level.String(), func(t *testing.T) {
			mustExec(t, db, `UPDATE invoice SET token = 0`)
			tx := mustBegin(t, db, level)
			mustExec(t, tx, `SELECT token FROM invoice`) // its snapshot has the token 0
			_, err := getInvoice(t, db, 34)
			must(t, err)
			err = invoices.Set(bounded(t), tx, 1, 33, "sent", 20)
			const serializationFailure = "40001"
			if e, ok := errors.AsType[*pq.Error](err); !ok || e.Code != serializationFailure {
				t.Errorf("got error %v", err)
			}
		})
	}
}

// internal/suites/sql has more tests of readers, for each database.
func TestGetOnlyReadsIfTheRowHasTheToken(t *testing.T) {
	db := openInvoices(t)
	_, err := getInvoice(t, db, 34)
	must(t, err)
	tx := mustBegin(t, db, sql.LevelRepeatableRead)
	mustExec(t, tx, `SET TRANSACTION READ ONLY`)
	if got, err := getInvoice(t, tx, 34); got != "open10" || err != nil {
		t.Errorf("got %s, %v", got, err)
	}
	got, err := getInvoice(t, tx, 33)
	requireStale(t, err, fence.StaleError{Token: 33, Seen: 34})
	if got != "0" {
		t.Errorf("a refused Get has read %s", got)
	}
}

func TestSetReturnsTheErrorOfItsContext(t *testing.T) {
	db := openInvoices(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	mustBe(t, invoices.Set(ctx, db, 1, 33, "sent", 20), context.Canceled)
}
