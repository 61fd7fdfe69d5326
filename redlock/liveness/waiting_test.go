package liveness

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

func TestWaitersTakeTurns(t *testing.T)                   { search(t, 30, takeTurns) }
func TestWaiterGetsTheLockSoonAfterItIsFree(t *testing.T) { search(t, 200, handOver) }

// In takeTurns, each client takes the lock again and again, whatever its wall clock shows. None waits for more than twice the turns of all.
func takeTurns(w *world) {
	const latency, turn = 500 * time.Microsecond, 25 * time.Millisecond
	var attempts, grants atomic.Int64
	count := redlock.WithTrace(&redlock.Trace{RoundStarted: func(op redlock.Op, _ string) {
		if op == transport.OpAcquire && grants.Load() > 0 {
			attempts.Add(1)
		}
	}})
	hold, rest := oneOf(w, 2*time.Millisecond, 20*time.Millisecond), oneOf(w, 0, 0, 10*time.Millisecond)
	clients := w.newClients(oneOf(w, 2, 3, 10), latency, count)
	share := time.Duration(len(clients)) * (turn + hold + 8*latency)
	var loops sync.WaitGroup
	for _, c := range clients {
		c.wrong = oneOf(w, 0, 24*time.Hour, -24*time.Hour)
		loops.Go(func() {
			for time.Since(w.start) < 2*time.Second {
				w.within(2*share, "Do", func() {
					if err := c.Do(w.Context(), "lock", func(_ context.Context, l *redlock.Lock) error {
						w.granted(l)
						grants.Add(1)
						time.Sleep(hold)
						return nil
					}); err != nil {
						w.Error(err)
					}
				})
				time.Sleep(w.upTo(rest))
			}
		})
	}
	loops.Wait()
	if limit := grants.Load() * 13 / 10; rest == 0 && attempts.Load() > limit {
		w.Errorf("%d attempts for %d grants", attempts.Load(), grants.Load())
	}
}

// In handOver, the holder and the first waiter end in any way. The second waiter gets the lock without a backoff.
func handOver(w *world) {
	const second = time.Second
	clients := w.newClients(3, time.Millisecond, redlock.WithRetry(time.Hour, time.Hour), redlock.WithTTL(3*second))
	minHold := oneOf(w, 0, 2*second)
	l, err := clients[0].Acquire(w.Context(), "lock", redlock.WithMinHold(minHold))
	must(w, err)
	nothing := func(context.Context, *redlock.Lock) error { return nil }
	ctx, giveUp := context.WithCancel(w.Context())
	defer giveUp()
	go clients[1].Do(ctx, "lock", nothing)
	free := 3 * second
	if w.intn(3) > 0 {
		free = max(second, minHold)
		time.AfterFunc(second, func() { l.Release(w.Context()) })
	}
	switch w.intn(4) {
	case 0:
		time.AfterFunc(oneOf(w, second, free)-2*time.Millisecond+w.upTo(6*time.Millisecond), giveUp)
	case 1, 2:
		time.AfterFunc(second/2, func() { clients[1].setFault(oneOf(w, silent, refuses)) })
	}
	time.Sleep(100 * time.Millisecond)
	must(w, clients[2].Do(w.Context(), "lock", nothing))
	if late := time.Since(w.start) - free; late > 200*time.Millisecond {
		w.Errorf("the lock was free for %v", late)
	}
}

func TestWaiterIsQuietWhileTheLockIsHeld(t *testing.T) {
	search(t, 10, func(w *world) {
		clients := w.newClients(4, time.Millisecond, redlock.WithAutoExtend(redlock.NoLimit), redlock.WithMaxWait(time.Minute))
		var calls sync.WaitGroup
		for _, c := range clients {
			calls.Go(func() { c.Acquire(w.Context(), "lock") })
		}
		calls.Wait()
		w.mu.Lock()
		defer w.mu.Unlock()
		for _, c := range clients {
			if n := c.links[4].batches; n > 30 {
				w.Errorf("%d requests in a minute", n)
			}
		}
	})
}

// A process in its turn releases without a message, and then does not come back.
func TestTurnEndsIfNoCallerComesBack(t *testing.T) {
	search(t, 50, func(w *world) {
		var loops sync.WaitGroup
		for _, c := range w.newClients(3, 500*time.Microsecond) {
			loops.Go(func() {
				for range 2 + w.intn(10) {
					if err := c.Do(w.Context(), "lock", func(context.Context, *redlock.Lock) error { return nil }); err != nil {
						w.Error(err)
					}
				}
				if w.intn(2) == 0 {
					c.Close()
				}
			})
		}
		w.within(time.Second, "the last client", loops.Wait)
	})
}
