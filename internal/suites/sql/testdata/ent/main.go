// This program guards an ent transaction. TestTableGuardsEnt generates package ent and then runs
// the program.
package main

import (
	"context"
	"errors"
	"fmt"
	"log"
	"os"
	"time"

	_ "github.com/lib/pq"

	"example/ent"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

var tokens = fence.PostgresTable("lock_tokens")

func sell(ctx context.Context, client *ent.Client, id int) error {
	tx, err := client.Tx(ctx)
	if err != nil {
		return err
	}
	defer tx.Rollback()
	if err := tokens.Guard(ctx, tx); err != nil {
		return err
	}
	mug, err := tx.Item.Get(ctx, id)
	if err != nil {
		return err
	}
	if err := mug.Update().SetStock(mug.Stock - 1).Exec(ctx); err != nil {
		return err
	}
	return tx.Commit()
}

func main() {
	ctx, databaseURL, masterURL := context.Background(), os.Args[1], os.Args[2]
	client := must(ent.Open("postgres", databaseURL))
	locks := must(redlock.Connect(ctx, []string{masterURL}, redlock.WithTTL(redlock.MaxTTL), redlock.WithMasterTimeout(time.Minute)))
	must(client.ExecContext(ctx, `CREATE TABLE items (id BIGSERIAL PRIMARY KEY, stock BIGINT NOT NULL)`))
	must(client.ExecContext(ctx, tokens.CreateStatement()))
	id := client.Item.Create().SetStock(10).SaveX(ctx).ID

	var holders []context.Context
	for range 2 {
		fmt.Println("sale:", locks.Do(ctx, "lock:item:mug", func(ctx context.Context, _ *redlock.Lock) error {
			holders = append(holders, context.WithoutCancel(ctx))
			return sell(ctx, client, id)
		}))
	}
	fmt.Println("stale:", errors.Is(sell(holders[0], client, id), fence.ErrStale))
	fmt.Println("not a transaction:", errors.Is(tokens.Guard(holders[1], client), redlock.ErrInvalid))
	fmt.Println("stock:", client.Item.GetX(ctx, id).Stock)
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}
