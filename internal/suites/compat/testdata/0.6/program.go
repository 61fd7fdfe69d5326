package main

import (
	"context"
	"errors"
	"log"
	"os"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

const stored = 8000000000000000 // the token of the keys and of the guards

var ctx = context.Background()

func main() {
	urls := strings.Split(os.Getenv("REDLOCK_NODES"), ",")
	c := must(redlock.Connect(ctx, urls, redlock.WithTTL(time.Hour), redlock.WithMasterTimeout(10*time.Second)))
	storedLocks(c)
	revokedHolder(c)
	refusalsOfTable(c)
	is(c.Close(), nil)
	storedGuards(urls[0])
}

func storedLocks(c *redlock.Client) {
	for name, holders := range map[string]int{"noted": 1, "daily": 1, "stuck": 1, "catalog": 1, "pool": 2} {
		status := must(c.Status(ctx, name))
		equal(len(status.Holders), holders)
		equal(status.Holders[0].Token, stored)
		equal(status.Holders[0].Finished, name == "daily")
		equal(status.Holders[0].Revoked, name == "stuck")
		_, err := c.TryAcquire(ctx, name)
		is(err, redlock.ErrHeld)
	}
	equal(must(c.Acquire(ctx, "catalog", redlock.WithShared())).Token(), stored)
}

func revokedHolder(c *redlock.Client) {
	l := must(c.Acquire(ctx, "revoked"))
	is(c.Revoke(ctx, must(c.Status(ctx, "revoked")).Holders, redlock.WithMaxWait(0)), redlock.ErrHeld)
	err := l.Extend(ctx)
	is(err, redlock.ErrRevoked)
	is(err, redlock.ErrLost)
}

type pool struct{ fence.Tx }

type transaction struct{ fence.Tx }

func (transaction) Commit() error { return nil }

// refusalsOfTable needs no database, because Guard refuses these calls before it sends a statement.
func refusalsOfTable(c *redlock.Client) {
	tokens := fence.PostgresTable("lock_tokens")
	held := must(c.Acquire(ctx, "item")).Context()
	is(tokens.Guard(held, pool{}), redlock.ErrInvalid)
	is(tokens.Guard(ctx, transaction{}), redlock.ErrInvalid)
	is(tokens.Guard(held, transaction{}, "another item"), redlock.ErrInvalid)
}

func storedGuards(url string) {
	value := fence.NewRedis(redis.NewClient(must(redis.ParseURL(url))), "resource")
	is(value.Set(ctx, stored-1, "stale"), fence.ErrStale)
	is(value.Set(ctx, stored, "new"), nil)

	file := fence.NewFile("report.csv")
	is(file.Write(stored-1, nil), fence.ErrStale)
	equal(string(must(file.Read(stored))), "old\n")
}

func is(err, want error) {
	if !errors.Is(err, want) {
		log.Panicf("got %v, want %v", err, want)
	}
}

func must[T any](v T, err error) T {
	is(err, nil)
	return v
}

func equal[T comparable](got, want T) {
	if got != want {
		log.Panicf("got %v, want %v", got, want)
	}
}
