package simtest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/internal/simtest/internal/world"
)

// A client needs another connection to a master only to send a batch before the previous one is
// answered. These tests check that it opens one only if the load calls for it.

// mostConnections runs load on a new client, and returns the largest number of connections that the
// client then has to any one master.
func mostConnections(
	t *testing.T, masters int, trip time.Duration, load func(w *world.World, c *world.Client),
) (most int) {
	const seed = 1
	const poolSize = 20 // well above any expected number of connections
	world.Run(t, seed, masters, func(w *world.World) {
		trips := map[int]time.Duration{}
		for i := range masters {
			trips[i] = trip
		}
		c := w.Connect(trips, func(o *redis.Options) { o.PoolSize = poolSize })
		require.NoError(w, c.WarmUp(w.Context()))

		load(w, c)

		for _, master := range c.Connections {
			most = max(most, int(master.PoolStats().TotalConns))
		}
	})
	return most
}

// holdFor acquires a lock, and releases it after d.
func holdFor(w *world.World, c *world.Client, lock string, d time.Duration) {
	err := c.Do(w.Context(), lock, func(context.Context, *redlock.Lock) error {
		time.Sleep(d)
		return nil
	})
	assert.NoError(w, err)
}

// Calls arrive at random, on average 20 ms apart, so a few of them overlap by chance. That must not
// make the client open a second connection.
func TestSparseTrafficKeepsOneConnectionToANearMaster(t *testing.T) {
	const callsPerSecond = 50
	const acquireRequests = 1000 // to all masters together
	poissonArrivals := func(w *world.World, c *world.Client) {
		var calls sync.WaitGroup
		gaps := rand.New(rand.NewPCG(1, 0))
		for i := range acquireRequests / len(w.Masters) {
			time.Sleep(time.Duration(gaps.ExpFloat64() * float64(second) / callsPerSecond))
			calls.Go(func() { holdFor(w, c, fmt.Sprint(i), 5*ms) })
		}
		calls.Wait()
	}

	for _, masters := range []int{1, 5} {
		for _, trip := range []time.Duration{ms / 5, ms, 3 * ms, 4500 * time.Microsecond} {
			t.Run(fmt.Sprintf("%d masters, round trip %v", masters, trip), func(t *testing.T) {
				connections := mostConnections(t, masters, trip, poissonArrivals)

				assert.Equal(t, 1, connections)
			})
		}
	}
}

// lockInTightLoops returns a load in which each caller takes one free lock after another, with random
// pauses of up to maxPause.
func lockInTightLoops(callers int, maxPause time.Duration) func(*world.World, *world.Client) {
	const callsEach = 100
	return func(w *world.World, c *world.Client) {
		var loops sync.WaitGroup
		for caller := range callers {
			loops.Go(func() {
				for i := range callsEach {
					time.Sleep(w.UpTo(maxPause))
					holdFor(w, c, fmt.Sprint(caller, " ", i), 0)
				}
			})
		}
		loops.Wait()
	}
}

// Each caller locks and unlocks in a tight loop, so with a single connection the callers would keep
// waiting for one another. At a round trip of 0.2 ms that wait is so short that the client need not
// open another.
func TestBusyCallersGetUpToOneConnectionEach(t *testing.T) {
	const masters = 1
	for _, trip := range []time.Duration{ms / 5, ms, 2 * ms, 30 * ms} {
		for _, callers := range []int{1, 2, 3, 4, 6} {
			t.Run(fmt.Sprintf("%d callers, round trip %v", callers, trip), func(t *testing.T) {
				connections := mostConnections(t, masters, trip, lockInTightLoops(callers, trip/4))

				assert.LessOrEqual(t, connections, callers)
				overlapPaysOff := callers > 1 && trip >= ms
				if overlapPaysOff {
					assert.Greater(t, connections, 1)
				}
			})
		}
	}
}

// Most calls of a burst have to wait, but the connection is idle nearly all the time.
func TestRareBurstsKeepOneConnectionToANearMaster(t *testing.T) {
	const (
		bursts = 40
		pause  = second / 4 // between two bursts
		trip   = 2 * ms
		hold   = ms / 2
	)
	for _, masters := range []int{1, 5} {
		for _, burst := range []int{2, 4, 8} {
			t.Run(fmt.Sprintf("%d masters, bursts of %d", masters, burst), func(t *testing.T) {
				rareBursts := func(w *world.World, c *world.Client) {
					for range bursts {
						time.Sleep(pause)
						var calls sync.WaitGroup
						for i := range burst {
							calls.Go(func() { holdFor(w, c, fmt.Sprint(i), hold) })
							time.Sleep(ms / 10)
						}
						calls.Wait()
					}
				}

				connections := mostConnections(t, masters, trip, rareBursts)

				assert.Equal(t, 1, connections)
			})
		}
	}
}
