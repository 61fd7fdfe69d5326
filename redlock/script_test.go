package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/testnet"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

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
			timeout := redlock.WithMasterTimeout(500 * time.Millisecond) // some replies never end
			l := take(t, newClient(t, clientsOf(t, addrs...), timeout), "lock")
			eventually(t, "Extend succeeds", func() bool { return l.Extend(bounded(t)) == nil })
			eventually(t, "Release succeeds", func() bool { return l.Release(bounded(t)) == nil })
			addrs[4] = invalid
			mustFail(t, newClient(t, clientsOf(t, addrs...), timeout), "lock", redlock.ErrNoQuorum)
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
			drop(t, take(t, client, name)) // a minority does no harm
			c.awaitFree()
			spoil(c, name, value, 0, 1, 2)
			mustFail(t, client, name, redlock.ErrNoQuorum)
			c.awaitFree()
		})
	}
}
