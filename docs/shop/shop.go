package main

import (
	"context"
	"database/sql"
	"errors"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

const schema = `CREATE TABLE item (name TEXT PRIMARY KEY, stock BIGINT NOT NULL,
	token BIGINT NOT NULL DEFAULT 0, token_holder VARCHAR(40))`

// ErrSoldOut is returned when there is not enough stock for a sale.
var ErrSoldOut = errors.New("sold out")

// A Shop is one instance of the service. All instances share the masters and the database.
type Shop struct {
	Locks *redlock.Client
	DB    *sql.DB
}

var items = fence.SQL{Table: "item", Key: "name", Mark: "token", Columns: []string{"stock"}}

// Sell removes n units of item from stock.
func (s Shop) Sell(ctx context.Context, item string, n int) error {
	return s.Locks.Do(ctx, "lock:item:"+item, func(ctx context.Context, l *redlock.Lock) error {
		var stock int
		if err := items.Get(ctx, s.DB, item, l.Token(), &stock); err != nil {
			return err
		}
		if stock < n {
			return ErrSoldOut
		}
		return items.Set(ctx, s.DB, item, l.Token(), stock-n)
	}, redlock.WithMaxWait(5*time.Second)) // bounds the wait for the lock; keep it well below ctx's deadline
}

// Checkout attempts a sale up to three times, retrying only if the previous attempt cannot have
// sold anything.
func (s Shop) Checkout(ctx context.Context, item string, n int) (err error) {
	for range 3 {
		err = s.Sell(ctx, item, n)
		if errors.Is(err, redlock.ErrFinishedLate) {
			return nil // the guard accepted the write
		}
		if !errors.Is(err, redlock.ErrNotRun) && !errors.Is(err, fence.ErrStale) {
			break
		}
	}
	return err
}
