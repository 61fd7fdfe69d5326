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

func TestExploreWorksWithLibPqCopy(t *testing.T) {
	dsn := postgresDSN(t)
	for name, test := range map[string]struct {
		guarded    bool
		wantReport string
	}{
		"guarded":   {guarded: true, wantReport: noFailure},
		"unguarded": {wantReport: `A COPY line \(n\) FROM STDIN -> 500 rows`},
	} {
		// load fills the table if it is empty.
		load := func(ctx context.Context, tx *sql.Tx, token redlock.Token) error {
			if test.guarded {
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

		s := lineScenario(t, dsn)
		s.A = func(ctx context.Context, p *redlocktest.Process) error {
			db := p.OpenDB("postgres", dsn)
			return p.Client.Do(ctx, "line", func(ctx context.Context, l *redlock.Lock) error {
				return inPlainTransaction(ctx, db, func(tx *sql.Tx) error { return load(ctx, tx, l.Token()) })
			})
		}

		t.Run(name, func(t *testing.T) { assertVerdict(t, s, test.wantReport) })
	}
}

// The job inserts the first line. If its lock is taken, it runs another statement in a transaction.
func TestExploreJudgesASkippedJobByWhatItChanges(t *testing.T) {
	dsn := postgresDSN(t)
	for name, test := range map[string]struct{ statement, wantReport string }{
		"an UPDATE that leaves the state unchanged": {
			statement:  "SET LOCAL lock_timeout = 0; SAVEPOINT a; UPDATE stock SET token = 1 WHERE id = 2",
			wantReport: noFailure,
		},
		"a SELECT that writes": {
			statement:  "SELECT add_line() WHERE NOT EXISTS (SELECT FROM line)",
			wantReport: `SELECT add_line\(\)`,
		},
	} {
		s := lineScenario(t, dsn)
		s.A = func(ctx context.Context, p *redlocktest.Process) error {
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
				_, err := tx.ExecContext(ctx, test.statement)
				return err
			})
		}

		t.Run(name, func(t *testing.T) { assertVerdict(t, s, test.wantReport) })
	}
}

// After a timeout, the call checks whether its write has arrived, and repeats the write if it has not.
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
