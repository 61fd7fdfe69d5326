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
	c := must(redlock.Connect(ctx, urls, redlock.WithOwner("billing"), redlock.WithTTL(time.Minute), redlock.WithNodeTimeout(10*time.Second)))
	equal(must(c.Check(ctx)).Masters[0].Findings[0].Code.Severity(), redlock.Warning)
	_, err := c.Acquire(ctx, "held", redlock.WithMaxWait(0))
	is(err, redlock.ErrHeld)

	names := c.Names(redlock.WithMinHold(time.Minute))
	equal(must(names.Lock(ctx, "counted")).Token(), int64(8000000000000001))
	is(names.Unlock(ctx, "counted"), nil)
	_, err = c.TryAcquire(ctx, "counted")
	is(err, redlock.ErrHeld)

	done := errors.New("done")
	is(c.Lead(ctx, "leader", func(ctx context.Context, l *redlock.Lock) error {
		_, err := c.TryAcquire(ctx, "leader")
		refusal, _ := errors.AsType[*redlock.QuorumError](err)
		equal(refusal.Owner, "billing")
		return done
	}), done)
	is(c.Do(ctx, "job", func(ctx context.Context, l *redlock.Lock) error { return l.Extend(ctx) },
		redlock.WithBackgroundRelease(), redlock.WithAutoExtend(redlock.NoLimit)), nil)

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
