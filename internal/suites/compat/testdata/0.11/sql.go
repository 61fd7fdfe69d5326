// Transact commits if its function returns nil. Otherwise it rolls back, and returns the function's error.
package main

import (
	"context"
	"database/sql"
	"errors"
	"log"
	"os"
	"strings"
	"time"

	_ "github.com/mattn/go-sqlite3"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

func main() {
	ctx := context.Background()
	locks, err := redlock.Connect(ctx, strings.Split(os.Getenv("REDLOCK_NODES"), ","))
	must(err)
	defer locks.Close()
	db, err := sql.Open("sqlite3", "sales.db")
	must(err)
	tokens := fence.SQLiteTable("lock_tokens")
	_, err = db.Exec(tokens.CreateStatement() + `; CREATE TABLE sale (item TEXT)`)
	must(err)
	sell := func(result error) error {
		return locks.Do(ctx, "item:mug", func(ctx context.Context, _ *redlock.Lock) error {
			return tokens.Transact(ctx, db, func(tx *sql.Tx) error {
				_, err := tx.ExecContext(ctx, `INSERT INTO sale VALUES ('mug')`)
				must(err)
				return result
			})
		}, redlock.WithMaxWait(time.Minute))
	}

	must(sell(nil))
	soldOut := errors.New("sold out")
	if err := sell(soldOut); !errors.Is(err, soldOut) {
		log.Panicf("want the function's error, got %v", err)
	}
	_, err = db.Exec(`UPDATE lock_tokens SET token = 8000000000000000`)
	must(err)
	if err := sell(nil); !errors.Is(err, fence.ErrStale) {
		log.Panicf("want a stale token, got %v", err)
	}
	var sales int
	must(db.QueryRow(`SELECT COUNT(*) FROM sale`).Scan(&sales))
	if sales != 1 {
		log.Panicf("want one sale, got %d", sales)
	}
}

func must(err error) {
	if err != nil {
		log.Panic(err)
	}
}
