package redlock_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/fake"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// A version 0.1 waiter subscribes to the lock's own channel. While it does, a release may leave the
// lock free for a moment (a gap; see gap.go). The releasing client's callers must not use that gap to
// overtake another client's waiter.
func TestReleaseLetsNoCallerOvertakeAWaiterInTheGapsForVersion01(t *testing.T) {
	tests := map[string]struct {
		acquire func(*redlock.Client, context.Context, string, ...redlock.Option) (*redlock.Lock, error)
		callers int
		opts    []redlock.Option
	}{
		"one caller":  {acquire: (*redlock.Client).Acquire, callers: 1},
		"two callers": {acquire: (*redlock.Client).Acquire, callers: 2},
		"TryAcquire":  {acquire: (*redlock.Client).TryAcquire, callers: 1},
		"no wait": {
			acquire: (*redlock.Client).Acquire,
			callers: 1,
			opts:    []redlock.Option{redlock.WithMaxWait(0)},
		},
		"background release": {
			acquire: (*redlock.Client).Acquire,
			callers: 1,
			opts:    []redlock.Option{redlock.WithBackgroundRelease()},
		},
	}
	for name, test := range tests {
		t.Run(name, inBubble(func(t *testing.T) {
			master := fake.New(1, new(sync.Mutex), time.Now)
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			master.Subscribe(ctx, transport.ReleaseChannel("lock"), func(string) {}) // as version 0.1 does

			// The callers of one client acquire the lock again and again, for a second each time.
			var grants atomic.Int32
			var workers sync.WaitGroup
			defer workers.Wait()
			defer cancel()
			busy := clientOfFakeMaster(t, master)
			for range test.callers {
				workers.Go(func() {
					for {
						l, err := test.acquire(busy, ctx, "lock", test.opts...)
						if err != nil {
							return
						}
						grants.Add(1)
						time.Sleep(time.Second)
						l.Release(t.Context())
					}
				})
			}
			time.Sleep(time.Second / 2) // the other client arrives halfway through the first grant

			_, err := clientOfFakeMaster(t, master).Acquire(ctx, "lock")

			assert.NoError(t, err)
			assert.LessOrEqual(t, grants.Load(), int32(1), "the waiter must be next after the first grant")
		}))
	}
}

// clientOfFakeMaster returns a client of one master, on the clock of the synctest bubble.
func clientOfFakeMaster(t *testing.T, master *fake.Master) *redlock.Client {
	t.Helper()
	client, err := redlock.NewOver([]transport.Master{master}, redlock.WithClock(clock.Runtime()))
	require.NoError(t, err)
	t.Cleanup(func() { client.Close() })
	return client
}

// createLegacyUser creates a user with the ACL permissions that version 0.1 documented.
const createLegacyUser = "ACL SETUSER old on >secret resetchannels ~lock ~{lock}:fence &{lock* " +
	"+eval +evalsha +get +set +del +pexpire +time +subscribe +publish"

// clientWithLegacyACL returns a client that authenticates as that user.
func (c *cluster) clientWithLegacyACL(opts ...redlock.Option) *redlock.Client {
	c.run(createLegacyUser)
	var clients []redis.UniversalClient
	for _, addr := range c.addrs() {
		clients = append(clients, open(c.t, redis.Options{Addr: addr, Username: "old", Password: "secret"}))
	}
	return newClient(c.t, clients, opts...)
}

// awaitOldSubscriber waits for a subscriber on the channel where version 0.1 announces a release.
func (c *cluster) awaitOldSubscriber(name string) {
	channel := transport.ReleaseChannel(name)
	eventually(c.t, "the waiter subscribes", func() bool {
		return c.direct[0].PubSubNumSub(bounded(c.t), channel).Val()[channel] == 1
	})
}

// The ACL of version 0.1 allows neither MGET nor PTTL. A user with that ACL must still be able to acquire, extend
// and release, including the steps that depend on the expiry of a key.
func TestLockNeedsNeitherMGETNorPTTL(t *testing.T) {
	c := startServers(t, 1)
	client := c.clientWithLegacyACL()
	left := func(key string) time.Duration { return c.direct[0].PTTL(bounded(t), key).Val() }

	acquireExtendRelease(t, client, "lock")
	// A retention of 0 removes the expiry from the lock's token counter.
	mustRelease(t, mustAcquire(t, client, "lock", redlock.WithFenceRetention(0)))

	// An extension restores the lock's TTL, which is long (two hours), and adds no expiry to the counter.
	const minHold = long / 4
	l := mustAcquire(t, client, "lock", redlock.WithMinHold(minHold))
	c.run("EXPIRE lock 1000") // much less than the TTL, so that the extension shows
	require.NoError(t, l.Extend(bounded(t)))
	assert.GreaterOrEqual(t, left("lock"), long/2, "the extended lease")
	assert.Equal(t, pttlWithoutExpiry, left("{lock}:fence"), "the counter must still have no expiry")

	// The release shortens the TTL to what is left of the minimum hold.
	mustRelease(t, l)
	hold := left("lock")
	assert.GreaterOrEqual(t, hold, minHold/2)
	assert.LessOrEqual(t, hold, minHold)
}

func TestReleaseWakesAWaiterWithTheChannelsOfVersion01(t *testing.T) {
	c := startServers(t, 1)
	l := mustAcquire(t, c.clientWithLegacyACL(), "lock")
	next := acquireAsync(bounded(t), c.clientWithLegacyACL(neverPolls).Acquire, "lock")
	c.awaitOldSubscriber("lock")

	mustRelease(t, l)

	eventually(t, "the waiter is woken", func() bool { return len(next) > 0 })
	mustRelease(t, awaitGrant(t, next))
}

func TestReleaseOfVersion01WakesAWaiter(t *testing.T) {
	c := startMasters(t, 1)
	c.set("lock", strings.Repeat("a", 40)) // a value as version 0.1 writes it
	next := acquireAsync(bounded(t), c.client(neverPolls).Acquire, "lock")
	c.awaitOldSubscriber("lock")

	// These two commands release the lock as version 0.1 does.
	c.withoutSettling().run("DEL lock")
	c.withoutSettling().run("PUBLISH {lock}:free 1")

	eventually(t, "the waiter is woken", func() bool { return len(next) > 0 })
	mustRelease(t, awaitGrant(t, next))
}

// Version 0.1's strict mode keeps its token counters under other keys, and a marker key gives a floor for all of
// them. After an upgrade, a lock's first token must exceed both its old counter and that floor.
func TestFirstTokenIsAboveTheCountersOfStrictMode(t *testing.T) {
	c := startServers(t, 1) // the Lua of an embedded master has no bit operations
	const floor = 1 << 52   // far above any token that comes from a clock
	// The marker has the master's ID and the floor.
	c.set(transport.MarkerKey, fmt.Sprint("abc ", floor))
	client := c.client()

	tests := map[string]struct {
		lock          string
		counter, want redlock.Token
	}{
		"counter above the floor": {lock: "lock", counter: floor + 100, want: floor + 101},
		"binary lock name":        {lock: "\xff{é}\x00", counter: floor + 200, want: floor + 201},
		"counter below the floor": {lock: "below the floor", counter: 1, want: floor + 1},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			c.forTest(t).set(transport.SharedCounterKey(test.lock), fmt.Sprint(test.counter))

			l := mustAcquire(t, client, test.lock)

			assert.Equal(t, test.want, l.Token())
		})
	}
}
