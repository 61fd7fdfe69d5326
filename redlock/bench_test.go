package redlock_test

import (
	"context"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock"
)

// BenchmarkPair times an acquisition and its release on five local Redis servers. It is meant for
// profiling; see docs/results/speed.md for comparisons.
func BenchmarkPair(b *testing.B) {
	c := startServers(b, 5)
	var direct []redis.UniversalClient
	for _, master := range c.direct {
		direct = append(direct, master)
	}
	locks, err := redlock.New(direct, redlock.WithMasterTimeout(5*time.Second)) // enough for a busy machine
	require.NoError(b, err)
	defer locks.Close()

	b.ReportAllocs()
	for b.Loop() {
		l, err := locks.Acquire(context.Background(), "bench")
		require.NoError(b, err)
		require.NoError(b, l.Release(context.Background()))
	}
}
