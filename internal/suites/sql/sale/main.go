// Sale is the first program in docs/guide/go.md. It records one sale in a guarded transaction.
package main

import (
	"context"
	"database/sql"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	_ "github.com/jackc/pgx/v5/stdlib"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

func main() {
	if err := run(context.Background()); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context) error {
	db, err := sql.Open("pgx", os.Getenv("DATABASE_URL"))
	if err != nil {
		return err
	}
	defer db.Close()
	// Both statements run in one transaction, so several instances can start at the same time.
	create := strings.Join([]string{
		tokens.CreateStatement(), // the token table
		`CREATE TABLE IF NOT EXISTS mug_sale (number BIGINT NOT NULL)`,
	}, "; ")
	if _, err := db.ExecContext(ctx, create); err != nil {
		return err
	}

	locks, err := redlock.Connect(ctx, strings.Split(os.Getenv("REDLOCK_MASTERS"), ","))
	if err != nil {
		return err
	}
	defer locks.Close()

	var sold int
	err = withItem(ctx, locks, db, "mug", func(ctx context.Context, tx *sql.Tx) error {
		if err := tx.QueryRowContext(ctx, `SELECT count(*) FROM mug_sale`).Scan(&sold); err != nil {
			return err
		}
		_, err := tx.ExecContext(ctx, `INSERT INTO mug_sale VALUES ($1)`, sold+1)
		return err
	})
	if err == nil {
		fmt.Println("sold mug number", sold+1)
	}
	return err
}

var tokens = fence.PostgresTable("lock_tokens") // or MySQLTable, or SQLiteTable

func withItem(ctx context.Context, locks *redlock.Client, db *sql.DB, item string, work func(context.Context, *sql.Tx) error) error {
	wait := 5 * time.Second
	if deadline, ok := ctx.Deadline(); ok {
		wait = max(time.Until(deadline)/2, 0) // the other half is for the work
	}
	return locks.Do(ctx, "lock:item:"+item, func(ctx context.Context, _ *redlock.Lock) error {
		return tokens.Transact(ctx, db, work) // work does not run if a later holder has committed
	}, redlock.WithMaxWait(wait))
}
