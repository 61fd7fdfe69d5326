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

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/testnet"
	"github.com/quorumlock/quorumlock/redlock"
)

// The first five tests are longer runs of the tests with the same names without "Full".

func TestFullAcquireExcludesOthersWhileMastersFail(t *testing.T) {
	acquireWhileMastersFail(t, 10*time.Second)
}

func TestFullCloseLeavesNothingRunning(t *testing.T) { closeDuringCalls(t, 20) }

func TestFullAcquireNeedsOnlyOneGoroutinePerWaiter(t *testing.T) { countGoroutinesOfWaiters(t, 10_000) }

func TestFullClientWorksWhileScriptsAreFlushed(t *testing.T) { lockWhileScriptsAreFlushed(t, 120) }

func TestFullReleaseIsSentAfterEveryRepair(t *testing.T) { releaseDuringRepairs(t, 1000) }

// In these tests, five masters without persistence are killed one after the other, and restart empty. Each client
// reaches only three of them. So every lock has a bare quorum, and any two clients share at least one master.

func TestFullAcquireExcludesOthersWithTheRejoinDelay(t *testing.T) {
	const restarts = 60

	for name, setup := range map[string]restartSetup{
		"the default": {},
		"explicit":    {hidesLoss: true, opts: []redlock.Option{redlock.WithRejoinDelay(time.Second)}},
	} {
		t.Run(name, func(t *testing.T) {
			held := holdWhileMastersRestart(t, restarts, nil, setup)

			assert.Empty(t, describeOverlap(held))
			assert.GreaterOrEqual(t, len(held), restarts/10, "grants during %d restarts", restarts)
		})
	}
}

// These are the controls for the test above: they show that the restarts can break mutual exclusion.
func TestFullAcquireAdmitsASecondHolderWithoutTheRejoinDelay(t *testing.T) {
	const maxRestarts = 600
	foundOverlap := func(held []holding) bool { return describeOverlap(held) != "" }

	for name, setup := range map[string]restartSetup{
		"without the default":  {opts: []redlock.Option{redlock.WithRejoinDelay(0)}},
		"without the explicit": {hidesLoss: true},
	} {
		t.Run(name, func(t *testing.T) {
			held := holdWhileMastersRestart(t, maxRestarts, foundOverlap, setup)

			assert.NotEmpty(t, describeOverlap(held), "none of %d grants overlap, so the restarts prove nothing", len(held))
		})
	}
}

type restartSetup struct {
	opts []redlock.Option

	// hidesLoss keeps the clients from seeing that the masters have no append-only file. The default
	// delay would otherwise protect the lock, whatever an explicit one does.
	hidesLoss bool
}

// A holding is the time between two moments at which a client considered its lock valid.
type holding struct {
	client     int
	token      redlock.Token
	begin, end time.Duration // since the test began
}

// describeOverlap describes two holdings that overlap. It returns "" if there are none.
func describeOverlap(held []holding) string {
	held = slices.Clone(held)
	slices.SortFunc(held, func(a, b holding) int { return int(a.begin - b.begin) })
	for i := 1; i < len(held); i++ {
		last := slices.MaxFunc(held[:i], func(a, b holding) int { return int(a.end - b.end) })
		if held[i].begin < last.end {
			return fmt.Sprintf("two holders at one time: %+v and %+v", last, held[i])
		}
	}
	return ""
}

// holdForRandomTime holds a lock for up to 3 s, or until it is lost, and extends it about every 300 ms. It returns
// the first and the last time since start at which the lock was valid. If the lock never was, end is 0.
func holdForRandomTime(ctx context.Context, l *redlock.Lock, start time.Time) (begin, end time.Duration) {
	begin = time.Since(start)
	until := begin + rand.N(3*time.Second)
	now := begin // read before Err, so that the lock was still valid at this time
	for l.Err() == nil && now < until {
		end = now
		if rand.N(300) == 0 {
			l.Extend(ctx) // may fail while a master restarts
		}
		time.Sleep(time.Millisecond)
		now = time.Since(start)
	}
	return begin, end
}

// holdWhileMastersRestart lets five clients compete for a lock, and returns their holdings. It stops after the
// given number of restarts, or earlier if enough is not nil and returns true.
func holdWhileMastersRestart(t *testing.T, restarts int, enough func([]holding) bool, setup restartSetup) []holding {
	c := startServers(t, 5)
	addrs := c.addrs()
	if setup.hidesLoss {
		for i, addr := range addrs {
			addrs[i] = testnet.Serve(t, testnet.RelayHiding(addr, "aof_enabled:"))
		}
	}
	start := time.Now()
	ctx, stop := context.WithCancel(t.Context())
	var mu sync.Mutex
	var held []holding
	var running sync.WaitGroup

	for i := range 5 {
		proxies, clients := c.proxiedTo(addrs)
		for _, master := range []int{(i + 3) % 5, (i + 4) % 5} { // client i reaches masters i, i+1 and i+2
			proxies[master].Cut()
		}
		client, err := redlock.New(clients, append(setup.opts, redlock.WithTTL(time.Second))...)
		require.NoError(t, err)
		closeAtEnd(t, client)

		running.Go(func() {
			for ctx.Err() == nil {
				l, err := client.Acquire(ctx, "lock")
				if err != nil {
					continue
				}
				begin, end := holdForRandomTime(ctx, l, start)
				if end > 0 {
					mu.Lock()
					held = append(held, holding{client: i, token: l.Token(), begin: begin, end: end})
					mu.Unlock()
				}
				if rand.N(2) == 0 { // half of the leases are left to expire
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
