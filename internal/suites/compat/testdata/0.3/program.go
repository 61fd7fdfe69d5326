package main

import (
	"context"
	"errors"
	"log"
	"net/http"
	"net/http/httptest"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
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

	holdLengthensLease(ctx, c)
	anyPrintableOwner(ctx, c)
	requestsRunAlone()

	is(c.Close(), nil)
	_, err = c.Acquire(ctx, "job")
	is(err, redlock.ErrClosed)
}

func holdLengthensLease(ctx context.Context, c *redlock.Client) {
	l := must(c.Acquire(ctx, "daily", redlock.WithTTL(time.Minute), redlock.WithMinHold(22*time.Hour)))
	equal(l.Remaining() > 20*time.Hour, true)
	is(l.Extend(ctx), nil)
	equal(l.Remaining() > 20*time.Hour, true)
	is(l.Release(ctx), nil)
	_, err := c.TryAcquire(ctx, "daily")
	is(err, redlock.ErrHeld)
}

func anyPrintableOwner(ctx context.Context, c *redlock.Client) {
	for _, owner := range []string{"report (minimum hold)", "(revoked)"} {
		is(c.Do(ctx, "named", func(ctx context.Context, l *redlock.Lock) error { return l.Extend(ctx) }, redlock.WithOwner(owner)), nil)
	}
}

func requestsRunAlone() {
	visits := 0
	h := fence.Handler(new(fence.Guards), func(*http.Request) string { return "page" }, http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
		before := visits
		time.Sleep(10 * time.Millisecond)
		visits = before + 1
	}))
	var all sync.WaitGroup
	for range 8 {
		req := httptest.NewRequest(http.MethodGet, "/", nil)
		fence.SetHeader(req, 34)
		all.Go(func() { h.ServeHTTP(httptest.NewRecorder(), req) })
	}
	all.Wait()
	equal(visits, 8)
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
