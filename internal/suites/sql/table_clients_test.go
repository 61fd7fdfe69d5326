package sql_test

import (
	"context"
	"database/sql"
	"testing"
	"time"

	"github.com/jackc/pgx/v5"
	"github.com/jackc/pgx/v5/pgxpool"
	"github.com/jmoiron/sqlx"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"github.com/uptrace/bun"
	"github.com/uptrace/bun/dialect/pgdialect"
	"gorm.io/gorm"
	"xorm.io/xorm"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// This file shows how each library calls the guard. Each sell function sells a mug, under the locks of ctx.
// The example for ent is in testdata/ent.

func TestTableGuardsTheTransactionsOfEachLibrary(t *testing.T) {
	db, dsn := newRecipeSchema(t, postgresDSN(t), "libraries")
	orm, err := gormOver(db)
	require.NoError(t, err)
	prepared := orm.Session(&gorm.Session{PrepareStmt: true})
	pool, err := pgxpool.New(t.Context(), dsn)
	require.NoError(t, err)
	defer pool.Close()
	engine, err := xorm.NewEngine("postgres", dsn)
	require.NoError(t, err)
	defer engine.Close()

	locks := redlocktest.New(t, redlock.WithTTL(time.Hour))
	// takeOver expires the lock and acquires it with a larger token. The context that it returns is never
	// canceled, as if the holder were paused, so only the guard can stop a stale holder.
	takeOver := func() context.Context {
		locks.Expire("lock:item:mug")
		l, err := locks.Acquire(t.Context(), "lock:item:mug")
		require.NoError(t, err)
		return context.WithoutCancel(l.Context())
	}

	tests := map[string]func(context.Context) error{
		"sqlx":           func(ctx context.Context) error { return sellWithSQLX(ctx, sqlx.NewDb(db, "postgres")) },
		"sqlc":           func(ctx context.Context) error { return sellWithSQLC(ctx, db, &sqlcQueries{db}) },
		"GORM":           func(ctx context.Context) error { return sellInGORMTransaction(ctx, orm) },
		"GORM, prepared": func(ctx context.Context) error { return sellInGORMTransaction(ctx, prepared) },
		"bun":            func(ctx context.Context) error { return sellWithBun(ctx, bun.NewDB(db, pgdialect.New())) },
		"xorm":           func(ctx context.Context) error { return sellWithXORM(ctx, engine) },
		"pgx":            func(ctx context.Context) error { return sellWithPgx(ctx, pool) },
	}
	for name, sell := range tests {
		t.Run(name, func(t *testing.T) {
			mustExec(t, db, resetRecipes)
			earlier, later := takeOver(), takeOver()

			// The guard accepts the earlier holder until the later one has committed.
			require.NoError(t, sell(earlier))
			require.NoError(t, sell(later))
			require.ErrorIs(t, sell(earlier), fence.ErrStale)
			require.ErrorIs(t, sell(t.Context()), redlock.ErrInvalid, "a context without a lock")

			var stock int
			require.NoError(t, db.QueryRow(`SELECT stock FROM item WHERE name = 'mug'`).Scan(&stock))
			assert.Equal(t, initialMugs-2, stock, "only the first two sales should commit")
		})
	}

	// Outside a transaction, the token's row would not stay locked, so the guard would protect nothing.
	t.Run("their pools are refused", func(t *testing.T) {
		ctx := takeOver()

		require.ErrorIs(t, tokens.Guard(ctx, sqlx.NewDb(db, "postgres")), redlock.ErrInvalid)
		require.ErrorIs(t, tokens.Guard(ctx, orm.Statement.ConnPool), redlock.ErrInvalid)
		require.ErrorIs(t, tokens.Guard(ctx, prepared.Statement.ConnPool), redlock.ErrInvalid)
		require.ErrorIs(t, fence.GuardPgx(ctx, tokens, pool), redlock.ErrInvalid)
	})

	// A team may use both guards while it migrates from fence.SQL to fence.Table.
	t.Run("a row guard on the same table shares its tokens", func(t *testing.T) {
		const staleToken = 1
		rows := fence.SQL{Table: "lock_tokens", Key: "name", Mark: "token", Columns: []string{"name"}}
		ctx := takeOver()
		require.NoError(t, sellWithPgx(ctx, pool))

		require.ErrorIs(t, rows.Get(ctx, db, "lock:item:mug", staleToken, new(string)), fence.ErrStale)
	})
}

func sellWithSQLX(ctx context.Context, db *sqlx.DB) error {
	tx, err := db.BeginTxx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	if err := tokens.Guard(ctx, tx); err != nil {
		return err
	}

	var stock int
	if err := tx.GetContext(ctx, &stock, `SELECT stock FROM item WHERE name = 'mug'`); err != nil {
		return err
	}
	const update = `UPDATE item SET stock = :stock WHERE name = 'mug'`
	if _, err := tx.NamedExecContext(ctx, update, map[string]any{"stock": stock - 1}); err != nil {
		return err
	}
	return tx.Commit()
}

func sellWithSQLC(ctx context.Context, db *sql.DB, queries *sqlcQueries) error {
	tx, err := db.BeginTx(ctx, nil)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	if err := tokens.Guard(ctx, tx); err != nil {
		return err
	}

	stock, err := queries.WithTx(tx).GetStock(ctx, "mug")
	if err != nil {
		return err
	}
	if err := queries.WithTx(tx).SetStock(ctx, "mug", stock-1); err != nil {
		return err
	}
	return tx.Commit()
}

// sqlcQueries stands for the code that sqlc generates, which runs its statements on the caller's transaction.
type sqlcQueries struct{ db fence.Queryer }

func (*sqlcQueries) WithTx(tx *sql.Tx) *sqlcQueries { return &sqlcQueries{tx} }

func (q *sqlcQueries) GetStock(ctx context.Context, name string) (stock int, err error) {
	err = q.db.QueryRowContext(ctx, "-- name: GetStock :one\nSELECT stock FROM item WHERE name = $1", name).Scan(&stock)
	return stock, err
}

func (q *sqlcQueries) SetStock(ctx context.Context, name string, stock int) error {
	_, err := q.db.ExecContext(ctx, "-- name: SetStock :exec\nUPDATE item SET stock = $2 WHERE name = $1", name, stock)
	return err
}

func sellInGORMTransaction(ctx context.Context, db *gorm.DB) error {
	return db.WithContext(ctx).Transaction(func(tx *gorm.DB) error {
		if err := tokens.Guard(ctx, tx.Statement.ConnPool); err != nil {
			return err
		}

		mug := itemModel{Name: "mug"}
		if err := tx.First(&mug).Error; err != nil {
			return err
		}
		mug.Stock--
		return tx.Save(&mug).Error
	})
}

func sellWithBun(ctx context.Context, db *bun.DB) error {
	return db.RunInTx(ctx, nil, func(ctx context.Context, tx bun.Tx) error {
		if err := tokens.Guard(ctx, tx.Tx); err != nil {
			return err
		}
		_, err := tx.NewUpdate().Table("item").Set("stock = stock - 1").Where("name = ?", "mug").Exec(ctx)
		return err
	})
}

func sellWithXORM(ctx context.Context, engine *xorm.Engine) error {
	s := engine.NewSession().Context(ctx)
	defer s.Close() // rolls back
	if err := s.Begin(); err != nil {
		return err
	}
	if err := tokens.Guard(ctx, s.Tx().Tx); err != nil {
		return err
	}
	if _, err := s.Exec(`UPDATE item SET stock = stock - 1 WHERE name = ?`, "mug"); err != nil {
		return err
	}
	return s.Commit()
}

func sellWithPgx(ctx context.Context, pool *pgxpool.Pool) error {
	return pgx.BeginFunc(ctx, pool, func(tx pgx.Tx) error {
		if err := fence.GuardPgx(ctx, tokens, tx); err != nil {
			return err
		}

		var stock int
		if err := tx.QueryRow(ctx, `SELECT stock FROM item WHERE name = 'mug'`).Scan(&stock); err != nil {
			return err
		}
		_, err := tx.Exec(ctx, `UPDATE item SET stock = $1 WHERE name = 'mug'`, stock-1)
		return err
	})
}
