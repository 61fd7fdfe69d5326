package sql_test

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/lockctx"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

// In these rowGuardTests, two holders have the same token. The test's own context has no holder, so
// its tokens are bare.

// asHolder returns a copy of d whose operations with token come from the named holder.
func (d database) asHolder(name string, token redlock.Token) database {
	d.ctx = lockctx.WithHolder(d.ctx, token, lockctx.NewHolder(token, name))
	return d
}

// withRowGuard returns a copy of d that uses table, in the dialect of its database.
func (d database) withRowGuard(table fence.SQL) database {
	d.guard = table
	if d.driver == "mysql" {
		d.guard = fence.MySQL(table)
	}
	return d
}

// migrationIn returns the statement that a guard's error tells its reader to run.
func (d database) migrationIn(err error) string {
	d.Helper()
	require.Error(d, err)
	require.NotErrorIs(d, err, fence.ErrStale)
	statement := regexp.MustCompile(`ALTER TABLE \S+ ADD COLUMN \S+ VARCHAR\(40\)`).FindString(err.Error())
	require.NotEmpty(d, statement, "the statement in: %v", err)
	return statement
}

// rowOperations use invoice1. Only Set changes its state, to "sent".
var rowOperations = map[string]func(database, fence.Queryer, redlock.Token) error{
	"Get": func(d database, on fence.Queryer, token redlock.Token) error {
		_, err := d.get(on, invoice1, token)
		return err
	},
	"GetForUpdate": func(d database, on fence.Queryer, token redlock.Token) error {
		return d.getForUpdate(on, invoice1, token)
	},
	"Set": func(d database, on fence.Queryer, token redlock.Token) error {
		return d.set(on, invoice1, token, "sent")
	},
}

// resetInvoice gives invoice1 its initial values and this token, without a holder.
func (d database) resetInvoice(token redlock.Token) {
	d.Helper()
	d.exec(fmt.Sprintf(`UPDATE invoice SET state = 'open', total = %d, token = %d, token_holder = NULL WHERE id = 1`,
		initialTotal, token))
}

// requireSecondHolderRefused checks that no operation of d can use token, or see or change invoice1.
func (d database) requireSecondHolderRefused(token redlock.Token) {
	d.Helper()
	state, err := d.get(d.db, invoice1, token)
	d.requireStale(err, token, token)
	assert.Empty(d, state, "a refused Get should return no data")
	d.requireStale(d.getForUpdate(d.db, invoice1, token), token, token)
	d.requireStale(d.set(d.db, invoice1, token, "void"), token, token)
	var voided int
	require.NoError(d, d.db.QueryRow(`SELECT count(*) FROM invoice WHERE state = 'void'`).Scan(&voided))
	assert.Zero(d, voided)
}

// If the row already has holderToken, a bare caller has stored it, and the first holder must claim it.
func testRowKeepsFirstHolder(d database) {
	for name, operation := range rowOperations {
		for _, stored := range []redlock.Token{predecessorToken, holderToken} {
			d.subtest(fmt.Sprint(name, " after ", stored), func(d database) {
				first, second := d.asHolder("first", holderToken), d.asHolder("second", holderToken)
				d.resetInvoice(stored)

				require.NoError(d, operation(first, d.db, holderToken))
				second.requireSecondHolderRefused(holderToken)

				for _, again := range rowOperations {
					require.NoError(d, again(first, d.db, holderToken), "a retry")
					require.NoError(d, again(d, d.db, holderToken), "a bare token")
					second.requireSecondHolderRefused(holderToken)
				}
				require.NoError(d, operation(d.asHolder("second", successorToken), d.db, successorToken))
				d.requireStale(operation(first, d.db, holderToken), holderToken, successorToken)
			})
		}
	}
}

func testRowHolderOfAnotherToken(d database) {
	for name, operation := range rowOperations {
		d.subtest(name, func(d database) {
			// A bare token leaves the holder of 3 in place, which begins with the same digit as 33.
			d.resetInvoice(0)
			require.NoError(d, operation(d.asHolder("earlier", 3), d.db, 3))
			require.NoError(d, operation(d, d.db, 33))
			require.NoError(d, operation(d.asHolder("first", 33), d.db, 33))
			d.asHolder("second", 33).requireSecondHolderRefused(33)

			// An operator lowers the token, and leaves the holder of 33 in place.
			d.exec(`UPDATE invoice SET token = 0`)
			require.NoError(d, operation(d.asHolder("second", 3), d.db, 3))
			require.NoError(d, operation(d.asHolder("first", 33), d.db, 33))
			d.exec(`UPDATE invoice SET token = 0`)
			require.NoError(d, operation(d.asHolder("second", 33), d.db, 33))
		})
	}
}

// Outside a transaction, a rival with the same token writes before each of the operation's statements in turn.
func testRacingRowHolders(d database) {
	for name, operation := range rowOperations {
		for _, stored := range []redlock.Token{predecessorToken, holderToken} {
			d.subtest(fmt.Sprint(name, " after ", stored), func(d database) {
				holder, rival := d.asHolder("holder", holderToken), d.asHolder("rival", holderToken)
				for statement := 1; ; statement++ {
					d.resetInvoice(stored)
					var rivalErr error
					db := &pausingQueryer{Queryer: d.db, beforeStatement: statement, meanwhile: func() {
						rivalErr = rival.set(d.db, invoice1, holderToken, "paid")
					}}

					err := operation(holder, db, holderToken)

					if db.statements < statement {
						require.NoError(d, err, "without a rival")
						return
					}
					if rivalErr == nil {
						d.requireStale(err, holderToken, holderToken)
						rival.assertState(d.db, invoice1, holderToken, "paid")
					} else {
						d.requireStale(rivalErr, holderToken, holderToken)
						require.NoError(d, err, "the rival was refused before statement %d", statement)
					}
				}
			})
		}
	}
}

// In the transaction's snapshot, the token has no holder yet.
func testRowHolderInOldSnapshot(d database) {
	for name, operation := range rowOperations {
		d.subtest(name, func(d database) {
			d.resetInvoice(holderToken)
			tx := d.begin(readWrite)
			require.NoError(d, tx.QueryRowContext(d.ctx, `SELECT token FROM invoice WHERE id = 1`).Scan(new(int)))
			d.asHolder("first", holderToken).assertState(d.db, invoice1, holderToken, "open")

			err := operation(d.asHolder("second", holderToken), tx, holderToken)

			assert.True(d, isStaleOrConflict(err), "got %v, want a refusal", err)
		})
	}
}

// SQLite reads an unknown name in double quotes as a string. PostgreSQL answers no further statement
// in a transaction after an error.
func testMissingHolderColumn(d database) {
	marks := map[string][]string{
		"postgres": {"token", `"Token"`},
		"mysql":    {"token", "`Token`"},
		"sqlite3":  {"token", `"Token"`, "`Token`", "[Token]"},
	}
	for _, mark := range marks[d.driver] {
		for name, operation := range rowOperations {
			d.subtest(mark+"/"+name, func(d database) {
				table := invoices
				table.Mark = mark
				d = d.withRowGuard(table)
				first := d.asHolder("first", holderToken)
				d.exec(`DROP TABLE invoice`)
				d.exec(`CREATE TABLE invoice (id BIGINT PRIMARY KEY, state TEXT, total BIGINT, ` + mark + ` BIGINT)`)
				d.exec(fmt.Sprintf(`INSERT INTO invoice VALUES (1, 'open', 10, %d)`, holderToken))
				want := "ALTER TABLE invoice ADD COLUMN " + strings.Replace(mark, "oken", "oken_holder", 1) + " VARCHAR(40)"

				tx := d.begin(readWrite)
				assert.Equal(d, want, d.migrationIn(operation(first, tx, holderToken)), "in a transaction")
				require.NoError(d, tx.Rollback())
				assert.Equal(d, want, d.migrationIn(operation(first, d.db, holderToken)))
				d.assertState(d.db, invoice1, holderToken, "open") // a bare token needs no column

				d.exec(want)
				require.NoError(d, operation(first, d.db, holderToken))
				d.asHolder("second", holderToken).requireSecondHolderRefused(holderToken)
			})
		}
	}
}

// The guard must either work as usual, or fail without writing and name the column.
func testHolderColumnTypes(d database) {
	const token = 1796131690326815           // its holders have 33 characters
	servers := []string{"postgres", "mysql"} // SQLite stores any text in any column
	tests := []struct {
		columnType string
		onlyOn     string
		failsOn    []string
	}{
		{columnType: "TEXT"},
		{columnType: "CHAR(40)"},
		{columnType: "VARCHAR(40) NOT NULL DEFAULT ''"},
		{columnType: "BINARY(40)", onlyOn: "mysql"},
		{columnType: "VARCHAR(32)", failsOn: servers},
		{columnType: "VARCHAR(10)", failsOn: servers},
		{columnType: "BIGINT", failsOn: servers},
		{columnType: "DATE", onlyOn: "mysql", failsOn: servers},
		{columnType: "BYTEA", onlyOn: "postgres", failsOn: servers},
		{columnType: "UUID", onlyOn: "postgres", failsOn: servers},
	}
	for _, test := range tests {
		if test.onlyOn != "" && test.onlyOn != d.driver {
			continue
		}
		d.subtest(test.columnType, func(d database) {
			d.exec(`ALTER TABLE invoice DROP COLUMN token_holder`)
			d.exec(`ALTER TABLE invoice ADD COLUMN token_holder ` + test.columnType)
			d.exec(`UPDATE invoice SET state = 'open', token = 0`)
			first := d.asHolder("first", token)

			for name, operation := range rowOperations {
				err := operation(first, d.db, token)

				if slices.Contains(test.failsOn, d.driver) {
					require.ErrorContains(d, err, "token_holder must be a VARCHAR(40)", name)
					d.assertState(d.db, invoice1, token, "open")
				} else {
					require.NoError(d, err, name)
					d.asHolder("second", token).requireSecondHolderRefused(token)
				}
			}
		})
	}
}
