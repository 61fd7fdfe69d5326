package redlocktest_test

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

func is(t *testing.T, err, want error) {
	t.Helper()
	if !errors.Is(err, want) {
		t.Fatalf("got %v, want %v", err, want)
	}
}

func try(t *testing.T, c *redlock.Client, name string, want error, opts ...redlock.Option) *redlock.Lock {
	t.Helper()
	l, err := c.TryAcquire(t.Context(), name, opts...)
	is(t, err, want)
	return l
}

func inRealAndVirtualTime(t *testing.T, test func(*testing.T, *redlocktest.Locks)) {
	run := func(t *testing.T) {
		test(t, redlocktest.New(t, redlock.WithTTL(time.Hour), redlock.WithMasterTimeout(time.Minute)))
	}
	t.Run("real", run)
	t.Run("synctest", func(t *testing.T) { synctest.Test(t, run) })
}

func TestExpireEndsOneLeaseBeforeItReturns(t *testing.T) {
	inRealAndVirtualTime(t, func(t *testing.T, locks *redlocktest.Locks) {
		var traced error
		trace := &redlock.Trace{Lost: func(name string, cause error) {
			if !locks.Held(name) {
				traced = cause
			}
		}}
		locks.Expire("a")
		a := try(t, locks.NewClient(), "a", nil, redlock.WithAutoExtend(2*time.Hour), redlock.WithTrace(trace))
		b := try(t, locks.Client, "b", nil)
		derived, cancel := context.WithCancel(a.Context())
		defer cancel()
		locks.Expire("a")
		is(t, context.Cause(derived), redlock.ErrExpired)
		is(t, traced, redlock.ErrExpired)
		is(t, a.Release(t.Context()), redlock.ErrExpired)
		is(t, b.Extend(t.Context()), nil)
		try(t, locks.Client, "a", nil)
	})
}

func TestExpireEndsAMinimumHold(t *testing.T) {
	inRealAndVirtualTime(t, func(t *testing.T, locks *redlocktest.Locks) {
		is(t, try(t, locks.Client, "a", nil, redlock.WithMinHold(time.Hour)).Release(t.Context()), nil)
		try(t, locks.Client, "a", redlock.ErrHeld)
		locks.Expire("a")
		try(t, locks.Client, "a", nil)
	})
}

func TestStealTakesTheLockWithALargerToken(t *testing.T) {
	inRealAndVirtualTime(t, func(t *testing.T, locks *redlocktest.Locks) {
		first := try(t, locks.Client, "a", nil)
		stolen := locks.Steal("a")
		is(t, first.Err(), redlock.ErrLost)
		is(t, first.Release(t.Context()), redlock.ErrLost)
		try(t, locks.Client, "a", redlock.ErrHeld)
		locks.Expire("a")
		if last := try(t, locks.Client, "a", nil); first.Token() >= stolen || stolen >= last.Token() {
			t.Errorf("the tokens are %d, %d, %d", first.Token(), stolen, last.Token())
		}
	})
}

func TestStopOfAMajorityFailsRequestsUntilStart(t *testing.T) {
	inRealAndVirtualTime(t, func(t *testing.T, locks *redlocktest.Locks) {
		locks.Stop(0, 4)
		a := try(t, locks.Client, "a", nil)
		time.Sleep(time.Millisecond) // a full lease needs no extension
		locks.Stop(2)
		try(t, locks.Client, "b", redlock.ErrNoQuorum)
		is(t, a.Extend(t.Context()), redlock.ErrNoQuorum)
		locks.Start()
		is(t, a.Extend(t.Context()), nil)
		try(t, locks.Client, "b", nil)
		locks.Stop()
		is(t, a.Release(t.Context()), redlock.ErrNoQuorum)
	})
}

func TestStartBeginsTheRejoinDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := redlocktest.New(t, redlock.WithRejoinDelay(time.Minute))
		try(t, locks.Client, "a", nil)
		locks.Stop()
		locks.Start()
		try(t, locks.Client, "b", redlock.ErrNoQuorum)
		_, err := locks.Acquire(t.Context(), "b")
		is(t, err, nil)
	})
}

func TestExpireWakesAWaiterAtOnce(t *testing.T) {
	for _, c := range []struct{ sameClient, stolen bool }{{false, false}, {false, true}, {true, false}, {true, true}} {
		synctest.Test(t, func(t *testing.T) {
			locks := redlocktest.New(t)
			try(t, locks.Client, "a", nil)
			waiter, done := locks.Client, make(chan error, 1)
			if !c.sameClient {
				waiter = locks.NewClient()
			}
			go func() {
				_, err := waiter.Acquire(t.Context(), "a")
				done <- err
			}()
			if synctest.Wait(); c.stolen {
				locks.Steal("a")
				time.Sleep(time.Minute)
			}
			before := len(done)
			locks.Expire("a")
			if synctest.Wait(); before != 0 || len(done) != 1 {
				t.Fatalf("%+v: %d calls had returned before Expire, and %d after it", c, before, len(done))
			}
			is(t, <-done, nil)
		})
	}
}

func TestLeasesFollowTheClockOfTheTest(t *testing.T) {
	check := func(t *testing.T, locks *redlocktest.Locks, pass func(time.Duration)) {
		a := try(t, locks.Client, "a", nil)
		if pass(9 * time.Second); !locks.Held("a") || a.Err() != nil {
			t.Error("the lease has ended early")
		}
		if pass(2 * time.Second); locks.Held("a") || a.Err() == nil {
			t.Error("the lease has not ended")
		}
		locks.Stop()
		try(t, locks.Client, "a", redlock.ErrNoQuorum) // leaves work in the background, which must not block the cleanup
	}
	synctest.Test(t, func(t *testing.T) { check(t, redlocktest.New(t), time.Sleep) })
	virtual := clock.NewVirtual(time.Now())
	check(t, redlocktest.New(t, redlock.WithClock(virtual)), virtual.Advance)
}

func TestDoExcludesOtherClientsWhileLeasesExpire(t *testing.T) {
	inRealAndVirtualTime(t, func(t *testing.T, locks *redlocktest.Locks) {
		var callers sync.WaitGroup
		count := 0
		clients := []*redlock.Client{locks.Client, locks.NewClient(), locks.NewClient()}
		for i := range 6 {
			callers.Go(func() {
				for range 20 {
					err := clients[i%3].Do(t.Context(), "a", func(context.Context, *redlock.Lock) error {
						seen := count
						runtime.Gosched()
						count = seen + 1
						if i%2 == 0 {
							locks.Expire("a")
						}
						return nil
					})
					if want := []error{redlock.ErrExpired, nil}[i%2]; !errors.Is(err, want) {
						t.Errorf("got %v, want %v", err, want)
					}
				}
			})
		}
		if callers.Wait(); count != 120 {
			t.Errorf("the count is %d, want 120", count)
		}
	})
}

type fatalRecorder struct {
	testing.TB
	message string
}

func (r *fatalRecorder) Fatalf(format string, args ...any) {
	r.message = fmt.Sprintf(format, args...)
	runtime.Goexit()
}

func TestWrongArgumentsFailTheTest(t *testing.T) {
	for want, use := range map[string]func(testing.TB){
		"TTL":       func(t testing.TB) { redlocktest.New(t, redlock.WithTTL(1)) },
		"master 5":  func(t testing.TB) { redlocktest.New(t).Stop(5) },
		"master -1": func(t testing.TB) { redlocktest.New(t).Start(-1) },
	} {
		r := &fatalRecorder{TB: t}
		var test sync.WaitGroup
		test.Go(func() { use(r) })
		if test.Wait(); !strings.Contains(r.message, want) {
			t.Errorf("got %q, want %q", r.message, want)
		}
	}
}
