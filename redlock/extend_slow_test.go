package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/testing/goredis"
	"github.com/quorumlock/quorumlock/internal/testing/simredis"
	"github.com/quorumlock/quorumlock/internal/testing/tier"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
)

// Every connection that carries a packet during the outage stays silent for good. The first
// extension uses up one connection. If the client retried before the outage was over, a pool of two
// would have none left, and the lease would expire. So a client with a small pool must delay its
// retry.
func TestAutoExtendOutlastsAnOutageWithASmallPool(t *testing.T) {
	const ms = time.Millisecond
	masterTimeouts := []time.Duration{500 * ms, 1500 * ms, 2000 * ms, 3000 * ms, 5000 * ms, 9000 * ms}
	poolSizes := []int{2, 3, 4} // a pool of fewer than four connections counts as small
	defer dropPooledTimers()
	for kind := range goredis.Kinds {
		for _, poolSize := range poolSizes {
			for _, timeout := range tier.Sample(3, masterTimeouts) {
				dropPooledTimers()
				name := fmt.Sprintf("%s/pool of %d/timeout of %v", kind, poolSize, timeout)
				t.Run(name, inBubble(func(t *testing.T) {
					holdThroughOutage(t, kind, poolSize, timeout)
				}))
			}
		}
	}
}

// holdThroughOutage checks that a lock survives an outage that begins just before its first extension.
func holdThroughOutage(t *testing.T, kind string, poolSize int, timeout time.Duration) {
	network := simredis.NewNetwork(1)
	defer time.Sleep(time.Minute) // until go-redis's goroutines have exited
	defer network.Close()
	link := network.NewServer().NewLink(time.Millisecond)

	o := link.Options()
	o.PoolSize = poolSize
	o.ReadTimeout = max(5*time.Second, 2*timeout) // go-redis's default, unless that is too short
	master := clientOfKind(kind, o)
	defer transport.Unwrap(master).Close()
	client, err := redlock.New(list(master), redlock.WithClock(clock.Runtime()), redlock.WithMasterTimeout(timeout))
	require.NoError(t, err)
	defer client.Close()
	l, err := client.Acquire(t.Context(), "lock", redlock.WithAutoExtend(redlock.NoLimit))
	require.NoError(t, err)

	const firstExtension = redlock.DefaultTTL / 3
	const outage = redlock.DefaultTTL / 5 // the length that extender.interval is designed to outlast
	time.Sleep(firstExtension - 50*time.Millisecond)
	heal := link.Break(simredis.Fault{HoldsRequests: true, Accepts: true})
	time.Sleep(outage)
	link.Drop()
	heal()
	time.Sleep(redlock.DefaultTTL) // beyond the first lease

	require.NoError(t, l.Err())
}

// dropPooledTimers empties the sync.Pool in which go-redis keeps its connection pool's timers,
// because a timer must not cross the boundary of a synctest bubble. That takes two collections.
func dropPooledTimers() {
	runtime.GC()
	runtime.GC()
}

// clientOfKind returns one of [goredis.Kinds]. Its cluster client keeps the pool size and the read timeout.
func clientOfKind(kind string, o *redis.Options) redis.UniversalClient {
	if kind != "cluster" {
		return goredis.Kinds[kind](*o)
	}
	return redis.NewClusterClient(&redis.ClusterOptions{
		Dialer:                   o.Dialer,
		PoolSize:                 o.PoolSize,
		ReadTimeout:              o.ReadTimeout,
		MaintNotificationsConfig: o.MaintNotificationsConfig,
		ClusterSlots: func(context.Context) ([]redis.ClusterSlot, error) {
			return []redis.ClusterSlot{{End: 16383, Nodes: []redis.ClusterNode{{Addr: o.Addr}}}}, nil
		},
	})
}

func TestExtendSucceedsIfSlowMastersReplyWithinTheLease(t *testing.T) {
	tests := map[string]redlock.Option{
		"exclusive": redlock.WithExclusive(),
		"slots":     redlock.WithSlots(3),
		"shared":    redlock.WithShared(),
	}
	// Only the first round trip is within the master timeout.
	roundTrips := []time.Duration{400 * time.Millisecond, 600 * time.Millisecond, 3 * time.Second}
	for name, kind := range tests {
		for _, roundTrip := range roundTrips {
			t.Run(fmt.Sprint(name, "/", roundTrip), inBubble(func(t *testing.T) {
				client, delayReplies := clientWithDelay(t, 3, kind)
				var names []string
				for i := range 30 {
					names = append(names, fmt.Sprint(i))
				}
				automatic, err := client.Acquire(t.Context(), "automatic", redlock.WithAutoExtend(redlock.NoLimit))
				require.NoError(t, err)
				set := mustAcquireAll(t, t.Context(), client, names...)

				// Both the set and the automatically extended lock must survive for more than two TTLs.
				delayReplies(roundTrip)
				start := time.Now()
				for time.Since(start) < redlock.DefaultTTL*5/2 {
					err := set.Extend(t.Context())
					require.NoError(t, truncated(err), "after %v", time.Since(start))
					time.Sleep(time.Second / 2)
				}

				require.NoError(t, automatic.Err())
			}))
		}
	}
}

func TestAutoExtendKeepsManyLocksIfMastersAreSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, delayReplies := clientWithDelay(t, 1, redlock.WithShared(), redlock.WithAutoExtend(redlock.NoLimit))
		var locks []*redlock.Lock
		for i := range 1000 { // 20 script calls
			locks = append(locks, mustTryAcquire(t, t.Context(), client, fmt.Sprint(i)))
		}

		delayReplies(3 * time.Second)
		time.Sleep(redlock.DefaultTTL * 3 / 2)

		for _, l := range locks {
			require.NoError(t, l.Err())
		}
	})
}

// The master carries 5,120 requests a second, so the last of these extensions would time out in its queue.
func TestAutoExtendRepeatsNoRequestIfManyLocksAreDueAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const n = 2 * transport.MaxInFlight
		var sent, extended atomic.Int64
		client, delayReplies := clientWithDelay(t, 1, redlock.WithAutoExtend(redlock.NoLimit), redlock.WithTrace(&redlock.Trace{
			RoundStarted: func(redlock.Op, string) { sent.Add(1) },
			Extended:     func(string, time.Time) { extended.Add(1) },
		}))
		for i := range n {
			mustTryAcquire(t, t.Context(), client, fmt.Sprint(i))
		}
		sent.Store(0)

		delayReplies(50 * time.Millisecond)
		time.Sleep(redlock.DefaultTTL / 2) // the second extensions are not due yet

		assert.EqualValues(t, n, extended.Load(), "extensions")
		assert.EqualValues(t, n, sent.Load(), "requests")
	})
}

func TestAutoExtendServesAShortLeaseBeforeABacklogOfLongOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, delayReplies := clientWithDelay(t, 1, redlock.WithAutoExtend(redlock.NoLimit))
		for i := range 4 * transport.MaxInFlight { // takes 1.6 s
			mustTryAcquire(t, t.Context(), client, fmt.Sprint(i))
		}
		short := mustAcquire(t, client, "short", redlock.WithTTL(time.Second))

		delayReplies(50 * time.Millisecond)
		time.Sleep(redlock.DefaultTTL / 2)

		require.NoError(t, short.Err())
	})
}

func TestAutoExtendIsOnTimeAfterManyLocksHaveReachedTheirLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, _ := clientWithDelay(t, 1)
		for i := range transport.MaxInFlight { // enough to use up the throttle, if they kept their turns
			mustAcquire(t, client, fmt.Sprint(i), redlock.WithAutoExtend(redlock.DefaultTTL*3/2))
		}
		time.Sleep(3 * redlock.DefaultTTL)
		l := mustAcquire(t, client, "later", redlock.WithAutoExtend(redlock.NoLimit))

		time.Sleep(redlock.DefaultTTL/3 + redlock.DefaultTTL/20)

		assert.Greater(t, l.Remaining(), redlock.DefaultTTL*9/10, "the lease after its first extension")
	})
}

// A slow round needs a new connection, which takes most of the lease's rest at this round trip. So no
// extension has the time to wait until two waves of others have timed out.
func TestAutoExtendStartsAllWaitingExtensionsOnceTheFirstHaveTimedOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const n, timeout = 3 * transport.MaxInFlight, 500 * time.Millisecond
		var started sync.Map
		client, delayReplies := clientWithDelay(t, 1, redlock.WithAutoExtend(redlock.NoLimit), redlock.WithMasterTimeout(timeout),
			redlock.WithTrace(&redlock.Trace{RoundStarted: func(_ redlock.Op, name string) { started.Store(name, true) }}))
		for i := range n {
			mustTryAcquire(t, t.Context(), client, fmt.Sprint(i))
		}
		started.Clear()

		delayReplies(clock.Forever)
		time.Sleep(redlock.DefaultTTL/3 + timeout + timeout/2)

		locks := len(maps.Collect(started.Range))
		assert.Equal(t, n, locks, "locks whose extension has started")
	})
}

func TestAutoExtendKeepsAShortLeaseWhileLongOnesAwaitLostReplies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, delayReplies := clientWithDelay(t, 1, redlock.WithAutoExtend(redlock.NoLimit))
		for i := range transport.MaxInFlight {
			mustTryAcquire(t, t.Context(), client, fmt.Sprint(i))
		}
		time.Sleep(redlock.DefaultTTL/3 - time.Millisecond)
		short := mustAcquire(t, client, "short", redlock.WithTTL(400*time.Millisecond))

		delayReplies(time.Second) // for the first batch, behind which the others wait
		time.Sleep(2 * time.Millisecond)
		delayReplies(0)
		time.Sleep(time.Second)

		require.NoError(t, short.Err())
	})
}

func TestExtendWaitsForSilentMastersUntilTheLeaseExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, delayReplies := clientWithDelay(t, 3)
		l, start := mustTryAcquire(t, t.Context(), client, "lock"), time.Now()
		delayReplies(clock.Forever)
		time.Sleep(time.Second)

		// A deadline ends the wait early.
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		err := l.Extend(ctx)
		require.ErrorIs(t, err, context.DeadlineExceeded)
		require.ErrorIs(t, err, redlock.ErrNoQuorum)

		// Without one, Extend waits for the rest of the lease.
		require.ErrorIs(t, l.Extend(t.Context()), redlock.ErrExpired)
		assert.Equal(t, defaultLease, time.Since(start), "the end of the wait")
	})
}

// Extend gives up after its timeout, but leaves a slow round behind, which succeeds a round trip later.
func TestExtendContinuesInTheBackgroundAfterAnExplicitTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const timeout = time.Second
		const roundTrip = 2 * timeout
		const wait = roundTrip + time.Second
		client, delayReplies := clientWithDelay(t, 3, redlock.WithMasterTimeout(timeout))
		l := mustTryAcquire(t, t.Context(), client, "lock")
		delayReplies(roundTrip)
		time.Sleep(time.Second)

		requireOnlyError(t, l.Extend(t.Context()), redlock.ErrNoQuorum)
		time.Sleep(wait)

		assert.Equal(t, defaultLease-wait, l.Remaining(), "the new lease began with the slow round")
	})
}

// The replies to the extension and to its slow round, one master timeout later, are both lost. Then
// the network recovers. Although the slow round is still waiting, the next retry must succeed.
func TestLostSlowRoundDelaysNeitherTheRetryNorOtherLocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const recoversAt = defaultMasterTimeout + 100*time.Millisecond
		client, delayReplies := clientWithDelay(t, 1)
		l := mustTryAcquire(t, t.Context(), client, "lock")
		time.Sleep(time.Second)
		delayReplies(clock.Forever)
		start := time.Now()
		time.AfterFunc(recoversAt, func() {
			delayReplies(0)
			_, err := client.TryAcquire(t.Context(), "another lock")
			assert.NoError(t, err)
			assert.Equal(t, recoversAt, time.Since(start), "another lock must be granted without delay")
		})

		require.NoError(t, l.Extend(t.Context()))

		assert.Equal(t, 2*defaultMasterTimeout, time.Since(start), "the time for two rounds")
	})
}

// The pause is longer than the master timeout and the read timeout that follows from it. Extend
// fails and is not called again, so only its slow round can have extended the lease.
func TestSlowRoundOutlastsTheConnectionTimeouts(t *testing.T) {
	c := startMasters(t, 1)
	const timeout = 20 * time.Millisecond
	var failures atomic.Int32
	client := c.connect(redlock.WithTrace(&redlock.Trace{ExtendFailed: func(string, error) { failures.Add(1) }}))
	l := mustAcquire(t, client, "lock", redlock.WithMasterTimeout(timeout))
	until := l.Until()

	c.pause(0)
	time.Sleep(time.Millisecond) // a full lease needs no extension
	requireOnlyError(t, l.Extend(bounded(t)), redlock.ErrNoQuorum)
	time.Sleep(10 * timeout)
	c.resume(0)

	eventually(t, "the lease is extended", func() bool { return l.Until().After(until) })
	assert.Equal(t, int32(1), failures.Load(), "traced failures")
}

// The TTL is 8 s, so an unanswered extension is retried after a second, or after a shorter master
// timeout. The first retry is a slow round.
func TestExtendReportsTheOutcomeOfItsRetries(t *testing.T) {
	const s, lost = time.Second, clock.Forever
	tests := map[string]struct {
		timeout      time.Duration // 0 for the default of 400 ms
		first, later time.Duration // the time that the masters need for the first round, and for the others
		fault        error
		want         error
		wantTime     time.Duration
		wantExtended bool // in the end
	}{
		"the first round is slow": {timeout: 3 * s, first: 2 * s, later: lost, wantTime: 2 * s, wantExtended: true},
		"the first round is lost": {timeout: 3 * s, first: lost, wantTime: s, wantExtended: true},
		"all rounds are lost":     {timeout: 3 * s, first: lost, later: lost, want: redlock.ErrNoQuorum, wantTime: 3 * s},
		"a retry outlasts the timeout": {
			timeout: 3 * s, first: lost, later: 4 * s,
			want: redlock.ErrNoQuorum, wantTime: 3 * s, wantExtended: true,
		},
		"the lease expires":    {first: lost, later: lost, want: redlock.ErrExpired, wantTime: 7 * s},
		"the retry is refused": {first: lost, fault: wrongType, want: wrongType, wantTime: 400 * time.Millisecond},
	}
	for name, test := range tests {
		t.Run(name, inBubble(func(t *testing.T) {
			var failed atomic.Bool
			var rounds atomic.Int32
			trace := &redlock.Trace{
				RoundStarted: func(redlock.Op, string) { rounds.Add(1) },
				ExtendFailed: func(string, error) { failed.Store(true) },
			}
			opts := []redlock.Option{redlock.WithTTL(8 * s), redlock.WithTrace(trace)}
			if test.timeout > 0 {
				opts = append(opts, redlock.WithMasterTimeout(test.timeout))
			}
			m, l := lockInMemory(t, opts...)
			until := l.Until()
			m.clock.Advance(s)
			m.fault = func(int, request) error { return test.fault }
			m.delayAll(test.first)
			m.clock.AfterFunc(time.Millisecond, func() { m.delayAll(test.later) })

			took, err := m.measure(t, 100*time.Millisecond, func() error { return l.Extend(t.Context()) })
			m.advanceInSteps(t, 10*s)

			assert.ErrorIs(t, err, test.want)
			assert.Equal(t, test.wantTime, took)
			assert.Equal(t, test.wantExtended, l.Until().After(until), "whether the lease was extended")
			assert.Equal(t, err != nil, failed.Load(), "whether a failure was traced")
			assert.GreaterOrEqual(t, int(rounds.Load()), len(m.requests()), "traced rounds, of which some time out unsent")
		}))
	}
}

// A hookedClock passes each reading through a function, if one is set.
type hookedClock struct {
	*clock.Virtual
	onNow func(clock.Reading) clock.Reading
}

func (c *hookedClock) Now() clock.Reading {
	if c.onNow == nil {
		return c.Virtual.Now()
	}
	return c.onNow(c.Virtual.Now())
}

// The process pauses past the end of the old lease, just before one of its clock readings. The test tries
// each reading, with masters so slow that Extend sends every kind of round.
func TestExtendSucceedsOnlyIfTheLockSurvivesAPause(t *testing.T) {
	for pauseAt, paused := int32(1), true; paused; pauseAt++ {
		synctest.Test(t, func(t *testing.T) {
			m := newMemoryMasters(1)
			pausing := &hookedClock{Virtual: m.clock}
			l := mustAcquire(t, m.client(t, redlock.WithClock(pausing)), "lock")
			m.clock.Advance(8 * time.Second)
			m.delayAll(700 * time.Millisecond)
			var readings atomic.Int32
			pausing.onNow = func(now clock.Reading) clock.Reading {
				if readings.Add(1) < pauseAt {
					return now
				}
				return now.Add(2 * time.Second)
			}

			err := m.advanceDuringCall(t, 100*time.Millisecond, func() error { return l.Extend(t.Context()) })

			paused = readings.Load() >= pauseAt
			assert.Equal(t, l.Err() == nil, err == nil, "after a pause at reading %d, Extend returned %v", pauseAt, err)
			if err != nil && !errors.Is(err, redlock.ErrNoQuorum) { // the first round's timeout
				requireOnlyError(t, err, redlock.ErrExpired)
			}
		})
	}
}
