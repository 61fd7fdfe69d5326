package sql_test

import (
	"cmp"
	"context"
	"database/sql"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// A fence.Table has one row for each lock, with the latest token. Its Guard method locks the rows of all locks
// that the context carries until the transaction ends, and refuses a token that is smaller than the stored one.

func TestTableOnPostgreSQL(t *testing.T) {
	level := postgresDSN(t) + " default_transaction_isolation="
	testTable(t, fence.PostgresTable("lock_tokens"),
		setup{name: "read committed", driver: "postgres", dsn: level + "'read committed'"},
		setup{name: "repeatable read", driver: "postgres", dsn: level + "'repeatable read'", snapshots: true},
		setup{name: "serializable", driver: "postgres", dsn: level + "serializable", snapshots: true},
		setup{name: "pgx", driver: "pgx", dsn: level + "'read committed'"})
}

func TestTableOnMariaDB(t *testing.T) {
	dsn := mariaDSN(t)
	plain := dsn + "?innodb_snapshot_isolation=OFF"
	testTable(t, fence.MySQLTable("lock_tokens"),
		setup{name: "read committed", driver: "mysql", dsn: dsn + "?tx_isolation='READ-COMMITTED'"},
		setup{name: "repeatable read", driver: "mysql", dsn: plain},
		setup{name: "serializable", driver: "mysql", dsn: plain + "&tx_isolation='SERIALIZABLE'"},
		setup{name: "lax sql_mode", driver: "mysql", dsn: plain + "&sql_mode=''"},
		setup{name: "found rows as text", driver: "mysql", dsn: plain + "&" + foundRowsAsText},
		setup{name: "ANSI", driver: "mysql", dsn: plain + "&sql_mode='ANSI,NO_BACKSLASH_ESCAPES,EMPTY_STRING_IS_NULL'"})
	testMySQLSessionSettings(t, dsn+"?", "sql_mode='ORACLE'")

	t.Run("snapshot isolation refuses a transaction that has read before its guard", func(t *testing.T) {
		s := setup{driver: "mysql", dsn: dsn + "?innodb_snapshot_isolation=ON"}
		d := openTokenTable(t, s, fence.MySQLTable("lock_tokens"))
		earlier, _ := d.takeOver(d.ctx, "a")
		require.NoError(t, d.guardAndCommit(earlier))

		// The SELECT takes a snapshot, and then the earlier holder changes the lock's row again.
		tx := d.begin(readWrite)
		require.NoError(t, tx.QueryRow(`SELECT total FROM invoice WHERE id = 1`).Scan(new(int)))
		require.NoError(t, d.guardAndCommit(earlier))
		later, _ := d.takeOver(d.ctx, "a")

		err := d.tokens.Guard(later, tx)

		assert.True(t, isConflict(err), "got %v, want a conflict", err)
	})
}

// QUORUMLOCK_MYSQL_DSN names the server. Without one, MariaDB executes the statements as MySQL
// would read them. To test your own server, give the tests an empty database, in which they create
// and drop tables:
//
//	QUORUMLOCK_MYSQL_DSN='USER:PASSWORD@tcp(localhost:3306)/DATABASE' go -C internal/suites/sql test -run OnMySQL
func TestTableOnMySQL(t *testing.T) {
	dsn, isolation := mysqlServer(t)
	testTable(t, fence.MySQLTable("lock_tokens"),
		setup{name: "read committed", driver: "mysql", dsn: dsn + isolation + "='READ-COMMITTED'"},
		setup{name: "repeatable read", driver: "mysql", dsn: dsn + isolation + "='REPEATABLE-READ'"},
		setup{name: "ANSI", driver: "mysql", dsn: dsn + "sql_mode='ANSI,NO_BACKSLASH_ESCAPES'"})
	testMySQLSessionSettings(t, dsn)
}

func TestTableOnSQLite(t *testing.T) {
	testTable(t, fence.SQLiteTable("lock_tokens"), setup{name: "wal", driver: "sqlite3", dsn: sqliteDSN(t)})
}

// testMySQLSessionSettings tries settings that change how the server reads a statement or shows a table.
// The DSN ends where another parameter can follow.
func testMySQLSessionSettings(t *testing.T, dsn string, more ...string) {
	settings := []string{"sql_mode='ANSI'", "sql_quote_show_create=0", "charset=latin1", "charset=gbk", "charset=utf8"}
	for _, setting := range append(more, settings...) {
		t.Run(setting, func(t *testing.T) {
			d := openTokenTable(t, setup{driver: "mysql", dsn: dsn + setting}, fence.MySQLTable("lock_tokens"))
			testKeepsNamesApart(d)
			testNoticesMyISAM(d)
		})
	}
}

// However the table's name is quoted, the guard must notice an engine without transactions.
func testNoticesMyISAM(d tokenTable) {
	var schema string
	require.NoError(d, d.db.QueryRow(`SELECT DATABASE()`).Scan(&schema))
	spellings := []string{"lock_tokens", schema + ".lock_tokens", fmt.Sprintf("`%s`.`lock_tokens`", schema)}
	if strings.Contains(d.dsn, "sql_mode='ANSI'") {
		spellings = append(spellings, fmt.Sprintf(`"%s"."lock_tokens"`, schema))
	}

	for _, spelling := range spellings {
		d.subtest(spelling, func(d tokenTable) {
			d.tokens = fence.MySQLTable(spelling)
			ctx := withLocks(d.ctx, holderToken, "new")

			d.exec(`ALTER TABLE lock_tokens ENGINE=MyISAM`)
			require.ErrorContains(d, d.guardAndCommit(ctx), "the table uses the storage engine MyISAM")

			d.exec(`ALTER TABLE lock_tokens ENGINE=InnoDB`)
			require.NoError(d, d.guardAndCommit(ctx))
		})
	}
}

// testTable runs all tests of a token table in each setup.
func testTable(t *testing.T, tokens fence.Table, setups ...setup) {
	tests := map[string]func(tokenTable){
		"refuses a holder after a later one":                    testRefusesAfterLaterHolder,
		"commits only work that has succeeded":                  testTransactCommitsOnlyOnSuccess,
		"keeps the token after a failed statement":              testTransactKeepsTheTokenAfterAFailedStatement,
		"refuses a set with one stale lock":                     testRefusesSetWithStaleLock,
		"keeps similar names apart":                             testKeepsNamesApart,
		"orders readers and writers":                            testOrdersReadersAndWriters,
		"shows a successor all that it has waited for":          testShowsSuccessorAllWrites,
		"loses no update with equal tokens":                     testLosesNoUpdateWithEqualTokens,
		"refuses a second holder of a token":                    testRefusesSecondHolder,
		"makes a second holder of a token wait, and refuses it": testRefusesSecondHolderAfterWaiting,
		"blames a holder column that is too narrow":             testExplainsNarrowHolderColumn,
		"says what to run for a wrong table":                    testExplainsWrongTable,
		"opens stored tables":                                   testOpensStoredTables,
		"opens stored holders":                                  testOpensStoredHolders,
		"uses other tables that are safe":                       testOtherSafeSchemas,
		"shares its rows with plain statements":                 testSharesRowsWithPlainStatements,
		"takes thousands of locks":                              testTakesThousandsOfLocks,
		"refuses two names with one row":                        testRefusesCollidingNames,
		"locks only its own rows":                               testLocksOnlyOwnRows,
		"is created by three processes at once":                 testConcurrentCreation,
	}
	for _, s := range setups {
		for name, test := range tests {
			t.Run(s.name+"/"+name, func(t *testing.T) { test(openTokenTable(t, s, tokens)) })
		}
	}
}

func testRefusesAfterLaterHolder(d tokenTable) {
	earlier, earlierToken := d.takeOver(d.ctx, "a")
	require.NoError(d, d.guardAndCommit(earlier))
	require.NoError(d, d.guardAndCommit(earlier))

	later, laterToken := d.takeOver(d.ctx, "a")
	require.NoError(d, d.guardAndCommit(later))

	d.requireStale(d.guardAndCommit(earlier), earlierToken, laterToken)
	require.NoError(d, d.guardAndCommit(later))
}

func testRefusesSetWithStaleLock(d tokenTable) {
	all, err := d.locks.AcquireAll(d.ctx, []string{"a", "b", "c"})
	require.NoError(d, err)
	set := context.WithoutCancel(all.Context())
	require.NoError(d, d.guardAndCommit(set))

	later, laterToken := d.takeOver(d.ctx, "b")
	require.NoError(d, d.guardAndCommit(later))

	d.requireStale(d.guardAndCommit(set), all.Lock("b").Token(), laterToken)
}

// Each name must get its own row. If two locks shared one, the holder of one could make the other's stale.
func testKeepsNamesApart(d tokenTable) {
	long := strings.Repeat("x", 500)
	names := []string{
		"a", "A", "a ", "ä", "😀", "😁", // equal in some collations
		"a\x00", "a\xff", // not valid text
		"a'\\", "縗'", "?", "$1", "*/ --", // SQL syntax
		"1", "01", // equal as numbers
		long[:255], long + "1", long + "2", // equal if truncated
	}

	for _, name := range names {
		ctx, _ := d.takeOver(d.ctx, name)
		require.NoError(d, d.guardAndCommit(ctx))
	}

	d.assertRowCount(len(names))
}

// Readers that hold the lock together do not make each other stale, whichever commits first. But they make
// the previous writer stale, and the next writer makes them stale.
func testOrdersReadersAndWriters(d tokenTable) {
	writer, writerToken := d.takeOver(d.ctx, "a")
	reader, readerToken := d.takeOver(d.ctx, "a", redlock.WithShared())
	other, err := d.locks.NewClient().Acquire(d.ctx, "a", redlock.WithShared())
	require.NoError(d, err)

	require.NoError(d, d.guardAndCommit(other.Context()))
	require.NoError(d, d.guardAndCommit(reader))
	d.requireStale(d.guardAndCommit(writer), writerToken, readerToken)

	next, nextToken := d.takeOver(d.ctx, "a")
	require.NoError(d, d.guardAndCommit(next))
	d.requireStale(d.guardAndCommit(reader), readerToken, nextToken)
}

// Two transactions have the same token, so neither is stale, and only the row lock keeps them apart. The
// second must wait for the first, and then either see its write or fail with a conflict.
func testLosesNoUpdateWithEqualTokens(d tokenTable) {
	ctx := withLocks(d.ctx, holderToken, "a")

	// The first time, the lock has no row. The second time, its row already has the token.
	for range 2 {
		first, second := d.begin(readWrite), d.begin(readWrite)
		before, err := d.guardAndReadTotal(ctx, first)
		require.NoError(d, err)

		var after int
		var secondErr error
		var reading sync.WaitGroup
		reading.Go(func() { after, secondErr = d.guardAndReadTotal(ctx, second) })
		d.awaitWaitingTransaction()
		d.writeTotal(first, before+1)
		require.NoError(d, first.Commit())
		reading.Wait()

		if d.snapshots {
			assert.True(d, isConflict(secondErr), "the second holder has read %d, %v; want a conflict", after, secondErr)
		} else {
			assert.NoError(d, secondErr)
			assert.Equal(d, before+1, after, "the total that the second holder reads")
		}
		require.NoError(d, second.Rollback())
	}
}

// A successor that has waited for a paused holder must not read from a snapshot taken before the wait.
//
// The paused holder's token is in the row before its transaction begins, so that its guard has nothing to
// change. The successor has a second lock, whose row it takes before it waits.
func testShowsSuccessorAllWrites(d tokenTable) {
	earlier, _ := d.takeOver(d.ctx, "b")
	require.NoError(d, d.guardAndCommit(earlier))
	paused := d.begin(readWrite)
	require.NoError(d, d.tokens.Guard(earlier, paused))
	d.writeTotal(paused, initialTotal+1)

	outer, _ := d.takeOver(d.ctx, "a")
	later, _ := d.takeOver(outer, "b")
	successor := d.begin(readWrite)
	var total int
	var successorErr error
	var reading sync.WaitGroup
	reading.Go(func() { total, successorErr = d.guardAndReadTotal(later, successor) })
	d.awaitWaitingTransaction()
	require.NoError(d, paused.Commit())
	reading.Wait()

	if d.snapshots {
		require.True(d, isConflict(successorErr), "the successor has read %d, %v; want a conflict", total, successorErr)
		assert.NotContains(d, successorErr.Error(), "CREATE TABLE", "the error should not blame the table")
	} else {
		assert.NoError(d, successorErr)
		assert.Equal(d, initialTotal+1, total, "the total that the successor reads")
	}
}

// Whatever is wrong with the table, the error must end with the correct CREATE statement, and must not look
// like a stale token.
func testExplainsWrongTable(d tokenTable) {
	d.db.SetMaxIdleConns(0) // pgx keeps the statements that a connection has prepared for an earlier table
	lower, _ := d.takeOver(d.ctx, "lock")
	upper, _ := d.takeOver(d.ctx, "LOCK")

	tables := wrongTables(d.driver)
	for _, mistake := range slices.Sorted(maps.Keys(tables)) {
		d.subtest(mistake, func(d tokenTable) {
			columns := tables[mistake]
			d.exec(`DROP TABLE IF EXISTS lock_tokens`)
			if columns != "" {
				d.exec(`CREATE TABLE lock_tokens ` + strings.Replace(columns, "(", "(holder VARCHAR(40), ", 1))
			}

			// Some mistakes show only once the table has rows.
			err := cmp.Or(d.guardAndCommit(lower), d.guardAndCommit(upper), d.guardAndCommit(lower))

			require.Error(d, err)
			assert.NotErrorIs(d, err, fence.ErrStale)
			assert.Regexp(d, regexp.QuoteMeta(d.tokens.CreateStatement())+"$", err.Error())
		})
	}
}

// wrongTables returns definitions of a token table that the guard cannot use, by their mistake. They omit the
// holder column.
func wrongTables(driver string) map[string]string {
	if driver == "mysql" {
		return map[string]string{
			"no table":            "",
			"no name column":      `(id INTEGER, token BIGINT NOT NULL, uses BIGINT NOT NULL)`,
			"no token column":     `(name VARBINARY(255) PRIMARY KEY, mark BIGINT, uses BIGINT NOT NULL)`,
			"name is not unique":  `(name VARCHAR(99), token BIGINT NOT NULL, uses BIGINT NOT NULL)`,
			"name is a number":    `(name INTEGER PRIMARY KEY, token BIGINT NOT NULL, uses BIGINT NOT NULL)`,
			"name ignores case":   `(name VARCHAR(99) PRIMARY KEY, token BIGINT NOT NULL, uses BIGINT NOT NULL)`,
			"name is too short":   `(name VARCHAR(2) PRIMARY KEY, token BIGINT NOT NULL, uses BIGINT NOT NULL)`,
			"token is rounded":    `(name VARBINARY(255) PRIMARY KEY, token FLOAT4, uses BIGINT NOT NULL)`,
			"token is too narrow": `(name VARBINARY(255) PRIMARY KEY, token INTEGER, uses BIGINT NOT NULL)`,

			"binary name is not unique": `(name VARBINARY(255), token BIGINT NOT NULL, uses BIGINT NOT NULL)`,
			"binary name is too short":  `(name VARBINARY(2) PRIMARY KEY, token BIGINT NOT NULL, uses BIGINT NOT NULL)`,

			"no transactions": `(name VARBINARY(255) PRIMARY KEY, token BIGINT NOT NULL, uses BIGINT NOT NULL)
				ENGINE=MyISAM`,
			"another primary key": `(id SERIAL PRIMARY KEY,
				name VARBINARY(255), token BIGINT NOT NULL, uses BIGINT NOT NULL)`,
		}
	}

	wrong := map[string]string{
		"no table":                "",
		"no name column":          `(id INTEGER, token BIGINT NOT NULL)`,
		"no token column":         `(name TEXT PRIMARY KEY, mark BIGINT)`,
		"name is not unique":      `(name VARCHAR(99), token BIGINT NOT NULL)`,
		"name is a number":        `(name INTEGER PRIMARY KEY, token BIGINT NOT NULL)`,
		"token is rounded":        `(name TEXT PRIMARY KEY, token FLOAT4)`,
		"token is text":           `(name TEXT PRIMARY KEY, token TEXT)`,
		"another required column": `(name TEXT PRIMARY KEY, token BIGINT NOT NULL, owner TEXT NOT NULL)`,
	}
	if driver != "sqlite3" { // SQLite has no narrow columns
		wrong["token is too narrow"] = `(name TEXT PRIMARY KEY, token INTEGER)`
		wrong["name is too short"] = `(name VARCHAR(2) PRIMARY KEY, token BIGINT NOT NULL)`
	}
	return wrong
}

// With three arguments each, 17,000 locks need more than the 32,766 arguments that SQLite allows in one
// statement by default.
func testTakesThousandsOfLocks(d tokenTable) {
	names := numberedNames(17000)
	last := names[len(names)-1]
	all := withLocks(d.ctx, holderToken, names...)

	require.NoError(d, d.guardAndCommit(all))
	d.assertRowCount(len(names))

	// A single stale lock is found even at the end of a long list.
	require.NoError(d, d.guardAndCommit(withLocks(d.ctx, successorToken, last)))
	lastThousand := withLocks(d.ctx, holderToken, names[len(names)-1000:]...)
	d.requireStale(d.guardAndCommit(lastThousand), holderToken, successorToken)
}

// If the name column treats two lock names as equal, the guard must fail and show the correct schema.
func testRefusesCollidingNames(d tokenTable) {
	columns := `name TEXT COLLATE NOCASE PRIMARY KEY, token BIGINT`
	switch d.driver {
	case "mysql":
		columns = `name VARCHAR(99) PRIMARY KEY, token BIGINT, uses BIGINT`
	case "postgres", "pgx":
		columns = `name VARCHAR(4) PRIMARY KEY, token BIGINT` // drops the spaces beyond its length
	}
	d.exec(`DROP TABLE lock_tokens`)
	d.exec(`CREATE TABLE lock_tokens (` + columns + `, holder VARCHAR(40))`)
	require.NoError(d, d.guardAndCommit(withLocks(d.ctx, holderToken, "lock", "z")))

	err := d.guardAndCommit(withLocks(d.ctx, successorToken, "lock", "LOCK", "lock "))

	require.ErrorContains(d, err, d.tokens.CreateStatement())
}

// If a statement needs nearly all rows, the server may scan the table, and so lock the other rows too.
func testLocksOnlyOwnRows(d tokenTable) {
	most := withLocks(d.ctx, holderToken, numberedNames(20)...)
	require.NoError(d, d.guardAndCommit(withLocks(most, holderToken, "other")))
	if d.driver == "mysql" {
		d.exec(`ANALYZE TABLE lock_tokens`)
	}

	tx := d.begin(readWrite)
	require.NoError(d, d.tokens.Guard(most, tx))
	if d.driver == "sqlite3" { // SQLite has one writer at a time
		require.NoError(d, tx.Commit())
	}

	// This would block if tx had locked another row, or the gap between two of its own.
	require.NoError(d, d.guardAndCommit(withLocks(d.ctx, holderToken, "other", "item:00005 and a half")))
}

// A tokenTable is a database with an empty table of tokens. In its setup, snapshots means that the
// database refuses a transaction that has waited for a row, because its snapshot is too old.
type tokenTable struct {
	database
	tokens fence.Table
	locks  *redlocktest.Locks
}

// openTokenTable connects to the database, and recreates the invoice table and the token table.
func openTokenTable(t *testing.T, s setup, tokens fence.Table) tokenTable {
	d := tokenTable{database: openDatabase(t, s), tokens: tokens, locks: redlocktest.New(t, redlock.WithTTL(time.Hour))}
	d.exec(`DROP TABLE IF EXISTS lock_tokens`)
	for range 2 { // as at each start of a program
		d.exec(tokens.CreateStatement())
	}
	return d
}

// subtest runs a subtest on the same connections, tables and locks.
func (d tokenTable) subtest(name string, test func(tokenTable)) {
	d.Run(name, func(t *testing.T) {
		d.T = t
		test(d)
	})
}

// takeOver takes a lock away from its holder. It returns a context that carries the new grant and is
// never canceled, as if the new holder did not notice when it loses the lock.
func (d tokenTable) takeOver(
	parent context.Context, name string, opts ...redlock.Option,
) (context.Context, redlock.Token) {
	d.Helper()
	d.locks.Expire(name)
	l, err := d.locks.Acquire(parent, name, opts...)
	require.NoError(d, err)
	return context.WithoutCancel(l.Context()), l.Token()
}

// guardAndCommit runs a transaction that has only the guard.
func (d tokenTable) guardAndCommit(ctx context.Context) error {
	tx := d.begin(readWrite)
	defer tx.Rollback()
	if err := d.tokens.Guard(ctx, tx); err != nil {
		return err
	}
	return tx.Commit()
}

// guardAndReadTotal guards tx, and reads invoice1's total in it. Any goroutine may call it.
func (d tokenTable) guardAndReadTotal(ctx context.Context, tx *sql.Tx) (total int, err error) {
	if err := d.tokens.Guard(ctx, tx); err != nil {
		return 0, err
	}
	err = tx.QueryRowContext(d.ctx, `SELECT total FROM invoice WHERE id = 1`).Scan(&total)
	return total, err
}

// writeTotal sets invoice1's total in tx.
func (d tokenTable) writeTotal(tx *sql.Tx, total int) {
	d.Helper()
	_, err := tx.ExecContext(d.ctx, fmt.Sprintf(`UPDATE invoice SET total = %d WHERE id = 1`, total))
	require.NoError(d, err)
}

// defaultSlot is the slot of a lock that was acquired without WithSlots.
const defaultSlot = 0

// withLocks returns a context that carries these locks, all with the same token.
func withLocks(ctx context.Context, token redlock.Token, names ...string) context.Context {
	for _, name := range names {
		ctx = fence.WithLock(ctx, name, defaultSlot, token)
	}
	return ctx
}

// numberedNames returns n names, in the order of their rows.
func numberedNames(n int) (names []string) {
	for i := range n {
		names = append(names, fmt.Sprintf("item:%05d", i))
	}
	return names
}

// awaitWaitingTransaction returns when a transaction waits for a row. SQLite does not show that.
func (d tokenTable) awaitWaitingTransaction() {
	d.Helper()
	count := `SELECT 'waiting', count(*) FROM pg_locks WHERE NOT granted`
	switch d.driver {
	case "sqlite3":
		return
	case "mysql":
		count = `SHOW GLOBAL STATUS LIKE 'Innodb_row_lock_current_waits'`
	}

	testenv.Eventually(d.T, "a transaction waits", func() bool {
		var waiting int
		require.NoError(d, d.db.QueryRowContext(d.ctx, count).Scan(new(string), &waiting))
		return waiting > 0
	})
}

// assertRowCount checks the number of rows in the token table.
func (d tokenTable) assertRowCount(want int) {
	d.Helper()
	var rows int
	require.NoError(d, d.db.QueryRowContext(d.ctx, `SELECT count(*) FROM lock_tokens`).Scan(&rows))
	assert.Equal(d, want, rows, "rows in lock_tokens")
}
