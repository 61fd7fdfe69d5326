package fence_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

const (
	tokenA, tokenB redlock.Token = 33, 44

	definition = "CREATE TABLE `t` (\n  `name` varbinary(255) NOT NULL,\n  `token` bigint(20) NOT NULL,\n  `uses` bigint(20) NOT NULL,\n" +
		"  PRIMARY KEY (`name`)\n) ENGINE=InnoDB"
	keepLarger = " ON DUPLICATE KEY UPDATE token = IF(token < VALUES(token), VALUES(token), token), uses = uses + 1"
	findEngine = "SELECT table_name, engine FROM information_schema.tables WHERE table_name = ? AND table_schema = "
)

var rowA, rowB = values{"a", tokenA}, values{"b", tokenB}

// guardAB returns a guard for the locks "a" and "b".
func guardAB(table fence.Table) func(*sql.Tx) error {
	ctx := fence.WithLock(fence.WithLock(context.Background(), "b", 0, tokenB), "a", 0, tokenA)
	return func(tx *sql.Tx) error { return table.Guard(ctx, tx) }
}

// showCreateTable returns the first step on MySQL, for a table whose definition has these replacements.
func showCreateTable(table string, oldNew ...string) step {
	return step{
		statement: "/*M!100102 SET STATEMENT sql_mode = 0 FOR */ SHOW CREATE TABLE " + table,
		rows:      []values{{"t", []byte(strings.NewReplacer(oldNew...).Replace(definition))}},
	}
}

func insertAB(table string, returned ...values) step {
	return step{
		statement: "INSERT INTO " + table + " (name, token, uses) VALUES (UNHEX(?), ?, 1), (UNHEX(?), ?, 1)" + keepLarger +
			" /*M!100500 RETURNING name, token */",
		args: values{"61", tokenA, "62", tokenB}, rows: returned,
	}
}

// A tableScript has the steps of guardAB on one kind of database, if it finds these rows for the lock "b".
type tableScript struct {
	table fence.Table
	steps func(b ...values) []step
}

func rowByRow(oldNew ...string) tableScript {
	const insert, read = "INSERT INTO t (name, token, uses) VALUES (?, ?, 1)" + keepLarger, "SELECT name, token FROM t WHERE name = ? FOR UPDATE"
	return tableScript{fence.MySQLTable("t"), func(b ...values) []step {
		return []step{
			showCreateTable("t", oldNew...),
			{statement: insert, args: rowA}, {statement: read, args: values{"a"}, rows: []values{rowA}},
			{statement: insert, args: rowB}, {statement: read, args: values{"b"}, rows: b},
		}
	}}
}

func oneStatement(table fence.Table, statement string) tableScript {
	return tableScript{table, func(b ...values) []step {
		return []step{{statement: statement, args: slices.Concat(rowA, rowB), rows: append(b, rowA)}}
	}}
}

func selectAB(b ...values) step {
	return step{
		statement: "SELECT name, token FROM t FORCE INDEX (PRIMARY) WHERE name IN (UNHEX(?), UNHEX(?)) FOR UPDATE",
		args:      values{"61", "62"}, rows: append(b, rowA),
	}
}

var tableScripts = map[string]tableScript{
	"PostgreSQL": oneStatement(fence.PostgresTable("t"), "INSERT INTO t AS t (name, token) VALUES ($1, $2), ($3, $4)"+
		" ON CONFLICT (name) DO UPDATE SET token = GREATEST(t.token, excluded.token) RETURNING name, token"),
	"SQLite": oneStatement(fence.SQLiteTable("t"), "INSERT INTO t (name, token) VALUES (?, ?), (?, ?)"+
		" ON CONFLICT (name) DO UPDATE SET token = MAX(token, excluded.token) RETURNING name, token"),
	"MariaDB": {fence.MySQLTable("t"), func(b ...values) []step {
		steps := []step{showCreateTable("t"), insertAB("t", append(b, rowA)...)}
		if len(b) != 1 {
			steps = append(steps, selectAB(b...))
		}
		return steps
	}},
	"MySQL":                     {fence.MySQLTable("t"), func(b ...values) []step { return []step{showCreateTable("t"), insertAB("t"), selectAB(b...)} }},
	"MySQL with a name of text": rowByRow("varbinary", "varchar"),
	"MySQL with a narrow token": rowByRow("`token` bigint", "`token` int"),
	"MySQL without a key":       rowByRow("PRIMARY KEY", "KEY"),
	"MySQL with a longer key":   rowByRow("(`name`)", "(`name`,`token`)"),
	"MySQL with a partial key":  rowByRow("(`name`)", "(`name`(3))"),
}

func TestGuardAcceptsOnlyTheTokenThatItsRowHas(t *testing.T) {
	for name, s := range tableScripts {
		t.Run(name, func(t *testing.T) {
			guard := guardAB(s.table)
			for _, same := range []any{tokenB, uint64(tokenB), []byte("44")} {
				must(t, runScript(t, guard, s.steps(values{"b", same})...))
			}
			for _, larger := range []any{tokenB + 1, uint64(tokenB + 1), []byte("45")} {
				requireStale(t, runScript(t, guard, s.steps(values{"b", larger})...), fence.StaleError{Token: tokenB, Seen: tokenB + 1})
			}
			for _, wrong := range [][]values{
				{}, {rowB, rowB}, {{"B", tokenB}}, {{"b", tokenB - 1}}, {{"b", nil}}, {{"b", 44.0}}, {{"b", "44"}},
				{{"b", []byte("44.0")}}, {{"b", []byte("99999999999999999999")}},
			} {
				requireWrongTable(t, s.table, runScript(t, guard, s.steps(wrong...)...))
			}
			requireFailureAtEachStep(t, guard, s.steps(rowB)...)
		})
	}
}

func requireWrongTable(t *testing.T, table fence.Table, err error) {
	t.Helper()
	testenv.ErrorContains(t, err, table.CreateStatement())
	if errors.Is(err, fence.ErrStale) {
		t.Errorf("%v matches ErrStale", err)
	}
}

func TestGuardRefusesAnEngineThatLocksNothing(t *testing.T) {
	table := fence.MySQLTable("t")
	requireWrongTable(t, table, runScript(t, guardAB(table), showCreateTable("t", "InnoDB", "MyISAM")))
	requireWrongTable(t, table, runScript(t, guardAB(table), step{statement: showCreateTable("t").statement}))

	for name, lookUp := range map[string]step{
		"t":       {statement: findEngine + "DATABASE()", args: values{"t"}},
		"s.t":     {statement: findEngine + "?", args: values{"t", "s"}},
		"`s.1`.t": {statement: findEngine + "?", args: values{"t", "s.1"}},
	} {
		hidden := func(engines ...values) []step {
			lookUp.rows = engines
			return []step{showCreateTable(name, " ENGINE=InnoDB", ""), insertAB(name, rowA, rowB), lookUp}
		}
		table, innoDB := fence.MySQLTable(name), values{"t", "InnoDB"}
		must(t, runScript(t, guardAB(table), hidden(innoDB)...))
		requireFailureAtEachStep(t, guardAB(table), hidden(innoDB)...)
		for _, engines := range [][]values{{}, {{"t", "MyISAM"}}, {innoDB, {"T", "MyISAM"}}} {
			requireWrongTable(t, table, runScript(t, guardAB(table), hidden(engines...)...))
		}
	}
}

func TestCreateStatementGivesEachNameOneRowWithAnExactToken(t *testing.T) {
	const withText = "CREATE TABLE IF NOT EXISTS t (name TEXT PRIMARY KEY, token BIGINT NOT NULL)"
	for table, want := range map[fence.Table]string{
		fence.PostgresTable("t"): withText,
		fence.SQLiteTable("t"):   withText,
		fence.MySQLTable("t"):    "t (name VARBINARY(255) PRIMARY KEY, token BIGINT NOT NULL, uses BIGINT NOT NULL) ENGINE=InnoDB",
	} {
		if got := table.CreateStatement(); !strings.Contains(got, want) {
			t.Errorf("\n got %s\nwant %s", got, want)
		}
	}
}

// GORM with PrepareStmt keeps each text that it has seen. The database here finds no rows, so that the
// guard sends all statements that it has.
func TestGuardUsesABoundedSetOfStatements(t *testing.T) {
	const batch = 400
	for _, table := range []fence.Table{fence.PostgresTable("t"), fence.SQLiteTable("t"), fence.MySQLTable("t")} {
		texts := map[string]bool{}
		guard := func(prefix string, locks int) {
			ctx, unsent := t.Context(), map[any]bool{}
			for i := range locks {
				token := redlock.Token(locks*locks + i)
				ctx, unsent[token] = fence.WithLock(ctx, fmt.Sprint(prefix, i), 0, token), true
			}
			err := inFakeTx(t, func(tx *sql.Tx) error { return table.Guard(ctx, tx) }, func(statement string, args values) ([]values, error) {
				texts[statement] = true
				for _, arg := range args {
					delete(unsent, arg)
				}
				if first := showCreateTable("t"); statement == first.statement {
					return first.rows, nil
				}
				return nil, nil
			})
			requireWrongTable(t, table, err)
			if len(unsent) > 0 {
				t.Errorf("%d of %d tokens were not among the arguments", len(unsent), locks)
			}
		}
		guard("a", batch+1)
		known := len(texts)
		for _, locks := range []int{1, batch, 3*batch + 1} {
			guard("b", locks)
		}
		if len(texts) != known {
			t.Errorf("other locks have needed %d new texts", len(texts)-known)
		}
	}
}

func TestGuardSaysHowToCreateTheTableOnlyIfTheTableIsTheCause(t *testing.T) {
	for table, missing := range map[fence.Table]error{
		fence.PostgresTable("t"): stateError("42P01"),
		fence.MySQLTable("t"):    errors.New("Error 1146 (42S02): Table 'shop.t' doesn't exist"),
		fence.SQLiteTable("t"):   errors.New("no such table: t"),
	} {
		for _, failure := range append([]error{missing}, failures...) {
			err := inFakeTx(t, guardAB(table), func(string, values) ([]values, error) { return nil, failure })
			mustBe(t, err, failure)
			advises := strings.Contains(err.Error(), table.CreateStatement())
			if advises != (failure == missing) || errors.Is(err, fence.ErrStale) || errors.Is(err, redlock.ErrInvalid) {
				t.Errorf("got %v", err)
			}
		}
	}
}

func TestGuardNamesTheRefusedLockAndSaysIfItWasReleased(t *testing.T) {
	refuse := func(ctx context.Context, want string) {
		t.Helper()
		err := inFakeTx(t, func(tx *sql.Tx) error { return lockTokens.Guard(ctx, tx) }, func(_ string, args values) ([]values, error) {
			return []values{{args[0], args[1].(int64) + 1}}, nil
		})
		mustBe(t, err, fence.ErrStale)
		if text, _, _ := strings.Cut(err.Error(), ";"); !strings.HasSuffix(text, want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
	refuse(fence.WithLock(t.Context(), "a", 1, tokenA), `for slot 1 of lock "a"`)
	l := mustAcquire(t, t.Context(), redlocktest.New(t).Client, "a")
	ctx := context.WithoutCancel(l.Context())
	refuse(ctx, `for lock "a"`)
	must(t, l.Release(t.Context()))
	refuse(ctx, `for lock "a", which was released`)
}
