package redlock_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/chaos/live/proxy"
	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock"
)

// An overlapHook counts the calls that begin while two others are in flight.
type overlapHook struct{ flying, overlaps atomic.Int32 }

func (*overlapHook) DialHook(next redis.DialHook) redis.DialHook { return next }
func (*overlapHook) ProcessPipelineHook(next redis.ProcessPipelineHook) redis.ProcessPipelineHook {
	return next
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

// overlapBatches calls try from several goroutines, with new names, until many batches to the first master have overlapped.
// The client sends one batch at a time while a busy machine adds much to the distance. So the distance grows until that part is small.
func overlapBatches(t *testing.T, addrs []string, try func(client *redlock.Client, name string)) *redis.Client {
	for distance := 10 * time.Millisecond; distance < 2*time.Second; distance *= 2 {
		if first, overlapped := loadAt(t, distance, addrs, try); overlapped {
			return first
		}
	}
	t.Fatal("batches did not overlap at any distance")
	return nil
}

// loadAt plays the load of overlapBatches with a new client, for at most 50 round trips.
func loadAt(t *testing.T, distance time.Duration, addrs []string, try func(*redlock.Client, string)) (first *redis.Client, overlapped bool) {
	var clients []redis.UniversalClient
	for _, addr := range addrs {
		far, err := proxy.New(addr)
		must(t, err)
		t.Cleanup(func() { far.Close() })
		far.Delay(proxy.Requests, distance)
		clients = append(clients, open(t, redis.Options{Addr: far.Addr(), PoolSize: 100}))
	}
	var hook overlapHook
	clients[0].AddHook(&hook)
	client := newClient(t, clients)
	defer client.Close()
	enough := func() bool { return hook.overlaps.Load() >= 30 }
	end := time.Now().Add(50 * distance)
	var callers sync.WaitGroup
	for caller := range 12 {
		callers.Go(func() {
			for i := 0; !enough() && time.Now().Before(end); i++ {
				time.Sleep(time.Duration(caller) * distance / 10) // so that the callers do not share one batch
				try(client, fmt.Sprint(caller, ":", i))
			}
		})
	}
	callers.Wait()
	return clients[0].(*redis.Client), enough()
}

func TestDoOverlapsBatchesToDistantMastersOnFewConnections(t *testing.T) {
	c := startMasters(t, 3)
	first := overlapBatches(t, c.addrs(), func(client *redlock.Client, name string) {
		if err := client.Do(t.Context(), name, func(ctx context.Context, l *redlock.Lock) error { return l.Extend(ctx) }); err != nil {
			t.Error(err)
		}
	})
	c.awaitFree()
	const lanes = 8 // each may miss the idle connection that it has seen, and open its own
	if n := first.PoolStats().TotalConns; n > 2*lanes {
		t.Errorf("%d connections", n)
	}
	testenv.Eventually(t, "the pool gets all connections back", func() bool { return first.PoolStats().IdleConns == first.PoolStats().TotalConns })
}

func TestTryAcquireCountsOneVoteForAServerWhileBatchesOverlap(t *testing.T) {
	addr := startMasters(t, 1).addrs()[0]
	overlapBatches(t, []string{addr, addr}, func(client *redlock.Client, name string) {
		if _, err := client.TryAcquire(t.Context(), name); err == nil {
			t.Error("one server is a quorum of two")
		}
	})
}
