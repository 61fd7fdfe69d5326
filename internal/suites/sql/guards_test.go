package sql_test

import (
	"context"
	"database/sql"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

// readers is the number of concurrent readers in the tests of read locks.
const readers = 8

// claims must hold for the row guard on each database. Each starts with the invoices 1 to 3.
//
// The helpers take a connection, an invoice and a token, in that order. So d.set(d.db, 1, 33, "sent")
// writes to invoice 1 with token 33, outside any transaction.
var rowGuardTests = []struct {
	name string
	test func(database)
}{
	{name: "operations change only their row", test: testOperationsChangeOnlyTheirRow},
	{name: "a repeated write is accepted", test: testRepeatedWrite},
	{name: "large tokens are exact", test: testLargeTokens},
	{name: "a missing row is not a refusal", test: testMissingRow},
	{name: "a write is not lost if its row comes too late", test: testRowInsertedDuringSet},
	{name: "a NULL token refuses everything", test: testNullToken},
	{name: "a key of several rows is refused", test: testDuplicateKey},
	{name: "a narrow column lets no stale token pass", test: testNarrowColumn},
	{name: "a column of text lets no stale token pass", test: testTextColumn},
	{name: "a value cannot replace the token", test: testTokenColumnAsValue},
	{name: "readers in transactions read together", test: testReadersInTransactions},
	{name: "the first readers of a token all succeed", test: testFirstReaders},
	{name: "a stale reader sees no later write", test: testStaleReader},
	{name: "a read that is overtaken sees no later write", test: testOvertakenRead},
	{name: "an old snapshot lets no stale token pass", test: testOldSnapshot},
	{name: "GetForUpdate keeps a later holder waiting", test: testGetForUpdateBlocks},
	{name: "a transaction that may write locks the row", test: testGetLocksTheRow},
	{name: "concurrent holders lose no update", test: testConcurrentHolders},
}

// Each token and value is also the key of a row, so an argument in the wrong place changes that row.
func testOperationsChangeOnlyTheirRow(d database) {
	require.NoError(d, d.set(d.db, 1, 2, "sent"))
	d.assertInvoices("sent/3/2 open/20/0 open/30/0")

	d.assertState(d.db, 1, 3, "sent")

	_, err := d.get(d.db, 1, 2)
	d.requireStale(err, 2, 3)
	d.requireStale(d.getForUpdate(d.db, 1, 2), 2, 3)
	d.requireStale(d.set(d.db, 1, 2, "paid"), 2, 3)
	d.assertInvoices("sent/3/3 open/20/0 open/30/0")
}

func testRepeatedWrite(d database) {
	tx := d.begin(readWrite)
	d.assertState(tx, 1, 33, "open")
	require.NoError(d, d.set(tx, 1, 33, "sent"))
	require.NoError(d, d.set(tx, 1, 33, "sent"))
	require.NoError(d, tx.Commit())

	require.NoError(d, d.set(d.db, 1, 33, "sent"))
	require.NoError(d, d.getForUpdate(d.db, 1, 33))

	d.requireStale(d.set(d.db, 1, 32, "sent"), 32, 33) // the same values
}

func testLargeTokens(d database) {
	const largest = 1<<53 - 1
	require.NoError(d, d.set(d.db, 1, largest-1, "sent"))
	d.assertState(d.db, 1, largest, "sent")

	d.requireStale(d.set(d.db, 1, largest-1, "paid"), largest-1, largest)
	require.ErrorIs(d, d.set(d.db, 1, largest+1, "paid"), redlock.ErrInvalid)
}

func testMissingRow(d database) {
	_, err := d.get(d.db, 4, 33)
	require.ErrorIs(d, err, sql.ErrNoRows)
	require.ErrorIs(d, d.getForUpdate(d.db, 4, 33), sql.ErrNoRows)
	require.ErrorIs(d, d.set(d.db, 4, 33, "sent"), sql.ErrNoRows)
}

// A pausingQueryer calls meanwhile just before the statement with the given number, counted from 1.
type pausingQueryer struct {
	fence.Queryer
	statement int
	meanwhile func()
}

func (p *pausingQueryer) pause() {
	p.statement--
	if p.statement == 0 {
		p.meanwhile()
	}
}

func (p *pausingQueryer) ExecContext(ctx context.Context, query string, args ...any) (sql.Result, error) {
	p.pause()
	return p.Queryer.ExecContext(ctx, query, args...)
}

func (p *pausingQueryer) QueryRowContext(ctx context.Context, query string, args ...any) *sql.Row {
	p.pause()
	return p.Queryer.QueryRowContext(ctx, query, args...)
}

// Set may succeed or report the missing row, but it must not report success without having written.
func testRowInsertedDuringSet(d database) {
	insertRow := func() { d.exec(`INSERT INTO invoice VALUES (4, 'open', 40, 33)`) }

	err := d.set(&pausingQueryer{Queryer: d.db, statement: 2, meanwhile: insertRow}, 4, 33, "sent")

	if err == nil {
		d.assertState(d.db, 4, 33, "sent")
	} else {
		require.ErrorIs(d, err, sql.ErrNoRows)
	}
}

func testNullToken(d database) {
	d.exec(`UPDATE invoice SET token = NULL`)

	_, err := d.get(d.db, 1, 33)
	require.ErrorContains(d, err, "NULL")
	require.ErrorContains(d, d.set(d.db, 1, 33, "sent"), "NULL")
}

func testDuplicateKey(d database) {
	d.exec(`DROP TABLE invoice`)
	d.exec(`CREATE TABLE invoice (id BIGINT, state TEXT, total BIGINT, token BIGINT)`)
	d.exec(`INSERT INTO invoice VALUES (1, 'open', 10, 33), (1, 'open', 10, 33)`)
	d.exec(`INSERT INTO invoice VALUES (2, 'open', 20, 0), (2, 'open', 20, 0)`)
	d.exec(`INSERT INTO invoice VALUES (3, 'open', 30, 0)`)

	const want = "2 rows have this key, but the column id must be unique"
	for id := 1; id <= 2; id++ {
		_, err := d.get(d.db, id, 33)
		require.ErrorContains(d, err, want, "invoice %d", id)
		require.ErrorContains(d, d.set(d.db, id, 33, "sent"), want, "invoice %d", id)
		require.ErrorContains(d, d.getForUpdate(d.db, id, 33), want, "invoice %d", id)
	}

	require.NoError(d, d.set(d.db, 3, 33, "sent"))
	d.assertInvoices("open/10/33 open/10/33 open/20/0 open/20/0 sent/3/33")
}

func testNarrowColumn(d database) {
	const token = 1796131690326815 // a realistic token: a time in microseconds
	// narrow maps the column types that cannot hold the token to a part of the expected error.
	narrow := map[string]map[string]string{
		"postgres": {
			"INT": "out of range", "REAL": "must be a BIGINT", "DECIMAL(10)": "overflow", "VARCHAR(10)": "too long",
		},
		"mysql": {"INT": "column", "FLOAT": "must be a BIGINT", "DECIMAL(10)": "column", "VARCHAR(10)": "column"},
	}[d.driver]

	for _, kind := range []string{"INT", "REAL", "FLOAT", "DOUBLE PRECISION", "DECIMAL(10)", "VARCHAR(10)"} {
		cause, isNarrow := narrow[kind]
		d.exec(`DROP TABLE invoice`)
		d.exec(`CREATE TABLE invoice (id BIGINT PRIMARY KEY, state TEXT, total BIGINT, token ` + kind + `)`)
		d.exec(`INSERT INTO invoice VALUES (1, 'open', 10, '0')`)

		laterErr := d.set(d.db, 1, token+1, "sent")
		staleErr := d.set(d.db, 1, token, "paid")

		if !isNarrow {
			require.NoError(d, laterErr, kind)
			d.requireStale(staleErr, token, token+1)
			d.assertState(d.db, 1, token+1, "sent")
			continue
		}
		_, getErr := d.get(d.db, 1, token+1)
		require.ErrorContains(d, laterErr, cause, kind)
		require.ErrorContains(d, staleErr, cause, kind)
		require.ErrorContains(d, getErr, cause, kind)
		openInvoice := d.db.QueryRowContext(d.ctx, `SELECT id FROM invoice WHERE state = 'open'`)
		require.NoError(d, openInvoice.Scan(new(int)), "%s: the invoice should be unchanged", kind)
	}
}

// In alphabetical order, 9 comes after 10.
func testTextColumn(d database) {
	d.exec(`DROP TABLE invoice`)
	d.exec(`CREATE TABLE invoice (id BIGINT PRIMARY KEY, state TEXT, total BIGINT, token VARCHAR(20))`)
	d.exec(`INSERT INTO invoice VALUES (1, 'open', 10, '10'), (2, 'open', 20, '9')`)

	d.requireStale(d.set(d.db, 1, 9, "paid"), 9, 10)
	d.requireStale(d.getForUpdate(d.db, 1, 9), 9, 10)
	require.NoError(d, d.set(d.db, 1, 11, "sent"))

	err := d.set(d.db, 2, 10, "sent")
	if d.driver == "mysql" { // MySQL converts the text to a number before it compares
		require.NoError(d, err)
	} else {
		require.ErrorContains(d, err, "must be a BIGINT")
		d.assertInvoices("sent/3/11 open/20/9")
	}
}

func testTokenColumnAsValue(d database) {
	table := fence.SQL{Table: "invoice", Key: "id", Mark: "token", Columns: []string{"TOKEN"}}
	set := table.Set
	if d.driver == "mysql" {
		set = fence.MySQL(table).Set
	}

	require.ErrorIs(d, set(d.ctx, d.db, 1, 33, 0), redlock.ErrInvalid)
}

// One goroutine has all transactions open, so a reader that waited for another would hang.
// They read in opposite orders.
func testReadersInTransactions(d database) {
	ctx, token := d.sharedLock()
	if d.driver == "sqlite3" {
		d.ctx = ctx
	}

	var all []*sql.Tx
	for i := range readers {
		d.assertState(d.db, 1, token, "open")
		d.assertState(d.db, 2, token, "open")
		isReadOnly := d.driver == "postgres" || i >= readers/2
		all = append(all, d.begin(isReadOnly))
	}

	for step := range 2 {
		for i, tx := range all {
			d.assertState(tx, 1+(i+step)%2, token, "open")
		}
	}

	require.NoError(d, d.set(d.db, 1, token+1, "sent")) // nor does the next writer wait
	for _, tx := range all {
		require.NoError(d, tx.Commit())
	}
}

func testFirstReaders(d database) {
	for token := redlock.Token(1); token <= 20; token++ {
		// No reader writes the token before all have found that it is new.
		var found, all sync.WaitGroup
		found.Add(readers)
		awaitOthers := func() {
			found.Done()
			found.Wait()
		}

		for range readers {
			db := &pausingQueryer{Queryer: d.db, statement: 2, meanwhile: awaitOthers}
			all.Go(func() { d.assertState(db, 1, token, "open") })
		}
		all.Wait()
	}

	d.requireStale(d.set(d.db, 1, 19, "sent"), 19, 20)
}

func testStaleReader(d database) {
	var token redlock.Token
	d.ctx, token = d.sharedLock()
	d.assertState(d.db, 1, token, "open")
	tx, late := d.begin(readOnly), d.begin(readOnly)
	d.assertState(tx, 1, token, "open")

	require.NoError(d, d.set(d.db, 1, token+1, "sent"))
	if d.snapshots {
		d.assertState(tx, 1, token, "open")
		tx = late // has no snapshot yet
	}

	state, err := d.get(tx, 1, token)
	d.requireStale(err, token, token+1)
	assert.Empty(d, state, "a refused Get should return no data")
}

// A later holder writes before each of Get's statements in turn, until Get has no more statements.
func testOvertakenRead(d database) {
	for statement, overtaken := 1, true; overtaken; statement++ {
		d.exec(`UPDATE invoice SET state = 'open', token = 0`)
		overtaken = false
		overtake := func() {
			overtaken = true
			require.NoError(d, d.set(d.db, 1, 34, "sent"))
		}

		state, err := d.get(&pausingQueryer{Queryer: d.db, statement: statement, meanwhile: overtake}, 1, 33)

		if overtaken {
			d.requireStale(err, 33, 34)
		}
		assert.NotEqual(d, "sent", state, "Get was overtaken before statement %d", statement)
	}
}

// The snapshot has the token of the operation, or a smaller one. The row has a larger one.
func testOldSnapshot(d database) {
	for _, c := range []struct {
		name      string
		seen      int // the token in the snapshot
		operation func(*sql.Tx) error
	}{
		{name: "Set", seen: 33, operation: func(tx *sql.Tx) error { return d.set(tx, 1, 33, "paid") }},
		{name: "GetForUpdate", seen: 33, operation: func(tx *sql.Tx) error { return d.getForUpdate(tx, 1, 33) }},
		{name: "Get", seen: 32, operation: func(tx *sql.Tx) error {
			_, err := d.get(tx, 1, 33)
			return err
		}},
	} {
		d.exec(fmt.Sprintf(`UPDATE invoice SET token = %d WHERE id = 1`, c.seen))
		tx := d.begin(readWrite)
		require.NoError(d, tx.QueryRowContext(d.ctx, `SELECT token FROM invoice WHERE id = 1`).Scan(new(int)))
		d.assertState(d.db, 1, 34, "open")

		err := c.operation(tx)

		assert.True(d, isStaleOrConflict(err), "%s returned %v, want a refusal", c.name, err)
		require.NoError(d, tx.Rollback())
		d.assertInvoices("open/10/34 open/20/0 open/30/0")
	}
}

func testGetForUpdateBlocks(d database) {
	d.assertState(d.db, 1, 33, "open")
	tx := d.begin(readWrite)
	require.NoError(d, d.getForUpdate(tx, 1, 33))
	d.assertFirstRowLocked()

	var later sync.WaitGroup
	later.Go(func() { d.assertState(d.db, 1, 34, "sent") })
	require.NoError(d, d.set(tx, 1, 33, "sent"))
	require.NoError(d, tx.Commit())
	later.Wait()
}

// The row already has the token, so only the lock keeps a later holder away from the other tables
// of the transaction.
func testGetLocksTheRow(d database) {
	shared, token := d.sharedLock()
	read := d.guard.Get
	if d.driver == "mysql" {
		read = d.guard.GetForUpdate
	}
	assertLocks := func(ctx context.Context, token redlock.Token) {
		d.assertState(d.db, 1, token, "open")
		tx := d.begin(readWrite)
		require.NoError(d, read(ctx, tx, 1, token, new(string), new(int)))
		d.assertFirstRowLocked()
		require.NoError(d, tx.Commit())
	}

	assertLocks(d.ctx, token)
	if d.driver != "sqlite3" {
		assertLocks(shared, token)
	}
	assertLocks(shared, token+1) // the token of another lock
}

// The holders use the invoice's state as a counter, which must end at the number of accepted writes.
func testConcurrentHolders(d database) {
	d.exec(`UPDATE invoice SET state = '0'`)
	var last, accepted atomic.Int64
	var all sync.WaitGroup

	for range 4 {
		all.Go(func() {
			for range 25 {
				token := last.Add(1)
				text, err := d.get(d.db, 1, token)
				if err == nil {
					n, _ := strconv.Atoi(text)
					err = d.set(d.db, 1, token, strconv.Itoa(n+1))
				}
				if err == nil {
					accepted.Add(1)
				} else {
					assert.True(d, isStaleOrConflict(err), "got %v, want success or a refusal", err)
				}
			}
		})
	}
	all.Wait()

	d.assertState(d.db, 1, last.Add(1), fmt.Sprint(accepted.Load()))
	assert.NotZero(d, accepted.Load(), "accepted writes")
}
