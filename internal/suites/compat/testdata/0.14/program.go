package main

import (
	"context"
	"errors"
	"log"
	"os"
	"strings"

	"github.com/quorumlock/quorumlock/redlock"
)

func main() {
	ctx := context.Background()
	locks, err := redlock.Connect(ctx, strings.Split(os.Getenv("REDLOCK_NODES"), ","))
	must(err)
	defer locks.Close()

	if _, err := locks.TryAcquire(ctx, "noted"); !errors.Is(err, redlock.ErrHeld) {
		log.Panicf("the stored lock does not keep a client out: %v", err)
	}
	reader, err := locks.TryAcquire(ctx, "catalog", redlock.WithShared())
	must(err)
	if reader.Token() != 8000000000000000 {
		log.Panicf("a reader that joins the stored list has the token %d", reader.Token())
	}
	must(reader.Release(ctx))
}

func must(err error) {
	if err != nil {
		log.Panic(err)
	}
}
