package sql_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock/fence"
)

func TestMySQLChangesTimestampsOnlyWithTheData(t *testing.T) {
	const past = "'2001-01-01 00:00:00'"
	dsn := mariaDSN(t)
	settings := []string{"", "sql_mode=''", "sql_mode='ANSI'", "sql_mode='ORACLE'", "sql_quote_show_create=0", foundRowsAsText}
	for _, setting := range settings {
		t.Run(setting, func(t *testing.T) {
			d := openDatabase(t, setup{driver: "mysql", dsn: dsn + "?" + setting, guard: fence.MySQL(invoices)})
			// The generated column cannot be assigned, and its comment only looks like a definition.
			d.exec("ALTER TABLE invoice" +
				" ADD updated TIMESTAMP NOT NULL DEFAULT " + past + " ON UPDATE CURRENT_TIMESTAMP," +
				" ADD `it's ``new``?` DATETIME(6) DEFAULT " + past + " ON UPDATE NOW(6)," +
				" ADD later DATETIME AS (`it's ``new``?`) COMMENT 'it''s not ON UPDATE current_timestamp()'")
			unchanged := func() (count int) {
				query := "SELECT (updated = " + past + ") + (later = " + past + ") FROM invoice WHERE id = 1"
				require.NoError(t, d.db.QueryRow(query).Scan(&count))
				return count
			}

			d.assertState(d.db, invoice1, 1, "open")
			assert.Equal(t, 2, unchanged(), "after Get")

			require.NoError(t, d.getForUpdate(d.db, invoice1, 2))
			assert.Equal(t, 2, unchanged(), "after GetForUpdate")

			require.NoError(t, d.guard.Set(d.ctx, d.db, invoice1, 3, "open", initialTotal))
			assert.Equal(t, 2, unchanged(), "after a Set of the same values")

			require.NoError(t, d.set(d.db, invoice1, 4, "sent"))
			assert.Zero(t, unchanged(), "after a Set of new values")
		})
	}

	t.Run("a view", func(t *testing.T) {
		view := fence.MySQL(invoices)
		view.Table = "invoice_view"
		d := openDatabase(t, setup{driver: "mysql", dsn: dsn, guard: view})
		d.exec(`CREATE VIEW invoice_view AS SELECT * FROM invoice`)

		require.NoError(t, d.set(d.db, invoice1, holderToken, "sent"))

		d.assertFirstInvoice(invoice{state: "sent", total: writtenTotal, token: holderToken})
	})

	// A snapshot from the first row would hide what the second row's previous holder has written.
	t.Run("the search for timestamps takes no snapshot", func(t *testing.T) {
		d := openDatabase(t, setup{driver: "mysql", dsn: dsn, guard: fence.MySQL(invoices)})
		tx := d.begin(readWrite)
		require.NoError(t, d.getForUpdate(tx, invoice1, holderToken))
		d.exec(`UPDATE invoice SET state = 'sent' WHERE id = 3`)

		var state string
		require.NoError(t, tx.QueryRow(`SELECT state FROM invoice WHERE id = 3`).Scan(&state))

		assert.Equal(t, "sent", state)
	})
}
