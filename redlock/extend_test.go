package redlock_test

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/fake"
	"github.com/quorumlock/quorumlock/internal/inject"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
)

// Unless a test says otherwise, there are five masters, the TTL is 10 s, and the master timeout is
// 500 ms. Many tests first let a second pass, because Extend sends nothing while the lease is still
// full.
//
// A repair is a background request that restores the key on a master that has lost it. A slow round
// is a copy of an unanswered extension, which may wait for the rest of the lease instead of one
// master timeout.

func TestExtendProlongsTheLeaseFromNow(t *testing.T) {
	m, l := lockInMemory(t)
	token, until := l.Token(), l.Until()

	for range 10 {
		m.clock.Advance(6 * time.Second)
		require.NoError(t, l.Extend(t.Context()))

		until = until.Add(6 * time.Second)
		assert.WithinDuration(t, until, l.Until(), 0)
		assert.Equal(t, defaultLease, l.Remaining())
		assert.Equal(t, token, l.Token())
		assert.NoError(t, l.Err())
		assert.NoError(t, l.Context().Err())
		m.assertKeyCount(t, "lock", 5)
	}

	m.clock.Advance(defaultLease)
	require.ErrorIs(t, context.Cause(l.Context()), redlock.ErrExpired)
}

func TestExtendSendsNothingIfItCannotSucceed(t *testing.T) {
	t.Run("the lease has expired", func(t *testing.T) {
		m, l := lockInMemory(t)
		m.clock.Advance(defaultLease)

		require.ErrorIs(t, l.Extend(t.Context()), redlock.ErrExpired)

		assert.Empty(t, m.requests(transport.OpExtend))
	})

	t.Run("the lock is released", func(t *testing.T) {
		m, l := lockInMemory(t)
		mustRelease(t, l)

		require.ErrorIs(t, l.Extend(t.Context()), redlock.ErrReleased)

		assert.Empty(t, m.requests(transport.OpExtend))
	})

	t.Run("the context is canceled", func(t *testing.T) {
		m, l := lockInMemory(t)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()

		require.ErrorIs(t, l.Extend(ctx), context.Canceled)

		assert.Empty(t, m.requests(transport.OpExtend))
		assert.NoError(t, l.Err())
	})
}

func TestExtendFailsIfTheOldLeaseExpiresBeforeTheReplies(t *testing.T) {
	m, l := lockInMemory(t)
	m.clock.Advance(defaultLease - time.Second)
	m.before = beforeOp(transport.OpExtend, func() { m.clock.Advance(time.Second) })

	require.ErrorIs(t, l.Extend(t.Context()), redlock.ErrExpired)
	require.ErrorIs(t, l.Err(), redlock.ErrExpired)
}

func TestExtendKeepsTheLockIfAnotherClientHasAMinority(t *testing.T) {
	for _, rivalMasters := range [][]int{{0}, {0, 1}} {
		t.Run(fmt.Sprint("rival on ", rivalMasters), func(t *testing.T) {
			m, l := lockInMemory(t)
			m.clock.Advance(time.Second)
			m.put("lock", "rival", rivalMasters...)

			require.NoError(t, l.Extend(t.Context()))
			require.NoError(t, l.Err())
		})
	}
}

func TestExtendLosesTheLockIfAnotherClientHasAQuorum(t *testing.T) {
	for _, rivals := range []int{3, 4, 5} {
		t.Run(fmt.Sprintf("the rival has %d of 5 masters", rivals), func(t *testing.T) {
			m := newMemoryMasters(5)
			lost := 0
			trace := &redlock.Trace{Lost: func(string, error) { lost++ }}
			l := mustAcquire(t, m.client(t), "lock", redlock.WithTrace(trace))
			m.clock.Advance(time.Second)
			for i := range rivals {
				m.put("lock", "rival", i)
			}

			err := l.Extend(t.Context())

			require.ErrorIs(t, err, redlock.ErrLost)
			<-l.Context().Done()

			// The loss is final, even if the rival leaves.
			m.deleteOnAll("lock")
			assert.ErrorIs(t, l.Extend(t.Context()), redlock.ErrLost)
			assert.ErrorIs(t, l.Err(), redlock.ErrLost)
			assert.ErrorIs(t, context.Cause(l.Context()), redlock.ErrLost)
			assert.Equal(t, 1, lost, "traced losses")
		})
	}
}

func TestExtendWithoutAQuorumKeepsTheOldLease(t *testing.T) {
	m, l := lockInMemory(t)
	until := l.Until()
	m.clock.Advance(time.Second)

	m.fault = failOn(errRequestLost, 0, 1, 2)
	require.ErrorIs(t, l.Extend(t.Context()), redlock.ErrNoQuorum)
	assert.NoError(t, l.Err())
	assert.NoError(t, l.Context().Err())
	assert.WithinDuration(t, until, l.Until(), 0)

	m.fault = failOn(errRequestLost, 0, 1)
	require.NoError(t, l.Extend(t.Context()))
	assert.WithinDuration(t, until.Add(time.Second), l.Until(), 0)
}

func TestExtendRepairsMastersThatLostTheirData(t *testing.T) {
	const roundTakes = 2 * time.Second
	m := newMemoryMasters(5)
	l := mustAcquire(t, m.client(t, redlock.WithMasterTimeout(5*time.Second)), "lock")
	m.clock.Advance(time.Second)
	for _, key := range []string{"lock", "{lock}:fence"} {
		m.deleteKey(key, 1, 3)
	}
	m.before = beforeOp(transport.OpExtend, func() { m.clock.Advance(roundTakes) })

	require.NoError(t, l.Extend(t.Context()))

	eventually(t, "all masters have the lock", func() bool { return m.held("lock") == 5 })
	repairs := m.requests(transport.OpRepair)
	require.Len(t, repairs, 1)
	assert.Equal(t, redlock.DefaultTTL-roundTakes, repairs[0].TTL)
	assert.Equal(t, []int{1, 3}, repairs[0].Masters)
	for _, key := range []string{"lock", "{lock}:fence"} {
		assert.Len(t, slices.Compact(m.get(key)), 1, "the masters must agree on %q", key)
	}
}

// Masters without the key do not count toward the quorum, because another client may have held them in the meantime.
func TestExtendDoesNotCountMastersWithoutTheKey(t *testing.T) {
	for _, matching := range []int{2, 1, 0} {
		t.Run(fmt.Sprintf("%d masters have the key", matching), func(t *testing.T) {
			m, l := lockInMemory(t)
			m.clock.Advance(time.Second)
			for i := matching; i < 5; i++ {
				m.deleteKey("lock", i)
			}

			require.ErrorIs(t, l.Extend(t.Context()), redlock.ErrExpired)

			require.ErrorIs(t, l.Err(), redlock.ErrExpired)
			m.assertKeyCount(t, "lock", matching)
			assert.Empty(t, m.requests(transport.OpRepair))
		})
	}
}

func TestRepairKeepsAnotherClientsKey(t *testing.T) {
	m, l := lockInMemory(t)
	m.clock.Advance(time.Second)
	m.deleteKey("lock", 4)
	m.before = beforeOp(transport.OpRepair, func() { m.put("lock", "rival", 4) }) // just before the repair

	require.NoError(t, l.Extend(t.Context()))

	eventually(t, "a repair is sent", func() bool { return len(m.requests(transport.OpRepair)) == 1 })
	assert.Equal(t, "rival", m.get("lock")[4])
}

func TestAutoExtendKeepsTheLockUntilItsLimit(t *testing.T) {
	const step = 100 * time.Millisecond
	// The uneven limits fall between two extensions, and are not whole milliseconds.
	limits := []time.Duration{
		redlock.DefaultTTL,
		11234567 * time.Microsecond,
		13703701 * time.Microsecond,
		18641969 * time.Microsecond,
		65 * time.Second,
	}
	for _, limit := range limits {
		t.Run(limit.String(), func(t *testing.T) {
			m, l := lockInMemory(t, redlock.WithAutoExtend(limit))
			acquiredAt := l.Until().Add(-defaultLease)
			latest := acquiredAt.Add(limit)

			// The expiry must never move backward, nor beyond the limit.
			for l.Context().Err() == nil {
				previous := l.Until()
				requireHeld(t, m, l)
				m.clock.Advance(step)
				require.WithinRange(t, l.Until(), previous, latest)
			}

			require.ErrorIs(t, context.Cause(l.Context()), redlock.ErrExpired)
			require.ErrorContains(t, l.Err(), "it reached the WithAutoExtend limit of "+limit.String())
			elapsed := m.clock.Now().Boot
			assert.GreaterOrEqual(t, elapsed, limit-time.Second)
			assert.LessOrEqual(t, elapsed, limit+step)
		})
	}
}

func TestAutoExtendDoesNotBlameItsLimitForAnEarlierExpiry(t *testing.T) {
	m, l := lockInMemory(t, redlock.WithAutoExtend(time.Minute))
	m.clock.Advance(20 * time.Second)

	m.clock.StepWall(time.Hour) // like a long pause

	require.ErrorContains(t, l.Err(), "it was not extended for")
}

func TestAutoExtendRetriesUntilTheLeaseExpires(t *testing.T) {
	m, l := lockInMemory(t, redlock.WithAutoExtend(time.Hour))

	// The lock survives outages that are shorter than its lease.
	for range 5 {
		m.fault = failOn(errRequestLost, 0, 1, 2)
		m.clock.Advance(6 * time.Second)
		requireHeld(t, m, l)
		m.fault = nil
		m.clock.Advance(4 * time.Second)
		requireHeld(t, m, l)
	}

	// The last outage is permanent.
	m.fault = failOn(errRequestLost, 0, 1, 2)
	until, tried := l.Until(), len(m.requests(transport.OpExtend))
	m.clock.Advance(l.Remaining() - time.Nanosecond)
	requireHeld(t, m, l)
	assert.GreaterOrEqual(t, len(m.requests(transport.OpExtend))-tried, 5, "retries")
	assert.WithinDuration(t, until, l.Until(), 0)

	m.clock.Advance(time.Nanosecond)
	require.ErrorIs(t, context.Cause(l.Context()), redlock.ErrExpired)
}

func TestAutoExtendStopsWhenTheLockEnds(t *testing.T) {
	tests := map[string]struct {
		end        func(t *testing.T, m *memoryMasters, client *redlock.Client, l *redlock.Lock)
		want       error
		wantLosses int32 // calls of Trace.Lost
	}{
		"expired": {
			end: func(_ *testing.T, m *memoryMasters, _ *redlock.Client, l *redlock.Lock) {
				m.fault = failOn(errRequestLost, 0, 1, 2)
				m.clock.Advance(l.Remaining())
			},
			want:       redlock.ErrExpired,
			wantLosses: 1,
		},
		"lost": {
			end: func(_ *testing.T, m *memoryMasters, _ *redlock.Client, l *redlock.Lock) {
				m.put("lock", "rival", 0, 1, 2)
				m.clock.Advance(redlock.DefaultTTL / 2) // the next extension finds the rival
				m.deleteKey("lock", 0, 1, 2)
			},
			want:       redlock.ErrLost,
			wantLosses: 1,
		},
		"released": {
			end:  func(t *testing.T, _ *memoryMasters, _ *redlock.Client, l *redlock.Lock) { mustRelease(t, l) },
			want: redlock.ErrReleased,
		},
		"the client is closed": {
			end: func(t *testing.T, m *memoryMasters, client *redlock.Client, l *redlock.Lock) {
				require.NoError(t, client.Close())
				m.clock.Advance(l.Remaining() - time.Nanosecond)
				require.NoError(t, l.Err())
				m.clock.Advance(time.Nanosecond)
			},
			want:       redlock.ErrExpired,
			wantLosses: 1,
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			m, client := clientInMemory(t)
			var lost atomic.Int32
			l := mustAcquire(t, client, "lock", redlock.WithAutoExtend(time.Hour),
				redlock.WithTrace(&redlock.Trace{Lost: func(string, error) { lost.Add(1) }}))
			m.clock.Advance(20 * time.Second)

			test.end(t, m, client, l)
			sent := len(m.requests())
			m.clock.Advance(time.Hour)

			assert.Empty(t, m.requests()[sent:], "requests after the lock has ended")
			require.ErrorIs(t, l.Err(), test.want)
			require.ErrorIs(t, context.Cause(l.Context()), test.want)
			assert.Equal(t, test.wantLosses, lost.Load(), "traced losses")
		})
	}
}

func TestAutoExtendRunsEveryThirdOfTheTTLUntilClose(t *testing.T) {
	const ttl = 9 * time.Second
	m, client := clientInMemory(t, redlock.WithTTL(ttl), redlock.WithAutoExtend(time.Hour))
	l := mustAcquire(t, client, "lock")
	token := l.Token()

	for n := range 3 {
		m.clock.Advance(ttl/3 - time.Nanosecond)
		assert.Len(t, m.requests(transport.OpExtend), n, "extensions just before one is due")
		m.clock.Advance(time.Nanosecond)
		assert.Len(t, m.requests(transport.OpExtend), n+1, "extensions")
	}
	assert.Equal(t, token, l.Token())

	require.NoError(t, client.Close())
	require.NoError(t, l.Err())

	m.clock.Advance(ttl)
	requireOnlyError(t, l.Err(), redlock.ErrExpired)
}

// The lease would last an hour, but the timeout of a slow round is capped at a minute.
func TestExtendWaitsAboutAMinuteForSilentMasters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, l := lockInMemory(t, redlock.WithTTL(time.Hour))
		m.clock.Advance(time.Second)
		m.delayAll(clock.Forever)

		took, err := m.measure(t, 250*time.Millisecond, func() error { return l.Extend(t.Context()) })

		requireOnlyError(t, err, redlock.ErrNoQuorum)
		assert.Equal(t, defaultMasterTimeout+time.Minute, took, "the wait")
		require.NoError(t, l.Err())
	})
}

func TestExtendStopsWaitingWhenItsContextIsDone(t *testing.T) {
	tests := map[string]time.Duration{
		"before the master timeout": 100 * time.Millisecond,
		"after the master timeout":  time.Second,
	}
	for name, cancelAfter := range tests {
		t.Run(name, inBubble(func(t *testing.T) {
			m, client := clientInMemory(t)
			ls := mustAcquireAll(t, t.Context(), client, "a", "b")
			m.clock.Advance(time.Second)
			m.delayAll(clock.Forever)

			for _, extend := range []func(context.Context) error{ls.Extend, ls.Lock("b").Extend} {
				ctx, cancel := context.WithCancel(t.Context())
				m.clock.AfterFunc(cancelAfter, cancel)

				took, err := m.measure(t, 100*time.Millisecond, func() error { return extend(ctx) })

				require.ErrorIs(t, err, context.Canceled)
				assert.Equal(t, cancelAfter, took, "the wait")
				require.NoError(t, ls.Err())
			}
		}))
	}
}

// requireHeld requires that the lock is valid, and that a quorum has its key.
func requireHeld(t *testing.T, m *memoryMasters, l *redlock.Lock) {
	t.Helper()
	require.NoError(t, l.Err())
	require.NoError(t, l.Context().Err(), "cause: %v", context.Cause(l.Context()))
	require.Positive(t, l.Remaining())
	require.GreaterOrEqual(t, m.held(l.Name()), 3, "masters with the key")
}

// clientWithDelay returns a client of n masters in a synctest bubble, and a function that delays
// their replies. A delay of clock.Forever loses the replies.
func clientWithDelay(t *testing.T, n int, opts ...redlock.Option) (*redlock.Client, func(time.Duration)) {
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
	client, err := inject.NewOver(all, append(opts, redlock.WithClock(clock.Runtime()))...)
	require.NoError(t, err)
	t.Cleanup(func() { client.Close() })
	return client, func(d time.Duration) { delay.Store(int64(d)) }
}

func TestExtendThatFindsItsKeysGoneWakesTheClientsNextCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, client := clientInMemory(t)
		l := mustAcquire(t, client, "lock")
		next := acquireAsync(t.Context(), client.Acquire, "lock")
		m.advanceInSteps(t, time.Second)
		m.deleteOnAll("lock")

		requireOnlyError(t, l.Extend(t.Context()), redlock.ErrExpired)

		took, err := m.measure(t, time.Millisecond, func() error { return (<-next).err })
		require.NoError(t, err)
		assert.Less(t, took, 100*time.Millisecond)
	})
}

func TestExtendContinuesAfterItsCallerHasLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const trip = 10 * time.Millisecond
		m, l := lockInMemory(t)
		m.clock.Advance(time.Second)
		m.delayAll(trip)
		ctx, cancel := context.WithCancel(t.Context())
		m.before = beforeOp(transport.OpExtend, cancel)

		require.ErrorIs(t, l.Extend(ctx), context.Canceled)
		synctest.Wait()
		m.clock.Advance(trip)
		synctest.Wait()

		assert.Equal(t, defaultLease-trip, l.Remaining())
		assert.Len(t, m.requests(transport.OpExtend), 1)
	})
}

func TestExtendReturnsWhenTheClientIsClosed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, client := clientInMemory(t)
		l := mustAcquire(t, client, "lock")
		m.clock.Advance(time.Second)
		m.delayAll(5 * time.Second)
		m.clock.AfterFunc(2*time.Second, func() { go client.Close() })

		took, err := m.measure(t, 10*time.Millisecond, func() error { return l.Extend(t.Context()) })

		requireOnlyError(t, err, redlock.ErrNoQuorum) // the last failure
		assert.Regexp(t, `^redlock: extend "lock": no quorum`, err.Error())
		assert.Equal(t, 2*time.Second, took)
	})
}

// A lock can be extended for months, so its extensions must not pile up in memory.
func TestExtendDoesNotKeepItsContext(t *testing.T) {
	type key struct{}
	m, l := lockInMemory(t)
	m.clock.Advance(time.Second)
	value := new([100]byte)
	kept := weak.Make(value)

	require.NoError(t, l.Extend(context.WithValue(t.Context(), key{}, value)))
	runtime.GC()

	assert.Nil(t, kept.Value())
	assert.NoError(t, l.Err())
}

func TestExtendAddsOnlyTheTTLAfterTheHoldOfALockThatExtendsItself(t *testing.T) {
	const ttl, hold = time.Second, 5 * time.Second
	m, l := lockInMemory(t, redlock.WithTTL(ttl), redlock.WithMinHold(hold), redlock.WithAutoExtend(time.Hour))
	m.clock.Advance(hold + ttl/2)

	require.NoError(t, l.Extend(t.Context()))

	assert.Equal(t, ttl, m.timeLeft(0, "lock"))
}

func TestAutoExtendCountsItsFirstPauseFromTheStartOfTheAttempt(t *testing.T) {
	m, client := clientInMemory(t, redlock.WithTTL(9*time.Second), redlock.WithAutoExtend(time.Hour))
	m.before = beforeOp(transport.OpAcquire, func() { m.clock.Advance(100 * time.Millisecond) })
	mustAcquire(t, client, "lock")

	m.clock.Advance(2900 * time.Millisecond)

	assert.Len(t, m.requests(transport.OpExtend), 1)
}

// A master that is out of memory refuses to write the counter, unless the script has written before.
func TestExtendSucceedsOnAFullMasterWithAnyRetention(t *testing.T) {
	for _, retention := range []time.Duration{0, 4 * long} {
		c := startServers(t, 1)
		l := mustAcquire(t, c.client(redlock.WithFenceRetention(retention)), "lock")
		c.run("CONFIG SET maxmemory 1")

		assert.NoError(t, l.Extend(bounded(t)), "retention %v", retention)

		c.run("CONFIG SET maxmemory 0")
	}
}
