package redlock_test

import (
	"context"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/redis/go-redis/v9/maintnotifications"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/masters/proxy"
	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
)

// This file defines cluster, the fixture for tests on real masters.

// becomeReplica makes a master the replica of a port on which no server can listen.
const becomeReplica = "REPLICAOF 127.0.0.1 0"

// A cluster is a set of independent masters, with a direct connection from the test to each.
//
// A client's call returns as soon as a quorum has replied, while its other requests are still in
// flight. The methods that read or change masters therefore wait for those requests first.
type cluster struct {
	t       testing.TB
	masters []*masters.Master
	direct  []*redis.Client
	busy    bool // see withoutSettling
}

// startMasters starts n Redis servers, or embedded masters if Redis is not installed.
func startMasters(t testing.TB, n int) *cluster {
	t.Helper()
	return startCluster(t, masterstest.ProcessOrEmbedded(t), n, masters.NoPersistence)
}

// startServers starts n Redis servers, or skips the test if Redis is not installed.
func startServers(t testing.TB, n int) *cluster {
	t.Helper()
	return startCluster(t, masters.Process, n, masters.NoPersistence)
}

// startCluster returns a cluster of n masters of the given kind.
func startCluster(t testing.TB, kind masters.Kind, n int, persistence masters.Persistence) *cluster {
	t.Helper()
	all := masterstest.Take(t, kind, n, persistence)
	c := &cluster{t: t, masters: all}
	for _, master := range all {
		client := redis.NewClient(&redis.Options{
			Addr:                     master.Addr(),
			ReadTimeout:              long,
			MaintNotificationsConfig: &maintnotifications.Config{Mode: maintnotifications.ModeDisabled},
		})
		c.direct = append(c.direct, client)
		t.Cleanup(func() { require.NoError(t, client.Close()) })
	}
	return c
}

// forTest returns the same cluster for a subtest.
func (c *cluster) forTest(t testing.TB) *cluster {
	return &cluster{t: t, masters: c.masters, direct: c.direct}
}

// withoutSettling returns a view of the cluster whose methods do not wait for in-flight requests.
func (c *cluster) withoutSettling() *cluster {
	return &cluster{t: c.t, masters: c.masters, direct: c.direct, busy: true}
}

// settle waits until none of the test's clients has a call or request in flight. After that, only a
// timer can start one, for an automatic extension or a repair.
func (c *cluster) settle() {
	c.t.Helper()
	for client, test := range openClients.Range {
		if test == topLevelName(c.t) {
			eventually(c.t, "the client has nothing in flight", client.(*redlock.Client).Settled)
		}
	}
}

// addrs returns each master's address.
func (c *cluster) addrs() (addrs []string) {
	for _, master := range c.masters {
		addrs = append(addrs, master.Addr())
	}
	return addrs
}

// urls returns a URL for each master. user is either empty or "name:password".
func (c *cluster) urls(user string) []string { return masterstest.URLs(c.masters, user) }

// clients returns a go-redis client for each master.
func (c *cluster) clients() []redis.UniversalClient { return clientsOf(c.t, c.addrs()...) }

// clientsOf returns a go-redis client for each address, whose read timeout outlasts the test.
func clientsOf(t testing.TB, addrs ...string) (clients []redis.UniversalClient) {
	for _, addr := range addrs {
		o := redis.Options{Addr: addr, ReadTimeout: long, DialerRetryTimeout: time.Millisecond}
		clients = append(clients, open(t, o))
	}
	return clients
}

// open returns a go-redis client that is closed when the test ends.
func open(t testing.TB, o redis.Options) *redis.Client {
	client := redis.NewClient(&o)
	t.Cleanup(func() { client.Close() })
	return client
}

// client returns a lock client over go-redis clients of its own.
func (c *cluster) client(opts ...redlock.Option) *redlock.Client {
	c.t.Helper()
	return newClient(c.t, c.clients(), opts...)
}

// connect returns a client from Connect.
func (c *cluster) connect(opts ...redlock.Option) *redlock.Client { return c.connectAs("", opts...) }

// connectAs is like connect, but authenticates as user, given as "name:password".
func (c *cluster) connectAs(user string, opts ...redlock.Option) *redlock.Client {
	c.t.Helper()
	client, err := connect(c.t, c.urls(user), opts...)
	require.NoError(c.t, err)
	return client
}

// connect calls Connect with the options of withDefaults. The client is closed when the test ends.
func connect(t testing.TB, urls []string, opts ...redlock.Option) (*redlock.Client, error) {
	t.Helper()
	client, err := redlock.Connect(bounded(t), urls, withDefaults(opts...)...)
	if err == nil {
		closeAtEnd(t, client)
	}
	return client, err
}

// proxied returns a proxy in front of each master, and warm go-redis clients that use the proxies.
func (c *cluster) proxied() (proxies []*proxy.Proxy, clients []redis.UniversalClient) {
	c.t.Helper()
	return c.proxiedTo(c.addrs())
}

// proxiedTo is like proxied, for other addresses that lead to the masters.
func (c *cluster) proxiedTo(addrs []string) (proxies []*proxy.Proxy, clients []redis.UniversalClient) {
	c.t.Helper()
	for _, addr := range addrs {
		p, err := proxy.New(addr)
		require.NoError(c.t, err)
		c.t.Cleanup(func() { require.NoError(c.t, p.Close()) })
		proxies = append(proxies, p)
		clients = append(clients, clientsOf(c.t, p.Addr())...)
	}
	return proxies, c.warm(clients)
}

// warm opens a connection from each client and loads the scripts, so that a later fault hits the
// intended command and not the handshake.
func (c *cluster) warm(clients []redis.UniversalClient) []redis.UniversalClient {
	c.t.Helper()
	client := newClient(c.t, clients)
	mustRelease(c.t, mustAcquire(c.t, client, "warm"))
	require.NoError(c.t, client.Close()) // waits for every master to reply
	return clients
}

// pause freezes the given masters until resume is called.
func (c *cluster) pause(which ...int) {
	c.t.Helper()
	for _, i := range which {
		_, err := c.masters[i].Pause(bounded(c.t))
		require.NoError(c.t, err)
	}
}

// resume lets paused masters continue.
func (c *cluster) resume(which ...int) {
	c.t.Helper()
	for _, i := range which {
		require.NoError(c.t, c.masters[i].Resume(bounded(c.t)))
	}
}

// kill crashes the given masters.
func (c *cluster) kill(which ...int) {
	c.t.Helper()
	for _, i := range which {
		require.NoError(c.t, c.masters[i].Kill(bounded(c.t)))
	}
}

// restart starts killed masters again.
func (c *cluster) restart(which ...int) {
	c.t.Helper()
	for _, i := range which {
		require.NoError(c.t, c.masters[i].Restart(bounded(c.t)))
	}
}

// each calls do for the given masters, or for all if none is given.
func (c *cluster) each(do func(ctx context.Context, master *redis.Client) error, which ...int) {
	c.t.Helper()
	if !c.busy {
		c.settle()
	}
	for i, master := range c.direct {
		if len(which) == 0 || slices.Contains(which, i) {
			require.NoError(c.t, do(bounded(c.t), master))
		}
	}
}

// run runs a space-separated command on the given masters, or on all if none is given.
func (c *cluster) run(command string, which ...int) {
	c.t.Helper()
	words := masterstest.Words(command)
	c.each(func(ctx context.Context, master *redis.Client) error { return master.Do(ctx, words...).Err() }, which...)
}

// set sets a key without an expiry on the given masters, or on all if none is given.
func (c *cluster) set(key, value string, which ...int) {
	c.t.Helper()
	c.each(func(ctx context.Context, master *redis.Client) error {
		return master.Set(ctx, key, value, 0).Err()
	}, which...)
}

// get returns the value that each master has for a key, "" for none.
func (c *cluster) get(key string) (values []string) {
	c.t.Helper()
	c.each(func(ctx context.Context, master *redis.Client) error {
		value, err := master.Get(ctx, key).Result()
		if err != nil && err != redis.Nil {
			return err
		}
		values = append(values, value)
		return nil
	})
	return values
}

// held returns how many masters have the key.
func (c *cluster) held(key string) int {
	c.t.Helper()
	return len(slices.DeleteFunc(c.get(key), func(value string) bool { return value == "" }))
}

// counters returns a lock's counter on each master, 0 where there is none.
func (c *cluster) counters(name string) (counters []redlock.Token) {
	c.t.Helper()
	for _, text := range c.get(transport.CounterKey(name)) {
		n, err := strconv.ParseInt("0"+text, 10, 64) // a missing key becomes 0
		require.NoError(c.t, err)
		counters = append(counters, n)
	}
	return counters
}

// setCounters sets the counter of a lock: on the first master to the first number, and so on.
func (c *cluster) setCounters(name string, counters ...redlock.Token) {
	c.t.Helper()
	for i, n := range counters {
		c.set(transport.CounterKey(name), strconv.FormatInt(n, 10), i)
	}
}

// locks returns the lock keys of all masters, leaving out counters, recorded tokens and waiter lists.
func (c *cluster) locks() (locks []string) {
	c.t.Helper()
	c.each(func(ctx context.Context, master *redis.Client) error {
		keys, err := master.Keys(ctx, "*").Result()
		for _, key := range keys {
			isFence := strings.HasSuffix(key, ":fence") || strings.HasSuffix(key, ":fence:token")
			if !isFence && !strings.HasSuffix(key, ":wait") {
				locks = append(locks, key)
			}
		}
		return err
	})
	return locks
}

// awaitAcquire waits until the given masters, or all if none is given, have run an acquisition. It
// watches the counter, because the lock key may already have been deleted.
func (c *cluster) awaitAcquire(name string, which ...int) {
	c.t.Helper()
	counter := transport.CounterKey(name)
	c.withoutSettling().each(func(ctx context.Context, master *redis.Client) error {
		eventually(c.t, "the master runs the acquire", func() bool { return master.Exists(ctx, counter).Val() == 1 })
		return nil
	}, which...)
}

// awaitHeld waits until all masters have the key.
func (c *cluster) awaitHeld(name string) {
	c.t.Helper()
	eventually(c.t, "all masters have the key", func() bool { return c.withoutSettling().held(name) == len(c.masters) })
}

// awaitFree waits until no master has a lock key.
func (c *cluster) awaitFree() {
	c.t.Helper()
	eventually(c.t, "no master has a lock", func() bool { return len(c.locks()) == 0 })
}

// connections returns how many connections redis-servers have, 0 for embedded masters.
func (c *cluster) connections() (n int) {
	c.t.Helper()
	c.each(func(ctx context.Context, master *redis.Client) error {
		list, err := master.ClientList(ctx).Result()
		if redis.HasErrorPrefix(err, "unknown subcommand") { // an embedded master does not know the command
			err = nil
		}
		n += strings.Count(list, "\n")
		return err
	})
	return n
}

// assertNoLockKeys checks that no master has a lock key.
func (c *cluster) assertNoLockKeys() {
	c.t.Helper()
	assert.Empty(c.t, c.locks(), "lock keys left on the masters")
}
