package fence

import (
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/quorumlock/quorumlock/redlock"
)

// A dialect has what a [Table] does differently in one kind of database.
type dialect struct {
	name   string
	create string // a format with the name of the table

	// checkTable returns an error for a wrong table that upsert could not reveal.
	checkTable func(run query, table string) error

	// upsert locks a row, stores the larger of its token and this one, and returns the row.
	upsert func(run query, table, row string, token redlock.Token) ([]pair, error)

	// blamesTable reports whether an error of the driver means that the table is missing or wrong.
	blamesTable func(err error) bool
}

const createWithText = "CREATE TABLE IF NOT EXISTS %s (name TEXT PRIMARY KEY, token BIGINT NOT NULL)"

var postgres = dialect{
	name: "PostgreSQL",
	// IF NOT EXISTS does not see a table that another session is creating. The statement waits for that
	// session, and then fails with one of these three errors.
	create: "DO $fence$ BEGIN " + createWithText +
		"; EXCEPTION WHEN unique_violation OR duplicate_table OR duplicate_object THEN NULL; END $fence$",
	checkTable: noCheck,
	// The statement writes the row even if it has this token already. Above READ COMMITTED, a later holder
	// takes its snapshot before it waits for the row, and only a written row makes it fail instead of
	// reading old data.
	upsert: func(run query, table, row string, token redlock.Token) ([]pair, error) {
		return run("INSERT INTO "+table+" AS t (name, token) VALUES ($1, $2)"+
			" ON CONFLICT (name) DO UPDATE SET token = GREATEST(t.token, $2) RETURNING name, token", row, token)
	},
	blamesTable: func(err error) bool {
		return slices.Contains(postgresTableStates, sqlState(err)) || strings.Contains(err.Error(), pgxCannotEncode)
	},
}

var postgresTableStates = []string{
	"42P01",                   // no such table
	"42703",                   // no such column
	"42P10",                   // name is not unique
	"42804", "42P08", "22P02", // a column has another type
	"22001", "22003", // a column is too narrow
	"23502", // a further column needs a value
}

// pgx checks an argument against the type of its column before it sends it.
const pgxCannotEncode = "failed to encode args"

var sqlite = dialect{
	name:       "SQLite",
	create:     createWithText,
	checkTable: noCheck,
	upsert: func(run query, table, row string, token redlock.Token) ([]pair, error) {
		return run("INSERT INTO "+table+" (name, token) VALUES (?, ?)"+
			" ON CONFLICT (name) DO UPDATE SET token = MAX(token, excluded.token) RETURNING name, token", row, token)
	},
	blamesTable: textMatches(`no such table|no such column|has no column|does not match any PRIMARY KEY|constraint failed|datatype mismatch`),
}

var mysql = dialect{
	name: "MySQL",
	// A VARCHAR would ignore case and trailing spaces, so that different locks would share a row.
	// The column uses makes each guard write the row, for the same reason as in PostgreSQL: with
	// innodb_snapshot_isolation, MariaDB then refuses a transaction whose snapshot is too old.
	create:     "CREATE TABLE IF NOT EXISTS %s (name VARBINARY(255) PRIMARY KEY, token BIGINT NOT NULL, uses BIGINT NOT NULL) ENGINE=InnoDB",
	checkTable: checkEngine,
	// MySQL has no RETURNING. A SELECT without FOR UPDATE would fix the snapshot of the transaction while
	// the rows of its other locks are not locked yet.
	upsert: func(run query, table, row string, token redlock.Token) ([]pair, error) {
		insert := "INSERT INTO " + table + " (name, token, uses) VALUES (?, ?, 1)" +
			" ON DUPLICATE KEY UPDATE token = IF(token < ?, ?, token), uses = uses + 1"
		if _, err := run(insert, row, token, token, token); err != nil {
			return nil, err
		}
		return run("SELECT name, token FROM "+table+" WHERE name = ? FOR UPDATE", row)
	},
	// No such table or column, a value that does not fit its column, or a further column that needs a value.
	blamesTable: textMatches(`Error (1146|1054|1264|1265|1366|1406|1364)\b`),
}

var engineOption = regexp.MustCompile(`(?m)^\) ENGINE=(\w+)`)

// checkEngine refuses a table of an engine such as MyISAM, which accepts FOR UPDATE, and locks nothing.
func checkEngine(run query, table string) error {
	rows, err := run("SHOW CREATE TABLE " + table)
	for _, row := range rows {
		if engine := engineOption.FindStringSubmatch(fmt.Sprintf("%s", row.value)); engine != nil && engine[1] != "InnoDB" {
			return wrongTable("it has the engine " + engine[1])
		}
	}
	return err
}

func noCheck(query, string) error { return nil }

// textMatches is for drivers whose errors have no method that returns their code.
func textMatches(pattern string) func(error) bool {
	text := regexp.MustCompile(pattern)
	return func(err error) bool { return text.MatchString(err.Error()) }
}
