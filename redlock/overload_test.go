package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/testhook"
	"github.com/quorumlock/quorumlock/redlock"
)

// These tests offer a client more calls than it can serve. chaos/internal/mutants/overload.txt lists the bugs
// that they catch.

// A busy client's masters answer one batch of 256 requests in each round trip. So at most 1,280 requests
// can be answered within the timeout.
const (
	busyTrip    = 20 * time.Millisecond
	busyTimeout = 100 * time.Millisecond
	burstSize   = 2000
)

// A busyClient is a client in virtual time, with its default log and the number of its failed attempts.
type busyClient struct {
	*redlock.Client
	delayReplies func(time.Duration)
	log          *journal
	refused      atomic.Int64
}

// withBusyClient runs test with a client of n masters.
func withBusyClient(t *testing.T, n int, test func(*testing.T, *busyClient)) {
	synctest.Test(t, func(t *testing.T) {
		c := &busyClient{log: captureDefaultLog(t)}
		c.Client, c.delayReplies = clientWithDelay(t, n, redlock.WithMasterTimeout(busyTimeout), redlock.WithTrace(&redlock.Trace{
			Refused: func(string, error) { c.refused.Add(1) },
			Outage:  redlock.LogTrace(nil).Outage,
		}))
		acquireExtendRelease(t, c.Client, "warm-up")
		c.delayReplies(busyTrip)
		test(t, c)
	})
}

// admitOnly fixes the gate's limit. With 1, the client serves one round in each round trip.
func (c *busyClient) admitOnly(rounds int) { testhook.Of(c.Client).FixLimit(rounds) }

// keepBusyFor fills the gate with callers that have no deadline, and returns once all are waiting.
func (c *busyClient) keepBusyFor(t *testing.T, d time.Duration) {
	c.admitOnly(1)
	var callers sync.WaitGroup
	t.Cleanup(callers.Wait)
	for i := range int(d / busyTrip) {
		callers.Go(func() { c.TryAcquire(t.Context(), fmt.Sprint("busy ", i)) })
	}
	synctest.Wait()
}

// callAtOnce makes n calls at once, each with a name of its own, and returns the errors of those that fail.
func callAtOnce(n int, call func(name string) error) (failures []error) {
	var mu sync.Mutex
	var callers sync.WaitGroup
	for i := range n {
		callers.Go(func() {
			if err := call(fmt.Sprint("lock ", i)); err != nil {
				mu.Lock()
				defer mu.Unlock()
				failures = append(failures, err)
			}
		})
	}
	callers.Wait()
	return failures
}

// assertNoneFailed checks the result of callAtOnce without printing thousands of errors.
func assertNoneFailed(t *testing.T, failures []error) {
	t.Helper()
	assert.Empty(t, failures[:min(len(failures), 1)], "%d calls have failed", len(failures))
}

func assertOverloaded(t *testing.T, err error) {
	t.Helper()
	require.ErrorContains(t, err, "the client is overloaded")
	assert.NotErrorIs(t, err, redlock.ErrHeld)
	assert.NotErrorIs(t, err, redlock.ErrNoQuorum)
}

type lockCall func(ctx context.Context, c *redlock.Client, name string, opts ...redlock.Option) error

// doWith returns the call of Do with these options.
func doWith(own ...redlock.Option) lockCall {
	return func(ctx context.Context, c *redlock.Client, name string, opts ...redlock.Option) error {
		return c.Do(ctx, name, doNothing, append(opts, own...)...)
	}
}

// waysToAcquire has a call of each kind.
var waysToAcquire = map[string]lockCall{
	"Do":     doWith(),
	"reader": doWith(redlock.WithShared()),
	"slot":   doWith(redlock.WithSlots(2)),
	"hold":   doWith(redlock.WithMinHold(time.Minute)),
	"TryAcquire": func(ctx context.Context, c *redlock.Client, name string, opts ...redlock.Option) error {
		return errorOf(c.TryAcquire(ctx, name, opts...))
	},
	"AcquireAll": func(ctx context.Context, c *redlock.Client, name string, opts ...redlock.Option) error {
		return errorOf(c.AcquireAll(ctx, []string{name + "a", name + "b", name + "c"}, opts...))
	},
	"Lead": func(ctx context.Context, c *redlock.Client, name string, opts ...redlock.Option) error {
		return c.Lead(ctx, name, doNothing, opts...)
	},
}

// A batch holds fewer requests of readers, so some of their attempts fail until the limit has adapted.
func TestBurstGetsEveryLockWithFewFailedAttempts(t *testing.T) {
	for way, call := range waysToAcquire {
		t.Run(way, func(t *testing.T) {
			withBusyClient(t, 1, func(t *testing.T, c *busyClient) {
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
				defer cancel()

				failures := callAtOnce(burstSize, func(name string) error { return call(ctx, c.Client, name) })

				assertNoneFailed(t, failures)
				assert.Less(t, c.refused.Load(), int64(burstSize/10), "failed attempts")
			})
		})
	}
}

func TestBurstOfCallersThatTryOnceGetsEveryLockOnFiveMasters(t *testing.T) {
	withBusyClient(t, 5, func(t *testing.T, c *busyClient) {
		failures := callAtOnce(burstSize, func(name string) error { return c.Do(t.Context(), name, doNothing, redlock.WithMaxWait(0)) })

		assertNoneFailed(t, failures)
	})
}

func TestBurstSendsEachRequestOnlyOnce(t *testing.T) {
	withBusyClient(t, 1, func(t *testing.T, c *busyClient) {
		var sent atomic.Int64
		countAttempts := redlock.WithTrace(&redlock.Trace{RoundStarted: func(redlock.Op, string) { sent.Add(1) }})

		callAtOnce(burstSize, func(name string) error { return errorOf(c.TryAcquire(t.Context(), name, countAttempts)) })

		assert.EqualValues(t, burstSize, sent.Load(), "rounds")
	})
}

func TestBurstOfJobsRunsEachInItsPeriod(t *testing.T) {
	withBusyClient(t, 1, func(t *testing.T, c *busyClient) {
		const jobs, period = 100, 10 * time.Second
		c.admitOnly(4)
		ctx, cancel := context.WithTimeout(t.Context(), 2*period-time.Second) // the first period has no run
		defer cancel()
		var runs atomic.Int64

		callAtOnce(jobs, func(name string) error {
			return c.Every(ctx, name, period, 0, func(context.Context, time.Time) error {
				runs.Add(1)
				return nil
			})
		})

		assert.EqualValues(t, jobs, runs.Load())
	})
}

// holdMany returns burstSize locks by name.
func (c *busyClient) holdMany(t *testing.T) func(name string) *redlock.Lock {
	var locks sync.Map
	assertNoneFailed(t, callAtOnce(burstSize, func(name string) error {
		l, err := c.TryAcquire(t.Context(), name)
		locks.Store(name, l)
		return err
	}))
	return func(name string) *redlock.Lock {
		l, _ := locks.Load(name)
		return l.(*redlock.Lock)
	}
}

func TestBurstOfReleasesSucceeds(t *testing.T) {
	withBusyClient(t, 1, func(t *testing.T, c *busyClient) {
		lock := c.holdMany(t)

		failures := callAtOnce(burstSize, func(name string) error { return lock(name).Release(t.Context()) })

		assertNoneFailed(t, failures)
	})
}

func TestPostponedReleaseIsSentWithoutItsCallerAndBeforeItsNextAttempt(t *testing.T) {
	withBusyClient(t, 1, func(t *testing.T, c *busyClient) {
		lock := c.holdMany(t)
		canceled, cancel := context.WithCancel(t.Context())
		cancel()

		failures := callAtOnce(burstSize, func(name string) error {
			lock(name).Release(canceled)
			return errorOf(c.TryAcquire(t.Context(), name))
		})
		time.Sleep(time.Second) // releases that were overtaken would outlive the test

		assertNoneFailed(t, failures)
	})
}

func TestBurstLeavesRoomForExtensions(t *testing.T) {
	withBusyClient(t, 1, func(t *testing.T, c *busyClient) {
		l := mustAcquire(t, c.Client, "held", redlock.WithTTL(time.Second), redlock.WithAutoExtend(redlock.NoLimit))

		c.keepBusyFor(t, 5*time.Second)
		time.Sleep(5 * time.Second)

		assert.NoError(t, l.Err())
	})
}

// overload makes 150 calls a second for 10 s, each with a deadline of 2 s. That needs 300 rounds a second, of
// which the client can serve 200. Under its lock, a call runs work. overload returns how many calls have begun
// that work, and how many have finished it.
func (c *busyClient) overload(t *testing.T, work func(ctx context.Context, name string) error) (began, finished float64) {
	const perSecond = 150
	c.admitOnly(4)
	var granted, succeeded atomic.Int64
	var callers sync.WaitGroup
	for i := range 10 * perSecond {
		callers.Go(func() {
			ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
			defer cancel()
			name := fmt.Sprint("lock ", i)
			err := c.Do(ctx, name, func(ctx context.Context, _ *redlock.Lock) error {
				granted.Add(1)
				return work(ctx, name)
			})
			if err == nil {
				succeeded.Add(1)
			}
		})
		time.Sleep(time.Second / perSecond)
	}
	callers.Wait()
	return float64(granted.Load()), float64(succeeded.Load())
}

func workHalfASecond(ctx context.Context, _ string) error {
	return clock.Runtime().Sleep(ctx, time.Second/2)
}

// Only the last callers, which have no fresh ones behind them, get their locks too late.
func TestOverloadLeavesCallersTheTimeForTheirWork(t *testing.T) {
	withBusyClient(t, 1, func(t *testing.T, c *busyClient) {
		began, finished := c.overload(t, workHalfASecond)

		assert.Greater(t, finished/began, 0.8)
	})
}

func TestOverloadLetsAHolderGetItsSecondLock(t *testing.T) {
	withBusyClient(t, 1, func(t *testing.T, c *busyClient) {
		began, finished := c.overload(t, func(ctx context.Context, name string) error {
			return c.Do(ctx, name+" inner", func(ctx context.Context, _ *redlock.Lock) error { return workHalfASecond(ctx, name) })
		})

		assert.Greater(t, finished/began, 0.8)
	})
}

func TestOverloadStarvesNoCallerWithoutADeadline(t *testing.T) {
	withBusyClient(t, 1, func(t *testing.T, c *busyClient) {
		waited := make(chan time.Duration, 1)
		time.AfterFunc(4*time.Second, func() {
			began := time.Now()
			assert.NoError(t, c.Do(t.Context(), "patient", doNothing))
			waited <- time.Since(began)
		})

		c.overload(t, workHalfASecond)

		assert.Less(t, <-waited, 1500*time.Millisecond, "the callers ahead of it wait for a second")
	})
}

func TestCallWhoseTimeRunsOutAtTheGateReportsAnOverload(t *testing.T) {
	const limit = 200 * time.Millisecond
	for way, call := range waysToAcquire {
		t.Run(way, func(t *testing.T) {
			withBusyClient(t, 1, func(t *testing.T, c *busyClient) {
				c.admitOnly(1)
				c.delayReplies(2 * time.Second)
				go c.TryAcquire(t.Context(), "slow", redlock.WithMasterTimeout(3*time.Second))
				synctest.Wait()
				ctx, cancel := context.WithTimeout(t.Context(), limit)
				defer cancel()
				began := time.Now()

				byDeadline := call(ctx, c.Client, "lock")
				byMaxWait := call(t.Context(), c.Client, "lock", redlock.WithMaxWait(limit))

				assert.Equal(t, 2*limit, time.Since(began))
				assertOverloaded(t, byDeadline)
				assert.ErrorIs(t, byDeadline, context.DeadlineExceeded)
				assertOverloaded(t, byMaxWait)
				time.Sleep(time.Minute) // for the slow request
			})
		})
	}
}

func TestCallBehindACallerAtTheGateReportsAnOverload(t *testing.T) {
	withBusyClient(t, 1, func(t *testing.T, c *busyClient) {
		holder := mustAcquire(t, c.Client, "lock")
		go c.Acquire(t.Context(), "lock")
		synctest.Wait()
		behind := acquireAsync(t.Context(), c.Acquire, "lock", redlock.WithMaxWait(time.Second))
		c.keepBusyFor(t, 5*time.Second)

		mustRelease(t, holder)

		assertOverloaded(t, (<-behind).err)
	})
}

func TestCallThatGetsItsPermitTooLateReportsAnOverload(t *testing.T) {
	withBusyClient(t, 1, func(t *testing.T, c *busyClient) {
		c.keepBusyFor(t, 2*busyTrip)
		ctx, cancel := context.WithTimeout(t.Context(), 2*busyTrip+busyTrip/2)
		defer cancel()

		_, err := c.TryAcquire(ctx, "lock")

		assertOverloaded(t, err)
		assert.EqualValues(t, 1, c.refused.Load(), "the call must have made its attempt")
	})
}

func TestCallBehindAPostponedReleaseGetsTheLock(t *testing.T) {
	withBusyClient(t, 1, func(t *testing.T, c *busyClient) {
		c.admitOnly(1)
		var locks []*redlock.Lock
		for i := range 3 { // the third release finds no room
			locks = append(locks, mustAcquire(t, c.Client, fmt.Sprint(i), redlock.WithBackgroundRelease()))
		}
		for _, l := range locks {
			mustRelease(t, l)
		}

		assert.NoError(t, c.Do(t.Context(), "2", doNothing, redlock.WithMaxWait(0)))
	})
}

func TestBlockedCallbackOfAcquireAllDelaysOtherLocksOnlyBriefly(t *testing.T) {
	withBusyClient(t, 1, func(t *testing.T, c *busyClient) {
		c.admitOnly(2)
		unblock := make(chan struct{})
		defer close(unblock)
		go c.AcquireAll(t.Context(), []string{"a", "b"}, redlock.WithTrace(&redlock.Trace{RoundStarted: func(redlock.Op, string) { <-unblock }}))
		synctest.Wait()

		assert.NoError(t, c.Do(t.Context(), "other", doNothing, redlock.WithMaxWait(busyTimeout)))
	})
}

func TestMaxWaitCoversBothTheGateAndTheQueue(t *testing.T) {
	withBusyClient(t, 1, func(t *testing.T, c *busyClient) {
		mustAcquire(t, c.Client, "lock")
		c.keepBusyFor(t, time.Second)
		began := time.Now()

		_, err := c.Acquire(t.Context(), "lock", redlock.WithMaxWait(2*time.Second), redlock.WithOwner("other"))

		require.ErrorIs(t, err, redlock.ErrHeld)
		assert.Equal(t, 2*time.Second, time.Since(began))
	})
}

// A queue and the stack that leads to it would take over a third of the memory of each waiting caller.
func TestCallerAtACrowdedGateHasNoQueueYet(t *testing.T) {
	withBusyClient(t, 1, func(t *testing.T, c *busyClient) {
		c.keepBusyFor(t, time.Second)
		before := c.Queues()

		waiting := acquireAsync(t.Context(), c.Acquire, "lock")
		synctest.Wait()

		assert.Equal(t, before, c.Queues(), "queues while the caller waits")
		assert.NoError(t, (<-waiting).err)
	})
}

func TestShortMaxWaitSucceedsOnABusyClient(t *testing.T) {
	withBusyClient(t, 1, func(t *testing.T, c *busyClient) {
		c.keepBusyFor(t, busyTimeout/2)

		assert.NoError(t, c.Do(t.Context(), "lock", doNothing, redlock.WithMaxWait(time.Millisecond)))
	})
}

func TestCloseEndsTheWaitAtTheGate(t *testing.T) {
	withBusyClient(t, 1, func(t *testing.T, c *busyClient) {
		c.keepBusyFor(t, time.Second)
		waiting := acquireAsync(t.Context(), c.Acquire, "lock")
		synctest.Wait()
		began := time.Now()

		go c.Close()

		assert.ErrorIs(t, (<-waiting).err, redlock.ErrClosed)
		assert.Zero(t, time.Since(began))
	})
}

func TestOverloadIsLoggedOnceAMinute(t *testing.T) {
	withBusyClient(t, 1, func(t *testing.T, c *busyClient) {
		c.keepBusyFor(t, 90*time.Second)

		time.Sleep(90 * time.Second)

		lines := c.log.next()
		require.Len(t, lines, 2)
		assert.Contains(t, lines[0], `level=WARN msg="redlock: client is overloaded"`)
	})
}

func TestBurstLearnsOfAnOutageWithoutWaitingInWaves(t *testing.T) {
	withBusyClient(t, 3, func(t *testing.T, c *busyClient) {
		c.delayReplies(clock.Forever)
		began := time.Now()

		failures := callAtOnce(burstSize, func(name string) error { return errorOf(c.TryAcquire(t.Context(), name)) })

		assert.LessOrEqual(t, time.Since(began), 4*busyTimeout)
		require.Len(t, failures, burstSize)
		for _, err := range failures {
			require.ErrorIs(t, err, redlock.ErrNoQuorum)
		}
		assert.NotContains(t, strings.Join(c.log.next(), "\n"), "overloaded")
	})
}

func TestLimitHoldsAgainAfterAnOutage(t *testing.T) {
	withBusyClient(t, 1, func(t *testing.T, c *busyClient) {
		try := func(name string) error { return errorOf(c.TryAcquire(t.Context(), name)) }
		c.delayReplies(clock.Forever)
		require.ErrorIs(t, errors.Join(callAtOnce(burstSize, try)...), redlock.ErrNoQuorum)
		c.delayReplies(busyTrip)
		time.Sleep(time.Minute)

		assertNoneFailed(t, callAtOnce(burstSize, try))
	})
}

// The first batch stands for one whose replies the process was too busy to read.
func TestBurstSurvivesATimeoutOfItsFirstRequests(t *testing.T) {
	withBusyClient(t, 1, func(t *testing.T, c *busyClient) {
		c.delayReplies(clock.Forever)
		time.AfterFunc(busyTimeout/2, func() { c.delayReplies(busyTrip) })

		failures := callAtOnce(burstSize, func(name string) error { return errorOf(c.TryAcquire(t.Context(), name)) })

		assertNoneFailed(t, failures)
	})
}
