package sql_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"strconv"
	"sync"
	"sync/atomic"

	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

const readers = 8

// claims must hold on each database.
var claims = []struct {
	name string
	test func(database)
}{
	{"operations change only their row", changeOnlyTheirRow},
	{"a repeated write is accepted", repeatedWrite},
	{"large tokens are exact", largeTokens},
	{"a missing row is not a refusal", missingRow},
	{"a write is not lost if its row comes too late", lateRow},
	{"a NULL token refuses everything", nullToken},
	{"a key of several rows is refused", repeatedKey},
	{"a narrow column lets no stale token pass", narrowColumn},
	{"a column of text lets no stale token pass", textColumn},
	{"a value cannot replace the token", markAmongColumns},
	{"readers in transactions read together", readersInTransactions},
	{"the first readers of a token all succeed", firstReaders},
	{"a stale reader sees no later write", staleReader},
	{"a read that is overtaken sees no later write", overtakenRead},
	{"an old snapshot lets no stale token pass", oldSnapshot},
	{"GetForUpdate keeps a later holder waiting", getForUpdateBlocks},
	{"a transaction that may write locks the row", getLocks},
	{"concurrent holders lose no update", concurrentHolders},
}

// Each token and value is also the key of a row, so an argument in the wrong place changes that row.
func changeOnlyTheirRow(d database) {
	must(d, d.set(d.db, 1, 2, "sent"))
	d.assertInvoices("sent/3/2 open/20/0 open/30/0")
	d.assertState(d.db, 1, 3, "sent")
	_, err := d.get(d.db, 1, 2)
	d.requireStale(err, 2, 3)
	d.requireStale(d.guard.GetForUpdate(d.ctx, d.db, 1, 2, new(string), new(int)), 2, 3)
	d.requireStale(d.set(d.db, 1, 2, "paid"), 2, 3)
	d.assertInvoices("sent/3/3 open/20/0 open/30/0")
}

func repeatedWrite(d database) {
	tx := d.begin(false)
	d.assertState(tx, 1, 33, "open")
	must(d, d.set(tx, 1, 33, "sent"))
	must(d, d.set(tx, 1, 33, "sent"))
	must(d, tx.Commit())
	must(d, d.set(d.db, 1, 33, "sent"))
	must(d, d.guard.GetForUpdate(d.ctx, d.db, 1, 33, new(string), new(int)))
	d.requireStale(d.set(d.db, 1, 32, "sent"), 32, 33) // the same values
}

func largeTokens(d database) {
	const largest = 1<<53 - 1
	must(d, d.set(d.db, 1, largest-1, "sent"))
	d.assertState(d.db, 1, largest, "sent")
	d.requireStale(d.set(d.db, 1, largest-1, "paid"), largest-1, largest)
	testenv.ErrorIs(d, d.set(d.db, 1, largest+1, "paid"), redlock.ErrInvalid)
}

func missingRow(d database) {
	_, err := d.get(d.db, 4, 33)
	testenv.ErrorIs(d, err, sql.ErrNoRows)
	testenv.ErrorIs(d, d.guard.GetForUpdate(d.ctx, d.db, 4, 33, new(string), new(int)), sql.ErrNoRows)
	testenv.ErrorIs(d, d.set(d.db, 4, 33, "sent"), sql.ErrNoRows)
}

// A pausingQueryer database calls meanwhile before the statement with this number, counted from 1.
type pausingQueryer struct {
	fence.Queryer
	statement int
	meanwhile func()
}

func (p *pausingQueryer) pause() {
	if p.statement--; p.statement == 0 {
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

func lateRow(d database) {
	err := d.set(&pausingQueryer{d.db, 2, func() { d.exec(`INSERT INTO invoice VALUES (4, 'open', 40, 33)`) }}, 4, 33, "sent")
	if err == nil {
		d.assertState(d.db, 4, 33, "sent")
	} else {
		testenv.ErrorIs(d, err, sql.ErrNoRows)
	}
}

func nullToken(d database) {
	d.exec(`UPDATE invoice SET token = NULL`)
	_, err := d.get(d.db, 1, 33)
	testenv.ErrorContains(d, err, "NULL")
	testenv.ErrorContains(d, d.set(d.db, 1, 33, "sent"), "NULL")
}

func repeatedKey(d database) {
	d.exec(`DROP TABLE invoice`)
	d.exec(`CREATE TABLE invoice (id BIGINT, state TEXT, total BIGINT, token BIGINT)`)
	d.exec(`INSERT INTO invoice VALUES (1, 'open', 10, 33), (1, 'open', 10, 33), (2, 'open', 20, 0), (2, 'open', 20, 0)`)
	d.exec(`INSERT INTO invoice VALUES (3, 'open', 30, 0)`)
	for id := 1; id <= 2; id++ {
		_, err := d.get(d.db, id, 33)
		for _, err := range []error{err, d.set(d.db, id, 33, "sent"), d.guard.GetForUpdate(d.ctx, d.db, id, 33, new(string), new(int))} {
			testenv.ErrorContains(d, err, "2 rows have this key, but the column id must be unique")
		}
	}
	must(d, d.set(d.db, 3, 33, "sent"))
	d.assertInvoices("open/10/33 open/10/33 open/20/0 open/20/0 sent/3/33")
}

func narrowColumn(d database) {
	const token = 1796131690326815
	narrow := map[string]map[string]string{ // the types of each database that cannot hold the token, and what the error says
		"postgres": {"INT": "out of range", "REAL": "must be a BIGINT", "DECIMAL(10)": "overflow", "VARCHAR(10)": "too long"},
		"mysql":    {"INT": "column", "FLOAT": "must be a BIGINT", "DECIMAL(10)": "column", "VARCHAR(10)": "column"},
	}[d.driver]
	for _, kind := range []string{"INT", "REAL", "FLOAT", "DOUBLE PRECISION", "DECIMAL(10)", "VARCHAR(10)"} {
		cause, isNarrow := narrow[kind]
		d.exec(`DROP TABLE invoice`)
		d.exec(`CREATE TABLE invoice (id BIGINT PRIMARY KEY, state TEXT, total BIGINT, token ` + kind + `)`)
		d.exec(`INSERT INTO invoice VALUES (1, 'open', 10, '0')`)
		later, stale := d.set(d.db, 1, token+1, "sent"), d.set(d.db, 1, token, "paid")
		if !isNarrow {
			must(d, later)
			d.requireStale(stale, token, token+1)
			d.assertState(d.db, 1, token+1, "sent")
			continue
		}
		_, err := d.get(d.db, 1, token+1)
		for _, err := range []error{later, stale, err} {
			testenv.ErrorContains(d, err, cause)
		}
		must(d, d.db.QueryRowContext(d.ctx, `SELECT id FROM invoice WHERE state = 'open'`).Scan(new(int)))
	}
}

// As a text, 9 comes after 10.
func textColumn(d database) {
	d.exec(`DROP TABLE invoice`)
	d.exec(`CREATE TABLE invoice (id BIGINT PRIMARY KEY, state TEXT, total BIGINT, token VARCHAR(20))`)
	d.exec(`INSERT INTO invoice VALUES (1, 'open', 10, '10'), (2, 'open', 20, '9')`)
	d.requireStale(d.set(d.db, 1, 9, "paid"), 9, 10)
	d.requireStale(d.guard.GetForUpdate(d.ctx, d.db, 1, 9, new(string), new(int)), 9, 10)
	must(d, d.set(d.db, 1, 11, "sent"))
	if err := d.set(d.db, 2, 10, "sent"); d.driver == "mysql" { // it compares a text with a number as numbers
		must(d, err)
	} else {
		testenv.ErrorContains(d, err, "must be a BIGINT")
		d.assertInvoices("sent/3/11 open/20/9")
	}
}

func markAmongColumns(d database) {
	table := fence.SQL{Table: "invoice", Key: "id", Mark: "token", Columns: []string{"TOKEN"}}
	set := table.Set
	if d.driver == "mysql" {
		set = fence.MySQL(table).Set
	}
	testenv.ErrorIs(d, set(d.ctx, d.db, 1, 33, 0), redlock.ErrInvalid)
}

// One goroutine has all transactions open, so a reader that waited for another would never end. They read in opposite orders.
func readersInTransactions(d database) {
	ctx, token := d.sharedLock()
	if d.driver == "sqlite3" {
		d.ctx = ctx
	}
	var all []*sql.Tx
	for i := range readers {
		d.assertState(d.db, 1, token, "open")
		d.assertState(d.db, 2, token, "open")
		all = append(all, d.begin(d.driver == "postgres" || i >= readers/2))
	}
	for step := range 2 {
		for i, tx := range all {
			d.assertState(tx, 1+(i+step)%2, token, "open")
		}
	}
	must(d, d.set(d.db, 1, token+1, "sent")) // nor does the next writer wait
	for _, tx := range all {
		must(d, tx.Commit())
	}
}

func firstReaders(d database) {
	for token := range redlock.Token(20) {
		var found, all sync.WaitGroup
		found.Add(readers)
		for range readers {
			// No reader writes the token before all have found that it is new.
			all.Go(func() {
				d.assertState(&pausingQueryer{d.db, 2, func() { found.Done(); found.Wait() }}, 1, token+1, "open")
			})
		}
		all.Wait()
	}
	d.requireStale(d.set(d.db, 1, 19, "sent"), 19, 20)
}

func staleReader(d database) {
	var token redlock.Token
	d.ctx, token = d.sharedLock()
	d.assertState(d.db, 1, token, "open")
	tx, late := d.begin(true), d.begin(true)
	d.assertState(tx, 1, token, "open")
	must(d, d.set(d.db, 1, token+1, "sent"))
	if d.snapshots {
		d.assertState(tx, 1, token, "open")
		tx = late // has no snapshot yet
	}
	state, err := d.get(tx, 1, token)
	d.requireStale(err, token, token+1)
	if state != "" {
		d.Errorf("a refused Get has read %q", state)
	}
}

func overtakenRead(d database) {
	for statement, overtaken := 1, true; overtaken; statement++ {
		d.exec(`UPDATE invoice SET state = 'open', token = 0`)
		overtaken = false
		state, err := d.get(&pausingQueryer{d.db, statement, func() { overtaken = true; must(d, d.set(d.db, 1, 34, "sent")) }}, 1, 33)
		if overtaken {
			d.requireStale(err, 33, 34)
		}
		if state == "sent" {
			d.Errorf("overtaken before statement %d, Get has read the later write", statement)
		}
	}
}

// The snapshot has the token of the operation, or a smaller one. The row has a larger one.
func oldSnapshot(d database) {
	for _, c := range []struct {
		seen      int
		operation func(*sql.Tx) error
	}{
		{33, func(tx *sql.Tx) error { return d.set(tx, 1, 33, "paid") }},
		{33, func(tx *sql.Tx) error { return d.guard.GetForUpdate(d.ctx, tx, 1, 33, new(string), new(int)) }},
		{32, func(tx *sql.Tx) error { _, err := d.get(tx, 1, 33); return err }},
	} {
		d.exec(fmt.Sprintf(`UPDATE invoice SET token = %d WHERE id = 1`, c.seen))
		tx := d.begin(false)
		must(d, tx.QueryRowContext(d.ctx, `SELECT token FROM invoice WHERE id = 1`).Scan(new(int)))
		d.assertState(d.db, 1, 34, "open")
		if err := c.operation(tx); !errors.Is(err, fence.ErrStale) && !isConflict(err) {
			d.Errorf("with token %d in the snapshot: %v", c.seen, err)
		}
		must(d, tx.Rollback())
		d.assertInvoices("open/10/34 open/20/0 open/30/0")
	}
}

func getForUpdateBlocks(d database) {
	d.assertState(d.db, 1, 33, "open")
	tx := d.begin(false)
	must(d, d.guard.GetForUpdate(d.ctx, tx, 1, 33, new(string), new(int)))
	d.assertFirstRowLocked()
	var later sync.WaitGroup
	later.Go(func() { d.assertState(d.db, 1, 34, "sent") })
	must(d, d.set(tx, 1, 33, "sent"))
	must(d, tx.Commit())
	later.Wait()
}

// The row already has the token, so only the lock keeps a later holder away from the other tables of the transaction.
func getLocks(d database) {
	shared, token := d.sharedLock()
	read := d.guard.Get
	if d.driver == "mysql" {
		read = d.guard.GetForUpdate
	}
	assertLocks := func(ctx context.Context, token redlock.Token) {
		d.assertState(d.db, 1, token, "open")
		tx := d.begin(false)
		must(d, read(ctx, tx, 1, token, new(string), new(int)))
		d.assertFirstRowLocked()
		must(d, tx.Commit())
	}
	assertLocks(d.ctx, token)
	if d.driver != "sqlite3" {
		assertLocks(shared, token)
	}
	assertLocks(shared, token+1) // the token of another lock
}

func concurrentHolders(d database) {
	d.exec(`UPDATE invoice SET state = '0'`)
	var last, accepted atomic.Int64
	var all sync.WaitGroup
	for range 4 {
		all.Go(func() {
			for range 25 {
				token := last.Add(1)
				text, err := d.get(d.db, 1, token)
				if n, _ := strconv.Atoi(text); err == nil {
					err = d.set(d.db, 1, token, strconv.Itoa(n+1))
				}
				if err == nil {
					accepted.Add(1)
				} else if !errors.Is(err, fence.ErrStale) && !isConflict(err) {
					d.Error(err)
				}
			}
		})
	}
	all.Wait()
	d.assertState(d.db, 1, last.Add(1), fmt.Sprint(accepted.Load()))
	if accepted.Load() == 0 {
		d.Error("no write was accepted")
	}
}
