package redlocktest_test

import (
	"context"
	"runtime"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/testing/verdict"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// mustAcquire acquires a lock that must be free.
func mustAcquire(t *testing.T, c *redlock.Client, name string, opts ...redlock.Option) *redlock.Lock {
	t.Helper()
	l, err := c.TryAcquire(t.Context(), name, opts...)
	require.NoError(t, err)
	return l
}

// requireAcquireFails checks that TryAcquire fails with want.
func requireAcquireFails(t *testing.T, c *redlock.Client, name string, want error, opts ...redlock.Option) {
	t.Helper()
	_, err := c.TryAcquire(t.Context(), name, opts...)
	require.ErrorIs(t, err, want)
}

// inRealAndVirtualTime runs test in real time and in a synctest bubble. No lease expires by itself.
func inRealAndVirtualTime(t *testing.T, test func(*testing.T, *redlocktest.Locks)) {
	run := func(t *testing.T) {
		test(t, redlocktest.New(t, redlock.WithTTL(time.Hour), redlock.WithMasterTimeout(time.Minute)))
	}
	t.Run("real", run)
	t.Run("synctest", func(t *testing.T) { synctest.Test(t, run) })
}

func TestExpireCancelsOnlyTheNamedLockBeforeReturning(t *testing.T) {
	inRealAndVirtualTime(t, func(t *testing.T, locks *redlocktest.Locks) {
		var traced error
		var heldWhenTraced bool
		trace := &redlock.Trace{Lost: func(name string, cause error) {
			traced = cause
			heldWhenTraced = locks.Held(name)
		}}
		locks.Expire("a") // has no effect on a free lock
		a := mustAcquire(t, locks.NewClient(), "a", redlock.WithAutoExtend(2*time.Hour), redlock.WithTrace(trace))
		b := mustAcquire(t, locks.Client, "b")
		derived, cancel := context.WithCancel(a.Context())
		defer cancel()

		locks.Expire("a")

		require.ErrorIs(t, context.Cause(derived), redlock.ErrExpired)
		require.ErrorIs(t, traced, redlock.ErrExpired)
		require.False(t, heldWhenTraced, "the lock must already be free when the trace runs")
		require.ErrorIs(t, a.Release(t.Context()), redlock.ErrExpired)
		require.NoError(t, b.Extend(t.Context()), "the other lock must be unaffected")
		mustAcquire(t, locks.Client, "a")
	})
}

func TestExpireCancelsAMinimumHold(t *testing.T) {
	inRealAndVirtualTime(t, func(t *testing.T, locks *redlocktest.Locks) {
		l := mustAcquire(t, locks.Client, "a", redlock.WithMinHold(time.Hour))
		require.NoError(t, l.Release(t.Context()))
		requireAcquireFails(t, locks.Client, "a", redlock.ErrHeld)

		locks.Expire("a")

		mustAcquire(t, locks.Client, "a")
	})
}

func TestStealTakesTheLockWithALargerToken(t *testing.T) {
	inRealAndVirtualTime(t, func(t *testing.T, locks *redlocktest.Locks) {
		first := mustAcquire(t, locks.Client, "a")

		stolen := locks.Steal("a")

		require.ErrorIs(t, first.Err(), redlock.ErrLost)
		require.ErrorIs(t, first.Release(t.Context()), redlock.ErrLost)
		requireAcquireFails(t, locks.Client, "a", redlock.ErrHeld)

		locks.Expire("a")
		last := mustAcquire(t, locks.Client, "a")

		assert.Less(t, first.Token(), stolen)
		assert.Less(t, stolen, last.Token())
	})
}

func TestStopOfAMajorityFailsRequestsUntilStart(t *testing.T) {
	inRealAndVirtualTime(t, func(t *testing.T, locks *redlocktest.Locks) {
		locks.Stop(0, 4) // three of the five masters remain
		a := mustAcquire(t, locks.Client, "a")
		time.Sleep(time.Millisecond) // use up some of the lease, so that Extend has to ask the masters

		locks.Stop(2) // two remain
		requireAcquireFails(t, locks.Client, "b", redlock.ErrNoQuorum)
		require.ErrorIs(t, a.Extend(t.Context()), redlock.ErrNoQuorum)

		locks.Start()
		require.NoError(t, a.Extend(t.Context()))
		mustAcquire(t, locks.Client, "b")

		locks.Stop() // all masters
		require.ErrorIs(t, a.Release(t.Context()), redlock.ErrNoQuorum)
	})
}

func TestStartBeginsTheRejoinDelay(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := redlocktest.New(t, redlock.WithRejoinDelay(time.Minute))
		mustAcquire(t, locks.Client, "a")

		locks.Stop()
		locks.Start()

		// The restarted masters do not vote yet, so one attempt fails, but Acquire waits out the delay.
		requireAcquireFails(t, locks.Client, "b", redlock.ErrNoQuorum)
		_, err := locks.Acquire(t.Context(), "b")
		require.NoError(t, err)
	})
}

func TestExpireWakesAWaiterAtOnce(t *testing.T) {
	tests := []struct {
		name               string
		sameClient, stolen bool
	}{
		{name: "another client"},
		{name: "another client, stolen lock", stolen: true},
		{name: "holder's client", sameClient: true},
		{name: "holder's client, stolen lock", sameClient: true, stolen: true},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				locks := redlocktest.New(t)
				mustAcquire(t, locks.Client, "a")

				waiter := locks.Client
				if !tt.sameClient {
					waiter = locks.NewClient()
				}
				done := make(chan error, 1)
				go func() {
					_, err := waiter.Acquire(t.Context(), "a")
					done <- err
				}()
				synctest.Wait()
				if tt.stolen {
					locks.Steal("a")
					time.Sleep(6 * redlock.DefaultTTL) // a stolen lock must not expire by itself
				}
				require.Empty(t, done, "Acquire must wait until Expire")

				locks.Expire("a")
				synctest.Wait()

				require.Len(t, done, 1, "Acquire must return without any time passing")
				assert.NoError(t, <-done)
			})
		})
	}
}

func TestLeasesFollowTheTestClock(t *testing.T) {
	check := func(t *testing.T, locks *redlocktest.Locks, advance func(time.Duration)) {
		a := mustAcquire(t, locks.Client, "a")

		advance(redlock.DefaultTTL - time.Second)
		assert.True(t, locks.Held("a"))
		assert.NoError(t, a.Err())

		advance(2 * time.Second)
		assert.False(t, locks.Held("a"))
		assert.Error(t, a.Err())

		// A failed attempt leaves work in the background, which must not block the test's cleanup.
		locks.Stop()
		requireAcquireFails(t, locks.Client, "a", redlock.ErrNoQuorum)
	}

	t.Run("synctest", func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) { check(t, redlocktest.New(t), time.Sleep) })
	})
	t.Run("WithClock", func(t *testing.T) {
		virtual := clock.NewVirtual(time.Now())
		check(t, redlocktest.New(t, redlock.WithClock(virtual)), virtual.Advance)
	})
}

// Each caller increments a counter, and yields between its read and its write, so two holders at once
// would lose an update. Every other caller then expires its own lease, so that the lock changes hands
// both by expiry and by release.
func TestDoExcludesOtherClientsWhileLeasesExpire(t *testing.T) {
	inRealAndVirtualTime(t, func(t *testing.T, locks *redlocktest.Locks) {
		const callers, rounds = 6, 20
		count := 0 // protected only by the lock
		clients := []*redlock.Client{locks.Client, locks.NewClient(), locks.NewClient()}

		var all sync.WaitGroup
		for i := range callers {
			client := clients[i%len(clients)]
			expires := i%2 == 0
			all.Go(func() {
				for range rounds {
					err := client.Do(t.Context(), "a", func(context.Context, *redlock.Lock) error {
						seen := count
						runtime.Gosched()
						count = seen + 1
						if expires {
							locks.Expire("a")
						}
						return nil
					})
					if expires {
						assert.ErrorIs(t, err, redlock.ErrExpired)
					} else {
						assert.NoError(t, err)
					}
				}
			})
		}
		all.Wait()

		assert.Equal(t, callers*rounds, count)
	})
}

func TestWrongArgumentsFailTheTest(t *testing.T) {
	tests := []struct {
		name      string
		misuse    func(testing.TB)
		wantFatal string
	}{
		{
			name:      "TTL too short",
			misuse:    func(t testing.TB) { redlocktest.New(t, redlock.WithTTL(time.Nanosecond)) },
			wantFatal: "TTL",
		},
		{
			name:      "index after the last master",
			misuse:    func(t testing.TB) { redlocktest.New(t).Stop(redlocktest.Masters) },
			wantFatal: "master 5",
		},
		{
			name:      "negative index",
			misuse:    func(t testing.TB) { redlocktest.New(t).Start(-1) },
			wantFatal: "master -1",
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			report := verdict.Of(t, tt.misuse)

			assert.Contains(t, report.Fatal, tt.wantFatal)
			assert.Empty(t, report.Errors)
		})
	}
}
