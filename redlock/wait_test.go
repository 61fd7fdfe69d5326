package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/embedded"
	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// queued calls Acquire in a goroutine, and waits until it queues behind other callers.
func queued(ctx context.Context, t testing.TB, client *redlock.Client, name string) <-chan result {
	t.Helper()
	before := client.Queued(name)
	acquired := acquiring(ctx, client.Acquire, name)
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
	l := take(t, client, "lock")
	var waiting []<-chan result
	for range 20 {
		waiting = append(waiting, queued(bounded(t), t, client, "lock"))
	}
	for i, next := range waiting {
		drop(t, l)
		l = granted(t, next)
		mustEqual(t, "waiters", client.Queued("lock"), len(waiting)-1-i)
	}
	drop(t, l)
	mustEqual(t, "attempts", len(m.requests(transport.OpAcquire)), 21)
	mustHaveNoQueue(t, client)
}

func TestAcquireAsksTheMastersOnlyForTheFirstWaiter(t *testing.T) {
	m, client := clientInMemory(t)
	m.put("lock", "rival", 0, 1, 2, 3, 4)
	ctx, cancel := context.WithCancel(bounded(t))
	first := acquiring(ctx, client.Acquire, "lock")
	m.awaitPauses(t, 1)
	second := queued(ctx, t, client, "lock")
	drop(t, take(t, client, "another lock")) // has a queue of its own
	m.awaitPauses(t, 2)
	mustHaveSent(t, m, transport.OpAcquire, "lock", "another lock")
	cancel()
	mustBe(t, (<-first).err, context.Canceled)
	mustBe(t, (<-second).err, context.Canceled)
}

func TestAcquireLetsTheNextWaiterTryAtOnce(t *testing.T) {
	for what, leave := range map[string]func(t *testing.T, m *memoryMasters, client *redlock.Client, next func() <-chan result) <-chan result{
		"when a waiter gives up": func(t *testing.T, _ *memoryMasters, client *redlock.Client, next func() <-chan result) <-chan result {
			l := take(t, client, "lock")
			ctx, cancel := context.WithCancelCause(bounded(t))
			gone := queued(ctx, t, client, "lock")
			acquired := next()
			cancel(errOwn)
			mustBe(t, (<-gone).err, context.Canceled, errOwn, redlock.ErrHeld)
			drop(t, l)
			return acquired
		},
		"when the first waiter gives up": func(t *testing.T, m *memoryMasters, client *redlock.Client, next func() <-chan result) <-chan result {
			m.put("lock", "rival", 0, 1, 2, 3, 4)
			ctx, cancel := context.WithCancel(bounded(t))
			first := acquiring(ctx, client.Acquire, "lock")
			m.awaitPauses(t, 1)
			acquired := next()
			m.put("lock", "", 0, 1, 2, 3, 4)
			cancel()
			mustBe(t, (<-first).err, context.Canceled, redlock.ErrHeld)
			return acquired
		},
		"after a release without a quorum": func(t *testing.T, m *memoryMasters, client *redlock.Client, next func() <-chan result) <-chan result {
			l := take(t, client, "lock")
			acquired := next()
			m.fault = only(transport.OpRelease, on(errReplyLost, 0, 1, 2, 3, 4))
			mustBe(t, l.Release(bounded(t)), redlock.ErrNoQuorum)
			return acquired
		},
		"after a TryAcquire": func(t *testing.T, _ *memoryMasters, client *redlock.Client, next func() <-chan result) <-chan result {
			l := try(t, t.Context(), client, "lock")
			acquired := next()
			_, err := client.TryAcquire(bounded(t), "lock")
			mustBe(t, err, redlock.ErrHeld)
			drop(t, l)
			return acquired
		},
		"after a reentrant lock": func(t *testing.T, _ *memoryMasters, client *redlock.Client, next func() <-chan result) <-chan result {
			l := take(t, client, "lock")
			acquired := next()
			inner, err := client.Acquire(l.Context(), "lock")
			must(t, err)
			drop(t, inner)
			mustEqual(t, "waiters after the inner release", client.Queued("lock"), 1)
			drop(t, l)
			return acquired
		},
	} {
		t.Run(what, func(t *testing.T) {
			m, client := clientInMemory(t, redlock.WithReentrant())
			l := granted(t, leave(t, m, client, func() <-chan result { return queued(bounded(t), t, client, "lock") }))
			m.setFault(nil)
			drop(t, l)
			mustHaveNoQueue(t, client)
		})
	}
}

func TestAcquireReturnsToAWaiterWhyTheFirstOneFailed(t *testing.T) {
	m := newMemoryMasters(5)
	m.fault = on(errRequestLost, 0, 1, 2)
	client := m.client(t)
	ctx, cancel := context.WithCancel(bounded(t))
	first := acquiring(ctx, client.Acquire, "lock")
	m.awaitPauses(t, 1+3) // those of three masters that do not confirm the release
	waiting, stop := context.WithCancel(ctx)
	second := queued(waiting, t, client, "lock")
	stop()
	mustBe(t, (<-second).err, context.Canceled, redlock.ErrNoQuorum)
	cancel()
	mustBe(t, (<-first).err, context.Canceled, redlock.ErrNoQuorum)
}

func TestTryAcquireDoesNotQueue(t *testing.T) {
	m, client := clientInMemory(t)
	m.put("lock", "rival", 0, 1, 2, 3, 4)
	first := acquiring(bounded(t), client.Acquire, "lock")
	m.awaitPauses(t, 1)
	second := queued(bounded(t), t, client, "lock")
	mustFail(t, client, "lock", redlock.ErrHeld)

	m.put("lock", "", 0, 1, 2, 3, 4)
	drop(t, try(t, bounded(t), client, "lock")) // before the others try again, which this release makes them do
	drop(t, granted(t, first))
	drop(t, granted(t, second))
}

func TestAcquireLetsTheNextWaiterTryWhenALeaseEnds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for want, lose := range losses {
			m, client := clientInMemory(t)
			l := take(t, client, "lock")
			next := queued(bounded(t), t, client, "lock")
			lose(m, l)
			mustBe(t, l.Err(), want)
			m.put("lock", "", 0, 1, 2, 3, 4)
			// It first makes way for other processes.
			m.passUntil(t, "the next waiter gets the lock", time.Millisecond, func() bool { return len(next) > 0 })
			after := queued(bounded(t), t, client, "lock")
			l.Release(bounded(t)) // late: it lets no waiter try
			mustEqual(t, "waiters", client.Queued("lock"), 1)
			drop(t, granted(t, next))
			drop(t, granted(t, after))
		}
	})
}

func TestCloseEndsEveryWait(t *testing.T) {
	m, client := clientInMemory(t)
	l := take(t, client, "ours")
	m.put("theirs", "rival", 0, 1, 2, 3, 4)
	waiting := []<-chan result{
		queued(bounded(t), t, client, "ours"), queued(bounded(t), t, client, "ours"), acquiring(bounded(t), client.Acquire, "theirs"),
	}
	m.awaitPauses(t, 3)
	must(t, client.Close())
	for _, acquired := range waiting {
		mustBe(t, (<-acquired).err, redlock.ErrClosed, redlock.ErrHeld)
	}
	drop(t, l)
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
		l := take(t, client, "lock")
		m.clock.Advance(100 * time.Millisecond)
		next := queued(bounded(t), t, client, "lock")
		others := acquiring(bounded(t), rival.Acquire, "lock")
		synctest.Wait()
		drop(t, l)
		synctest.Wait()
		mustEqual(t, "masters with the key", m.held("lock"), 0)
		m.clock.Advance(time.Microsecond)
		theirs := granted(t, others)
		m.clock.Advance(5 * time.Millisecond)
		drop(t, theirs)
		m.passUntil(t, "it gets the lock again", time.Millisecond, func() bool { return len(next) > 0 })
		drop(t, granted(t, next))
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
			l := take(t, client, "lock")
			m.clock.Advance(redlock.DefaultTTL)
			notice(l)
			next := acquiring(bounded(t), client.Acquire, "lock")
			// It first makes way for other processes.
			m.passUntil(t, "the next caller gets the lock whose end was "+what, time.Millisecond, func() bool { return len(next) > 0 })
			drop(t, granted(t, next))
		}
	})
}

func TestAcquireReportsNoReasonOfAnotherLock(t *testing.T) {
	m := newMemoryMasters(1)
	client := m.client(t)
	m.put("theirs", "rival", 0)
	ctx, cancel := context.WithCancel(bounded(t))
	refused := acquiring(ctx, client.Acquire, "theirs")
	m.awaitPauses(t, 1)
	cancel()
	<-refused
	l := try(t, t.Context(), client, "lock") // it reuses the queue
	ctx, cancel = context.WithCancel(bounded(t))
	next := queued(ctx, t, client, "lock")
	m.clock.Advance(time.Second) // so the next caller pauses for other processes
	drop(t, l)
	cancel()
	if err := (<-next).err; err == nil || strings.Contains(err.Error(), "theirs") {
		t.Errorf("Acquire returned %v", err)
	}
}

// neverPolls makes a waiter wait until it is woken, or for 50 s. Package simtest checks in virtual time how soon a waiter gets the lock.
var neverPolls = redlock.WithRetry(redlock.MaxTTL, redlock.MaxTTL)

// waiters returns how many clients wait for a lock on each master, and can be woken.
func (c *cluster) waiters(name string) (n []int64) {
	c.t.Helper()
	c.each(func(ctx context.Context, master *redis.Client) error {
		tickets, err := master.Get(ctx, transport.WaitersKey(name)).Result()
		if errors.Is(err, redis.Nil) {
			err = nil
		}
		subscribed := int64(0)
		for _, ticket := range strings.Fields(tickets) {
			_, channel, _ := strings.Cut(ticket, "-")
			subscribed += master.PubSubNumSub(ctx, channel).Val()[channel]
		}
		n = append(n, subscribed)
		return err
	})
	return n
}

// awaitWaiters waits until n clients wait for the lock on every master.
func (c *cluster) awaitWaiters(name string, n int64) {
	c.t.Helper()
	eventually(c.t, fmt.Sprintf("%d clients wait", n), func() bool {
		return slices.Equal(c.waiters(name), slices.Repeat([]int64{n}, len(c.masters)))
	})
}

func TestReleaseWakesAnotherClient(t *testing.T) {
	c := startMasters(t, 5)
	holder, waiter := c.client(), c.client(neverPolls)
	for _, name := range []string{"lock", "{order}:4711", "a}b", "with\nnewline"} {
		l := take(t, holder, name)
		next := acquiring(bounded(t), waiter.Acquire, name)
		c.awaitWaiters(name, 1)
		drop(t, l)
		drop(t, granted(t, next))
		c.awaitWaiters(name, 0)
	}
}

func TestReleaseWakesTheClientThatHasWaitedLongest(t *testing.T) {
	for _, kind := range []masters.Kind{masters.Process, embedded.Kind} {
		if kind == embedded.Kind || masterstest.HasServer(t) {
			t.Run(kind.String(), func(t *testing.T) { wakesInOrder(t, kind) })
		}
	}
}

func wakesInOrder(t *testing.T, kind masters.Kind) {
	c := start(t, kind, 1, masters.NoPersistence)
	l := take(t, c.client(), "lock")
	subscription := c.direct[0].Subscribe(bounded(t), "first", "second", "third")
	defer subscription.Close()
	for range 3 {
		_, err := subscription.Receive(bounded(t))
		must(t, err)
	}
	send := func(op transport.Op, since int, channel string) {
		t.Helper()
		must(t, ask(t, c, transport.Request{Op: op, Name: "lock", Value: transport.Ticket(int64(since), channel)}).Err)
	}
	send(transport.OpWait, 3, "third")
	send(transport.OpWait, 1, "first")
	send(transport.OpWait, 2, "second")
	send(transport.OpWait, 1, "first")        // again: it has one place
	send(transport.OpWait, 0, "disconnected") // without a subscriber
	for i, want := range []string{"first", "first", "second", "third"} {
		drop(t, l)
		message, err := subscription.ReceiveMessage(bounded(t))
		for err == nil && message.Payload == "lock"+transport.NextSuffix {
			message, err = subscription.ReceiveMessage(bounded(t))
		}
		must(t, err)
		if message.Channel != want || message.Payload != "lock" {
			t.Errorf("%v: woke %s with %q, want %s", kind, message.Channel, message.Payload, want)
		}
		l = take(t, c.client(), "lock")
		if i == 0 { // another client gets the lock first, and this one waits again
			send(transport.OpWait, 1, want)
		} else {
			send(transport.OpLeave, i, want)
		}
	}
	drop(t, l)
	if left := c.get(transport.WaitersKey("lock")); left[0] != "" {
		t.Errorf("left: %q", left)
	}
}

// A stopped client keeps its connections, and so its place in the lists.
func TestReleaseWakesAnotherClientThanOneThatIsStopped(t *testing.T) {
	c := startMasters(t, 5)
	c.each(func(ctx context.Context, master *redis.Client) error {
		stopped := master.Subscribe(ctx, "stopped")
		t.Cleanup(func() { stopped.Close() })
		_, err := stopped.Receive(ctx)
		return err
	})
	c.set(transport.WaitersKey("lock"), transport.ReservingTicket(1, time.Millisecond, "stopped")+" ")
	holder := c.client()
	l := take(t, holder, "lock")
	next := acquiring(bounded(t), c.client(neverPolls).Acquire, "lock")
	c.awaitWaiters("lock", 2)
	drop(t, l)
	drop(t, granted(t, next))
}

// The release comes before the waiter has subscribed, while it does, or after.
func TestReleaseAlwaysWakesTheWaiter(t *testing.T) {
	c := startMasters(t, 5)
	holder, waiter := c.client(neverPolls), c.client(neverPolls)
	l := take(t, holder, "lock")
	for range 100 {
		next := acquiring(bounded(t), waiter.Acquire, "lock")
		drop(t, l)
		l = granted(t, next)
		holder, waiter = waiter, holder
	}
	drop(t, l)
}

func TestReleaseWakesAWaiterAfterARestartOfAllMasters(t *testing.T) {
	c := startMasters(t, 5)
	holder, waiter := c.client(), c.client(neverPolls)
	take(t, holder, "lock") // which the masters will lose
	next := acquiring(bounded(t), waiter.Acquire, "lock")
	c.awaitWaiters("lock", 1)
	c.kill(0, 1, 2, 3, 4)
	c.restart(0, 1, 2, 3, 4)
	drop(t, granted(t, next)) // since the waiter tries again when it has subscribed again

	l := take(t, holder, "another lock")
	next = acquiring(bounded(t), waiter.Acquire, "another lock")
	eventually(t, "a quorum can wake the waiter", func() bool { // a request may fail on a connection from before the restart
		return len(slices.DeleteFunc(c.waiters("another lock"), func(n int64) bool { return n == 0 })) >= 3
	})
	drop(t, l)
	drop(t, granted(t, next))
}

func TestAcquirePollsIfItCannotBeWoken(t *testing.T) {
	c := startMasters(t, 5)
	cases := map[string]string{
		"unknown type of client": "",
		"no right to publish":    "ACL SETUSER default -publish",
		"no right to subscribe":  "ACL SETUSER default -subscribe",
	}
	for what, command := range cases {
		t.Run(what, func(t *testing.T) {
			c := c.in(t)
			clients := c.clients()
			if command == "" {
				clients = resending(clients)
			} else {
				testenv.RedisServer(t)
				c.run(command)
			}
			l := take(t, c.client(), "lock")
			next := acquiring(bounded(t), newClient(t, clients).Acquire, "lock")
			drop(t, l)
			drop(t, granted(t, next))
			if command != "" {
				c.run("ACL SETUSER default +@all")
			}
		})
	}
}

// If a holder has a bare quorum, two waiters would otherwise wake each other until it releases the lock.
func TestFailedTryAcquireWakesNoWaiter(t *testing.T) {
	c := startMasters(t, 5)
	c.set("lock", "rival", 0, 1, 2)
	c.set(transport.WaitersKey("lock"), transport.Ticket(1, "channel")+" ", 4)
	subscription := c.direct[4].Subscribe(bounded(t), "channel")
	defer subscription.Close()
	_, err := subscription.Receive(bounded(t))
	must(t, err)
	_, err = c.client().TryAcquire(bounded(t), "lock")
	mustBe(t, err, redlock.ErrHeld)
	eventually(t, "its grants are taken back", func() bool { return c.held("lock") == 3 })
	must(t, c.direct[4].Publish(bounded(t), "channel", "the first message").Err())
	message, err := subscription.ReceiveMessage(bounded(t))
	must(t, err)
	mustEqual(t, "message", message.Payload, "the first message")
}

func TestCloseEndsSubscriptions(t *testing.T) {
	c := startMasters(t, 5)
	clients := c.warm(c.clients())
	for _, waits := range []bool{true, false} { // until Close
		before := testenv.ClientGoroutines()
		holder, waiter := newClient(t, clients), newClient(t, clients, neverPolls)
		l := take(t, holder, "lock")
		next := acquiring(bounded(t), waiter.Acquire, "lock")
		c.awaitWaiters("lock", 1)
		if waits {
			must(t, waiter.Close())
			mustBe(t, (<-next).err, redlock.ErrClosed, redlock.ErrHeld)
			c.awaitWaiters("lock", 0)
			drop(t, l)
		} else {
			drop(t, l)
			drop(t, granted(t, next))
			must(t, waiter.Close())
		}
		must(t, holder.Close())
		testenv.NoMoreClientGoroutines(t, before)
	}
}

func TestReleaseWakesAWaiterWhileAMinorityIsStopped(t *testing.T) {
	c := startMasters(t, 5)
	for _, when := range []string{"before the waiter subscribes", "after it has subscribed"} {
		t.Run(when, func(t *testing.T) {
			c := c.in(t)
			holder := newClient(t, c.warm(c.clients()))
			waiter := newClient(t, c.warm(c.clients()), neverPolls)
			l := take(t, holder, when)
			c.awaitAcquire(when)
			if when == "before the waiter subscribes" {
				c.pause(0, 1)
			}
			next := acquiring(bounded(t), waiter.Acquire, when)
			eventually(t, "the client waits", func() bool {
				return c.direct[4].Exists(bounded(t), transport.WaitersKey(when)).Val() == 1
			})
			if when == "after it has subscribed" {
				c.awaitWaiters(when, 1)
				c.pause(0, 1)
			}
			drop(t, l)
			drop(t, granted(t, next))
			c.resume(0, 1)
		})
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
			results = append(results, acquiring(bounded(t), client.TryAcquire, fmt.Sprint("tick ", tick)))
		}
		winners := 0
		for _, r := range results {
			if err := (<-r).err; err == nil {
				winners++
			} else {
				mustBeOnly(t, err, redlock.ErrHeld)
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
		"no quorum answers":           {func(m *memoryMasters) { m.setFault(on(errRequestLost, 0, 1, 2)) }, redlock.ErrNoQuorum},
	} {
		for _, wait := range []time.Duration{0, time.Second} {
			t.Run(what, inBubble(func(t *testing.T) {
				m := newMemoryMasters(5)
				test.prepare(m)
				acquired := acquiring(t.Context(), m.client(t, redlock.WithMaxWait(wait)).Acquire, "lock")
				m.passUntil(t, "Acquire returns", 50*time.Millisecond, func() bool { return len(acquired) > 0 })
				mustBeOnly(t, (<-acquired).err, test.want)
				mustEqual(t, "the time until it returns", m.clock.Now().Boot, wait)
			}))
		}
	}
}

func TestMaximumWaitEndsTheWaitBehindAnotherCaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, client := clientInMemory(t, redlock.WithMaxWait(time.Second))
		l := take(t, client, "lock")
		acquired := queued(t.Context(), t, client, "lock")
		m.passUntil(t, "Acquire returns", 50*time.Millisecond, func() bool { return len(acquired) > 0 })
		mustBeOnly(t, (<-acquired).err, redlock.ErrHeld)
		must(t, l.Err())
		drop(t, l)
		mustHaveNoQueue(t, client)
		mustHaveSent(t, m, transport.OpAcquire, "lock")
	})
}

// The backoff is longer than the wait.
func TestAcquireTriesAgainAtTheEndOfTheMaximumWait(t *testing.T) {
	m := newMemoryMasters(5)
	m.put("lock", "rival", 0, 1, 2)
	acquired := acquiring(t.Context(), m.client(t, neverPolls, redlock.WithMaxWait(time.Second)).Acquire, "lock")
	m.awaitPauses(t, 1)
	m.put("lock", "", 0, 1, 2) // without a message
	m.clock.Advance(time.Second)
	drop(t, granted(t, acquired))
}

func TestMaximumWaitDoesNotEndTheWork(t *testing.T) {
	m := newMemoryMasters(5)
	must(t, m.client(t).Do(t.Context(), "lock", func(ctx context.Context, l *redlock.Lock) error {
		m.clock.Advance(5 * time.Second)
		return ctx.Err()
	}, redlock.WithMaxWait(time.Second)))
}

func TestListenerChangesNoHandover(t *testing.T) {
	for _, pattern := range []string{"*", "quorumlock:*", "*:free", ""} {
		t.Run(pattern, func(t *testing.T) {
			c, ctx := startMasters(t, 1), bounded(t)
			listener := c.direct[0].Subscribe(ctx, "quorumlock:live")
			defer listener.Close()
			if pattern == "" {
				must(t, listener.Subscribe(ctx, transport.ReleaseChannel("lock")))
			} else {
				must(t, listener.PSubscribe(ctx, pattern))
			}
			for range 2 {
				must(t, second(listener.Receive(ctx)))
			}
			dead, live := transport.ReservingTicket(1, long, "quorumlock:dead"), transport.ReservingTicket(2, long, "quorumlock:live")
			c.set("lock", "ours")
			c.set(transport.WaitersKey("lock"), dead+" "+live+" ")
			must(t, ask(t, c, transport.Request{Op: transport.OpRelease, Name: "lock", Value: "ours", Wake: true, Announce: true, Yield: pattern != ""}).Err)
			mustEqual(t, "the key", c.get("lock")[0], transport.ReservedPrefix+live)
		})
	}
}

func TestDocumentedRightsLeaveNothingInTheACLLog(t *testing.T) {
	c := startServers(t, 1)
	_, rules, _ := strings.Cut(readFile(t, "../docs/operate/masters.md"), "ACL SETUSER locks")
	rules, _, _ = strings.Cut(rules, "\n\n")
	c.run("ACL SETUSER locks" + strings.NewReplacer("'", "", "\\\n", "").Replace(rules))
	holder, waiter := c.connectAs("locks:PASSWORD"), c.connectAs("locks:PASSWORD")
	l := take(t, holder, "order:1")
	next := acquiring(bounded(t), waiter.Acquire, "order:1")
	c.awaitWaiters("order:1", 1)
	drop(t, l)
	drop(t, granted(t, next))
	entries, err := c.direct[0].Do(bounded(t), "ACL", "LOG").Slice()
	must(t, err)
	mustEqual(t, "the log", fmt.Sprint(entries), "[]")
}

// However short the lease, and so the time between two polls, the writes depend on the time alone.
func TestPollOfAListedWaiterWritesNothing(t *testing.T) {
	testenv.RedisServer(t)
	const waiters = 1200
	for name, holders := range map[string]struct {
		option redlock.Option
		slots  int16
	}{"ordinary": {redlock.WithSlots(1), 0}, "slots": {redlock.WithSlots(2), 2}, "readers": {redlock.WithShared(), 0}} {
		t.Run(name, func(t *testing.T) {
			c := start(t, masters.Process, 1, masters.AOFAlways)
			for range max(holders.slots, 1) {
				take(t, c.client(), "lock", holders.option)
			}
			var tickets []string
			for i := range waiters {
				tickets = append(tickets, transport.ReservingTicket(int64(i), time.Second, fmt.Sprintf("quorumlock:%016x", i)))
			}
			must(t, c.direct[0].Set(bounded(t), transport.WaitersKey("lock"), strings.Join(tickets, " ")+" ", time.Minute).Err())
			size := func() int {
				n, err := strconv.Atoi(c.direct[0].InfoMap(bounded(t), "persistence").Item("Persistence", "aof_current_size"))
				must(t, err)
				return n
			}
			master := transport.NewMasters([]transport.Master{transport.NewRedis(c.clients()[0], 1)}, clock.System())
			before, began := size(), time.Now()
			for i := 0; i < waiters; i += 10 {
				r := transport.WaitRequest(transport.Kind{Slots: holders.slots}, "lock", tickets[i])
				r.Timeout, r.AnySlot = long, holders.slots > 0
				must(t, master.Ask(bounded(t), 0, r).Err)
			}
			if written, took := size()-before, time.Since(began); float64(written) > 600*(1+took.Seconds()) {
				t.Errorf("%d bytes in %v", written, took)
			}
		})
	}
}
