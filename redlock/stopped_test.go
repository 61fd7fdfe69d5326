package redlock_test

import (
	"context"
	"net"
	"os"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/redlock"
)

// eachKindOfClient returns a lock client for each kind of go-redis client that a caller may have.
func eachKindOfClient(c *cluster, opts ...redlock.Option) map[string]*redlock.Client {
	c.t.Helper()
	return map[string]*redlock.Client{
		"redis.Client":    c.client(opts...),
		"an unknown type": newClient(c.t, resending(c.clients()), opts...),
		"Connect":         c.connect(opts...),
	}
}

// Neither the master timeout nor those of go-redis end before the test does. So a call that waited for the stopped master would not return.
func TestNoCallWaitsForAStoppedMaster(t *testing.T) {
	c := startMasters(t, 5)
	clients := eachKindOfClient(c)
	for _, stopped := range []int{0, 4} {
		c.pause(stopped)
		for kind, client := range clients {
			t.Run(kind, func(t *testing.T) { cycle(t, client, "lock of "+kind) })
		}
		c.resume(stopped)
	}
	c.awaitFree()
}

func TestNoCallWaitsForASlowMinority(t *testing.T) {
	c := startServers(t, 5)
	for what, begin := range map[string]func(c *cluster, clients []redis.UniversalClient) (end func()){
		"a master is busy with a script": func(c *cluster, clients []redis.UniversalClient) func() {
			c.run("CONFIG SET lua-time-limit 1", 4)
			go clients[4].Eval(context.Background(), "while true do end", nil)
			busy := func() bool { return redis.HasErrorPrefix(c.direct[4].Ping(bounded(c.t)).Err(), "BUSY") }
			eventually(c.t, "it is busy", busy)
			return func() {
				must(c.t, c.direct[4].ScriptKill(bounded(c.t)).Err())
				eventually(c.t, "the script ends", func() bool { return !busy() })
			}
		},
		"a master has paused its clients": func(c *cluster, _ []redis.UniversalClient) func() {
			c.run("CLIENT PAUSE 100000000 WRITE", 0)
			return func() { c.run("CLIENT UNPAUSE", 0) }
		},
		"two masters accept no more connections": func(c *cluster, _ []redis.UniversalClient) func() {
			c.run("CONFIG SET maxclients 1", 0, 1)
			return func() { c.run("CONFIG SET maxclients 100", 0, 1) }
		},
		"two connection pools are exhausted": func(c *cluster, clients []redis.UniversalClient) func() {
			for _, i := range []int{0, 4} {
				client := open(c.t, redis.Options{Addr: c.masters[i].Addr(), PoolSize: 1})
				go client.BLPop(context.Background(), 0, "queue")
				eventually(c.t, "its connection is in use", func() bool {
					return client.PoolStats().TotalConns == 1 && client.PoolStats().IdleConns == 0
				})
				clients[i] = client
			}
			return func() { c.run("RPUSH queue value", 0, 4) }
		},
		"a server accepts connections and is silent": func(c *cluster, clients []redis.UniversalClient) func() {
			silent, err := net.Listen("tcp", "127.0.0.1:0") // its backlog accepts them
			must(c.t, err)
			clients[4] = clientsOf(c.t, silent.Addr().String())[0]
			return func() { silent.Close() }
		},
	} {
		t.Run(what, func(t *testing.T) {
			c := c.in(t)
			clients := c.clients()
			end := begin(c, clients)
			cycle(t, newClient(t, clients), "lock")
			end()
			c.awaitFree()
		})
	}
}

// The timeouts of go-redis do not end before the test does.
func TestEveryCallGivesUpOnAStoppedQuorumAfterTheMasterTimeout(t *testing.T) {
	c := startMasters(t, 5)
	clients := eachKindOfClient(c, redlock.WithMasterTimeout(500*time.Millisecond))
	locks := map[string]*redlock.Lock{}
	for kind, client := range clients {
		locks[kind] = take(t, client, kind)
		c.awaitAcquire(kind)
	}
	c.pause(0, 1, 2)
	for kind, client := range clients {
		_, err := client.TryAcquire(bounded(t), "another lock")
		mustCount(t, err, "acquire", "another lock")
		extended, released := locks[kind].Extend(bounded(t)), locks[kind].Release(bounded(t))
		mustCount(t, extended, "extend", kind)
		mustCount(t, released, "release", kind)
		for _, err := range []error{err, extended, released} {
			mustBeOnly(t, err, redlock.ErrNoQuorum)
			mustBe(t, err, os.ErrDeadlineExceeded)
		}
	}
	c.resume(0, 1, 2)
	c.awaitFree()
}
