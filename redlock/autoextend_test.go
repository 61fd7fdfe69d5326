package redlock_test

import (
	"context"
	"fmt"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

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
		if passed := m.clock.Now().Boot; passed < limit-time.Second || passed > limit+100*time.Millisecond {
			t.Errorf("limit %v: it ended after %v", limit, passed)
		}
	}
}

func TestAutoExtendRetriesUntilTheLeaseEnds(t *testing.T) {
	m, l := lockInMemory(t, redlock.WithAutoExtend(time.Hour))
	for range 5 {
		m.fault = on(errRequestLost, 0, 1, 2)
		m.clock.Advance(6 * time.Second)
		mustHold(t, m, l)
		m.fault = nil
		m.clock.Advance(4 * time.Second)
		mustHold(t, m, l)
	}
	m.fault = on(errRequestLost, 0, 1, 2)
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
			m.fault = on(errRequestLost, 0, 1, 2)
			m.clock.Advance(l.Remaining())
		}, redlock.ErrExpired},
		"lost": {func(_ *testing.T, m *memoryMasters, _ *redlock.Client, l *redlock.Lock) {
			m.put("lock", "rival", 0, 1, 2)
			m.clock.Advance(5 * time.Second)
			m.put("lock", "", 0, 1, 2)
		}, redlock.ErrLost},
		"released": {func(t *testing.T, _ *memoryMasters, _ *redlock.Client, l *redlock.Lock) { drop(t, l) }, redlock.ErrReleased},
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
			l := take(t, client, "lock", redlock.WithAutoExtend(time.Hour),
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
		l := take(t, client, name)
		c.awaitAcquire(name, round%5)
		c.run("DEL "+name, round%5) // which calls for a repair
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
		drop(t, l)
		extending.Wait()
		// Before the clock jumps again:
		eventually(t, "all masters have replied to the release", func() bool { return confirmed.Load() == 5*int32(round+1) })
	}
	must(t, client.Close())
	c.mustBeFree()
}
