package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

func TestReleaseAfterCloseDeletesTheKeyAndReturnsItsConnection(t *testing.T) {
	c := startMasters(t, 1)
	clients := c.clients()
	client := newClient(t, clients)
	l := mustAcquire(t, client, "lock")
	must(t, client.Close())
	must(t, l.Release(bounded(t)))
	c.mustBeFree()
	eventually(t, "the pool has it", func() bool { s := clients[0].PoolStats(); return s.IdleConns == s.TotalConns })
}

func TestCloseReturnsWhileMastersAreStopped(t *testing.T) {
	t.Parallel()
	c := startMasters(t, 5)
	client := newClient(t, c.warm(c.clients()), redlock.WithMasterTimeout(500*time.Millisecond))
	c.set("lock", "rival")
	waiting := acquireAsync(bounded(t), client.Acquire, "lock")
	c.awaitWaiters("lock", 1)
	c.pause(0, 1, 2)
	_, err := client.TryAcquire(bounded(t), "another lock")
	mustBe(t, err, redlock.ErrNoQuorum)
	must(t, client.Close())
	mustBe(t, (<-waiting).err, redlock.ErrClosed)
	c.resume(0, 1, 2)
}

// While a client is closed, 50 callers do everything at once. Each call returns a lock or an error.
func TestCloseLeavesNothingRunning(t *testing.T) { closeDuringCalls(t, 2) }

func closeDuringCalls(t *testing.T, rounds int) {
	c := startMasters(t, 5)
	clients := c.warm(c.clients())
	before := testenv.ClientGoroutines()
	for round := range rounds {
		client, err := redlock.New(clients, redlock.WithTTL(time.Second), redlock.WithAutoExtend(time.Minute), redlock.WithReentrant())
		must(t, err)
		var callers sync.WaitGroup
		closed, closing := context.WithCancel(t.Context())
		for caller := range 50 {
			callers.Go(func() {
				random := rand.New(rand.NewPCG(uint64(round), uint64(caller)))
				for closed.Err() == nil {
					callOnce(client, random)
				}
			})
		}
		eventually(t, "there is traffic", func() bool { return len(c.locks()) > 0 })
		must(t, client.Close())
		closing()
		callers.Wait()
		if _, err := client.TryAcquire(bounded(t), "lock"); !errors.Is(err, redlock.ErrClosed) {
			t.Errorf("a closed client returns %v", err)
		}
	}
	testenv.NoMoreClientGoroutines(t, before)
	c.awaitFree()
}

// callOnce makes a random call with a random deadline.
func callOnce(client *redlock.Client, random *rand.Rand) {
	ctx, cancel := context.WithTimeout(context.Background(), time.Duration(random.IntN(int(300*time.Millisecond))))
	defer cancel()
	name := fmt.Sprint("lock ", random.IntN(5))
	switch random.IntN(4) {
	case 0:
		client.Do(ctx, name, func(ctx context.Context, _ *redlock.Lock) error {
			return client.Do(ctx, name, func(ctx context.Context, l *redlock.Lock) error { return l.Extend(ctx) })
		})
	case 1:
		if ls, err := client.AcquireAll(ctx, []string{name, "lock 5"}); err == nil {
			go ls.Extend(ctx)
			ls.Release(ctx)
		}
	case 2:
		client.TryAcquire(ctx, name) // and never release it
	case 3:
		if l, err := client.Acquire(ctx, name); err == nil {
			for range 3 {
				go l.Release(ctx)
			}
		}
	}
}

// Close ends the connections that Connect has made. A call that finds the client closed still needs them to take its grants back.
func TestCloseWaitsForCallsThatAcquire(t *testing.T) {
	m, client := clientInMemory(t)
	closed := make(chan error, 1)
	closeMeanwhile := func(context.Context, string) func(redlock.Token, error) {
		go func() { closed <- client.Close() }()
		eventually(t, "Close waits or returns", func() bool { return m.clock.Waiters() > 0 || len(closed) > 0 })
		if len(closed) > 0 {
			t.Error("Close has returned before the call")
		}
		return nil
	}
	_, err := client.TryAcquire(bounded(t), "lock", redlock.WithTrace(&redlock.Trace{Acquiring: closeMeanwhile}))
	mustBe(t, err, redlock.ErrClosed)
	must(t, <-closed)
	m.mustHave(t, "lock", 0)
}

// Two rivals have three masters, so the call pauses in its contest: it makes way for smaller values, and
// waits until larger ones have made way. No time passes after Close.
func TestCloseInterruptsTheBackoffAfterASplitVote(t *testing.T) {
	for pause, digit := range map[string]string{"making way": "0", "leading": "f"} {
		t.Run(pause, inBubble(func(t *testing.T) {
			m, client := clientInMemory(t)
			m.put("lock", strings.Repeat(digit, 40)+" rival-1", 0, 1)
			m.put("lock", strings.Repeat(digit, 40)+" rival-2", 2)
			call := acquireAsync(t.Context(), client.TryAcquire, "lock")
			requireInterruptedByClose(t, client, call)
			m.mustHave(t, "lock", 3)
		}))
	}
}

func TestCloseInterruptsTheBackoffBetweenHoldRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, client := clientInMemory(t)
		m.fault = onlyForOp(transport.OpExtend, failOn(syscall.ECONNREFUSED, 0, 1, 2))
		call := acquireAsync(t.Context(), client.TryAcquire, "lock", redlock.WithMinHold(longHold))
		requireInterruptedByClose(t, client, call)
		m.mustHave(t, "lock", 0)
	})
}

// requireInterruptedByClose closes a client whose call is pausing in a bubble, and lets no time pass.
func requireInterruptedByClose(t *testing.T, client *redlock.Client, call <-chan result) {
	t.Helper()
	synctest.Wait()
	mustEqual(t, "results before Close", len(call), 0)
	go client.Close()
	synctest.Wait()
	if len(call) == 0 {
		t.Fatal("the call still pauses after Close")
	}
	mustBe(t, (<-call).err, redlock.ErrClosed)
}

// The key would keep a master from other clients for the rest of the lease.
func TestCloseCancelsAScheduledRepair(t *testing.T) {
	m, client := clientInMemory(t)
	m.fault = onlyForOp(transport.OpAcquire, failOn(errRequestLost, 4))
	mustAcquire(t, client, "lock")
	must(t, client.Close())
	m.clock.Advance(time.Second)
	m.mustHave(t, "lock", 4)
}

func TestCloseLeavesTheCallersRedisClientsOpen(t *testing.T) {
	clients := startMasters(t, 1).clients()
	client := newClient(t, clients)
	acquireExtendRelease(t, client, "lock")
	must(t, client.Close())
	must(t, clients[0].Ping(bounded(t)).Err())
	mustBe(t, client.Start(bounded(t)), redlock.ErrClosed)
}
