package redlock_test

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
)

// A slotMap is a hook that answers CLUSTER SHARDS for a cluster with one shard. Master 0 serves the
// shard, and master 1 can take over.
type slotMap struct {
	idleHook
	servers *cluster
	master  atomic.Int32 // the index of the server that serves the shard
	failed  atomic.Bool  // the cluster has marked the master as failed
	loads   atomic.Int32 // how often clients have loaded the map
}

func (m *slotMap) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		shards, ok := cmd.(*redis.ClusterShardsCmd)
		if !ok {
			return next(ctx, cmd)
		}

		m.loads.Add(1)
		addr := netip.MustParseAddrPort(m.servers.addrs()[m.master.Load()])
		node := redis.Node{
			ID: addr.String(), Endpoint: addr.Addr().String(), Port: int64(addr.Port()),
			Role: "master", Health: "online",
		}
		if m.failed.Load() {
			node.Health = "fail"
		}
		allSlots := []redis.SlotRange{{Start: 0, End: 16383}}
		shards.SetVal([]redis.ClusterShard{{Slots: allSlots, Nodes: []redis.Node{node}}})
		return nil
	}
}

// client returns a cluster client whose periodic reload of the map never runs during a test.
func (m *slotMap) client(t *testing.T) redis.UniversalClient {
	client := redis.NewClusterClient(&redis.ClusterOptions{
		Addrs:                      m.servers.addrs(),
		ReadTimeout:                long,
		DialerRetryTimeout:         time.Millisecond,
		ClusterStateReloadInterval: time.Hour,
	})
	client.OnNewNode(func(node *redis.Client) { node.AddHook(m) })
	t.Cleanup(func() { client.Close() })
	return client
}

// The acquirer and the holder have separate clients, so that each must reload the map by itself.
func TestClientFollowsTheFailoverOfAShard(t *testing.T) {
	faults := map[string]func(*cluster){
		"killed":  func(c *cluster) { c.kill(0) },
		"demoted": func(c *cluster) { c.run(becomeReplica, 0) },
	}
	for name, fault := range faults {
		t.Run(name, func(t *testing.T) {
			c := startServers(t, 2)
			shard := &slotMap{servers: c}
			acquirer := newClient(t, list(shard.client(t)), redlock.WithRejoinDelay(0)) // the second server is new
			acquireExtendRelease(t, acquirer, "before")
			held := mustAcquire(t, newClient(t, list(shard.client(t))), "held")

			// Copy the holder's key to master 1, as replication would.
			value := c.get("held")[0]
			require.NoError(t, c.direct[1].Set(bounded(t), "held", value, long).Err())

			fault(c)
			shard.master.Store(1)

			acquireExtendRelease(t, acquirer, "after")
			eventually(t, "the holder extends its lock", func() bool { return held.Extend(bounded(t)) == nil })
		})
	}
}

// A sleeping waiter sends no request, so its subscription must find the new master by itself.
func TestSubscribeFollowsTheFailoverOfAKilledShard(t *testing.T) {
	shard := &slotMap{servers: startMasters(t, 2)}
	var subscriptions atomic.Int32
	master := transport.NewRedis(shard.client(t), 1)
	// Subscribe calls back whenever it has connected. Nothing is published, so there are no other calls.
	master.Subscribe(t.Context(), "channel", func(string) { subscriptions.Add(1) })
	eventually(t, "the client subscribes", func() bool { return subscriptions.Load() > 0 })

	shard.servers.kill(0)
	shard.master.Store(1)

	eventually(t, "the client subscribes on the new master", func() bool { return subscriptions.Load() > 1 })
}

func TestTryAcquireLimitsSlotMapReloadsWhileAShardIsDown(t *testing.T) {
	shard := &slotMap{servers: startMasters(t, 2)}
	client := newClient(t, list(shard.client(t)), redlock.WithRejoinDelay(0)) // the second server is new
	acquireExtendRelease(t, client, "before")

	// The shard's master fails, and no other server takes over yet.
	shard.servers.kill(0)
	shard.failed.Store(true)
	attempt := func(name string) error {
		_, err := client.TryAcquire(bounded(t), name, redlock.WithMasterTimeout(100*time.Millisecond))
		return err
	}
	eventually(t, "the client learns of the failure", func() bool {
		return strings.Contains(fmt.Sprint(attempt("first")), redis.ErrClusterTopologyUnhealthy.Error())
	})

	start, before := time.Now(), shard.loads.Load()
	var callers sync.WaitGroup
	for i := range 32 {
		callers.Go(func() { assert.ErrorIs(t, attempt(fmt.Sprint(i)), redlock.ErrNoQuorum) })
	}
	callers.Wait()

	// However many callers fail, allow one reload per 200 ms, plus one at each end of the period.
	loads := shard.loads.Load() - before
	allowed := 2 + int32(time.Since(start)/(200*time.Millisecond))
	assert.LessOrEqual(t, loads, allowed, "reloads of the slot map")

	// The client still notices the failover.
	shard.master.Store(1)
	shard.failed.Store(false)
	acquireExtendRelease(t, client, "after")
}
