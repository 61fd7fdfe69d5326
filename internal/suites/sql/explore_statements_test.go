package sql_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"testing"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// These tests give redlocktest.Explore unusual statements. Explore runs s.A in two processes, A and B, with
// pauses and delayed requests, and fails if no serial order of the two calls explains the final state.
// wantReport is a regular expression for its report.

// lineScenario creates an empty table "line" on PostgreSQL, and returns a scenario whose state is the
// number of its rows. The caller adds the code under test.
func lineScenario(t *testing.T, dsn string) redlocktest.Scenario {
	stockScenario(t, "postgres", dsn) // creates the row that stores the token
	db := openDB(t, "postgres", dsn)
	mustExec(t, db,
		`CREATE TABLE IF NOT EXISTS line (n INT)`,
		`CREATE OR REPLACE FUNCTION add_line() RETURNS INT AS 'INSERT INTO line VALUES (1) RETURNING n' LANGUAGE SQL`)

	return redlocktest.Scenario{
		Reset: func() error {
			_, err := db.Exec(`DELETE FROM line; UPDATE stock SET token = 0`)
			return err
		},
		State: func() (n any, err error) {
			err = db.QueryRow(`SELECT count(*) FROM line`).Scan(&n)
			return n, err
		},
	}
}

// pgx scans an array into a slice itself, which database/sql cannot do. The increment has no guard,
// so Explore prints its steps.
func TestExploreShowsTheRowsThatPgxScans(t *testing.T) {
	dsn := postgresDSN(t)
	s := stockScenario(t, "pgx", dsn)
	s.A = func(ctx context.Context, p *redlocktest.Process) error {
		db := p.OpenDB("pgx", dsn)
		return p.Client.Do(ctx, "stock", func(ctx context.Context, _ *redlock.Lock) error {
			var n int
			var steps []int
			err := db.QueryRowContext(ctx, `SELECT n, ARRAY[0, 1], NULL FROM stock ORDER BY id`).Scan(&n, &steps, new(any))
			if err != nil {
				return err
			}
			_, err = db.ExecContext(ctx, `UPDATE stock SET n = $1 WHERE id = 1`, n+steps[1])
			return err
		})
	}

	assertVerdict(t, s, fmt.Sprintf(`ORDER BY id -> \(%d, \{0,1\}, NULL\) \(%[1]d, \{0,1\}, NULL\)`, initialStock))
}

// With lib/pq, a COPY takes one Exec for each row, but the report must show it as a single step.
func TestExploreWorksWithLibPqCopy(t *testing.T) {
	dsn := postgresDSN(t)
	tests := map[string]struct {
		guarded    bool
		wantReport string
	}{
		"guarded":   {guarded: true, wantReport: noFailure},
		"unguarded": {wantReport: `A COPY line \(n\) FROM STDIN -> 500 rows`},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			s := lineScenario(t, dsn)
			s.A = func(ctx context.Context, p *redlocktest.Process) error {
				db := p.OpenDB("postgres", dsn)
				return p.Client.Do(ctx, "line", func(ctx context.Context, l *redlock.Lock) error {
					return inPlainTransaction(ctx, db, func(tx *sql.Tx) error {
						return copyLinesIfEmpty(ctx, tx, l.Token(), test.guarded)
					})
				})
			}

			assertVerdict(t, s, test.wantReport)
		})
	}
}

// copyLinesIfEmpty copies 500 rows into the table if it is empty. Without the guard, two holders can both
// find it empty.
func copyLinesIfEmpty(ctx context.Context, tx *sql.Tx, token redlock.Token, guarded bool) error {
	if guarded {
		if err := stock.GetForUpdate(ctx, tx, stockRow, token, new(int)); err != nil {
			return err
		}
	}
	var lines int
	if err := tx.QueryRowContext(ctx, `SELECT count(*) FROM line`).Scan(&lines); err != nil || lines > 0 {
		return err
	}

	rows, err := tx.PrepareContext(ctx, `COPY line (n) FROM STDIN`)
	if err != nil {
		return err
	}
	defer rows.Close()
	for n := range 500 {
		if _, err := rows.ExecContext(ctx, n); err != nil {
			return err
		}
	}
	_, err = rows.ExecContext(ctx) // ends the COPY
	return err
}

// A call that finds the lock held may skip its job and return nil, provided that it changes nothing. Explore
// must decide that from the state, which is the number of lines, and not from a statement's keyword.
func TestExploreJudgesASkippedJobByWhatItChanges(t *testing.T) {
	dsn := postgresDSN(t)
	tests := map[string]struct{ statement, wantReport string }{
		"an UPDATE that leaves the state unchanged": {
			statement:  "SET LOCAL lock_timeout = 0; SAVEPOINT a; UPDATE stock SET token = 1 WHERE id = 2",
			wantReport: noFailure,
		},
		"a SELECT that writes": {
			statement:  "SELECT add_line() WHERE NOT EXISTS (SELECT FROM line)",
			wantReport: `SELECT add_line\(\)`,
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			s := lineScenario(t, dsn)
			s.A = func(ctx context.Context, p *redlocktest.Process) error {
				return insertFirstLineOrSkip(ctx, p, dsn, test.statement)
			}

			assertVerdict(t, s, test.wantReport)
		})
	}
}

// insertFirstLineOrSkip inserts the first line in a guarded transaction. If the lock is held, it skips that
// job, and runs statement without the lock.
func insertFirstLineOrSkip(ctx context.Context, p *redlocktest.Process, dsn, statement string) error {
	db := p.OpenDB("postgres", dsn)
	err := p.Client.Do(ctx, "line", func(ctx context.Context, l *redlock.Lock) error {
		return inPlainTransaction(ctx, db, func(tx *sql.Tx) error {
			if err := stock.GetForUpdate(ctx, tx, stockRow, l.Token(), new(int)); err != nil {
				return err
			}
			_, err := tx.ExecContext(ctx, `INSERT INTO line SELECT 1 WHERE NOT EXISTS (SELECT FROM line)`)
			return err
		})
	}, redlock.WithMaxWait(0))
	if !errors.Is(err, redlock.ErrHeld) {
		return err
	}
	return inPlainTransaction(ctx, db, func(tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, statement)
		return err
	})
}

// After a timeout, the call checks whether its write has arrived, and repeats the write if it has not.
// That is a bug, because the first write can still arrive after the check. Explore finds the bug only if it
// delays the SELECT like any other write.
func TestExploreDelaysASelectThatWrites(t *testing.T) {
	dsn := postgresDSN(t)
	s := lineScenario(t, dsn)
	s.A = func(ctx context.Context, p *redlocktest.Process) error {
		db := p.OpenDB("postgres", dsn)
		return p.Client.Do(ctx, "line", func(ctx context.Context, _ *redlock.Lock) error {
			_, err := db.ExecContext(ctx, `SELECT add_line()`)
			if errors.Is(err, context.DeadlineExceeded) {
				_, err = db.ExecContext(ctx, `SELECT add_line() WHERE NOT EXISTS (SELECT FROM line)`)
			}
			return err
		})
	}

	assertVerdict(t, s, `the delayed request ARRIVES: SELECT add_line\(\)`)
}

// The call holds 96 locks, all of which appear in its guard's statement. Its bug is that it reads
// before the guard.
func TestExploreAbbreviatesALongTransaction(t *testing.T) {
	dsn, tokens := postgresDSN(t), fence.PostgresTable("tokens")
	s := stockScenario(t, "postgres", dsn)
	mustExec(t, openDB(t, "postgres", dsn), tokens.CreateStatement())
	var names []string
	for i := range 96 {
		names = append(names, fmt.Sprint("item:", i))
	}

	s.A = func(ctx context.Context, p *redlocktest.Process) error {
		svc := service{db: p.OpenDB("postgres", dsn)}
		n, err := svc.read(ctx, svc.db)
		if err != nil {
			return err
		}
		all, err := p.Client.AcquireAll(ctx, names)
		if err != nil {
			return err
		}
		defer all.Release(ctx)
		return svc.inTransaction(all.Context(), func(tx *sql.Tx) error {
			if err := tokens.Guard(all.Context(), tx); err != nil {
				return err
			}
			return svc.write(all.Context(), tx, n+1)
		})
	}

	// The report shows the guard and the write, with a bounded number of lines around them.
	const wantReport = `^(.*\n){1,20}` +
		`.*INSERT INTO tokens \.\.\. \(fence.Table.Guard\) \[item:0, token\d, .*\](.*\n){1,30}` +
		`.*UPDATE stock SET(.*\n){1,15}` +
		`The state is`
	assertVerdict(t, s, wantReport)
}
