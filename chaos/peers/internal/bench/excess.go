package bench

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
)

// These loads offer a client more calls than it can serve at once. A call that fails does not stop the
// benchmark, but does not count either.
const (
	burstDeadline    = 20 * time.Second
	overloadDeadline = time.Second

	// overloadHalf is half of an overload's duration, and long enough for the first calls to time out.
	overloadHalf = 2 * overloadDeadline
)

// defaultTimeout gives quorumlock the master timeout that it has by default, because a longer one would hide
// requests that time out in its own queues.
var defaultTimeout = redlock.WithMasterTimeout(ttl / 20)

// burst returns a load in which n callers start at once, and each acquires and releases a lock of its own.
// Its only sample is the number of successful pairs per second.
func burst(n int) load {
	run := func(ctx context.Context, clients []locker, _ time.Duration) ([]float64, error) {
		calls := excessCalls{client: clients[0]}
		limited, cancel := context.WithTimeout(ctx, burstDeadline)
		defer cancel()
		start := time.Now()
		for range n {
			calls.running.Go(func() { calls.make(limited) })
		}
		calls.running.Wait()
		return []float64{float64(calls.succeeded.Load()) / time.Since(start).Seconds()}, ctx.Err()
	}
	return load{clients: 1, callers: 128, exceeds: true, run: run}
}

// overload returns a load in which calls arrive factor times as fast as 128 callers complete them. Its only
// sample is the number of successful pairs per second in the second half, when the backlog has built up.
func overload(factor float64) load {
	steady := tightLoop(1, 128)
	run := func(ctx context.Context, clients []locker, interval time.Duration) ([]float64, error) {
		capacity, err := steady.run(ctx, clients, interval)
		if err != nil {
			return nil, err
		}
		calls := excessCalls{client: clients[0]}
		defer calls.running.Wait()
		calls.arrive(ctx, factor*capacity[0])
		return []float64{calls.arrive(ctx, factor*capacity[0])}, ctx.Err()
	}
	return load{clients: 1, callers: steady.callers, exceeds: true, run: run}
}

// excessCalls tracks the calls of one round.
type excessCalls struct {
	client    locker
	running   sync.WaitGroup
	succeeded atomic.Int64
}

func (c *excessCalls) make(ctx context.Context) {
	if c.client.pair(ctx)(0, func() {}) == nil {
		c.succeeded.Add(1)
	}
}

// arrive starts calls at a steady rate for overloadHalf, and returns how many per second have succeeded meanwhile.
func (c *excessCalls) arrive(ctx context.Context, perSecond float64) float64 {
	start, before := time.Now(), c.succeeded.Load()
	for started := 0.0; time.Since(start) < overloadHalf; time.Sleep(time.Millisecond) {
		for due := perSecond * time.Since(start).Seconds(); started < due; started++ {
			c.running.Go(func() {
				ctx, cancel := context.WithTimeout(ctx, overloadDeadline)
				defer cancel()
				c.make(ctx)
			})
		}
	}
	return float64(c.succeeded.Load()-before) / time.Since(start).Seconds()
}
