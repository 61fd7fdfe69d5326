package sql_test

import (
	"context"
	"database/sql"
	"fmt"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/testenv"
	"github.com/quorumlock/quorumlock/internal/testing/verdict"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// These tests cover work that reads in one transaction and writes in another: the recipe reprice,
// and the manual's two warnings about such work.

const (
	createOffer = `CREATE TABLE offer (item TEXT PRIMARY KEY, price BIGINT NOT NULL); INSERT INTO offer VALUES ('mug', 100)`
	readPrice   = `SELECT price FROM offer WHERE item = 'mug'`
	writePrice  = `UPDATE offer SET price = $1 WHERE item = 'mug'`
)

// A quoteFunc stands for the other service.
type quoteFunc = func(context.Context, int) (int, error)

// A repriceFunc is reprice, or a wrong variant of it.
type repriceFunc func(context.Context, *redlock.Client, *sql.DB, string, quoteFunc) error

// A transactFunc runs work in a transaction, with or without the guard.
type transactFunc func(ctx context.Context, db *sql.DB, work func(*sql.Tx) error) error

func inGuardedTransaction(ctx context.Context, db *sql.DB, work func(*sql.Tx) error) error {
	return tokens.Transact(ctx, db, func(_ context.Context, tx *sql.Tx) error { return work(tx) })
}

// repriceIn returns a variant of reprice that runs its two transactions through read and write.
func repriceIn(read, write transactFunc) repriceFunc {
	return func(ctx context.Context, locks *redlock.Client, db *sql.DB, item string, quote quoteFunc) error {
		return locks.Do(ctx, "lock:item:"+item, func(ctx context.Context, _ *redlock.Lock) error {
			var price int
			err := read(ctx, db, func(tx *sql.Tx) error { return tx.QueryRowContext(ctx, readPrice).Scan(&price) })
			if err != nil {
				return err
			}
			if price, err = quote(ctx, price); err != nil {
				return err
			}
			return write(ctx, db, func(tx *sql.Tx) error { return setPrice(ctx, tx, price) })
		})
	}
}

func setPrice(ctx context.Context, tx *sql.Tx, price int) error {
	_, err := tx.ExecContext(ctx, writePrice, price)
	return err
}

func TestRepricePassesExploreOnlyWithBothGuards(t *testing.T) {
	const sound, broken = "redlocktest: no schedule is broken", "No serial order explains that"
	server := postgresDSN(t)
	tests := []struct {
		name string
		call repriceFunc
		want string
	}{
		{name: "the recipe", call: reprice, want: sound},
		{name: "an unguarded read", call: repriceIn(inPlainTransaction, inGuardedTransaction), want: broken},
		{name: "an unguarded write", call: repriceIn(inGuardedTransaction, inPlainTransaction), want: broken},
	}
	for i, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			admin, dsn := newRecipeSchema(t, server, fmt.Sprint("reprice", i))
			mustExec(t, admin, createOffer)
			raiseBy := func(amount int) func(context.Context, *redlocktest.Process) error {
				quote := func(_ context.Context, price int) (int, error) { return price + amount, nil }
				return func(ctx context.Context, p *redlocktest.Process) error {
					return test.call(ctx, p.Client, p.OpenDB("postgres", dsn), "mug", quote)
				}
			}
			scenario := redlocktest.Scenario{
				A: raiseBy(amountOfA),
				B: raiseBy(amountOfB),
				Reset: func() error {
					_, err := admin.Exec(`UPDATE offer SET price = 100; DELETE FROM lock_tokens`)
					return err
				},
				State: func() (price any, err error) {
					err = admin.QueryRow(readPrice).Scan(&price)
					return price, err
				},
			}

			report := verdict.Of(t, func(t testing.TB) { redlocktest.Explore(t, scenario) }).String()

			assert.Contains(t, report, test.want)
		})
	}
}

// The lease expires during the quote, and the next holder stores its price. The canceled context
// stops the second transaction before the guard can refuse it.
func TestRepriceReturnsErrExpiredAfterAPause(t *testing.T) {
	ctx, locks := testenv.Bounded(t), redlocktest.New(t)
	db, _ := newRecipeSchema(t, postgresDSN(t), "pause")
	mustExec(t, db, createOffer)
	raiseBy10 := func(_ context.Context, price int) (int, error) { return price + 10, nil }
	pausedQuote := func(lockCtx context.Context, price int) (int, error) {
		locks.Expire("lock:item:mug")
		<-lockCtx.Done()
		require.NoError(t, reprice(ctx, locks.NewClient(), db, "mug", raiseBy10))
		return price + 1, nil
	}

	err := reprice(ctx, locks.Client, db, "mug", pausedQuote)

	assert.ErrorIs(t, err, redlock.ErrExpired)
	assert.NotErrorIs(t, err, fence.ErrStale)
	var price int
	require.NoError(t, db.QueryRow(readPrice).Scan(&price))
	assert.Equal(t, 110, price)
}

// A pricer is a lock holder, with the database and the token table that it reaches.
type pricer struct {
	db    *sql.DB
	table fence.Table
	token redlock.Token
}

// write stores a price in a guarded transaction.
func (p pricer) write(ctx context.Context, price int) error {
	ctx = withLocks(ctx, p.token, "lock:item:mug")
	return p.table.Transact(ctx, p.db, func(ctx context.Context, tx *sql.Tx) error { return setPrice(ctx, tx, price) })
}

// The roles api and worker have their own schemas. A stale holder in api writes after its successor
// in worker has committed. Only a token table that both reach can refuse that write.
func TestGuardRefusesAStaleHolderOnlyInTheSameTokenTable(t *testing.T) {
	page := testenv.ReadPage(t, "../../../docs/operate/token-table.md").Section("One table for all holders")
	qualified := page.Find(`PostgresTable\("(.*?)"\)`)
	tests := map[string]struct {
		setup             string
		ofAPI, ofWorker   string // the names that the two services pass to PostgresTable
		wantStaleAccepted bool
	}{
		"an unqualified name": {ofAPI: "lock_tokens", ofWorker: "lock_tokens", wantStaleAccepted: true},
		"a qualified name":    {ofAPI: qualified, ofWorker: qualified},
		"a rollout that names another schema": {
			setup: `DROP SCHEMA api, worker`, ofAPI: "lock_tokens", ofWorker: qualified, wantStaleAccepted: true,
		},
		"a rollout that names the table's schema": {
			setup: `DROP SCHEMA api, worker`, ofAPI: "lock_tokens", ofWorker: "public.lock_tokens",
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ctx, dsn := testenv.Bounded(t), postgresDSN(t)
			mustExec(t, openDB(t, "postgres", dsn), createOffer, `CREATE SCHEMA shop`,
				`CREATE ROLE api LOGIN SUPERUSER; CREATE SCHEMA AUTHORIZATION api`,
				`CREATE ROLE worker LOGIN SUPERUSER; CREATE SCHEMA AUTHORIZATION worker`, test.setup)
			api := pricer{openDB(t, "postgres", dsn+" user=api"), fence.PostgresTable(test.ofAPI), holderToken}
			worker := pricer{openDB(t, "postgres", dsn+" user=worker"), fence.PostgresTable(test.ofWorker), successorToken}
			mustExec(t, api.db, api.table.CreateStatement())
			mustExec(t, worker.db, worker.table.CreateStatement())
			require.NoError(t, worker.write(ctx, 110))

			err := api.write(ctx, 101)

			if test.wantStaleAccepted {
				assert.NoError(t, err)
			} else {
				assert.ErrorIs(t, err, fence.ErrStale)
			}
		})
	}
}

func TestDocumentedPrivilegesSufficeForAQualifiedTokenTable(t *testing.T) {
	page := testenv.ReadPage(t, "../../../docs/operate/token-table.md")
	qualified := page.Find(`PostgresTable\("(.*?)"\)`)
	schema, _, _ := strings.Cut(qualified, ".")
	ctx, dsn, table := testenv.Bounded(t), postgresDSN(t), fence.PostgresTable(qualified)
	admin := openDB(t, "postgres", dsn)
	mustExec(t, admin, createOffer, `CREATE ROLE app LOGIN; GRANT ALL ON offer TO app`,
		`CREATE SCHEMA `+schema, table.CreateStatement(), strings.Replace(page.Code("GRANT "), "lock_tokens", qualified, 1))
	app := pricer{openDB(t, "postgres", dsn+" user=app"), table, holderToken}
	require.ErrorContains(t, app.write(ctx, 101), "permission denied for schema")

	mustExec(t, admin, `GRANT USAGE ON SCHEMA `+schema+` TO app`)

	assert.NoError(t, app.write(ctx, 101))
}

func TestDocumentedQueryFindsTheSchemaOfTheTokenTable(t *testing.T) {
	page := testenv.ReadPage(t, "../../../docs/operate/token-table.md").Section("One table for all holders")
	db, _ := newRecipeSchema(t, postgresDSN(t), "billing")

	var schema string
	require.NoError(t, db.QueryRow(page.Find(`SELECT .*`)).Scan(&schema))

	assert.Equal(t, "billing", schema)
}

// A failover to a lagging replica has the same effect as this restore.
func TestGuardAdmitsARefusedHolderAfterARestore(t *testing.T) {
	ctx := testenv.Bounded(t)
	db, _ := newRecipeSchema(t, postgresDSN(t), "restore")
	paused, successor := pricer{db, tokens, holderToken}, pricer{db, tokens, successorToken}
	mustExec(t, db, createOffer)
	require.NoError(t, paused.write(ctx, 100))
	mustExec(t, db, `CREATE TABLE backup AS TABLE lock_tokens`)
	require.NoError(t, successor.write(ctx, 110))
	require.ErrorIs(t, paused.write(ctx, 101), fence.ErrStale)

	mustExec(t, db, `DELETE FROM lock_tokens; INSERT INTO lock_tokens TABLE backup`)

	assert.NoError(t, paused.write(ctx, 101))
}
