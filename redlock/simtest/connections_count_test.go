package simtest

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/redlock"
)

// mostConnections lets a new client carry a load, and returns how many connections it then has to any one master.
func mostConnections(t *testing.T, masters int, trip time.Duration, load func(w *world, c *client)) (most int) {
	inWorld(t, 1, masters, func(w *world) {
		trips := map[int]time.Duration{}
		for i := range masters {
			trips[i] = trip
		}
		c := w.connect(trips, func(o *redis.Options) { o.PoolSize = 20 })
		must(w, c.warmUp(w.Context()))
		load(w, c)
		for _, master := range c.connections {
			most = max(most, int(master.PoolStats().TotalConns))
		}
	})
	return most
}

func (c *client) holdFor(w *world, lock string, d time.Duration) {
	err := c.Do(w.Context(), lock, func(context.Context, *redlock.Lock) error {
		time.Sleep(d)
		return nil
	})
	if err != nil {
		w.Error(err)
	}
}

func TestSparseTrafficKeepsOneConnectionToANearMaster(t *testing.T) {
	const perSecond = 50
	for _, masters := range []int{1, 5} {
		for _, trip := range []time.Duration{ms / 5, ms, 3 * ms, 9 * ms / 2} {
			n := mostConnections(t, masters, trip, func(w *world, c *client) {
				var requests sync.WaitGroup
				gaps := rand.New(rand.NewPCG(1, 0))
				for i := range 1000 / masters {
					time.Sleep(time.Duration(gaps.ExpFloat64() * float64(second) / perSecond))
					requests.Go(func() { c.holdFor(w, fmt.Sprint(i), 5*ms) })
				}
				requests.Wait()
			})
			if n != 1 {
				t.Errorf("%d masters %v away: %d connections", masters, trip, n)
			}
		}
	}
}

func TestBusyCallersGetUpToOneConnectionEach(t *testing.T) {
	for _, trip := range []time.Duration{ms / 5, ms, 2 * ms, 30 * ms} {
		for _, callers := range []int{1, 2, 3, 4, 6} {
			n := mostConnections(t, 1, trip, func(w *world, c *client) {
				var all sync.WaitGroup
				for caller := range callers {
					all.Go(func() {
						for i := range 100 {
							time.Sleep(w.upTo(trip / 4))
							c.holdFor(w, fmt.Sprint(caller, " ", i), 0)
						}
					})
				}
				all.Wait()
			})
			overlapPays := callers > 1 && trip >= ms
			if n > callers || overlapPays && n == 1 {
				t.Errorf("%d callers %v away: %d connections", callers, trip, n)
			}
		}
	}
}

// In such a burst most calls wait, but the connection is idle for nearly all of the time.
func TestRareBurstsKeepOneConnectionToANearMaster(t *testing.T) {
	for _, masters := range []int{1, 5} {
		for _, burst := range []int{2, 4, 8} {
			n := mostConnections(t, masters, 2*ms, func(w *world, c *client) {
				for range 40 {
					time.Sleep(second / 4)
					var requests sync.WaitGroup
					for i := range burst {
						requests.Go(func() { c.holdFor(w, fmt.Sprint(i), ms/2) })
						time.Sleep(ms / 10)
					}
					requests.Wait()
				}
			})
			if n != 1 {
				t.Errorf("%d masters, bursts of %d: %d connections", masters, burst, n)
			}
		}
	}
}
