package redlock_test

import (
	"context"
	"io"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/testing/goredis"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
	"github.com/quorumlock/quorumlock/internal/testing/testnet"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
)

// list returns its arguments as the slice that New takes.
func list(clients ...redis.UniversalClient) []redis.UniversalClient { return clients }

// A redisClientFactory creates one kind of go-redis client.
type redisClientFactory = func(redis.Options) redis.UniversalClient

// forEachKindOfClient runs a subtest with two new masters for each kind of go-redis client. The
// subtest calls newRedis to create clients of that kind.
func forEachKindOfClient(t *testing.T, test func(t *testing.T, c *cluster, newRedis redisClientFactory)) {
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

// movingAddress returns options that lead to the first master. After move, new connections lead to
// the second.
func movingAddress(c *cluster) (o redis.Options, move func()) {
	var target atomic.Int32
	dial := func(ctx context.Context, network, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, network, c.addrs()[target.Load()])
	}
	return redis.Options{Addr: c.addrs()[0], Dialer: dial}, func() { target.Store(1) }
}

// stoppedClock stops the client's clock, so that only the connection enforces the master timeout.
// However busy the machine is, no request expires in its queue, and no call gives up before its
// batch has failed.
func stoppedClock() redlock.Option { return redlock.WithClock(clock.NewVirtual(time.Now())) }

func TestNewRefusesUnsafeClients(t *testing.T) {
	t.Parallel()
	ring := redis.NewRing(&redis.RingOptions{})
	defer ring.Close()
	addrs := startMasters(t, 1).addrs()
	clusterClient := func(o redis.ClusterOptions) redis.UniversalClient {
		client := redis.NewClusterClient(&o)
		t.Cleanup(func() { client.Close() })
		return client
	}
	multi, err := redis.NewMultiDBClient(bounded(t), &redis.MultiDBOptions{
		Clients: []redis.MultiDBClientConfig{{Options: &redis.Options{Addr: addrs[0]}}},
	})
	require.NoError(t, err)
	defer multi.Close()
	type unexported struct{ *resendingClient } // hides a client behind an unexported field

	tests := map[string]struct {
		clients []redis.UniversalClient
		want    string
	}{
		"Ring":                     {clients: list(ring), want: "is a redis.Ring"},
		"wrapped Ring":             {clients: list(unexported{&resendingClient{ring}}), want: "moves a lock"},
		"MultiDBClient":            {clients: list(multi), want: "is a redis.MultiDBClient"},
		"wrapped MultiDBClient":    {clients: list(unexported{&resendingClient{multi}}), want: "may move a lock"},
		"pipelining MultiDBClient": {clients: list(goredis.Pipelining(multi)), want: "to another server"},
		"one cluster twice": {
			clients: list(
				resendingClient{clusterClient(redis.ClusterOptions{Addrs: addrs, RouteRandomly: true})},
				clusterClient(redis.ClusterOptions{Addrs: addrs}),
			),
			want: "same cluster",
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			_, err := redlock.New(test.clients)

			require.ErrorIs(t, err, redlock.ErrInvalid)
			require.ErrorContains(t, err, test.want)
		})
	}
}

func TestClientLeavesADemotedMaster(t *testing.T) {
	testenv.RedisServer(t)
	forEachKindOfClient(t, func(t *testing.T, c *cluster, newRedis redisClientFactory) {
		subscribed := func(i int) bool { return len(c.direct[i].PubSubChannels(bounded(t), "quorumlock:*").Val()) > 0 }
		o, move := movingAddress(c)
		client := newClient(t, list(newRedis(o)), redlock.WithRejoinDelay(0)) // the successor has just started

		// A caller that waits for a held lock makes the client subscribe to releases.
		c.set("held", "rival")
		acquireAsync(bounded(t), client.Acquire, "held")
		eventually(t, "the client subscribes", func() bool { return subscribed(0) })

		// Master 0 becomes a replica of master 1. It refuses writes, so only master 1 can grant a lock.
		move()
		hostAndPort := strings.Replace(c.addrs()[1], ":", " ", 1)
		c.withoutSettling().run("REPLICAOF "+hostAndPort, 0)

		mustAcquire(t, client, "lock")
		eventually(t, "the subscription moves", func() bool { return subscribed(1) && !subscribed(0) })
	})
}

// The client has only one master, so each call can succeed only if it resends the request whose reply
// the proxy has lost.
func TestClientSendsABatchAgainIfItsConnectionBreaks(t *testing.T) {
	forEachKindOfClient(t, func(t *testing.T, c *cluster, newRedis redisClientFactory) {
		proxies, _ := c.proxied()
		client := newClient(t, list(newRedis(redis.Options{Addr: proxies[0].Addr()})))
		mustRelease(t, mustAcquire(t, client, "lock"))

		proxies[0].LoseReply()
		l, err := client.TryAcquire(bounded(t), "lock")
		require.NoError(t, err)

		proxies[0].LoseReply()
		require.NoError(t, l.Release(bounded(t)))
	})
}

// The handshake finishes after the acquisition has timed out. Sending the request then would set a key
// that has no holder.
func TestHandshakeOutlastsItsBatchAndSendsNoLateAcquire(t *testing.T) {
	forEachKindOfClient(t, func(t *testing.T, c *cluster, newRedis redisClientFactory) {
		finishHandshake := make(chan struct{})
		master := newRedis(redis.Options{Addr: c.addrs()[0], OnConnect: func(context.Context, *redis.Conn) error {
			<-finishHandshake
			return nil
		}})
		var settled atomic.Bool
		onSend := func(int, *transport.Call) {}
		onReply := func(int, *transport.Call) { settled.Store(true) }
		client := observedClient(t, list(master), onSend, onReply, stoppedClock())

		_, err := client.TryAcquire(bounded(t), "late", redlock.WithMasterTimeout(50*time.Millisecond))
		require.ErrorIs(t, err, os.ErrDeadlineExceeded)
		eventually(t, "the batch ends", settled.Load)

		close(finishHandshake)
		mustAcquire(t, client, "lock")

		// The request would have created a token counter, which outlasts any rollback.
		assert.Zero(t, c.counters("late")[0], "the acquisition was sent after its deadline")
	})
}

func TestAcquireReturnsIfTheRedisClientIsClosed(t *testing.T) {
	forEachKindOfClient(t, func(t *testing.T, c *cluster, newRedis redisClientFactory) {
		master := newRedis(redis.Options{Addr: c.addrs()[0]})
		client := newClient(t, list(master))
		mustRelease(t, mustAcquire(t, client, "lock"))
		require.NoError(t, transport.Unwrap(master).Close())
		ctx := bounded(t)

		_, err := client.Acquire(ctx, "lock")

		require.ErrorIs(t, err, redis.ErrClosed)
		require.NoError(t, ctx.Err(), "Acquire retried until its deadline")
	})
}

func TestAcquireExplainsWhyItCannotUseAMaster(t *testing.T) {
	c := startServers(t, 1)
	addr := c.addrs()[0]
	tryAcquire := func(master *redis.Client, opts ...redlock.Option) error {
		_, err := newClient(t, list(master), opts...).TryAcquire(bounded(t), "job")
		return err
	}

	// The ACL denies the lock's keys.
	c.run("ACL SETUSER orders on >secret ~order:* +@all")
	err := tryAcquire(open(t, redis.Options{Addr: addr, Username: "orders", Password: "secret"}))
	require.ErrorContains(t, err, "'~job' '~{job}:fence'")

	// The application is using the pool's only connection.
	small := open(t, redis.Options{Addr: addr, PoolSize: 1})
	conn := small.Conn()
	defer conn.Close()
	require.NoError(t, conn.Ping(bounded(t)).Err())
	err = tryAcquire(small, redlock.WithMasterTimeout(200*time.Millisecond), stoppedClock())
	require.ErrorContains(t, err, "enlarge the pool")

	// The server accepts no more connections.
	c.run("CONFIG SET maxclients 1")
	err = tryAcquire(open(t, redis.Options{Addr: addr}))
	require.ErrorContains(t, err, "maxclients")
}

func TestNewAcceptsClusterClientThatReadsFromReplicas(t *testing.T) {
	addrs := startMasters(t, 1).addrs()
	master := redis.NewClusterClient(&redis.ClusterOptions{
		Addrs: addrs, ReadOnly: true, RouteByLatency: true, RouteRandomly: true,
	})
	defer master.Close()

	client, err := redlock.New([]redis.UniversalClient{master})

	require.NoError(t, err)
	require.NoError(t, client.Close())
}

// rejections holds what a server, or a load balancer in front of a dead server, may send before it
// closes the connection.
var rejections = map[string]string{
	"closes":        "",
	"password":      "-WRONGPASS invalid username-password pair or user is disabled.\r\n",
	"no password":   "-NOAUTH Authentication required.\r\n",
	"no permission": "-NOPERM this user has no permissions to run the 'hello' command\r\n",
	"loading":       "-LOADING Redis is loading the dataset in memory\r\n",
	"full":          "-ERR max number of clients reached\r\n",
	"not a server":  "HTTP/1.1 400 Bad Request\r\n\r\n",
}

// After an initial burst, the client makes at most ten attempts per second. Requests need more
// connections than subscriptions do, because go-redis retries each attempt.
func TestClientBacksOffFromAMasterThatRejectsItsConnections(t *testing.T) {
	for name, reply := range rejections {
		addr := testnet.Serve(t, func(conn net.Conn) {
			if reply != "" {
				conn.Read(make([]byte, 1024))
				io.WriteString(conn, reply)
			}
		})

		t.Run(name+"/requests", func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, n *virtualNetwork) {
				const burst, perSecond = 50, 50
				master := masterWithDefaultRetries(t, n, addr)
				queue := transport.NewMasters([]transport.Master{master}, clock.Runtime())
				defer queue.Close()
				acquire := transport.Request{Name: "lock", Value: "v", TTL: long, Timeout: long}

				start := time.Now()
				for time.Since(start) < time.Second/2 {
					got := queue.Ask(t.Context(), 0, acquire)
					assert.Error(t, got.Err, "reply: %+v", got)
				}

				assert.Positive(t, n.dials.Load())
				assert.LessOrEqual(t, n.dials.Load(), int64(burst+perSecond*time.Since(start).Seconds()))
			})
		})

		t.Run(name+"/subscription", func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, n *virtualNetwork) {
				const burst, perSecond = 30, 10
				master := masterWithDefaultRetries(t, n, addr)

				master.Subscribe(t.Context(), "channel", func(string) { assert.Fail(t, "unexpected wake-up") })
				time.Sleep(time.Second)

				assert.Positive(t, n.dials.Load())
				assert.LessOrEqual(t, n.dials.Load(), int64(burst+perSecond))
			})
		})
	}
}

// masterWithDefaultRetries returns a master on the virtual network whose go-redis client retries
// failed commands, as it does by default.
func masterWithDefaultRetries(t *testing.T, n *virtualNetwork, addr string) *transport.Redis {
	n.trip = 100 * time.Microsecond // so that time passes even if the client never backs off
	o := n.options(addr)
	client := open(t, redis.Options{
		Addr:                     addr,
		Dialer:                   n.dial,
		PoolSize:                 o.PoolSize,
		MaintNotificationsConfig: o.MaintNotificationsConfig,
	})
	return transport.NewRedis(client, 1)
}

// However often a master could not be reached, the first request after its return is granted.
func TestTryAcquireUsesAMasterAsSoonAsItIsBack(t *testing.T) {
	c := startMasters(t, 1)
	proxies, _ := c.proxied()
	client := newClient(t, clientsOf(t, proxies[0].Addr()))
	proxies[0].Redirect(testnet.UnusedAddr(t))
	for range 10 {
		mustFailToAcquire(t, client, "lock", redlock.ErrNoQuorum)
	}

	proxies[0].Redirect(c.masters[0].Addr())

	mustRelease(t, mustTryAcquire(t, bounded(t), client, "lock"))
}
