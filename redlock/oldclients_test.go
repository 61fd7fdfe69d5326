package redlock_test

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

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
	cycle(t, client, "lock")
	drop(t, take(t, client, "lock", redlock.WithFenceRetention(0)))
	l := take(t, client, "lock", redlock.WithMinHold(long/4))
	c.run("EXPIRE lock 1000")
	must(t, l.Extend(bounded(t)))
	if left("lock") < long/2 || left("{lock}:fence") != -1 {
		t.Errorf("the key lives for %v, and the counter for %v", left("lock"), left("{lock}:fence"))
	}
	drop(t, l)
	if left("lock") < long/8 || left("lock") > long/4 {
		t.Errorf("the minimum hold lasts for %v", left("lock"))
	}
}

func TestReleaseWakesAWaiterWithTheChannelsOfVersion01(t *testing.T) {
	c := startServers(t, 1)
	l := take(t, c.clientWithOldRights(), "lock")
	next := acquiring(bounded(t), c.clientWithOldRights(neverPolls).Acquire, "lock")
	c.awaitOldSubscriber("lock")
	drop(t, l)
	eventually(t, "it is woken", func() bool { return len(next) > 0 })
	drop(t, granted(t, next))
}

func TestReleaseOfVersion01WakesAWaiter(t *testing.T) {
	c := startMasters(t, 1)
	c.set("lock", strings.Repeat("a", 40))
	next := acquiring(bounded(t), c.client(neverPolls).Acquire, "lock")
	c.awaitOldSubscriber("lock")
	c.run("DEL lock")
	c.run("PUBLISH {lock}:free 1")
	eventually(t, "it is woken", func() bool { return len(next) > 0 })
	drop(t, granted(t, next))
}

func TestFirstTokenIsAboveTheCountersOfStrictMode(t *testing.T) {
	c := startServers(t, 1) // the Lua of an embedded master has no bit operations
	const floor = 1 << 52
	c.set(transport.MarkerKey, fmt.Sprint("abc ", floor))
	client := c.client()
	for name, counter := range map[string]redlock.Token{"lock": floor + 100, "\xff{é}\x00": floor + 200, "below the floor": 1} {
		c.set(transport.SharedCounterKey(name), fmt.Sprint(counter))
		if got, want := take(t, client, name).Token(), max(counter, floor)+1; got != want {
			t.Errorf("%q has the token %d, want %d", name, got, want)
		}
	}
}

func TestWaiterKeepsALockThatHasTheNameOfItsList(t *testing.T) {
	c := startMasters(t, 1)
	client := c.client()
	odd, l := take(t, client, "{lock}:wait"), take(t, client, "lock")
	mustBe(t, second(c.client().Acquire(bounded(t), "lock", redlock.WithMaxWait(100*time.Millisecond))), redlock.ErrHeld)
	drop(t, l)
	drop(t, odd)
}

func TestAcquireWaitsUntilOtherDataIsGone(t *testing.T) {
	c := startMasters(t, 1)
	for want, expiry := range map[error]string{redlock.ErrHeld: "EXPIRE lock 10000", redlock.ErrNoQuorum: "PERSIST lock"} {
		c.run("HSET lock theirs 1")
		c.run(expiry)
		drop(t, take(t, c.client(), "lock", redlock.WithTrace(&redlock.Trace{Refused: func(_ string, err error) {
			mustBeOnly(t, err, want)
			c.run("DEL lock")
		}})))
	}
}
