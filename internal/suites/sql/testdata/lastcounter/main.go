// This program is like ../counter, but for the last release and a token table on PostgreSQL.
// TestMixedFleetSharesATokenTable builds it, and passes the driver and the DSN.
package main

import (
	"cmp"
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"time"

	_ "github.com/lib/pq"

	"github.com/quorumlock/quorumlock/redlock/fence"
)

func main() {
	db, err := sql.Open(os.Args[1], os.Args[2])
	if err != nil {
		log.Fatal(err)
	}
	input, stop := context.WithCancel(context.Background())
	go func() {
		io.Copy(io.Discard, os.Stdin)
		stop()
	}()
	for ; input.Err() == nil; time.Sleep(time.Millisecond) {
		err := increment(fence.WithLock(context.Background(), "invoice", 0, time.Now().UnixMicro()&^1), db)
		if err == nil {
			fmt.Println("incremented")
		} else if !errors.Is(err, fence.ErrStale) {
			log.Fatal(err)
		}
	}
}

// increment reads in a transaction that fails on purpose, and writes in a second one.
func increment(ctx context.Context, db *sql.DB) error {
	tokens := fence.PostgresTable("lock_tokens")
	var total int
	err := tokens.Transact(ctx, db, func(ctx context.Context, tx *sql.Tx) error {
		return cmp.Or(tx.QueryRowContext(ctx, `SELECT total FROM invoice WHERE id = 1`).Scan(&total), sql.ErrNoRows)
	})
	if !errors.Is(err, sql.ErrNoRows) {
		return err
	}
	return tokens.Transact(ctx, db, func(ctx context.Context, tx *sql.Tx) error {
		_, err := tx.ExecContext(ctx, `UPDATE invoice SET total = $1 WHERE id = 1`, total+1)
		return err
	})
}
