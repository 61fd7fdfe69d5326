package sql_test

import (
	"context"
	"database/sql"
	"database/sql/driver"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	_ "time/tzdata"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/testenv"
	"github.com/quorumlock/quorumlock/redlock/fence"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// These tests run the manual's runIfDue under Every, on real databases and in virtual time.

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

func TestRunIfDueRetriesAJobUntilItCommitsOnEveryDatabase(t *testing.T) {
	const insertID = `INSERT INTO job_run (id) VALUES ($1) ON CONFLICT DO NOTHING`
	page := periodicRecipe(t)
	sqliteTestbed := func(t *testing.T) testbed {
		return testbed{driver: "sqlite3", dsn: sqliteDSN(t), tokens: fence.SQLiteTable("lock_tokens")}
	}
	tests := map[string]struct {
		start func(*testing.T) testbed
		edits []string // pairs of the recipe's SQL and its replacement
	}{
		"PostgreSQL": {start: postgresTestbed},
		"SQLite":     {start: sqliteTestbed},
		"MariaDB": {start: mariaTestbed, edits: []string{
			"VARCHAR(255)", page.Code("VARBINARY"), insertID, page.Code("INSERT IGNORE"),
		}},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			server := test.start(t)
			useInTheGuide(t, server.tokens)
			synctest.Test(t, func(t *testing.T) {
				base := openDB(t, server.driver, server.dsn).Driver()
				db := sql.OpenDB(editingConnector{base, server.dsn, strings.NewReplacer(test.edits...)})
				defer db.Close()
				mustExec(t, db, tokens.CreateStatement(), page.Code("CREATE TABLE job_run"))

				attempts := 0
				writeReport := func(context.Context, *sql.Tx, time.Time) error {
					switch attempts++; attempts {
					case 1:
						return assert.AnError
					case 2:
						panic("a bad row")
					}
					return nil
				}
				ctx, cancel := context.WithTimeout(t.Context(), 6*time.Minute+30*time.Second)
				defer cancel()

				err := reportWithRetries(ctx, redlocktest.New(t).Client, db, dailyAtThree, writeReport)

				require.ErrorIs(t, err, context.DeadlineExceeded)
				assert.Equal(t, 3, attempts, "the job must fail, panic, commit, and then be skipped")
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

// Another scheduler has run the job at 03:00, and runIfDue takes over at noon on the same day.
func TestSwitchToRunIfDueRepeatsARunUnlessItFollowsTheManual(t *testing.T) {
	server := postgresTestbed(t)
	otherIDs := func(t time.Time) time.Time { return dailyAtThree(t).Add(3 * time.Hour) }
	tests := map[string]struct {
		insertsID   bool
		periodAt    func(time.Time) time.Time
		wantRepeats int
	}{
		"stop, insert and start":   {insertsID: true, periodAt: dailyAtThree},
		"periodAt gives other IDs": {insertsID: true, periodAt: otherIDs, wantRepeats: 1},
		"no ID is inserted":        {periodAt: dailyAtThree, wantRepeats: 1},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { // begins at midnight on January 1, 2000
				db := server.withNewTables(t).open()
				mustExec(t, db, `DROP TABLE IF EXISTS job_run`, periodicRecipe(t).Code("CREATE TABLE job_run"))
				time.Sleep(12 * time.Hour)
				if test.insertsID {
					mustExec(t, db, `INSERT INTO job_run (id) VALUES ('report@2000-01-01T00:00:00Z')`)
				}
				repeats := 0
				writeReport := func(context.Context, *sql.Tx, time.Time) error {
					repeats++
					return nil
				}
				ctx, cancel := context.WithTimeout(t.Context(), 3*time.Minute+30*time.Second)
				defer cancel()

				err := reportWithRetries(ctx, redlocktest.New(t).Client, db, test.periodAt, writeReport)

				require.ErrorIs(t, err, context.DeadlineExceeded)
				assert.Equal(t, test.wantRepeats, repeats)
			})
		})
	}
}

// Helsinki changes its clocks at 03:00, Santiago at midnight, and Lord Howe by half an hour.
func TestLocalPeriodAdvancesOnceADayAtAboutThree(t *testing.T) {
	defer func(original *time.Location) { zone = original }(zone)
	for _, name := range []string{
		"UTC", "America/New_York", "Europe/Berlin", "Europe/Helsinki", "America/Santiago",
		"Australia/Lord_Howe", "Asia/Kathmandu", "Pacific/Kiritimati",
	} {
		var err error
		zone, err = time.LoadLocation(name)
		require.NoError(t, err)
		start := time.Date(2027, time.January, 1, 0, 0, 0, 0, zone)
		last, periods := localPeriod(start), 0

		for now := start; now.Year() == 2027; now = now.Add(15 * time.Minute) {
			if period := localPeriod(now.UTC()); !period.Equal(last) {
				require.Equal(t, last.Add(day), period, "%s at %v", name, now)
				require.InDelta(t, 3*60, now.Hour()*60+now.Minute(), 60, "%s at %v", name, now)
				last = period
				periods++
			}
		}

		assert.Equal(t, 365, periods, name)
	}
}
