package sql_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

// These benchmarks alternate between a call and its baseline, so that the machine's other load affects both.
// They report the ratio of the medians, and the round trips to the database, of which SQLite has none.

// BenchmarkTransaction compares a transaction under locks and a guard with the same transaction under the
// database's own lock: SELECT FOR UPDATE, or SQLite's BEGIN IMMEDIATE. The transaction reads and writes one row
// for each lock. The locks are on one local Redis, and x-locks is the part of x-baseline that they take alone.
//
//	go -C internal/suites/sql test -run '^$' -bench Transaction -benchtime 1s
func BenchmarkTransaction(b *testing.B) {
	masterstest.Need(b, masters.Process)
	servers := masterstest.Start(b, masters.Config{Kind: masters.Process, N: 1, Dir: b.TempDir()})
	locks, err := redlock.Connect(b.Context(), masterstest.URLs(servers, ""),
		redlock.WithTTL(time.Minute), redlock.WithMaxWait(time.Minute), redlock.WithMasterTimeout(5*time.Second))
	require.NoError(b, err)
	defer locks.Close()

	forEachDatabase(b, func(b *testing.B, c costCase) {
		mustExec(b, c.db,
			`CREATE TABLE bin (id BIGINT PRIMARY KEY, stock BIGINT, token BIGINT DEFAULT 0, token_holder VARCHAR(40))`,
			`INSERT INTO bin (id, stock) SELECT i, 0 FROM `+numbersBelow(10_000))
		shop := shop{c, locks}
		pairs := map[string]transactionPair{"Do": shop.tableDo(), "rows": shop.rowGuard()}
		if c.pgxConfig != nil {
			pairs["DoPgx"] = shop.doPgx(b)
		}
		for _, name := range slices.Sorted(maps.Keys(pairs)) {
			for _, l := range []load{{1, 1, false}, {64, 1, false}, {1, 64, false}, {64, 64, false}, {1, 64, true}} {
				b.Run(name+"/"+l.String(), func(b *testing.B) { shop.compare(b, l, pairs[name]) })
			}
		}
	})
}

// forEachDatabase runs a benchmark on each of the costCases, with a pool of a usual size.
func forEachDatabase(b *testing.B, benchmark func(*testing.B, costCase)) {
	for _, name := range slices.Sorted(maps.Keys(costCases)) {
		b.Run(name, func(b *testing.B) {
			c := openCostCase(b, name)
			if !c.oneWriter {
				c.db.SetMaxOpenConns(poolSize)
				c.db.SetMaxIdleConns(poolSize)
			}
			benchmark(b, c)
		})
	}
}

const poolSize = 16

// numbersBelow returns a subquery whose column i counts from 0 to n-1, for an n of at most a million.
func numbersBelow(n int) string {
	return fmt.Sprintf(`(WITH RECURSIVE d (i) AS (SELECT 0 UNION ALL SELECT i + 1 FROM d WHERE i < 999)
		SELECT 1000 * a.i + b.i AS i FROM d a, d b WHERE 1000 * a.i < %[1]d AND 1000 * a.i + b.i < %[1]d) numbers`, n)
}

// A load is a number of concurrent callers, each of which runs one transaction.
type load struct {
	locks, callers int
	contended      bool // whether all callers need the same locks
}

func (l load) String() string {
	return fmt.Sprintf("locks=%d/callers=%d/contended=%t", l.locks, l.callers, l.contended)
}

// A binRange is the consecutive rows that one caller changes, and the names of their locks.
type binRange struct {
	first, last int
	names       []string
}

type binTransaction func(context.Context, binRange) error

type transactionPair struct{ baseline, guarded binTransaction }

// run returns when all callers are done.
func (l load) run(b *testing.B, names []string, transaction binTransaction) {
	errs := make([]error, l.callers)
	var callers sync.WaitGroup
	for i := range l.callers {
		first := i * l.locks
		if l.contended {
			first = 0
		}
		bins := binRange{first, first + l.locks - 1, names[first : first+l.locks]}
		callers.Go(func() { errs[i] = transaction(b.Context(), bins) })
	}
	callers.Wait()
	require.NoError(b, errors.Join(errs...))
}

// A shop changes the stock in the table bin.
type shop struct {
	costCase
	locks *redlock.Client
}

func (s shop) compare(b *testing.B, l load, pair transactionPair) {
	names := numberedNames(l.locks * l.callers)
	onlyLocks := func(ctx context.Context, bins binRange) error {
		return s.withLocks(ctx, bins, func(context.Context, func(string) redlock.Token) error { return nil })
	}
	l.run(b, names, pair.baseline) // opens the connections, and prepares the statements
	l.run(b, names, pair.guarded)

	var baseline, guarded, locks samples
	for b.Loop() {
		baseline.add(s.dialer, func() { l.run(b, names, pair.baseline) })
		guarded.add(s.dialer, func() { l.run(b, names, pair.guarded) })
		locks.add(s.dialer, func() { l.run(b, names, onlyLocks) })
	}

	b.ReportMetric(median(guarded.times), "ns/op")
	b.ReportMetric(median(baseline.times), "baseline-ns")
	b.ReportMetric(median(guarded.times)/median(baseline.times), "x-baseline")
	b.ReportMetric(median(locks.times)/median(baseline.times), "x-locks")
	b.ReportMetric(median(guarded.trips)/float64(l.callers), "trips")
	b.ReportMetric(median(baseline.trips)/float64(l.callers), "baseline-trips")
}

// samples has the time and the round trips of each run of one function.
type samples struct {
	times []time.Duration
	trips []int64
}

func (s *samples) add(d *countingDialer, f func()) {
	trips, began := d.trips.Load(), time.Now()
	f()
	s.times, s.trips = append(s.times, time.Since(began)), append(s.trips, d.trips.Load()-trips)
}

// restock reads and writes all bins of a range, with two statements.
func (s shop) restock(bins binRange, lock string, exec func(statement string, args ...any) error) error {
	where := " WHERE id BETWEEN " + s.parameter(1) + " AND " + s.parameter(2)
	return errors.Join(
		exec("SELECT stock FROM bin"+where+" ORDER BY id"+lock, bins.first, bins.last),
		exec("UPDATE bin SET stock = stock + 1"+where, bins.first, bins.last))
}

func (s shop) tableDo() transactionPair {
	restock := func(ctx context.Context, tx *sql.Tx, bins binRange, lock string) error {
		return s.restock(bins, lock, func(statement string, args ...any) error {
			_, err := tx.ExecContext(ctx, statement, args...)
			return err
		})
	}
	return transactionPair{
		baseline: func(ctx context.Context, bins binRange) error {
			return s.inTransaction(ctx, func(tx *sql.Tx) error { return restock(ctx, tx, bins, s.forUpdate()) })
		},
		guarded: func(ctx context.Context, bins binRange) error {
			return s.tokens.Do(ctx, s.locks, s.db, bins.names, func(ctx context.Context, tx *sql.Tx) error {
				return restock(ctx, tx, bins, "")
			})
		},
	}
}

func (s shop) doPgx(b *testing.B) transactionPair {
	s.pgxConfig.MaxConns = poolSize
	pool, err := pgxpool.NewWithConfig(b.Context(), s.pgxConfig)
	require.NoError(b, err)
	b.Cleanup(pool.Close)
	restock := func(ctx context.Context, tx pgx.Tx, bins binRange, lock string) error {
		return s.restock(bins, lock, func(statement string, args ...any) error {
			_, err := tx.Exec(ctx, statement, args...)
			return err
		})
	}
	return transactionPair{
		baseline: func(ctx context.Context, bins binRange) error {
			return pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error { return restock(ctx, tx, bins, s.forUpdate()) })
		},
		guarded: func(ctx context.Context, bins binRange) error {
			return fence.DoPgx(ctx, s.tokens, s.locks, pool, bins.names, func(ctx context.Context, tx pgx.Tx) error {
				return restock(ctx, tx, bins, "")
			})
		},
	}
}

// rowGuard reads and writes each bin with its own statements, in the baseline too.
func (s shop) rowGuard() transactionPair {
	table := fence.SQL{Table: "bin", Key: "id", Mark: "token", Columns: []string{"stock"}}
	var g guard = table
	if s.tokens == mysqlTokens {
		g = fence.MySQL(table)
	}
	eachBin := func(ctx context.Context, bins binRange, change func(tx *sql.Tx, id int) error) error {
		return s.inTransaction(ctx, func(tx *sql.Tx) (err error) {
			for id := bins.first; id <= bins.last && err == nil; id++ {
				err = change(tx, id)
			}
			return err
		})
	}
	read := "SELECT stock FROM bin WHERE id = " + s.parameter(1) + s.forUpdate()
	write := "UPDATE bin SET stock = " + s.parameter(1) + " WHERE id = " + s.parameter(2)
	return transactionPair{
		baseline: func(ctx context.Context, bins binRange) error {
			return eachBin(ctx, bins, func(tx *sql.Tx, id int) error {
				var stock int
				readErr := tx.QueryRowContext(ctx, read, id).Scan(&stock)
				_, err := tx.ExecContext(ctx, write, stock+1, id)
				return errors.Join(readErr, err)
			})
		},
		guarded: func(ctx context.Context, bins binRange) error {
			return s.withLocks(ctx, bins, func(ctx context.Context, tokenOf func(string) redlock.Token) error {
				return eachBin(ctx, bins, func(tx *sql.Tx, id int) error {
					var stock int
					token := tokenOf(bins.names[id-bins.first])
					readErr := g.GetForUpdate(ctx, tx, id, token, &stock)
					return errors.Join(readErr, g.Set(ctx, tx, id, token, stock+1))
				})
			})
		},
	}
}

func (s shop) withLocks(
	ctx context.Context, bins binRange, work func(ctx context.Context, tokenOf func(string) redlock.Token) error,
) error {
	if len(bins.names) == 1 {
		return s.locks.Do(ctx, bins.names[0], func(ctx context.Context, l *redlock.Lock) error {
			return work(ctx, func(string) redlock.Token { return l.Token() })
		})
	}
	all, err := s.locks.AcquireAll(ctx, bins.names)
	if err != nil {
		return err
	}
	err = work(all.Context(), func(name string) redlock.Token { return all.Lock(name).Token() })
	return errors.Join(err, all.Release(ctx))
}

func (s shop) inTransaction(ctx context.Context, work func(*sql.Tx) error) error {
	tx, err := s.db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	if err := work(tx); err != nil {
		return err
	}
	return tx.Commit()
}

// BenchmarkPrune compares Prune with one scan of the table, and with one plain DELETE of the same rows.
// A daily call finds about 3 % of the rows old, and the first call may find nearly all.
//
//	go -C internal/suites/sql test -run '^$' -bench Prune -benchtime 1x -timeout 1h
func BenchmarkPrune(b *testing.B) {
	forEachDatabase(b, func(b *testing.B, c costCase) {
		for _, rows := range []int{10_000, 1_000_000} {
			for _, percent := range []int{3, 99} {
				b.Run(fmt.Sprintf("rows=%d/old=%d%%", rows, percent), func(b *testing.B) {
					old, isOld := rows*percent/100, fmt.Sprint(" FROM lock_tokens WHERE token < ", tokenFrom(30*oneDay))
					var scan, prune, plain samples

					for b.Loop() {
						c.fillTokens(b, rows, old)
						for range 3 {
							scan.add(c.dialer, func() { mustExec(b, c.db, "SELECT count(*)"+isOld) })
						}
						prune.add(c.dialer, func() { c.requirePrunes(b, old) })
						c.fillTokens(b, rows, old)
						plain.add(c.dialer, func() { mustExec(b, c.db, "DELETE"+isOld) })
					}

					b.ReportMetric(median(prune.times), "ns/op")
					b.ReportMetric(median(scan.times), "scan-ns")
					b.ReportMetric(median(plain.times), "delete-ns")
					b.ReportMetric(median(prune.times)/median(scan.times), "x-scan")
					b.ReportMetric(median(prune.times)/median(plain.times), "x-delete")
					b.ReportMetric(median(prune.trips), "trips")
				})
			}
		}
	})
}

// fillTokens recreates the token table with the given number of rows, the first of which are old. As with
// random IDs, the order of the names is unrelated to the rows' age.
func (c costCase) fillTokens(t testing.TB, rows, old int) {
	name, more, order := "'order:' || (i * 2654435761 % 4294967296)", "", "i"
	if c.tokens == mysqlTokens { // InnoDB stores the rows in the order of their names anyway
		name, more, order = "CONCAT('order:', i * 2654435761 % 4294967296), 1", ", uses", "1"
	}
	mustExec(t, c.db, `DROP TABLE lock_tokens`, c.tokens.CreateStatement(), fmt.Sprintf(
		`INSERT INTO lock_tokens (name%s, token, holder)
		SELECT %s, i + CASE WHEN i < %d THEN %d ELSE %d END, '1700000000000000-0123456789abcdef' FROM %s ORDER BY %s`,
		more, name, old, tokenFrom(40*oneDay), tokenFrom(time.Hour), numbersBelow(rows), order))
	if c.tokens == tokens {
		mustExec(t, c.db, `VACUUM ANALYZE lock_tokens`) // as autovacuum would have done
	}
}

func (c costCase) requirePrunes(t testing.TB, want int) {
	deleted, err := c.tokens.Prune(t.Context(), c.db, 30*oneDay)
	require.NoError(t, err)
	require.EqualValues(t, want, deleted, "deleted rows")
}
