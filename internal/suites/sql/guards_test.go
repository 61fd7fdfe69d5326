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

// A row guard stores the latest token in the row that it protects, and refuses smaller tokens. Each test
// starts with three invoices, whose state is "open", whose totals are 10, 20 and 30, and whose tokens are 0.
// The helpers get, getForUpdate, set and assertState all go through the guard, so even assertState stores
// its token. predecessorToken, holderToken and successorToken are consecutive.

// readers is the number of concurrent readers in the tests of read locks.
const readers = 8

// rowGuardTests run on each database, and each starts with a new invoice table; see testRowGuard.
var rowGuardTests = []struct {
	name string
	test func(database)
}{
	{name: "operations change only their row", test: testOperationsChangeOnlyTheirRow},
	{name: "a repeated write is accepted", test: testRepeatedWrite},
	{name: "large tokens are exact", test: testLargeTokens},
	{name: "a stored row keeps its token", test: testOpensStoredMarkColumn},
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
	{name: "a stored row keeps its holder", test: testOpensStoredHolderColumn},
	{name: "the first holder of a token keeps it", test: testRowKeepsFirstHolder},
	{name: "a holder counts only for its token", test: testRowHolderOfAnotherToken},
	{name: "one of two racing holders is accepted", test: testRacingRowHolders},
	{name: "an old snapshot lets no second holder pass", test: testRowHolderInOldSnapshot},
	{name: "a missing holder column is reported with its statement", test: testMissingHolderColumn},
	{name: "a holder column of another type lets no second holder pass", test: testHolderColumnTypes},
}

// Each token and total is also the ID of a row, so an argument in the wrong place changes that row.
func testOperationsChangeOnlyTheirRow(d database) {
	const earlier, later redlock.Token = invoice2, invoice3
	require.NoError(d, d.set(d.db, invoice1, earlier, "sent"))
	d.assertFirstInvoice(invoice{state: "sent", total: writtenTotal, token: earlier})

	d.assertState(d.db, invoice1, later, "sent") // also stores the later token

	_, err := d.get(d.db, invoice1, earlier)
	d.requireStale(err, earlier, later)
	d.requireStale(d.getForUpdate(d.db, invoice1, earlier), earlier, later)
	d.requireStale(d.set(d.db, invoice1, earlier, "paid"), earlier, later)
	d.assertFirstInvoice(invoice{state: "sent", total: writtenTotal, token: later})
}

// MySQL counts no row for an UPDATE that changes nothing. The guard must not mistake that for a refusal.
func testRepeatedWrite(d database) {
	tx := d.begin(readWrite)
	d.assertState(tx, invoice1, holderToken, "open")
	require.NoError(d, d.set(tx, invoice1, holderToken, "sent"))
	require.NoError(d, d.set(tx, invoice1, holderToken, "sent"))
	require.NoError(d, tx.Commit())

	require.NoError(d, d.set(d.db, invoice1, holderToken, "sent"))
	require.NoError(d, d.getForUpdate(d.db, invoice1, holderToken))

	d.requireStale(d.set(d.db, invoice1, predecessorToken, "sent"), predecessorToken, holderToken) // the same values
}

func testLargeTokens(d database) {
	const largest = 1<<53 - 1 // the largest valid token
	require.NoError(d, d.set(d.db, invoice1, largest-1, "sent"))
	d.assertState(d.db, invoice1, largest, "sent")

	d.requireStale(d.set(d.db, invoice1, largest-1, "paid"), largest-1, largest)
	require.ErrorIs(d, d.set(d.db, invoice1, largest+1, "paid"), redlock.ErrInvalid)
}

func testMissingRow(d database) {
	_, err := d.get(d.db, missingInvoice, holderToken)
	require.ErrorIs(d, err, sql.ErrNoRows)
	require.ErrorIs(d, d.getForUpdate(d.db, missingInvoice, holderToken), sql.ErrNoRows)
	require.ErrorIs(d, d.set(d.db, missingInvoice, holderToken, "sent"), sql.ErrNoRows)
}

// The row appears after Set's first statement has missed it, and already has the holder's token.
// Set may succeed or report the missing row, but it must not report success without having written.
func testRowInsertedDuringSet(d database) {
	insertRow := func() {
		d.exec(fmt.Sprintf(`INSERT INTO invoice VALUES (%d, 'open', 40, %d, NULL)`, missingInvoice, holderToken))
	}
	db := &pausingQueryer{Queryer: d.db, beforeStatement: 2, meanwhile: insertRow}

	err := d.set(db, missingInvoice, holderToken, "sent")

	if err == nil {
		d.assertState(d.db, missingInvoice, holderToken, "sent")
	} else {
		require.ErrorIs(d, err, sql.ErrNoRows)
	}
}

func testNullToken(d database) {
	d.exec(`UPDATE invoice SET token = NULL`)

	_, err := d.get(d.db, invoice1, holderToken)
	require.ErrorContains(d, err, "NULL")
	require.ErrorContains(d, d.set(d.db, invoice1, holderToken, "sent"), "NULL")
}

// Invoices 1 and 2 have two rows each, and only those of invoice 1 have the holder's token. The guard must
// refuse both invoices and change neither, but still accept invoice 3, whose key is unique.
func testDuplicateKey(d database) {
	d.exec(`DROP TABLE invoice`)
	d.exec(`CREATE TABLE invoice (id BIGINT, state TEXT, total BIGINT, token BIGINT)`)
	d.exec(fmt.Sprintf(`INSERT INTO invoice VALUES (1, 'open', 10, %[1]d), (1, 'open', 10, %[1]d)`, holderToken))
	d.exec(`INSERT INTO invoice VALUES (2, 'open', 20, 0), (2, 'open', 20, 0)`)
	d.exec(`INSERT INTO invoice VALUES (3, 'open', 30, 0)`)

	const want = "2 rows have this key, but the column id must be unique"
	for _, id := range []int{invoice1, invoice2} {
		_, err := d.get(d.db, id, holderToken)
		require.ErrorContains(d, err, want, "invoice %d", id)
		require.ErrorContains(d, d.set(d.db, id, holderToken, "sent"), want, "invoice %d", id)
		require.ErrorContains(d, d.getForUpdate(d.db, id, holderToken), want, "invoice %d", id)
	}

	require.NoError(d, d.set(d.db, invoice3, holderToken, "sent"))
	d.assertInvoices(
		invoice{state: "open", total: 10, token: holderToken},
		invoice{state: "open", total: 10, token: holderToken},
		invoice{state: "open", total: 20},
		invoice{state: "open", total: 20},
		invoice{state: "sent", total: writtenTotal, token: holderToken},
	)
}

// A column that rounds or truncates tokens would make two consecutive ones look equal. The guard must
// either work as usual, if the type is wide enough on this database, or fail without writing.
func testNarrowColumn(d database) {
	const earlier = 1796131690326815 // a realistic token: a time in microseconds
	const later = earlier + 1
	// wantErr has a part of the error for each driver on which the type cannot hold the token.
	type byDriver map[string]string
	tests := []struct {
		columnType string
		wantErr    byDriver
	}{
		{columnType: "INT", wantErr: byDriver{"postgres": "out of range", "mysql": "column"}},
		{columnType: "REAL", wantErr: byDriver{"postgres": "must be a BIGINT"}},
		{columnType: "FLOAT", wantErr: byDriver{"mysql": "must be a BIGINT"}},
		{columnType: "DOUBLE PRECISION"},
		{columnType: "DECIMAL(10)", wantErr: byDriver{"postgres": "overflow", "mysql": "column"}},
		{columnType: "VARCHAR(10)", wantErr: byDriver{"postgres": "too long", "mysql": "column"}},
	}
	for _, test := range tests {
		d.subtest(test.columnType, func(d database) {
			d.exec(`DROP TABLE invoice`)
			d.exec(`CREATE TABLE invoice
				(id BIGINT PRIMARY KEY, state TEXT, total BIGINT, token ` + test.columnType + `)`)
			d.exec(`INSERT INTO invoice VALUES (1, 'open', 10, '0')`)

			laterErr := d.set(d.db, invoice1, later, "sent")
			earlierErr := d.set(d.db, invoice1, earlier, "paid")

			wantErr, isNarrow := test.wantErr[d.driver]
			if !isNarrow {
				require.NoError(d, laterErr)
				d.requireStale(earlierErr, earlier, later)
				d.assertState(d.db, invoice1, later, "sent")
				return
			}
			require.ErrorContains(d, laterErr, wantErr)
			require.ErrorContains(d, earlierErr, wantErr)
			_, getErr := d.get(d.db, invoice1, later)
			require.ErrorContains(d, getErr, wantErr)
			openInvoice := d.db.QueryRowContext(d.ctx, `SELECT id FROM invoice WHERE state = 'open'`)
			require.NoError(d, openInvoice.Scan(new(int)), "the invoice should be unchanged")
		})
	}
}

// Compared as text, token 9 would count as later than token 10.
func testTextColumn(d database) {
	d.exec(`DROP TABLE invoice`)
	d.exec(`CREATE TABLE invoice (id BIGINT PRIMARY KEY, state TEXT, total BIGINT, token VARCHAR(20))`)
	d.exec(`INSERT INTO invoice VALUES (1, 'open', 10, '10'), (2, 'open', 20, '9')`)

	d.requireStale(d.set(d.db, invoice1, 9, "paid"), 9, 10)
	d.requireStale(d.getForUpdate(d.db, invoice1, 9), 9, 10)
	require.NoError(d, d.set(d.db, invoice1, 11, "sent"))

	// In the opposite case, a valid token 10 looks stale. The guard must blame the column instead of the holder.
	err := d.set(d.db, invoice2, 10, "sent")
	if d.driver == "mysql" { // MySQL converts the text to a number before it compares
		require.NoError(d, err)
	} else {
		require.ErrorContains(d, err, "must be a BIGINT")
		d.assertInvoices(
			invoice{state: "sent", total: writtenTotal, token: 11},
			invoice{state: "open", total: 20, token: 9},
		)
	}
}

// Column names ignore case, so writing the value 0 to "TOKEN" would reset the stored token.
func testTokenColumnAsValue(d database) {
	table := fence.SQL{Table: "invoice", Key: "id", Mark: "token", Columns: []string{"TOKEN"}}
	set := table.Set
	if d.driver == "mysql" {
		set = fence.MySQL(table).Set
	}

	require.ErrorIs(d, set(d.ctx, d.db, invoice1, holderToken, 0), redlock.ErrInvalid)
}

// One goroutine has all transactions open, so a reader that waited for another would hang.
func testReadersInTransactions(d database) {
	ctx, token := d.sharedLock()
	if d.driver == "sqlite3" {
		d.ctx = ctx // on SQLite, only the shared lock's context marks a transaction as read-only
	}

	var all []*sql.Tx
	for i := range readers {
		// A reader first stores its token outside the transaction, which then has nothing to write.
		d.assertState(d.db, invoice1, token, "open")
		d.assertState(d.db, invoice2, token, "open")
		// Only PostgreSQL needs READ ONLY, so elsewhere half of the readers omit it.
		isReadOnly := d.driver == "postgres" || i >= readers/2
		all = append(all, d.begin(isReadOnly))
	}

	// Even readers start with invoice 1, and odd readers with invoice 2. Then each reads the other invoice.
	first, second := []int{invoice1, invoice2}, []int{invoice2, invoice1}
	for i, tx := range all {
		d.assertState(tx, first[i%2], token, "open")
	}
	for i, tx := range all {
		d.assertState(tx, second[i%2], token, "open")
	}

	require.NoError(d, d.set(d.db, invoice1, token+1, "sent")) // nor does the next writer wait
	for _, tx := range all {
		require.NoError(d, tx.Commit())
	}
}

// Readers that share a new token race to store it. Only one of them changes the row, and the others must
// not mistake that for a refusal. The race is repeated for each token.
func testFirstReaders(d database) {
	const lastToken = 20
	for token := redlock.Token(1); token <= lastToken; token++ {
		// No reader writes the token before all have found that it is new.
		var found, all sync.WaitGroup
		found.Add(readers)
		awaitOthers := func() {
			found.Done()
			found.Wait()
		}

		for range readers {
			db := &pausingQueryer{Queryer: d.db, beforeStatement: 2, meanwhile: awaitOthers}
			all.Go(func() { d.assertState(db, invoice1, token, "open") })
		}
		all.Wait()
	}

	d.requireStale(d.set(d.db, invoice1, lastToken-1, "sent"), lastToken-1, lastToken)
}

// After a later holder has written, a reader either still sees its old snapshot or is refused.
func testStaleReader(d database) {
	var token redlock.Token
	d.ctx, token = d.sharedLock()
	d.assertState(d.db, invoice1, token, "open")
	hasRead, hasNotRead := d.begin(readOnly), d.begin(readOnly)
	d.assertState(hasRead, invoice1, token, "open")

	require.NoError(d, d.set(d.db, invoice1, token+1, "sent"))
	seesTheWrite := hasRead
	if d.snapshots { // a transaction takes its snapshot at its first read
		d.assertState(hasRead, invoice1, token, "open")
		seesTheWrite = hasNotRead
	}

	state, err := d.get(seesTheWrite, invoice1, token)
	d.requireStale(err, token, token+1)
	assert.Empty(d, state, "a refused Get should return no data")
}

// A later holder writes before each of Get's statements in turn, until Get has no more statements.
func testOvertakenRead(d database) {
	for statement := 1; ; statement++ {
		d.exec(`UPDATE invoice SET state = 'open', token = 0`)
		overtaken := false
		overtake := func() {
			overtaken = true
			require.NoError(d, d.set(d.db, invoice1, successorToken, "sent"))
		}
		db := &pausingQueryer{Queryer: d.db, beforeStatement: statement, meanwhile: overtake}

		state, err := d.get(db, invoice1, holderToken)

		assert.NotEqual(d, "sent", state, "Get was overtaken before statement %d", statement)
		if !overtaken {
			return // Get has fewer statements
		}
		d.requireStale(err, holderToken, successorToken)
	}
}

// The holder's transaction takes a snapshot in which its token is still valid, and then a successor stores
// a larger token. The guard must not trust the snapshot: either it or the database must refuse the holder.
func testOldSnapshot(d database) {
	tests := []struct {
		name          string
		snapshotToken int
		operation     func(*sql.Tx) error
	}{
		{name: "Set", snapshotToken: holderToken, operation: func(tx *sql.Tx) error {
			return d.set(tx, invoice1, holderToken, "paid")
		}},
		{name: "GetForUpdate", snapshotToken: holderToken, operation: func(tx *sql.Tx) error {
			return d.getForUpdate(tx, invoice1, holderToken)
		}},
		{name: "Get", snapshotToken: predecessorToken, operation: func(tx *sql.Tx) error {
			_, err := d.get(tx, invoice1, holderToken)
			return err
		}},
	}
	for _, test := range tests {
		d.subtest(test.name, func(d database) {
			d.exec(fmt.Sprintf(`UPDATE invoice SET token = %d WHERE id = 1`, test.snapshotToken))
			tx := d.begin(readWrite)
			require.NoError(d, tx.QueryRowContext(d.ctx, `SELECT token FROM invoice WHERE id = 1`).Scan(new(int)))
			d.assertState(d.db, invoice1, successorToken, "open")

			err := test.operation(tx)

			assert.True(d, isStaleOrConflict(err), "got %v, want a refusal", err)
			require.NoError(d, tx.Rollback())
			d.assertFirstInvoice(invoice{state: "open", total: initialTotal, token: successorToken})
		})
	}
}

func testGetForUpdateBlocks(d database) {
	d.assertState(d.db, invoice1, holderToken, "open")
	tx := d.begin(readWrite)
	require.NoError(d, d.getForUpdate(tx, invoice1, holderToken))
	d.assertFirstRowLocked()

	// The successor must wait for the commit, and so read "sent" instead of "open".
	var later sync.WaitGroup
	later.Go(func() { d.assertState(d.db, invoice1, successorToken, "sent") })
	require.NoError(d, d.set(tx, invoice1, holderToken, "sent"))
	require.NoError(d, tx.Commit())
	later.Wait()
}

// The row already has the token, so only the lock keeps a later holder away from the other tables
// of the transaction.
func testGetLocksTheRow(d database) {
	shared, token := d.sharedLock()
	read := d.guard.Get
	if d.driver == "mysql" {
		read = d.guard.GetForUpdate // MySQL.Get assumes a read-only transaction
	}
	tests := []struct {
		name             string
		ctx              context.Context
		token            redlock.Token
		readOnlyOnSQLite bool
	}{
		{name: "no lock in the context", ctx: d.ctx, token: token},
		{name: "a reader's own token", ctx: shared, token: token, readOnlyOnSQLite: true},
		{name: "a reader with another lock's token", ctx: shared, token: token + 1},
	}
	for _, test := range tests {
		if test.readOnlyOnSQLite && d.driver == "sqlite3" {
			continue
		}
		d.subtest(test.name, func(d database) {
			d.assertState(d.db, invoice1, test.token, "open")
			tx := d.begin(readWrite)

			require.NoError(d, read(test.ctx, tx, invoice1, test.token, new(string), new(int)))

			d.assertFirstRowLocked()
			require.NoError(d, tx.Commit())
		})
	}
}

// The holders use the invoice's state as a counter, which must end at the number of accepted writes.
func testConcurrentHolders(d database) {
	d.exec(`UPDATE invoice SET state = '0'`)
	const holders, attempts = 4, 25
	var lastToken, accepted atomic.Int64
	var all sync.WaitGroup

	for range holders {
		all.Go(func() {
			for range attempts {
				err := d.incrementState(lastToken.Add(1))
				if err == nil {
					accepted.Add(1)
				} else {
					assert.True(d, isStaleOrConflict(err), "got %v, want success or a refusal", err)
				}
			}
		})
	}
	all.Wait()

	d.assertState(d.db, invoice1, lastToken.Add(1), fmt.Sprint(accepted.Load()))
	assert.NotZero(d, accepted.Load(), "accepted writes")
}

// incrementState adds 1 to the number in invoice1's state, with a guarded read and a guarded write.
func (d database) incrementState(token redlock.Token) error {
	state, err := d.get(d.db, invoice1, token)
	if err != nil {
		return err
	}
	count, err := strconv.Atoi(state)
	if err != nil {
		return err
	}
	return d.set(d.db, invoice1, token, strconv.Itoa(count+1))
}

// A pausingQueryer calls meanwhile just before the statement with the given number, counted from 1.
type pausingQueryer struct {
	fence.Queryer
	beforeStatement int
	meanwhile       func()

	statements int // how many have been started
}

func (p *pausingQueryer) pause() {
	p.statements++
	if p.statements == p.beforeStatement {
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
