package redlock_test

import (
	"context"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/internal/testenv/goredis"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

func list(clients ...redis.UniversalClient) []redis.UniversalClient { return clients }

// forEachKindOfClient runs a test on two new servers for each kind of client.
func forEachKindOfClient(t *testing.T, test func(t *testing.T, c *cluster, open func(redis.Options) redis.UniversalClient)) {
	for name, build := range goredis.Kinds {
		t.Run(name, func(t *testing.T) {
			c := startMasters(t, 2)
			test(t, c, func(o redis.Options) redis.UniversalClient {
				client := build(o)
				t.Cleanup(func() { transport.Unwrap(client).Close() })
				return client
			})
		})
	}
}

// movingAddress returns options that lead to the first master. After move, new connections lead to the second.
func movingAddress(c *cluster) (o redis.Options, move func()) {
	var target atomic.Int32
	return redis.Options{Addr: c.addrs()[0], Dialer: func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, c.addrs()[target.Load()])
	}}, func() { target.Store(1) }
}

// stoppedClock leaves a master timeout to the connection. However busy the machine is, no request expires in its queue, and no call gives
// up before its batch has failed.
func stoppedClock() redlock.Option { return redlock.WithClock(clock.NewVirtual(time.Now())) }

func TestNewRefusesUnsafeClients(t *testing.T) {
	t.Parallel()
	ring := redis.NewRing(&redis.RingOptions{})
	defer ring.Close()
	addrs := startMasters(t, 1).addrs()
	clusterClient := func(random bool) redis.UniversalClient {
		client := redis.NewClusterClient(&redis.ClusterOptions{Addrs: addrs, RouteRandomly: random})
		t.Cleanup(func() { client.Close() })
		return client
	}
	multi, err := redis.NewMultiDBClient(bounded(t), &redis.MultiDBOptions{Clients: []redis.MultiDBClientConfig{{Options: &redis.Options{Addr: addrs[0]}}}})
	must(t, err)
	defer multi.Close()
	type unexported struct{ *resendingClient }
	for text, clients := range map[string][]redis.UniversalClient{
		"is a redis.Ring":          list(ring),
		"moves a lock":             list(unexported{&resendingClient{ring}}),
		"is a redis.MultiDBClient": list(multi),
		"may move a lock":          list(unexported{&resendingClient{multi}}),
		"to another server":        list(goredis.Pipelining(multi)),
		"same cluster":             list(resendingClient{clusterClient(true)}, clusterClient(false)),
	} {
		_, err := redlock.New(clients)
		mustBe(t, err, redlock.ErrInvalid)
		mustMention(t, err, text)
	}
}

func TestClientLeavesADemotedMaster(t *testing.T) {
	testenv.RedisServer(t)
	forEachKindOfClient(t, func(t *testing.T, c *cluster, open func(redis.Options) redis.UniversalClient) {
		subscribed := func(i int) bool { return len(c.direct[i].PubSubChannels(bounded(t), "quorumlock:*").Val()) > 0 }
		o, move := movingAddress(c)
		client := newClient(t, list(open(o)))
		c.set("held", "rival")
		acquireAsync(bounded(t), client.Acquire, "held")
		eventually(t, "the client subscribes", func() bool { return subscribed(0) })
		move()
		c.meanwhile().run("REPLICAOF "+strings.Replace(c.addrs()[1], ":", " ", 1), 0)
		mustAcquire(t, client, "lock")
		eventually(t, "the subscription moves", func() bool { return subscribed(1) && !subscribed(0) })
	})
}

func TestClientSendsABatchAgainIfItsConnectionBreaks(t *testing.T) {
	forEachKindOfClient(t, func(t *testing.T, c *cluster, open func(redis.Options) redis.UniversalClient) {
		proxies, _ := c.proxied()
		client := newClient(t, list(open(redis.Options{Addr: proxies[0].Addr()})))
		mustRelease(t, mustAcquire(t, client, "lock"))
		proxies[0].LoseReply()
		l, err := client.TryAcquire(bounded(t), "lock")
		must(t, err)
		proxies[0].LoseReply()
		must(t, l.Release(bounded(t)))
	})
}

func TestHandshakeOutlastsItsBatchAndSendsNoLateAcquire(t *testing.T) {
	forEachKindOfClient(t, func(t *testing.T, c *cluster, open func(redis.Options) redis.UniversalClient) {
		finish := make(chan struct{})
		master := open(redis.Options{Addr: c.addrs()[0], OnConnect: func(context.Context, *redis.Conn) error { <-finish; return nil }})
		var settled atomic.Bool
		client := observed(t, list(master), func(int, *transport.Call) {}, func(int, *transport.Call) { settled.Store(true) },
			stoppedClock())
		_, err := client.TryAcquire(bounded(t), "late", redlock.WithMasterTimeout(50*time.Millisecond))
		mustBe(t, err, os.ErrDeadlineExceeded)
		eventually(t, "the batch ends", settled.Load)
		close(finish)
		mustAcquire(t, client, "lock")
		if c.counters("late")[0] != 0 {
			t.Error("the acquire was sent after its deadline")
		}
	})
}

func TestAcquireReturnsIfTheRedisClientIsClosed(t *testing.T) {
	forEachKindOfClient(t, func(t *testing.T, c *cluster, open func(redis.Options) redis.UniversalClient) {
		master := open(redis.Options{Addr: c.addrs()[0]})
		client := newClient(t, list(master))
		mustRelease(t, mustAcquire(t, client, "lock"))
		must(t, transport.Unwrap(master).Close())
		ctx := bounded(t)
		_, err := client.Acquire(ctx, "lock")
		mustBe(t, err, redis.ErrClosed)
		must(t, ctx.Err())
	})
}

func TestAcquireNamesWhatKeepsItFromAMaster(t *testing.T) {
	c := startServers(t, 1)
	addr := c.addrs()[0]
	fails := func(master *redis.Client, text string, opts ...redlock.Option) {
		t.Helper()
		mustMention(t, second(newClient(t, list(master), opts...).TryAcquire(bounded(t), "job")), text)
	}

	c.run("ACL SETUSER orders on >secret ~order:* +@all")
	fails(open(t, redis.Options{Addr: addr, Username: "orders", Password: "secret"}), "'~job' '~{job}:fence'")

	small := open(t, redis.Options{Addr: addr, PoolSize: 1})
	conn := small.Conn()
	defer conn.Close()
	must(t, conn.Ping(bounded(t)).Err())
	fails(small, "enlarge the pool", redlock.WithMasterTimeout(200*time.Millisecond), stoppedClock())

	c.run("CONFIG SET maxclients 1")
	fails(open(t, redis.Options{Addr: addr}), "maxclients")
}

func TestNewAcceptsClusterClientThatReadsFromReplicas(t *testing.T) {
	addrs := startMasters(t, 1).addrs()
	master := redis.NewClusterClient(&redis.ClusterOptions{Addrs: addrs, ReadOnly: true, RouteByLatency: true, RouteRandomly: true})
	defer master.Close()
	client, err := redlock.New([]redis.UniversalClient{master})
	must(t, err)
	client.Close()
}
