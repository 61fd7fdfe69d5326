package main

import (
	"context"
	"database/sql"
	"errors"
	"log"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

func main() {
	_, err := redlock.ParseURL("redis://127.0.0.1:26379?master_name=main&replica_only=true")
	is(err, redlock.ErrInvalid)

	ctx := context.Background()
	tokens, stated := fence.PostgresTable("lock_tokens"), fence.WithLock(ctx, "item", 0, 34)
	is(tokens.Guard(stated, transaction{}, "item"), errQueried)
	is(tokens.Guard(stated, transaction{}, "another item"), fence.ErrNoLock)
	is(tokens.Guard(ctx, transaction{}), fence.ErrNoLock)
	is(tokens.Guard(fence.WithLock(ctx, "", 0, 34), transaction{}), redlock.ErrInvalid)
}

// A transaction shows whether Guard has accepted its arguments, and needs no database.
type transaction struct{ *sql.Tx }

var errQueried = errors.New("the guard has sent a statement")

func (transaction) QueryContext(context.Context, string, ...any) (*sql.Rows, error) {
	return nil, errQueried
}

func is(err, want error) {
	if !errors.Is(err, want) {
		log.Panicf("got %v, want %v", err, want)
	}
}
