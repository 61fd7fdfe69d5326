package redlock_test

import (
	"context"
	"fmt"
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

// distantMasters returns a client in a synctest bubble, and the time that each reply of its masters takes.
func distantMasters(t *testing.T, n int, opts ...redlock.Option) (*redlock.Client, *atomic.Int64) {
	var mu sync.Mutex
	var all []transport.Master
	delay := new(atomic.Int64)
	for i := range n {
		master := fake.New(i+1, &mu, time.Now)
		all = append(all, &fake.Link{
			Master: master, Clock: clock.Runtime(),
			Route: func(time.Duration) fake.Trip { return fake.Trip{Back: time.Duration(delay.Load())} },
			Run: func(r *transport.Request) transport.Reply {
				mu.Lock()
				defer mu.Unlock()
				return master.Run(r)
			},
		})
	}
	client, err := redlock.NewOver(all, append(opts, redlock.WithClock(clock.Runtime()))...)
	must(t, err)
	t.Cleanup(func() { client.Close() })
	return client, delay
}

func TestExtendUsesTheLeaseIfMastersAreSlow(t *testing.T) {
	for i, kind := range []redlock.Option{redlock.WithExclusive(), redlock.WithSlots(3), redlock.WithShared()} {
		for _, answer := range []time.Duration{400 * time.Millisecond, 600 * time.Millisecond, 3 * time.Second} {
			synctest.Test(t, func(t *testing.T) {
				client, delay := distantMasters(t, 3, kind)
				var names []string
				for i := range 30 {
					names = append(names, fmt.Sprint(i))
				}
				automatic, err := client.Acquire(t.Context(), "automatic", redlock.WithAutoExtend(redlock.NoLimit))
				must(t, err)
				set := takeAll(t, t.Context(), client, names...)
				delay.Store(int64(answer))
				for start := time.Now(); time.Since(start) < 25*time.Second; time.Sleep(time.Second / 2) {
					if err := set.Extend(t.Context()); err != nil {
						t.Fatalf("kind %d, answers of %v, after %v: %.200v", i, answer, time.Since(start), err)
					}
				}
				must(t, automatic.Err())
			})
		}
	}
}

func TestAutoExtendKeepsManyLocksIfMastersAreSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, delay := distantMasters(t, 1, redlock.WithShared(), redlock.WithAutoExtend(redlock.NoLimit))
		var locks []*redlock.Lock
		for i := range 1000 { // 20 script calls
			locks = append(locks, try(t, t.Context(), client, fmt.Sprint(i)))
		}
		delay.Store(int64(3 * time.Second))
		time.Sleep(15 * time.Second)
		for _, l := range locks {
			must(t, l.Err())
		}
	})
}

func TestExtendGivesUpOnSilentMastersWithTheLease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, delay := distantMasters(t, 3)
		l, start := try(t, t.Context(), client, "lock"), time.Now()
		delay.Store(int64(clock.Forever))
		time.Sleep(time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		mustBe(t, l.Extend(ctx), context.DeadlineExceeded, redlock.ErrNoQuorum)
		mustBe(t, l.Extend(t.Context()), redlock.ErrExpired)
		mustEqual(t, "the end of the wait", time.Since(start), lease)
	})
}

func TestExtendGoesOnInTheBackgroundAfterAChosenTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, delay := distantMasters(t, 3, redlock.WithMasterTimeout(time.Second))
		l := try(t, t.Context(), client, "lock")
		delay.Store(int64(2 * time.Second))
		time.Sleep(time.Second)
		mustBeOnly(t, l.Extend(t.Context()), redlock.ErrNoQuorum)
		time.Sleep(3 * time.Second)
		mustEqual(t, "the lease", l.Remaining(), lease-3*time.Second)
	})
}

func TestLostSlowRoundDelaysNeitherTheRetryNorOtherLocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, delay := distantMasters(t, 1)
		l := try(t, t.Context(), client, "lock")
		time.Sleep(time.Second)
		delay.Store(int64(clock.Forever))
		start := time.Now()
		time.AfterFunc(600*time.Millisecond, func() { // the first round and the slow one are lost
			delay.Store(0)
			if _, err := client.TryAcquire(t.Context(), "another lock"); err != nil || time.Since(start) != 600*time.Millisecond {
				t.Errorf("another lock after %v: %v", time.Since(start), err)
			}
		})
		must(t, l.Extend(t.Context()))
		mustEqual(t, "the time for two rounds", time.Since(start), time.Second)
	})
}

// The pause is longer than the master timeout and the read timeout that follows from it.
func TestSlowRoundOutlastsTheTimeoutsOfTheConnection(t *testing.T) {
	c := startMasters(t, 1)
	const timeout = 20 * time.Millisecond
	var failures atomic.Int32
	client := c.connect(redlock.WithMasterTimeout(timeout), redlock.WithTrace(&redlock.Trace{ExtendFailed: func(string, error) { failures.Add(1) }}))
	l := take(t, client, "lock")
	until := l.Until()
	c.pause(0)
	mustBeOnly(t, l.Extend(bounded(t)), redlock.ErrNoQuorum)
	time.Sleep(10 * timeout)
	c.resume(0)
	eventually(t, "the lease is extended", func() bool { return l.Until().After(until) })
	mustEqual(t, "failures", failures.Load(), 1)
}
