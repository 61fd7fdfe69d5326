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

	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// Most of these tests use five in-memory masters, so a rival's key or a fault on masters 0, 1 and 2
// denies the client its quorum. Unless a test sets another TTL, it is 10 s.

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

func TestAcquireAllKeepsNoLockIfItIsCanceled(t *testing.T) {
	tests := map[string]struct {
		rivalOn  []int // the masters on which a rival holds "c"
		silentOn []int // the masters that never receive a request for "c"
	}{
		"another client has the last lock":    {rivalOn: []int{0, 1, 2}},
		"no quorum answers for the last lock": {silentOn: []int{0, 1, 2}},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			m := newMemoryMasters(3)
			m.put("c", "rival", test.rivalOn...)
			m.fault = forLock("c", failOn(errRequestLost, test.silentOn...))
			ctx, cancel := context.WithCancel(bounded(t))
			defer cancel()
			cancelOnRefusal := &redlock.Trace{Refused: func(string, error) { cancel() }}
			client := m.client(t, redlock.WithTrace(cancelOnRefusal))

			ls, err := client.AcquireAll(ctx, []string{"a", "b", "c"})

			require.ErrorIs(t, err, context.Canceled)
			assert.Nil(t, ls)
			// A canceled call does not wait for its releases, so the test must.
			eventually(t, "a and b are free, and the client has no queue", func() bool {
				return m.held("a") == 0 && m.held("b") == 0 && client.Queues() == 0
			})
		})
	}
}

func TestAcquireAllKeepsNoLockIfACallbackPanics(t *testing.T) {
	traces := map[string]*redlock.Trace{
		"for each grant": {Granted: func(string, redlock.Token, time.Duration) { panic(errCaller) }},
		"for the last lock": {RoundStarted: func(op redlock.Op, name string) {
			if op == transport.OpAcquire && name == "c" {
				panic(errCaller)
			}
		}},
	}
	for name, trace := range traces {
		t.Run(name, func(t *testing.T) {
			m := newMemoryMasters(3)
			client := m.client(t, redlock.WithTrace(trace))

			ls, err := acquireAllAndRecover(bounded(t), client, "a", "b", "c")

			require.ErrorIs(t, err, errCaller)
			assert.Nil(t, ls)
			eventually(t, "a and b are free, and the client has no queue", func() bool {
				return m.held("a") == 0 && m.held("b") == 0 && client.Queues() == 0
			})
		})
	}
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

// The client knows that another of its callers holds "b". AcquireAll therefore sends no request for
// "b", or for "c", which sorts after it.
func TestAcquireAllSendsNothingBehindAnotherCallerOfItsClient(t *testing.T) {
	m, client := clientInMemory(t)
	mustAcquire(t, client, "b")
	assertSent(t, m, transport.OpAcquire, "b")

	_, err := client.AcquireAll(t.Context(), []string{"a", "b", "c"}, redlock.WithMaxWait(0))

	require.ErrorIs(t, err, redlock.ErrHeld)
	assertSent(t, m, transport.OpAcquire, "b", "a") // AcquireAll has added only "a"
}

// The callers list overlapping names in opposite orders, which would deadlock unless AcquireAll sorted
// them.
func TestAcquireAllNeverDeadlocks(t *testing.T) {
	c := startMasters(t, 3)
	clients := []*redlock.Client{c.client(), c.client()}
	sections := map[string]*criticalSection{"a": {}, "b": {}, "c": {}}
	namesByCaller := [][]string{
		{"a", "b", "c"},
		{"c", "b", "a"},
		{"b", "c"},
		{"c", "a"},
	}

	var callers sync.WaitGroup
	for caller, names := range namesByCaller {
		client := clients[caller%len(clients)]
		callers.Go(func() {
			for range 8 {
				ls, err := client.AcquireAll(bounded(t), names)
				if !assert.NoError(t, err) {
					return
				}
				for _, l := range ls.Locks() {
					sections[l.Name()].enter(t, l) // fails if the lock has a second holder
				}
				assert.NoError(t, ls.Extend(bounded(t)))
				assert.NoError(t, ls.Release(bounded(t)))
			}
		})
	}
	callers.Wait()

	c.awaitFree()
}

func TestAcquireAllKeepsTheCallersValuesButIgnoresALaterCancellation(t *testing.T) {
	type key struct{}
	m := newMemoryMasters(5)
	ctx, cancel := context.WithCancel(context.WithValue(t.Context(), key{}, "value"))
	ls := mustAcquireAll(t, ctx, m.client(t), "a", "b", "c")

	cancel()

	require.NoError(t, ls.Context().Err())
	assert.Equal(t, "value", ls.Context().Value(key{}))
}

// acquireAllAndLoseB acquires "a", "b" and "c". A second later a rival takes "b", which the client
// discovers when it extends the locks.
func acquireAllAndLoseB(t *testing.T) (*memoryMasters, *redlock.Locks) {
	t.Helper()
	m, client := clientInMemory(t)
	ctx, cancel := context.WithCancel(t.Context())
	ls := mustAcquireAll(t, ctx, client, "a", "b", "c")
	cancel() // must not affect the locks

	m.clock.Advance(time.Second)
	m.put("b", "rival", 0, 1, 2)
	require.ErrorIs(t, ls.Extend(t.Context()), redlock.ErrLost)
	return m, ls
}

func TestLocksExtendTheOtherLocksWhenOneIsLost(t *testing.T) {
	_, ls := acquireAllAndLoseB(t)

	assert.Equal(t, defaultLease, ls.Lock("a").Remaining())
	assert.Equal(t, defaultLease, ls.Lock("c").Remaining())
	assert.Zero(t, ls.Remaining(), "the set as a whole is no longer valid")
}

func TestAcquireAllCancelsItsContextWhenAnyLockIsLost(t *testing.T) {
	_, ls := acquireAllAndLoseB(t)

	<-ls.Context().Done()
	lost := ls.Lock("b").Err()
	assert.Same(t, lost, context.Cause(ls.Context()))
	assert.Same(t, lost, ls.Err())
}

func TestLocksReleaseTheOtherLocksWhenOneIsLost(t *testing.T) {
	m, ls := acquireAllAndLoseB(t)

	err := ls.Release(t.Context())

	require.ErrorIs(t, err, redlock.ErrLost)
	m.assertKeyCount(t, "a", 0)
	m.assertKeyCount(t, "c", 0)
}

func TestAcquireAllFailsWhenALeaseExpires(t *testing.T) {
	t.Run("while it waits for the next lock", inBubble(func(t *testing.T) {
		m := newMemoryMasters(5)
		m.put("b", "rival", 0, 1, 2)
		client := m.client(t)

		// The rival never releases "b", so the call waits until the lease of "a" expires.
		err := m.advanceDuringCall(t, redlock.DefaultRetryMax, func() error {
			return errorOf(client.AcquireAll(context.Background(), []string{"a", "b"}))
		})

		requireOnlyError(t, err, redlock.ErrExpired)
	}))

	t.Run("while the last lock is granted", func(t *testing.T) {
		m := newMemoryMasters(5)
		const ttl = time.Minute
		const timePerGrant = ttl / 3 // so "a" expires before "d" is granted
		m.before = beforeOp(transport.OpAcquire, func() { m.clock.Advance(timePerGrant) })
		client := m.client(t, redlock.WithTTL(ttl), redlock.WithMasterTimeout(ttl/2))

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

		// requireExtendedUntil advances the clock until done returns true. At every step, "a" must have
		// more than half of its TTL left.
		requireExtendedUntil := func(what string, done func() bool) {
			t.Helper()
			m.advanceUntil(t, what, redlock.DefaultRetryMax/10, func() bool {
				require.Greater(t, m.timeLeft(0, "a"), redlock.DefaultTTL/2, "TTL of the first lock")
				return done()
			})
		}

		requireExtendedUntil("three TTLs have passed", func() bool { return m.clock.Now().Boot > 3*redlock.DefaultTTL })
		m.deleteKey("b", 0, 1, 2) // the rival releases its lock
		requireExtendedUntil("AcquireAll returns", func() bool { return len(acquired) > 0 })

		ls := <-acquired
		require.NotNil(t, ls)
		require.NoError(t, ls.Err())
	})
}

func TestAcquireAllReentersTheLocksOfItsContext(t *testing.T) {
	m, client := clientInMemory(t, redlock.WithReentrant())
	outer := mustAcquireAll(t, t.Context(), client, "b", "a")

	// The nested calls reenter "b" and "a", so the masters are asked only once for each lock.
	inner := mustAcquireAll(t, outer.Context(), client, "c", "b")
	assert.Equal(t, outer.Lock("b").Token(), inner.Lock("b").Token())
	mustRelease(t, mustTryAcquire(t, inner.Context(), client, "a"))
	assertSent(t, m, transport.OpAcquire, "a", "b", "c")

	// Releasing the inner set frees only "c", because the outer set still holds "b".
	require.NoError(t, inner.Release(t.Context()))
	assertSent(t, m, transport.OpRelease, "c")
	require.NoError(t, outer.Err())
	require.NoError(t, outer.Context().Err())

	require.NoError(t, outer.Release(t.Context()))
	assertSent(t, m, transport.OpRelease, "c", "b", "a")
}

func TestAcquireAllRefusesInvalidArguments(t *testing.T) {
	tests := map[string]struct {
		names       []string
		opts        []redlock.Option
		wantMessage string
	}{
		"no names":        {names: nil, wantMessage: "no lock names"},
		"empty name":      {names: []string{"a", ""}, wantMessage: "is empty"},
		"duplicate name":  {names: []string{"a", "b", "a"}, wantMessage: "twice"},
		"name too long":   {names: []string{"a", strings.Repeat("x", 513)}, wantMessage: "513 bytes"},
		"reserved suffix": {names: []string{"a", "z:fence"}, wantMessage: `":fence"`},
		"invalid option":  {names: []string{"a"}, opts: []redlock.Option{redlock.WithTTL(0)}, wantMessage: "TTL 0s"},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			m, client := clientInMemory(t)

			_, err := client.AcquireAll(t.Context(), test.names, test.opts...)

			requireInvalid(t, err, test.wantMessage)
			assertNothingSent(t, m)
		})
	}
}

func TestAcquireAllRefusesANilContext(t *testing.T) {
	m, client := clientInMemory(t)

	_, err := client.AcquireAll(nil, []string{"a"}) //lint:ignore SA1012 the nil context is under test

	requireInvalid(t, err, "context is nil")
	assertNothingSent(t, m)
}

func TestAcquireAllFailsOnAClosedClient(t *testing.T) {
	m, client := clientInMemory(t)
	require.NoError(t, client.Close())

	_, err := client.AcquireAll(t.Context(), []string{"a"})

	require.ErrorIs(t, err, redlock.ErrClosed)
	assertNothingSent(t, m)
}

// AcquireAll tries all five names at once, but must give back "d" and "e" before it waits for "c".
// Otherwise it would deadlock with a holder of "c" that needs them next.
func TestAcquireAllHoldsOnlyEarlierNamesWhileItWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const maxWait = 2 * time.Second
		m, client := clientInMemory(t, redlock.WithMaxWait(maxWait))
		m.put("c", "rival", 0, 1, 2)
		var begun, done journal
		trace := &redlock.Trace{Acquiring: func(_ context.Context, name string) func(redlock.Token, error) {
			begun.add("%s", name)
			return func(_ redlock.Token, err error) { done.add("%s granted=%t", name, err == nil) }
		}}
		m.clock.AfterFunc(maxWait/2, func() { // while the call waits for "c"
			m.assertKeyCount(t, "a", 5)
			m.assertKeyCount(t, "b", 5)
			m.assertKeyCount(t, "d", 0)
			m.assertKeyCount(t, "e", 0)
		})

		err := m.advanceDuringCall(t, 100*time.Millisecond, func() error {
			return errorOf(client.AcquireAll(t.Context(), []string{"e", "d", "c", "b", "a"}, redlock.WithTrace(trace)))
		})

		requireOnlyError(t, err, redlock.ErrHeld)
		m.assertKeyCount(t, "a", 0)
		m.assertKeyCount(t, "b", 0)

		// The trace sees each name once. A lock that was given back does not count as granted.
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
			locks.Steal("d") // the call has to wait for its last lock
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

// A minimum hold keeps a lock's keys even after its release. AcquireAll places the holds last, by
// extending each key, so losing the extensions of "b" makes that hold fail. The other locks must then
// be freed at once, and not after an hour.
func TestAcquireAllKeepsNoHoldIfALaterHoldFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, client := clientInMemory(t, redlock.WithMinHold(time.Hour))
		m.fault = forLock("b", onlyForOp(transport.OpExtend, failOn(errRequestLost, 0, 1, 2)))

		err := m.advanceDuringCall(t, 250*time.Millisecond, func() error {
			return errorOf(client.AcquireAll(t.Context(), []string{"a", "b", "c"}))
		})

		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		for _, name := range []string{"a", "b", "c"} {
			m.assertKeyCount(t, name, 0)
		}
	})
}

// mustAcquireAll acquires several locks.
func mustAcquireAll(t testing.TB, ctx context.Context, client *redlock.Client, names ...string) *redlock.Locks {
	t.Helper()
	ls, err := client.AcquireAll(ctx, names)
	require.NoError(t, err)
	return ls
}

// advanceDuringCall advances the masters' clock in steps until call returns, and returns its
// error. It works only inside synctest.Test.
func (m *memoryMasters) advanceDuringCall(t testing.TB, step time.Duration, call func() error) error {
	t.Helper()
	_, err := m.measure(t, step, call)
	return err
}

// assertSent checks for which locks an operation has been sent since the test began, and in which
// order.
func assertSent(t *testing.T, m *memoryMasters, op transport.Op, want ...string) {
	t.Helper()
	var names []string
	for _, r := range m.requests(op) {
		names = append(names, r.Name)
	}
	assert.Equal(t, want, names, "locks in %v requests", op)
}

func TestAcquireAllSendsNothingForALockAfterItIsCanceled(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	m, client := clientInMemory(t, redlock.WithTrace(&redlock.Trace{
		Acquiring: func(context.Context, string) func(redlock.Token, error) {
			cancel()
			return func(redlock.Token, error) {}
		},
	}))

	_, err := client.AcquireAll(ctx, []string{"a", "b"})

	assert.ErrorIs(t, err, context.Canceled)
	assert.Empty(t, m.requests())
}
