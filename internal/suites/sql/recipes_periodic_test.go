package sql_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// These tests run the manual's runPeriodic on real databases. A real database's clock ignores virtual
// time, so their jobs take the period from the test's clock.

const day = 24 * time.Hour

func dailyAtThree(t time.Time) time.Time { return t.Add(-3 * time.Hour).Truncate(24 * time.Hour) }

func periodicRecipe(t *testing.T) testenv.Page {
	t.Helper()
	return testenv.ReadPage(t, "../../../docs/guide/go-recipes.md").Section("If a repeat does harm")
}

func TestDocumentedPeriodBeginsAtThree(t *testing.T) {
	page := periodicRecipe(t)
	require.Equal(t, "t.Add(-3*time.Hour).Truncate(24*time.Hour)", page.Code("t.Add"), "dailyAtThree is a copy")
	three := time.Date(2027, time.January, 2, 3, 0, 0, 0, time.UTC)

	assert.Equal(t, page.Code("report@"), "report@"+dailyAtThree(three).Format(time.RFC3339))
	assert.Equal(t, dailyAtThree(three), dailyAtThree(three.Add(day-time.Second)))
	assert.NotEqual(t, dailyAtThree(three), dailyAtThree(three.Add(-time.Second)))
}

func TestRunPeriodicCommitsEachJobOnceOnEveryDatabase(t *testing.T) {
	const (
		readClock = `SELECT extract(epoch FROM clock_timestamp())`
		insertID  = `INSERT INTO job_run (id) VALUES ($1) ON CONFLICT DO NOTHING`
	)
	page := periodicRecipe(t)
	sqliteTestbed := func(t *testing.T) testbed {
		return testbed{driver: "sqlite3", dsn: sqliteDSN(t), tokens: fence.SQLiteTable("lock_tokens")}
	}
	tests := map[string]struct {
		start func(*testing.T) testbed
		edits []string // pairs of the recipe's SQL and its replacement
	}{
		"PostgreSQL": {start: postgresTestbed},
		"SQLite":     {start: sqliteTestbed, edits: []string{readClock, page.Code("SELECT unixepoch")}},
		"MariaDB": {start: mariaTestbed, edits: []string{
			"VARCHAR(255)", page.Code("VARBINARY"), readClock, page.Code("SELECT UNIX"), insertID, page.Code("INSERT IGNORE"),
		}},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			server, realNow := test.start(t), time.Now()
			defer func(original fence.Table) { tokens = original }(tokens)
			tokens = server.tokens
			synctest.Test(t, func(t *testing.T) {
				base := openDB(t, server.driver, server.dsn).Driver()
				db := sql.OpenDB(editingConnector{base, server.dsn, strings.NewReplacer(test.edits...)})
				defer db.Close()
				mustExec(t, db, tokens.CreateStatement(), page.Code("CREATE TABLE job_run"))

				for _, jobName := range []string{"report", "REPORT"} {
					attempts := 0
					job := periodicJob{name: jobName, limit: time.Minute}
					job.periodAt = func(now time.Time) time.Time {
						assert.WithinDuration(t, realNow, now, 20*time.Minute, "the database's clock")
						return dailyAtThree(time.Now())
					}
					job.work = func(context.Context, *sql.Tx, time.Time) error {
						if attempts++; attempts == 1 {
							return assert.AnError
						}
						return nil
					}
					ctx, cancel := context.WithTimeout(t.Context(), 4*time.Minute+time.Second)
					defer cancel()

					runPeriodic(ctx, redlocktest.New(t).Client, db, job)

					assert.Equal(t, 2, attempts, "%s must fail once, commit, and then be skipped", jobName)
				}
			})
		})
	}
}

// An editingConnector changes the text of each statement.
type editingConnector struct {
	base  driver.Driver
	dsn   string
	edits *strings.Replacer
}

func (c editingConnector) Driver() driver.Driver { return c.base }

func (c editingConnector) Connect(context.Context) (driver.Conn, error) {
	conn, err := c.base.Open(c.dsn)
	return editingConn{conn, c.edits}, err
}

type editingConn struct {
	driver.Conn
	edits *strings.Replacer
}

func (c editingConn) Prepare(query string) (driver.Stmt, error) {
	return c.Conn.Prepare(c.edits.Replace(query))
}

// An old instance runs a job at 03:00, and a new one starts the loop at noon on the first of three days.
func TestSwitchToRunPeriodicRepeatsARunUnlessItFollowsTheManual(t *testing.T) {
	const days, noon = 3, 12 * time.Hour
	server := postgresTestbed(t)
	otherIDs := func(t time.Time) time.Time { return dailyAtThree(t).Add(3 * time.Hour) }
	tests := map[string]struct {
		oldStopsAt time.Duration // after the first midnight
		insertsID  bool
		periodAt   func(time.Time) time.Time
		wantRuns   int64
	}{
		"stop, insert and start":    {oldStopsAt: noon, insertsID: true, periodAt: dailyAtThree, wantRuns: days},
		"periodAt gives other IDs":  {oldStopsAt: noon, insertsID: true, periodAt: otherIDs, wantRuns: days + 1},
		"no ID is inserted":         {oldStopsAt: noon, periodAt: dailyAtThree, wantRuns: days + 1},
		"the old schedule overlaps": {oldStopsAt: day + noon, insertsID: true, periodAt: dailyAtThree, wantRuns: days + 1},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { // begins at midnight on January 1, 2000
				locks, db := redlocktest.New(t), server.withNewTables(t).open()
				mustExec(t, db, `DROP TABLE IF EXISTS job_run`, periodicRecipe(t).Code("CREATE TABLE job_run"))
				var runs atomic.Int64
				work := func() error {
					runs.Add(1)
					return nil
				}
				runOld := func(ctx context.Context) error {
					return runScheduled(ctx, locks.Client, "report", func(context.Context, *redlock.Lock) error { return work() })
				}
				ctx, cancel := context.WithTimeout(t.Context(), days*day)
				defer cancel()

				var old sync.WaitGroup
				for tick := 3 * time.Hour; tick < test.oldStopsAt; tick += day {
					old.Go(func() {
						time.Sleep(tick)
						assert.NoError(t, runOld(ctx))
					})
				}
				time.Sleep(noon)
				if test.insertsID {
					mustExec(t, db, `INSERT INTO job_run (id) VALUES ('report@2000-01-01T00:00:00Z')`)
				}
				runPeriodic(ctx, locks.NewClient(), db, periodicJob{
					name:     "report",
					limit:    time.Minute,
					poll:     5 * time.Hour, // one poll coincides with the second tick
					periodAt: func(time.Time) time.Time { return test.periodAt(time.Now()) },
					work:     func(context.Context, *sql.Tx, time.Time) error { return work() },
				})
				old.Wait()

				assert.Equal(t, test.wantRuns, runs.Load())
			})
		})
	}
}
