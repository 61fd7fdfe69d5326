package redlock_test

import (
	"context"
	"fmt"
	"runtime"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/testenv/goredis"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/internal/simredis"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// Every connection that carries a packet during the outage stays silent for good. The first
// extension uses up one connection. If the client retried before the outage was over, a pool of two
// would have none left, and the lease would expire. So a client with a small pool must delay its
// retry.
func TestAutoExtendOutlastsAnOutageWithASmallPool(t *testing.T) {
	const ms = time.Millisecond
	masterTimeouts := []time.Duration{500 * ms, 1500 * ms, 2000 * ms, 3000 * ms, 5000 * ms, 9000 * ms}
	poolSizes := []int{2, 3, 4} // a pool of fewer than four connections counts as small
	defer dropPooledTimers()
	for kind := range goredis.Kinds {
		for _, poolSize := range poolSizes {
			for _, timeout := range masterTimeouts {
				dropPooledTimers()
				name := fmt.Sprintf("%s/pool of %d/timeout of %v", kind, poolSize, timeout)
				t.Run(name, inBubble(func(t *testing.T) {
					holdThroughOutage(t, kind, poolSize, timeout)
				}))
			}
		}
	}
}

// holdThroughOutage checks that a lock survives an outage that begins just before its first extension.
func holdThroughOutage(t *testing.T, kind string, poolSize int, timeout time.Duration) {
	network := simredis.NewNetwork(1)
	defer time.Sleep(time.Minute) // until go-redis's goroutines have exited
	defer network.Close()
	link := network.NewServer().NewLink(time.Millisecond)

	o := link.Options()
	o.PoolSize = poolSize
	o.ReadTimeout = max(5*time.Second, 2*timeout) // go-redis's default, unless that is too short
	master := clientOfKind(kind, o)
	defer transport.Unwrap(master).Close()
	client, err := redlock.New(list(master), redlock.WithClock(clock.Runtime()), redlock.WithMasterTimeout(timeout))
	require.NoError(t, err)
	defer client.Close()
	l, err := client.Acquire(t.Context(), "lock", redlock.WithAutoExtend(redlock.NoLimit))
	require.NoError(t, err)

	const firstExtension = redlock.DefaultTTL / 3
	const outage = redlock.DefaultTTL / 5 // the length that extender.interval is designed to outlast
	time.Sleep(firstExtension - 50*time.Millisecond)
	heal := link.Break(simredis.Fault{HoldsRequests: true, Accepts: true})
	time.Sleep(outage)
	link.Drop()
	heal()
	time.Sleep(redlock.DefaultTTL) // beyond the first lease

	require.NoError(t, l.Err())
}

// dropPooledTimers empties the sync.Pool in which go-redis keeps its connection pool's timers,
// because a timer must not cross the boundary of a synctest bubble. That takes two collections.
func dropPooledTimers() {
	runtime.GC()
	runtime.GC()
}

// clientOfKind returns one of [goredis.Kinds]. Its cluster client keeps the pool size and the read timeout.
func clientOfKind(kind string, o *redis.Options) redis.UniversalClient {
	if kind != "cluster" {
		return goredis.Kinds[kind](*o)
	}
	return redis.NewClusterClient(&redis.ClusterOptions{
		Dialer:                   o.Dialer,
		PoolSize:                 o.PoolSize,
		ReadTimeout:              o.ReadTimeout,
		MaintNotificationsConfig: o.MaintNotificationsConfig,
		ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) {
			return []redis.ClusterSlot{{End: 16383, Nodes: []redis.ClusterNode{{Addr: o.Addr}}}}, nil
		},
	})
}
