package sql_test

import (
	"context"
	"database/sql"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/lockctx"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

// These tests open the fixtures of internal/suites/stored, and tables that users have created by hand.
// testTable and testRowGuard run them on each database.

const fixtures = "../stored/testdata/sql/"

// storedNames are the locks that have a row in each stored token table. The lock "seats" has two
// more rows, one for each of its slots. The names are awkward on purpose, to reveal a change in their encoding.
var storedNames = []string{
	"item:mug", "Item:Mug ", `it's "größer"`, strings.Repeat("x", 256), "not text \xff", "sha256:0",
}

// storedToken is the token in all stored rows. Tokens are times in microseconds, and this one is in the
// 23rd century, so it is larger than any that the test acquires.
const storedToken redlock.Token = 8_000_000_000_000_000

func testOpensStoredMarkColumn(d database) {
	d.restore("invoice", fixtures+"e4aef7ed-mark-column.sql")

	d.requireStale(d.set(d.db, invoice1, storedToken-1, "paid"), storedToken-1, storedToken)
	d.assertFirstInvoice(invoice{state: "sent", total: initialTotal, token: storedToken})

	require.NoError(d, d.set(d.db, invoice1, storedToken+1, "paid"))
	d.assertFirstInvoice(invoice{state: "paid", total: writtenTotal, token: storedToken + 1})

	// A holder needs the migration, after which the stored token still counts.
	stale, holder := d.asHolder("stale", storedToken), d.asHolder("holder", storedToken+1)
	d.exec(d.migrationIn(holder.set(d.db, invoice1, storedToken+1, "void")))
	d.requireStale(stale.set(d.db, invoice1, storedToken, "void"), storedToken, storedToken+1)
	holder.assertState(d.db, invoice1, storedToken+1, "paid")
}

func testOpensStoredHolderColumn(d database) {
	d.restore("invoice", fixtures+"699314f5-holder-column.sql")
	stored := d
	stored.ctx = lockctx.WithHolder(d.ctx, storedToken, "8000000000000000-3f786850e387550f")
	other := d.asHolder("other", storedToken)

	d.requireStale(other.set(d.db, invoice1, storedToken, "paid"), storedToken, storedToken)
	stored.assertState(d.db, invoice1, storedToken, "sent")
	other.assertState(d.db, invoice2, storedToken, "open") // its holder is that of an earlier token
	other.assertState(d.db, invoice3, storedToken, "open") // it has no holder
}

// Each lock must find its stored row, instead of adding a new one.
func testOpensStoredTables(d tokenTable) {
	file := strings.Replace(d.driver, "pgx", "postgres", 1) + ".sql"
	testenv.DependsOnFiles(d, fixtures)
	dumps, err := filepath.Glob(fixtures + "*/" + file)
	require.NoError(d, err)
	require.NotEmpty(d, dumps, "fixtures that have %s", file)

	var holders []*redlock.Lock
	addHolder := func(name string, opts ...redlock.Option) {
		l, err := d.locks.Acquire(d.ctx, name, opts...)
		require.NoError(d, err)
		holders = append(holders, l)
	}
	for _, name := range storedNames {
		addHolder(name)
	}
	addHolder("seats", redlock.WithSlots(2))
	addHolder("seats", redlock.WithSlots(2))

	for _, dump := range dumps {
		d.subtest(strings.TrimPrefix(dump, fixtures), func(d tokenTable) {
			d.restore("lock_tokens", dump)
			if !strings.Contains(dump, "holder") {
				d.addHolderColumn(holders[0].Context())
			}
			d.exec(d.tokens.CreateStatement()) // as at each start of a program

			// The stored tokens make every holder stale.
			for _, l := range holders {
				err := d.guardAndCommit(l.Context())

				about := fmt.Sprintf("lock %q, slot %d", l.Name(), l.Slot())
				stale, ok := err.(*fence.StaleError) // a caller may use a type assertion
				require.True(d, ok, "%s: got %v, want a *fence.StaleError", about, err)
				assert.Equal(d, storedToken, stale.Seen, about)
			}

			// Once the stored tokens are low, each holder raises the token in its existing row.
			d.exec(`UPDATE lock_tokens SET token = 1`)
			for _, l := range holders {
				require.NoError(d, d.guardAndCommit(l.Context()))
			}

			d.assertRowCount(len(holders))
			var raised int
			require.NoError(d, d.db.QueryRow(`SELECT count(*) FROM lock_tokens WHERE token <> 1`).Scan(&raised))
			assert.Equal(d, len(holders), raised, "rows with a raised token")
		})
	}
}

// addHolderColumn checks that the guard fails on a table without that column, and migrates the table with the
// statement in the guard's error.
func (d tokenTable) addHolderColumn(locked context.Context) {
	d.Helper()
	err := d.guardAndCommit(locked)
	require.Error(d, err)
	require.NotErrorIs(d, err, fence.ErrStale)
	_, statement, _ := strings.Cut(err.Error(), "which this statement adds: ")
	require.Equal(d, "ALTER TABLE lock_tokens ADD COLUMN holder VARCHAR(40)", statement, "in %v", err)
	d.exec(statement)
}

// restore replaces a table with that of a file, which has one statement on each line.
func (d database) restore(table, dump string) {
	d.Helper()
	testenv.DependsOnFiles(d, dump)
	statements, err := os.ReadFile(dump)
	require.NoError(d, err)
	d.exec(`DROP TABLE ` + table)
	for statement := range strings.Lines(string(statements)) {
		d.exec(statement)
	}
}

// storedHolder is the holder of storedToken in the fixtures that have one.
const storedHolder = "8000000000000000-0123456789abcdef"

func testOpensStoredHolders(d tokenTable) {
	d.restore("lock_tokens", fixtures+"b5dffbc9-token-table-holder/"+strings.Replace(d.driver, "pgx", "postgres", 1)+".sql")
	as := func(holder string) context.Context {
		return withLocks(lockctx.WithHolder(d.ctx, storedToken, holder), storedToken, "item:mug")
	}

	d.requireStale(d.guardAndCommit(as("8000000000000000-fedcba9876543210")), storedToken, storedToken)
	require.NoError(d, d.guardAndCommit(as(storedHolder)))
}

// During a rollout, the guards of two releases lock overlapping sets of rows. If they locked them in different
// orders, they would deadlock. If they used different rows for the same lock, they could lose updates of the total.
func testSharesRowsWithPlainStatements(d tokenTable) {
	const processes, rounds = 4, 20

	var running sync.WaitGroup
	for process := range processes {
		usesPlainStatements := process%2 == 0
		running.Go(func() {
			for done := 0; done < rounds; {
				err := d.incrementUnderRandomLocks(usesPlainStatements)
				if d.snapshots && isConflict(err) { // retry after a serialization failure, but not after a deadlock
					continue
				}
				if !assert.NoError(d, err) {
					return
				}
				done++
			}
		})
	}
	running.Wait()

	d.assertFirstInvoice(invoice{state: "open", total: initialTotal + processes*rounds})
}

// incrementUnderRandomLocks adds 1 to the first invoice's total. It guards the transaction with the lock "b"
// and a random half of some other names, which each collation sorts differently.
func (d tokenTable) incrementUnderRandomLocks(usesPlainStatements bool) error {
	pool := []string{"a", "A", "B", "a ", "ä", "z", "_", "😀", "10", "9"}
	names := []string{"b"}
	for _, i := range rand.Perm(len(pool))[:len(pool)/2] {
		names = append(names, pool[i])
	}

	tx, err := d.db.BeginTx(d.ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	if usesPlainStatements {
		err = d.guardPlainly(tx, holderToken, names...)
	} else {
		err = d.tokens.Guard(withLocks(d.ctx, holderToken, names...), tx)
	}
	if err != nil {
		return err
	}

	var total int
	if err := tx.QueryRow(`SELECT total FROM invoice WHERE id = 1`).Scan(&total); err != nil {
		return err
	}
	if _, err := tx.Exec(fmt.Sprintf(`UPDATE invoice SET total = %d WHERE id = 1`, total+1)); err != nil {
		return err
	}
	return tx.Commit()
}

// A user may have created the token table by hand. Any safe schema must keep working, with the tokens
// that are stored in it.
func testOtherSafeSchemas(d tokenTable) {
	tables := []string{
		`name VARCHAR(255) NOT NULL UNIQUE, token BIGINT NOT NULL`,
		`token BIGINT, note TEXT, name TEXT, PRIMARY KEY (name)`,
	}
	if d.driver == "mysql" {
		const rest = `, token BIGINT NOT NULL, uses BIGINT NOT NULL`
		tables = []string{
			`name VARBINARY(255) NOT NULL UNIQUE` + rest,
			`id SERIAL PRIMARY KEY, name VARBINARY(255) UNIQUE` + rest,
			`name VARCHAR(255) COLLATE utf8mb4_bin PRIMARY KEY` + rest,
			`name VARCHAR(255) COLLATE latin1_bin PRIMARY KEY` + rest,
			`name VARBINARY(255) PRIMARY KEY, token DECIMAL(20), uses INT`,
			`uses INT, token BIGINT UNSIGNED, note TEXT, name VARBINARY(300), PRIMARY KEY (name)`,
		}
	}
	d.db.SetMaxIdleConns(0) // pgx keeps the statements that a connection has prepared for an earlier table

	for _, columns := range tables {
		d.subtest(columns, func(d tokenTable) {
			d.exec(`DROP TABLE lock_tokens`)
			d.exec(`CREATE TABLE lock_tokens (holder VARCHAR(40), ` + columns + `)`)
			tx := d.begin(readWrite)
			require.NoError(d, d.guardPlainly(tx, successorToken, "größe"))
			require.NoError(d, tx.Commit())

			d.requireStale(d.guardAndCommit(withLocks(d.ctx, holderToken, "a", "größe")), holderToken, successorToken)
			require.NoError(d, d.guardAndCommit(withLocks(d.ctx, successorToken+1, "a", "größe")))
			d.assertRowCount(2) // "a" is new, and "größe" has kept its row
		})
	}
}

// guardPlainly locks and raises rows one by one, in the format and the order that all releases share.
func (d tokenTable) guardPlainly(tx *sql.Tx, token redlock.Token, rows ...string) (err error) {
	for _, row := range slices.Sorted(slices.Values(rows)) {
		switch d.driver {
		case "mysql":
			_, err = tx.Exec(`INSERT INTO lock_tokens (name, token, uses) VALUES (?, ?, 1)
				ON DUPLICATE KEY UPDATE token = IF(token < ?, ?, token), uses = uses + 1`, row, token, token, token)
			if err == nil {
				_, err = tx.Exec(`SELECT name, token FROM lock_tokens WHERE name = ? FOR UPDATE`, row)
			}
		case "sqlite3":
			err = tx.QueryRow(`INSERT INTO lock_tokens (name, token) VALUES (?, ?)
				ON CONFLICT (name) DO UPDATE SET token = MAX(token, excluded.token) RETURNING name, token`,
				row, token).Scan(new(any), new(any))
		default:
			_, err = tx.Exec(`INSERT INTO lock_tokens AS t (name, token) VALUES ($1, $2)
				ON CONFLICT (name) DO UPDATE SET token = GREATEST(t.token, $2) RETURNING name, token`, row, token)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
