package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/testing/testnet"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
)

// Unless a test says otherwise, the TTL on real masters is two hours (the constant long), and the
// master timeout is one hour. So a key that is gone must have been deleted, and a call that waits
// for a silent master hangs.

func TestClientUsesANewConnectionIfAServerHasClosedTheOldOne(t *testing.T) {
	c := startMasters(t, 5)
	var relays []*relay
	var addrs []string
	for _, master := range c.masters {
		r := startRelay(t, master.Addr)
		relays, addrs = append(relays, r), append(addrs, r.addr)
	}
	client := newClient(t, c.warm(clientsOf(t, addrs...)))

	disconnectAllRelays(t, relays)
	l := mustTryAcquire(t, bounded(t), client, "lock")
	c.awaitAcquire("lock")

	disconnectAllRelays(t, relays)
	require.NoError(t, l.Extend(bounded(t)))

	disconnectAllRelays(t, relays)
	mustRelease(t, l)
	c.awaitFree()
}

// disconnectAllRelays closes every connection through the relays.
func disconnectAllRelays(t *testing.T, relays []*relay) {
	t.Helper()
	for _, r := range relays {
		// Retry, because disconnect misses a connection that is still being established.
		eventually(t, "no client is connected", func() bool {
			r.disconnect()
			return r.connections() == 0
		})
	}
}

// Replicas refuse writes, so the release fails at first. The client retries it in the background,
// which frees the lock once the servers are masters again.
func TestReleaseReachesMastersThatWereReplicas(t *testing.T) {
	t.Parallel()
	c := startServers(t, 5)
	client := newClient(t, c.warm(c.clients()))
	l := mustAcquire(t, client, "lock")
	c.awaitAcquire("lock")

	c.run(becomeReplica, 0, 1, 2)
	requireOnlyError(t, l.Extend(bounded(t)), redlock.ErrNoQuorum)
	require.NoError(t, l.Err())
	requireOnlyError(t, l.Release(bounded(t)), redlock.ErrNoQuorum)

	c.run("REPLICAOF NO ONE", 0, 1, 2)
	c.awaitFree()
	mustRelease(t, mustAcquire(t, client, "lock"))
}

func TestExtendAndReleaseNeedNoMemoryOnTheMasters(t *testing.T) {
	c := startServers(t, 5)
	client := newClient(t, c.warm(c.clients()))
	l := mustAcquire(t, client, "lock")
	c.awaitAcquire("lock")
	c.run("CONFIG SET maxmemory 1")

	require.NoError(t, l.Extend(bounded(t)))
	mustRelease(t, l)
	c.awaitFree()

	// A new lock does need memory, which shows that the limit is in force.
	mustFailToAcquire(t, client, "lock", redlock.ErrNoQuorum)
	c.awaitFree()
}

func TestExtendAndReleaseKeepAKeyOfAnotherType(t *testing.T) {
	m, l := lockInMemory(t)
	m.clock.Advance(time.Second)
	for i := range m.masters {
		m.masters[i].Store("lock").Do(m.now(), "DEL", "lock")
		m.masters[i].Store("lock").Do(m.now(), "LPUSH", "lock", "theirs")
	}

	requireOnlyError(t, l.Extend(t.Context()), redlock.ErrNoQuorum)
	requireOnlyError(t, l.Release(t.Context()), redlock.ErrNoQuorum)

	for i := range m.masters {
		// LPUSH returns the new length, which is 2 only if the first element has survived.
		length, _, err := m.masters[i].Store("lock").Do(m.now(), "LPUSH", "lock", "more")
		assert.NoError(t, err, "master %d", i)
		assert.Equal(t, "2", length, "length of the list on master %d", i)
	}
}

func TestClientFailsIfTheRedisClientsAreClosed(t *testing.T) {
	c := startMasters(t, 5)
	clients := c.warm(c.clients())
	client := newClient(t, clients)
	l := mustAcquire(t, client, "lock")
	c.awaitAcquire("lock")

	for _, master := range clients[:2] {
		require.NoError(t, master.Close())
	}
	require.NoError(t, l.Extend(bounded(t)), "a quorum is still open")

	for _, master := range clients[2:] {
		require.NoError(t, master.Close())
	}
	_, acquireErr := client.TryAcquire(bounded(t), "another lock")
	extendErr := l.Extend(bounded(t))
	releaseErr := l.Release(bounded(t))

	for _, err := range []error{acquireErr, extendErr, releaseErr} {
		requireOnlyError(t, err, redlock.ErrNoQuorum)
		require.ErrorIs(t, err, redis.ErrClosed)
	}
}

// A release that is sent again after a lost reply finds no key, and its first copy might have
// deleted that key. Here the lease had already expired, so Release must not report success.
func TestReleaseReportsAnExpiredLeaseThoughItIsSentTwice(t *testing.T) {
	c := startMasters(t, 1)
	proxies, clients := c.proxied()
	clientClock := clock.NewSkewed(clock.System())
	l := mustAcquire(t, newClient(t, clients, redlock.WithClock(clientClock)), "lock")
	clientClock.Step(long) // the lease expires on the client
	c.run("DEL lock")      // and on the master
	proxies[0].LoseReply()

	requireOnlyError(t, l.Release(bounded(t)), redlock.ErrExpired)
}

// eachKindOfClient returns a lock client for each kind of go-redis client that a caller may have.
func eachKindOfClient(c *cluster) map[string]*redlock.Client {
	c.t.Helper()
	return map[string]*redlock.Client{
		"redis.Client":    c.client(),
		"an unknown type": newClient(c.t, resending(c.clients())),
		"Connect":         c.connect(),
	}
}

// No timeout expires during the test, so a call that waited for the stopped master would hang.
func TestNoCallWaitsForAStoppedMaster(t *testing.T) {
	c := startMasters(t, 5)
	clients := eachKindOfClient(c)

	for _, stopped := range []int{0, 4} {
		c.pause(stopped)
		for kind, client := range clients {
			t.Run(fmt.Sprintf("master %d/%s", stopped, kind), func(t *testing.T) {
				acquireExtendRelease(t, client, "lock of "+kind)
			})
		}
		c.resume(stopped)
	}

	c.awaitFree()
}

// Each fault lasts until the calls have returned, so a call that waited for a slow master would
// hang.
func TestNoCallWaitsForASlowMinority(t *testing.T) {
	c := startServers(t, 5)
	faults := map[string]func(c *cluster, clients []redis.UniversalClient) (end func()){
		"a master is busy with a script":             runEndlessScript,
		"a master has paused its clients":            pauseClientWrites,
		"two masters accept no more connections":     refuseNewConnections,
		"two connection pools are exhausted":         exhaustTwoPools,
		"a server accepts connections and is silent": useSilentServer,
	}
	for name, begin := range faults {
		t.Run(name, func(t *testing.T) {
			c := c.forTest(t)
			clients := c.clients()
			end := begin(c, clients)

			acquireExtendRelease(t, newClient(t, clients), "lock")

			end()
			c.awaitFree()
		})
	}
}

// runEndlessScript keeps the last master busy with a script.
func runEndlessScript(c *cluster, clients []redis.UniversalClient) (end func()) {
	c.run("CONFIG SET lua-time-limit 1", 4)
	go clients[4].Eval(context.Background(), "while true do end", nil)
	busy := func() bool { return redis.HasErrorPrefix(c.direct[4].Ping(bounded(c.t)).Err(), "BUSY") }
	eventually(c.t, "the master is busy", busy)
	return func() {
		require.NoError(c.t, c.direct[4].ScriptKill(bounded(c.t)).Err())
		eventually(c.t, "the script ends", func() bool { return !busy() })
	}
}

// pauseClientWrites makes the first master hold back all writes.
func pauseClientWrites(c *cluster, _ []redis.UniversalClient) (end func()) {
	c.run("CLIENT PAUSE 100000000 WRITE", 0)
	return func() { c.withoutSettling().run("CLIENT UNPAUSE", 0) }
}

// refuseNewConnections puts two masters at their connection limit.
func refuseNewConnections(c *cluster, _ []redis.UniversalClient) (end func()) {
	c.run("CONFIG SET maxclients 1", 0, 1)
	return func() { c.withoutSettling().run("CONFIG SET maxclients 100", 0, 1) }
}

// exhaustTwoPools replaces two clients with ones whose only connection is blocked in BLPOP.
func exhaustTwoPools(c *cluster, clients []redis.UniversalClient) (end func()) {
	for _, i := range []int{0, 4} {
		client := open(c.t, redis.Options{Addr: c.masters[i].Addr(), PoolSize: 1})
		go client.BLPop(context.Background(), 0, "queue")
		eventually(c.t, "the pool's only connection is in use", func() bool {
			return client.PoolStats().TotalConns == 1 && client.PoolStats().IdleConns == 0
		})
		clients[i] = client
	}
	return func() { c.withoutSettling().run("RPUSH queue value", 0, 4) }
}

// useSilentServer replaces the last client with one whose server never replies.
func useSilentServer(c *cluster, clients []redis.UniversalClient) (end func()) {
	silent, err := net.Listen("tcp", "127.0.0.1:0") // its backlog accepts them
	require.NoError(c.t, err)
	clients[4] = clientsOf(c.t, silent.Addr().String())[0]
	return func() { silent.Close() }
}

// The go-redis timeouts outlast the test, so only the master timeout can make the calls return.
func TestEveryCallGivesUpOnAStoppedQuorumAfterTheMasterTimeout(t *testing.T) {
	t.Parallel()
	c := startMasters(t, 5)
	clients := eachKindOfClient(c)
	timeout := redlock.WithMasterTimeout(100 * time.Millisecond)
	locks := map[string]*redlock.Lock{}
	for kind, client := range clients {
		locks[kind] = mustAcquire(t, client, kind, timeout)
	}
	c.settle()
	c.pause(0, 1, 2)

	for kind, client := range clients {
		t.Run(kind, func(t *testing.T) {
			_, acquireErr := client.TryAcquire(bounded(t), "another lock", timeout)
			extendErr := locks[kind].Extend(bounded(t))
			releaseErr := locks[kind].Release(bounded(t))

			requireQuorumError(t, acquireErr, "acquire", "another lock")
			requireQuorumError(t, extendErr, "extend", kind)
			requireQuorumError(t, releaseErr, "release", kind)
			for _, err := range []error{acquireErr, extendErr, releaseErr} {
				requireOnlyError(t, err, redlock.ErrNoQuorum)
				require.ErrorIs(t, err, os.ErrDeadlineExceeded)
			}
		})
	}

	c.resume(0, 1, 2)
	c.awaitFree()
}

// askFirstMaster sends a request to the first master.
func askFirstMaster(t *testing.T, c *cluster, r transport.Request) transport.Reply {
	t.Helper()
	r.Timeout = long
	master := transport.NewRedis(c.clients()[0], 1)
	return transport.NewMasters([]transport.Master{master}, clock.System()).Ask(bounded(t), 0, r)
}

// Requests may arrive late, twice or out of order. A master must keep each key for the longest time
// that any of them asked for. A request has two times: a TTL for the lock key, and a retention for
// the token counter, "{lock}:fence".
func TestLateRequestNeverShortensATTL(t *testing.T) {
	const ttl, retention, forever = long, 4 * time.Hour, 0
	c := startMasters(t, 1)
	assertAccepted := func(t *testing.T, op transport.Op, keyTTL, counterTTL time.Duration) {
		t.Helper()
		r := transport.Request{Op: op, Name: "lock", Value: "ours", TTL: keyTTL, Retention: counterTTL}
		if op != transport.OpAcquire {
			r.Token = 1 // the token that an acquisition without a proposal gets
		}
		reply := askFirstMaster(t, c, r)
		assert.NoError(t, reply.Err, "reply to %v", op)
		assert.Equal(t, transport.Done, reply.Status, "reply to %v", op)
		assert.Equal(t, redlock.Token(1), reply.Token, "reply to %v", op)
	}
	assertTTL := func(t *testing.T, key string, want time.Duration) {
		t.Helper()
		assertKeyExpiresIn(t, bounded(t), c.direct[0], key, want)
	}

	ops := []transport.Op{transport.OpAcquire, transport.OpConfirm, transport.OpExtend, transport.OpRepair}
	for _, late := range ops {
		t.Run(late.String(), func(t *testing.T) {
			c.forTest(t).run("FLUSHALL")

			// A late request with shorter times changes nothing.
			assertAccepted(t, transport.OpAcquire, ttl, retention)
			assertAccepted(t, late, ttl/2, retention/2)
			assertTTL(t, "lock", ttl)
			assertTTL(t, "{lock}:fence", retention)

			// Longer times take effect.
			assertAccepted(t, transport.OpExtend, 2*ttl, 2*retention)
			assertTTL(t, "lock", 2*ttl)
			assertTTL(t, "{lock}:fence", 2*retention)

			// A counter that is kept forever never gets an expiry again.
			assertAccepted(t, transport.OpExtend, ttl, forever)
			assertAccepted(t, late, ttl, retention/2)
			assertTTL(t, "lock", 2*ttl)
			assertTTL(t, "{lock}:fence", forever)
		})
	}

	t.Run("a lock key without an expiry gets one", func(t *testing.T) {
		c := c.forTest(t)
		c.run("FLUSHALL")
		c.set("lock", "ours")
		c.setCounters("lock", 1)

		assertAccepted(t, transport.OpExtend, ttl, time.Hour)

		assertTTL(t, "lock", ttl)
	})
}

func TestClientWorksWhileScriptsAreFlushed(t *testing.T) {
	const rounds = 12
	lockWhileScriptsAreFlushed(t, rounds)
}

// lockWhileScriptsAreFlushed lets 16 callers use a lock each while every master's script cache is
// flushed continuously.
func lockWhileScriptsAreFlushed(t *testing.T, rounds int) {
	c := startMasters(t, 5)
	client := c.client()
	flushing, stop := context.WithCancel(t.Context())
	var flushes, callers sync.WaitGroup
	for _, master := range c.direct {
		flushes.Go(func() {
			for flushing.Err() == nil {
				master.ScriptFlush(flushing)
			}
		})
	}

	for caller := range 16 {
		callers.Go(func() { lockWithRandomCancellations(t, client, caller, rounds) })
	}
	callers.Wait()
	stop()
	flushes.Wait()

	require.NoError(t, client.Close())
	c.assertNoLockKeys()
}

// lockWithRandomCancellations acquires, extends and releases the caller's own lock in each round. It
// cancels a third of the acquisitions, and only those may fail.
func lockWithRandomCancellations(t *testing.T, client *redlock.Client, caller, rounds int) {
	random := rand.New(rand.NewPCG(1, uint64(caller)))
	var section criticalSection
	for range rounds {
		ctx, cancel := context.WithCancel(bounded(t))
		canceled := random.IntN(3) == 0
		if canceled {
			go cancel()
		}
		l, err := client.Acquire(ctx, fmt.Sprint("lock ", caller))
		switch {
		case err == nil:
			section.enter(t, l) // checks that the token has increased
			assert.NoError(t, l.Extend(context.Background()))
			assert.NoError(t, l.Release(context.Background()))
		case canceled:
			assert.ErrorIs(t, err, context.Canceled)
		default:
			assert.NoError(t, err)
		}
		cancel()
	}
}

func TestAcquireCountsAMasterWithAnInvalidReplyAsFailed(t *testing.T) {
	c := startMasters(t, 5)
	replies := map[string]string{
		"another protocol":    "HTTP/1.1 400 Bad Request\r\n\r\n",
		"an unknown type":     "\x00\xff\r\n",
		"no value":            "$-1\r\n",
		"a number":            ":1\r\n",
		"ok":                  "+OK\r\n",
		"an empty list":       "*0\r\n",
		"a short list":        "*1\r\n+done\r\n",
		"an unknown status":   "*2\r\n+maybe\r\n$1\r\n7\r\n",
		"a negative counter":  "*2\r\n+done\r\n$2\r\n-7\r\n",
		"a counter of text":   "*2\r\n+done\r\n$1\r\nx\r\n",
		"always no script":    "-NOSCRIPT No matching script.\r\n",
		"always busy":         "-BUSY Redis is busy running a script.\r\n",
		"an endless list":     "*2147483647\r\n",
		"an invalid length":   "$99999999999999999999\r\n",
		"a closed connection": "",
	}
	for name, reply := range replies {
		t.Run(name, func(t *testing.T) {
			c := c.forTest(t)
			invalid := testnet.Serve(t, testnet.ReplyAlways(reply))
			addrs := c.addrs()
			addrs[0], addrs[3] = invalid, invalid
			clients := clientsOf(t, addrs...)

			// Two invalid masters leave a quorum.
			acquireExtendRelease(t, newClient(t, clients), "lock")
			require.NoError(t, errors.Join(clients[0].Close(), clients[3].Close())) // some replies never end

			// Three do not. If a healthy master misses the short timeout, the result is the same.
			addrs[4] = invalid
			timeout := redlock.WithMasterTimeout(50 * time.Millisecond)
			mustFailToAcquire(t, newClient(t, clientsOf(t, addrs...), timeout), "lock", redlock.ErrNoQuorum)
			c.awaitFree()
		})
	}
}

// An invalid counter means that another application has written the key.
func TestAcquireIsRefusedIfTheCounterIsInvalid(t *testing.T) {
	c := startMasters(t, 5)
	client := c.client()
	tests := map[string]struct {
		command string
		args    []any // after the key
	}{
		"a list":          {command: "RPUSH", args: []any{1}},
		"a hash":          {command: "HSET", args: []any{"a", 1}},
		"a word":          {command: "SET", args: []any{"many"}},
		"empty":           {command: "SET", args: []any{""}},
		"negative":        {command: "SET", args: []any{"-1"}},
		"a fraction":      {command: "SET", args: []any{"1.5"}},
		"an exponent":     {command: "SET", args: []any{"1e300"}},
		"infinite":        {command: "SET", args: []any{"inf"}},
		"not a number":    {command: "SET", args: []any{"nan"}},
		"digits and text": {command: "SET", args: []any{"12 monkeys"}},
		"binary":          {command: "SET", args: []any{"\x00\xff"}},

		// These numbers are too large to increment.
		"the largest token": {command: "SET", args: []any{fmt.Sprint(largestToken)}},
		"2^53":              {command: "SET", args: []any{"9007199254740992"}},
		"2^64":              {command: "SET", args: []any{"18446744073709551616"}},
		"40 digits":         {command: "SET", args: []any{"1234567890123456789012345678901234567890"}},

		// This text has 16 characters, like a real token, and sorts before one.
		"as long as a token": {command: "SET", args: []any{"1000000 monkeys!"}},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			c := c.forTest(t)
			key := transport.CounterKey(name)
			write := append([]any{test.command, key}, test.args...)
			corrupt := func(ctx context.Context, master *redis.Client) error {
				return errors.Join(master.Del(ctx, key).Err(), master.Do(ctx, write...).Err())
			}

			c.each(corrupt, 0, 1)
			mustRelease(t, mustAcquire(t, client, name)) // a minority does no harm
			c.awaitFree()

			c.each(corrupt, 0, 1, 2)
			mustFailToAcquire(t, client, name, redlock.ErrNoQuorum)
			c.awaitFree()
		})
	}
}
