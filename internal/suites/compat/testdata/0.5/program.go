package main

import (
	"context"
	"errors"
	"log"
	"os"
	"strings"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/chaos/odds"
	"github.com/quorumlock/quorumlock/chaos/schemes"
	"github.com/quorumlock/quorumlock/chaos/sim"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/fence"
)

const stored = 8000000000000000 // the token of the keys and of the guards

var ctx = context.Background()

func main() {
	urls := strings.Split(os.Getenv("REDLOCK_NODES"), ",")
	c := must(redlock.Connect(ctx, urls, redlock.WithTTL(time.Hour), redlock.WithMasterTimeout(10*time.Second), redlock.WithOwner("web-3")))
	storedHolders(c)
	stuckLock(c)
	errorsOfDo(c)
	is(c.Close(), nil)
	guardedValue(urls[0])
	guardedFile()
	advice()
	simulation()
}

func storedHolders(c *redlock.Client) {
	equal(onlyHolder(c, "noted").Token, stored) // the counter is above it
	equal(onlyHolder(c, "daily").Finished, true)
	equal(onlyHolder(c, "stuck").Revoked, true)
	equal(must(c.Acquire(ctx, "catalog", redlock.WithShared())).Token(), stored)

	pool := must(c.Status(ctx, "pool"))
	equal(len(pool.Holders), 2)
	equal(pool.Waiters, 1)
	_, err := c.TryAcquire(ctx, "pool", redlock.WithSlots(2))
	is(err, redlock.ErrHeld)

	is(c.Revoke(ctx, []redlock.Holder{onlyHolder(c, "daily")}), nil)
	equal(must(c.Acquire(ctx, "daily")).Token() > stored, true)
}

func stuckLock(c *redlock.Client) {
	is(c.CheckStuck(ctx, "unused"), nil)
	is(c.CheckStuck(ctx, "noted", redlock.WithStuckAfter(redlock.NoLimit, 2*time.Hour)), nil)
	err := c.CheckStuck(ctx, "noted", redlock.WithStuckAfter(redlock.NoLimit, time.Minute))
	is(err, redlock.ErrHeld)
	var stuck *redlock.StuckError
	equal(errors.As(err, &stuck), true)
	equal(stuck.Name, "noted")
}

func errorsOfDo(c *redlock.Client) {
	refused := func(ctx context.Context, _ *redlock.Lock) error {
		return c.Do(ctx, "noted", func(context.Context, *redlock.Lock) error { panic("the lock is held") }, redlock.WithMaxWait(0))
	}
	is(refused(ctx, nil), redlock.ErrNotRun)

	err := c.Do(ctx, "outer", refused)
	is(err, redlock.ErrHeld)
	equal(errors.Is(err, redlock.ErrNotRun), false)

	is(c.Do(ctx, "late", func(ctx context.Context, l *redlock.Lock) error {
		is(c.Revoke(ctx, []redlock.Holder{onlyHolder(c, "late")}, redlock.WithMaxWait(0)), redlock.ErrHeld)
		is(l.Extend(ctx), redlock.ErrLost)
		return nil
	}), redlock.ErrFinishedLate)
}

func guardedValue(url string) {
	value := fence.NewRedis(redis.NewClient(must(redis.ParseURL(url))), "resource")
	is(value.Set(ctx, stored-1, "stale"), fence.ErrStale)
	text, _, err := value.Get(ctx, stored)
	is(err, nil)
	equal(text, "old")
	is(value.Set(ctx, stored+1, "new"), nil)
}

func guardedFile() {
	file := fence.NewFile("report.csv")
	is(file.Write(stored-1, nil), fence.ErrStale)
	equal(string(must(file.Read(stored))), "old\n")
	is(file.Write(stored+1, []byte("new\n")), nil)
}

func advice() {
	numbers := must(odds.Parse(map[string]string{"lease": "10s", "work": "500ms"}))
	equal(must(odds.ParseAddress(numbers.Address())), numbers)
	equal(len(odds.Compute(numbers).Advice()) > 0, true)
}

func simulation() {
	cell := sim.Cells([]chaos.Scheme{must(schemes.ByName("redlock"))}, []sim.Fault{must(sim.FaultByName("client-pause"))}, []chaos.Guard{chaos.NoGuard}, "")[0]
	equal(cell.Search(0, 1, 700).Outcome(), chaos.Breaks)
}

func onlyHolder(c *redlock.Client, name string) redlock.Holder {
	status := must(c.Status(ctx, name))
	equal(len(status.Holders), 1)
	return status.Holders[0]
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
