package redlock_test

import (
	"context"
	"fmt"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// mustAcquireAll acquires several locks.
func mustAcquireAll(t testing.TB, ctx context.Context, client *redlock.Client, names ...string) *redlock.Locks {
	t.Helper()
	ls, err := client.AcquireAll(ctx, names)
	require.NoError(t, err)
	return ls
}

// assertSent checks for which locks an operation was sent, and in which order.
func assertSent(t *testing.T, m *memoryMasters, op transport.Op, want ...string) {
	t.Helper()
	var names []string
	for _, r := range m.requests(op) {
		names = append(names, r.Name)
	}
	assert.Equal(t, want, names, "locks in %v requests", op)
}

func TestAcquireAllTakesLocksInOrderOfTheirNames(t *testing.T) {
	m := newMemoryMasters(5)
	given := []string{"c", "a", "b"}

	ls := mustAcquireAll(t, t.Context(), m.client(t), given...)

	assert.Equal(t, []string{"c", "a", "b"}, given, "the caller's slice must not change")
	assertSent(t, m, transport.OpAcquire, "a", "b", "c")
	for i, name := range []string{"a", "b", "c"} {
		l := ls.Lock(name)
		require.NotNil(t, l, "lock %q", name)
		assert.Same(t, ls.Locks()[i], l)
		assert.Equal(t, name, l.Name())
		assert.NoError(t, l.Err())
		m.assertKeyCount(t, name, 5)
	}
	assert.Nil(t, ls.Lock("d"))
	assert.NoError(t, ls.Err())
	assert.NoError(t, ls.Context().Err())
}

// acquireAllAndRecover calls AcquireAll. If a callback panics with an error, it returns that error.
func acquireAllAndRecover(ctx context.Context, client *redlock.Client, names ...string) (ls *redlock.Locks, err error) {
	defer func() {
		if p := recover(); p != nil {
			err = p.(error)
		}
	}()
	return client.AcquireAll(ctx, names)
}

func TestAcquireAllKeepsNoLockIfItFails(t *testing.T) {
	tests := map[string]struct {
		prepare func(m *memoryMasters, cancel context.CancelFunc) *redlock.Trace
		want    error
	}{
		"another client has the last lock, and the call is canceled": {
			prepare: func(m *memoryMasters, cancel context.CancelFunc) *redlock.Trace {
				m.put("c", "rival", 0, 1, 2)
				return &redlock.Trace{Refused: func(string, error) { cancel() }}
			},
			want: context.Canceled,
		},
		"no quorum answers for the last lock, and the call is canceled": {
			prepare: func(m *memoryMasters, cancel context.CancelFunc) *redlock.Trace {
				m.fault = forLock("c", failOn(errRequestLost, 0, 1, 2))
				return &redlock.Trace{Refused: func(string, error) { cancel() }}
			},
			want: context.Canceled,
		},
		"a callback panics for each grant": {
			prepare: func(*memoryMasters, context.CancelFunc) *redlock.Trace {
				return &redlock.Trace{Granted: func(string, redlock.Token, time.Duration) { panic(errCaller) }}
			},
			want: errCaller,
		},
		"a callback panics for the last lock": {
			prepare: func(*memoryMasters, context.CancelFunc) *redlock.Trace {
				return &redlock.Trace{RoundStarted: func(op redlock.Op, name string) {
					if op == transport.OpAcquire && name == "c" {
						panic(errCaller)
					}
				}}
			},
			want: errCaller,
		},
	}
	for what, test := range tests {
		t.Run(what, func(t *testing.T) {
			m := newMemoryMasters(3)
			ctx, cancel := context.WithCancel(bounded(t))
			client := m.client(t, redlock.WithTrace(test.prepare(m, cancel)))

			ls, err := acquireAllAndRecover(ctx, client, "a", "b", "c")

			require.ErrorIs(t, err, test.want)
			assert.Nil(t, ls)
			// The canceled caller does not wait for its releases.
			eventually(t, "no key or queue is left", func() bool {
				return m.held("a") == 0 && m.held("b") == 0 && client.Queues() == 0
			})
		})
	}
}

func TestAcquireAllSendsNothingBehindAnotherCallerOfItsClient(t *testing.T) {
	m, client := clientInMemory(t)
	mustAcquire(t, client, "b")

	_, err := client.AcquireAll(t.Context(), []string{"a", "b", "c"}, redlock.WithMaxWait(0))

	require.ErrorIs(t, err, redlock.ErrHeld)
	assertSent(t, m, transport.OpAcquire, "b", "a")
}

// The callers list overlapping names in opposite orders, which would deadlock unless AcquireAll sorted
// them.
func TestAcquireAllNeverDeadlocks(t *testing.T) {
	c := startMasters(t, 3)
	clients := []*redlock.Client{c.client(), c.client()}
	sections := map[string]*criticalSection{"a": {}, "b": {}, "c": {}}

	var callers sync.WaitGroup
	for i, names := range [][]string{{"a", "b", "c"}, {"c", "b", "a"}, {"b", "c"}, {"c", "a"}} {
		callers.Go(func() {
			for range 8 {
				ls, err := clients[i%2].AcquireAll(bounded(t), names)
				if !assert.NoError(t, err) {
					return
				}
				for _, l := range ls.Locks() {
					sections[l.Name()].enter(t, l)
				}
				assert.NoError(t, ls.Extend(bounded(t)))
				assert.NoError(t, ls.Release(bounded(t)))
			}
		})
	}
	callers.Wait()

	c.awaitFree()
}

func TestAcquireAllCancelsItsContextWhenAnyLockIsLost(t *testing.T) {
	type key struct{}
	m := newMemoryMasters(5)
	ctx, cancel := context.WithCancel(context.WithValue(t.Context(), key{}, "value"))
	ls := mustAcquireAll(t, ctx, m.client(t), "a", "b", "c")

	// The context keeps the caller's values, but ignores the caller's cancellation.
	cancel()
	require.NoError(t, ls.Context().Err())
	assert.Equal(t, "value", ls.Context().Value(key{}), "the context's value")

	m.clock.Advance(time.Second)
	m.put("b", "rival", 0, 1, 2)
	require.ErrorIs(t, ls.Extend(t.Context()), redlock.ErrLost)
	assert.Equal(t, defaultLease, ls.Lock("a").Remaining())
	assert.Zero(t, ls.Remaining())
	assert.Equal(t, defaultLease, ls.Lock("c").Remaining())

	<-ls.Context().Done()
	lost := ls.Lock("b").Err()
	assert.Same(t, lost, context.Cause(ls.Context()))
	assert.Same(t, lost, ls.Err())

	require.ErrorIs(t, ls.Release(t.Context()), redlock.ErrLost)
	m.assertKeyCount(t, "a", 0)
	m.assertKeyCount(t, "c", 0)
}

func TestAcquireAllFailsWhenALeaseExpires(t *testing.T) {
	t.Run("while it waits for the next lock", inBubble(func(t *testing.T) {
		m := newMemoryMasters(5)
		m.put("b", "rival", 0, 1, 2)
		client := m.client(t)

		_, err := m.measure(t, redlock.DefaultRetryMax, func() error {
			return errorOf(client.AcquireAll(context.Background(), []string{"a", "b"}))
		})

		requireOnlyError(t, err, redlock.ErrExpired)
	}))

	t.Run("while the last lock is granted", func(t *testing.T) {
		m := newMemoryMasters(5)
		// Each grant takes a third of the TTL, so "a" expires before "d" is granted.
		m.before = beforeOp(transport.OpAcquire, func() { m.clock.Advance(20 * time.Second) })
		client := m.client(t, redlock.WithTTL(time.Minute), redlock.WithMasterTimeout(time.Minute/2))

		_, err := client.AcquireAll(t.Context(), []string{"a", "b", "c", "d"})

		require.ErrorIs(t, err, redlock.ErrExpired)
		eventually(t, "all locks are free", func() bool { return m.held("a")+m.held("b")+m.held("c")+m.held("d") == 0 })
	})
}

func TestAcquireAllExtendsTheFirstLocksWhileItWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemoryMasters(5)
		m.put("b", "rival", 0, 1, 2)
		client := m.client(t, redlock.WithAutoExtend(time.Hour))
		acquired := make(chan *redlock.Locks, 1)
		go func() {
			ls, err := client.AcquireAll(context.Background(), []string{"a", "b"})
			assert.NoError(t, err)
			acquired <- ls
		}()

		// pass advances the clock until ok returns true, checking the first lock at every step.
		pass := func(what string, ok func() bool) {
			t.Helper()
			m.advanceUntil(t, what, redlock.DefaultRetryMax/10, func() bool {
				require.Greater(t, m.timeLeft(0, "a"), redlock.DefaultTTL/2, "TTL of the first lock")
				return ok()
			})
		}

		pass("three leases have passed", func() bool { return m.clock.Now().Boot > 3*redlock.DefaultTTL })
		m.deleteKey("b", 0, 1, 2)
		pass("AcquireAll returns", func() bool { return len(acquired) > 0 })

		ls := <-acquired
		require.NotNil(t, ls)
		require.NoError(t, ls.Err())
	})
}

func TestAcquireAllReentersTheLocksOfItsContext(t *testing.T) {
	m, client := clientInMemory(t, redlock.WithReentrant())
	outer := mustAcquireAll(t, t.Context(), client, "b", "a")

	inner := mustAcquireAll(t, outer.Context(), client, "c", "b")
	assert.Equal(t, outer.Lock("b").Token(), inner.Lock("b").Token())
	mustRelease(t, mustTryAcquire(t, inner.Context(), client, "a"))
	assertSent(t, m, transport.OpAcquire, "a", "b", "c")

	require.NoError(t, inner.Release(t.Context()))
	assertSent(t, m, transport.OpRelease, "c")
	require.NoError(t, outer.Err())
	require.NoError(t, outer.Context().Err())

	require.NoError(t, outer.Release(t.Context()))
	assertSent(t, m, transport.OpRelease, "c", "b", "a")
}

func TestAcquireAllRefusesInvalidArguments(t *testing.T) {
	m, client := clientInMemory(t)

	namesByMessage := map[string][]string{
		"no lock names": nil,
		"is empty":      {"a", ""},
		"twice":         {"a", "b", "a"},
		"513 bytes":     {"a", strings.Repeat("x", 513)},
		`":fence"`:      {"a", "z:fence"},
	}
	for message, names := range namesByMessage {
		_, err := client.AcquireAll(t.Context(), names)
		requireInvalid(t, err, message)
	}

	_, err := client.AcquireAll(nil, []string{"a"}) //lint:ignore SA1012 the nil context is under test
	requireInvalid(t, err, "context is nil")

	_, err = client.AcquireAll(t.Context(), []string{"a"}, redlock.WithTTL(0))
	requireInvalid(t, err, "TTL 0s")

	require.NoError(t, client.Close())
	_, err = client.AcquireAll(t.Context(), []string{"a"})
	require.ErrorIs(t, err, redlock.ErrClosed)

	assertNothingSent(t, m)
}

func TestAcquireAllHoldsOnlyEarlierNamesWhileItWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, client := clientInMemory(t, redlock.WithMaxWait(2*time.Second))
		m.put("c", "rival", 0, 1, 2)
		var begun, done journal
		trace := &redlock.Trace{Acquiring: func(_ context.Context, name string) func(redlock.Token, error) {
			begun.add("%s", name)
			return func(_ redlock.Token, err error) { done.add("%s granted=%t", name, err == nil) }
		}}
		m.clock.AfterFunc(time.Second, func() { // halfway through the wait for "c"
			for name, want := range map[string]int{"a": 5, "b": 5, "d": 0, "e": 0} {
				m.assertKeyCount(t, name, want)
			}
		})

		_, err := m.measure(t, 100*time.Millisecond, func() error {
			return errorOf(client.AcquireAll(t.Context(), []string{"e", "d", "c", "b", "a"}, redlock.WithTrace(trace)))
		})

		requireOnlyError(t, err, redlock.ErrHeld)
		m.assertKeyCount(t, "a", 0)
		m.assertKeyCount(t, "b", 0)
		begun.assertNewLines(t, "a", "b", "c", "d", "e")
		done.assertNewLines(t,
			"a granted=true", "b granted=true", "c granted=false", "d granted=false", "e granted=false")
	})
}

// The call waits 2 s for "b" and another 2 s for "c". Only the sum exceeds the maximum of 3 s.
func TestAcquireAllAppliesTheMaximumWaitToEachLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := redlocktest.New(t)
		mustAcquire(t, locks.NewClient(), "b", redlock.WithTTL(2*time.Second))
		mustAcquire(t, locks.NewClient(), "c", redlock.WithTTL(4*time.Second))

		_, err := locks.AcquireAll(t.Context(), []string{"a", "b", "c"}, redlock.WithMaxWait(3*time.Second))

		require.NoError(t, err)
	})
}

func TestAcquireAllStopsWaitingWhenItLosesAnyLock(t *testing.T) {
	for _, name := range []string{"a", "b", "c"} {
		t.Run(name, inBubble(func(t *testing.T) {
			locks, start := redlocktest.New(t), time.Now()
			locks.Steal("d")
			time.AfterFunc(time.Second, func() { locks.Expire(name) })

			_, err := locks.AcquireAll(t.Context(), []string{"a", "b", "c", "d"})

			requireOnlyError(t, err, redlock.ErrExpired)
			require.ErrorContains(t, err, fmt.Sprintf("%q", name))
			assert.Equal(t, time.Second, time.Since(start), "the wait")
			for _, acquired := range []string{"a", "b", "c"} {
				assert.Zero(t, locks.Holders(acquired), "holders of %q", acquired)
			}
		}))
	}
}

func TestAcquireAllKeepsNoHoldIfALaterHoldFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, client := clientInMemory(t, redlock.WithMinHold(time.Hour))
		m.fault = forLock("b", onlyForOp(transport.OpExtend, failOn(errRequestLost, 0, 1, 2)))

		_, err := m.measure(t, 250*time.Millisecond, func() error {
			return errorOf(client.AcquireAll(t.Context(), []string{"a", "b", "c"}))
		})

		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		for _, name := range []string{"a", "b", "c"} {
			m.assertKeyCount(t, name, 0)
		}
	})
}
