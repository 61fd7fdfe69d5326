package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/alicebob/miniredis/v2/server"
	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/masters/embedded"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
)

// A proxy that shards sends each script to the server of its first key. Behind it, a script call for
// several locks would put most of them on the wrong server, where other clients do not find them.

// What a shardingProxy answers to INFO. It refuses the command if the text is empty.
const (
	reportsNothing    = ""
	reportsCluster    = "# Server\r\nredis_mode:cluster\r\nrun_id:1\r\ncluster_enabled:1\r\n"
	reportsStandalone = "# Server\r\nredis_mode:standalone\r\nrun_id:1\r\n"
)

// shardingInfos has the two ways in which a proxy that shards may answer INFO.
var shardingInfos = map[string]string{"refuses INFO": reportsNothing, "reports a cluster": reportsCluster}

// A shardingProxy spreads keys over a cluster's masters, and honors hash tags. It has no Pub/Sub.
type shardingProxy struct {
	addr   string
	shards []*redis.Client
	info   atomic.Value // a string

	misrouted atomic.Int32 // script calls with a key that belongs on another shard
	sources   atomic.Int32 // script calls that carried their source
}

// shardingProxy starts a proxy for the masters, which answers INFO with info.
func (c *cluster) shardingProxy(info string) *shardingProxy {
	s, err := server.NewServer("127.0.0.1:0")
	require.NoError(c.t, err)
	c.t.Cleanup(s.Close)
	p := &shardingProxy{addr: s.Addr().String(), shards: c.direct}
	p.info.Store(info)

	for _, command := range []string{"EVAL", "EVALSHA"} {
		require.NoError(c.t, s.Register(command, p.serveScript))
	}
	for _, command := range []string{"GET", "PTTL", "TIME"} {
		require.NoError(c.t, s.Register(command, p.servePlain))
	}
	require.NoError(c.t, s.Register("INFO", p.serveInfo))
	return p
}

func (p *shardingProxy) serveInfo(peer *server.Peer, _ string, _ []string) {
	if info := p.info.Load().(string); info != reportsNothing {
		peer.WriteBulk(info)
	} else {
		peer.WriteError("ERR unknown command 'info'")
	}
}

func (p *shardingProxy) servePlain(peer *server.Peer, command string, args []string) {
	p.forward(peer, p.shardOf(strings.Join(args, "")), command, args) // the only argument, if any, is the key
}

// serveScript handles "EVAL script keyCount keys... args...", and EVALSHA.
func (p *shardingProxy) serveScript(peer *server.Peer, command string, args []string) {
	count, _ := strconv.Atoi(args[1])
	if count == 0 {
		peer.WriteError("ERR a script needs a key")
		return
	}
	keys := args[2 : 2+count]
	shard := p.shardOf(keys[0])
	if slices.ContainsFunc(keys, func(key string) bool { return p.shardOf(key) != shard }) {
		p.misrouted.Add(1)
	}
	if command == "EVAL" {
		p.sources.Add(1)
	}
	p.forward(peer, shard, command, args)
}

// shardOf hashes a key, or its hash tag if it has one.
func (p *shardingProxy) shardOf(key string) *redis.Client {
	_, rest, _ := strings.Cut(key, "{")
	if tag, _, closed := strings.Cut(rest, "}"); closed && tag != "" {
		key = tag
	}
	return p.shards[crc32.ChecksumIEEE([]byte(key))%uint32(len(p.shards))]
}

func (p *shardingProxy) forward(peer *server.Peer, shard *redis.Client, command string, args []string) {
	words := []any{command}
	for _, arg := range args {
		words = append(words, arg)
	}
	switch reply, err := shard.Do(context.Background(), words...).Result(); {
	case errors.Is(err, redis.Nil):
		peer.WriteNull()
	case err != nil:
		peer.WriteError(err.Error())
	default:
		writeReply(peer, reply)
	}
}

func writeReply(peer *server.Peer, reply any) {
	switch reply := reply.(type) {
	case string:
		peer.WriteBulk(reply)
	case int64:
		peer.WriteInt(int(reply))
	case []any:
		peer.WriteLen(len(reply))
		for _, element := range reply {
			writeReply(peer, element)
		}
	default:
		peer.WriteNull()
	}
}

// orders is the number of locks in these tests, which is enough to cover every shard.
const orders = 40

func orderName(i int) string { return fmt.Sprint("order:", i) }

// forEachName calls f for all lock names at once, so that the client has batches to send.
func forEachName(f func(name string)) {
	var callers sync.WaitGroup
	for i := range orders {
		callers.Go(func() { f(orderName(i)) })
	}
	callers.Wait()
}

func TestTryAcquireBehindAShardingProxyAdmitsNoExtraHolder(t *testing.T) {
	kinds := map[string]struct {
		holders       int
		holder, rival redlock.Option
	}{
		"exclusive":         {holders: 1, holder: redlock.WithExclusive(), rival: redlock.WithExclusive()},
		"slots":             {holders: 3, holder: redlock.WithSlots(3), rival: redlock.WithSlots(3)},
		"readers, a writer": {holders: 2, holder: redlock.WithShared(), rival: redlock.WithExclusive()},
		"a writer, readers": {holders: 1, holder: redlock.WithExclusive(), rival: redlock.WithShared()},
	}
	for proxyName, info := range shardingInfos {
		for kindName, kind := range kinds {
			t.Run(proxyName+", "+kindName, func(t *testing.T) {
				c := startMasters(t, 3)
				p := c.shardingProxy(info)
				holder, err := connect(t, []string{"redis://" + p.addr}, kind.holder)
				require.NoError(t, err)
				rival := unstartedClient(t, clientsOf(t, p.addr), kind.rival)

				forEachName(func(name string) {
					for range kind.holders {
						l, err := holder.TryAcquire(bounded(t), name)
						if !assert.NoError(t, err) {
							return
						}
						assert.NoError(t, l.Extend(bounded(t)))
						defer func() { assert.NoError(t, l.Release(bounded(t))) }()
					}
					assert.ErrorIs(t, errorOf(rival.TryAcquire(bounded(t), name)), redlock.ErrHeld)
				})

				require.Zero(t, p.misrouted.Load(), "script calls with another shard's keys")
				c.awaitFree()
			})
		}
	}
}

func TestAcquireAllBehindAShardingProxyExcludesARival(t *testing.T) {
	for proxyName, info := range shardingInfos {
		t.Run(proxyName, func(t *testing.T) {
			p := startMasters(t, 3).shardingProxy(info)
			holder, rival := newClient(t, clientsOf(t, p.addr)), newClient(t, clientsOf(t, p.addr))

			forEachName(func(name string) {
				names := []string{name, name + ":stock", name + ":invoice"}
				locks, err := holder.AcquireAll(bounded(t), names)
				if !assert.NoError(t, err) {
					return
				}
				for _, name := range names {
					assert.ErrorIs(t, errorOf(rival.TryAcquire(bounded(t), name)), redlock.ErrHeld)
				}
				assert.NoError(t, locks.Release(bounded(t)))
			})

			assert.Zero(t, p.misrouted.Load(), "script calls with another shard's keys")
		})
	}
}

// acquireInOneBatch lets a new client learn the server's mode from a harmless request, and calls
// between. It then requests all locks in one batch, and returns the replies. The pool must have only
// one connection, so that this batch travels with another INFO.
func acquireInOneBatch(t *testing.T, poolOfOne *redis.Client, between func()) []transport.Reply {
	master := transport.NewRedis(poolOfOne, 1)
	queues := transport.NewMasters([]transport.Master{master}, clock.System())
	defer queues.Close()

	// The witness holds up the worker, so that the requests accumulate.
	answered, queued := make(chan struct{}), make(chan struct{})
	holdUp := sync.OnceFunc(func() {
		close(answered)
		<-queued
	})
	master.SetWitness(func(transport.Answer) { holdUp() })
	go queues.Ask(bounded(t), 0, transport.Request{Op: transport.OpLeave, Name: "first", Timeout: long})
	select {
	case <-answered:
	case <-bounded(t).Done():
		t.Fatal("the server did not answer the first request")
	}
	between()

	return queues.Gather(bounded(t), long, orders, func(i int, to transport.Receiver) {
		r := transport.Request{Op: transport.OpAcquire, Name: orderName(i), Value: "rival", TTL: long, Timeout: long}
		queues.SendTo(0, &r, to)
		if i == orders-1 {
			close(queued)
		}
	})
}

func poolOfOne(t *testing.T, addr string) *redis.Client {
	return open(t, redis.Options{Addr: addr, ReadTimeout: long, PoolSize: 1})
}

// An address led to a standalone server, and now leads to a proxy. The rival's batch is already
// combined when the proxy's INFO arrives, and the first lock's shard grants the other shards' locks.
func TestCombinedBatchGetsNoVoteIfInfoContradictsTheKnownMode(t *testing.T) {
	for proxyName, info := range shardingInfos {
		t.Run(proxyName, func(t *testing.T) {
			p := startMasters(t, 3).shardingProxy(info)
			holder := newClient(t, clientsOf(t, p.addr))
			forEachName(func(name string) { assert.NoError(t, errorOf(holder.TryAcquire(bounded(t), name))) })
			p.info.Store(reportsStandalone)

			replies := acquireInOneBatch(t, poolOfOne(t, p.addr), func() { p.info.Store(info) })

			require.Equal(t, int32(1), p.misrouted.Load(), "combined script calls")
			for i, reply := range replies {
				assert.ErrorContains(t, reply.Err, "no longer reports that it is a standalone server", orderName(i))
			}
		})
	}
}

// Here the shards lack the script, so the combined call changes nothing, and its retry must be split.
func TestCombinedBatchIsRetriedSeparatelyIfInfoContradictsTheKnownMode(t *testing.T) {
	c := startMasters(t, 3)
	p := c.shardingProxy(reportsStandalone)

	replies := acquireInOneBatch(t, poolOfOne(t, p.addr), func() {
		p.info.Store(reportsCluster)
		c.run("SCRIPT FLUSH")
		p.sources.Store(0)
	})

	assert.Equal(t, int32(1), p.misrouted.Load(), "combined script calls")
	for i, reply := range replies {
		assert.NoError(t, reply.Err, orderName(i))
		assert.Equal(t, "rival", p.shardOf(orderName(i)).Get(bounded(t), orderName(i)).Val(), orderName(i))
	}
	// Each retry loads the script on at least one more of the three shards.
	assert.LessOrEqual(t, p.sources.Load(), int32(1+3+7), "copies of the script's source")
}

// Otherwise the harness and many tests would stop sending batches, and nothing would fail.
func TestEmbeddedMasterGetsABatchAsOneScriptCall(t *testing.T) {
	c := startCluster(t, embedded.Kind, 1, masters.NoPersistence)
	client := poolOfOne(t, c.addrs()[0])
	var hook lastScriptHook
	client.AddHook(&hook)

	acquireInOneBatch(t, client, func() {})

	assert.Equal(t, int32(2*orders), hook.keys.Load(), "keys in the last script call, two for each lock")
}

// A lastScriptHook records the number of keys in the latest script call outside a pipeline.
type lastScriptHook struct {
	idleHook
	keys atomic.Int32
}

func (h *lastScriptHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		if strings.HasPrefix(cmd.Name(), "eval") {
			h.keys.Store(int32(cmd.Args()[2].(int)))
		}
		return next(ctx, cmd)
	}
}
