package sql_test

import (
	"context"
	"database/sql"
	"strings"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// These tests play what docs/guide advises in prose, and what it warns of.

func TestGORMUpdatesSellsTheLastItemOnlyWithAMap(t *testing.T) {
	db, _ := newRecipeSchema(t, postgresDSN(t), "updates")
	orm, err := gormOver(db)
	must(t, err)
	must(t, items.Set(t.Context(), db, "mug", 34, 1))
	update := func(token redlock.Token, values any, wantRows int64, wantStock int) {
		t.Helper()
		row := itemModel{Name: "mug"}
		result := orm.Model(&row).Where("token <= ?", token).Updates(values)
		must(t, result.Error)
		must(t, orm.First(&row).Error)
		if result.RowsAffected != wantRows || row.Stock != wantStock || row.Token != 34 {
			t.Errorf("Updates(%+v) counts %d rows, and leaves %+v", values, result.RowsAffected, row)
		}
	}
	update(34, itemModel{Stock: 0, Token: 34}, 1, 1)
	update(33, map[string]any{"stock": 0, "token": 33}, 0, 1)
	update(34, map[string]any{"stock": 0, "token": 34}, 1, 0)
}

func TestResultOfAnExternalCallIsStoredOnlyWithoutCancel(t *testing.T) {
	db, _ := newRecipeSchema(t, postgresDSN(t), "external")
	store := func(ctx context.Context) error {
		return changeOneRow(ctx, db, `UPDATE account SET total = 101 WHERE total = 100`)
	}
	locks := redlocktest.New(t, redlock.WithTTL(time.Hour))
	err := locks.Do(t.Context(), "account", func(ctx context.Context, _ *redlock.Lock) error {
		locks.Expire("account") // during the external call
		testenv.ErrorIs(t, store(ctx), context.Canceled)
		return store(context.WithoutCancel(ctx))
	})
	testenv.ErrorIs(t, err, redlock.ErrFinishedLate)
}

func TestGuardOfAReaderWaitsForTheTransactionOfAnother(t *testing.T) {
	d := openTokenTable(t, setup{driver: "postgres", dsn: postgresDSN(t)}, tokens)
	reader, _ := d.sharedLock() // readers have the same token, so one context serves for both
	must(t, d.guardAndCommit(reader))
	first, second := d.begin(false), d.begin(false)
	must(t, tokens.Guard(reader, first))
	_, err := second.Exec(`SET LOCAL lock_timeout = '1ms'`)
	must(t, err)
	testenv.ErrorContains(t, tokens.Guard(reader, second), "canceling statement")
}

func TestDocumentedRoleSettingReachesANewSession(t *testing.T) {
	page := testenv.ReadPage(t, "../../../docs/operate/token-table.md")
	dsn := postgresDSN(t)
	admin, _ := newRecipeSchema(t, dsn, "roles")
	_, err := admin.Exec("CREATE ROLE app LOGIN; " + page.Find("ALTER ROLE [^`]*"))
	must(t, err)
	app, err := sql.Open("postgres", dsn+" user=app")
	must(t, err)
	defer app.Close()
	var timeout string
	must(t, app.QueryRow("SHOW idle_in_transaction_session_timeout").Scan(&timeout))
	if want := redlock.DefaultTTL.String(); timeout != want {
		t.Errorf("the timeout is %s, want %s", timeout, want)
	}
}

func TestIdleTimeoutEndsATransactionWithoutALockUnlessItIsRaised(t *testing.T) {
	page := testenv.ReadPage(t, "../../../docs/operate/token-table.md")
	raise := page.Section("End the transactions of paused holders").Find("SET LOCAL [^`]*")
	db, _ := newRecipeSchema(t, postgresDSN(t), "healthy")
	ctx := testenv.Bounded(t)
	begin := func(statement string) *sql.Tx {
		tx, err := db.BeginTx(ctx, nil)
		must(t, err)
		_, err = tx.Exec(`SET idle_in_transaction_session_timeout = '100ms'; ` + statement)
		must(t, err)
		return tx
	}
	const update = `UPDATE account SET total = total + 1`
	raised, plain := begin(raise), begin(update)
	_, err := db.ExecContext(ctx, update) // blocks until the server ends the plain transaction
	must(t, err)
	if plain.Commit() == nil {
		t.Error("the idle transaction has committed")
	}
	must(t, raised.Commit())
}

func TestGuardNeedsExactlyTheDocumentedPrivileges(t *testing.T) {
	page := testenv.ReadPage(t, "../../../docs/operate/token-table.md")
	grant, privileges := page.Find("GRANT [^`]* ON [^`]*"), page.Find("GRANT ([^`]*) ON ")
	admin, dsn := newRecipeSchema(t, postgresDSN(t), "rights")
	asAdmin := func(statement string) {
		_, err := admin.Exec(statement)
		must(t, err)
	}
	asAdmin("CREATE ROLE app LOGIN; GRANT USAGE ON SCHEMA rights TO app")
	app, err := sql.Open("postgres", dsn+" user=app")
	must(t, err)
	defer app.Close()
	guard := func() error {
		tx, err := app.Begin()
		must(t, err)
		defer tx.Commit()
		return tokens.Guard(fence.WithLock(t.Context(), "item:mug", 0, 33), tx)
	}

	for right := range strings.SplitSeq(privileges, ", ") {
		asAdmin(grant)
		must(t, guard())
		asAdmin("REVOKE " + right + " ON lock_tokens FROM app")
		testenv.ErrorContains(t, guard(), "permission denied")
	}
	_, err = app.Exec(tokens.CreateStatement())
	testenv.ErrorContains(t, err, "permission denied for schema")
}
