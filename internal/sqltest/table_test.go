package sqltest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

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
	testTable(t, fence.MySQLTable("lock_tokens"),
		setup{name: "read committed", driver: "mysql", dsn: dsn + "?tx_isolation='READ-COMMITTED'"},
		setup{name: "repeatable read", driver: "mysql", dsn: dsn + "?innodb_snapshot_isolation=OFF"},
		setup{name: "serializable", driver: "mysql", dsn: dsn + "?tx_isolation='SERIALIZABLE'&innodb_snapshot_isolation=OFF"},
		setup{name: "lax sql_mode", driver: "mysql", dsn: dsn + "?sql_mode=''&innodb_snapshot_isolation=OFF"},
		setup{name: "found rows as text", driver: "mysql", dsn: dsn + "?clientFoundRows=true&interpolateParams=true&innodb_snapshot_isolation=OFF"})

	t.Run("snapshot isolation refuses a transaction that has read before its guard", func(t *testing.T) {
		d := openTokenTable(t, setup{driver: "mysql", dsn: dsn + "?innodb_snapshot_isolation=ON"}, fence.MySQLTable("lock_tokens"))
		earlier, _ := d.holder(d.ctx, "a")
		must(t, d.guardAndCommit(earlier))
		tx := d.begin(false)
		must(t, tx.QueryRow(`SELECT total FROM invoice WHERE id = 1`).Scan(new(int)))
		must(t, d.guardAndCommit(earlier))
		later, _ := d.holder(d.ctx, "a")
		if err := d.tokens.Guard(later, tx); !isConflict(err) {
			t.Errorf("got %v, want a conflict", err)
		}
	})
}

func TestTableOnSQLite(t *testing.T) {
	testTable(t, fence.SQLiteTable("lock_tokens"), setup{name: "wal", driver: "sqlite3", dsn: sqliteDSN(t)})
}

// A tokenTable is a database with an empty table of tokens. In its setup, snapshots means that the
// database refuses a transaction that has waited for a row, because its snapshot is too old.
type tokenTable struct {
	database
	tokens fence.Table
	locks  *redlocktest.Locks
}

func testTable(t *testing.T, tokens fence.Table, setups ...setup) {
	for _, s := range setups {
		for name, claim := range map[string]func(tokenTable){
			"refuses a holder after a later one":           refusesAfterLaterHolder,
			"refuses a set with one stale lock":            refusesSetWithStaleLock,
			"keeps similar names apart":                    keepsNamesApart,
			"orders readers and writers":                   ordersReadersAndWriters,
			"shows a successor all that it has waited for": showsSuccessorAllWrites,
			"says what to run for a wrong table":           explainsWrongTable,
			"uses the tables of earlier releases":          usesTablesOfReleases,
		} {
			t.Run(s.name+"/"+name, func(t *testing.T) { claim(openTokenTable(t, s, tokens)) })
		}
	}
}

func openTokenTable(t *testing.T, s setup, tokens fence.Table) tokenTable {
	d := tokenTable{open(t, s), tokens, redlocktest.New(t, redlock.WithTTL(time.Hour))}
	d.exec(`DROP TABLE IF EXISTS lock_tokens`)
	for range 2 { // as at each start of a program
		d.exec(tokens.CreateStatement())
	}
	return d
}

// holder takes a lock away from its holder. It returns a context that carries the new grant, and that
// does not end with it, like that of a holder which has not noticed its loss.
func (d tokenTable) holder(parent context.Context, name string, opts ...redlock.Option) (context.Context, redlock.Token) {
	d.Helper()
	d.locks.Expire(name)
	l, err := d.locks.Acquire(parent, name, opts...)
	must(d, err)
	return context.WithoutCancel(l.Context()), l.Token()
}

// guardAndCommit runs a transaction that has only the guard.
func (d tokenTable) guardAndCommit(ctx context.Context) error {
	tx := d.begin(false)
	defer tx.Rollback()
	if err := d.tokens.Guard(ctx, tx); err != nil {
		return err
	}
	return tx.Commit()
}

func refusesAfterLaterHolder(d tokenTable) {
	earlier, earlierToken := d.holder(d.ctx, "a")
	must(d, d.guardAndCommit(earlier))
	must(d, d.guardAndCommit(earlier))
	later, laterToken := d.holder(d.ctx, "a")
	must(d, d.guardAndCommit(later))
	d.wantStale(d.guardAndCommit(earlier), earlierToken, laterToken)
	must(d, d.guardAndCommit(later))
}

func refusesSetWithStaleLock(d tokenTable) {
	all, err := d.locks.AcquireAll(d.ctx, []string{"a", "b", "c"})
	must(d, err)
	set := context.WithoutCancel(all.Context())
	must(d, d.guardAndCommit(set))
	later, laterToken := d.holder(d.ctx, "b")
	must(d, d.guardAndCommit(later))
	d.wantStale(d.guardAndCommit(set), all.Lock("b").Token(), laterToken)
}

func keepsNamesApart(d tokenTable) {
	long := strings.Repeat("x", 500)
	names := []string{"a", "A", "a ", "ä", "😀", "😁", "a\x00", "a\xff", "a'\\", "1", "01", long[:255], long + "1", long + "2"}
	for _, name := range names {
		ctx, _ := d.holder(d.ctx, name)
		must(d, d.guardAndCommit(ctx))
	}
	var rows int
	must(d, d.db.QueryRowContext(d.ctx, `SELECT count(*) FROM lock_tokens`).Scan(&rows))
	if rows != len(names) {
		d.Errorf("%d locks have %d rows", len(names), rows)
	}
}

func ordersReadersAndWriters(d tokenTable) {
	writer, writerToken := d.holder(d.ctx, "a")
	reader, readerToken := d.holder(d.ctx, "a", redlock.WithShared())
	other, err := d.locks.NewClient().Acquire(d.ctx, "a", redlock.WithShared())
	must(d, err)
	must(d, d.guardAndCommit(other.Context()))
	must(d, d.guardAndCommit(reader))
	d.wantStale(d.guardAndCommit(writer), writerToken, readerToken)

	next, nextToken := d.holder(d.ctx, "a")
	must(d, d.guardAndCommit(next))
	d.wantStale(d.guardAndCommit(reader), readerToken, nextToken)
}

// The paused holder's token is in the row before its transaction begins, so that its guard has nothing to
// change. The successor has a second lock, whose row it takes before it waits.
func showsSuccessorAllWrites(d tokenTable) {
	earlier, _ := d.holder(d.ctx, "b")
	must(d, d.guardAndCommit(earlier))
	paused := d.begin(false)
	must(d, d.tokens.Guard(earlier, paused))
	_, err := paused.ExecContext(d.ctx, `UPDATE invoice SET total = 11 WHERE id = 1`)
	must(d, err)

	outer, _ := d.holder(d.ctx, "a")
	later, _ := d.holder(outer, "b")
	successor := d.begin(false)
	var total int
	var reading sync.WaitGroup
	reading.Go(func() {
		if err = d.tokens.Guard(later, successor); err == nil {
			err = successor.QueryRowContext(d.ctx, `SELECT total FROM invoice WHERE id = 1`).Scan(&total)
		}
	})
	d.awaitWaitingTransaction()
	must(d, paused.Commit())
	reading.Wait()

	switch {
	case d.snapshots && (!isConflict(err) || strings.Contains(err.Error(), "CREATE TABLE")):
		d.Errorf("the successor has read %d, %v; want a conflict that does not blame the table", total, err)
	case !d.snapshots && (err != nil || total != 11):
		d.Errorf("the successor has read %d, %v; want 11", total, err)
	}
}

// awaitWaitingTransaction returns when a transaction waits for a row. SQLite does not show that.
func (d tokenTable) awaitWaitingTransaction() {
	count := `SELECT count(*) FROM pg_locks WHERE NOT granted`
	switch d.driver {
	case "sqlite3":
		return
	case "mysql":
		count = `SELECT variable_value FROM information_schema.global_status WHERE variable_name = 'Innodb_row_lock_current_waits'`
	}
	testenv.Eventually(d.T, "a transaction waits", func() bool {
		var waiting int
		must(d, d.db.QueryRowContext(d.ctx, count).Scan(&waiting))
		return waiting > 0
	})
}

func explainsWrongTable(d tokenTable) {
	name, token, uses := "name TEXT PRIMARY KEY", "token BIGINT NOT NULL", ""
	if d.driver == "mysql" {
		name, uses = "name VARBINARY(255) PRIMARY KEY", ", uses BIGINT NOT NULL"
	}
	table := func(columns ...string) string { return "(" + strings.Join(columns, ", ") + uses + ")" }
	wrong := []string{
		"", // no table
		table("id INTEGER", token),
		table(name, "mark BIGINT"),
		table("name VARCHAR(99)", token),
		table("name INTEGER PRIMARY KEY", token),
		table(name, "token FLOAT4"),
	}
	if d.driver == "mysql" {
		ignoresCase := table("name VARCHAR(99) PRIMARY KEY", token)
		wrong = append(wrong, ignoresCase, table(name, token)+" ENGINE=MyISAM")
	} else {
		wrong = append(wrong, table(name, "token TEXT"), table(name, token, "owner TEXT NOT NULL"))
	}
	if d.driver != "sqlite3" { // SQLite has no narrow columns
		wrong = append(wrong, table(name, "token INTEGER"), table("name VARCHAR(2) PRIMARY KEY", token))
	}
	d.db.SetMaxIdleConns(0) // pgx keeps the statements that a connection has prepared for an earlier table
	lower, _ := d.holder(d.ctx, "lock")
	upper, _ := d.holder(d.ctx, "LOCK")
	for _, columns := range wrong {
		d.exec(`DROP TABLE IF EXISTS lock_tokens`)
		if columns != "" {
			d.exec(`CREATE TABLE lock_tokens ` + columns)
		}
		err := cmp.Or(d.guardAndCommit(lower), d.guardAndCommit(upper), d.guardAndCommit(lower))
		if errors.Is(err, fence.ErrStale) || !strings.HasSuffix(fmt.Sprint(err), d.tokens.CreateStatement()) {
			d.Errorf("with the table %q: got %v, want an error that says what to run", columns, err)
		}
	}
}
