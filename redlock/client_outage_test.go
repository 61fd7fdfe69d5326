package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/testenv/testnet"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

func TestClientUsesANewConnectionIfAServerHasClosedTheOldOne(t *testing.T) {
	c := startMasters(t, 5)
	var relays []*relay
	var addrs []string
	for _, master := range c.masters {
		r := startRelay(t, master.Addr)
		relays, addrs = append(relays, r), append(addrs, r.addr)
	}
	client := newClient(t, c.warm(clientsOf(t, addrs...)))
	disconnect := func() {
		t.Helper()
		for _, r := range relays {
			eventually(t, "no client is connected", func() bool { // a connection that is being made escapes the first time
				r.disconnect()
				return r.connections() == 0
			})
		}
	}
	disconnect()
	l := mustTryAcquire(t, bounded(t), client, "lock")
	c.awaitAcquire("lock")
	disconnect()
	must(t, l.Extend(bounded(t)))
	disconnect()
	mustRelease(t, l)
	c.awaitFree()
}

func TestReleaseReachesMastersThatWereReplicas(t *testing.T) {
	t.Parallel()
	c := startServers(t, 5)
	client := newClient(t, c.warm(c.clients()))
	l := mustAcquire(t, client, "lock")
	c.awaitAcquire("lock")
	c.run(becomeReplica, 0, 1, 2)
	requireOnlyError(t, l.Extend(bounded(t)), redlock.ErrNoQuorum)
	must(t, l.Err())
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
	must(t, l.Extend(bounded(t)))
	mustRelease(t, l)
	c.awaitFree()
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
		if n, _, err := m.masters[i].Store("lock").Do(m.now(), "LPUSH", "lock", "more"); n != "2" || err != nil {
			t.Errorf("master %d has a list of %s, %v", i, n, err)
		}
	}
}

func TestClientFailsIfTheRedisClientsAreClosed(t *testing.T) {
	c := startMasters(t, 5)
	clients := c.warm(c.clients())
	client := newClient(t, clients)
	l := mustAcquire(t, client, "lock")
	c.awaitAcquire("lock")
	for i, master := range clients {
		must(t, master.Close())
		if i == 1 {
			must(t, l.Extend(bounded(t)))
		}
	}
	_, err := client.TryAcquire(bounded(t), "another lock")
	for _, err := range []error{l.Extend(bounded(t)), l.Release(bounded(t)), err} {
		requireOnlyError(t, err, redlock.ErrNoQuorum)
		mustBe(t, err, redis.ErrClosed)
	}
}

func TestReleaseReportsAnExpiredLeaseThoughItIsSentTwice(t *testing.T) {
	c := startMasters(t, 1)
	proxies, clients := c.proxied()
	frozen := clock.NewSkewed(clock.System())
	l := mustAcquire(t, newClient(t, clients, redlock.WithClock(frozen)), "lock")
	frozen.Step(long)
	c.run("DEL lock")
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

// Neither the master timeout nor those of go-redis end before the test does. So a call that waited for the stopped master would not return.
func TestNoCallWaitsForAStoppedMaster(t *testing.T) {
	c := startMasters(t, 5)
	clients := eachKindOfClient(c)
	for _, stopped := range []int{0, 4} {
		c.pause(stopped)
		for kind, client := range clients {
			t.Run(kind, func(t *testing.T) { acquireExtendRelease(t, client, "lock of "+kind) })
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
			return func() { c.meanwhile().run("CLIENT UNPAUSE", 0) }
		},
		"two masters accept no more connections": func(c *cluster, _ []redis.UniversalClient) func() {
			c.run("CONFIG SET maxclients 1", 0, 1)
			return func() { c.meanwhile().run("CONFIG SET maxclients 100", 0, 1) }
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
			return func() { c.meanwhile().run("RPUSH queue value", 0, 4) }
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
			acquireExtendRelease(t, newClient(t, clients), "lock")
			end()
			c.awaitFree()
		})
	}
}

// The timeouts of go-redis do not end before the test does.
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
		_, err := client.TryAcquire(bounded(t), "another lock", timeout)
		mustCount(t, err, "acquire", "another lock")
		extended, released := locks[kind].Extend(bounded(t)), locks[kind].Release(bounded(t))
		mustCount(t, extended, "extend", kind)
		mustCount(t, released, "release", kind)
		for _, err := range []error{err, extended, released} {
			requireOnlyError(t, err, redlock.ErrNoQuorum)
			mustBe(t, err, os.ErrDeadlineExceeded)
		}
	}
	c.resume(0, 1, 2)
	c.awaitFree()
}

// followed is the time within which a client follows a name.
const followed = 12 * time.Second

// withMovableHostName runs a test in virtual time, with a started client whose only master has a host name. That leads to the first of two servers,
// until the test calls point. With -1, look-ups fail.
func withMovableHostName(t *testing.T, wrap bool, test func(t testing.TB, client *redlock.Client, point func(server int32))) {
	c := startMasters(t, 2)
	synctest.Test(t, func(t *testing.T) {
		var target atomic.Int32
		o, err := redlock.ParseURL("redis://master.test")
		must(t, err)
		o.Dialer = func(context.Context, string, string) (net.Conn, error) {
			if target.Load() < 0 {
				return nil, &net.DNSError{Err: "server misbehaving"}
			}
			conn, err := net.Dial("tcp", c.addrs()[target.Load()])
			return &distantConn{Conn: conn}, err
		}
		var master redis.UniversalClient = open(t, *o)
		if wrap {
			master = struct{ redis.UniversalClient }{master}
		}
		client := newClient(t, list(master), redlock.WithClock(clock.Runtime()))
		defer time.Sleep(10 * long) // until all connections have ended
		defer client.Close()
		must(t, client.Start(t.Context()))
		test(struct{ testing.TB }{t}, client, target.Store) // hides Deadline, which panics in virtual time
	})
}

func TestIdleClientFollowsAHostNameThereAndBack(t *testing.T) {
	withMovableHostName(t, false, func(t testing.TB, client *redlock.Client, point func(int32)) {
		mustAcquire(t, client, "lock") // only the first server has this key
		for server, want := range []redlock.State{redlock.StateFree, redlock.StateHeld} {
			point(int32(1 - server))
			time.Sleep(followed)
			status, err := client.Status(t.Context(), "lock")
			must(t, err)
			mustEqual(t, "the lock", status.State, want)
		}
	})
}

func TestHolderLosesItsLockIfTheNamesOfAQuorumMove(t *testing.T) {
	withMovableHostName(t, false, func(t testing.TB, client *redlock.Client, point func(int32)) {
		l := mustAcquire(t, client, "lock")
		point(1)
		var err error
		for began := time.Now(); err == nil && time.Since(began) <= followed; time.Sleep(time.Second / 2) { // its connection is never idle
			err = l.Extend(t.Context())
		}
		mustBe(t, err, redlock.ErrExpired)
	})
}

func TestHolderKeepsItsLockWhileLookUpsFail(t *testing.T) {
	withMovableHostName(t, false, func(t testing.TB, client *redlock.Client, point func(int32)) {
		l := mustAcquire(t, client, "lock")
		point(-1)
		time.Sleep(3 * followed)
		must(t, l.Extend(t.Context()))
		mustRelease(t, l)
	})
}

func TestCheckReportsAMoveThatTheClientDoesNotFollow(t *testing.T) {
	withMovableHostName(t, true, func(t testing.TB, client *redlock.Client, point func(int32)) {
		point(1)
		time.Sleep(followed)
		health, err := client.Check(t.Context())
		must(t, err)
		mustHave(t, health.Masters[0], redlock.FindingMoved)
	})
}

// ask sends a request to the first master.
func ask(t *testing.T, c *cluster, r transport.Request) transport.Reply {
	t.Helper()
	r.Timeout = long
	return transport.NewMasters([]transport.Master{transport.NewRedis(c.clients()[0], 1)}, clock.System()).Ask(bounded(t), 0, r)
}

// Requests may arrive late, twice or in another order. What a master keeps for a client must then last as long as the longest of
// them says.
func TestLateRequestShortensNoExpiry(t *testing.T) {
	const forever = -1
	c := startMasters(t, 1)
	send := func(op transport.Op, ttl, retention time.Duration) {
		t.Helper()
		token := redlock.Token(min(op, 1)) // an acquire without a proposal counts from 1
		reply := ask(t, c, transport.Request{Op: op, Name: "lock", Value: "ours", Token: token, TTL: ttl, Retention: retention})
		if reply.Err != nil || reply.Status != transport.Done || reply.Token != 1 {
			t.Errorf("%v: %+v", op, reply)
		}
	}
	mustHaveLeft := func(key string, want time.Duration) {
		t.Helper()
		left := c.direct[0].PTTL(bounded(t), key).Val()
		if want == forever && left != forever || want != forever && (left <= want*3/4 || left > want) {
			t.Errorf("%s has %v left, want %v", key, left, want)
		}
	}
	for _, late := range []transport.Op{transport.OpAcquire, transport.OpConfirm, transport.OpExtend, transport.OpRepair} {
		t.Run(late.String(), func(t *testing.T) {
			c.run("FLUSHALL")
			send(transport.OpAcquire, long, 4*time.Hour)
			send(late, long/2, 2*time.Hour)
			mustHaveLeft("lock", long)
			mustHaveLeft("{lock}:fence", 4*time.Hour)

			send(transport.OpExtend, 2*long, 8*time.Hour)
			mustHaveLeft("lock", 2*long)
			mustHaveLeft("{lock}:fence", 8*time.Hour)

			send(transport.OpExtend, long, 0)
			send(late, long, 2*time.Hour)
			mustHaveLeft("lock", 2*long)
			mustHaveLeft("{lock}:fence", forever)
		})
	}
	c.run("FLUSHALL")
	c.set("lock", "ours") // by hand, without an expiry
	c.setCounters("lock", 1)
	send(transport.OpExtend, long, time.Hour)
	mustHaveLeft("lock", long)
}

func TestClientWorksWhileScriptsAreFlushed(t *testing.T) { lockWhileScriptsAreFlushed(t, 12) }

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
		callers.Go(func() {
			random := rand.New(rand.NewPCG(1, uint64(caller)))
			var section criticalSection
			for range rounds {
				ctx, cancel := context.WithCancel(bounded(t))
				canceled := random.IntN(3) == 0
				if canceled {
					go cancel()
				}
				l, err := client.Acquire(ctx, fmt.Sprint("lock ", caller))
				if err == nil {
					section.enter(t, l)
					err = errors.Join(l.Extend(context.Background()), l.Release(context.Background()))
				} else if canceled && errors.Is(err, context.Canceled) {
					err = nil
				}
				if err != nil {
					t.Error(err)
				}
				cancel()
			}
		})
	}
	callers.Wait()
	stop()
	flushes.Wait()
	must(t, client.Close())
	c.mustBeFree()
}

func TestAcquireCountsAMasterWithAnInvalidReplyAsFailed(t *testing.T) {
	c := startMasters(t, 5)
	for what, reply := range map[string]string{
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
	} {
		t.Run(what, func(t *testing.T) {
			c := c.in(t)
			invalid := testnet.Serve(t, testnet.ReplyAlways(reply))
			addrs := c.addrs()
			addrs[0], addrs[3] = invalid, invalid
			clients := clientsOf(t, addrs...)
			acquireExtendRelease(t, newClient(t, clients), "lock")
			must(t, errors.Join(clients[0].Close(), clients[3].Close())) // some replies never end
			addrs[4] = invalid
			timeout := redlock.WithMasterTimeout(50 * time.Millisecond) // a master that misses it only adds to the failures
			mustFailToAcquire(t, newClient(t, clientsOf(t, addrs...), timeout), "lock", redlock.ErrNoQuorum)
			c.awaitFree()
		})
	}
}

// A counter that is not one is a key that somebody else has written.
func TestAcquireIsRefusedIfTheCounterIsInvalid(t *testing.T) {
	c := startMasters(t, 5)
	client := c.client()
	spoil := func(c *cluster, name, value string, which ...int) {
		key := transport.CounterKey(name)
		c.each(func(ctx context.Context, master *redis.Client) error {
			master.Del(ctx, key)
			switch value {
			case "a list":
				return master.RPush(ctx, key, 1).Err()
			case "a hash":
				return master.HSet(ctx, key, "a", 1).Err()
			}
			return master.Set(ctx, key, value, 0).Err()
		}, which...)
	}
	for i, value := range []string{
		"a list", "a hash", "many", "", "-1", "1.5", "1e300", "inf", "nan", "12 monkeys", "\x00\xff",
		"1000000 monkeys!", // as long as the next counter, and less
		fmt.Sprint(largestToken), "9007199254740992", "18446744073709551616", "1234567890123456789012345678901234567890",
	} {
		t.Run(value, func(t *testing.T) {
			c, name := c.in(t), fmt.Sprint("lock ", i)
			spoil(c, name, value, 0, 1)
			mustRelease(t, mustAcquire(t, client, name)) // a minority does no harm
			c.awaitFree()
			spoil(c, name, value, 0, 1, 2)
			mustFailToAcquire(t, client, name, redlock.ErrNoQuorum)
			c.awaitFree()
		})
	}
}

// An overlapHook counts the calls that begin while two others are in flight.
type overlapHook struct {
	idleHook
	flying, overlaps atomic.Int32
}

func (h *overlapHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		defer h.flying.Add(-1)
		if h.flying.Add(1) > 2 && cmd.Name() == "evalsha" {
			h.overlaps.Add(1)
		}
		return next(ctx, cmd)
	}
}

// overlapBatches calls try from several goroutines, with new names, until many batches to the first of these distant masters have
// overlapped. It checks that they need few connections.
func overlapBatches(t *testing.T, addrs []string, try func(client *redlock.Client, name string)) {
	inVirtualTime(t, func(t *testing.T, n *virtualNetwork) {
		n.trip = 10 * time.Millisecond
		clients := n.clients(addrs...)
		var hook overlapHook
		clients[0].AddHook(&hook)
		client := n.client(clients)
		enough := func() bool { return hook.overlaps.Load() >= 30 }
		end := time.Now().Add(50 * n.trip)
		var callers sync.WaitGroup
		for caller := range 12 {
			callers.Go(func() {
				for i := 0; !enough() && time.Now().Before(end); i++ {
					time.Sleep(time.Duration(caller) * n.trip / 10) // so that the callers do not share one batch
					try(client, fmt.Sprint(caller, ":", i))
				}
			})
		}
		callers.Wait()
		if !enough() {
			t.Errorf("only %d batches have overlapped", hook.overlaps.Load())
		}
		must(t, client.Close())
		time.Sleep(time.Minute)
		const lanes = 8 // each may miss the idle connection that it has seen, and open its own
		if pool := clients[0].PoolStats(); pool.TotalConns > 2*lanes || pool.IdleConns != pool.TotalConns {
			t.Errorf("the pool has %d connections, and got %d back", pool.TotalConns, pool.IdleConns)
		}
	})
}

func TestDoOverlapsBatchesToDistantMastersOnFewConnections(t *testing.T) {
	c := startMasters(t, 3)
	overlapBatches(t, c.addrs(), func(client *redlock.Client, name string) {
		if err := client.Do(context.Background(), name, func(ctx context.Context, l *redlock.Lock) error { return l.Extend(ctx) }); err != nil {
			t.Error(err)
		}
	})
	c.awaitFree()
}

func TestTryAcquireCountsOneVoteForAServerWhileBatchesOverlap(t *testing.T) {
	addr := startMasters(t, 1).addrs()[0]
	overlapBatches(t, []string{addr, addr}, func(client *redlock.Client, name string) {
		if _, err := client.TryAcquire(context.Background(), name); err == nil {
			t.Error("one server is a quorum of two")
		}
	})
}
