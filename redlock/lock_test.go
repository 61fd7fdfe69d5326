package redlock_test

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/quorumlock/chaos/live/proxy"
	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// derive returns a context that cannot look at the lease, as its parent can: only a cancellation ends it.
func derive(t *testing.T, parent context.Context) context.Context {
	t.Helper()
	ctx, cancel := context.WithCancel(parent)
	t.Cleanup(cancel)
	return ctx
}

func TestContextEndsWithTheLease(t *testing.T) {
	m, l := lockInMemory(t)
	m.clock.Advance(lease - 1)
	if l.Context().Err() != nil || l.Err() != nil || l.Remaining() != 1 {
		t.Errorf("before the end: %v, %v, %v left", l.Context().Err(), l.Err(), l.Remaining())
	}
	m.clock.Advance(1)
	if l.Context().Err() == nil || l.Remaining() != 0 {
		t.Errorf("at the end: %v, %v left", l.Context().Err(), l.Remaining())
	}
	mustBe(t, context.Cause(l.Context()), redlock.ErrExpired)
	m.clock.StepWall(-time.Hour)
	mustBe(t, l.Err(), redlock.ErrExpired) // once and for all
	mustHaveSent(t, m, transport.OpExtend)
}

func TestContextEndsInTimeWhileACallbackRuns(t *testing.T) {
	for _, takes := range []time.Duration{time.Second, lease - 1, lease, time.Hour} {
		m := newMemoryMasters(5)
		l := mustAcquire(t, m.client(t), "lock", redlock.WithTrace(&redlock.Trace{
			Granted: func(string, redlock.Token, time.Duration) { m.clock.Advance(takes) },
		}))
		ctx := derive(t, l.Context())
		if takes < lease {
			must(t, ctx.Err())
			m.clock.Advance(lease - takes)
		}
		mustBe(t, context.Cause(ctx), redlock.ErrExpired)
	}
}

// A pausingClock stops the process for a time before it sets its next timer.
type pausingClock struct {
	*clock.Virtual
	pause *time.Duration
}

func (c pausingClock) AfterFunc(d time.Duration, f func()) func() bool {
	if d > 0 {
		pause := *c.pause
		*c.pause = 0
		c.Advance(pause)
	}
	return c.Virtual.AfterFunc(d, f)
}

func TestContextEndsInTimeAfterAPauseBeforeItsTimerIsSet(t *testing.T) {
	m := newMemoryMasters(5)
	pause := 5 * time.Second
	l := mustAcquire(t, m.client(t, redlock.WithClock(pausingClock{m.clock, &pause})), "lock")
	ctx := derive(t, l.Context())
	if pause != 0 {
		t.Fatal("no timer was set")
	}
	m.clock.Advance(lease - 5*time.Second - 1)
	must(t, ctx.Err())
	m.clock.Advance(1)
	mustBe(t, context.Cause(ctx), redlock.ErrExpired)
}

// A stalledClock runs no timer until fire is called: the process has been paused, and has just gone on.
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

func (c *stalledClock) fire() {
	c.mu.Lock()
	due := c.due
	c.due = nil
	c.mu.Unlock()
	for _, f := range due {
		f()
	}
}

func TestContextHasEndedAfterAPauseBeforeTimersRun(t *testing.T) {
	for what, ask := range map[string]func(ctx context.Context) error{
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
	} {
		t.Run(what, func(t *testing.T) {
			for first := range 3 {
				m := newMemoryMasters(5)
				client := m.client(t, redlock.WithClock(&stalledClock{Virtual: m.clock}), redlock.WithReentrant())
				l := mustAcquire(t, client, "lock")
				contexts := []context.Context{
					l.Context(), mustTryAcquire(t, l.Context(), client, "lock").Context(), mustAcquireAll(t, l.Context(), client, "lock", "other").Context(),
				}
				derived := derive(t, contexts[first])
				m.clock.Advance(lease - 1)
				for _, ctx := range contexts {
					must(t, ask(ctx))
				}
				m.clock.Advance(1)
				if ask(contexts[first]) == nil {
					t.Errorf("context %d is valid after the end of the lease", first)
				}
				for _, ctx := range append(contexts, derived) {
					mustBe(t, context.Cause(ctx), redlock.ErrExpired)
				}
			}
		})
	}
}

// A caller may hold a mutex that its callbacks need too.
func TestErrRunsNoCallback(t *testing.T) {
	m := newMemoryMasters(5)
	late := &stalledClock{Virtual: m.clock}
	lost := 0
	l := mustAcquire(t, m.client(t, redlock.WithClock(late)), "lock", redlock.WithTrace(&redlock.Trace{
		Lost: func(string, error) { lost++ },
	}))
	m.clock.Advance(lease)
	mustBe(t, l.Err(), redlock.ErrExpired)
	mustBe(t, context.Cause(l.Context()), redlock.ErrExpired)
	mustEqual(t, "traced losses", lost, 0)
	late.fire()
	late.fire()
	mustEqual(t, "traced losses", lost, 1)
}

func TestContextEndsBeforeACallbackLearnsOfTheLoss(t *testing.T) {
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
	mustBe(t, l.Extend(t.Context()), redlock.ErrLost)
}

func TestReleaseEndsAllContextsBeforeItIsSent(t *testing.T) {
	m, client := clientInMemory(t, redlock.WithReentrant())
	outer := mustAcquire(t, client, "a")
	inner := mustTryAcquire(t, outer.Context(), client, "a")
	mustRelease(t, outer)
	mustBe(t, context.Cause(derive(t, outer.Context())), redlock.ErrReleased)
	both := mustAcquireAll(t, inner.Context(), client, "a", "b")
	contexts := map[string][]context.Context{
		"a": {derive(t, inner.Context()), derive(t, both.Context()), derive(t, both.Lock("a").Context())},
		"b": {derive(t, both.Context()), derive(t, both.Lock("b").Context())},
	}
	m.before = func(r request) {
		for i, ctx := range contexts[r.Name] {
			if ctx.Err() == nil {
				t.Errorf("%v of %s is sent while context %d is valid", r.Op, r.Name, i)
			}
		}
	}
	must(t, both.Release(t.Context()))
	must(t, contexts["a"][0].Err())
	mustRelease(t, inner)
	mustHaveSent(t, m, transport.OpRelease, "b", "a")
}

func TestContextNeedsNoGoroutineForDerivedContexts(t *testing.T) {
	m, l := lockInMemory(t)
	before := runtime.NumGoroutine()
	var derived []context.Context
	for range 1000 {
		derived = append(derived, derive(t, l.Context()))
	}
	if more := runtime.NumGoroutine() - before; more >= len(derived) {
		t.Errorf("%d contexts have %d goroutines", len(derived), more)
	}
	m.clock.Advance(lease)
	for _, ctx := range derived {
		mustBe(t, context.Cause(ctx), redlock.ErrExpired)
	}
}

func TestReleaseDeletesOnlyItsOwnKey(t *testing.T) {
	c := startMasters(t, 5)
	client := c.client()
	l, other := mustAcquire(t, client, "lock"), mustAcquire(t, client, "another lock")
	c.awaitAcquire("another lock")
	mustRelease(t, l)
	eventually(t, "the key is deleted", func() bool { return c.held("lock") == 0 })
	mustEqual(t, "masters with the other lock", c.held("another lock"), 5)
	mustEqual(t, "time left", l.Remaining(), 0)
	for _, err := range []error{l.Err(), context.Cause(l.Context()), l.Release(bounded(t))} {
		requireOnlyError(t, err, redlock.ErrReleased)
	}
	mustRelease(t, other)
	c.awaitFree()
}

func TestReleaseReturnsAnErrorIfTheLeaseHasExpired(t *testing.T) {
	for what, end := range map[string]func(m *memoryMasters){
		"by the client's clock": func(m *memoryMasters) { m.clock.Advance(redlock.DefaultTTL + time.Millisecond) },
		"on the masters":        func(m *memoryMasters) { m.put("lock", "", 0, 1, 2, 3, 4) },
	} {
		t.Run(what, func(t *testing.T) {
			m, l := lockInMemory(t)
			end(m)
			mustBe(t, l.Release(t.Context()), redlock.ErrExpired)
			mustBe(t, l.Release(t.Context()), redlock.ErrReleased)
		})
	}
}

func TestReleaseInTheBackgroundReturnsAnErrorIfTheLeaseHasExpired(t *testing.T) {
	m := newMemoryMasters(5)
	l, err := m.client(t).Acquire(t.Context(), "lock", redlock.WithBackgroundRelease())
	must(t, err)
	m.clock.Advance(redlock.DefaultTTL + time.Millisecond)
	mustBe(t, l.Release(t.Context()), redlock.ErrExpired)
}

func TestReleaseMayBeCalledAgainAfterAFailure(t *testing.T) {
	release := func(t *testing.T, l *redlock.Lock, beginFault, endFault func()) {
		beginFault()
		requireOnlyError(t, l.Release(bounded(t)), redlock.ErrNoQuorum)
		mustBe(t, l.Err(), redlock.ErrReleased)
		endFault()
		mustRelease(t, l)
		mustBe(t, l.Release(bounded(t)), redlock.ErrReleased)
	}
	t.Run("the replies are lost", func(t *testing.T) {
		c := startMasters(t, 5)
		inVirtualTime(t, func(t *testing.T, n *virtualNetwork) {
			l := mustAcquire(t, n.client(n.clients(c.addrs()...), redlock.WithMasterTimeout(time.Second)), "lock")
			synctest.Wait()
			release(t, l, func() { n.stall(c.addrs()[:3]...) }, func() { n.stall(); time.Sleep(time.Millisecond) })
		})
		c.mustBeFree()
	})
	t.Run("masters are killed", func(t *testing.T) {
		c := startMasters(t, 5)
		l := mustAcquire(t, c.connect(), "lock")
		c.settle()
		release(t, l, func() { c.kill(0, 1, 2) }, func() { c.restart(0, 1, 2) })
		c.awaitFree()
	})
}

// The masters are stopped for so long that the first release is lost on them: that of a lock, or of a failed attempt.
func TestReleaseReachesMastersThatWereStopped(t *testing.T) {
	c := startMasters(t, 5)
	addrs := c.addrs()
	for what, stopped := range map[string][]string{"lock": addrs[3:], "attempt": addrs[:3]} {
		inVirtualTime(t, func(t *testing.T, n *virtualNetwork) {
			var missed atomic.Int32
			client := observed(t, n.clients(addrs...), func(int, *transport.Call) {}, func(_ int, call *transport.Call) {
				if call.Op == transport.OpRelease && call.Reply.Err != nil {
					missed.Add(1)
				}
			}, redlock.WithMasterTimeout(300*time.Millisecond), redlock.WithClock(clock.Runtime()))
			acquireExtendRelease(t, client, "warm")
			synctest.Wait()

			n.stall(stopped...) // the acquire arrives, but its timeout closes the connection, and no new one gets through its handshake
			if what == "lock" {
				mustRelease(t, mustAcquire(t, client, what))
			} else {
				mustFailToAcquire(t, client, what, redlock.ErrNoQuorum)
			}
			time.Sleep(3 * time.Second)
			if int(missed.Load()) < len(stopped) {
				t.Errorf("%s: the stopped masters have missed %d releases", what, missed.Load())
			}
			n.stall()
			time.Sleep(10 * time.Second)
		})
		c.awaitAcquire(what)
		c.mustBeFree()
	}
}

func TestReleaseSucceedsOnceAmongConcurrentCalls(t *testing.T) {
	_, l := lockInMemory(t)
	errs := make(chan error)
	for range 10 {
		go func() { errs <- l.Release(context.Background()) }()
	}
	succeeded := 0
	for range 10 {
		if err := <-errs; err == nil {
			succeeded++
		} else {
			mustBe(t, err, redlock.ErrReleased)
		}
	}
	mustEqual(t, "successful calls", succeeded, 1)
}

func TestReleaseEndsAnExtendThatWaits(t *testing.T) {
	c := startMasters(t, 5)
	proxies, clients := c.proxied()
	sent := make(chan struct{}, 1)
	l := mustAcquire(t, newClient(t, clients), "lock", redlock.WithTrace(&redlock.Trace{RoundStarted: func(op transport.Op, _ string) {
		if op == transport.OpExtend {
			sent <- struct{}{}
		}
	}}))
	c.awaitAcquire("lock")
	for _, p := range proxies {
		p.Hold(proxy.Replies)
	}
	extended, released := make(chan error), make(chan error)
	go func() { extended <- l.Extend(context.Background()) }()
	<-sent
	go func() { released <- l.Release(context.Background()) }()
	mustBe(t, <-extended, redlock.ErrReleased)
	for _, p := range proxies {
		p.Release(proxy.Replies)
	}
	must(t, <-released)
	c.awaitFree()
}

// The lock's own context ends in that moment, and does not end the wait.
func TestReleaseWaitsUnderTheLocksOwnContext(t *testing.T) {
	c := startMasters(t, 5)
	client := c.client()
	l := mustAcquire(t, client, "lock")
	must(t, l.Release(l.Context()))
	c.awaitFree()

	l = mustAcquire(t, client, "lock")
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	if err := l.Release(canceled); err != nil { // which it need not wait for
		mustBe(t, err, context.Canceled)
	}
	c.awaitFree()
	mustBe(t, l.Release(bounded(t)), redlock.ErrReleased)
}

func TestReleaseDeletesAReentrantLockWithItsLastHandle(t *testing.T) {
	m, client := clientInMemory(t, redlock.WithReentrant())
	outer := mustAcquire(t, client, "lock")
	inner := mustTryAcquire(t, outer.Context(), client, "lock")
	innermost := mustTryAcquire(t, inner.Context(), client, "lock")
	if outer.Token() != inner.Token() || inner.Token() != innermost.Token() {
		t.Errorf("tokens %d, %d, %d", outer.Token(), inner.Token(), innermost.Token())
	}
	for _, l := range []*redlock.Lock{outer, innermost} { // in any order
		mustRelease(t, l)
		for _, err := range []error{l.Release(t.Context()), l.Extend(t.Context()), l.Err(), context.Cause(l.Context())} {
			mustBe(t, err, redlock.ErrReleased)
		}
		if l.Remaining() != 0 || inner.Remaining() != lease || inner.Err() != nil || inner.Context().Err() != nil || m.held("lock") != 5 {
			t.Errorf("%v and %v are left, %v, %d masters have the lock", l.Remaining(), inner.Remaining(), inner.Err(), m.held("lock"))
		}
	}
	must(t, inner.Extend(t.Context()))
	mustRelease(t, inner)
	mustBe(t, context.Cause(inner.Context()), redlock.ErrReleased)
	m.mustHave(t, "lock", 0)
}

func TestDoSharesTheLockOfItsContext(t *testing.T) {
	m, client := clientInMemory(t, redlock.WithReentrant())
	depth := 0
	var nest func(ctx context.Context, l *redlock.Lock) error
	nest = func(ctx context.Context, l *redlock.Lock) error {
		if depth++; depth < 4 {
			must(t, client.Do(ctx, "lock", nest))
		}
		must(t, l.Err())
		must(t, ctx.Err())
		return nil
	}
	must(t, client.Do(t.Context(), "lock", nest))
	mustEqual(t, "depth", depth, 4)
	mustHaveSent(t, m, transport.OpAcquire, "lock")
	mustHaveSent(t, m, transport.OpRelease, "lock")
}

func TestAcquireReentersNoOtherLock(t *testing.T) {
	m := newMemoryMasters(5)
	client, reentrant := m.client(t), m.client(t, redlock.WithReentrant())
	l := mustAcquire(t, client, "lock")
	for _, err := range []error{
		second(client.TryAcquire(l.Context(), "lock")),    // without WithReentrant
		second(reentrant.TryAcquire(t.Context(), "lock")), // a context without the lock
		second(reentrant.TryAcquire(l.Context(), "lock")), // another client's lock
	} {
		mustBe(t, err, redlock.ErrHeld)
	}
	other, err := client.TryAcquire(l.Context(), "another lock", redlock.WithReentrant())
	must(t, err)
	inner, err := client.TryAcquire(other.Context(), "lock", redlock.WithReentrant()) // through the other lock's context
	must(t, err)
	for _, l := range []*redlock.Lock{inner, other, l} {
		mustRelease(t, l)
	}
	mustHaveSent(t, m, transport.OpRelease, "another lock", "lock")
}

func second[T any](_ T, err error) error { return err }

func TestAcquireDoesNotReenterALockThatHasEnded(t *testing.T) {
	for want, end := range map[error]func(m *memoryMasters, l *redlock.Lock){
		redlock.ErrReleased: func(_ *memoryMasters, l *redlock.Lock) { mustRelease(t, l) },
		redlock.ErrExpired:  losses[redlock.ErrExpired],
		redlock.ErrLost:     losses[redlock.ErrLost],
	} {
		m, client := clientInMemory(t, redlock.WithReentrant())
		l := mustAcquire(t, client, "lock")
		end(m, l)
		sent := len(m.requests())
		for _, err := range eachCall(t, client, context.WithoutCancel(l.Context()), "lock") {
			mustBe(t, err, want)
		}
		if more := m.requests()[sent:]; len(more) > 0 {
			t.Errorf("sent: %+v", more)
		}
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
		must(t, mustTryAcquire(t, outer.Context(), client, "lock").Release(t.Context()))
	}
	if after := objects(); after > before+handles {
		t.Errorf("%d objects are left of %d handles", after-before, handles)
	}
}

func TestContextKeepsTheCallersValuesAndEndsWithItOnlyInDoAndLead(t *testing.T) {
	type key struct{}
	for name, call := range lockingCalls {
		t.Run(name, inBubble(func(t *testing.T) {
			_, client := clientInMemory(t)
			ctx, cancel := context.WithTimeout(context.WithValue(t.Context(), key{}, "value"), time.Second)
			defer cancel()
			endsWithCaller := name == "Do" || name == "Lead"
			must(t, call(ctx, client, func(l *redlock.Lock) {
				mustEqual(t, "the caller's value", l.Context().Value(key{}), "value")
				time.Sleep(2 * time.Second)
				mustEqual(t, "the context is done", l.Context().Err() != nil, endsWithCaller)
				must(t, l.Err())
			}))
		}))
	}
}

func TestReentrantLockKeepsTheOptionsOfTheFirstCall(t *testing.T) {
	m, client := clientInMemory(t, redlock.WithReentrant())
	outer := mustAcquire(t, client, "lock")
	inner, err := client.Acquire(outer.Context(), "lock", redlock.WithTTL(time.Hour), redlock.WithMinHold(time.Hour))
	must(t, err)
	m.clock.Advance(time.Second)
	must(t, inner.Extend(t.Context()))
	mustEqual(t, "the lease", outer.Remaining(), lease)
	mustRelease(t, outer)
	mustRelease(t, inner)
	m.mustHave(t, "lock", 0)
}
