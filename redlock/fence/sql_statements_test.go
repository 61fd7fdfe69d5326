package fence_test

import (
	"context"
	"database/sql"
	"errors"
	"slices"
	"strconv"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// These tests need no database. A step is a statement with its reply, and runScript checks that a guard sends
// exactly the listed steps.
//
// The holder of ourToken uses the row with the key "k".
var sqlStock = fence.SQL{Table: "stock", Key: "id", Mark: "token", Columns: []string{"n"}}

// A stockUpdate is a method of sqlStock that sends an UPDATE.
type stockUpdate struct {
	call   func(*sql.Tx) error
	before []step // the statements that precede the UPDATE
	update step
}

// run calls the method, and checks that it sends these steps after u.before.
func (u stockUpdate) run(t *testing.T, steps ...step) error {
	t.Helper()
	return runScript(t, u.call, slices.Concat(u.before, steps)...)
}

// eachStockUpdate runs a subtest for each method that sends an UPDATE.
func eachStockUpdate(t *testing.T, test func(*testing.T, stockUpdate)) {
	methods := map[string]stockUpdate{
		"Set": {
			call: func(tx *sql.Tx) error { return sqlStock.Set(t.Context(), tx, "k", ourToken, "8") },
			update: step{
				statement: stockWrite,
				args:      values{"k", int64(ourToken), "8"},
				rows:      []values{{}},
			},
		},
		"GetForUpdate": {
			call: func(tx *sql.Tx) error {
				return sqlStock.GetForUpdate(t.Context(), tx, "k", ourToken, new(string))
			},
			update: lockStock(ourToken),
		},
		"Get": {
			call:   func(tx *sql.Tx) error { return sqlStock.Get(t.Context(), tx, "k", ourToken, new(string)) },
			before: []step{readOnlyIs("off")},
			update: lockStock(ourToken),
		},
	}
	for name, u := range methods {
		t.Run(name, func(t *testing.T) { test(t, u) })
	}
}

func TestSQLSendsNothingMoreIfItsUpdateSucceedsOrFails(t *testing.T) {
	eachStockUpdate(t, func(t *testing.T, u stockUpdate) {
		err := u.run(t, u.update)
		assert.NoError(t, err)

		err = u.run(t, failingWith(u.update, errBroken))
		assert.ErrorIs(t, err, errBroken)
	})
}

// An UPDATE that matches no row does not say why, so the guard reads the row to choose its error.
func TestSQLReportsALaterTokenIfItsUpdateFindsNoRow(t *testing.T) {
	// A driver may return the token as any of these types.
	tests := map[string]any{
		"integer": int64(laterToken),
		"float":   float64(laterToken),
		"text":    strconv.Itoa(laterToken),
	}
	eachStockUpdate(t, func(t *testing.T, u stockUpdate) {
		for name, stored := range tests {
			t.Run(name, func(t *testing.T) {
				err := u.run(t, findingNoRow(u.update), selectStock("token", stored))

				requireStale(t, err, fence.StaleError{Token: ourToken, Seen: laterToken})
			})
		}
	})
}

func TestSQLReportsAnUnreadableTokenIfItsUpdateFindsNoRow(t *testing.T) {
	eachStockUpdate(t, func(t *testing.T, u stockUpdate) {
		missed, readToken := findingNoRow(u.update), selectStock("token", nil)

		t.Run("the row does not exist", func(t *testing.T) {
			err := u.run(t, missed, findingNoRow(readToken))

			assert.ErrorIs(t, err, sql.ErrNoRows)
		})
		t.Run("the read fails", func(t *testing.T) {
			err := u.run(t, missed, failingWith(readToken, errBroken))

			assert.ErrorIs(t, err, errBroken)
		})
		t.Run("the token is not a number", func(t *testing.T) {
			err := u.run(t, missed, selectStock("token", "text"))

			assert.ErrorContains(t, err, "must be a BIGINT")
		})
	})
}

// Either the row was inserted after the UPDATE, or the column has the wrong type.
func TestSQLFailsIfItsUpdateMissesARowThatShouldMatch(t *testing.T) {
	storedTokens := map[string]int64{"earlier token": earlierToken, "same token": ourToken}
	eachStockUpdate(t, func(t *testing.T, u stockUpdate) {
		for name, token := range storedTokens {
			missed, found := findingNoRow(u.update), selectStock("token", token)

			t.Run(name+"/the row was inserted after the UPDATE", func(t *testing.T) {
				err := u.run(t, missed, found, stockColumnFits(true))

				assert.ErrorIs(t, err, sql.ErrNoRows)
			})
			t.Run(name+"/the column check fails", func(t *testing.T) {
				err := u.run(t, missed, found, failingWith(stockColumnFits(true), errBroken))

				assert.ErrorIs(t, err, errBroken)
			})
			t.Run(name+"/the column has the wrong type", func(t *testing.T) {
				err := u.run(t, missed, found, stockColumnFits(false))

				assert.ErrorContains(t, err, "must be a BIGINT")
			})
		}
	})
}

func TestGetSkipsTheUpdateOnlyForAReaderWhoseTokenTheRowHas(t *testing.T) {
	get := func(tx *sql.Tx) error { return sqlStock.Get(t.Context(), tx, "k", ourToken, new(string)) }
	readOnly := readOnlyIs("on")
	rowHas := func(token redlock.Token) step { return selectStock("token, n", token) }

	t.Run("same token", func(t *testing.T) {
		err := runScript(t, get, readOnly, rowHas(ourToken))

		assert.NoError(t, err)
	})
	t.Run("earlier token", func(t *testing.T) {
		err := runScript(t, get, readOnly, rowHas(earlierToken), lockStock(ourToken))

		assert.NoError(t, err)
	})
	t.Run("later token", func(t *testing.T) {
		err := runScript(t, get, readOnly, rowHas(laterToken))

		requireStale(t, err, fence.StaleError{Token: ourToken, Seen: laterToken})
	})
	t.Run("the transaction was already aborted", func(t *testing.T) {
		err := runScript(t, get, readOnly, failingWith(rowHas(ourToken), transactionAborted))

		assert.ErrorIs(t, err, transactionAborted)
	})
	t.Run("the read-only check fails", func(t *testing.T) {
		err := runScript(t, get, failingWith(readOnly, queryCanceled))

		assert.ErrorIs(t, err, queryCanceled)
	})
}

// Outside a transaction, a row lock would end with its statement.
func TestGetOnAPoolSendsOnlyASelectIfTheRowHasTheToken(t *testing.T) {
	read := selectStock("token, n", int64(ourToken))
	pool := sql.OpenDB(fakeDB(func(statement string, _ values) ([]values, error) {
		assert.Equal(t, read.statement, statement)
		return read.rows, nil
	}))
	defer pool.Close()

	assert.NoError(t, sqlStock.Get(t.Context(), pool, "k", ourToken, new(string)))
}

// SQLite cannot report whether a transaction is read-only.
func TestGetRecognizesAReaderByItsContextOnSQLite(t *testing.T) {
	locks := redlocktest.New(t)
	reader := mustAcquire(t, t.Context(), locks.Client, "r", redlock.WithShared())
	writer := mustAcquire(t, t.Context(), locks.Client, "w")
	getAs := func(l *redlock.Lock, token redlock.Token) func(*sql.Tx) error {
		return func(tx *sql.Tx) error { return sqlStock.Get(l.Context(), tx, "k", token, new(string)) }
	}

	err := runScript(t, getAs(reader, reader.Token()), readOnlyUnknown, selectStock("token, n", reader.Token()))
	require.NoError(t, err, "a reader with its own token needs only a SELECT")

	err = runScript(t, getAs(reader, ourToken), readOnlyUnknown, lockStock(ourToken))
	require.NoError(t, err, "a reader with another token must lock the row")

	err = runScript(t, getAs(writer, writer.Token()), readOnlyUnknown, claimStock(writer))
	require.NoError(t, err, "a writer must lock the row")
}

// At a strict isolation level, only one of the readers that race to store a token succeeds. The others
// get a serialization failure, and must read the row again to learn which token it has now.
func TestGetChecksTheTokenAgainAfterAConflict(t *testing.T) {
	get := func(tx *sql.Tx) error { return sqlStock.Get(t.Context(), tx, "k", ourToken, new(string)) }
	conflict := failingWith(lockStock(ourToken), serializationFailure)
	afterConflict := func(more ...step) error {
		return runScript(t, get, append([]step{readOnlyIs("off"), conflict}, more...)...)
	}

	err := afterConflict(selectStock("token, n", int64(ourToken)))
	assert.NoError(t, err, "another reader has stored the same token")

	err = afterConflict(selectStock("token, n", int64(laterToken)))
	requireStale(t, err, fence.StaleError{Token: ourToken, Seen: laterToken})

	err = afterConflict(failingWith(selectStock("token, n", nil), transactionAborted))
	assert.ErrorIs(t, err, serializationFailure, "the conflict has aborted the transaction")

	retry := []step{selectStock("token, n", int64(earlierToken)), conflict}
	err = afterConflict(slices.Repeat(retry, 9)...)
	assert.ErrorIs(t, err, serializationFailure, "Get gives up after nine retries")
}

func TestRowGuardsSendNothingThatCouldLowerTheToken(t *testing.T) {
	// The token column is also a data column, so Set could overwrite it.
	badSQL := fence.SQL{Table: "stock", Key: "id", Mark: "token", Columns: []string{"TOKEN"}}
	badMySQL := fence.MySQL(badSQL)
	badSecond := fence.SQL{Table: "stock", Key: "id", Mark: "token", Columns: []string{"n", "token"}}

	tests := map[string]func(*sql.Tx) error{
		"SQL, token column":   func(tx *sql.Tx) error { return badSQL.Set(t.Context(), tx, "k", ourToken, 1) },
		"MySQL, token column": func(tx *sql.Tx) error { return badMySQL.Set(t.Context(), tx, "k", ourToken, 1) },
		"SQL, second column":  func(tx *sql.Tx) error { return badSecond.Set(t.Context(), tx, "k", ourToken, 8, 1) },
		"SQL, zero token":     func(tx *sql.Tx) error { return sqlStock.Set(t.Context(), tx, "k", 0, "8") },
		"MySQL, zero token":   func(tx *sql.Tx) error { return mysqlStock.Set(t.Context(), tx, "k", 0, "8") },
	}
	for name, guard := range tests {
		t.Run(name, func(t *testing.T) {
			err := runScript(t, guard) // expects no statement

			assert.ErrorIs(t, err, redlock.ErrInvalid)
		})
	}
}

func TestRowGuardsRefuseToWriteTheirOwnColumns(t *testing.T) {
	tests := []struct{ mark, column string }{
		{"token", "TOKEN_HOLDER"},
		{"token", `"token_holder"`},
		{"token", "stock.token_holder"},
		{"`token`", "token_holder"},
		{"[token]", "token"},
	}
	for _, test := range tests {
		table := fence.SQL{Table: "stock", Key: "id", Mark: test.mark, Columns: []string{test.column}}
		setInSQL := func(tx *sql.Tx) error { return table.Set(t.Context(), tx, "k", ourToken, "") }
		setInMySQL := func(tx *sql.Tx) error { return fence.MySQL(table).Set(t.Context(), tx, "k", ourToken, "") }

		assert.ErrorIs(t, runScript(t, setInSQL), redlock.ErrInvalid, "SQL, %v", test)
		assert.ErrorIs(t, runScript(t, setInMySQL), redlock.ErrInvalid, "MySQL, %v", test)
	}
}

// An uncontended holder sends as many statements as a bare token does.
func TestRowGuardsBindTheHolder(t *testing.T) {
	l := twin(t.Context(), t, "lock")
	ctx, token, holder := l.Context(), l.Token(), holderOf(l)
	// record runs an operation, and gives each of its statements the next reply.
	record := func(operation func(*sql.Tx) error, replies ...values) (bound values) {
		err := inFakeTx(t, operation, func(statement string, args values) ([]values, error) {
			assert.NotContains(t, statement, holder)
			bound = append(bound, args...)
			require.NotEmpty(t, replies, "an extra statement: %s", statement)
			reply := replies[0]
			replies = replies[1:]
			return []values{reply}, nil
		})
		require.NoError(t, err)
		assert.Empty(t, replies, "replies to statements that the guard has not sent")
		return bound
	}

	assert.Contains(t, record(func(tx *sql.Tx) error { return sqlStock.Set(ctx, tx, "k", token, "8") }, nil), holder)
	assert.Contains(t, record(func(tx *sql.Tx) error {
		return sqlStock.GetForUpdate(ctx, tx, "k", token, new(string))
	}, values{"7"}), holder)

	get := func(tx *sql.Tx) error { return mysqlStock.Get(ctx, tx, "k", token, new(string)) }
	unclaimed, claimed := values{int64(1), token, nil, "7"}, values{int64(1), token, holder, "7"}
	assert.Contains(t, record(get, unclaimed, showStock.rows[0], nil, claimed), holder)
	record(get, claimed)
}

// mattn's SQLite driver turns any text in a DATE column into a time.
func TestGetRefusesAHolderThatIsNotText(t *testing.T) {
	l := twin(t.Context(), t, "lock")
	get := func(tx *sql.Tx) error { return sqlStock.Get(l.Context(), tx, "k", l.Token(), new(string)) }
	read := step{
		statement: "SELECT (SELECT count(*) FROM stock WHERE id = $1), token, token_holder, n FROM stock WHERE id = $1",
		args:      values{"k"},
		rows:      []values{{int64(1), l.Token(), time.Time{}, "7"}},
	}

	assert.ErrorContains(t, runScript(t, get, readOnlyIs("on"), read), "token_holder must be a VARCHAR(40)")
}

func TestGetMayReadTheTokenColumn(t *testing.T) {
	tokens := fence.SQL{Table: "stock", Key: "id", Mark: "token", Columns: []string{"token"}}
	get := func(tx *sql.Tx) error { return tokens.Get(t.Context(), tx, "k", ourToken, new(string)) }

	assert.NoError(t, runScript(t, get, readOnlyIs("on"), selectStock("token, token", int64(ourToken))))
}

func TestSQLReadsALargeTokenFromAColumnOfDoubles(t *testing.T) {
	const later = maxToken
	get := func(tx *sql.Tx) error { return sqlStock.Get(t.Context(), tx, "k", later-1, new(string)) }

	err := runScript(t, get, readOnlyIs("on"), selectStock("token, n", float64(later)))

	requireStale(t, err, fence.StaleError{Token: later - 1, Seen: later})
}

// A pgxReply is both a pgx transaction and the single row that its query returns.
type pgxReply struct {
	echoedRows
	queryErr, scanErr, lateErr error // returned by Query, Scan and Err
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
	// guard calls GuardPgx with ourToken on a database that returns the stored token, and checks that the
	// rows are closed afterward.
	guard := func(t *testing.T, stored redlock.Token, reply pgxReply) error {
		reply.values = []any{"a", stored, nil}
		err := fence.GuardPgx(fence.WithLock(t.Context(), "a", firstSlot, ourToken), lockTokens, &reply)
		assert.False(t, reply.open, "the guard must close its rows")
		return err
	}

	t.Run("same token", func(t *testing.T) {
		err := guard(t, ourToken, pgxReply{})

		require.NoError(t, err)
	})
	t.Run("later token", func(t *testing.T) {
		err := guard(t, laterToken, pgxReply{})

		requireStale(t, err, fence.StaleError{Token: ourToken, Seen: laterToken})
	})
	t.Run("earlier token", func(t *testing.T) {
		err := guard(t, earlierToken, pgxReply{})

		// The statement raises the token, so a smaller one means that the table cannot hold it.
		requireWrongTable(t, lockTokens, err)
	})

	failures := map[string]pgxReply{
		"Query fails":           {queryErr: errBroken},
		"Scan fails":            {scanErr: errBroken},
		"Err reports a failure": {lateErr: errBroken},
	}
	for name, reply := range failures {
		t.Run(name, func(t *testing.T) {
			err := guard(t, ourToken, reply)

			require.ErrorIs(t, err, errBroken)
		})
	}
}

func TestGetReturnsNoColumnToAStaleReader(t *testing.T) {
	t.Run("SQL", func(t *testing.T) {
		var column string
		get := func(tx *sql.Tx) error { return sqlStock.Get(t.Context(), tx, "k", ourToken, &column) }

		err := runScript(t, get, readOnlyIs("on"), selectStock("token, n", int64(laterToken)))

		assertUnwrappedStale(t, err)
		assert.Empty(t, column)
	})

	t.Run("MySQL", func(t *testing.T) {
		var column string
		get := func(tx *sql.Tx) error { return mysqlStock.Get(t.Context(), tx, "k", ourToken, &column) }

		err := runScript(t, get, mysqlPlainRead(laterToken))

		assertUnwrappedStale(t, err)
		assert.Empty(t, column)
	})
}

// assertUnwrappedStale checks that err is itself a *StaleError, so that a type assertion finds it.
func assertUnwrappedStale(t *testing.T, err error) {
	t.Helper()
	_, unwrapped := err.(*fence.StaleError)
	assert.True(t, unwrapped, "got %T (%v), want *fence.StaleError", err, err)
}

func TestGuardsSendNoStatementAfterCancel(t *testing.T) {
	ctx, cancel := context.WithCancel(fence.WithLock(t.Context(), "a", firstSlot, ourToken))
	cancel()

	err := runScript(t, func(tx *sql.Tx) error { return lockTokens.Guard(ctx, tx) })
	assert.ErrorIs(t, err, context.Canceled)

	tests := map[string]func(context.Context, fence.Queryer, any, redlock.Token, ...any) error{
		"SQL.Get":            sqlStock.Get,
		"SQL.GetForUpdate":   sqlStock.GetForUpdate,
		"SQL.Set":            sqlStock.Set,
		"MySQL.Get":          mysqlStock.Get,
		"MySQL.GetForUpdate": mysqlStock.GetForUpdate,
		"MySQL.Set":          mysqlStock.Set,
	}
	for name, operation := range tests {
		t.Run(name, func(t *testing.T) {
			err := runScript(t, func(tx *sql.Tx) error { return operation(ctx, tx, "k", ourToken, new(string)) })

			assert.ErrorIs(t, err, context.Canceled)
		})
	}
}

// An uncountedDB is a database that cannot report how many rows a statement has changed.
type uncountedDB struct {
	fence.Queryer
	sql.Result
}

func (u uncountedDB) ExecContext(context.Context, string, ...any) (sql.Result, error) { return u, nil }
func (uncountedDB) RowsAffected() (int64, error)                                      { return 0, errBroken }

func TestSetReturnsEachDriverError(t *testing.T) {
	set := func(tx *sql.Tx) error { return sqlStock.Set(t.Context(), tx, "k", ourToken, "8") }
	missedUpdate := step{statement: stockWrite, args: values{"k", int64(ourToken), "8"}}
	requireFailureAtEachStep(t, set, missedUpdate, selectStock("token", int64(ourToken)))

	setUncounted := func(tx *sql.Tx) error {
		return sqlStock.Set(t.Context(), uncountedDB{Queryer: tx}, "k", ourToken, "8")
	}
	err := runScript(t, setUncounted)
	assert.ErrorIs(t, err, errBroken)
}

// A stateError is a PostgreSQL error with this SQLSTATE.
type stateError string

const (
	connectionFailure    stateError = "08006"
	transactionAborted   stateError = "25P02"
	serializationFailure stateError = "40001"
	undefinedTable       stateError = "42P01"
	queryCanceled        stateError = "57014"
)

func (e stateError) Error() string    { return "SQLSTATE " + string(e) }
func (e stateError) SQLState() string { return string(e) }

// failingWith returns s with err as its reply.
func failingWith(s step, err error) step {
	s.rows, s.err = nil, err
	return s
}

// findingNoRow returns s with an empty reply.
func findingNoRow(s step) step {
	s.rows = nil
	return s
}

// readOnlyIs returns the query with which Get learns whether its transaction is read-only.
func readOnlyIs(setting string) step {
	return step{statement: "SELECT current_setting('transaction_read_only')", rows: []values{{setting}}}
}

// readOnlyUnknown is that query on SQLite, which does not support it.
var readOnlyUnknown = failingWith(readOnlyIs(""), errors.New("no such function"))

// selectStock returns a SELECT that finds one row with this token.
func selectStock(columns string, token any) step {
	const from = "FROM stock WHERE id = $1"
	row := values{int64(1), token} // the number of matching rows comes first
	if columns != "token" {
		row = append(row, "7") // the column n
	}
	return step{
		statement: "SELECT (SELECT count(*) " + from + "), " + columns + " " + from,
		args:      values{"k"},
		rows:      []values{row},
	}
}

// stockColumnFits returns the query that asks whether the column stores tokens exactly. A float32 would round
// 16777217, which is 2^24 + 1.
func stockColumnFits(fits bool) step {
	return step{
		statement: "SELECT CAST(COALESCE('16777217', token) AS BIGINT) = 16777217" +
			" AND (token <= $1) = (CAST(token AS BIGINT) <= CAST($1 AS BIGINT)) FROM stock WHERE id = $2",
		args: values{int64(ourToken), "k"},
		rows: []values{{fits}},
	}
}

// lockStock returns the UPDATE that raises the row's token and returns its columns.
func lockStock(token redlock.Token) step {
	return step{statement: stockRead, args: values{"k", token}, rows: []values{{"7"}}}
}

// claimStock is like lockStock, but for a holder, which the UPDATE also compares and stores.
func claimStock(l *redlock.Lock) step {
	return step{
		statement: "UPDATE stock SET token = CASE WHEN id = $1 THEN $2 ELSE token END, token_holder = $3" +
			" WHERE id = $1 AND token <= $2 AND CAST(token AS BIGINT) <= CAST($2 AS BIGINT)" +
			" AND (SELECT count(*) FROM stock WHERE id = $1) = 1" +
			" AND CAST(COALESCE('16777217', token) AS BIGINT) = 16777217" +
			" AND (token < $2 OR token_holder IS NULL OR CAST(token_holder AS TEXT) = $3" +
			" OR CAST(token_holder AS TEXT) NOT LIKE CAST($2 AS BIGINT) || '-%') RETURNING n",
		args: values{"k", l.Token(), holderOf(l)},
		rows: []values{{"7"}},
	}
}

func TestRowGuardsNameTheRowInADriverError(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	cancel()

	err := runScript(t, func(tx *sql.Tx) error { return sqlStock.Set(ctx, tx, "mug", ourToken, 1) })

	assert.ErrorContains(t, err, sqlStock.Table+" mug")
}

func TestRowGuardsBlameAnOpenTransactionAfterALongWait(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		set := func(tx *sql.Tx) error { return sqlStock.Set(ctx, tx, "mug", ourToken, 1) }

		err := inFakeTx(t, set, func(string, values) ([]values, error) {
			<-ctx.Done()
			return nil, ctx.Err()
		})

		assert.ErrorIs(t, err, context.DeadlineExceeded)
		assert.ErrorContains(t, err, "an open transaction")
	})
}

func TestGuardsRefuseAMissingContextOrMissingColumns(t *testing.T) {
	var noContext context.Context
	noColumns := fence.SQL{Table: "stock", Key: "id", Mark: "token"}

	guardErr := runScript(t, func(tx *sql.Tx) error { return lockTokens.Guard(noContext, tx) })
	setErr := runScript(t, func(tx *sql.Tx) error { return noColumns.Set(t.Context(), tx, "k", ourToken) })

	assert.ErrorIs(t, guardErr, redlock.ErrInvalid)
	assert.ErrorIs(t, setErr, redlock.ErrInvalid)
}

var stockRead, stockWrite = fence.StatementsFor(sqlStock)
