package fence_test

import (
	"context"
	"database/sql"
	"errors"
	"slices"
	"testing"

	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// These tests need no database. The holder of the token 33 uses the row with the key "k".
var sqlStock = fence.SQL(stock)

type stateError string

func (e stateError) Error() string    { return "SQLSTATE " + string(e) }
func (e stateError) SQLState() string { return string(e) }

func failingWith(s step, err error) step {
	s.rows, s.err = nil, err
	return s
}

func readOnlyIs(setting string) step {
	return step{statement: "SELECT current_setting('transaction_read_only')", rows: []values{{setting}}}
}

// selectStock returns a SELECT that finds one row with this token.
func selectStock(columns string, token any) step {
	const from = "FROM stock WHERE id = $1"
	row := values{int64(1), token}
	if columns != "token" {
		row = append(row, "7")
	}
	return step{statement: "SELECT (SELECT count(*) " + from + "), " + columns + " " + from, args: values{"k"}, rows: []values{row}}
}

func lockStock(token redlock.Token) step {
	return step{statement: sqlStock.ReadStatement(), args: values{"k", token}, rows: []values{{"7"}}}
}

func TestSQLFailsWheneverItsUpdateFindsNoRow(t *testing.T) {
	write := step{statement: sqlStock.WriteStatement(), args: values{"k", int64(33), "8"}, rows: []values{{}}}
	fit := func(fit bool) step {
		const statement = "SELECT CAST(COALESCE('16777217', token) AS BIGINT) = 16777217" +
			" AND (token <= $1) = (CAST(token AS BIGINT) <= CAST($1 AS BIGINT)) FROM stock WHERE id = $2"
		return step{statement: statement, args: values{int64(33), "k"}, rows: []values{{fit}}}
	}
	for name, test := range map[string]struct {
		guard func(*sql.Tx) error
		steps []step // the last one is the UPDATE
	}{
		"Set":          {func(tx *sql.Tx) error { return sqlStock.Set(t.Context(), tx, "k", 33, "8") }, []step{write}},
		"GetForUpdate": {func(tx *sql.Tx) error { return sqlStock.GetForUpdate(t.Context(), tx, "k", 33, new(string)) }, []step{lockStock(33)}},
		"Get":          {func(tx *sql.Tx) error { return sqlStock.Get(t.Context(), tx, "k", 33, new(string)) }, []step{readOnlyIs("off"), lockStock(33)}},
	} {
		t.Run(name, func(t *testing.T) {
			must(t, runScript(t, test.guard, test.steps...))
			last := len(test.steps) - 1
			refused := func(more ...step) error {
				return runScript(t, test.guard, slices.Concat(test.steps[:last], []step{failingWith(test.steps[last], nil)}, more)...)
			}
			mustBe(t, runScript(t, test.guard, append(test.steps[:last:last], failingWith(test.steps[last], errBroken))...), errBroken)
			for _, later := range []any{int64(34), 34.0, "34"} {
				requireStale(t, refused(selectStock("token", later)), fence.StaleError{Token: 33, Seen: 34})
			}
			mustBe(t, refused(failingWith(selectStock("token", nil), nil)), sql.ErrNoRows)
			mustBe(t, refused(failingWith(selectStock("token", nil), errBroken)), errBroken)
			testenv.ErrorContains(t, refused(selectStock("token", "text")), "must be a BIGINT")
			for _, token := range []int64{32, 33} {
				mustBe(t, refused(selectStock("token", token), fit(true)), sql.ErrNoRows)
				mustBe(t, refused(selectStock("token", token), failingWith(fit(true), errBroken)), errBroken)
				testenv.ErrorContains(t, refused(selectStock("token", token), fit(false)), "must be a BIGINT")
			}
		})
	}
}

func TestGetSkipsTheUpdateOnlyForAReaderWhoseTokenTheRowHas(t *testing.T) {
	get := func(tx *sql.Tx) error { return sqlStock.Get(t.Context(), tx, "k", 33, new(string)) }
	must(t, runScript(t, get, readOnlyIs("on"), selectStock("token, n", int64(33))))
	must(t, runScript(t, get, readOnlyIs("on"), selectStock("token, n", int64(32)), lockStock(33)))
	requireStale(t, runScript(t, get, readOnlyIs("on"), selectStock("token, n", int64(34))), fence.StaleError{Token: 33, Seen: 34})
	mustBe(t, runScript(t, get, failingWith(readOnlyIs(""), stateError("57014"))), stateError("57014"))

	// SQLite does not know the setting, so the context decides.
	unknown := failingWith(readOnlyIs(""), errors.New("no such function"))
	locks := redlocktest.New(t)
	reader, writer := mustAcquire(t, t.Context(), locks.Client, "r", redlock.WithShared()), mustAcquire(t, t.Context(), locks.Client, "w")
	getAs := func(l *redlock.Lock, token redlock.Token) func(*sql.Tx) error {
		return func(tx *sql.Tx) error { return sqlStock.Get(l.Context(), tx, "k", token, new(string)) }
	}
	must(t, runScript(t, getAs(reader, reader.Token()), unknown, selectStock("token, n", reader.Token())))
	must(t, runScript(t, getAs(reader, 33), unknown, lockStock(33)))
	must(t, runScript(t, getAs(writer, writer.Token()), unknown, lockStock(writer.Token())))
}

func TestGetChecksTheTokenAgainAfterAConflict(t *testing.T) {
	const conflict, aborted = stateError("40001"), stateError("25P02")
	get := func(tx *sql.Tx) error { return sqlStock.Get(t.Context(), tx, "k", 33, new(string)) }
	after := func(more ...step) error {
		return runScript(t, get, append([]step{readOnlyIs("off"), failingWith(lockStock(33), conflict)}, more...)...)
	}
	must(t, after(selectStock("token, n", int64(33))))
	requireStale(t, after(selectStock("token, n", int64(34))), fence.StaleError{Token: 33, Seen: 34})
	mustBe(t, after(failingWith(selectStock("token, n", nil), aborted)), conflict)
	mustBe(t, after(slices.Repeat([]step{selectStock("token, n", int64(32)), failingWith(lockStock(33), conflict)}, 9)...), conflict)
}

func TestRowGuardsSendNothingThatCouldLowerTheToken(t *testing.T) {
	withMark := fence.SQL{Table: "stock", Key: "id", Mark: "token", Columns: []string{"TOKEN"}}
	for _, guard := range []func(*sql.Tx) error{
		func(tx *sql.Tx) error { return withMark.Set(t.Context(), tx, "k", 33, 1) },
		func(tx *sql.Tx) error { return fence.MySQL(withMark).Set(t.Context(), tx, "k", 33, 1) },
		func(tx *sql.Tx) error { return sqlStock.Set(t.Context(), tx, "k", 0, "8") },
		func(tx *sql.Tx) error { return stock.Set(t.Context(), tx, "k", 0, "8") },
	} {
		mustBe(t, runScript(t, guard), redlock.ErrInvalid)
	}
}

func TestSQLReadsALargeTokenFromAColumnOfDoubles(t *testing.T) {
	const later = 1<<53 - 1
	get := func(tx *sql.Tx) error { return sqlStock.Get(t.Context(), tx, "k", later-1, new(string)) }
	requireStale(t, runScript(t, get, readOnlyIs("on"), selectStock("token, n", float64(later))), fence.StaleError{Token: later - 1, Seen: later})
}

// A pgxReply is a transaction of pgx that returns one row, and is that row too.
type pgxReply struct {
	echoedRows
	queryErr, scanErr, lateErr error
	open                       bool
}

func (r *pgxReply) Commit(context.Context) error { return nil }
func (r *pgxReply) Scan(dest ...any) error       { return errors.Join(r.echoedRows.Scan(dest...), r.scanErr) }
func (r *pgxReply) Err() error                   { return r.lateErr }
func (r *pgxReply) Close()                       { r.open = false }

func (r *pgxReply) Query(context.Context, string, ...any) (*pgxReply, error) {
	r.open = r.queryErr == nil
	return r, r.queryErr
}

func TestGuardPgxReturnsEachRefusalAndEachError(t *testing.T) {
	guard := func(stored redlock.Token, reply pgxReply) error {
		reply.values = []any{"a", stored}
		err := fence.GuardPgx(fence.WithLock(t.Context(), "a", 0, 33), lockTokens, &reply)
		if reply.open {
			t.Error("the guard has left its rows open")
		}
		return err
	}
	must(t, guard(33, pgxReply{}))
	requireStale(t, guard(34, pgxReply{}), fence.StaleError{Token: 33, Seen: 34})
	requireWrongTable(t, lockTokens, guard(32, pgxReply{}))
	for _, reply := range []pgxReply{{queryErr: errBroken}, {scanErr: errBroken}, {lateErr: errBroken}} {
		mustBe(t, guard(33, reply), errBroken)
	}
}

func TestGetReturnsNoColumnToAStaleReader(t *testing.T) {
	var n string
	for _, err := range []error{
		runScript(t, func(tx *sql.Tx) error { return sqlStock.Get(t.Context(), tx, "k", 33, &n) }, readOnlyIs("on"), selectStock("token, n", int64(34))),
		runScript(t, func(tx *sql.Tx) error { return stock.Get(t.Context(), tx, "k", 33, &n) }, selectMySQLStock("token, n", "", 34)),
	} {
		if _, plain := err.(*fence.StaleError); !plain || n != "" {
			t.Errorf("got %q and the %T %[2]v", n, err)
		}
	}
}

func TestGuardsSendNoStatementAfterCancel(t *testing.T) {
	ctx, cancel := context.WithCancel(fence.WithLock(t.Context(), "a", 0, 33))
	cancel()
	mustBe(t, runScript(t, func(tx *sql.Tx) error { return lockTokens.Guard(ctx, tx) }), context.Canceled)
	for _, operation := range []func(context.Context, fence.Queryer, any, redlock.Token, ...any) error{
		sqlStock.Get, sqlStock.GetForUpdate, sqlStock.Set, stock.Get, stock.GetForUpdate, stock.Set,
	} {
		mustBe(t, runScript(t, func(tx *sql.Tx) error { return operation(ctx, tx, "k", 33, new(string)) }), context.Canceled)
	}
}

// An uncountedDB is a database that cannot say how many rows a statement has changed.
type uncountedDB struct {
	fence.Queryer
	sql.Result
}

func (u uncountedDB) ExecContext(context.Context, string, ...any) (sql.Result, error) { return u, nil }
func (uncountedDB) RowsAffected() (int64, error)                                      { return 0, errBroken }

func TestSetReturnsEachDriverError(t *testing.T) {
	requireFailureAtEachStep(t, func(tx *sql.Tx) error { return sqlStock.Set(t.Context(), tx, "k", 33, "8") },
		step{statement: sqlStock.WriteStatement(), args: values{"k", int64(33), "8"}}, selectStock("token", int64(33)))
	mustBe(t, runScript(t, func(tx *sql.Tx) error { return sqlStock.Set(t.Context(), uncountedDB{Queryer: tx}, "k", 33, "8") }), errBroken)
}
