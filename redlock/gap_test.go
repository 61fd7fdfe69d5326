package redlock_test

import (
	"context"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/fake"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// A mixedFleet shares one busy lock for 15 s. Its pollers work as redsync does.
type mixedFleet struct {
	clients, callers, pollers int
	work, rest                time.Duration
}

func (f mixedFleet) play(t *testing.T, opts ...redlock.Option) (ours, theirs int32) {
	var granted, polled atomic.Int32
	synctest.Test(t, func(t *testing.T) {
		var mu sync.Mutex
		master, watch := fake.New(1, &mu, time.Now), clock.Runtime()
		send := func(op transport.Op, poller int) bool {
			mu.Lock()
			defer mu.Unlock()
			return master.Run(&transport.Request{Op: op, Name: "lock", Value: fmt.Sprint("poller ", poller), TTL: time.Minute}).Status == transport.Done
		}
		ctx, cancel := context.WithTimeout(t.Context(), 15*time.Second)
		defer cancel()
		var workers sync.WaitGroup
		for i := range f.pollers {
			workers.Go(func() {
				time.Sleep(time.Duration(len(opts)) * time.Second) // with the option, the lock may be busy before they come
				for random := rand.New(rand.NewPCG(uint64(i), 0)); ctx.Err() == nil; time.Sleep(f.rest) {
					if !send(transport.OpAcquire, i) {
						time.Sleep(50*time.Millisecond + time.Duration(random.Int64N(int64(200*time.Millisecond))) - f.rest)
						continue
					}
					time.Sleep(f.work)
					send(transport.OpRelease, i)
					polled.Add(1)
					time.Sleep(50*time.Millisecond - f.rest)
				}
			})
		}
		time.Sleep(time.Millisecond) // the fleet begins with the other library
		for range f.clients {
			client, err := redlock.NewOver([]transport.Master{master}, append(opts, redlock.WithClock(watch))...)
			must(t, err)
			defer client.Close()
			for range f.callers {
				workers.Go(func() {
					for ; ctx.Err() == nil; time.Sleep(f.rest) {
						client.Do(ctx, "lock", func(context.Context, *redlock.Lock) error { time.Sleep(f.work); granted.Add(1); return nil })
					}
				})
			}
		}
		workers.Wait()
	})
	return granted.Load(), polled.Load()
}

func TestAcquireLeavesAnotherLibraryItsShare(t *testing.T) {
	const ms = time.Millisecond
	for _, f := range []mixedFleet{{3, 1, 3, 100 * ms, 50 * ms}, {5, 1, 1, 100 * ms, 0}, {1, 4, 2, 20 * ms, 0}, {8, 1, 3, 10 * ms, 50 * ms}} {
		for _, opts := range [][]redlock.Option{nil, {redlock.WithOtherLibraries()}} {
			if ours, theirs := f.play(t, opts...); ours < 15 || theirs < 15 {
				t.Errorf("%+v, %d options: this library has %d grants, and the other one %d", f, len(opts), ours, theirs)
			}
		}
	}
}

func TestAcquireLeavesNoGapsWithoutAnotherLibrary(t *testing.T) {
	if ours, _ := (mixedFleet{clients: 3, callers: 1, work: 100 * time.Millisecond}).play(t); ours < 145 {
		t.Errorf("%d grants in 15 s", ours)
	}
}

func TestAcquireLeavesAGapInTimeForItsDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		master := fake.New(1, new(sync.Mutex), time.Now)
		client, err := redlock.NewOver([]transport.Master{master}, redlock.WithClock(clock.Runtime()))
		must(t, err)
		defer client.Close()
		master.Run(&transport.Request{Op: transport.OpAcquire, Name: "lock", Value: "poller", TTL: time.Second})
		for call := range 100 {
			deadline := []time.Duration{2 * time.Second, 150 * time.Millisecond, 20 * time.Millisecond, time.Millisecond}[call%4]
			ctx, cancel := context.WithTimeout(t.Context(), deadline)
			var release func(context.Context) error
			if call%3 == 0 {
				all, err := client.AcquireAll(ctx, []string{"lock", "other"})
				must(t, err)
				release = all.Release
			} else {
				l, err := client.Acquire(ctx, "lock")
				must(t, err)
				release = l.Release
			}
			cancel()
			must(t, release(t.Context()))
			time.Sleep(70 * time.Millisecond)
		}
	})
}

func TestWaiterKeepsALockThatHasTheNameOfItsList(t *testing.T) {
	c := startMasters(t, 1)
	client := c.client()
	odd, l := mustAcquire(t, client, "{lock}:wait"), mustAcquire(t, client, "lock")
	mustBe(t, second(c.client().Acquire(bounded(t), "lock", redlock.WithMaxWait(100*time.Millisecond))), redlock.ErrHeld)
	mustRelease(t, l)
	mustRelease(t, odd)
}

func TestAcquireWaitsUntilOtherDataIsGone(t *testing.T) {
	c := startMasters(t, 1)
	for want, expiry := range map[error]string{redlock.ErrHeld: "EXPIRE lock 10000", redlock.ErrNoQuorum: "PERSIST lock"} {
		c.run("HSET lock theirs 1")
		c.run(expiry)
		mustRelease(t, mustAcquire(t, c.client(), "lock", redlock.WithTrace(&redlock.Trace{Refused: func(_ string, err error) {
			requireOnlyError(t, err, want)
			c.meanwhile().run("DEL lock")
		}})))
	}
}
