package sql_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"regexp"
	"slices"
	"testing"

	"github.com/stretchr/testify/assert"

	"github.com/quorumlock/quorumlock/internal/testing/verdict"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// redlocktest.Explore runs a call in two processes, A and B, with pauses and delayed requests, and fails if
// no serial order of the two explains the final state. These tests give it correct and buggy critical
// sections on real databases, and check that it tells them apart.

// initialStock is the stock after a scenario's Reset.
const initialStock = 100

// These are the IDs of the stock table's rows.
const (
	stockRow = 1
	otherRow = 2
)

// stock is the row guard for that table.
var stock = fence.SQL{Table: "stock", Key: "id", Mark: "token", Columns: []string{"n"}}

// A service is the code under test. It adds its amount to the stock, which is in stockRow.
type service struct {
	locks  *redlock.Client
	db     *sql.DB
	mysql  bool
	amount int

	// A test sets the guard that its code uses.
	guard  guard
	tokens fence.Table
}

// sql converts a statement's placeholders to the database's syntax.
func (s service) sql(statement string) string {
	if s.mysql {
		return regexp.MustCompile(`\$\d`).ReplaceAllString(statement, "?")
	}
	return statement
}

func (s service) read(ctx context.Context, on fence.Queryer) (n int, err error) {
	err = on.QueryRowContext(ctx, `SELECT n FROM stock WHERE id = 1`).Scan(&n)
	return n, err
}

func (s service) write(ctx context.Context, on fence.Queryer, n int) error {
	_, err := on.ExecContext(ctx, s.sql(`UPDATE stock SET n = $1 WHERE id = 1`), n)
	return err
}

// addPlain reads and writes the stock without a guard.
func (s service) addPlain(ctx context.Context, on fence.Queryer) error {
	n, err := s.read(ctx, on)
	if err != nil {
		return err
	}
	return s.write(ctx, on, n+s.amount)
}

// addGuarded reads and writes the stock through the row guard.
func (s service) addGuarded(ctx context.Context, on fence.Queryer, token redlock.Token) error {
	var n int
	if err := s.guard.GetForUpdate(ctx, on, stockRow, token, &n); err != nil {
		return err
	}
	return s.guard.Set(ctx, on, stockRow, token, n+s.amount)
}

func (s service) inTransaction(ctx context.Context, f func(*sql.Tx) error) error {
	return inPlainTransaction(ctx, s.db, f)
}

// A section is a critical section: code that runs under the lock.
type section struct {
	name     string
	brokenOn []string // the drivers on which Explore must find a bug; empty for correct code
	options  []redlock.Option
	run      func(ctx context.Context, s service, token redlock.Token) error
}

var allDrivers = []string{"postgres", "mysql", "sqlite3"}

var sections = []section{
	// Correct code.
	{name: "a guard", run: func(ctx context.Context, s service, token redlock.Token) error {
		return s.addGuarded(ctx, s.db, token)
	}},
	// The guard locks otherRow until the commit, which also protects the plain statements on stockRow.
	{name: "a guard for a transaction", run: func(ctx context.Context, s service, token redlock.Token) error {
		return s.inTransaction(ctx, func(tx *sql.Tx) error {
			var n int
			if err := s.guard.GetForUpdate(ctx, tx, otherRow, token, &n); err != nil {
				return err
			}
			return s.addPlain(ctx, tx)
		})
	}},
	// A single UPDATE is atomic, so this section and the next need no guard.
	{name: "one prepared statement", run: func(ctx context.Context, s service, _ redlock.Token) error {
		add, err := s.db.PrepareContext(ctx, s.sql(`UPDATE stock SET n = n + $1 WHERE id = 1`))
		if err != nil {
			return err
		}
		defer add.Close()
		_, err = add.ExecContext(ctx, s.amount)
		return err
	}},
	{name: "a transaction that is never rolled back", run: func(ctx context.Context, s service, _ redlock.Token) error {
		tx, err := s.db.Begin()
		if err != nil {
			return err
		}
		if _, err := tx.ExecContext(ctx, s.sql(`UPDATE stock SET n = n + $1 WHERE id = 1`), s.amount); err != nil {
			return err
		}
		return tx.Commit()
	}},
	// Each statement checks the token itself, and the two may arrive in either order.
	{name: "goroutines", run: func(ctx context.Context, s service, token redlock.Token) error {
		errs := make(chan error)
		const newStock = 7
		for _, id := range []int{stockRow, otherRow} {
			go func() {
				const set = `UPDATE stock SET n = $1, token = $2 WHERE id = $3 AND token <= $4`
				_, err := s.db.ExecContext(ctx, s.sql(set), newStock, token, id, token)
				errs <- err
			}()
		}
		return errors.Join(<-errs, <-errs)
	}},

	// Code that loses or repeats an update.
	{name: "no guard", brokenOn: allDrivers, run: func(ctx context.Context, s service, token redlock.Token) error {
		return s.addPlain(ctx, s.db)
	}},
	// The read stores no token, so the previous holder can still write after it.
	{name: "a plain read", brokenOn: allDrivers, run: func(ctx context.Context, s service, token redlock.Token) error {
		n, err := s.read(ctx, s.db)
		if err != nil {
			return err
		}
		return s.guard.Set(ctx, s.db, stockRow, token, n+s.amount)
	}},
	{
		name:     "a transaction without a guard",
		brokenOn: []string{"postgres", "mysql"}, // SQLite has one writer at a time
		run: func(ctx context.Context, s service, token redlock.Token) error {
			return s.inTransaction(ctx, func(tx *sql.Tx) error { return s.addPlain(ctx, tx) })
		},
	},
	// A COMMIT that timed out can still take effect, and then the retry adds the amount again.
	{name: "a retry of COMMIT", brokenOn: allDrivers, run: func(ctx context.Context, s service, _ redlock.Token) error {
		add := func(tx *sql.Tx) error {
			_, err := tx.ExecContext(ctx, s.sql(`UPDATE stock SET n = n + $1 WHERE id = 1`), s.amount)
			return err
		}
		if s.inTransaction(ctx, add) == nil {
			return nil
		}
		return s.inTransaction(ctx, add)
	}},
	{
		// Readers hold the lock together and share a token, so with bare tokens the guard refuses neither write.
		name:     "readers that write",
		brokenOn: allDrivers,
		options:  []redlock.Option{redlock.WithShared()},
		run: func(ctx context.Context, s service, token redlock.Token) error {
			return s.addGuarded(redlock.WithoutLocks(ctx), s.db, token)
		},
	},
}

func TestExploreJudgesSectionsOnPostgreSQL(t *testing.T) {
	exploreAll(t, "postgres", postgresDSN(t), stock)
}

func TestExploreJudgesSectionsOnMariaDB(t *testing.T) {
	// With snapshot isolation, the default since MariaDB 11.6.2, the server itself protects a
	// transaction without a guard.
	dsn := mariaDSN(t) + "?innodb_lock_wait_timeout=600&innodb_snapshot_isolation=OFF"
	exploreAll(t, "mysql", dsn, fence.MySQL(stock))
}

func TestExploreJudgesSectionsOnSQLite(t *testing.T) {
	exploreAll(t, "sqlite3", sqliteDSN(t), stock)
}

// stockScenario creates the stock table, and returns a scenario that resets and reads it. The caller
// adds the code under test.
func stockScenario(t *testing.T, driver, dsn string) redlocktest.Scenario {
	db := openDB(t, driver, dsn)
	mustExec(t, db,
		`DROP TABLE IF EXISTS stock`,
		`CREATE TABLE stock (id BIGINT PRIMARY KEY, n BIGINT NOT NULL, token BIGINT NOT NULL DEFAULT 0, token_holder VARCHAR(40))`,
		`INSERT INTO stock (id, n) VALUES (1, 0), (2, 0)`,
	)

	return redlocktest.Scenario{
		Reset: func() error {
			_, err := db.Exec(fmt.Sprintf(`UPDATE stock SET n = %d, token = 0`, initialStock))
			return err
		},
		State: func() (any, error) {
			var n [2]int
			err := db.QueryRow(`SELECT a.n, b.n FROM stock a, stock b WHERE a.id = 1 AND b.id = 2`).Scan(&n[0], &n[1])
			return n, err
		},
	}
}

// noFailure is the wantReport for correct code, which must pass without a warning.
const noFailure = ""

// assertVerdict explores a scenario. Unless wantReport is noFailure, Explore must fail with a report that
// matches this regular expression.
func assertVerdict(t *testing.T, s redlocktest.Scenario, wantReport string) {
	t.Helper()
	r := verdict.Of(t, func(t testing.TB) { redlocktest.Explore(t, s) })
	t.Log(r)

	if wantReport == noFailure {
		assert.Regexp(t, `^redlocktest: no schedule is broken`, r.String())
	} else {
		assert.Regexp(t, wantReport, r.Errors)
	}
}

// exploreAll checks that Explore fails for exactly the sections that are broken on this driver.
func exploreAll(t *testing.T, driver, dsn string, g guard) {
	for _, test := range sections {
		t.Run(test.name, func(t *testing.T) {
			s := stockScenario(t, driver, dsn)
			s.A = func(ctx context.Context, p *redlocktest.Process) error {
				db := p.OpenDB(driver, dsn)
				svc := service{locks: p.Client, db: db, guard: g, mysql: driver == "mysql", amount: 1}
				return svc.locks.Do(ctx, "stock", func(ctx context.Context, l *redlock.Lock) error {
					return test.run(ctx, svc, l.Token())
				}, test.options...)
			}

			wantReport := noFailure
			if slices.Contains(test.brokenOn, driver) {
				// The report must show A's write, with its row count and its place in this file.
				wantReport = `A UPDATE stock SET .* -> \d rows? +\(explore_test.go:\d+`
			}
			assertVerdict(t, s, wantReport)
		})
	}
}
