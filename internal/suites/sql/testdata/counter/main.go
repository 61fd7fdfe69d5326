// This program increments the first invoice's total through a guard until its standard input ends,
// and prints a line after each increment. TestMigrationAddsTheHolderBesideAReleaseWithoutIt builds
// it from that release, and passes the driver, the DSN and the kind of guard.
//
// It takes no lock, so only the guard protects the total. Its tokens are even.
package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"time"

	_ "github.com/go-sql-driver/mysql"
	_ "github.com/lib/pq"
	_ "github.com/mattn/go-sqlite3"

	"github.com/quorumlock/quorumlock/redlock/fence"
)

func main() {
	driver, dsn, kind := os.Args[1], os.Args[2], os.Args[3]
	db, err := sql.Open(driver, dsn)
	if err != nil {
		log.Fatal(err)
	}
	increment := map[string]func(context.Context, *sql.DB, string, int64) error{
		"row":   incrementRow,
		"table": incrementInTransactions,
	}[kind]

	stop := make(chan struct{})
	go func() {
		io.Copy(io.Discard, os.Stdin)
		close(stop)
	}()
	for {
		select {
		case <-stop:
			return
		case <-time.After(time.Millisecond):
		}
		err := increment(context.Background(), db, driver, time.Now().UnixMicro()&^1)
		if err == nil {
			fmt.Println("incremented")
		} else if !errors.Is(err, fence.ErrStale) {
			log.Fatal(err)
		}
	}
}

func incrementRow(ctx context.Context, db *sql.DB, driver string, token int64) error {
	invoices := fence.SQL{Table: "invoice", Key: "id", Mark: "token", Columns: []string{"total"}}
	get, set := invoices.Get, invoices.Set
	if driver == "mysql" {
		get, set = fence.MySQL(invoices).Get, fence.MySQL(invoices).Set
	}
	var total int
	if err := get(ctx, db, 1, token, &total); err != nil {
		return err
	}
	return set(ctx, db, 1, token, total+1)
}

// incrementInTransactions reads and writes in separate transactions, so that it needs the token.
func incrementInTransactions(ctx context.Context, db *sql.DB, driver string, token int64) error {
	tokens := map[string]func(string) fence.Table{
		"postgres": fence.PostgresTable, "mysql": fence.MySQLTable, "sqlite3": fence.SQLiteTable,
	}[driver]("lock_tokens")
	if _, err := db.ExecContext(ctx, tokens.CreateStatement()); err != nil {
		return err
	}
	ctx = fence.WithLock(ctx, "invoice", 0, token)
	var total int
	err := tokens.Transact(ctx, db, func(tx *sql.Tx) error {
		return tx.QueryRowContext(ctx, `SELECT total FROM invoice WHERE id = 1`).Scan(&total)
	})
	if err != nil {
		return err
	}
	return tokens.Transact(ctx, db, func(tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, fmt.Sprintf(`UPDATE invoice SET total = %d WHERE id = 1`, total+1))
		return err
	})
}
