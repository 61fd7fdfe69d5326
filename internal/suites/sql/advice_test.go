package sql_test

import (
	"context"
	"database/sql"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// These tests run what the manual advises in prose, and what it warns against.

// GORM omits the zero values of a struct, so it reports success without storing a stock of 0.
func TestGORMUpdatesSellsTheLastItemOnlyWithAMap(t *testing.T) {
	db, _ := newRecipeSchema(t, postgresDSN(t), "updates")
	orm, err := gormOver(db)
	require.NoError(t, err)
	const mugsLeft = 1
	require.NoError(t, items.Set(t.Context(), db, "mug", successorToken, mugsLeft))

	// The steps run in this order, on the same row. The row has successorToken, so the smaller holderToken is stale.
	steps := []struct {
		name      string
		token     redlock.Token
		values    any
		wantRows  int64
		wantStock int
	}{
		{
			name:      "struct",
			token:     successorToken,
			values:    itemModel{Stock: 0, Token: successorToken},
			wantRows:  1,
			wantStock: 1,
		},
		{
			name:      "stale map",
			token:     holderToken,
			values:    map[string]any{"stock": 0, "token": holderToken},
			wantRows:  0,
			wantStock: 1,
		},
		{
			name:      "map",
			token:     successorToken,
			values:    map[string]any{"stock": 0, "token": successorToken},
			wantRows:  1,
			wantStock: 0,
		},
	}
	for _, step := range steps {
		row := itemModel{Name: "mug"}

		result := orm.Model(&row).Where("token <= ?", step.token).Updates(step.values)

		require.NoError(t, result.Error, step.name)
		assert.Equal(t, step.wantRows, result.RowsAffected, step.name)
		require.NoError(t, orm.First(&row).Error)
		assert.Equal(t, itemModel{Name: "mug", Stock: step.wantStock, Token: successorToken}, row, step.name)
	}
}

// An external call, such as a payment, cannot be undone, so its result must be stored even if the lease
// has expired in the meantime.
func TestResultOfAnExternalCallIsStoredOnlyWithoutCancel(t *testing.T) {
	db, _ := newRecipeSchema(t, postgresDSN(t), "external")
	store := func(ctx context.Context) error {
		return changeOneRow(ctx, db, `UPDATE account SET total = 101 WHERE total = 100`) // it starts at 100
	}
	locks := redlocktest.New(t, redlock.WithTTL(time.Hour))

	err := locks.Do(t.Context(), "account", func(ctx context.Context, _ *redlock.Lock) error {
		locks.Expire("account") // during the external call
		require.ErrorIs(t, store(ctx), context.Canceled)
		return store(context.WithoutCancel(ctx))
	})

	// This error means that the function returned nil after the lock was lost, so the second store succeeded.
	require.ErrorIs(t, err, redlock.ErrFinishedLate)
}

func TestGuardWaitsForAnotherReadersTransaction(t *testing.T) {
	d := openTokenTable(t, setup{driver: "postgres", dsn: postgresDSN(t)}, tokens)
	reader, _ := d.sharedLock() // readers have the same token, so one context serves for both
	require.NoError(t, d.guardAndCommit(reader))

	first, second := d.begin(readWrite), d.begin(readWrite)
	require.NoError(t, tokens.Guard(reader, first))
	mustExec(t, second, `SET LOCAL lock_timeout = '1ms'`)

	err := tokens.Guard(reader, second)

	// PostgreSQL cancels the statement at the lock timeout, which shows that it was waiting for the first transaction.
	require.ErrorContains(t, err, "canceling statement")
}

// The manual's ALTER ROLE statement sets the idle timeout of the role app to the default lease of 10 s.
func TestDocumentedRoleSettingReachesANewSession(t *testing.T) {
	page := testenv.ReadPage(t, "../../../docs/operate/token-table.md")
	dsn := postgresDSN(t)
	admin, _ := newRecipeSchema(t, dsn, "roles")

	mustExec(t, admin, "CREATE ROLE app LOGIN; "+page.Find("ALTER ROLE [^`]*"))
	app := openDB(t, "postgres", dsn+" user=app")

	var timeout string
	require.NoError(t, app.QueryRow("SHOW idle_in_transaction_session_timeout").Scan(&timeout))
	assert.Equal(t, redlock.DefaultTTL.String(), timeout)
}

// The idle timeout also aborts healthy transactions that use no guard. The manual's remedy is a SET LOCAL statement
// that raises the timeout to a minute.
func TestIdleTimeoutAbortsAnUnguardedTransactionUnlessRaised(t *testing.T) {
	page := testenv.ReadPage(t, "../../../docs/operate/token-table.md")
	raise := page.Section("End the transactions of paused holders").Find("SET LOCAL [^`]*")
	db, _ := newRecipeSchema(t, postgresDSN(t), "healthy")
	ctx := testenv.Bounded(t)
	begin := func(statement string) *sql.Tx {
		tx, err := db.BeginTx(ctx, nil)
		require.NoError(t, err)
		mustExec(t, tx, `SET idle_in_transaction_session_timeout = '100ms'; `+statement)
		return tx
	}

	const update = `UPDATE account SET total = total + 1`
	raised := begin(raise) // begins first, so it is idle for longer than plain
	plain := begin(update)
	_, err := db.ExecContext(ctx, update) // blocks until the server ends the plain transaction
	require.NoError(t, err)

	assert.Error(t, plain.Commit(), "the transaction with the short timeout")
	assert.NoError(t, raised.Commit(), "the transaction that has raised its timeout")
}

func TestGuardNeedsExactlyTheDocumentedPrivileges(t *testing.T) {
	page := testenv.ReadPage(t, "../../../docs/operate/token-table.md")
	grant, privileges := page.Find("GRANT [^`]* ON [^`]*"), page.Find("GRANT ([^`]*) ON ")
	admin, dsn := newRecipeSchema(t, postgresDSN(t), "rights")
	mustExec(t, admin, "CREATE ROLE app LOGIN; GRANT USAGE ON SCHEMA rights TO app")
	app := openDB(t, "postgres", dsn+" user=app")
	guard := func() error {
		tx, err := app.Begin()
		require.NoError(t, err)
		defer tx.Commit()
		return tokens.Guard(withLocks(t.Context(), holderToken, "item:mug"), tx)
	}

	// The manual's GRANT statement is sufficient, and each privilege in it is necessary.
	for privilege := range strings.SplitSeq(privileges, ", ") {
		mustExec(t, admin, grant)
		require.NoError(t, guard(), "with all privileges")

		mustExec(t, admin, "REVOKE "+privilege+" ON lock_tokens FROM app")
		require.ErrorContains(t, guard(), "permission denied", "without %s", privilege)
	}

	// The role cannot run the statement that creates the table, which needs a privilege on the schema.
	_, err := app.Exec(tokens.CreateStatement())
	require.ErrorContains(t, err, "permission denied for schema")
}
