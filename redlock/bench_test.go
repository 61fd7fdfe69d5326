package redlock_test

import (
	"context"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/redlock"
)

// BenchmarkPair times an acquisition and its release on five local redis-servers. It is for profiles: docs/results/speed.md has the comparisons.
func BenchmarkPair(b *testing.B) {
	c := startServers(b, 5)
	var direct []redis.UniversalClient
	for _, master := range c.direct {
		direct = append(direct, master)
	}
	locks, err := redlock.New(direct, redlock.WithMasterTimeout(5*time.Second)) // a busy machine must not fail it
	must(b, err)
	defer locks.Close()
	b.ReportAllocs()
	for b.Loop() {
		l, err := locks.Acquire(context.Background(), "bench")
		must(b, err)
		must(b, l.Release(context.Background()))
	}
}
