package fence_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// Most of these tests guard the locks "a" and "b" on a fake database. runScript checks that the guard sends
// exactly the listed statements, and gives it their replies. The guard raises the token in each lock's
// row and reads it back. The row of "a" is always correct, and the cases vary what the database returns
// for "b".

const (
	tokenA, tokenB redlock.Token = 33, 44

	hexA, hexB = "61", "62" // the lock names in hex

	// definition is MySQL's reply to SHOW CREATE TABLE for a correct token table.
	definition = "CREATE TABLE `t` (\n" +
		"  `name` varbinary(255) NOT NULL,\n" +
		"  `token` bigint(20) NOT NULL,\n" +
		"  `uses` bigint(20) NOT NULL,\n" +
		"  PRIMARY KEY (`name`)\n" +
		") ENGINE=InnoDB"
	keepLarger = " ON DUPLICATE KEY UPDATE" +
		" holder = IF(token > VALUES(token) OR holder LIKE CONCAT(VALUES(token), '-%'), holder, VALUES(holder))," +
		" token = IF(token < VALUES(token), VALUES(token), token), uses = uses + 1"
	keepHolder = "holder = CASE WHEN t.token > excluded.token OR t.holder LIKE excluded.token || '-%'" +
		" THEN t.holder ELSE excluded.holder END RETURNING name, token, holder"
	findEngine = "SELECT table_name, engine FROM information_schema.tables WHERE table_name = ? AND table_schema = "
)

var rowA, rowB = values{"a", tokenA, nil}, values{"b", tokenB, nil}

// guardAB returns a guard for the locks "a" and "b".
func guardAB(table fence.Table) func(*sql.Tx) error {
	ctx := fence.WithLock(context.Background(), "b", firstSlot, tokenB)
	ctx = fence.WithLock(ctx, "a", firstSlot, tokenA)
	return func(tx *sql.Tx) error { return table.Guard(ctx, tx) }
}

// A tableScript lists the statements that guardAB must send to one kind of database, given the rows
// that the database returns for the lock "b".
type tableScript struct {
	table fence.Table
	steps func(rowsOfB ...values) []step
}

// tableScripts has a script for each database, and for each nonstandard MySQL table that the guard
// detects.
var tableScripts = map[string]tableScript{
	"PostgreSQL": {table: fence.PostgresTable("t"), steps: postgresStepsAB},
	"SQLite":     {table: fence.SQLiteTable("t"), steps: sqliteStepsAB},
	"MariaDB":    {table: fence.MySQLTable("t"), steps: mariaDBStepsAB},
	"MySQL":      {table: fence.MySQLTable("t"), steps: mysqlStepsAB},

	"MySQL with a VARCHAR name": rowByRow(definitionReplacing("varbinary", "varchar")),
	"MySQL with a narrow token": rowByRow(definitionReplacing("`token` bigint", "`token` int")),
	"MySQL without a key":       rowByRow(definitionReplacing("PRIMARY KEY", "KEY")),
	"MySQL with a longer key":   rowByRow(definitionReplacing("(`name`)", "(`name`,`token`)")),
	"MySQL with a partial key":  rowByRow(definitionReplacing("(`name`)", "(`name`(3))")),
}

func TestGuardAcceptsOnlyTheTokenThatItsRowHas(t *testing.T) {
	for name, s := range tableScripts {
		t.Run(name, func(t *testing.T) {
			guard := guardAB(s.table)

			// Drivers return a BIGINT as any of these three types.
			for _, same := range []any{tokenB, uint64(tokenB), []byte("44")} {
				require.NoError(t, runScript(t, guard, s.steps(values{"b", same, nil})...))
			}
			for _, larger := range []any{tokenB + 1, uint64(tokenB + 1), []byte("45")} {
				err := runScript(t, guard, s.steps(values{"b", larger, nil})...)
				requireStale(t, err, fence.StaleError{Token: tokenB, Seen: tokenB + 1})
			}
		})
	}
}

func TestGuardChecksEverySlotOfALock(t *testing.T) {
	const secondRow = "{a}:slot:1"
	ctx := fence.WithLock(t.Context(), "a", firstSlot, tokenA)
	ctx = fence.WithLock(ctx, "a", 1, tokenB)
	tests := []struct {
		rows []values
		want fence.StaleError
	}{
		{rows: []values{{"a", tokenA + 1, nil}, {secondRow, tokenB, nil}}, want: fence.StaleError{Token: tokenA, Seen: tokenA + 1}},
		{rows: []values{{"a", tokenA, nil}, {secondRow, tokenB + 1, nil}}, want: fence.StaleError{Token: tokenB, Seen: tokenB + 1}},
	}
	for _, tt := range tests {
		for _, names := range [][]string{nil, {"a"}} {
			guard := func(tx *sql.Tx) error { return fence.PostgresTable("t").Guard(ctx, tx, names...) }
			upsert := postgresStepsAB()[0]
			upsert.args, upsert.rows = values{"a", tokenA, nil, secondRow, tokenB, nil}, tt.rows

			requireStale(t, runScript(t, guard, upsert), tt.want)
		}
	}
}

// A statement takes 333 locks, so these need three statements.
func TestGuardRefusesAStaleTokenInAnyBatch(t *testing.T) {
	ctx := t.Context()
	for i := range 667 {
		ctx = fence.WithLock(ctx, fmt.Sprintf("%03d", i), firstSlot, ourToken)
	}
	for _, staleLock := range []string{"000", "332", "333", "666"} {
		upsert := func(_ string, args values) (rows []values, _ error) {
			for row := range slices.Chunk(args, 3) { // a name, a token and a holder
				if row[0] == staleLock {
					row[1] = int64(laterToken)
				}
				rows = append(rows, row)
			}
			return rows, nil
		}

		err := inFakeTx(t, func(tx *sql.Tx) error { return lockTokens.Guard(ctx, tx) }, upsert)

		requireStale(t, err, fence.StaleError{Token: ourToken, Seen: laterToken})
		assert.ErrorContains(t, err, fmt.Sprintf("lock %q", staleLock))
	}
}

func TestGuardBlamesTheTableForAnUnexpectedRow(t *testing.T) {
	unexpected := map[string][]values{
		"no row":             {},
		"two rows":           {rowB, rowB},
		"name in other case": {{"B", tokenB, nil}},
		"smaller token":      {{"b", tokenB - 1, nil}},
		"NULL token":         {{"b", nil, nil}},
		"float token":        {{"b", 44.0, nil}},
		"text token":         {{"b", "44", nil}},
		"decimal token":      {{"b", []byte("44.0"), nil}},
		"overflowing token":  {{"b", []byte("99999999999999999999"), nil}},
	}
	for database, s := range tableScripts {
		for name, rowsOfB := range unexpected {
			t.Run(database+"/"+name, func(t *testing.T) {
				err := runScript(t, guardAB(s.table), s.steps(rowsOfB...)...)

				requireWrongTable(t, s.table, err)
			})
		}
	}
}

func TestGuardReturnsTheErrorOfEachStatement(t *testing.T) {
	for database, s := range tableScripts {
		t.Run(database, func(t *testing.T) {
			requireFailureAtEachStep(t, guardAB(s.table), s.steps(rowB)...)
		})
	}
}

// requireWrongTable checks that err explains how to create the table, and does not blame the token.
func requireWrongTable(t *testing.T, table fence.Table, err error) {
	t.Helper()
	require.ErrorContains(t, err, table.CreateStatement())
	require.NotErrorIs(t, err, fence.ErrStale)
}

func TestGuardRefusesAnEngineThatLocksNothing(t *testing.T) {
	table := fence.MySQLTable("t")

	t.Run("MyISAM", func(t *testing.T) {
		err := runScript(t, guardAB(table), showCreateTable("t", definitionReplacing("InnoDB", "MyISAM")))

		requireWrongTable(t, table, err)
	})

	t.Run("no definition", func(t *testing.T) {
		err := runScript(t, guardAB(table), findingNoRow(showCreateTable("t", definition)))

		requireWrongTable(t, table, err)
	})
}

// Some values of sql_mode hide the engine from SHOW CREATE TABLE, so the guard asks information_schema.
func TestGuardLooksUpAnEngineThatTheDefinitionOmits(t *testing.T) {
	tests := []struct {
		name      string
		table     string
		wantQuery string
		wantArgs  values
	}{
		{name: "no schema", table: "t", wantQuery: findEngine + "DATABASE()", wantArgs: values{"t"}},
		{name: "schema", table: "s.t", wantQuery: findEngine + "?", wantArgs: values{"t", "s"}},
		{name: "quoted schema", table: "`s.1`.t", wantQuery: findEngine + "?", wantArgs: values{"t", "s.1"}},
	}
	innoDB := values{"t", "InnoDB"}
	refusedReplies := map[string][]values{
		"no table":                  {},
		"no row locks":              {{"t", "MyISAM"}},
		"two tables match the name": {innoDB, {"T", "MyISAM"}},
	}
	for _, tt := range tests {
		table := fence.MySQLTable(tt.table)
		stepsFinding := func(engines ...values) []step {
			return []step{
				showCreateTable(tt.table, definitionReplacing(" ENGINE=InnoDB", "")),
				insertAB(tt.table, rowA, rowB),
				{statement: tt.wantQuery, args: tt.wantArgs, rows: engines},
			}
		}

		t.Run(tt.name+"/InnoDB", func(t *testing.T) {
			steps := stepsFinding(innoDB)

			require.NoError(t, runScript(t, guardAB(table), steps...))
			requireFailureAtEachStep(t, guardAB(table), steps...)
		})
		for name, engines := range refusedReplies {
			t.Run(tt.name+"/"+name, func(t *testing.T) {
				err := runScript(t, guardAB(table), stepsFinding(engines...)...)

				requireWrongTable(t, table, err)
			})
		}
	}
}

func TestCreateStatementGivesEachNameOneRowWithAnExactToken(t *testing.T) {
	const withText = "CREATE TABLE IF NOT EXISTS t (name TEXT PRIMARY KEY, token BIGINT NOT NULL, holder VARCHAR(40))"
	const withBinary = "t (name VARBINARY(255) PRIMARY KEY, token BIGINT NOT NULL, uses BIGINT NOT NULL, holder VARCHAR(40)) ENGINE=InnoDB"

	assert.Contains(t, fence.PostgresTable("t").CreateStatement(), withText)
	assert.Contains(t, fence.SQLiteTable("t").CreateStatement(), withText)
	assert.Contains(t, fence.MySQLTable("t").CreateStatement(), withBinary)
	assert.Empty(t, fence.Table{}.CreateStatement())
}

// statementsFor guards a number of locks, checks that each token is sent as an argument, and returns the
// text of each statement. The database finds no rows, so the guard sends its fallback statements too,
// and then blames the table.
func statementsFor(t *testing.T, table fence.Table, namePrefix string, locks int) (statements []string) {
	t.Helper()
	ctx, unsent := t.Context(), map[any]bool{}
	for i := range locks {
		token := redlock.Token(locks*locks + i) // another number of locks gets other tokens
		ctx = fence.WithLock(ctx, fmt.Sprint(namePrefix, i), firstSlot, token)
		unsent[token] = true
	}
	record := func(statement string, args values) ([]values, error) {
		statements = append(statements, statement)
		for _, arg := range args {
			delete(unsent, arg)
		}
		if first := showCreateTable("t", definition); statement == first.statement {
			return first.rows, nil
		}
		return nil, nil
	}

	err := inFakeTx(t, func(tx *sql.Tx) error { return table.Guard(ctx, tx) }, record)

	requireWrongTable(t, table, err)
	assert.Empty(t, unsent, "each of the %d tokens must be an argument", locks)
	return statements
}

// GORM with PrepareStmt caches every distinct statement, so lock names and tokens must not appear in
// the text.
func TestGuardUsesABoundedSetOfStatements(t *testing.T) {
	const batch = 333 // the most locks in one statement
	for _, database := range []string{"PostgreSQL", "SQLite", "MySQL"} {
		t.Run(database, func(t *testing.T) {
			table := tableScripts[database].table
			known := statementsFor(t, table, "a", batch+1) // a full batch, and a batch of one

			for _, locks := range []int{1, batch, 3*batch + 1} {
				assert.Subset(t, known, statementsFor(t, table, "b", locks), "statements for %d other locks", locks)
			}
		})
	}
}

func TestGuardSuggestsCreatingTheTableOnlyIfItIsMissingOrWrong(t *testing.T) {
	tests := []struct {
		name    string
		table   fence.Table
		missing error // how this database reports a missing or wrong table
	}{
		{name: "PostgreSQL", table: fence.PostgresTable("t"), missing: undefinedTable},
		{name: "pgx, wrong type", table: fence.PostgresTable("t"), missing: errors.New("failed to encode args[1]")},
		{name: "SQLite", table: fence.SQLiteTable("t"), missing: errors.New("no such table: t")},
		{
			name:    "MySQL",
			table:   fence.MySQLTable("t"),
			missing: errors.New("Error 1146 (42S02): Table 'shop.t' doesn't exist"),
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			err := guardOnFailingDB(t, tt.table, tt.missing)
			requireDatabaseError(t, err, tt.missing)
			assert.ErrorContains(t, err, `lock "a" and 1 more`)
			assert.ErrorContains(t, err, tt.table.CreateStatement())

			for _, other := range assortedErrors {
				err := guardOnFailingDB(t, tt.table, other)
				requireDatabaseError(t, err, other)
				assert.NotContains(t, err.Error(), tt.table.CreateStatement())
			}
		})
	}
}

// guardOnFailingDB returns the guard's error on a database that fails every statement.
func guardOnFailingDB(t *testing.T, table fence.Table, failure error) error {
	t.Helper()
	return inFakeTx(t, guardAB(table), func(string, values) ([]values, error) { return nil, failure })
}

// requireDatabaseError checks that err matches failure, and blames neither the token nor the arguments.
func requireDatabaseError(t *testing.T, err, failure error) {
	t.Helper()
	require.ErrorIs(t, err, failure)
	assert.NotErrorIs(t, err, fence.ErrStale)
	assert.NotErrorIs(t, err, redlock.ErrInvalid)
}

func TestGuardReportsTheRefusedLockAndWhetherItWasReleased(t *testing.T) {
	replyWithLaterToken := func(_ string, args values) ([]values, error) {
		name, token := args[0], args[1].(int64)
		return []values{{name, token + 1, nil}}, nil
	}
	// refusal returns the first clause of the guard's error.
	refusal := func(ctx context.Context) string {
		t.Helper()
		err := inFakeTx(t, func(tx *sql.Tx) error { return lockTokens.Guard(ctx, tx) }, replyWithLaterToken)
		require.ErrorIs(t, err, fence.ErrStale)
		clause, _, _ := strings.Cut(err.Error(), ";")
		return clause
	}

	assert.Regexp(t, `for slot 1 of lock "a"$`, refusal(fence.WithLock(t.Context(), "a", 1, tokenA)))

	l := mustAcquire(t, t.Context(), redlocktest.New(t).Client, "a")
	ctx := context.WithoutCancel(l.Context())
	assert.Regexp(t, `for lock "a"$`, refusal(ctx))

	require.NoError(t, l.Release(t.Context()))
	assert.Regexp(t, `for lock "a", which was released$`, refusal(ctx))
}

// The rest of this file has the statements that guardAB must send to each database.

func postgresStepsAB(rowsOfB ...values) []step {
	const upsert = "INSERT INTO t AS t (name, token, holder) VALUES ($1, $2, $3), ($4, $5, $6)" +
		" ON CONFLICT (name) DO UPDATE SET token = GREATEST(t.token, excluded.token), " + keepHolder
	return []step{{statement: upsert, args: slices.Concat(rowA, rowB), rows: append(rowsOfB, rowA)}}
}

func sqliteStepsAB(rowsOfB ...values) []step {
	const upsert = "INSERT INTO t AS t (name, token, holder) VALUES (?, ?, ?), (?, ?, ?)" +
		" ON CONFLICT (name) DO UPDATE SET token = MAX(t.token, excluded.token), " + keepHolder
	return []step{{statement: upsert, args: slices.Concat(rowA, rowB), rows: append(rowsOfB, rowA)}}
}

func mariaDBStepsAB(rowsOfB ...values) []step {
	steps := []step{showCreateTable("t", definition), insertAB("t", append(rowsOfB, rowA)...)}
	if len(rowsOfB) != 1 { // the guard falls back on a SELECT, as on MySQL
		steps = append(steps, selectAB(rowsOfB...))
	}
	return steps
}

func mysqlStepsAB(rowsOfB ...values) []step {
	return []step{showCreateTable("t", definition), insertAB("t"), selectAB(rowsOfB...)}
}

const selectRows = firstStep + "SELECT name, /*T! IF(@@tidb_txn_mode = 'pessimistic' AND @@transaction_isolation = 'READ-COMMITTED'" +
	" AND @@tx_isolation_one_shot IN ('', 'READ-COMMITTED'), */ token /*T! , -9223372036854775807) AS token */, holder FROM t"

func TestGuardRefusesATransactionOnTiDBThatCouldMissACommit(t *testing.T) {
	ctx := fence.WithLock(fence.WithLock(t.Context(), "a", 0, tokenA), "b", 0, tokenB)
	guard := func(tx *sql.Tx) error { return fence.MySQLTable("t").Guard(ctx, tx) }

	err := runScript(t, guard, mysqlStepsAB(values{"b", int64(-9223372036854775807), nil})...)

	require.ErrorContains(t, err, "add transaction_isolation='READ-COMMITTED'&tidb_txn_mode='pessimistic' to the DSN")
	assert.NotErrorIs(t, err, fence.ErrStale)
}

// rowByRow returns the script for a MySQL table with a nonstandard definition, in which the
// guard must write and read each row separately.
func rowByRow(nonstandard string) tableScript {
	const (
		insert   = firstStep + "INSERT INTO t (name, token, holder, uses) VALUES (?, ?, ?, 1)" + keepLarger
		readBack = selectRows + " WHERE name = ? FOR UPDATE"
	)
	return tableScript{table: fence.MySQLTable("t"), steps: func(rowsOfB ...values) []step {
		return []step{
			showCreateTable("t", nonstandard),
			{statement: insert, args: rowA},
			{statement: readBack, args: values{"a"}, rows: []values{rowA}},
			{statement: insert, args: rowB},
			{statement: readBack, args: values{"b"}, rows: rowsOfB},
		}
	}}
}

// showCreateTable returns the first step on MySQL, with this reply.
func showCreateTable(table, reply string) step {
	return step{
		statement: "/*M!100102 SET STATEMENT sql_mode = 0 FOR */ SHOW CREATE TABLE " + table,
		rows:      []values{{"t", []byte(reply)}},
	}
}

// definitionReplacing returns the correct definition with one part replaced.
func definitionReplacing(part, with string) string { return strings.ReplaceAll(definition, part, with) }

// insertAB returns MySQL's upsert of both locks, whose names are in hex. Only MariaDB returns rows.
func insertAB(table string, returned ...values) step {
	return step{
		statement: firstStep + "INSERT INTO " + table + " (name, token, holder, uses) VALUES (UNHEX(?), ?, ?, 1), (UNHEX(?), ?, ?, 1)" +
			keepLarger + " /*M!100500 RETURNING name, token, holder */",
		args: values{hexA, tokenA, nil, hexB, tokenB, nil},
		rows: returned,
	}
}

// selectAB returns MySQL's read of both locks, which finds these rows for the lock "b".
func selectAB(rowsOfB ...values) step {
	return step{
		statement: selectRows + " FORCE INDEX (PRIMARY) WHERE name IN (UNHEX(?), UNHEX(?)) FOR UPDATE",
		args:      values{hexA, hexB},
		rows:      append(rowsOfB, rowA),
	}
}
