package gooselock_test

import (
	"context"
	"database/sql"
	"log"
	"os"
	"strings"

	"github.com/pressly/goose/v3"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/gooselock"
)

// Every instance of a service runs this at startup, and only one migrates at a time. To run the
// example, supply your own database, driver and masters.
func ExampleNew() {
	ctx := context.Background()
	db, err := sql.Open("postgres", os.Getenv("DATABASE_URL"))
	if err != nil {
		log.Fatal(err)
	}
	defer db.Close()
	locks, err := redlock.Connect(ctx, strings.Split(os.Getenv("REDLOCK_MASTERS"), ","))
	if err != nil {
		log.Fatal(err)
	}
	defer locks.Close()

	locker := gooselock.New(locks, "migrate:orders", db)
	p, err := goose.NewProvider(goose.DialectPostgres, db, os.DirFS("migrations"), goose.WithSessionLocker(locker))
	if err != nil {
		log.Fatal(err)
	}
	if _, err := p.Up(ctx); err != nil {
		log.Fatal(err)
	}
}
