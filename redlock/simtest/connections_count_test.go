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
)

// mostConnections runs load on a new client, and returns the largest number of connections that the
// client then has to any one master.
func mostConnections(t *testing.T, masters int, trip time.Duration, load func(w *world, c *client)) (most int) {
	inWorld(t, 1, masters, func(w *world) {
		trips := map[int]time.Duration{}
		for i := range masters {
			trips[i] = trip
		}
		c := w.connect(trips, func(o *redis.Options) { o.PoolSize = 20 })
		require.NoError(w, c.warmUp(w.Context()))

		load(w, c)

		for _, master := range c.connections {
			most = max(most, int(master.PoolStats().TotalConns))
		}
	})
	return most
}

// holdFor acquires a lock, and releases it after d.
func (c *client) holdFor(w *world, lock string, d time.Duration) {
	err := c.Do(w.Context(), lock, func(context.Context, *redlock.Lock) error {
		time.Sleep(d)
		return nil
	})
	assert.NoError(w, err)
}

func TestSparseTrafficKeepsOneConnectionToANearMaster(t *testing.T) {
	const callsPerSecond = 50
	poissonArrivals := func(w *world, c *client) {
		var calls sync.WaitGroup
		gaps := rand.New(rand.NewPCG(1, 0))
		for i := range 1000 / len(w.masters) {
			time.Sleep(time.Duration(gaps.ExpFloat64() * float64(second) / callsPerSecond))
			calls.Go(func() { c.holdFor(w, fmt.Sprint(i), 5*ms) })
		}
		calls.Wait()
	}

	for _, masters := range []int{1, 5} {
		for _, trip := range []time.Duration{ms / 5, ms, 3 * ms, 9 * ms / 2} {
			t.Run(fmt.Sprintf("%d masters, round trip %v", masters, trip), func(t *testing.T) {
				assert.Equal(t, 1, mostConnections(t, masters, trip, poissonArrivals))
			})
		}
	}
}

func TestBusyCallersGetUpToOneConnectionEach(t *testing.T) {
	for _, trip := range []time.Duration{ms / 5, ms, 2 * ms, 30 * ms} {
		for _, callers := range []int{1, 2, 3, 4, 6} {
			t.Run(fmt.Sprintf("%d callers, round trip %v", callers, trip), func(t *testing.T) {
				tightLoops := func(w *world, c *client) {
					var loops sync.WaitGroup
					for caller := range callers {
						loops.Go(func() {
							for i := range 100 {
								time.Sleep(w.upTo(trip / 4))
								c.holdFor(w, fmt.Sprint(caller, " ", i), 0)
							}
						})
					}
					loops.Wait()
				}

				connections := mostConnections(t, 1, trip, tightLoops)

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
	for _, masters := range []int{1, 5} {
		for _, burst := range []int{2, 4, 8} {
			t.Run(fmt.Sprintf("%d masters, bursts of %d", masters, burst), func(t *testing.T) {
				rareBursts := func(w *world, c *client) {
					for range 40 {
						time.Sleep(second / 4)
						var calls sync.WaitGroup
						for i := range burst {
							calls.Go(func() { c.holdFor(w, fmt.Sprint(i), ms/2) })
							time.Sleep(ms / 10)
						}
						calls.Wait()
					}
				}

				assert.Equal(t, 1, mostConnections(t, masters, 2*ms, rareBursts))
			})
		}
	}
}
