package redlock_test

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/fake"
	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

func TestExtendProlongsTheLeaseFromNow(t *testing.T) {
	m, l := lockInMemory(t)
	token, until := l.Token(), l.Until()
	for range 10 {
		m.clock.Advance(6 * time.Second)
		must(t, l.Extend(t.Context()))
		if until = until.Add(6 * time.Second); !l.Until().Equal(until) || l.Remaining() != lease {
			t.Errorf("it ends at %v, in %v; want %v, %v", l.Until(), l.Remaining(), until, lease)
		}
		if m.held("lock") != 5 || l.Err() != nil || l.Context().Err() != nil || l.Token() != token {
			t.Errorf("%d masters have it: %v, %v, token %d", m.held("lock"), l.Err(), l.Context().Err(), l.Token())
		}
	}
	m.clock.Advance(lease)
	mustBe(t, context.Cause(l.Context()), redlock.ErrExpired)
}

func TestExtendSendsNothingIfItCannotSucceed(t *testing.T) {
	for want, end := range map[error]func(m *memoryMasters, l *redlock.Lock, cancel func()){
		redlock.ErrExpired:  func(m *memoryMasters, _ *redlock.Lock, _ func()) { m.clock.Advance(lease) },
		redlock.ErrReleased: func(_ *memoryMasters, l *redlock.Lock, _ func()) { mustRelease(t, l) },
		context.Canceled:    func(_ *memoryMasters, _ *redlock.Lock, cancel func()) { cancel() },
	} {
		m, l := lockInMemory(t)
		ctx, cancel := context.WithCancel(t.Context())
		end(m, l, cancel)
		mustBe(t, l.Extend(ctx), want)
		mustHaveSent(t, m, transport.OpExtend)
		if want == context.Canceled {
			must(t, l.Err())
		}
		cancel()
	}
}

func TestExtendFailsIfTheOldLeaseExpiresBeforeTheReplies(t *testing.T) {
	m, l := lockInMemory(t)
	m.clock.Advance(lease - time.Second)
	m.before = beforeOp(transport.OpExtend, func() { m.clock.Advance(time.Second) })
	mustBe(t, l.Extend(t.Context()), redlock.ErrExpired)
	mustBe(t, l.Err(), redlock.ErrExpired)
}

func TestExtendEndsTheLockIfAnotherClientHasAQuorum(t *testing.T) {
	for rivals := 1; rivals <= 5; rivals++ {
		m := newMemoryMasters(5)
		lost := 0
		l := mustAcquire(t, m.client(t), "lock", redlock.WithTrace(&redlock.Trace{Lost: func(string, error) { lost++ }}))
		m.clock.Advance(time.Second)
		for i := range rivals {
			m.put("lock", "rival", i)
		}
		if rivals < 3 {
			must(t, l.Extend(t.Context()))
			must(t, l.Err())
			continue
		}
		mustBe(t, l.Extend(t.Context()), redlock.ErrLost)
		<-l.Context().Done()
		m.put("lock", "", 0, 1, 2, 3, 4)
		for _, err := range []error{l.Extend(t.Context()), l.Err(), context.Cause(l.Context())} {
			mustBe(t, err, redlock.ErrLost) // once and for all
		}
		mustEqual(t, "traced losses", lost, 1)
	}
}

func TestExtendWithoutAQuorumKeepsTheOldLease(t *testing.T) {
	m, l := lockInMemory(t)
	until := l.Until()
	m.clock.Advance(time.Second)
	m.fault = failOn(errRequestLost, 0, 1, 2)
	mustBe(t, l.Extend(t.Context()), redlock.ErrNoQuorum)
	if l.Err() != nil || l.Context().Err() != nil || !l.Until().Equal(until) {
		t.Errorf("%v, %v, until %v instead of %v", l.Err(), l.Context().Err(), l.Until(), until)
	}
	m.fault = failOn(errRequestLost, 0, 1)
	must(t, l.Extend(t.Context()))
	if !l.Until().Equal(until.Add(time.Second)) {
		t.Errorf("it ends at %v, before at %v", l.Until(), until)
	}
}

func TestExtendRepairsMastersThatLostTheirData(t *testing.T) {
	m := newMemoryMasters(5)
	l := mustAcquire(t, m.client(t, redlock.WithMasterTimeout(5*time.Second)), "lock")
	m.clock.Advance(time.Second)
	for _, key := range []string{"lock", "{lock}:fence"} {
		m.put(key, "", 1, 3)
	}
	m.before = beforeOp(transport.OpExtend, func() { m.clock.Advance(2 * time.Second) })
	must(t, l.Extend(t.Context()))
	eventually(t, "all masters have the lock", func() bool { return m.held("lock") == 5 })
	repairs := m.requests(transport.OpRepair)
	if len(repairs) != 1 || repairs[0].TTL != 8*time.Second || !slices.Equal(repairs[0].Masters, []int{1, 3}) {
		t.Errorf("repairs: %+v; want one for what is left of the lease", repairs)
	}
	for _, key := range []string{"lock", "{lock}:fence"} {
		if values := m.get(key); len(slices.Compact(values)) != 1 {
			t.Errorf("%s: the masters have %q", key, values)
		}
	}
}

// If a master of a bare quorum loses its data, two that have the key and three that could be repaired are no quorum: another client
// may have had those three meanwhile.
func TestExtendCountsNoRepairedMasters(t *testing.T) {
	for _, matching := range []int{2, 1, 0} {
		m, l := lockInMemory(t)
		m.clock.Advance(time.Second)
		for i := matching; i < 5; i++ {
			m.put("lock", "", i)
		}
		mustBe(t, l.Extend(t.Context()), redlock.ErrExpired)
		mustBe(t, l.Err(), redlock.ErrExpired)
		if held, repairs := m.held("lock"), m.requests(transport.OpRepair); held != matching || len(repairs) > 0 {
			t.Errorf("%d masters had the key, now %d; repairs: %+v", matching, held, repairs)
		}
	}
}

func TestExtendRepairsNoMasterThatAnotherClientHas(t *testing.T) {
	m, l := lockInMemory(t)
	m.clock.Advance(time.Second)
	m.put("lock", "", 4)
	m.before = beforeOp(transport.OpRepair, func() { m.put("lock", "rival", 4) }) // just before the repair
	must(t, l.Extend(t.Context()))
	eventually(t, "it tries to repair", func() bool { return len(m.requests(transport.OpRepair)) == 1 })
	mustEqual(t, "the key", m.get("lock")[4], "rival")
}

// mustHold ends the test unless the lock is valid, and a quorum has it.
func mustHold(t *testing.T, m *memoryMasters, l *redlock.Lock) {
	t.Helper()
	if l.Err() != nil || l.Context().Err() != nil || l.Remaining() <= 0 || m.held(l.Name()) < 3 {
		t.Fatalf("%v, %v, %v left, %d masters have it", l.Err(), context.Cause(l.Context()), l.Remaining(), m.held(l.Name()))
	}
}

func TestAutoExtendKeepsTheLockUntilItsLimit(t *testing.T) {
	for _, limit := range []time.Duration{
		redlock.DefaultTTL, 11234567 * time.Microsecond, 13703701 * time.Microsecond, 18641969 * time.Microsecond, 65 * time.Second,
	} {
		m, l := lockInMemory(t, redlock.WithAutoExtend(limit))
		latest := l.Until().Add(limit - lease)
		for until := l.Until(); l.Context().Err() == nil; until = l.Until() {
			mustHold(t, m, l)
			m.clock.Advance(100 * time.Millisecond)
			if l.Until().Before(until) || l.Until().After(latest) {
				t.Fatalf("limit %v: the end moved from %v to %v; the latest is %v", limit, until, l.Until(), latest)
			}
		}
		mustBe(t, context.Cause(l.Context()), redlock.ErrExpired)
		testenv.ErrorContains(t, l.Err(), "it reached the WithAutoExtend limit of "+limit.String())
		if passed := m.clock.Now().Boot; passed < limit-time.Second || passed > limit+100*time.Millisecond {
			t.Errorf("limit %v: it ended after %v", limit, passed)
		}
	}
}

func TestAutoExtendDoesNotBlameItsLimitForAnEarlierExpiry(t *testing.T) {
	m, l := lockInMemory(t, redlock.WithAutoExtend(time.Minute))
	m.clock.Advance(20 * time.Second)
	m.clock.StepWall(time.Hour) // like a long pause
	testenv.ErrorContains(t, l.Err(), "it was not extended for")
}

func TestAutoExtendRetriesUntilTheLeaseExpires(t *testing.T) {
	m, l := lockInMemory(t, redlock.WithAutoExtend(time.Hour))
	for range 5 {
		m.fault = failOn(errRequestLost, 0, 1, 2)
		m.clock.Advance(6 * time.Second)
		mustHold(t, m, l)
		m.fault = nil
		m.clock.Advance(4 * time.Second)
		mustHold(t, m, l)
	}
	m.fault = failOn(errRequestLost, 0, 1, 2)
	until, tried := l.Until(), len(m.requests(transport.OpExtend))
	m.clock.Advance(l.Remaining() - 1)
	mustHold(t, m, l)
	if again := len(m.requests(transport.OpExtend)) - tried; again < 5 || !l.Until().Equal(until) {
		t.Errorf("%d tries; the end moved from %v to %v", again, until, l.Until())
	}
	m.clock.Advance(1)
	mustBe(t, context.Cause(l.Context()), redlock.ErrExpired)
}

func TestAutoExtendStopsWhenTheLockEnds(t *testing.T) {
	for what, test := range map[string]struct {
		end  func(t *testing.T, m *memoryMasters, client *redlock.Client, l *redlock.Lock)
		want error
	}{
		"expired": {func(_ *testing.T, m *memoryMasters, _ *redlock.Client, l *redlock.Lock) {
			m.fault = failOn(errRequestLost, 0, 1, 2)
			m.clock.Advance(l.Remaining())
		}, redlock.ErrExpired},
		"lost": {func(_ *testing.T, m *memoryMasters, _ *redlock.Client, l *redlock.Lock) {
			m.put("lock", "rival", 0, 1, 2)
			m.clock.Advance(5 * time.Second)
			m.put("lock", "", 0, 1, 2)
		}, redlock.ErrLost},
		"released": {func(t *testing.T, _ *memoryMasters, _ *redlock.Client, l *redlock.Lock) { mustRelease(t, l) }, redlock.ErrReleased},
		"the client is closed": {func(t *testing.T, m *memoryMasters, client *redlock.Client, l *redlock.Lock) {
			must(t, client.Close())
			m.clock.Advance(l.Remaining() - 1)
			must(t, l.Err())
			m.clock.Advance(1)
		}, redlock.ErrExpired},
	} {
		t.Run(what, func(t *testing.T) {
			m, client := clientInMemory(t)
			var lost atomic.Int32
			l := mustAcquire(t, client, "lock", redlock.WithAutoExtend(time.Hour),
				redlock.WithTrace(&redlock.Trace{Lost: func(string, error) { lost.Add(1) }}))
			m.clock.Advance(20 * time.Second)
			test.end(t, m, client, l)
			sent := len(m.requests())
			m.clock.Advance(time.Hour)
			if more := m.requests()[sent:]; len(more) > 0 {
				t.Errorf("sent after the end: %+v", more)
			}
			mustBe(t, l.Err(), test.want)
			mustBe(t, context.Cause(l.Context()), test.want)
			if want := test.want != redlock.ErrReleased; (lost.Load() == 1) != want || lost.Load() > 1 {
				t.Errorf("the loss was traced %d times", lost.Load())
			}
		})
	}
}

// observed returns a client that calls sent for each request to a master, and replied for each reply.
func observed(t *testing.T, clients []redis.UniversalClient, sent, replied func(int, *transport.Call), opts ...redlock.Option) *redlock.Client {
	t.Helper()
	var all []transport.Master
	for i, client := range clients {
		all = append(all, transport.Observe(transport.NewRedis(client, i+1),
			func(call *transport.Call) { sent(i, call) }, func(call *transport.Call) { replied(i, call) }))
	}
	client, err := redlock.NewOver(all, withDefaults(opts...)...)
	must(t, err)
	closeAtEnd(t, client)
	return client
}

// Extensions and repairs are under way when the release comes: automatic ones, and the caller's.
func TestReleaseIsSentAfterEveryRepair(t *testing.T) { releaseDuringRepairs(t, 90) }

func releaseDuringRepairs(t *testing.T, rounds int) {
	c := startMasters(t, 5)
	watch := clock.NewVirtual(time.Now())
	type key struct {
		master int
		name   string
	}
	var released sync.Map // keys
	var confirmed, repairs atomic.Int32
	client := observed(t, c.warm(c.clients()), func(master int, call *transport.Call) {
		switch call.Op {
		case transport.OpRelease:
			released.Store(key{master, call.Name}, true)
		case transport.OpRepair:
			repairs.Add(1)
			if _, over := released.Load(key{master, call.Name}); over {
				t.Errorf("master %d gets a repair of %q after the release", master, call.Name)
			}
		}
	}, func(_ int, call *transport.Call) {
		if call.Op == transport.OpRelease {
			confirmed.Add(1)
		}
	}, redlock.WithClock(watch), redlock.WithAutoExtend(12*long))
	for round := range rounds {
		name := fmt.Sprint("lock-", round)
		l := mustAcquire(t, client, name)
		c.awaitAcquire(name, round%5)
		c.meanwhile().run("DEL "+name, round%5) // which calls for a repair
		var extending sync.WaitGroup
		if round%2 == 0 {
			extending.Go(func() { watch.Advance(long / 3) })
		} else {
			watch.Advance(time.Second)
			l.Extend(context.Background()) // returns before the master without the key has replied, as a rule
		}
		if round == 1 { // in the other rounds, the release may come first
			eventually(t, "the key is repaired", func() bool { return repairs.Load() > 0 })
		}
		if round%3 > 0 {
			extending.Go(func() { l.Extend(context.Background()) })
		}
		mustRelease(t, l)
		extending.Wait()
		// Before the clock jumps again:
		eventually(t, "all masters have replied to the release", func() bool { return confirmed.Load() == 5*int32(round+1) })
	}
	must(t, client.Close())
	c.mustBeFree()
}

// distantMasters returns a client in a synctest bubble, and the time that each reply of its masters takes.
func distantMasters(t *testing.T, n int, opts ...redlock.Option) (*redlock.Client, *atomic.Int64) {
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
	client, err := redlock.NewOver(all, append(opts, redlock.WithClock(clock.Runtime()))...)
	must(t, err)
	t.Cleanup(func() { client.Close() })
	return client, delay
}

func TestExtendUsesTheLeaseIfMastersAreSlow(t *testing.T) {
	for i, kind := range []redlock.Option{redlock.WithExclusive(), redlock.WithSlots(3), redlock.WithShared()} {
		for _, answer := range []time.Duration{400 * time.Millisecond, 600 * time.Millisecond, 3 * time.Second} {
			synctest.Test(t, func(t *testing.T) {
				client, delay := distantMasters(t, 3, kind)
				var names []string
				for i := range 30 {
					names = append(names, fmt.Sprint(i))
				}
				automatic, err := client.Acquire(t.Context(), "automatic", redlock.WithAutoExtend(redlock.NoLimit))
				must(t, err)
				set := mustAcquireAll(t, t.Context(), client, names...)
				delay.Store(int64(answer))
				for start := time.Now(); time.Since(start) < 25*time.Second; time.Sleep(time.Second / 2) {
					if err := set.Extend(t.Context()); err != nil {
						t.Fatalf("kind %d, answers of %v, after %v: %.200v", i, answer, time.Since(start), err)
					}
				}
				must(t, automatic.Err())
			})
		}
	}
}

func TestAutoExtendKeepsManyLocksIfMastersAreSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, delay := distantMasters(t, 1, redlock.WithShared(), redlock.WithAutoExtend(redlock.NoLimit))
		var locks []*redlock.Lock
		for i := range 1000 { // 20 script calls
			locks = append(locks, mustTryAcquire(t, t.Context(), client, fmt.Sprint(i)))
		}
		delay.Store(int64(3 * time.Second))
		time.Sleep(15 * time.Second)
		for _, l := range locks {
			must(t, l.Err())
		}
	})
}

func TestExtendWaitsForSilentMastersUntilTheLeaseExpires(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, delay := distantMasters(t, 3)
		l, start := mustTryAcquire(t, t.Context(), client, "lock"), time.Now()
		delay.Store(int64(clock.Forever))
		time.Sleep(time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		mustBe(t, l.Extend(ctx), context.DeadlineExceeded, redlock.ErrNoQuorum)
		mustBe(t, l.Extend(t.Context()), redlock.ErrExpired)
		mustEqual(t, "the end of the wait", time.Since(start), lease)
	})
}

func TestExtendContinuesInTheBackgroundAfterAnExplicitTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, delay := distantMasters(t, 3, redlock.WithMasterTimeout(time.Second))
		l := mustTryAcquire(t, t.Context(), client, "lock")
		delay.Store(int64(2 * time.Second))
		time.Sleep(time.Second)
		requireOnlyError(t, l.Extend(t.Context()), redlock.ErrNoQuorum)
		time.Sleep(3 * time.Second)
		mustEqual(t, "the lease", l.Remaining(), lease-3*time.Second)
	})
}

func TestLostSlowRoundDelaysNeitherTheRetryNorOtherLocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, delay := distantMasters(t, 1)
		l := mustTryAcquire(t, t.Context(), client, "lock")
		time.Sleep(time.Second)
		delay.Store(int64(clock.Forever))
		start := time.Now()
		time.AfterFunc(600*time.Millisecond, func() { // the first round and the slow one are lost
			delay.Store(0)
			if _, err := client.TryAcquire(t.Context(), "another lock"); err != nil || time.Since(start) != 600*time.Millisecond {
				t.Errorf("another lock after %v: %v", time.Since(start), err)
			}
		})
		must(t, l.Extend(t.Context()))
		mustEqual(t, "the time for two rounds", time.Since(start), time.Second)
	})
}

// The pause is longer than the master timeout and the read timeout that follows from it.
func TestSlowRoundOutlastsTheTimeoutsOfTheConnection(t *testing.T) {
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
	mustEqual(t, "failures", failures.Load(), 1)
}

func TestAutoExtendRunsEveryThirdOfTheTTLUntilClose(t *testing.T) {
	m, client := clientInMemory(t, redlock.WithTTL(9*time.Second), redlock.WithAutoExtend(time.Hour))
	l := mustAcquire(t, client, "lock")
	token := l.Token()
	for n := range 3 {
		m.clock.Advance(3*time.Second - 1)
		mustEqual(t, "extensions just before one is due", len(m.requests(transport.OpExtend)), n)
		m.clock.Advance(1)
		mustEqual(t, "extensions", len(m.requests(transport.OpExtend)), n+1)
	}
	mustEqual(t, "the token", l.Token(), token)
	must(t, client.Close())
	must(t, l.Err())
	m.clock.Advance(9 * time.Second)
	requireOnlyError(t, l.Err(), redlock.ErrExpired)
}

func TestExtendWaitsAboutAMinuteForSilentMasters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, l := lockInMemory(t, redlock.WithTTL(time.Hour))
		m.clock.Advance(time.Second)
		m.delayAll(clock.Forever)
		took, err := m.measure(t, 250*time.Millisecond, func() error { return l.Extend(t.Context()) })
		requireOnlyError(t, err, redlock.ErrNoQuorum)
		mustEqual(t, "the wait", took, 500*time.Millisecond+time.Minute) // the master timeout comes first
		must(t, l.Err())
	})
}

func TestExtendStopsWaitingWhenItsContextIsDone(t *testing.T) {
	for _, after := range []time.Duration{100 * time.Millisecond, time.Second} { // before and after the master timeout
		synctest.Test(t, func(t *testing.T) {
			m, client := clientInMemory(t)
			ls := mustAcquireAll(t, t.Context(), client, "a", "b")
			m.clock.Advance(time.Second)
			m.delayAll(clock.Forever)
			for _, extend := range []func(context.Context) error{ls.Extend, ls.Lock("b").Extend} {
				ctx, cancel := context.WithCancel(t.Context())
				m.clock.AfterFunc(after, cancel)
				took, err := m.measure(t, 100*time.Millisecond, func() error { return extend(ctx) })
				mustBe(t, err, context.Canceled)
				mustEqual(t, "the wait", took, after)
				must(t, ls.Err())
			}
		})
	}
}
