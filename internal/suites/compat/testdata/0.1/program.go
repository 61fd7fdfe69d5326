package main

import (
	"context"
	"errors"
	"log"
	"os"
	"strings"
	"sync/atomic"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/quorum"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

var (
	ctx  = context.Background()
	urls = strings.Split(os.Getenv("REDLOCK_NODES"), ",")
)

func main() {
	locks()
	strictMode()

	equal(quorum.Intersection(5, 3, 3), 1)
	equal(quorum.Intersection(5, 2, 2), 0)
	equal(quorum.Intersection(5, 9, 2), 2)
	base := clock.NewVirtual(time.Unix(0, 0))
	skewed := clock.NewSkewed(base)
	skewed.Freeze(time.Unix(100, 0))
	base.Advance(time.Minute)
	skewed.Thaw()
	base.Advance(time.Second)
	equal(skewed.Now().Wall.Unix(), 101)
}

// connect logs in as the user of keys.txt, who has only the documented rights.
func connect(opts ...redlock.Option) *redlock.Client {
	restricted := strings.Split(strings.ReplaceAll(os.Getenv("REDLOCK_NODES"), "://", "://locks:secret@"), ",")
	return must(redlock.Connect(ctx, restricted, append(opts, redlock.WithTTL(time.Minute), redlock.WithNodeTimeout(10*time.Second))...))
}

func locks() {
	var last atomic.Value
	c := connect(redlock.WithTrace(&redlock.Trace{RoundStarted: func(op redlock.Op, _ string) { last.Store(op) }}))
	_, err := c.TryAcquire(ctx, "held")
	is(err, redlock.ErrHeld)
	_, err = c.Acquire(ctx, "")
	is(err, redlock.ErrInvalid)

	l := must(c.Acquire(ctx, "counted", redlock.WithReentrant()))
	equal(uint64(l.Token()), 8000000000000001)
	is(l.Extend(ctx), nil)
	equal(last.Load().(redlock.Op), redlock.OpExtend)
	resource := fence.NewRedis(redis.NewClient(must(redis.ParseURL(urls[0]))), "resource")
	is(resource.Set(ctx, 7, "stale"), fence.ErrStale)
	is(c.Do(l.Context(), "counted", func(ctx context.Context, l *redlock.Lock) error {
		value, _, err := resource.Get(ctx, l.Token())
		equal(value, "stored")
		return err
	}, redlock.WithReentrant()), nil)
	is(l.Release(ctx), nil)
	is(l.Err(), redlock.ErrReleased)

	is(must(c.AcquireAll(ctx, []string{"a", "{a}:wait"}, redlock.WithAutoExtend(time.Hour))).Release(ctx), nil)
	is(c.Close(), nil)
}

func strictMode() {
	var masters []redis.UniversalClient
	for _, url := range urls {
		masters = append(masters, redis.NewClient(must(redis.ParseURL(url))))
	}
	c := must(redlock.New(masters, redlock.WithStrict(), redlock.WithTTL(time.Minute), redlock.WithNodeTimeout(10*time.Second)))
	_, err := c.TryAcquire(ctx, "unmarked")
	is(err, redlock.ErrNoQuorum)
	is(err, redlock.ErrUnmarked)
	is(c.Initialize(ctx, redlock.Initialization{First: true, LongestTTL: redlock.MinTTL}), nil)
	id, _, _ := strings.Cut(must(masters[0].Get(ctx, redlock.MarkerKey).Result()), " ")
	equal(must(c.Check(ctx)).Masters[0].Marker, id)
	equal(must(connect(redlock.WithStrict()).Acquire(ctx, "strict")).Token() > 8100000000000000, true)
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
