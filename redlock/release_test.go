package redlock_test

import (
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos/live/proxy"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

func TestReleaseDeletesOnlyItsOwnKey(t *testing.T) {
	c := startMasters(t, 5)
	client := c.client()
	l, other := take(t, client, "lock"), take(t, client, "another lock")
	c.awaitAcquire("another lock")
	drop(t, l)
	eventually(t, "the key is deleted", func() bool { return c.held("lock") == 0 })
	mustEqual(t, "masters with the other lock", c.held("another lock"), 5)
	mustEqual(t, "time left", l.Remaining(), 0)
	for _, err := range []error{l.Err(), context.Cause(l.Context()), l.Release(bounded(t))} {
		mustBeOnly(t, err, redlock.ErrReleased)
	}
	drop(t, other)
	c.awaitFree()
}

func TestReleaseKeepsAnotherClientsKey(t *testing.T) {
	for rivals := 1; rivals <= 5; rivals++ {
		m, l := lockInMemory(t)
		want := make([]string, 5)
		for i := range rivals {
			m.put("lock", "rival", i)
			want[i] = "rival"
		}
		if err := l.Release(t.Context()); rivals >= 3 {
			mustBe(t, err, redlock.ErrLost)
		} else {
			must(t, err)
		}
		if values := m.get("lock"); !slices.Equal(values, want) {
			t.Errorf("the masters have %q, want %q", values, want)
		}
	}
}

// A release may reach the masters late, or twice.
func TestLateReleaseKeepsTheNextHoldersKey(t *testing.T) {
	m, client := clientInMemory(t)
	l := take(t, client, "lock")
	m.fault = on(errReplyLost, 0, 1, 2)
	mustBeOnly(t, l.Release(t.Context()), redlock.ErrNoQuorum)
	m.setFault(nil)
	next := take(t, m.client(t), "lock")
	drop(t, l) // is no error: the next holder came because of the first release
	m.deliver(m.requests(transport.OpRelease)[0], 0, 1, 2, 3, 4)
	if held := m.held("lock"); held != 5 || next.Err() != nil {
		t.Errorf("%d masters have the next holder's key, %v", held, next.Err())
	}
	mustBeOnly(t, l.Release(t.Context()), redlock.ErrReleased)
}

func TestReleaseReturnsAnErrorIfTheLeaseHasEnded(t *testing.T) {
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

func TestReleaseMayBeCalledAgainAfterAFailure(t *testing.T) {
	c := startMasters(t, 5)
	proxies, clients := c.proxied()
	for what, fault := range map[string]struct{ begin, end func(master int) }{
		"the replies are lost": {
			func(master int) { proxies[master].Drop(proxy.Replies) }, func(master int) { proxies[master].Release(proxy.Replies) },
		},
		"masters are killed": {func(master int) { c.kill(master) }, func(master int) { c.restart(master) }},
	} {
		t.Run(what, func(t *testing.T) {
			c := c.in(t)
			l := take(t, newClient(t, clients, redlock.WithMasterTimeout(500*time.Millisecond)), "lock")
			c.awaitAcquire("lock")
			for master := range 3 {
				fault.begin(master)
			}
			mustBeOnly(t, l.Release(bounded(t)), redlock.ErrNoQuorum)
			mustBe(t, l.Err(), redlock.ErrReleased)
			for master := range 3 {
				fault.end(master)
			}
			eventually(t, "a later Release succeeds", func() bool { return l.Release(bounded(t)) == nil })
			mustBe(t, l.Release(bounded(t)), redlock.ErrReleased)
			c.awaitFree()
		})
	}
}

// The masters are stopped for so long that the first release is lost on them: that of a lock, or of a failed attempt.
func TestReleaseReachesMastersThatWereStopped(t *testing.T) {
	c := startMasters(t, 5)
	clients := c.warm(c.clients())
	for what, stopped := range map[string][]int{"lock": {3, 4}, "attempt": {0, 1, 2}} {
		t.Run(what, func(t *testing.T) {
			c := c.in(t)
			var missed atomic.Int32
			client := observed(t, clients, func(int, *transport.Call) {}, func(_ int, call *transport.Call) {
				if call.Op == transport.OpRelease && call.Reply.Err != nil {
					missed.Add(1)
				}
			}, redlock.WithMasterTimeout(300*time.Millisecond))
			if what == "lock" {
				l := take(t, client, what)
				c.awaitAcquire(what)
				c.pause(stopped...)
				l.Release(bounded(t))
			} else {
				c.pause(stopped...)
				mustFail(t, client, what, redlock.ErrNoQuorum)
			}
			eventually(t, "the stopped masters miss the release", func() bool { return int(missed.Load()) >= len(stopped) })
			c.resume(stopped...)
			c.awaitAcquire(what)
			c.awaitFree()
		})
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
	l := take(t, newClient(t, clients), "lock", redlock.WithTrace(&redlock.Trace{RoundStarted: func(op transport.Op, _ string) {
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
	l := take(t, client, "lock")
	must(t, l.Release(l.Context()))
	c.awaitFree()

	l = take(t, client, "lock")
	canceled, cancel := context.WithCancel(t.Context())
	cancel()
	if err := l.Release(canceled); err != nil { // which it need not wait for
		mustBe(t, err, context.Canceled)
	}
	c.awaitFree()
	mustBe(t, l.Release(bounded(t)), redlock.ErrReleased)
}
