package sql_test

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	gormpostgres "gorm.io/driver/postgres"
	"gorm.io/gorm"
	"gorm.io/gorm/logger"

	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// These tests run the manual's recipes, which are in recipes_test.go, under redlocktest.Explore. Explore
// runs a call in two processes, with pauses and delayed requests, and fails if no serial order of the two
// explains the final rows.

// A recipeCall is what each of the two processes runs. n is 1 in the first process and 2 in the second.
// Recipes use n as an amount or as a guest, so that the final rows show whose change took effect.
type recipeCall func(ctx context.Context, p *redlocktest.Process, db *sql.DB, n int) error

// underLock returns a call that does the work under one lock.
func underLock(
	work func(ctx context.Context, db *sql.DB, l *redlock.Lock, n int) error, opts ...redlock.Option,
) recipeCall {
	return func(ctx context.Context, p *redlocktest.Process, db *sql.DB, n int) error {
		return p.Client.Do(ctx, "lock:item:mug", func(ctx context.Context, l *redlock.Lock) error {
			return work(ctx, db, l, n)
		}, opts...)
	}
}

// recipes lists what the manual recommends, and the wrong variants that it warns against. SQLite is
// much faster than PostgreSQL, but runs one writing transaction at a time, which would hide a missing
// guard in a transaction.
var recipes = []struct {
	name, driver string
	wrong        bool
	call         recipeCall
}{
	{name: "the first example", driver: "sqlite3", call: runFirstExample},
	{name: "a token in both statements", driver: "sqlite3", call: underLock(depositAfterGuardedRead)},
	{name: "a token only in the write", driver: "sqlite3", wrong: true, call: underLock(depositAfterPlainRead)},

	{name: "a guarded insert", driver: "postgres", call: guardedTransaction(withItem, book)},
	{name: "an insert in a plain transaction", driver: "postgres", wrong: true, call: plainTransaction(book)},
	{name: "a guarded delete", driver: "postgres", call: guardedTransaction(withItemFromREADME, cancelUnlessLast)},
	{name: "a delete in a plain transaction", driver: "postgres", wrong: true, call: plainTransaction(cancelUnlessLast)},

	{name: "a token for each row", driver: "sqlite3", call: moveCupsToMugs},
	{name: "a row for each slot", driver: "sqlite3", call: underLock(sellInSlot, redlock.WithSlots(2))},
	{name: "a reader and a writer", driver: "postgres", call: readBesideWriter},
	{name: "readers that write", driver: "sqlite3", wrong: true, call: underLock(sellInSlot, redlock.WithShared())},

	{name: "GORM in a guarded transaction", driver: "postgres", call: withGORM(sellWithGORM)},
	{name: "Updates of GORM", driver: "postgres", call: withGORM(sellAndStore(storeWithUpdates))},
	{name: "Save of GORM", driver: "postgres", wrong: true, call: withGORM(sellAndStore(storeWithSave))},
}

func runFirstExample(ctx context.Context, p *redlocktest.Process, db *sql.DB, _ int) error {
	return firstExample(ctx, p.Client, db)
}

func depositAfterGuardedRead(ctx context.Context, db *sql.DB, l *redlock.Lock, n int) error {
	return deposit(ctx, db, l.Token(), n)
}

// depositAfterPlainRead is wrong, because its read stores no token, so the previous holder can still write
// after the read.
func depositAfterPlainRead(ctx context.Context, db *sql.DB, l *redlock.Lock, n int) error {
	var total int
	if err := db.QueryRowContext(ctx, `SELECT total FROM account WHERE id = 1`).Scan(&total); err != nil {
		return err
	}
	const write = `UPDATE account SET token = $1, total = $2 WHERE id = $3 AND token <= $1`
	const accountID = 1
	return changeOneRow(ctx, db, write, l.Token(), total+n, accountID)
}

func moveCupsToMugs(ctx context.Context, p *redlocktest.Process, db *sql.DB, n int) error {
	return moveStock(ctx, p.Client, db, map[string]int{"cup": -n, "mug": n})
}

// readBesideWriter reads the stock in the first process, and sells a mug in the second.
func readBesideWriter(ctx context.Context, p *redlocktest.Process, db *sql.DB, n int) error {
	if n == 2 {
		return firstExample(ctx, p.Client, db)
	}
	return p.Client.Do(ctx, "lock:item:mug", func(ctx context.Context, l *redlock.Lock) error {
		stock, err := readInSnapshot(ctx, db, l.Token())
		p.Observe(stock)
		return err
	}, redlock.WithShared())
}

// guardedTransaction returns a call that does the work inside a variant of withItem.
func guardedTransaction(withItem handler, work func(context.Context, *sql.Tx, int) error) recipeCall {
	return func(ctx context.Context, p *redlocktest.Process, db *sql.DB, n int) error {
		return withItem(ctx, p.Client, db, "mug", func(ctx context.Context, tx *sql.Tx) error {
			return work(ctx, tx, n)
		})
	}
}

// plainTransaction returns a call that does the work under the lock, but without a guard.
func plainTransaction(work func(context.Context, *sql.Tx, int) error) recipeCall {
	return underLock(func(ctx context.Context, db *sql.DB, _ *redlock.Lock, n int) error {
		return inPlainTransaction(ctx, db, func(tx *sql.Tx) error { return work(ctx, tx, n) })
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

// book gives a seat to a guest, if it is free. Without a guard, two guests can both find it free.
func book(ctx context.Context, tx *sql.Tx, guest int) error {
	_, err := tx.ExecContext(ctx,
		`INSERT INTO booking SELECT 'window', $1 WHERE NOT EXISTS (SELECT 1 FROM booking WHERE seat = 'window')`,
		fmt.Sprint(guest))
	return err
}

// cancelUnlessLast deletes the booking of a guest, if another one remains.
// Without a guard, each of the two guests can see the other's booking, and both are deleted.
func cancelUnlessLast(ctx context.Context, tx *sql.Tx, guest int) error {
	_, err := tx.ExecContext(ctx,
		`DELETE FROM booking WHERE guest = $1 AND (SELECT count(*) FROM booking) > 1`, fmt.Sprint(guest))
	return err
}

type gormWork func(ctx context.Context, db *gorm.DB, l *redlock.Lock, n int) error

// withGORM returns a call that does the work under the lock, through GORM.
func withGORM(work gormWork) recipeCall {
	return underLock(func(ctx context.Context, db *sql.DB, l *redlock.Lock, n int) error {
		orm, err := gormOver(db)
		if err != nil {
			return err
		}
		return work(ctx, orm, l, n)
	})
}

// gormOver wraps db in GORM. It turns off optional statements, so that Explore has fewer steps to try.
func gormOver(db *sql.DB) (*gorm.DB, error) {
	config := &gorm.Config{Logger: logger.Discard, DisableAutomaticPing: true, SkipDefaultTransaction: true}
	return gorm.Open(gormpostgres.New(gormpostgres.Config{Conn: db}), config)
}

// sellAndStore reads through the guard, and lets GORM write with the token in its condition.
func sellAndStore(store func(guard *gorm.DB, mug *itemModel) *gorm.DB) gormWork {
	return func(ctx context.Context, db *gorm.DB, l *redlock.Lock, n int) error {
		mug := itemModel{Name: "mug", Token: l.Token()}
		if err := items.Get(ctx, db.Statement.ConnPool, "mug", l.Token(), &mug.Stock); err != nil {
			return err
		}
		mug.Stock -= n
		result := store(db.WithContext(ctx).Where("token <= ?", l.Token()), &mug)
		if result.Error == nil && result.RowsAffected == 0 {
			return fence.ErrStale
		}
		return result.Error
	}
}

func storeWithUpdates(guard *gorm.DB, mug *itemModel) *gorm.DB { return guard.Select("*").Updates(mug) }

// storeWithSave is wrong, because Save falls back to an upsert when the token condition matches no row.
func storeWithSave(guard *gorm.DB, mug *itemModel) *gorm.DB { return guard.Save(mug) }

func TestDocumentedRecipesPassExplore(t *testing.T) {
	server := postgresDSN(t)
	for i, recipe := range recipes {
		t.Run(recipe.name, func(t *testing.T) {
			t.Parallel()
			var db *sql.DB
			var dsn string
			if recipe.driver == "postgres" {
				db, dsn = newRecipeSchema(t, server, fmt.Sprint("recipe", i))
			} else {
				db, dsn = newRecipeSQLite(t)
			}
			call := func(n int) func(context.Context, *redlocktest.Process) error {
				return func(ctx context.Context, p *redlocktest.Process) error {
					return recipe.call(ctx, p, p.OpenDB(recipe.driver, dsn), n)
				}
			}

			report := &recipeReport{TB: t}
			redlocktest.Explore(report, redlocktest.Scenario{
				A: call(1),
				B: call(2),
				Reset: func() error {
					_, err := db.Exec(resetRecipes)
					return err
				},
				State: func() (any, error) { return readRecipeState(db) },
			})

			if recipe.wrong {
				assert.NotEmpty(t, report.failure, "Explore should find the bug")
			} else {
				assert.Empty(t, report.failure)
			}
		})
	}
}

func TestRecipeForMySQLPassesExplore(t *testing.T) {
	db, dsn := newItemsOnMariaDB(t)
	sell := func(n int) func(context.Context, *redlocktest.Process) error {
		return func(ctx context.Context, p *redlocktest.Process) error {
			items, db := fence.MySQL(items), p.OpenDB("mysql", dsn)
			return p.Client.Do(ctx, "lock:item:mug", func(ctx context.Context, l *redlock.Lock) error {
				var stock int
				if err := items.Get(ctx, db, "mug", l.Token(), &stock); err != nil {
					return err
				}
				return items.Set(ctx, db, "mug", l.Token(), stock-n)
			})
		}
	}

	redlocktest.Explore(t, redlocktest.Scenario{
		A: sell(1),
		B: sell(2),
		Reset: func() error {
			_, err := db.Exec(`UPDATE item SET stock = 10`)
			return err
		},
		State: func() (any, error) {
			var stock int
			err := db.QueryRow(`SELECT stock FROM item`).Scan(&stock)
			return stock, err
		},
	})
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
	dsn = server + " search_path=" + schema
	db = openDB(t, "postgres", dsn)
	mustExec(t, db, "CREATE SCHEMA "+schema, tokens.CreateStatement(), strings.Join(recipeSchema, "; "), resetRecipes)
	return db, dsn
}

// newRecipeSQLite creates and fills the tables in SQLite.
func newRecipeSQLite(t *testing.T) (db *sql.DB, dsn string) {
	dsn = sqliteDSN(t)
	db = openDB(t, "sqlite3", dsn)
	mustExec(t, db, fence.SQLiteTable("lock_tokens").CreateStatement(), strings.Join(recipeSchema, "; "), resetRecipes)
	return db, dsn
}

// This test shows why the manual warns against Save. The stale holder's condition matches no row, and yet
// its write succeeds.
func TestGORMSaveTurnsARefusedUpdateIntoAnUpsert(t *testing.T) {
	const successorStock = 8
	db, _ := newRecipeSchema(t, postgresDSN(t), "save")
	require.NoError(t, items.Set(t.Context(), db, "mug", successorToken, successorStock))
	orm, err := gormOver(db)
	require.NoError(t, err)
	stale := itemModel{Name: "mug", Stock: 9, Token: holderToken}

	result := orm.Where("token <= ?", stale.Token).Save(&stale)

	require.NoError(t, result.Error)
	assert.Equal(t, int64(1), result.RowsAffected)
	var row itemModel
	require.NoError(t, orm.First(&row, "name = 'mug'").Error)
	assert.Equal(t, stale, row, "Save overwrites the later holder's row")
}

// Each holder pauses in its transaction, after the guard has locked the row.
func TestPausedTransactionBlocksSuccessorsUntilTheServerAbortsIt(t *testing.T) {
	openPostgres := func(t *testing.T) (*sql.DB, guard) {
		db, _ := newRecipeSchema(t, postgresDSN(t), "idle")
		return db, items
	}
	openMariaDB := func(t *testing.T) (*sql.DB, guard) {
		db, _ := newItemsOnMariaDB(t)
		return db, fence.MySQL(items)
	}

	tests := map[string]struct {
		open                   func(t *testing.T) (*sql.DB, guard)
		lockTimeout, idleLimit string
	}{
		"PostgreSQL": {
			open:        openPostgres,
			lockTimeout: `SET LOCAL lock_timeout = '100ms'`,
			idleLimit:   `SET idle_in_transaction_session_timeout = '100ms'`,
		},
		"MariaDB": {
			open:        openMariaDB,
			lockTimeout: `SET innodb_lock_wait_timeout = 0`,
			idleLimit:   `SET idle_transaction_timeout = 1`,
		},
		"MariaDB with the setting of MySQL": {
			open:        openMariaDB,
			lockTimeout: `SET innodb_lock_wait_timeout = 0`,
			idleLimit:   `SET wait_timeout = 1`,
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			db, table := test.open(t)
			ctx := testenv.Bounded(t)
			db.SetMaxIdleConns(0) // so that no setting outlives its transaction
			begin := func() *sql.Tx {
				tx, err := db.BeginTx(ctx, nil)
				require.NoError(t, err)
				t.Cleanup(func() { tx.Rollback() })
				return tx
			}

			// While the transaction is open, each successor times out waiting for the row.
			paused := begin()
			require.NoError(t, table.Set(ctx, paused, "mug", holderToken, initialMugs-1))
			for _, token := range []redlock.Token{successorToken, successorToken + 1} {
				successor := begin()
				mustExec(t, successor, test.lockTimeout)
				err := table.GetForUpdate(ctx, successor, "mug", token, new(int))
				require.ErrorContains(t, err, "timeout")
				require.NoError(t, successor.Rollback())
			}

			// An idle timeout makes the server roll it back, which frees the row.
			mustExec(t, paused, test.idleLimit)
			var stock int
			require.NoError(t, table.GetForUpdate(ctx, db, "mug", successorToken+2, &stock))
			assert.Equal(t, initialMugs, stock, "the paused holder's write should have been rolled back")
			assert.Error(t, paused.Commit())
		})
	}
}

// newItemsOnMariaDB starts a server whose item table has ten mugs.
func newItemsOnMariaDB(t *testing.T) (db *sql.DB, dsn string) {
	dsn = mariaDSN(t)
	db = openDB(t, "mysql", dsn)
	mustExec(t, db, createItemTable, `INSERT INTO item (name, stock) VALUES ('mug', 10)`)
	return db, dsn
}
