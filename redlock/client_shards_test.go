package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock"
)

// In these tests, the only master is a Redis Cluster with two shards.

// The indexes of the shards, and of the servers that serve them.
const firstShard, secondShard = 0, 1

// These hash tags place a lock on one of the shards.
const onFirstShard, onSecondShard = "{b}", "{a}" // hash slots 3300 and 15495

// twoShards returns a Redis Cluster client. Master 1 serves its second shard, and first returns the
// address of its first shard.
func (c *cluster) twoShards(first func() string) []redis.UniversalClient {
	slots := func(context.Context) ([]redis.ClusterSlot, error) {
		return []redis.ClusterSlot{
			{Start: 0, End: 8191, Nodes: []redis.ClusterNode{{Addr: first()}}},
			{Start: 8192, End: 16383, Nodes: []redis.ClusterNode{{Addr: c.masters[1].Addr()}}},
		}, nil
	}
	client := redis.NewClusterClient(&redis.ClusterOptions{ReadTimeout: long, ClusterSlots: slots})
	c.t.Cleanup(func() { client.Close() })
	return []redis.UniversalClient{client}
}

// No timeout expires during the test, so a request that was queued behind the silent shard's
// requests would hang.
func TestSilentShardDoesNotBlockLocksOnAnotherShard(t *testing.T) {
	const locksPerShard = 8
	c := startMasters(t, 2)
	client := newClient(t, c.twoShards(c.masters[0].Addr))
	acquireExtendRelease(t, client, onFirstShard)
	acquireExtendRelease(t, client, onSecondShard)

	c.pause(0)
	var sent atomic.Int32
	counted := redlock.WithTrace(&redlock.Trace{RoundStarted: func(redlock.Op, string) { sent.Add(1) }})
	var waiting []<-chan result
	for i := range locksPerShard {
		waiting = append(waiting, acquireAsync(bounded(t), client.Acquire, fmt.Sprint(onFirstShard, i), counted))
	}
	eventually(t, "the requests are sent", func() bool { return sent.Load() >= locksPerShard })

	for i := range locksPerShard {
		acquireExtendRelease(t, client, fmt.Sprint(onSecondShard, i))
	}

	c.resume(0)
	for _, results := range waiting {
		mustRelease(t, awaitGrant(t, results))
	}
}

func TestLockFollowsTheFailoverOfASilentShard(t *testing.T) {
	c := startMasters(t, 2)
	var first atomic.Int32
	shards := c.twoShards(func() string { return c.masters[first.Load()].Addr() })
	client := newClient(t, shards, redlock.WithMasterTimeout(100*time.Millisecond))
	mustAcquire(t, client, onFirstShard+"before")

	c.pause(0)
	defer c.resume(0)
	first.Store(1) // master 1 takes over the first shard

	mustAcquire(t, client, onFirstShard+"after")
}

// Each shard fails in turn, because only one of them has the key that Start uses for its check.
func TestNewClientStartsWhileAShardIsDown(t *testing.T) {
	tests := map[string]struct {
		down        int
		healthyLock string
	}{
		"first shard is down":  {down: firstShard, healthyLock: onSecondShard},
		"second shard is down": {down: secondShard, healthyLock: onFirstShard},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			c := startMasters(t, 2)
			c.kill(test.down)
			client := newClient(t, c.twoShards(c.masters[0].Addr))

			require.NoError(t, client.Start(bounded(t)))

			acquireExtendRelease(t, client, test.healthyLock)
		})
	}
}

// A slotMigrationHook refuses script calls, as Redis Cluster does while it migrates their slot.
type slotMigrationHook struct {
	idleHook
	refusal serverError
	left    atomic.Int32 // how many more calls to refuse
}

func (h *slotMigrationHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		if cmd.Name() == "evalsha" && h.left.Add(-1) >= 0 {
			return h.refusal
		}
		return next(ctx, cmd)
	}
}

func TestRequestsWaitWhileAClusterMovesTheirSlot(t *testing.T) {
	const refusalsPerCall = 5
	c := startMasters(t, 2)
	refusals := []serverError{
		"TRYAGAIN Multiple keys request during rehashing of slot",
		"CLUSTERDOWN The cluster is down",
		"ASK 3300 a:1",
	}
	for _, refusal := range refusals {
		t.Run(string(refusal), func(t *testing.T) {
			hook := &slotMigrationHook{refusal: refusal}
			clients := c.twoShards(c.masters[0].Addr)
			clients[0].AddHook(hook)
			client := newClient(t, clients)

			hook.left.Store(refusalsPerCall)
			l, err := client.TryAcquire(bounded(t), onFirstShard)
			require.NoError(t, err)

			hook.left.Store(refusalsPerCall)
			require.NoError(t, l.Extend(bounded(t)))

			hook.left.Store(refusalsPerCall)
			require.NoError(t, l.Release(bounded(t)))
		})
	}
}

// The lock name hashes to the failed shard, but the hook moves its keys to the healthy one.
func TestAcquireReachesTheHealthyShardOfAPrefixedKey(t *testing.T) {
	master := degradedCluster(t, firstShard)
	master.AddHook(&renameHook{rename: toSecondShard})

	acquireExtendRelease(t, newClient(t, list(master)), onFirstShard)
}

// The first call fails before the hook has renamed its keys.
func TestAcquireReachesTheHealthyShardOfAPrefixedKeyAfterARejectedCall(t *testing.T) {
	master := degradedCluster(t, firstShard)
	hook := &renameHook{rename: toSecondShard}
	master.AddHook(hook)
	client := newClient(t, list(master))
	hook.rejects.Store(true)
	mustFailToAcquire(t, client, onFirstShard+"rejected", redlock.ErrNoQuorum)
	eventually(t, "the client is idle", client.Settled)

	hook.rejects.Store(false)

	acquireExtendRelease(t, client, onFirstShard)
}

// The hook swaps the two hash tags. So the name onSecondShard leads to the failed first shard, and
// onFirstShard to the healthy one. A failure of the former must not affect the latter.
func TestAcquireReachesAHealthyShardIfAHookRewritesHashTags(t *testing.T) {
	swap := strings.NewReplacer(onFirstShard, onSecondShard, onSecondShard, onFirstShard)
	master := degradedCluster(t, firstShard)
	master.AddHook(&renameHook{rename: swap.Replace})
	client := newClient(t, list(master))
	eventually(t, "go-redis refuses a lock on the failed shard", func() bool {
		_, err := client.TryAcquire(bounded(t), onSecondShard, redlock.WithMasterTimeout(200*time.Millisecond))
		return strings.Contains(fmt.Sprint(err), redis.ErrClusterTopologyUnhealthy.Error())
	})

	acquireExtendRelease(t, client, onFirstShard)
}

// Each shard fails in turn, because only one of them has the key that Start uses for its check.
func TestStartSucceedsWhileTheSlotMapMarksAShardAsFailed(t *testing.T) {
	tests := map[string]struct {
		failedShard int
		healthyLock string
	}{
		"the first shard has failed":  {failedShard: firstShard, healthyLock: onSecondShard},
		"the second shard has failed": {failedShard: secondShard, healthyLock: onFirstShard},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			client := newClient(t, list(degradedCluster(t, test.failedShard)))

			require.NoError(t, client.Start(bounded(t)))

			acquireExtendRelease(t, client, test.healthyLock)
		})
	}
}

// A degradedMap is a hook that answers CLUSTER SHARDS with two shards, one of which has failed.
type degradedMap struct {
	idleHook
	shards []redis.ClusterShard
}

func (m degradedMap) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		if shards, ok := cmd.(*redis.ClusterShardsCmd); ok {
			shards.SetVal(m.shards)
			return nil
		}
		return next(ctx, cmd)
	}
}

// degradedCluster returns a client for two shards. The slot map marks one of them as failed.
func degradedCluster(t *testing.T, failed int) redis.UniversalClient {
	addrs := startMasters(t, 2).addrs()
	var m degradedMap
	for i, slots := range []redis.SlotRange{{Start: 0, End: 8191}, {Start: 8192, End: 16383}} {
		addr := netip.MustParseAddrPort(addrs[i])
		m.shards = append(m.shards, redis.ClusterShard{
			Slots: []redis.SlotRange{slots},
			Nodes: []redis.Node{{
				ID: addrs[i], Endpoint: addr.Addr().String(), Port: int64(addr.Port()),
				Role: "master", Health: "online",
			}},
		})
	}
	m.shards[failed].Nodes[0].Health = "fail"

	client := redis.NewClusterClient(&redis.ClusterOptions{Addrs: addrs, ReadTimeout: long})
	client.OnNewNode(func(node *redis.Client) { node.AddHook(m) })
	t.Cleanup(func() { client.Close() })
	return client
}

// A renameHook changes the keys of each script call.
type renameHook struct {
	idleHook
	rename  func(key string) string
	rejects atomic.Bool // fail each command before renaming it, like a circuit breaker
}

// apply renames the keys of the script calls among cmds.
func (h *renameHook) apply(cmds ...redis.Cmder) {
	for _, cmd := range cmds {
		if strings.HasPrefix(cmd.Name(), "eval") {
			keys := keysOfScriptCall(cmd)
			for i, key := range keys {
				keys[i] = h.rename(key.(string))
			}
		}
	}
}

func (h *renameHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		if h.rejects.Load() {
			return errors.New("the circuit is open")
		}
		h.apply(cmd)
		return next(ctx, cmd)
	}
}

func (h *renameHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return func(ctx context.Context, cmds []redis.Cmder) error {
		h.apply(cmds...)
		return next(ctx, cmds)
	}
}

// toSecondShard prefixes a key with a hash tag, which takes precedence over the key's own.
func toSecondShard(key string) string { return onSecondShard + key }
