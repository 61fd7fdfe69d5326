package redlock_test

import (
	"context"
	"fmt"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/redlock"
)

const onFirstShard, onSecondShard = "{b}", "{a}" // hash slots 3300 and 15495

// twoShards returns a cluster client. first returns the address of the first shard.
func (c *cluster) twoShards(first func() string) []redis.UniversalClient {
	client := redis.NewClusterClient(&redis.ClusterOptions{ReadTimeout: long, ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) {
		return []redis.ClusterSlot{
			{Start: 0, End: 8191, Nodes: []redis.ClusterNode{{Addr: first()}}},
			{Start: 8192, End: 16383, Nodes: []redis.ClusterNode{{Addr: c.masters[1].Addr()}}},
		}, nil
	}})
	c.t.Cleanup(func() { client.Close() })
	return []redis.UniversalClient{client}
}

// No timeout ends before the test does. So a lock that waited behind those of the silent shard would not be granted.
func TestSilentShardStopsNoLockOnAnother(t *testing.T) {
	c := startMasters(t, 2)
	client := newClient(t, c.twoShards(c.masters[0].Addr))
	cycle(t, client, onFirstShard)
	cycle(t, client, onSecondShard)
	c.pause(0)
	var sent atomic.Int32
	counted := redlock.WithTrace(&redlock.Trace{RoundStarted: func(redlock.Op, string) { sent.Add(1) }})
	var waiting []<-chan result
	for i := range 8 {
		waiting = append(waiting, acquiring(bounded(t), client.Acquire, fmt.Sprint(onFirstShard, i), counted))
	}
	eventually(t, "the requests are sent", func() bool { return sent.Load() >= 8 })
	for i := range 8 {
		cycle(t, client, fmt.Sprint(onSecondShard, i))
	}
	c.resume(0)
	for _, results := range waiting {
		drop(t, granted(t, results))
	}
}

func TestLockFollowsTheFailoverOfASilentShard(t *testing.T) {
	c := startMasters(t, 2)
	var first atomic.Int32
	client := newClient(t, c.twoShards(func() string { return c.masters[first.Load()].Addr() }), redlock.WithMasterTimeout(100*time.Millisecond))
	take(t, client, onFirstShard+"before")
	c.pause(0)
	defer c.resume(0)
	first.Store(1)
	take(t, client, onFirstShard+"after")
}

// One of the two shards has the key of the check.
func TestNewClientStartsWhileAShardIsDown(t *testing.T) {
	for down, name := range []string{onSecondShard, onFirstShard} {
		c := startMasters(t, 2)
		c.kill(down)
		client := newClient(t, c.twoShards(c.masters[0].Addr))
		must(t, client.Start(bounded(t)))
		cycle(t, client, name)
	}
}
