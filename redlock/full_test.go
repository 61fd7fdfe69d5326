//go:build full

package redlock_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
)

func TestFullAcquireExcludesOthersWhileMastersFail(t *testing.T) {
	acquireWhileMastersFail(t, 10*time.Second)
}

func TestFullCloseLeavesNothingRunning(t *testing.T) { closeDuringCalls(t, 20) }

func TestFullAcquireNeedsOnlyOneGoroutinePerWaiter(t *testing.T) { countGoroutinesOfWaiters(t, 10_000) }

func TestFullClientWorksWhileScriptsAreFlushed(t *testing.T) { lockWhileScriptsAreFlushed(t, 120) }

func TestFullReleaseIsSentAfterEveryRepair(t *testing.T) { releaseDuringRepairs(t, 1000) }

// In these tests, five masters without persistence are killed one after the other, and restart empty. Each client reaches only three of
// them. So every lock stands on a bare quorum, and any two clients share at least one master.

func TestFullAcquireExcludesOthersWithTheRejoinDelay(t *testing.T) {
	const restarts = 60
	held := holdWhileMastersRestart(t, restarts, nil, redlock.WithRejoinDelay(time.Second))
	if two := overlap(held); two != "" {
		t.Error(two)
	}
	if len(held) < restarts/10 {
		t.Errorf("%d locks were granted during %d restarts", len(held), restarts)
	}
}

func TestFullAcquireAdmitsASecondHolderWithoutTheRejoinDelay(t *testing.T) {
	held := holdWhileMastersRestart(t, 600, func(held []holding) bool { return overlap(held) != "" })
	if overlap(held) == "" {
		t.Errorf("the %d locks were held one after the other: this test finds nothing", len(held))
	}
}

// A holding is the time between two moments at which a client considered its lock valid.
type holding struct {
	client     int
	token      redlock.Token
	begin, end time.Duration // since the test began
}

// overlap describes two holdings of one time, "" if there are none.
func overlap(held []holding) string {
	held = slices.Clone(held)
	slices.SortFunc(held, func(a, b holding) int { return int(a.begin - b.begin) })
	for i := 1; i < len(held); i++ {
		if last := slices.MaxFunc(held[:i], func(a, b holding) int { return int(a.end - b.end) }); held[i].begin < last.end {
			return fmt.Sprintf("two holders at one time: %+v and %+v", last, held[i])
		}
	}
	return ""
}

// holdWhileMastersRestart restarts masters until enough returns true, but at most so many times. It returns who held the lock meanwhile.
func holdWhileMastersRestart(t *testing.T, restarts int, enough func([]holding) bool, opts ...redlock.Option) []holding {
	c := startServers(t, 5)
	start := time.Now()
	ctx, stop := context.WithCancel(t.Context())
	var mu sync.Mutex
	var held []holding
	var running sync.WaitGroup
	for i := range 5 {
		proxies, clients := c.proxied()
		for _, master := range []int{(i + 3) % 5, (i + 4) % 5} {
			proxies[master].Cut()
		}
		client, err := redlock.New(clients, append(opts, redlock.WithTTL(time.Second))...)
		must(t, err)
		closeAtEnd(t, client)
		running.Go(func() {
			for ctx.Err() == nil {
				l, err := client.Acquire(ctx, "lock")
				if err != nil {
					continue
				}
				h := holding{client: i, token: l.Token(), begin: time.Since(start)}
				until := h.begin + rand.N(3*time.Second)
				for next := h.begin; l.Err() == nil && next < until; next = time.Since(start) {
					h.end = next
					if rand.N(300) == 0 {
						l.Extend(ctx)
					}
					time.Sleep(time.Millisecond)
				}
				if h.end > 0 {
					mu.Lock()
					held = append(held, h)
					mu.Unlock()
				}
				if rand.N(2) == 0 {
					l.Release(ctx)
				}
			}
		})
	}
	for i := range restarts {
		time.Sleep(rand.N(2 * time.Second))
		c.kill(i % 5)
		c.restart(i % 5)
		mu.Lock()
		done := enough != nil && enough(held)
		mu.Unlock()
		if done {
			break
		}
	}
	stop()
	running.Wait()
	t.Logf("%d locks in %v", len(held), time.Since(start).Round(time.Second))
	return held
}
