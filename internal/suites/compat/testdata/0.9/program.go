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

	// A bound context ends with its lock.
	work, cancel := reader.Bind(ctx)
	defer cancel()
	must(work.Err())
	must(reader.Release(ctx))
	<-work.Done()

	// It also ends with its request, and the locks stay valid then.
	both, err := locks.AcquireAll(ctx, []string{"from", "to"})
	must(err)
	request, end := context.WithCancel(ctx)
	work, cancel = both.Bind(request)
	defer cancel()
	end()
	<-work.Done()
	must(both.Context().Err())
	must(both.Release(ctx))
}

func must(err error) {
	if err != nil {
		log.Panic(err)
	}
}
