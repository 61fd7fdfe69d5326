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

// A client sends concurrent requests to a master in batches, with one script call each. If the round
// trip is long, it sends the next batch before the last one is answered, so the batches overlap.

// An overlapHook counts the calls that begin while two others are in flight.
type overlapHook struct {
	idleHook
	inFlight, overlaps atomic.Int32
}

func (h *overlapHook) ProcessHook(next redis.ProcessHook) redis.ProcessHook {
	return func(ctx context.Context, cmd redis.Cmder) error {
		defer h.inFlight.Add(-1)
		if h.inFlight.Add(1) > 2 && cmd.Name() == "evalsha" {
			h.overlaps.Add(1)
		}
		return next(ctx, cmd)
	}
}

// overlapBatches calls try concurrently, each time with a new lock name, until many batches to the
// first master have overlapped. It checks that the client needs few connections for that.
func overlapBatches(t *testing.T, addrs []string, try func(client *redlock.Client, name string)) {
	inVirtualTime(t, func(t *testing.T, n *virtualNetwork) {
		n.trip = 10 * time.Millisecond
		clients := n.clients(addrs...)
		var hook overlapHook
		clients[0].AddHook(&hook)
		client := n.client(clients)

		// The callers stop after enough overlaps, or give up after 50 round trips.
		const wantOverlaps = int32(30)
		enough := func() bool { return hook.overlaps.Load() >= wantOverlaps }
		end := time.Now().Add(50 * n.trip)

		var callers sync.WaitGroup
		for caller := range 12 {
			callers.Go(func() {
				for i := 0; !enough() && time.Now().Before(end); i++ {
					time.Sleep(time.Duration(caller) * n.trip / 10) // so that the callers do not share one batch
					try(client, fmt.Sprint(caller, ":", i))
				}
			})
		}
		callers.Wait()

		assert.GreaterOrEqual(t, hook.overlaps.Load(), wantOverlaps, "overlapping batches")

		require.NoError(t, client.Close())
		time.Sleep(time.Minute) // virtual time, in which the lanes return their connections

		// The client has up to eight lanes to a master, each of which carries one batch at a time. A lane
		// may lose the race for an idle connection, and open a second one.
		const lanes = 8
		pool := clients[0].PoolStats()
		assert.LessOrEqual(t, int(pool.TotalConns), 2*lanes, "connections in the pool")
		assert.Equal(t, pool.TotalConns, pool.IdleConns, "every connection must be back in the pool")
	})
}

func TestDoOverlapsBatchesToDistantMastersOnFewConnections(t *testing.T) {
	c := startMasters(t, 3)

	overlapBatches(t, c.addrs(), func(client *redlock.Client, name string) {
		extend := func(ctx context.Context, l *redlock.Lock) error { return l.Extend(ctx) }
		assert.NoError(t, client.Do(context.Background(), name, extend))
	})

	c.awaitFree()
}

// The same server is listed twice, so an attempt could reach the quorum of two only by counting it
// twice.
func TestTryAcquireCountsOneVoteForAServerWhileBatchesOverlap(t *testing.T) {
	addr := startMasters(t, 1).addrs()[0]

	overlapBatches(t, []string{addr, addr}, func(client *redlock.Client, name string) {
		_, err := client.TryAcquire(context.Background(), name)
		assert.Error(t, err, "one server counted as a quorum of two")
	})
}
