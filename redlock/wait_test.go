package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// enqueueCaller calls Acquire in a goroutine, and waits until it queues behind other callers.
func enqueueCaller(ctx context.Context, t testing.TB, client *redlock.Client, name string) <-chan result {
	t.Helper()
	before := client.Queued(name)
	acquired := acquireAsync(ctx, client.Acquire, name)
	eventually(t, "it queues", func() bool { return client.Queued(name) == before+1 })
	return acquired
}

// awaitPauses waits until n goroutines sleep. By then, the callers at the front of each queue have made an attempt.
func (m *memoryMasters) awaitPauses(t testing.TB, n int) {
	t.Helper()
	eventually(t, "they pause", func() bool { return m.clock.Waiters() == n })
}

func mustHaveNoQueue(t testing.TB, client *redlock.Client) {
	t.Helper()
	mustEqual(t, "queues", client.Queues(), 0)
}

// In the following tests the clock stands still, unless a test moves it. So a caller that waited for a backoff would wait forever.

func TestAcquireServesWaitersInOrderOfArrival(t *testing.T) {
	m, client := clientInMemory(t)
	l := mustAcquire(t, client, "lock")
	var waiting []<-chan result
	for range 20 {
		waiting = append(waiting, enqueueCaller(bounded(t), t, client, "lock"))
	}
	for i, next := range waiting {
		mustRelease(t, l)
		l = awaitGrant(t, next)
		mustEqual(t, "waiters", client.Queued("lock"), len(waiting)-1-i)
	}
	mustRelease(t, l)
	mustEqual(t, "attempts", len(m.requests(transport.OpAcquire)), 21)
	mustHaveNoQueue(t, client)
}

func TestAcquireAsksTheMastersOnlyForTheFirstWaiter(t *testing.T) {
	m, client := clientInMemory(t)
	m.put("lock", "rival", 0, 1, 2, 3, 4)
	ctx, cancel := context.WithCancel(bounded(t))
	first := acquireAsync(ctx, client.Acquire, "lock")
	m.awaitPauses(t, 1)
	second := enqueueCaller(ctx, t, client, "lock")
	mustRelease(t, mustAcquire(t, client, "another lock")) // has a queue of its own
	m.awaitPauses(t, 2)
	mustHaveSent(t, m, transport.OpAcquire, "lock", "another lock")
	cancel()
	mustBe(t, (<-first).err, context.Canceled)
	mustBe(t, (<-second).err, context.Canceled)
}

func TestAcquireLetsTheNextWaiterTryAtOnce(t *testing.T) {
	for what, leave := range map[string]func(t *testing.T, m *memoryMasters, client *redlock.Client, next func() <-chan result) <-chan result{
		"when a waiter gives up": func(t *testing.T, _ *memoryMasters, client *redlock.Client, next func() <-chan result) <-chan result {
			l := mustAcquire(t, client, "lock")
			ctx, cancel := context.WithCancelCause(bounded(t))
			gone := enqueueCaller(ctx, t, client, "lock")
			acquired := next()
			cancel(errOwn)
			mustBe(t, (<-gone).err, context.Canceled, errOwn, redlock.ErrHeld)
			mustRelease(t, l)
			return acquired
		},
		"when the first waiter gives up": func(t *testing.T, m *memoryMasters, client *redlock.Client, next func() <-chan result) <-chan result {
			m.put("lock", "rival", 0, 1, 2, 3, 4)
			ctx, cancel := context.WithCancel(bounded(t))
			first := acquireAsync(ctx, client.Acquire, "lock")
			m.awaitPauses(t, 1)
			acquired := next()
			m.put("lock", "", 0, 1, 2, 3, 4)
			cancel()
			mustBe(t, (<-first).err, context.Canceled, redlock.ErrHeld)
			return acquired
		},
		"after a release without a quorum": func(t *testing.T, m *memoryMasters, client *redlock.Client, next func() <-chan result) <-chan result {
			l := mustAcquire(t, client, "lock")
			acquired := next()
			m.fault = onlyForOp(transport.OpRelease, failOn(errReplyLost, 0, 1, 2, 3, 4))
			mustBe(t, l.Release(bounded(t)), redlock.ErrNoQuorum)
			return acquired
		},
		"after a TryAcquire": func(t *testing.T, _ *memoryMasters, client *redlock.Client, next func() <-chan result) <-chan result {
			l := mustTryAcquire(t, t.Context(), client, "lock")
			acquired := next()
			_, err := client.TryAcquire(bounded(t), "lock")
			mustBe(t, err, redlock.ErrHeld)
			mustRelease(t, l)
			return acquired
		},
		"after a reentrant lock": func(t *testing.T, _ *memoryMasters, client *redlock.Client, next func() <-chan result) <-chan result {
			l := mustAcquire(t, client, "lock")
			acquired := next()
			inner, err := client.Acquire(l.Context(), "lock")
			must(t, err)
			mustRelease(t, inner)
			mustEqual(t, "waiters after the inner release", client.Queued("lock"), 1)
			mustRelease(t, l)
			return acquired
		},
	} {
		t.Run(what, func(t *testing.T) {
			m, client := clientInMemory(t, redlock.WithReentrant())
			l := awaitGrant(t, leave(t, m, client, func() <-chan result { return enqueueCaller(bounded(t), t, client, "lock") }))
			m.setFault(nil)
			mustRelease(t, l)
			mustHaveNoQueue(t, client)
		})
	}
}

func TestAcquireReportsTheFirstWaitersFailureToTheNext(t *testing.T) {
	m := newMemoryMasters(5)
	m.fault = failOn(errRequestLost, 0, 1, 2)
	client := m.client(t)
	ctx, cancel := context.WithCancel(bounded(t))
	first := acquireAsync(ctx, client.Acquire, "lock")
	m.awaitPauses(t, 1+3) // those of three masters that do not confirm the release
	waiting, stop := context.WithCancel(ctx)
	second := enqueueCaller(waiting, t, client, "lock")
	stop()
	mustBe(t, (<-second).err, context.Canceled, redlock.ErrNoQuorum)
	cancel()
	mustBe(t, (<-first).err, context.Canceled, redlock.ErrNoQuorum)
}

func TestTryAcquireDoesNotQueue(t *testing.T) {
	m, client := clientInMemory(t)
	m.put("lock", "rival", 0, 1, 2, 3, 4)
	first := acquireAsync(bounded(t), client.Acquire, "lock")
	m.awaitPauses(t, 1)
	second := enqueueCaller(bounded(t), t, client, "lock")
	mustFailToAcquire(t, client, "lock", redlock.ErrHeld)

	m.put("lock", "", 0, 1, 2, 3, 4)
	mustRelease(t, mustTryAcquire(t, bounded(t), client, "lock")) // before the others try again, which this release makes them do
	mustRelease(t, awaitGrant(t, first))
	mustRelease(t, awaitGrant(t, second))
}

func TestAcquireLetsTheNextWaiterTryWhenALeaseEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for want, lose := range losses {
			m, client := clientInMemory(t)
			l := mustAcquire(t, client, "lock")
			next := enqueueCaller(bounded(t), t, client, "lock")
			lose(m, l)
			mustBe(t, l.Err(), want)
			synctest.Wait() // the next waiter sees the rival, if there is one
			m.put("lock", "", 0, 1, 2, 3, 4)
			// It first makes way for other processes.
			m.passUntil(t, "the next waiter gets the lock", time.Millisecond, func() bool { return len(next) > 0 })
			after := enqueueCaller(bounded(t), t, client, "lock")
			l.Release(bounded(t)) // late: it lets no waiter try
			mustEqual(t, "waiters", client.Queued("lock"), 1)
			mustRelease(t, awaitGrant(t, next))
			// After seeing a rival from another library, the client leaves a gap for it.
			m.passUntil(t, "the last waiter gets the lock", time.Millisecond, func() bool { return len(after) > 0 })
			mustRelease(t, awaitGrant(t, after))
		}
	})
}

func TestCloseEndsEveryWait(t *testing.T) {
	m, client := clientInMemory(t)
	l := mustAcquire(t, client, "ours")
	m.put("theirs", "rival", 0, 1, 2, 3, 4)
	waiting := []<-chan result{
		enqueueCaller(bounded(t), t, client, "ours"), enqueueCaller(bounded(t), t, client, "ours"), acquireAsync(bounded(t), client.Acquire, "theirs"),
	}
	m.awaitPauses(t, 3)
	must(t, client.Close())
	for _, acquired := range waiting {
		mustBe(t, (<-acquired).err, redlock.ErrClosed, redlock.ErrHeld)
	}
	mustRelease(t, l)
	mustHaveNoQueue(t, client)
}

func TestAcquireLeavesTheQueueIfACallbackPanics(t *testing.T) {
	m, client := clientInMemory(t)
	for _, trace := range []*redlock.Trace{
		{Granted: func(string, redlock.Token, time.Duration) { panic(errOwn) }},
		{RoundStarted: func(transport.Op, string) { panic(errOwn) }},
	} {
		func() {
			defer func() { recover() }()
			client.Acquire(bounded(t), "lock", redlock.WithTrace(trace))
			t.Error("it did not panic")
		}()
		mustHaveNoQueue(t, client)
		m.put("lock", "", 0, 1, 2, 3, 4)
	}
}

// A process in which callers always wait lets others have the lock too, once it has had it for a while.
func TestReleaseMakesWayForOtherProcesses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemoryMasters(5)
		client, rival := m.client(t), m.client(t, redlock.WithRetry(time.Microsecond, time.Microsecond))
		l := mustAcquire(t, client, "lock")
		m.clock.Advance(100 * time.Millisecond)
		next := enqueueCaller(bounded(t), t, client, "lock")
		others := acquireAsync(bounded(t), rival.Acquire, "lock")
		synctest.Wait()
		mustRelease(t, l)
		synctest.Wait()
		mustEqual(t, "masters with the key", m.held("lock"), 0)
		m.clock.Advance(time.Microsecond)
		theirs := awaitGrant(t, others)
		m.clock.Advance(5 * time.Millisecond)
		mustRelease(t, theirs)
		m.passUntil(t, "it gets the lock again", time.Millisecond, func() bool { return len(next) > 0 })
		mustRelease(t, awaitGrant(t, next))
	})
}

// The holder may be gone without a release. Then the client may notice the end of the lease only when the next caller comes.
func TestAcquireIsGrantedAfterAnExpiredLockOfTheSameClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for what, notice := range map[string]func(*redlock.Lock){
			"unnoticed":                func(*redlock.Lock) {},
			"noticed by Err":           func(l *redlock.Lock) { mustBe(t, l.Err(), redlock.ErrExpired) },
			"noticed by Extend":        func(l *redlock.Lock) { mustBe(t, l.Extend(t.Context()), redlock.ErrExpired) },
			"noticed by a new context": func(l *redlock.Lock) { mustBe(t, context.Cause(l.Context()), redlock.ErrExpired) },
		} {
			m, client := clientInMemory(t)
			l := mustAcquire(t, client, "lock")
			m.clock.Advance(redlock.DefaultTTL)
			notice(l)
			next := acquireAsync(bounded(t), client.Acquire, "lock")
			// It first makes way for other processes.
			m.passUntil(t, "the next caller gets the lock whose end was "+what, time.Millisecond, func() bool { return len(next) > 0 })
			mustRelease(t, awaitGrant(t, next))
		}
	})
}

func TestAcquireDoesNotReportAnotherLocksFailure(t *testing.T) {
	m := newMemoryMasters(1)
	client := m.client(t)
	m.put("theirs", "rival", 0)
	ctx, cancel := context.WithCancel(bounded(t))
	refused := acquireAsync(ctx, client.Acquire, "theirs")
	m.awaitPauses(t, 1)
	cancel()
	<-refused
	l := mustTryAcquire(t, t.Context(), client, "lock") // it reuses the queue
	ctx, cancel = context.WithCancel(bounded(t))
	next := enqueueCaller(ctx, t, client, "lock")
	m.clock.Advance(time.Second) // so the next caller pauses for other processes
	mustRelease(t, l)
	cancel()
	if err := (<-next).err; err == nil || strings.Contains(err.Error(), "theirs") {
		t.Errorf("Acquire returned %v", err)
	}
}

func TestTryAcquireHasOneWinnerInEachRace(t *testing.T) {
	c := startMasters(t, 5)
	var clients []*redlock.Client
	for range 10 {
		clients = append(clients, c.client())
	}
	for tick := range 20 {
		var results []<-chan result
		for _, client := range clients {
			results = append(results, acquireAsync(bounded(t), client.TryAcquire, fmt.Sprint("tick ", tick)))
		}
		winners := 0
		for _, r := range results {
			if err := (<-r).err; err == nil {
				winners++
			} else {
				requireOnlyError(t, err, redlock.ErrHeld)
			}
		}
		mustEqual(t, "winners", winners, 1)
	}
}

func TestAcquireReturnsTheReasonAfterTheMaximumWait(t *testing.T) {
	for what, test := range map[string]struct {
		prepare func(m *memoryMasters)
		want    error
	}{
		"another client has the lock": {func(m *memoryMasters) { m.put("lock", "rival", 0, 1, 2) }, redlock.ErrHeld},
		"no quorum answers":           {func(m *memoryMasters) { m.setFault(failOn(errRequestLost, 0, 1, 2)) }, redlock.ErrNoQuorum},
	} {
		for _, wait := range []time.Duration{0, time.Second} {
			t.Run(what, inBubble(func(t *testing.T) {
				m := newMemoryMasters(5)
				test.prepare(m)
				acquired := acquireAsync(t.Context(), m.client(t, redlock.WithMaxWait(wait)).Acquire, "lock")
				m.passUntil(t, "Acquire returns", 50*time.Millisecond, func() bool { return len(acquired) > 0 })
				requireOnlyError(t, (<-acquired).err, test.want)
				mustEqual(t, "the time until it returns", m.clock.Now().Boot, wait)
			}))
		}
	}
}

func TestMaximumWaitEndsTheWaitBehindAnotherCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, client := clientInMemory(t, redlock.WithMaxWait(time.Second))
		l := mustAcquire(t, client, "lock")
		acquired := enqueueCaller(t.Context(), t, client, "lock")
		m.passUntil(t, "Acquire returns", 50*time.Millisecond, func() bool { return len(acquired) > 0 })
		requireOnlyError(t, (<-acquired).err, redlock.ErrHeld)
		must(t, l.Err())
		mustRelease(t, l)
		mustHaveNoQueue(t, client)
		mustHaveSent(t, m, transport.OpAcquire, "lock")
	})
}

// The backoff is longer than the wait.
func TestAcquireTriesAgainAtTheEndOfTheMaximumWait(t *testing.T) {
	m := newMemoryMasters(5)
	m.put("lock", "rival", 0, 1, 2)
	acquired := acquireAsync(t.Context(), m.client(t, neverPolls, redlock.WithMaxWait(time.Second)).Acquire, "lock")
	m.awaitPauses(t, 1)
	m.put("lock", "", 0, 1, 2) // without a message
	m.clock.Advance(time.Second)
	mustRelease(t, awaitGrant(t, acquired))
}

// A subscribingLink also delivers its master's messages, so that a waiter gets in line instead of backing off.
type subscribingLink struct {
	transport.Master
	subscriber transport.Subscriber
}

func (l subscribingLink) Subscribe(ctx context.Context, channel string, notify func(string)) {
	l.subscriber.Subscribe(ctx, channel, notify)
}

// A waiter tolerates a key of the wrong type for one TTL, however long the lock was held before.
func TestAcquireDoesNotCountItsTimeInLineAsAFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const step = 100 * time.Millisecond
		m := newMemoryMasters(5)
		var links []transport.Master
		for i, link := range m.all() {
			links = append(links, subscribingLink{link, m.masters[i]})
		}
		client, err := redlock.NewOver(links, redlock.WithClock(m.clock))
		must(t, err)
		defer m.close(t, client)
		holder := mustAcquire(t, m.client(t), "lock", redlock.WithTTL(long))
		acquired := acquireAsync(t.Context(), client.Acquire, "lock")
		m.passUntil(t, "the waiter has been in line for two TTLs", step, func() bool {
			return m.clock.Now().Boot > 2*redlock.DefaultTTL
		})

		m.setFault(onlyForOp(transport.OpAcquire, failOn(wrongType, 0, 1, 2, 3, 4)))
		mustRelease(t, holder)
		tolerated, err := m.measure(t, step, func() error { return (<-acquired).err })

		mustBe(t, err, redlock.ErrNoQuorum)
		if tolerated < redlock.DefaultTTL {
			t.Errorf("the time until the waiter gives up: got %v, want at least %v", tolerated, redlock.DefaultTTL)
		}
	})
}

func TestMaximumWaitDoesNotEndTheWork(t *testing.T) {
	m := newMemoryMasters(5)
	must(t, m.client(t).Do(t.Context(), "lock", func(ctx context.Context, l *redlock.Lock) error {
		m.clock.Advance(5 * time.Second)
		return ctx.Err()
	}, redlock.WithMaxWait(time.Second)))
}

// Only one master answers, and it has another client's key. The context ends during the first attempt, or during a later one.
func TestAcquireBlamesTheSilentMastersIfItsContextEndsDuringARound(t *testing.T) {
	for _, wait := range []time.Duration{100 * time.Millisecond, 3 * time.Second, 3200 * time.Millisecond} {
		t.Run(wait.String(), inBubble(func(t *testing.T) {
			m, client := clientInMemory(t)
			m.put("lock", "another client", 0)
			m.delays = []time.Duration{0, time.Minute, time.Minute, time.Minute, time.Minute}
			ctx, cancel := clock.WithTimeout(t.Context(), m.clock, wait)
			defer cancel()
			ended := acquireAsync(ctx, client.Acquire, "lock")
			m.passUntil(t, "the call returns", time.Millisecond, func() bool { return len(ended) > 0 })
			err := (<-ended).err
			mustBe(t, err, context.DeadlineExceeded)
			if !errors.Is(err, redlock.ErrNoQuorum) || errors.Is(err, redlock.ErrHeld) {
				t.Errorf("got %v, want no quorum", err)
			}
		}))
	}
}
