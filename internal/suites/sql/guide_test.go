package sql_test

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	gormpostgres "gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// These tests run the manual's recipes, which are in recipes_test.go, under redlocktest.Explore. Explore
// runs a call in two processes, with pauses and delayed requests, and fails if no serial order of the two
// explains the final rows.

// The table lists what the manual recommends, and the wrong variants that it warns against. SQLite is
// much faster than PostgreSQL, but runs one writing transaction at a time, which would hide a missing
// guard in a transaction.
func TestDocumentedRecipesPassExplore(t *testing.T) {
	server := postgresDSN(t)
	tests := []struct {
		name, driver string
		call         func(context.Context, recipeProcess) error
		wantBug      bool
	}{
		{name: "the first example", driver: "sqlite3", call: runFirstExample},
		{name: "a token in both statements", driver: "sqlite3", call: depositAfterGuardedRead},
		{name: "a token only in the write", driver: "sqlite3", call: depositAfterPlainRead, wantBug: true},

		{name: "a guarded insert", driver: "postgres", call: bookWithGuard},
		{name: "an insert in a plain transaction", driver: "postgres", call: bookWithoutGuard, wantBug: true},
		{name: "a guarded delete", driver: "postgres", call: cancelWithGuard},
		{name: "a delete in a plain transaction", driver: "postgres", call: cancelWithoutGuard, wantBug: true},

		{name: "a token for each row", driver: "sqlite3", call: moveCupsToMugs},
		{name: "a row for each slot", driver: "sqlite3", call: sellAsSlotHolder},
		{name: "a reader and a writer", driver: "postgres", call: readBesideWriter},
		{name: "readers that write", driver: "sqlite3", call: sellAsReader, wantBug: true},

		{name: "GORM in a guarded transaction", driver: "postgres", call: sellWithGORMAfterGuard},
		{name: "Updates of GORM", driver: "postgres", call: sellWithGORMUpdates},
		{name: "Save of GORM", driver: "postgres", call: sellWithGORMSave, wantBug: true},
	}
	for i, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			var admin *sql.DB
			var dsn string
			if test.driver == "postgres" {
				admin, dsn = newRecipeSchema(t, server, fmt.Sprint("recipe", i))
			} else {
				admin, dsn = newRecipeSQLite(t)
			}

			report := &recipeReport{TB: t}
			redlocktest.Explore(report, redlocktest.Scenario{
				A: func(ctx context.Context, p *redlocktest.Process) error {
					db := p.OpenDB(test.driver, dsn)
					return test.call(ctx, recipeProcess{Process: p, db: db, amount: 1, guest: "1", isA: true})
				},
				B: func(ctx context.Context, p *redlocktest.Process) error {
					db := p.OpenDB(test.driver, dsn)
					return test.call(ctx, recipeProcess{Process: p, db: db, amount: 2, guest: "2"})
				},
				Reset: func() error {
					_, err := admin.Exec(resetRecipes)
					return err
				},
				State: func() (any, error) { return readRecipeState(admin) },
			})

			if test.wantBug {
				assert.NotEmpty(t, report.failure, "Explore should find the bug")
			} else {
				assert.Empty(t, report.failure)
			}
		})
	}
}

func TestRecipeForMySQLPassesExplore(t *testing.T) {
	admin, dsn := newItemsOnMariaDB(t)

	redlocktest.Explore(t, redlocktest.Scenario{
		A: func(ctx context.Context, p *redlocktest.Process) error {
			return sellOnMySQL(ctx, recipeProcess{Process: p, db: p.OpenDB("mysql", dsn), amount: 1})
		},
		B: func(ctx context.Context, p *redlocktest.Process) error {
			return sellOnMySQL(ctx, recipeProcess{Process: p, db: p.OpenDB("mysql", dsn), amount: 2})
		},
		Reset: func() error {
			_, err := admin.Exec(`UPDATE item SET stock = 10`)
			return err
		},
		State: func() (any, error) {
			var stock int
			err := admin.QueryRow(`SELECT stock FROM item`).Scan(&stock)
			return stock, err
		},
	})
}

// A recipeProcess is one of Explore's two processes. Their amounts and guests differ, so that the final
// rows show whose change took effect.
type recipeProcess struct {
	*redlocktest.Process
	db     *sql.DB
	amount int    // how much it deposits, moves or sells
	guest  string // for whom it books or cancels a seat
	isA    bool
}

func runFirstExample(ctx context.Context, p recipeProcess) error {
	return firstExample(ctx, p.Client, p.db)
}

func depositAfterGuardedRead(ctx context.Context, p recipeProcess) error {
	return p.Client.Do(ctx, "lock:item:mug", func(ctx context.Context, l *redlock.Lock) error {
		return deposit(ctx, p.db, l.Token(), p.amount)
	})
}

// depositAfterPlainRead is wrong, because its read stores no token, so the previous holder can still write
// after the read.
func depositAfterPlainRead(ctx context.Context, p recipeProcess) error {
	const write = `UPDATE account SET token = $1, total = $2 WHERE id = $3 AND token <= $1`
	const accountID = 1
	return p.Client.Do(ctx, "lock:item:mug", func(ctx context.Context, l *redlock.Lock) error {
		var total int
		if err := p.db.QueryRowContext(ctx, `SELECT total FROM account WHERE id = 1`).Scan(&total); err != nil {
			return err
		}
		return changeOneRow(ctx, p.db, write, l.Token(), total+p.amount, accountID)
	})
}

func bookWithGuard(ctx context.Context, p recipeProcess) error {
	return withItem(ctx, p.Client, p.db, "mug", p.bookIfFree)
}

// bookWithoutGuard is wrong, because two guests can both find the seat free.
func bookWithoutGuard(ctx context.Context, p recipeProcess) error {
	return p.Client.Do(ctx, "lock:item:mug", func(ctx context.Context, _ *redlock.Lock) error {
		return inPlainTransaction(ctx, p.db, func(tx *sql.Tx) error { return p.bookIfFree(ctx, tx) })
	})
}

func (p recipeProcess) bookIfFree(ctx context.Context, tx *sql.Tx) error {
	_, err := tx.ExecContext(ctx,
		`INSERT INTO booking SELECT 'window', $1 WHERE NOT EXISTS (SELECT 1 FROM booking WHERE seat = 'window')`,
		p.guest)
	return err
}

func cancelWithGuard(ctx context.Context, p recipeProcess) error {
	return transactInDo(ctx, p.Client, p.db, "mug", p.cancelUnlessLast)
}

// cancelWithoutGuard is wrong, because each guest can see the other's booking, and then both are deleted.
func cancelWithoutGuard(ctx context.Context, p recipeProcess) error {
	return p.Client.Do(ctx, "lock:item:mug", func(ctx context.Context, _ *redlock.Lock) error {
		return inPlainTransaction(ctx, p.db, func(tx *sql.Tx) error { return p.cancelUnlessLast(ctx, tx) })
	})
}

func (p recipeProcess) cancelUnlessLast(ctx context.Context, tx *sql.Tx) error {
	_, err := tx.ExecContext(ctx,
		`DELETE FROM booking WHERE guest = $1 AND (SELECT count(*) FROM booking) > 1`, p.guest)
	return err
}

func moveCupsToMugs(ctx context.Context, p recipeProcess) error {
	return moveStock(ctx, p.Client, p.db, map[string]int{"cup": -p.amount, "mug": p.amount})
}

func sellAsSlotHolder(ctx context.Context, p recipeProcess) error {
	return p.Client.Do(ctx, "lock:item:mug", func(ctx context.Context, l *redlock.Lock) error {
		return sellInSlot(ctx, p.db, l, p.amount)
	}, redlock.WithSlots(2))
}

// readBesideWriter reads the stock in process A, and sells a mug in process B.
func readBesideWriter(ctx context.Context, p recipeProcess) error {
	if !p.isA {
		return firstExample(ctx, p.Client, p.db)
	}
	return p.Client.Do(ctx, "lock:item:mug", func(ctx context.Context, l *redlock.Lock) error {
		stock, err := readInSnapshot(ctx, p.db, l.Token())
		p.Observe(stock)
		return err
	}, redlock.WithShared())
}

// sellAsReader is wrong, because readers share a token, so with bare tokens the guard refuses neither write.
func sellAsReader(ctx context.Context, p recipeProcess) error {
	return p.Client.Do(ctx, "lock:item:mug", func(ctx context.Context, l *redlock.Lock) error {
		return sellInSlot(redlock.WithoutLocks(ctx), p.db, l, p.amount)
	}, redlock.WithShared())
}

func sellWithGORMAfterGuard(ctx context.Context, p recipeProcess) error {
	return p.Client.Do(ctx, "lock:item:mug", func(ctx context.Context, l *redlock.Lock) error {
		orm, err := gormOver(p.db)
		if err != nil {
			return err
		}
		return sellWithGORM(ctx, orm, l, p.amount)
	})
}

func sellWithGORMUpdates(ctx context.Context, p recipeProcess) error {
	return p.Client.Do(ctx, "lock:item:mug", func(ctx context.Context, l *redlock.Lock) error {
		orm, err := gormOver(p.db)
		if err != nil {
			return err
		}
		mug := itemModel{Name: "mug", Token: l.Token()}
		if err := items.Get(ctx, orm.Statement.ConnPool, "mug", l.Token(), &mug.Stock); err != nil {
			return err
		}
		mug.Stock -= p.amount
		return staleIfNoRowChanged(orm.WithContext(ctx).Where("token <= ?", l.Token()).Select("*").Updates(&mug))
	})
}

// sellWithGORMSave is wrong, because Save falls back to an upsert when the token condition matches no row.
func sellWithGORMSave(ctx context.Context, p recipeProcess) error {
	return p.Client.Do(ctx, "lock:item:mug", func(ctx context.Context, l *redlock.Lock) error {
		orm, err := gormOver(p.db)
		if err != nil {
			return err
		}
		mug := itemModel{Name: "mug", Token: l.Token()}
		if err := items.Get(ctx, orm.Statement.ConnPool, "mug", l.Token(), &mug.Stock); err != nil {
			return err
		}
		mug.Stock -= p.amount
		return staleIfNoRowChanged(orm.WithContext(ctx).Where("token <= ?", l.Token()).Save(&mug))
	})
}

func staleIfNoRowChanged(result *gorm.DB) error {
	if result.Error == nil && result.RowsAffected == 0 {
		return fence.ErrStale
	}
	return result.Error
}

func sellOnMySQL(ctx context.Context, p recipeProcess) error {
	mysqlItems := fence.MySQL(items)
	return p.Client.Do(ctx, "lock:item:mug", func(ctx context.Context, l *redlock.Lock) error {
		var stock int
		if err := mysqlItems.Get(ctx, p.db, "mug", l.Token(), &stock); err != nil {
			return err
		}
		return mysqlItems.Set(ctx, p.db, "mug", l.Token(), stock-p.amount)
	})
}

// inPlainTransaction runs work in an ordinary transaction.
func inPlainTransaction(ctx context.Context, db *sql.DB, work func(*sql.Tx) error) error {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	if err := work(tx); err != nil {
		return err
	}
	return tx.Commit()
}

// gormOver wraps db in GORM. It turns off optional statements, so that Explore has fewer steps to try.
func gormOver(db *sql.DB) (*gorm.DB, error) {
	config := &gorm.Config{Logger: logger.Discard, DisableAutomaticPing: true, SkipDefaultTransaction: true}
	return gorm.Open(gormpostgres.New(gormpostgres.Config{Conn: db}), config)
}

// initialMugs is the stock that resetRecipes and newItemsOnMariaDB insert.
const initialMugs = 10

// resetRecipes restores the rows with which each recipe starts.
const resetRecipes = `DELETE FROM item; DELETE FROM lock_tokens; DELETE FROM booking; DELETE FROM account;
	INSERT INTO item (name, stock) VALUES ('mug', 10), ('cup', 10), ('slot 0', 10), ('slot 1', 10);
	INSERT INTO booking VALUES ('aisle', '1'), ('middle', '2');
	INSERT INTO account (id, total) VALUES (1, 100)`

// readRecipeState returns the rows of all tables, without their tokens.
func readRecipeState(db *sql.DB) (state []string, err error) {
	rows, err := db.Query(`SELECT name || ' ' || stock FROM item UNION ALL SELECT seat || ' ' || guest FROM booking
		UNION ALL SELECT 'account ' || total FROM account ORDER BY 1`)
	if err != nil {
		return nil, err
	}
	defer rows.Close()
	for rows.Next() {
		var row string
		if err := rows.Scan(&row); err != nil {
			return nil, err
		}
		state = append(state, row)
	}
	return state, rows.Err()
}

// A recipeReport records Explore's failure message instead of failing the test.
type recipeReport struct {
	testing.TB
	failure string
}

func (r *recipeReport) Errorf(format string, args ...any) { r.failure = fmt.Sprintf(format, args...) }

// newRecipeSchema creates and fills the tables in a schema of their own.
func newRecipeSchema(t *testing.T, server, schema string) (db *sql.DB, dsn string) {
	t.Helper()
	dsn = server + " search_path=" + schema
	db = openDB(t, "postgres", dsn)
	mustExec(t, db, "CREATE SCHEMA "+schema, tokens.CreateStatement(), strings.Join(recipeSchema, "; "), resetRecipes)
	return db, dsn
}

// newRecipeSQLite creates and fills the tables in SQLite.
func newRecipeSQLite(t *testing.T) (db *sql.DB, dsn string) {
	t.Helper()
	dsn = sqliteDSN(t)
	db = openDB(t, "sqlite3", dsn)
	mustExec(t, db, fence.SQLiteTable("lock_tokens").CreateStatement(), strings.Join(recipeSchema, "; "), resetRecipes)
	return db, dsn
}

// newItemsOnMariaDB starts a server whose item table has ten mugs.
func newItemsOnMariaDB(t *testing.T) (db *sql.DB, dsn string) {
	t.Helper()
	dsn = mariaDSN(t)
	db = openDB(t, "mysql", dsn)
	mustExec(t, db, createItemTable, `INSERT INTO item (name, stock) VALUES ('mug', 10)`)
	return db, dsn
}
