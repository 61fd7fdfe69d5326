package redlock_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock"
)

// BenchmarkPair times an acquisition and its release on five local Redis servers. It is meant for
// profiling; see docs/results/speed.md for comparisons.
func BenchmarkPair(b *testing.B) {
	locks := startServers(b, 5).directClient(redlock.WithMasterTimeout(5 * time.Second)) // enough for a busy machine

	b.ReportAllocs()
	for b.Loop() {
		l, err := locks.Acquire(context.Background(), "bench")
		require.NoError(b, err)
		require.NoError(b, l.Release(context.Background()))
	}
}

// BenchmarkInfoPermission times the pairs of many concurrent callers with and without +info. A user
// without that permission gets one script call for each request.
func BenchmarkInfoPermission(b *testing.B) {
	for _, masters := range []int{1, 5} {
		for _, permission := range []string{"+info", "-info"} {
			b.Run(fmt.Sprintf("masters=%d/%s", masters, permission), func(b *testing.B) {
				c := startServers(b, masters)
				c.run("ACL SETUSER locks reset on >secret ~* &* +@all " + permission)
				locks := c.connectAs("locks:secret")
				var left atomic.Int64
				left.Store(int64(b.N))

				b.ResetTimer()
				var callers sync.WaitGroup
				for caller := range 128 {
					callers.Go(func() {
						for name := fmt.Sprint("bench", caller); left.Add(-1) >= 0; {
							l, err := locks.Acquire(context.Background(), name)
							if assert.NoError(b, err) {
								assert.NoError(b, l.Release(context.Background()))
							}
						}
					})
				}
				callers.Wait()
				b.StopTimer()
			})
		}
	}
}

// directClient returns a lock client that reaches the masters without a proxy.
func (c *cluster) directClient(opts ...redlock.Option) *redlock.Client {
	var direct []redis.UniversalClient
	for _, master := range c.direct {
		direct = append(direct, master)
	}
	locks, err := redlock.New(direct, opts...)
	require.NoError(c.t, err)
	c.t.Cleanup(func() { locks.Close() })
	return locks
}
