package redlock_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/testenv"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
)

func TestReleaseAfterCloseDeletesTheKeyAndReturnsItsConnection(t *testing.T) {
	c := startMasters(t, 1)
	clients := c.clients()
	client := newClient(t, clients)
	l := mustAcquire(t, client, "lock")
	require.NoError(t, client.Close())

	require.NoError(t, l.Release(bounded(t)))

	c.assertNoLockKeys()
	eventually(t, "the connection is back in the pool", func() bool {
		pool := clients[0].PoolStats()
		return pool.IdleConns == pool.TotalConns
	})
}

// Close must not hang, even though one caller is waiting for a lock, and three paused masters have not
// answered the requests of another.
func TestCloseReturnsWhileMastersAreStopped(t *testing.T) {
	t.Parallel()
	c := startMasters(t, 5)
	client := newClient(t, c.warm(c.clients()), redlock.WithMasterTimeout(500*time.Millisecond))
	c.set("lock", "rival")
	waiting := acquireAsync(bounded(t), client.Acquire, "lock")
	c.awaitWaiters("lock", 1)
	c.pause(0, 1, 2)
	_, err := client.TryAcquire(bounded(t), "another lock")
	require.ErrorIs(t, err, redlock.ErrNoQuorum)

	require.NoError(t, client.Close())

	require.ErrorIs(t, (<-waiting).err, redlock.ErrClosed)
	c.resume(0, 1, 2)
}

func TestCloseLeavesNothingRunning(t *testing.T) { closeDuringCalls(t, 2) }

// closeDuringCalls closes a client while 50 goroutines make random calls, once per round. Every
// call must return, and no goroutine or key may be left.
func closeDuringCalls(t *testing.T, rounds int) {
	c := startMasters(t, 5)
	clients := c.warm(c.clients())
	before := testenv.ClientGoroutines()

	for round := range rounds {
		client, err := redlock.New(clients,
			redlock.WithTTL(time.Second), redlock.WithAutoExtend(time.Minute), redlock.WithReentrant())
		require.NoError(t, err)
		var callers sync.WaitGroup
		calling, stopCalling := context.WithCancel(t.Context())
		for caller := range 50 {
			callers.Go(func() {
				random := rand.New(rand.NewPCG(uint64(round), uint64(caller)))
				for calling.Err() == nil {
					callOnce(client, random)
				}
			})
		}
		eventually(t, "there is traffic", func() bool { return len(c.locks()) > 0 })

		require.NoError(t, client.Close())
		stopCalling()
		callers.Wait()

		_, err = client.TryAcquire(bounded(t), "lock")
		assert.ErrorIs(t, err, redlock.ErrClosed)
	}

	testenv.NoMoreClientGoroutines(t, before)
	c.awaitFree()
}

// callOnce makes a random call with a random deadline. It ignores errors, because the client may be
// closed at any time.
func callOnce(client *redlock.Client, random *rand.Rand) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Duration(random.IntN(int(300*time.Millisecond))))
	defer cancel()
	name := fmt.Sprint("lock ", random.IntN(5))

	switch random.IntN(4) {
	case 0: // a reentrant call
		client.Do(ctx, name, func(ctx context.Context, _ *redlock.Lock) error {
			return client.Do(ctx, name, func(ctx context.Context, l *redlock.Lock) error { return l.Extend(ctx) })
		})
	case 1: // an extension that races with the release
		if ls, err := client.AcquireAll(ctx, []string{name, "lock 5"}); err == nil {
			go ls.Extend(ctx)
			ls.Release(ctx)
		}
	case 2: // a lock that is never released
		client.TryAcquire(ctx, name)
	case 3: // concurrent releases
		if l, err := client.Acquire(ctx, name); err == nil {
			for range 3 {
				go l.Release(ctx)
			}
		}
	}
}

// Close closes the connections that Connect opened, but an interrupted call still needs them to
// roll back its grants.
func TestCloseWaitsForCallsThatAcquire(t *testing.T) {
	m, client := clientInMemory(t)
	closed := make(chan error, 1)
	// TryAcquire calls this function as it begins, so the call is in progress while Close runs.
	startCloseAndAssertItWaits := func(context.Context, string) func(redlock.Token, error) {
		go func() { closed <- client.Close() }()
		eventually(t, "Close waits or returns", func() bool { return m.clock.Waiters() > 0 || len(closed) > 0 })
		assert.Empty(t, closed, "Close returned before TryAcquire")
		return nil
	}
	trace := &redlock.Trace{Acquiring: startCloseAndAssertItWaits}

	_, err := client.TryAcquire(bounded(t), "lock", redlock.WithTrace(trace))

	require.ErrorIs(t, err, redlock.ErrClosed)
	require.NoError(t, <-closed)
	m.assertKeyCount(t, "lock", 0)
}

// Two rivals share three masters, so no client has a quorum. The call yields to rivals with smaller
// values, and waits for rivals with larger values to yield. A value starts with 40 hex digits.
func TestCloseInterruptsTheBackoffAfterASplitVote(t *testing.T) {
	tests := map[string]struct{ rivalValue string }{
		"smaller rivals": {rivalValue: strings.Repeat("0", 40)},
		"larger rivals":  {rivalValue: strings.Repeat("f", 40)},
	}
	for name, test := range tests {
		t.Run(name, inBubble(func(t *testing.T) {
			m, client := clientInMemory(t)
			m.put("lock", test.rivalValue+" rival-1", 0, 1)
			m.put("lock", test.rivalValue+" rival-2", 2)

			call := acquireAsync(t.Context(), client.TryAcquire, "lock")

			requireInterruptedByClose(t, client, call)
			m.assertKeyCount(t, "lock", 3) // only the rivals' keys
		}))
	}
}

// TryAcquire places a minimum hold by extending the keys after the grant. Three of the five masters
// refuse that extension, so the call backs off before it tries again.
func TestCloseInterruptsTheBackoffBetweenHoldRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, client := clientInMemory(t)
		m.fault = onlyForOp(transport.OpExtend, failOn(syscall.ECONNREFUSED, 0, 1, 2))

		call := acquireAsync(t.Context(), client.TryAcquire, "lock", redlock.WithMinHold(longHold))

		requireInterruptedByClose(t, client, call)
		m.assertKeyCount(t, "lock", 0)
	})
}

// requireInterruptedByClose closes the client, and requires that a blocked call returns ErrClosed
// without any time passing. It works only inside synctest.Test.
func requireInterruptedByClose(t *testing.T, client *redlock.Client, call <-chan result) {
	t.Helper()
	synctest.Wait()
	assert.Empty(t, call, "the call returned before Close")

	go client.Close()
	synctest.Wait()

	require.NotEmpty(t, call, "the call is still blocked after Close")
	require.ErrorIs(t, (<-call).err, redlock.ErrClosed)
}

// The last of five masters misses the acquisition, so the client plans to set its key there 500 ms
// later. After Close, such a repair would only block that master for other clients until the lease
// expires.
func TestCloseCancelsAScheduledRepair(t *testing.T) {
	m, client := clientInMemory(t)
	m.fault = onlyForOp(transport.OpAcquire, failOn(errRequestLost, 4))
	mustAcquire(t, client, "lock")

	require.NoError(t, client.Close())
	m.clock.Advance(time.Second)

	m.assertKeyCount(t, "lock", 4)
}

func TestCloseLeavesTheCallersRedisClientsOpen(t *testing.T) {
	clients := startMasters(t, 1).clients()
	client := newClient(t, clients)
	acquireExtendRelease(t, client, "lock")

	require.NoError(t, client.Close())

	require.NoError(t, clients[0].Ping(bounded(t)).Err())
	require.ErrorIs(t, client.Start(bounded(t)), redlock.ErrClosed)
}

// Acquire returns without the reply of master 4, which takes a millisecond. Every Close waits for it.
func TestConcurrentCloseCallsReturnOnceRequestsFinish(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemoryMasters(5)
		m.delays = []time.Duration{4: time.Millisecond}
		client := m.client(t)
		mustAcquire(t, client, "lock")

		const callers = 3
		closed := make(chan error, callers)
		for range callers {
			go func() { closed <- client.Close() }()
		}
		m.awaitSleepers(t, callers)
		m.clock.Advance(time.Millisecond)

		eventually(t, "all calls return", func() bool { return len(closed) == callers })
	})
}
