// Sale is the first program in docs/guide/go.md. It records one sale in a guarded transaction.
package main

import (
	"context"
	"database/sql"
	"fmt"
	"log"
	"os"
	"strings"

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

	number, err := sellMug(ctx, locks, db)
	if err == nil {
		fmt.Println("sold mug number", number)
	}
	return err
}

var tokens = fence.PostgresTable("lock_tokens") // or MySQLTable, or SQLiteTable

func sellMug(ctx context.Context, locks *redlock.Client, db *sql.DB) (number int, err error) {
	err = tokens.Do(ctx, locks, db, []string{"lock:item:mug"}, func(ctx context.Context, tx *sql.Tx) error {
		if err := tx.QueryRowContext(ctx, `SELECT count(*) + 1 FROM mug_sale`).Scan(&number); err != nil {
			return err
		}
		_, err := tx.ExecContext(ctx, `INSERT INTO mug_sale VALUES ($1)`, number)
		return err
	})
	return number, err
}
