package redlock_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/fake"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// While the lock's own channel has a subscriber, each of these long holds may end with a gap.
func TestReleaseLetsNoCallerOvertakeAWaiterInTheGapsForVersion01(t *testing.T) {
	for name, c := range map[string]struct {
		acquire func(*redlock.Client, context.Context, string, ...redlock.Option) (*redlock.Lock, error)
		callers int
		opts    []redlock.Option
	}{
		"one caller":         {(*redlock.Client).Acquire, 1, nil},
		"two callers":        {(*redlock.Client).Acquire, 2, nil},
		"TryAcquire":         {(*redlock.Client).TryAcquire, 1, nil},
		"no wait":            {(*redlock.Client).Acquire, 1, []redlock.Option{redlock.WithMaxWait(0)}},
		"background release": {(*redlock.Client).Acquire, 1, []redlock.Option{redlock.WithBackgroundRelease()}},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				master, watch := fake.New(1, new(sync.Mutex), time.Now), clock.Runtime()
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
				master.Subscribe(ctx, transport.ReleaseChannel("lock"), func(string) {})
				connect := func() *redlock.Client {
					client, err := redlock.NewOver([]transport.Master{master}, redlock.WithClock(watch))
					must(t, err)
					t.Cleanup(func() { client.Close() })
					return client
				}
				var grants atomic.Int32
				var workers sync.WaitGroup
				defer workers.Wait()
				defer cancel()
				busy := connect()
				for range c.callers {
					workers.Go(func() {
						for l, err := c.acquire(busy, ctx, "lock", c.opts...); err == nil; l, err = c.acquire(busy, ctx, "lock", c.opts...) {
							grants.Add(1)
							time.Sleep(time.Second)
							l.Release(t.Context())
						}
					})
				}
				time.Sleep(time.Second / 2)
				_, err := connect().Acquire(ctx, "lock")
				if passes := grants.Load() - 1; err != nil || passes > 0 {
					t.Errorf("the waiter is passed %d times, and gets the error %v", passes, err)
				}
			})
		})
	}
}

// oldRights are those that version 0.1 documented.
const oldRights = "ACL SETUSER old on >secret resetchannels ~lock ~{lock}:fence &{lock* +eval +evalsha +get +set +del +pexpire +time +subscribe +publish"

func (c *cluster) clientWithOldRights(opts ...redlock.Option) *redlock.Client {
	c.run(oldRights)
	var clients []redis.UniversalClient
	for _, addr := range c.addrs() {
		clients = append(clients, open(c.t, redis.Options{Addr: addr, Username: "old", Password: "secret"}))
	}
	return newClient(c.t, clients, opts...)
}

func (c *cluster) awaitOldSubscriber(name string) {
	channel := transport.ReleaseChannel(name)
	eventually(c.t, "the waiter subscribes", func() bool { return c.direct[0].PubSubNumSub(bounded(c.t), channel).Val()[channel] == 1 })
}

func TestLockNeedsNeitherMGETNorPTTL(t *testing.T) {
	c := startServers(t, 1)
	client := c.clientWithOldRights()
	left := func(key string) time.Duration { return c.direct[0].PTTL(bounded(t), key).Val() }
	acquireExtendRelease(t, client, "lock")
	mustRelease(t, mustAcquire(t, client, "lock", redlock.WithFenceRetention(0)))
	l := mustAcquire(t, client, "lock", redlock.WithMinHold(long/4))
	c.run("EXPIRE lock 1000")
	must(t, l.Extend(bounded(t)))
	if left("lock") < long/2 || left("{lock}:fence") != -1 {
		t.Errorf("the key lives for %v, and the counter for %v", left("lock"), left("{lock}:fence"))
	}
	mustRelease(t, l)
	if left("lock") < long/8 || left("lock") > long/4 {
		t.Errorf("the minimum hold lasts for %v", left("lock"))
	}
}

func TestReleaseWakesAWaiterWithTheChannelsOfVersion01(t *testing.T) {
	c := startServers(t, 1)
	l := mustAcquire(t, c.clientWithOldRights(), "lock")
	next := acquireAsync(bounded(t), c.clientWithOldRights(neverPolls).Acquire, "lock")
	c.awaitOldSubscriber("lock")
	mustRelease(t, l)
	eventually(t, "it is woken", func() bool { return len(next) > 0 })
	mustRelease(t, awaitGrant(t, next))
}

func TestReleaseOfVersion01WakesAWaiter(t *testing.T) {
	c := startMasters(t, 1)
	c.set("lock", strings.Repeat("a", 40))
	next := acquireAsync(bounded(t), c.client(neverPolls).Acquire, "lock")
	c.awaitOldSubscriber("lock")
	c.meanwhile().run("DEL lock")
	c.meanwhile().run("PUBLISH {lock}:free 1")
	eventually(t, "it is woken", func() bool { return len(next) > 0 })
	mustRelease(t, awaitGrant(t, next))
}

func TestFirstTokenIsAboveTheCountersOfStrictMode(t *testing.T) {
	c := startServers(t, 1) // the Lua of an embedded master has no bit operations
	const floor = 1 << 52
	c.set(transport.MarkerKey, fmt.Sprint("abc ", floor))
	client := c.client()
	for name, counter := range map[string]redlock.Token{"lock": floor + 100, "\xff{é}\x00": floor + 200, "below the floor": 1} {
		c.set(transport.SharedCounterKey(name), fmt.Sprint(counter))
		if got, want := mustAcquire(t, client, name).Token(), max(counter, floor)+1; got != want {
			t.Errorf("%q has the token %d, want %d", name, got, want)
		}
	}
}
