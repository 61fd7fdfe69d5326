package gooselock_test

import (
	"context"
	"database/sql"
	"fmt"
	"testing/fstest"

	"github.com/pressly/goose/v3"

	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
	"github.com/quorumlock/quorumlock/internal/postgres"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/gooselock"
)

func ExampleNew() {
	ctx := context.Background()
	server, err := postgres.Start(ctx) // any PostgreSQL
	if err != nil {
		fmt.Println(err)
		return
	}
	defer server.Close()
	db, err := sql.Open("postgres", server.URL())
	if err != nil {
		fmt.Println(err)
		return
	}
	defer db.Close()
	locks, err := redlock.Connect(ctx, masterstest.ExampleURLs()) // of your masters
	if err != nil {
		fmt.Println(err)
		return
	}
	defer locks.Close()

	files := fstest.MapFS{"1_orders.sql": {Data: []byte("-- +goose Up\nCREATE TABLE orders (id BIGINT PRIMARY KEY);\n")}}
	p, err := goose.NewProvider(goose.DialectPostgres, db, files, goose.WithSessionLocker(gooselock.New(locks, "migrate:orders", db)))
	if err != nil {
		fmt.Println(err)
		return
	}
	done, err := p.Up(ctx)
	fmt.Println(len(done), "migration,", err)
	// It prints: 1 migration, <nil>
}
