package main

import (
	"context"
	"database/sql"
	"errors"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

const schema = `CREATE TABLE item (name TEXT PRIMARY KEY, stock BIGINT NOT NULL)`

// ErrSoldOut is returned when there is not enough stock for a sale.
var ErrSoldOut = errors.New("sold out")

// A Shop is one instance of the service. All instances share the masters and the database.
type Shop struct {
	Locks *redlock.Client
	DB    *sql.DB
}

var tokens = fence.SQLiteTable("lock_tokens")

// Sell removes n units of item from stock.
func (s Shop) Sell(ctx context.Context, item string, n int) error {
	return tokens.Do(ctx, s.Locks, s.DB, []string{"lock:item:" + item}, func(ctx context.Context, tx *sql.Tx) error {
		var stock int
		if err := tx.QueryRowContext(ctx, `SELECT stock FROM item WHERE name = $1`, item).Scan(&stock); err != nil {
			return err
		}
		if stock < n {
			return ErrSoldOut
		}
		_, err := tx.ExecContext(ctx, `UPDATE item SET stock = $1 WHERE name = $2`, stock-n, item)
		return err
	})
}

// Checkout attempts a sale up to three times, retrying only if the previous attempt cannot have
// sold anything.
func (s Shop) Checkout(ctx context.Context, item string, n int) (err error) {
	for range 3 {
		if err = s.Sell(ctx, item, n); !errors.Is(err, redlock.ErrNotRun) {
			break
		}
	}
	return err
}
