package redlock_test

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/servers/masters/proxy"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
)

// Unless a test says otherwise, there are five masters, so three are a quorum. defaultLease is the default TTL of
// 10 s minus the allowance for clock drift. A handle is one of the Locks that reentrant calls return for the same
// grant.

// childContext returns a child context. Unlike a lock's own context, it does not check the lease when it is read, so it
// shows whether the parent has been canceled.
func childContext(t *testing.T, parent context.Context) context.Context {
	t.Helper()
	ctx, cancel := context.WithCancel(parent)
	t.Cleanup(cancel)
	return ctx
}

func TestContextIsCanceledWhenTheLeaseExpires(t *testing.T) {
	m, l := lockInMemory(t)

	m.clock.Advance(defaultLease - time.Nanosecond)
	assert.NoError(t, l.Context().Err())
	assert.NoError(t, l.Err())
	assert.Equal(t, time.Nanosecond, l.Remaining())

	m.clock.Advance(time.Nanosecond)
	assert.Error(t, l.Context().Err())
	assert.Zero(t, l.Remaining())
	require.ErrorIs(t, context.Cause(l.Context()), redlock.ErrExpired)

	m.clock.StepWall(-time.Hour)
	require.ErrorIs(t, l.Err(), redlock.ErrExpired, "a clock jump must not revive the lease")
	assert.Empty(t, m.requests(transport.OpExtend))
}

// The time that the Granted callback takes is part of the lease, so it must not postpone the cancellation.
func TestContextIsCanceledOnTimeDespiteASlowCallback(t *testing.T) {
	tests := map[string]struct{ callbackTakes, wantLeft time.Duration }{
		"part of the lease":      {callbackTakes: time.Second, wantLeft: defaultLease - time.Second},
		"almost the whole lease": {callbackTakes: defaultLease - time.Nanosecond, wantLeft: time.Nanosecond},
		"the whole lease":        {callbackTakes: defaultLease, wantLeft: 0},
		"longer than the lease":  {callbackTakes: time.Hour, wantLeft: 0},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			m := newMemoryMasters(5)
			l := mustAcquire(t, m.client(t), "lock", redlock.WithTrace(&redlock.Trace{
				Granted: func(string, redlock.Token, time.Duration) { m.clock.Advance(test.callbackTakes) },
			}))
			ctx := childContext(t, l.Context())

			if test.wantLeft > 0 {
				require.NoError(t, ctx.Err())
				m.clock.Advance(test.wantLeft)
			}
			require.ErrorIs(t, context.Cause(ctx), redlock.ErrExpired)
		})
	}
}

// A pausingClock simulates a process pause just before the next timer is set.
type pausingClock struct {
	*clock.Virtual
	pause time.Duration // reset to zero once the pause has happened
}

func (c *pausingClock) AfterFunc(d time.Duration, f func()) func() bool {
	if d > 0 {
		pause := c.pause
		c.pause = 0
		c.Advance(pause)
	}
	return c.Virtual.AfterFunc(d, f)
}

func TestContextIsCanceledOnTimeAfterAPauseBeforeItsTimerIsSet(t *testing.T) {
	m := newMemoryMasters(5)
	const pause = 5 * time.Second
	pausing := &pausingClock{Virtual: m.clock, pause: pause}
	l := mustAcquire(t, m.client(t, redlock.WithClock(pausing)), "lock")
	ctx := childContext(t, l.Context())
	require.Zero(t, pausing.pause, "the client must have set a timer")

	m.clock.Advance(defaultLease - pause - time.Nanosecond)
	require.NoError(t, ctx.Err())

	m.clock.Advance(time.Nanosecond)
	require.ErrorIs(t, context.Cause(ctx), redlock.ErrExpired)
}

// A stalledClock runs no timer until fire is called, like a process that has just resumed after a pause.
type stalledClock struct {
	*clock.Virtual
	mu  sync.Mutex
	due []func()
}

func (c *stalledClock) AfterFunc(d time.Duration, f func()) func() bool {
	if d <= 0 {
		return c.Virtual.AfterFunc(d, f)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.due = append(c.due, f)
	return func() bool { return false }
}

// fire runs all timers that were set since its last call.
func (c *stalledClock) fire() {
	c.mu.Lock()
	due := c.due
	c.due = nil
	c.mu.Unlock()
	for _, f := range due {
		f()
	}
}

// No timer runs in this test, so a context must check the lease whenever it is read. Three contexts depend on the
// same lease. Whichever of them is read first, and by whichever method, all must report the expiry.
func TestContextIsDoneAfterAPauseEvenBeforeTimersRun(t *testing.T) {
	tests := map[string]func(ctx context.Context) error{
		"Err":   func(ctx context.Context) error { return ctx.Err() },
		"Cause": context.Cause,
		"Done": func(ctx context.Context) error {
			select {
			case <-ctx.Done():
				return context.Cause(ctx)
			default:
				return nil
			}
		},
	}
	owners := []string{"lock", "reentrant handle", "set"}
	for method, read := range tests {
		for _, readFirst := range owners {
			t.Run(method+"/"+readFirst, func(t *testing.T) {
				m := newMemoryMasters(5)
				client := m.client(t, redlock.WithClock(&stalledClock{Virtual: m.clock}), redlock.WithReentrant())
				l := mustAcquire(t, client, "lock")
				contexts := map[string]context.Context{
					"lock":             l.Context(),
					"reentrant handle": mustTryAcquire(t, l.Context(), client, "lock").Context(),
					"set":              mustAcquireAll(t, l.Context(), client, "lock", "other").Context(),
				}
				derived := childContext(t, contexts[readFirst])

				m.clock.Advance(defaultLease - time.Nanosecond)
				for _, owner := range owners {
					require.NoError(t, read(contexts[owner]), owner)
				}

				m.clock.Advance(time.Nanosecond)
				assert.Error(t, read(contexts[readFirst]))
				for _, owner := range owners {
					require.ErrorIs(t, context.Cause(contexts[owner]), redlock.ErrExpired, owner)
				}
				require.ErrorIs(t, context.Cause(derived), redlock.ErrExpired)
			})
		}
	}
}

// A caller may hold a mutex that its callbacks need too. So even if Err is the first to notice the expiry, it must
// leave the Lost callback to the timer.
func TestErrRunsNoCallback(t *testing.T) {
	m := newMemoryMasters(5)
	late := &stalledClock{Virtual: m.clock}
	lost := 0
	l := mustAcquire(t, m.client(t, redlock.WithClock(late)), "lock", redlock.WithTrace(&redlock.Trace{
		Lost: func(string, error) { lost++ },
	}))

	m.clock.Advance(defaultLease)
	require.ErrorIs(t, l.Err(), redlock.ErrExpired)
	require.ErrorIs(t, context.Cause(l.Context()), redlock.ErrExpired)
	assert.Zero(t, lost, "traced losses")

	late.fire()
	late.fire() // the loss must still be traced only once
	assert.Equal(t, 1, lost, "traced losses")
}

// The callback blocks until the context is done, so the wrong order would deadlock.
func TestContextIsCanceledBeforeACallbackSeesTheLoss(t *testing.T) {
	m := newMemoryMasters(5)
	ended := make(chan struct{})
	l := mustAcquire(t, m.client(t), "lock", redlock.WithTrace(&redlock.Trace{
		MasterAnswered: func(op transport.Op, _ string, _ int, _ time.Duration, _ error) {
			if op == transport.OpExtend {
				<-ended
			}
		},
	}))
	context.AfterFunc(l.Context(), func() { close(ended) })
	m.clock.Advance(time.Second)
	m.put("lock", "rival", 0, 1, 2)

	require.ErrorIs(t, l.Extend(t.Context()), redlock.ErrLost)
}

// Another client may get the lock as soon as the release arrives, so the work must be canceled first.
func TestReleaseCancelsAllContextsBeforeItIsSent(t *testing.T) {
	m, client := clientInMemory(t, redlock.WithReentrant())
	// Releasing the outer handle cancels its context but sends nothing, because the inner handle still holds "a".
	outer := mustAcquire(t, client, "a")
	inner := mustTryAcquire(t, outer.Context(), client, "a")
	mustRelease(t, outer)
	require.ErrorIs(t, context.Cause(childContext(t, outer.Context())), redlock.ErrReleased)

	// The set reenters "a" and acquires "b".
	both := mustAcquireAll(t, inner.Context(), client, "a", "b")
	innerWork := childContext(t, inner.Context())
	contextsByLock := map[string][]context.Context{
		"a": {
			innerWork,
			childContext(t, both.Context()),
			childContext(t, both.Lock("a").Context()),
		},
		"b": {childContext(t, both.Context()), childContext(t, both.Lock("b").Context())},
	}
	assertContextsAreCanceled := func(r request) {
		for i, ctx := range contextsByLock[r.Name] {
			assert.Error(t, ctx.Err(), "%v of %s is sent while context %d is valid", r.Op, r.Name, i)
		}
	}
	m.before = assertContextsAreCanceled // runs just before a request reaches the masters

	// The set sends only the release of "b". That of "a" follows with its last handle.
	require.NoError(t, both.Release(t.Context()))
	require.NoError(t, innerWork.Err())

	mustRelease(t, inner)
	assertSent(t, m, transport.OpRelease, "b", "a")
}

func TestContextNeedsNoGoroutineForDerivedContexts(t *testing.T) {
	m, l := lockInMemory(t)
	before := runtime.NumGoroutine()

	var derived []context.Context
	for range 1000 {
		derived = append(derived, childContext(t, l.Context()))
	}
	assert.Less(t, runtime.NumGoroutine()-before, len(derived), "new goroutines")

	m.clock.Advance(defaultLease)
	for _, ctx := range derived {
		require.ErrorIs(t, context.Cause(ctx), redlock.ErrExpired)
	}
}

func TestContextInheritsValuesAlwaysButCancellationOnlyInDoAndLead(t *testing.T) {
	type key struct{}
	wantDone := map[string]bool{"Do": true, "Lead": true}
	for name, call := range lockingCalls {
		t.Run(name, inBubble(func(t *testing.T) {
			_, client := clientInMemory(t)
			ctx, cancel := context.WithTimeout(context.WithValue(t.Context(), key{}, "value"), time.Second)
			defer cancel()

			err := call(ctx, client, func(l *redlock.Lock) {
				assert.Equal(t, "value", l.Context().Value(key{}), "the caller's value")
				time.Sleep(2 * time.Second) // past the caller's deadline
				assert.Equal(t, wantDone[name], l.Context().Err() != nil, "the context is done")
				require.NoError(t, l.Err())
			})

			assert.NoError(t, err)
		}))
	}
}

func TestReleaseDeletesOnlyItsOwnKey(t *testing.T) {
	c := startMasters(t, 5)
	client := c.client()
	l, other := mustAcquire(t, client, "lock"), mustAcquire(t, client, "another lock")
	c.awaitAcquire("another lock")

	mustRelease(t, l)

	eventually(t, "the key is deleted", func() bool { return c.held("lock") == 0 })
	assert.Equal(t, 5, c.held("another lock"), "masters with the other lock")
	assert.Zero(t, l.Remaining())
	requireOnlyError(t, l.Err(), redlock.ErrReleased)
	requireOnlyError(t, context.Cause(l.Context()), redlock.ErrReleased)
	requireOnlyError(t, l.Release(bounded(t)), redlock.ErrReleased)

	mustRelease(t, other)
	c.awaitFree()
}

func TestReleaseReturnsAnErrorIfTheLeaseHasExpired(t *testing.T) {
	tests := map[string]func(m *memoryMasters){
		"by the client's clock": func(m *memoryMasters) { m.clock.Advance(redlock.DefaultTTL + time.Millisecond) },
		"on the masters":        func(m *memoryMasters) { m.deleteOnAll("lock") },
	}
	for name, end := range tests {
		t.Run(name, func(t *testing.T) {
			m, l := lockInMemory(t)
			end(m)

			require.ErrorIs(t, l.Release(t.Context()), redlock.ErrExpired)
			require.ErrorIs(t, l.Release(t.Context()), redlock.ErrReleased)
		})
	}
}

func TestReleaseInTheBackgroundReturnsAnErrorIfTheLeaseHasExpired(t *testing.T) {
	m := newMemoryMasters(5)
	l, err := m.client(t).Acquire(t.Context(), "lock", redlock.WithBackgroundRelease())
	require.NoError(t, err)
	m.clock.Advance(redlock.DefaultTTL + time.Millisecond)

	require.ErrorIs(t, l.Release(t.Context()), redlock.ErrExpired)
}

// A release that finds no quorum invalidates the lock, but the caller may repeat it until it has succeeded once.
func TestReleaseMayBeCalledAgainAfterAFailure(t *testing.T) {
	t.Run("the replies are lost", func(t *testing.T) {
		c := startMasters(t, 5)
		inVirtualTime(t, func(t *testing.T, n *virtualNetwork) {
			l := mustAcquire(t, n.client(n.clients(c.addrs()...), redlock.WithMasterTimeout(time.Second)), "lock")
			synctest.Wait()

			n.stall(c.addrs()[:3]...)
			requireOnlyError(t, l.Release(bounded(t)), redlock.ErrNoQuorum)
			require.ErrorIs(t, l.Err(), redlock.ErrReleased)

			n.endStall()
			time.Sleep(time.Millisecond)
			mustRelease(t, l)
			require.ErrorIs(t, l.Release(bounded(t)), redlock.ErrReleased)
		})
		c.assertNoLockKeys()
	})

	t.Run("masters are killed", func(t *testing.T) {
		c := startMasters(t, 5)
		l := mustAcquire(t, c.connect(), "lock")
		c.settle()

		c.kill(0, 1, 2)
		requireOnlyError(t, l.Release(bounded(t)), redlock.ErrNoQuorum)
		require.ErrorIs(t, l.Err(), redlock.ErrReleased)

		c.restart(0, 1, 2)
		mustRelease(t, l)
		require.ErrorIs(t, l.Release(bounded(t)), redlock.ErrReleased)
		c.awaitFree()
	})
}

// Some masters stall for so long that they miss the first release. If two stall, the client releases a lock. If
// three stall, it rolls back a failed attempt.
func TestReleaseReachesMastersThatWereStopped(t *testing.T) {
	const timeout = 300 * time.Millisecond
	c := startMasters(t, 5)
	addrs := c.addrs()
	tests := map[string]struct {
		stopped   []string
		wantGrant bool
	}{
		"lock":    {stopped: addrs[3:], wantGrant: true},
		"attempt": {stopped: addrs[:3], wantGrant: false},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			c := c.forTest(t)
			inVirtualTime(t, func(t *testing.T, n *virtualNetwork) {
				var missed atomic.Int32
				countMissed := func(_ int, call *transport.Call) {
					if call.Op == transport.OpRelease && call.Reply.Err != nil {
						missed.Add(1)
					}
				}
				ignoreCall := func(int, *transport.Call) {}
				client := observedClient(t, n.clients(addrs...), ignoreCall, countMissed,
					redlock.WithMasterTimeout(timeout), redlock.WithClock(clock.Runtime()))
				acquireExtendRelease(t, client, "warm")
				synctest.Wait()

				// The acquire arrives, but its timeout closes the connection, and new ones stall in the handshake.
				n.stall(test.stopped...)
				if test.wantGrant {
					mustRelease(t, mustAcquire(t, client, name))
				} else {
					mustFailToAcquire(t, client, name, redlock.ErrNoQuorum)
				}
				time.Sleep(10 * timeout)
				assert.GreaterOrEqual(t, int(missed.Load()), len(test.stopped), "missed releases")

				n.endStall()
				time.Sleep(10 * time.Second) // the client retries the releases
			})

			// Every master has run the acquire, and the TTL is hours, so only a release can have deleted the keys.
			c.awaitAcquire(name)
			c.assertNoLockKeys()
		})
	}
}

func TestReleaseSucceedsOnceAmongConcurrentCalls(t *testing.T) {
	const callers = 10
	_, l := lockInMemory(t)
	errs := make(chan error)

	for range callers {
		go func() { errs <- l.Release(context.Background()) }()
	}

	succeeded := 0
	for range callers {
		if err := <-errs; err == nil {
			succeeded++
		} else {
			require.ErrorIs(t, err, redlock.ErrReleased)
		}
	}
	assert.Equal(t, 1, succeeded, "successful calls")
}

func TestReleaseInterruptsAPendingExtend(t *testing.T) {
	c := startMasters(t, 5)
	proxies, clients := c.proxied()
	sent := make(chan struct{}, 1)
	trace := &redlock.Trace{RoundStarted: func(op transport.Op, _ string) {
		if op == transport.OpExtend {
			sent <- struct{}{}
		}
	}}
	l := mustAcquire(t, newClient(t, clients), "lock", redlock.WithTrace(trace))
	c.awaitAcquire("lock")
	for _, p := range proxies {
		p.Hold(proxy.Replies)
	}

	// The proxies withhold all replies, so Extend can return only because Release interrupts it.
	extended, released := make(chan error), make(chan error)
	go func() { extended <- l.Extend(context.Background()) }()
	<-sent
	go func() { released <- l.Release(context.Background()) }()
	require.ErrorIs(t, <-extended, redlock.ErrReleased)

	for _, p := range proxies {
		p.Release(proxy.Replies)
	}
	require.NoError(t, <-released)
	c.awaitFree()
}

// Release cancels the lock's own context, which must not stop it from waiting for the masters.
func TestReleaseWaitsUnderTheLocksOwnContext(t *testing.T) {
	c := startMasters(t, 5)
	client := c.client()
	l := mustAcquire(t, client, "lock")

	require.NoError(t, l.Release(l.Context()))
	c.awaitFree()

	// Under any other canceled context, Release may return early, but it still frees the lock.
	l = mustAcquire(t, client, "lock")
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	if err := l.Release(canceled); err != nil {
		require.ErrorIs(t, err, context.Canceled)
	}
	c.awaitFree()
	require.ErrorIs(t, l.Release(bounded(t)), redlock.ErrReleased)
}

func TestReentrantLockIsExtendedByTheTTLOfTheFirstCall(t *testing.T) {
	m, client := clientInMemory(t, redlock.WithReentrant())
	outer := mustAcquire(t, client, "lock")
	inner, err := client.Acquire(outer.Context(), "lock", redlock.WithTTL(time.Hour))
	require.NoError(t, err)

	m.clock.Advance(time.Second)
	require.NoError(t, inner.Extend(t.Context()))
	assert.Equal(t, defaultLease, outer.Remaining())

	mustRelease(t, outer)
	mustRelease(t, inner)
	m.assertKeyCount(t, "lock", 0)
}

func TestReleaseDeletesAReentrantLockWithItsLastHandle(t *testing.T) {
	m, client := clientInMemory(t, redlock.WithReentrant())
	outer := mustAcquire(t, client, "lock")
	inner := mustTryAcquire(t, outer.Context(), client, "lock")
	innermost := mustTryAcquire(t, inner.Context(), client, "lock")
	assert.Equal(t, outer.Token(), inner.Token())
	assert.Equal(t, outer.Token(), innermost.Token())

	for _, l := range []*redlock.Lock{outer, innermost} { // in any order
		mustRelease(t, l)

		assert.ErrorIs(t, l.Release(t.Context()), redlock.ErrReleased)
		assert.ErrorIs(t, l.Extend(t.Context()), redlock.ErrReleased)
		assert.ErrorIs(t, l.Err(), redlock.ErrReleased)
		assert.ErrorIs(t, context.Cause(l.Context()), redlock.ErrReleased)
		assert.Zero(t, l.Remaining())

		assert.Equal(t, defaultLease, inner.Remaining())
		assert.NoError(t, inner.Err())
		assert.NoError(t, inner.Context().Err())
		m.assertKeyCount(t, "lock", 5)
	}

	require.NoError(t, inner.Extend(t.Context()))
	mustRelease(t, inner)
	require.ErrorIs(t, context.Cause(inner.Context()), redlock.ErrReleased)
	m.assertKeyCount(t, "lock", 0)
}

// Four nested calls of Do acquire and release the lock only once. After an inner call has returned, the lock must
// still be valid for the call around it.
func TestDoSharesTheLockOfItsContext(t *testing.T) {
	m, client := clientInMemory(t, redlock.WithReentrant())
	depth := 0
	var nest func(ctx context.Context, l *redlock.Lock) error
	nest = func(ctx context.Context, l *redlock.Lock) error {
		depth++
		if depth < 4 {
			require.NoError(t, client.Do(ctx, "lock", nest))
		}
		require.NoError(t, l.Err())
		require.NoError(t, ctx.Err())
		return nil
	}

	require.NoError(t, client.Do(t.Context(), "lock", nest))

	assert.Equal(t, 4, depth)
	assertSent(t, m, transport.OpAcquire, "lock")
	assertSent(t, m, transport.OpRelease, "lock")
}

func TestAcquireReentersOnlyItsOwnLock(t *testing.T) {
	m := newMemoryMasters(5)
	client, reentrant := m.client(t), m.client(t, redlock.WithReentrant())
	l := mustAcquire(t, client, "lock")

	_, err := client.TryAcquire(l.Context(), "lock")
	require.ErrorIs(t, err, redlock.ErrHeld, "without WithReentrant")
	_, err = reentrant.TryAcquire(t.Context(), "lock")
	require.ErrorIs(t, err, redlock.ErrHeld, "an unrelated context")
	_, err = reentrant.TryAcquire(l.Context(), "lock")
	require.ErrorIs(t, err, redlock.ErrHeld, "another client's lock")

	// Another name is a new lock, whose context still carries the first one.
	other, err := client.TryAcquire(l.Context(), "another lock", redlock.WithReentrant())
	require.NoError(t, err)
	inner, err := client.TryAcquire(other.Context(), "lock", redlock.WithReentrant())
	require.NoError(t, err)

	// The three handles cause only two releases, because inner has reentered l.
	mustRelease(t, inner)
	mustRelease(t, other)
	mustRelease(t, l)
	assertSent(t, m, transport.OpRelease, "another lock", "lock")
}

func TestAcquireDoesNotReenterALockThatIsNoLongerHeld(t *testing.T) {
	release := func(_ *memoryMasters, l *redlock.Lock) { assert.NoError(t, l.Release(bounded(t))) }
	tests := map[string]struct {
		end  func(*memoryMasters, *redlock.Lock)
		want error
	}{
		"released": {end: release, want: redlock.ErrReleased},
		"expired":  {end: loseLockWith[redlock.ErrExpired], want: redlock.ErrExpired},
		"lost":     {end: loseLockWith[redlock.ErrLost], want: redlock.ErrLost},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			m, client := clientInMemory(t, redlock.WithReentrant())
			l := mustAcquire(t, client, "lock")
			test.end(m, l)
			sent := len(m.requests())
			ctx := context.WithoutCancel(l.Context()) // still carries the lock

			errs := acquisitionErrors(t, client, ctx, "lock")

			for _, err := range errs {
				require.ErrorIs(t, err, test.want)
			}
			assert.Empty(t, m.requests()[sent:], "new requests")
		})
	}
}

func TestReleaseFreesTheMemoryOfAHandle(t *testing.T) {
	m := newMemoryMasters(3)
	client := m.client(t, redlock.WithReentrant())
	outer := mustAcquire(t, client, "lock")
	objects := func() uint64 {
		var s runtime.MemStats
		runtime.GC()
		runtime.ReadMemStats(&s)
		return s.HeapObjects
	}
	before := objects()

	const handles = 10_000
	for range handles {
		require.NoError(t, mustTryAcquire(t, outer.Context(), client, "lock").Release(t.Context()))
	}

	// Leaked handles would add at least one object each.
	assert.LessOrEqual(t, objects(), before+handles, "heap objects, of which there were %d before", before)
}
