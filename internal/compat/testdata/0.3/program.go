package main

import (
	"context"
	"errors"
	"log"
	"os"
	"strings"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
)

func main() {
	ctx := context.Background()
	urls := strings.Split(os.Getenv("REDLOCK_NODES"), ",")
	c := must(redlock.Connect(ctx, urls, redlock.WithTTL(time.Minute), redlock.WithMasterTimeout(10*time.Second)))

	slot := must(c.Acquire(ctx, "pool", redlock.WithSlots(2)))
	equal(slot.Slot(), 1)
	equal(slot.Token() > 8000000000000000, true)
	_, err := c.TryAcquire(ctx, "pool", redlock.WithSlots(2))
	is(err, redlock.ErrHeld)
	is(slot.Release(ctx), nil)

	is(c.Do(ctx, "catalog", func(ctx context.Context, l *redlock.Lock) error {
		equal(l.Token(), int64(8000000000000000))
		return l.Extend(ctx)
	}, redlock.WithShared()), nil)
	_, err = c.TryAcquire(ctx, "catalog", redlock.WithExclusive())
	is(err, redlock.ErrHeld)

	l := must(c.Acquire(ctx, "counted"))
	equal(l.Token(), int64(8000000000000001))
	is(l.Release(ctx), nil)

	is(c.Close(), nil)
	_, err = c.Acquire(ctx, "job")
	is(err, redlock.ErrClosed)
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
