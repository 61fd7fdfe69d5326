package sql_test

import (
	"context"
	"database/sql"
	"testing"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// An adder is the code under test. It adds 1 to the stock, in transactions that begin with guard.
type adder struct {
	shop
	guard  func(context.Context, *sql.Tx) error
	tokens fence.Table
}

func (a adder) guarded(ctx context.Context, work func(*sql.Tx) error) error {
	return a.inTransaction(ctx, func(tx *sql.Tx) error {
		if err := a.guard(ctx, tx); err != nil {
			return err
		}
		return work(tx)
	})
}

func (a adder) inOneTransaction(ctx context.Context) error {
	return a.guarded(ctx, func(tx *sql.Tx) error { return a.addPlain(ctx, tx, 0) })
}

// Here the lock of the row is not enough, so only the tokens protect the stock.
func (a adder) inTwoTransactions(ctx context.Context) error {
	var n int
	if err := a.tokens.Transact(ctx, a.db, func(tx *sql.Tx) (err error) { n, err = a.read(ctx, tx); return err }); err != nil {
		return err
	}
	return a.tokens.Transact(ctx, a.db, func(tx *sql.Tx) error { return a.write(ctx, tx, n+1) })
}

// exploreAdder explores one way to add. The story is as for wantVerdict.
func exploreAdder(t *testing.T, driver, dsn string, tokens fence.Table, add func(adder, context.Context) error, story string) {
	t.Helper()
	db, err := sql.Open(driver, dsn)
	must(t, err)
	defer db.Close()
	for _, statement := range []string{`DROP TABLE IF EXISTS lock_tokens`, tokens.CreateStatement()} {
		_, err = db.Exec(statement)
		must(t, err)
	}
	s := stockScenario(t, driver, dsn)
	s.A = func(ctx context.Context, p *redlocktest.Process) error {
		a := adder{
			shop:   shop{db: p.OpenDB(driver, dsn), mysql: driver == "mysql", n: 1},
			tokens: tokens,
			guard:  func(ctx context.Context, tx *sql.Tx) error { return tokens.Guard(ctx, tx) },
		}
		return p.Client.Do(ctx, "stock", func(ctx context.Context, _ *redlock.Lock) error { return add(a, ctx) })
	}
	wantVerdict(t, s, story)
}

const lostUpdate = `UPDATE stock SET`

func TestTablePassesExploreOnPostgreSQL(t *testing.T) {
	t.Parallel()
	exploreAdder(t, "postgres", postgresDSN(t), fence.PostgresTable("lock_tokens"), adder.inTwoTransactions, "")
}

func TestTablePassesExploreOnSQLite(t *testing.T) {
	t.Parallel()
	dsn, tokens := sqliteDSN(t), fence.SQLiteTable("lock_tokens")
	exploreAdder(t, "sqlite3", dsn, tokens, adder.inTwoTransactions, "")

	t.Run("but not if the read comes before Transact", func(t *testing.T) {
		exploreAdder(t, "sqlite3", dsn, tokens, func(a adder, ctx context.Context) error {
			n, err := a.read(ctx, a.db)
			if err != nil {
				return err
			}
			return a.tokens.Transact(ctx, a.db, func(tx *sql.Tx) error { return a.write(ctx, tx, n+1) })
		}, `(?s)\(fence.Table.Guard\).*UPDATE stock SET [^(]*->`) // only the guard's own statements have its name
	})

	t.Run("but not if the reading transaction is rolled back", func(t *testing.T) {
		exploreAdder(t, "sqlite3", dsn, tokens, func(a adder, ctx context.Context) error {
			var n int
			err := a.guarded(ctx, func(tx *sql.Tx) (err error) {
				defer tx.Rollback()
				n, err = a.read(ctx, tx)
				return err
			})
			if err != sql.ErrTxDone {
				return err
			}
			return a.guarded(ctx, func(tx *sql.Tx) error { return a.write(ctx, tx, n+1) })
		}, lostUpdate)
	})
}

func TestTablePassesExploreOnMariaDB(t *testing.T) {
	t.Parallel()
	dsn := mariaDSN(t) + "?innodb_lock_wait_timeout=600&innodb_snapshot_isolation=OFF"
	tokens := fence.MySQLTable("lock_tokens")
	exploreAdder(t, "mysql", dsn, tokens, adder.inTwoTransactions, "")

	// The result of that SELECT is not used, but it fixes the snapshot.
	t.Run("but not after a SELECT", func(t *testing.T) {
		exploreAdder(t, "mysql", dsn, tokens, func(a adder, ctx context.Context) error {
			a.guard = func(ctx context.Context, tx *sql.Tx) error {
				if err := tx.QueryRowContext(ctx, `SELECT id FROM stock WHERE id = 2`).Scan(new(int)); err != nil {
					return err
				}
				return tokens.Guard(ctx, tx)
			}
			return a.inOneTransaction(ctx)
		}, lostUpdate)
	})
}

// The guard locks its row only for its own transaction, so a statement on the pool can arrive after that.
func TestExploreFindsAWriteBesideTheGuardedTransaction(t *testing.T) {
	t.Parallel()
	dsn, tokens := postgresDSN(t), fence.PostgresTable("lock_tokens")
	db, err := sql.Open("postgres", dsn)
	must(t, err)
	defer db.Close()
	_, err = db.Exec(tokens.CreateStatement())
	must(t, err)
	add := func(amount int) func(context.Context, *redlocktest.Process) error {
		return func(ctx context.Context, p *redlocktest.Process) error {
			a := adder{
				shop:  shop{db: p.OpenDB("postgres", dsn)},
				guard: func(ctx context.Context, tx *sql.Tx) error { return tokens.Guard(ctx, tx) },
			}
			return p.Client.Do(ctx, "stock", func(ctx context.Context, _ *redlock.Lock) error {
				return a.guarded(ctx, func(tx *sql.Tx) error {
					n, err := a.read(ctx, tx)
					if err != nil {
						return err
					}
					return a.write(ctx, a.db, n+amount)
				})
			})
		}
	}
	s := stockScenario(t, "postgres", dsn)
	s.A, s.B, s.Replay = add(1), add(2), "late-A5-B6"
	wantVerdict(t, s, "the delayed request ARRIVES: "+lostUpdate)
}
