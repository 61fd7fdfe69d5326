// Shop is an example program for docs/guide/go.md. Two instances of a service sell five
// mugs to eight concurrent customers.
//
//	go run -C docs/shop .
//	go test -C docs/shop -v
//
// The stock is kept in a temporary SQLite database, whose driver requires a C compiler. Locks are
// acquired on the masters listed in REDLOCK_MASTERS or, if that is unset, on three in-process
// miniredis servers.
package main

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"io"
	"log"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/alicebob/miniredis/v2"
	_ "github.com/mattn/go-sqlite3"

	"github.com/quorumlock/quorumlock/redlock"
)

const mugs, customers = 5, 8

func main() {
	if err := run(context.Background(), os.Stdout, os.Getenv("REDLOCK_MASTERS")); err != nil {
		log.Fatal(err)
	}
}

func run(ctx context.Context, out io.Writer, masters string, opts ...redlock.Option) error {
	urls := strings.FieldsFunc(masters, func(r rune) bool { return r == ',' })
	for masters == "" && len(urls) < 3 {
		master, err := miniredis.Run()
		if err != nil {
			return err
		}
		defer master.Close()
		master.ClockTTL(true) // otherwise its keys never expire
		urls = append(urls, "redis://"+master.Addr())
	}

	folder, err := os.MkdirTemp("", "shop")
	if err != nil {
		return err
	}
	defer os.RemoveAll(folder)
	db, _, err := createDatabase(folder)
	if err != nil {
		return err
	}
	defer db.Close()

	var shops [2]Shop
	for i := range shops {
		locks, err := redlock.Connect(ctx, urls, opts...)
		if err != nil {
			return err
		}
		defer locks.Close()
		shops[i] = Shop{locks, db}
	}
	return serveCustomers(ctx, out, shops[:])
}

// createDatabase creates a database stocked with mugs and returns it with its data source name.
func createDatabase(folder string) (db *sql.DB, dsn string, err error) {
	dsn = filepath.Join(folder, "shop.db") + "?_journal_mode=WAL&_busy_timeout=60000"
	if db, err = sql.Open("sqlite3", dsn); err != nil {
		return nil, "", err
	}
	create := tokens.CreateStatement() + "; " + schema
	if _, err := db.Exec(create+`; INSERT INTO item (name, stock) VALUES ('mug', $1)`, mugs); err != nil {
		return nil, "", errors.Join(err, db.Close())
	}
	return db, dsn, nil
}

func serveCustomers(ctx context.Context, out io.Writer, shops []Shop) error {
	var results [customers]error
	var wg sync.WaitGroup
	for i := range results {
		wg.Go(func() { results[i] = shops[i%len(shops)].Checkout(ctx, "mug", 1) })
	}
	wg.Wait()

	sold := 0
	for i, err := range results {
		switch {
		case err == nil:
			sold++
			fmt.Fprintf(out, "customer %d buys a mug\n", i+1)
		case errors.Is(err, ErrSoldOut):
			fmt.Fprintf(out, "customer %d is too late\n", i+1)
		default:
			return err
		}
	}
	var stock int
	if err := shops[0].DB.QueryRowContext(ctx, `SELECT stock FROM item`).Scan(&stock); err != nil {
		return err
	}
	fmt.Fprintf(out, "%d of %d mugs sold, %d left\n", sold, mugs, stock)
	return nil
}
