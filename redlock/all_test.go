package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/internal/carried"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// A timerlessClock counts its readings. Its timers never run, as in a process that has just woken from a pause.
type timerlessClock struct {
	*clock.Virtual
	readings atomic.Int64
}

func (c *timerlessClock) Now() clock.Reading { c.readings.Add(1); return c.Virtual.Now() }

func (c *timerlessClock) AfterFunc(_ time.Duration, f func()) func() bool {
	return c.Virtual.AfterFunc(24*time.Hour, f)
}

func TestLocksAnswerWithoutReadingEachLease(t *testing.T) {
	const rows = 200
	m := newMemoryMasters(1)
	c := &timerlessClock{Virtual: m.clock}
	var names []string
	for i := range rows {
		names = append(names, fmt.Sprint("row:", i))
	}
	ls := mustAcquireAll(t, t.Context(), m.client(t, redlock.WithClock(c)), names...)
	for range 4 { // beyond the first lease
		m.clock.Advance(lease / 2)
		must(t, ls.Extend(ls.Context()))
		before := c.readings.Load()
		for _, name := range names {
			ls.Context().Done()
			must(t, ls.Context().Err())
			must(t, ls.Err())
			mustEqual(t, "the rest of the leases", ls.Remaining(), lease)
			mustEqual(t, "the name", ls.Lock(name).Name(), name)
		}
		if perRow := (c.readings.Load() - before) / rows; perRow > 10 {
			t.Fatalf("%d readings of the clock for each of %d rows", perRow, rows)
		}
	}
}

func TestLocksExpireWithTheFirstLeaseEvenIfItsTimerIsLate(t *testing.T) {
	for what, pass := range map[string]func(*clock.Virtual, time.Duration){"pause": (*clock.Virtual).Advance, "suspend": (*clock.Virtual).StepWall} {
		for _, order := range []string{"abc", "bca", "cab"} { // of the extensions
			t.Run(what+" "+order, func(t *testing.T) {
				m := newMemoryMasters(1)
				ls := mustAcquireAll(t, t.Context(), m.client(t, redlock.WithClock(&timerlessClock{Virtual: m.clock})), "a", "b", "c")
				for _, name := range order {
					m.clock.Advance(time.Second)
					must(t, ls.Lock(string(name)).Extend(t.Context()))
				}
				pass(m.clock, lease-2*time.Second-1)
				must(t, ls.Context().Err())
				mustEqual(t, "the rest of the leases", ls.Remaining(), 1)
				pass(m.clock, 1)
				mustBe(t, ls.Context().Err(), context.Canceled)
				mustEqual(t, "the cause", context.Cause(ls.Context()), ls.Lock(order[:1]).Err())
			})
		}
	}
}

// After a step back, one lease is the first to end on the boot-time clock, and another on the wall clock.
func TestLocksRemainAsLongAsTheFirstLeaseOnEitherClock(t *testing.T) {
	m := newMemoryMasters(1)
	ls := mustAcquireAll(t, t.Context(), m.client(t), "a", "b")
	m.clock.Advance(time.Second)
	m.clock.StepWall(-3 * time.Second)
	must(t, ls.Lock("b").Extend(t.Context()))
	mustEqual(t, "the rest by a", ls.Remaining(), lease-time.Second)
	m.clock.StepWall(2 * time.Second)
	mustEqual(t, "the rest by b", ls.Remaining(), lease-2*time.Second)
}

func TestLocksCarryTheirLocksAndThoseOfTheCaller(t *testing.T) {
	_, client := clientInMemory(t)
	outer := mustAcquire(t, client, "outer")
	ls, err := client.AcquireAll(outer.Context(), []string{"a", "b", "c"}, redlock.WithShared())
	must(t, err)
	for ctx, want := range map[context.Context]int{ls.Context(): 3, ls.Lock("a").Context(): 1, ls.Lock("b").Context(): 2} {
		for i, l := range append([]*redlock.Lock{outer}, ls.Locks()...) {
			_, err := client.Acquire(ctx, l.Name(), redlock.WithMaxWait(0))
			mustEqual(t, fmt.Sprintf("a context with %d locks carries %q", want, l.Name()), errors.Is(err, redlock.ErrInvalid), i <= want)
		}
	}
	for _, l := range ls.Locks() {
		mustEqual(t, "the mark of a reader", ls.Context().Value(carried.SharedToken(l.Token())), true)
	}
	mustEqual(t, "the mark of a writer", mustAcquireAll(t, t.Context(), client, "w").Context().Value(carried.SharedToken(outer.Token())), nil)
}

// mustAcquireAll acquires several locks.
func mustAcquireAll(t testing.TB, ctx context.Context, client *redlock.Client, names ...string) *redlock.Locks {
	t.Helper()
	ls, err := client.AcquireAll(ctx, names)
	must(t, err)
	return ls
}

// mustHaveSent checks the names in all requests for an operation, in their order.
func mustHaveSent(t *testing.T, m *memoryMasters, op transport.Op, want ...string) {
	t.Helper()
	var names []string
	for _, r := range m.requests(op) {
		names = append(names, r.Name)
	}
	if !slices.Equal(names, want) {
		t.Errorf("%v was sent for %q, want %q", op, names, want)
	}
}

func TestAcquireAllTakesLocksInOrderOfTheirNames(t *testing.T) {
	m := newMemoryMasters(5)
	given := []string{"c", "a", "b"}
	ls := mustAcquireAll(t, t.Context(), m.client(t), given...)
	if !slices.Equal(given, []string{"c", "a", "b"}) {
		t.Errorf("the caller's names changed to %q", given)
	}
	mustHaveSent(t, m, transport.OpAcquire, "a", "b", "c")
	for i, name := range []string{"a", "b", "c"} {
		l := ls.Lock(name)
		if l == nil || l != ls.Locks()[i] || l.Name() != name || l.Err() != nil || m.held(name) != 5 {
			t.Errorf("%d masters have %q: %+v", m.held(name), name, l)
		}
	}
	if ls.Lock("d") != nil || ls.Err() != nil || ls.Context().Err() != nil {
		t.Errorf("%v, %v, %v", ls.Lock("d"), ls.Err(), ls.Context().Err())
	}

	must(t, ls.Release(ls.Context())) // which ends with the first
	mustHaveSent(t, m, transport.OpRelease, "c", "b", "a")
	<-ls.Context().Done()
	for _, err := range []error{ls.Err(), context.Cause(ls.Context()), ls.Release(t.Context())} {
		mustBe(t, err, redlock.ErrReleased)
	}
}

func TestAcquireAllKeepsNoLockIfItFails(t *testing.T) {
	for what, test := range map[string]struct {
		prepare func(m *memoryMasters, cancel context.CancelFunc) *redlock.Trace
		want    error
	}{
		"another client has the last lock, and the call is canceled": {func(m *memoryMasters, cancel context.CancelFunc) *redlock.Trace {
			m.put("c", "rival", 0, 1, 2)
			return &redlock.Trace{Refused: func(string, error) { cancel() }}
		}, context.Canceled},
		"no quorum answers for the last lock, and the call is canceled": {func(m *memoryMasters, cancel context.CancelFunc) *redlock.Trace {
			m.fault = func(_ int, r request) error {
				if r.Name == "c" {
					return errRequestLost
				}
				return nil
			}
			return &redlock.Trace{Refused: func(string, error) { cancel() }}
		}, context.Canceled},
		"a callback panics for each grant": {func(*memoryMasters, context.CancelFunc) *redlock.Trace {
			return &redlock.Trace{Granted: func(string, redlock.Token, time.Duration) { panic(errOwn) }}
		}, errOwn},
		"a callback panics": {func(*memoryMasters, context.CancelFunc) *redlock.Trace {
			return &redlock.Trace{RoundStarted: func(op redlock.Op, name string) {
				if op == transport.OpAcquire && name == "c" {
					panic(errOwn)
				}
			}}
		}, errOwn},
	} {
		t.Run(what, func(t *testing.T) {
			m := newMemoryMasters(3)
			ctx, cancel := context.WithCancel(bounded(t))
			client := m.client(t, redlock.WithTrace(test.prepare(m, cancel)))
			ls, err := func() (ls *redlock.Locks, err error) {
				defer func() {
					if p := recover(); p != nil {
						err = p.(error)
					}
				}()
				return client.AcquireAll(ctx, []string{"a", "b", "c"})
			}()
			mustBe(t, err, test.want)
			if ls != nil {
				t.Errorf("got %v beside the error", ls)
			}
			// The canceled caller does not wait for its releases.
			eventually(t, "the other locks are free", func() bool { return m.held("a")+m.held("b")+client.Queues() == 0 })
		})
	}
}

func TestAcquireAllSendsNothingBehindAnotherCallerOfItsClient(t *testing.T) {
	m, client := clientInMemory(t)
	mustAcquire(t, client, "b")
	mustBe(t, second(client.AcquireAll(t.Context(), []string{"a", "b", "c"}, redlock.WithMaxWait(0))), redlock.ErrHeld)
	mustHaveSent(t, m, transport.OpAcquire, "b", "a")
}

func TestAcquireAllNeverDeadlocks(t *testing.T) {
	c := startMasters(t, 3)
	clients := []*redlock.Client{c.client(), c.client()}
	sections := map[string]*criticalSection{"a": {}, "b": {}, "c": {}}
	var callers sync.WaitGroup
	for i, names := range [][]string{{"a", "b", "c"}, {"c", "b", "a"}, {"b", "c"}, {"c", "a"}} {
		callers.Go(func() {
			for range 8 {
				ls, err := clients[i%2].AcquireAll(bounded(t), names)
				if err != nil {
					t.Error(err)
					return
				}
				for _, l := range ls.Locks() {
					sections[l.Name()].enter(t, l)
				}
				if err := errors.Join(ls.Extend(bounded(t)), ls.Release(bounded(t))); err != nil {
					t.Error(err)
				}
			}
		})
	}
	callers.Wait()
	c.awaitFree()
}

func TestAcquireAllReturnsAContextThatEndsWithTheFirstLostLock(t *testing.T) {
	type key struct{}
	m := newMemoryMasters(5)
	ctx, cancel := context.WithCancel(context.WithValue(t.Context(), key{}, "value"))
	ls := mustAcquireAll(t, ctx, m.client(t), "a", "b", "c")
	cancel()
	must(t, ls.Context().Err())
	mustEqual(t, "the context's value", ls.Context().Value(key{}), "value")

	m.clock.Advance(time.Second)
	m.put("b", "rival", 0, 1, 2)
	mustBe(t, ls.Extend(t.Context()), redlock.ErrLost)
	if a, all, c := ls.Lock("a").Remaining(), ls.Remaining(), ls.Lock("c").Remaining(); a != lease || all != 0 || c != lease {
		t.Errorf("%v and %v are left of the other locks, %v of all", a, c, all)
	}
	<-ls.Context().Done()
	if lost := ls.Lock("b").Err(); context.Cause(ls.Context()) != lost || ls.Err() != lost {
		t.Errorf("%v, %v, want %v", context.Cause(ls.Context()), ls.Err(), lost)
	}
	mustBe(t, ls.Release(t.Context()), redlock.ErrLost)
	if m.held("a")+m.held("c") != 0 {
		t.Errorf("%d and %d masters have the other locks", m.held("a"), m.held("c"))
	}
}

func TestAcquireAllFailsWhenALeaseExpires(t *testing.T) {
	t.Run("while it waits for the next lock", inBubble(func(t *testing.T) {
		m := newMemoryMasters(5)
		m.put("b", "rival", 0, 1, 2)
		client := m.client(t)
		failed := make(chan error, 1)
		go func() {
			_, err := client.AcquireAll(context.Background(), []string{"a", "b"})
			failed <- err
		}()
		m.passUntil(t, "AcquireAll returns", redlock.DefaultRetryMax, func() bool { return len(failed) > 0 })
		requireOnlyError(t, <-failed, redlock.ErrExpired)
	}))
	t.Run("while the last lock is granted", func(t *testing.T) {
		m := newMemoryMasters(5)
		m.before = beforeOp(transport.OpAcquire, func() { m.clock.Advance(20 * time.Second) }) // so the lease of a ends before d is granted
		client := m.client(t, redlock.WithTTL(time.Minute), redlock.WithMasterTimeout(time.Minute/2))
		_, err := client.AcquireAll(t.Context(), []string{"a", "b", "c", "d"})
		mustBe(t, err, redlock.ErrExpired)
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
			if err != nil {
				t.Error(err)
			}
			acquired <- ls
		}()
		pass := func(what string, ok func() bool) {
			t.Helper()
			m.passUntil(t, what, redlock.DefaultRetryMax/10, func() bool {
				if left := m.timeLeft(0, "a"); left <= redlock.DefaultTTL/2 {
					t.Fatalf("the first lock has %v left", left)
				}
				return ok()
			})
		}
		pass("three leases have passed", func() bool { return m.clock.Now().Boot > 3*redlock.DefaultTTL })
		m.put("b", "", 0, 1, 2)
		pass("AcquireAll returns", func() bool { return len(acquired) > 0 })
		if ls := <-acquired; ls != nil {
			must(t, ls.Err())
		}
	})
}

func TestAcquireAllReentersTheLocksOfItsContext(t *testing.T) {
	m, client := clientInMemory(t, redlock.WithReentrant())
	outer := mustAcquireAll(t, t.Context(), client, "b", "a")
	inner := mustAcquireAll(t, outer.Context(), client, "c", "b")
	if inner.Lock("b").Token() != outer.Lock("b").Token() {
		t.Error("b was acquired again")
	}
	mustRelease(t, mustTryAcquire(t, inner.Context(), client, "a"))
	mustHaveSent(t, m, transport.OpAcquire, "a", "b", "c")
	must(t, inner.Release(t.Context()))
	mustHaveSent(t, m, transport.OpRelease, "c")
	must(t, outer.Err())
	must(t, outer.Context().Err())
	must(t, outer.Release(t.Context()))
	mustHaveSent(t, m, transport.OpRelease, "c", "b", "a")
}

func TestAcquireAllRefusesInvalidArguments(t *testing.T) {
	m, client := clientInMemory(t)
	for says, names := range map[string][]string{
		"no lock names": nil, "is empty": {"a", ""}, "twice": {"a", "b", "a"}, "513 bytes": {"a", strings.Repeat("x", 513)},
		`":fence"`: {"a", "z:fence"},
	} {
		_, err := client.AcquireAll(t.Context(), names)
		mustRefuse(t, err, says)
	}
	_, err := client.AcquireAll(nil, []string{"a"}) //lint:ignore SA1012 it is what is tested
	mustRefuse(t, err, "context is nil")
	_, err = client.AcquireAll(t.Context(), []string{"a"}, redlock.WithTTL(0))
	mustRefuse(t, err, "TTL 0s")
	must(t, client.Close())
	_, err = client.AcquireAll(t.Context(), []string{"a"})
	mustBe(t, err, redlock.ErrClosed)
	mustHaveSentNothing(t, m)
}

func TestLocksEndWhenAnyLockEnds(t *testing.T) {
	for want, end := range map[error]func(*memoryMasters, *redlock.Lock){
		redlock.ErrExpired:  losses[redlock.ErrExpired],
		redlock.ErrLost:     losses[redlock.ErrLost],
		redlock.ErrReleased: func(_ *memoryMasters, l *redlock.Lock) { l.Release(context.Background()) },
	} {
		for _, name := range []string{"a", "b", "c"} {
			t.Run(fmt.Sprint(name, " ", want), func(t *testing.T) {
				m, client := clientInMemory(t)
				ls := mustAcquireAll(t, t.Context(), client, "a", "b", "c")
				early, _ := ls.Bind(t.Context())
				derived := []context.Context{derive(t, early), derive(t, ls.Context())}
				others := slices.DeleteFunc(ls.Locks(), func(l *redlock.Lock) bool { return l.Name() == name })
				m.clock.Advance(time.Second)
				for _, l := range others {
					must(t, l.Extend(t.Context()))
				}
				mustEqual(t, "the shortest lease", ls.Remaining(), lease-time.Second)

				end(m, ls.Lock(name))
				for _, ctx := range derived {
					mustBe(t, ctx.Err(), context.Canceled)
					requireOnlyError(t, context.Cause(ctx), want)
				}
				late, _ := ls.Bind(t.Context())
				for _, err := range []error{context.Cause(late), ls.Err(), ls.Extend(t.Context())} {
					requireOnlyError(t, err, want)
					mustMention(t, err, fmt.Sprintf("%q", name))
				}
				mustEqual(t, "time left", ls.Remaining(), 0)
				for _, l := range others {
					must(t, l.Context().Err())
					mustEqual(t, "the lease of "+l.Name(), l.Remaining(), lease)
				}
			})
		}
	}
}

func TestLocksReportTheFirstEndedLockByName(t *testing.T) {
	m, client := clientInMemory(t)
	ls := mustAcquireAll(t, t.Context(), client, "a", "b", "c")
	mustRelease(t, ls.Lock("c"))
	losses[redlock.ErrLost](m, ls.Lock("b"))
	requireOnlyError(t, ls.Err(), redlock.ErrLost)
	requireOnlyError(t, context.Cause(ls.Context()), redlock.ErrReleased)
}

func TestLocksContinueAfterFailuresAndJoinTheErrors(t *testing.T) {
	for name, test := range map[string]struct {
		call func(*redlock.Locks, context.Context) error
		left time.Duration
	}{"Extend": {(*redlock.Locks).Extend, redlock.DefaultTTL}, "Release": {(*redlock.Locks).Release, 0}} {
		t.Run(name, inBubble(func(t *testing.T) {
			m, client := clientInMemory(t)
			ls := mustAcquireAll(t, t.Context(), client, "a", "b", "c", "d", "e")
			mustRefuse(t, test.call(ls, nil), "context is nil")
			m.clock.Advance(time.Second)
			m.put("b", "rival", 0, 1, 2)
			m.put("c", "", 0, 1, 2, 3, 4)
			m.setFault(forLock("d", failOn(errRequestLost, 0, 1, 2)))
			mustBe(t, test.call(ls, t.Context()), redlock.ErrLost, redlock.ErrExpired, redlock.ErrNoQuorum)
			mustEqual(t, "the TTL of a", m.timeLeft(0, "a"), test.left)
			mustEqual(t, "the TTL of e", m.timeLeft(0, "e"), test.left)
		}))
	}
}

func TestLocksReportAnExtensionThatTimesOut(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, client := clientInMemory(t, redlock.WithMasterTimeout(100*time.Millisecond))
		ls := mustAcquireAll(t, t.Context(), client, "a", "b")
		m.clock.Advance(time.Second)
		m.delayAll(time.Second)
		_, err := m.measure(t, 10*time.Millisecond, func() error { return ls.Extend(t.Context()) })
		requireOnlyError(t, err, redlock.ErrNoQuorum)
		mustMention(t, err, `extend "b"`)
		must(t, ls.Err())
	})
}

func TestAcquireAllHoldsOnlyEarlierNamesWhileItWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, client := clientInMemory(t, redlock.WithMaxWait(2*time.Second))
		m.put("c", "rival", 0, 1, 2)
		var begun, done journal
		trace := &redlock.Trace{Acquiring: func(_ context.Context, name string) func(redlock.Token, error) {
			begun.add("%s", name)
			return func(_ redlock.Token, err error) { done.add("%s %t", name, err == nil) }
		}}
		m.clock.AfterFunc(time.Second, func() {
			for name, want := range map[string]int{"a": 5, "b": 5, "d": 0, "e": 0} {
				m.mustHave(t, name, want)
			}
		})
		_, err := m.measure(t, 100*time.Millisecond, func() error {
			return second(client.AcquireAll(t.Context(), []string{"e", "d", "c", "b", "a"}, redlock.WithTrace(trace)))
		})
		requireOnlyError(t, err, redlock.ErrHeld)
		mustEqual(t, "keys left", m.held("a")+m.held("b"), 0)
		begun.mustHave(t, "a", "b", "c", "d", "e")
		done.mustHave(t, "a true", "b true", "c false", "d false", "e false")
	})
}

func TestAcquireAllAppliesTheMaximumWaitToEachLock(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		locks := redlocktest.New(t)
		mustAcquire(t, locks.NewClient(), "b", redlock.WithTTL(2*time.Second))
		mustAcquire(t, locks.NewClient(), "c", redlock.WithTTL(4*time.Second))
		must(t, second(locks.AcquireAll(t.Context(), []string{"a", "b", "c"}, redlock.WithMaxWait(3*time.Second))))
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
			mustMention(t, err, fmt.Sprintf("%q", name))
			mustEqual(t, "the wait", time.Since(start), time.Second)
			mustEqual(t, "holders left", locks.Holders("a")+locks.Holders("b")+locks.Holders("c"), 0)
		}))
	}
}

func TestAcquireAllKeepsNoHoldIfALaterHoldFails(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, client := clientInMemory(t, redlock.WithMinHold(time.Hour))
		m.fault = forLock("b", onlyForOp(transport.OpExtend, failOn(errRequestLost, 0, 1, 2)))
		_, err := m.measure(t, 250*time.Millisecond, func() error { return second(client.AcquireAll(t.Context(), []string{"a", "b", "c"})) })
		mustBe(t, err, redlock.ErrNoQuorum)
		mustEqual(t, "keys left", m.held("a")+m.held("b")+m.held("c"), 0)
	})
}

func TestLocksReleaseWaitsUnderTheContextOfAnyLock(t *testing.T) {
	for _, name := range []string{"a", "b", "c"} {
		t.Run(name, inBubble(func(t *testing.T) {
			m, client := clientInMemory(t)
			ls := mustAcquireAll(t, t.Context(), client, "a", "b", "c")
			m.delayAll(time.Millisecond)
			must(t, second(m.measure(t, time.Millisecond, func() error { return ls.Release(ls.Lock(name).Context()) })))
		}))
	}
}

func TestLocksReleaseWaitsUnderAContextBoundToALaterLock(t *testing.T) {
	inBubble(func(t *testing.T) {
		m, client := clientInMemory(t)
		ls := mustAcquireAll(t, t.Context(), client, "a", "b", "c")
		bound, cancel := ls.Lock("b").Bind(t.Context())
		defer cancel()
		m.delayAll(time.Millisecond)
		must(t, second(m.measure(t, time.Millisecond, func() error { return ls.Release(bound) })))
	})(t)
}
