package redlock_test

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/chaos/live/proxy"
	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

func TestAcquireNeedsOnlyAMajority(t *testing.T) {
	for a := range 5 {
		for b := range a {
			m := newMemoryMasters(5)
			m.fault = on(errRequestLost, a, b)
			if _, err := m.client(t).TryAcquire(t.Context(), "lock"); err != nil {
				t.Errorf("without masters %d and %d: %v", a, b, err)
			}
		}
	}
}

func TestEveryCallNeedsAQuorum(t *testing.T) {
	for _, test := range []struct{ masters, quorum int }{{1, 1}, {3, 2}, {3, 3}, {26, 14}} {
		m := newMemoryMasters(test.masters)
		client := m.client(t, redlock.WithQuorum(test.quorum))
		lost := []int{test.masters - 1}
		for i := range test.masters - test.quorum {
			lost = append(lost, i)
		}
		m.fault = on(errRequestLost, lost[1:]...)
		cycle(t, client, "lock")
		l := take(t, client, "lock")
		m.clock.Advance(time.Second)
		m.setFault(on(errRequestLost, lost...)) // one master too many
		for _, err := range []error{l.Extend(t.Context()), second(client.TryAcquire(t.Context(), "another lock")), l.Release(t.Context())} {
			mustBeOnly(t, err, redlock.ErrNoQuorum)
		}
	}
}

func TestAcquireSucceedsOneTTLAfterTheHolderIsGone(t *testing.T) {
	m := newMemoryMasters(5)
	take(t, m.client(t), "lock") // and never released
	other := m.client(t)
	m.clock.Advance(redlock.DefaultTTL)
	mustFail(t, other, "lock", redlock.ErrHeld)
	m.clock.Advance(time.Millisecond) // Redis keeps a key through its last millisecond
	take(t, other, "lock")
}

func TestAcquireUsesANewValueForEachAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemoryMasters(5)
		m.put("lock", "rival", 0, 1, 2)
		m.before = func(request) {
			if len(m.requests(transport.OpAcquire)) == 51 {
				m.put("lock", "", 0, 1, 2)
			}
		}
		acquired := acquiring(bounded(t), m.client(t).Acquire, "lock")
		m.passUntil(t, "Acquire returns", redlock.DefaultRetryMax, func() bool { return len(acquired) > 0 })
		granted(t, acquired)
		var values []string
		for _, r := range m.requests(transport.OpAcquire) {
			values = append(values, r.Value)
			if len(r.Value) < 20 {
				t.Errorf("value %q is short", r.Value)
			}
		}
		if slices.Sort(values); len(slices.Compact(values)) != 51 {
			t.Errorf("%d different values in 51 attempts", len(slices.Compact(values)))
		}
	})
}

// A lock that stands on more than a bare quorum survives the loss of more masters.
func TestAcquireReachesTheMastersThatItDoesNotWaitFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemoryMasters(5)
		m.delays = []time.Duration{4: 100 * time.Millisecond}
		client := m.client(t)
		take(t, client, "first") // the slow master is busy with it
		take(t, client, "lock")
		m.mustHave(t, "lock", 4)
		m.clock.Advance(100 * time.Millisecond)
		m.mustHave(t, "lock", 5)
	})
}

// A resending client is a go-redis client of a type that package redlock does not know. So its options stay as they are: it ignores
// contexts, and sends a command again if the reply is lost.
type resendingClient struct{ redis.UniversalClient }

func resending(clients []redis.UniversalClient) (wrapped []redis.UniversalClient) {
	for _, client := range clients {
		wrapped = append(wrapped, resendingClient{client})
	}
	return wrapped
}

func TestAcquireIsGrantedWhenGoRedisSendsItAgain(t *testing.T) {
	c := startMasters(t, 5)
	proxies, clients := c.proxied()
	client := newClient(t, resending(clients))
	for _, lost := range []int{1, 3, 5} {
		name := fmt.Sprint("lock ", lost)
		for _, p := range proxies[:lost] {
			p.LoseReply()
		}
		l := try(t, bounded(t), client, name)
		c.awaitHeld(name)
		for master, n := range c.counters(name) {
			if n != l.Token() {
				t.Errorf("master %d has the counter %d after the token %d", master, n, l.Token())
			}
		}
		drop(t, l)
		c.awaitFree()
	}
}

func TestTryAcquireGetsAFreeLockThoughAFastMasterHasALeftoverKey(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, slow := range []time.Duration{30 * time.Millisecond, 450 * time.Millisecond} {
			for _, leftovers := range [][]int{{0}, {0, 1}} {
				m := newMemoryMasters(5)
				m.delays = []time.Duration{3: slow, 4: slow}
				client := m.client(t)
				for _, name := range []string{"first", "second"} { // by the second, the client knows how slow they are
					m.put(name, "leftover", leftovers...)
					acquired := acquiring(bounded(t), client.TryAcquire, name)
					m.passUntil(t, "TryAcquire returns", 5*time.Millisecond, func() bool { return len(acquired) > 0 })
					if r := <-acquired; r.err != nil {
						t.Errorf("two masters take %v, %v have a leftover key, %s lock: %v", slow, leftovers, name, r.err)
					}
				}
			}
		}
	})
}

// A rival has two masters, and the fifth is silent.
func TestTryAcquireSoonReleasesTheMastersThatARivalNeeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemoryMasters(5)
		m.delays = []time.Duration{4: clock.Forever}
		m.put("lock", "rival", 0, 1)
		acquired := acquiring(bounded(t), m.client(t).TryAcquire, "lock")
		eventually(t, "it has masters", func() bool { return m.held("lock") == 5 && m.clock.Waiters() > 0 })
		m.passUntil(t, "it releases them", time.Millisecond, func() bool { return m.held("lock") <= 3 })
		if took := m.clock.Now().Boot; took > 100*time.Millisecond {
			t.Errorf("that took %v", took)
		}
		m.put("lock", "", 0, 1)
		m.passUntil(t, "it tries again", 5*time.Millisecond, func() bool { return len(acquired) > 0 })
		granted(t, acquired)
	})
}

// Each client gets two of the four masters that answer. If it waited for the fifth, it would block the other one.
func TestAcquireDoesNotBlockAnotherClientWhileAMasterIsStopped(t *testing.T) {
	c := startMasters(t, 5)
	one, other := newClient(t, c.warm(c.clients())), newClient(t, c.warm(c.clients()))
	c.pause(4)
	for i := range 20 {
		name := fmt.Sprint("lock ", i)
		first, second := acquiring(bounded(t), one.Acquire, name), acquiring(bounded(t), other.Acquire, name)
		select {
		case r := <-first:
			must(t, r.err)
			drop(t, r.lock)
			drop(t, granted(t, second))
		case r := <-second:
			must(t, r.err)
			drop(t, r.lock)
			drop(t, granted(t, first))
		}
	}
	c.resume(4)
}

// The replies arrive a millisecond apart: first those to the acquire, then those to its confirmation.
func TestAcquireLeavesNoKeyWheneverItIsCanceled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		granted, canceled := 0, 0
		for at := 500 * time.Microsecond; at < 12*time.Millisecond; at += time.Millisecond {
			m := newMemoryMasters(5)
			for i := range m.masters {
				m.delays = append(m.delays, time.Duration(i+1)*time.Millisecond)
			}
			m.put("{lock}:fence", late, 0)
			client := m.client(t)
			ctx, cancel := context.WithCancel(bounded(t))
			m.clock.AfterFunc(at, cancel)
			acquired := acquiring(ctx, client.TryAcquire, "lock")
			m.passUntil(t, "TryAcquire returns", 500*time.Microsecond, func() bool { return len(acquired) > 0 })
			if r := <-acquired; r.err == nil {
				granted++
				cancel()
				mustBe(t, r.lock.Release(ctx), context.Canceled) // which does not wait
			} else {
				canceled++
				mustBe(t, r.err, context.Canceled)
			}
			m.close(t, client)
			m.mustHave(t, "lock", 0)
		}
		if granted == 0 || canceled == 0 {
			t.Errorf("%d attempts were granted and %d canceled: the test needs both", granted, canceled)
		}
	})
}

// late is a counter above any proposal. If one master has it, a token needs a confirmation.
const late = "4503599627370496"

func TestCanceledAcquireLeavesNoKeyOnASlowNetwork(t *testing.T) {
	c := startMasters(t, 5)
	proxies, clients := c.proxied()
	for what, fault := range map[string]struct {
		begin func(*proxy.Proxy, proxy.Direction)
		in    proxy.Direction
	}{
		"slow requests": {(*proxy.Proxy).Hold, proxy.Requests},
		"slow replies":  {(*proxy.Proxy).Hold, proxy.Replies},
		"lost replies":  {(*proxy.Proxy).Drop, proxy.Replies},
	} {
		t.Run(what, func(t *testing.T) {
			c, client := c.in(t), newClient(t, clients)
			for _, p := range proxies[:3] {
				fault.begin(p, fault.in)
			}
			ctx, cancel := context.WithCancel(bounded(t))
			acquired := acquiring(ctx, client.TryAcquire, what)
			for i, p := range proxies[:3] {
				if fault.in == proxy.Replies {
					c.awaitAcquire(what, i)
					continue
				}
				_, err := p.Await(bounded(t), func(s proxy.Stats) bool { return s.Requests.Held > 0 })
				must(t, err)
			}
			cancel()
			mustBe(t, (<-acquired).err, context.Canceled)
			for _, p := range proxies[:3] {
				p.Release(fault.in)
			}
			c.awaitAcquire(what)
			c.awaitFree()
		})
	}
}

func TestFailedTryAcquireReturnsWhenItsGrantsAreTakenBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemoryMasters(5)
		m.put("lock", "rival", 2, 3, 4)
		const ms = time.Millisecond
		m.delays = []time.Duration{ms, ms, 2 * ms, 2 * ms, 2 * ms}
		acquired := acquiring(bounded(t), m.client(t).TryAcquire, "lock")
		m.passUntil(t, "TryAcquire returns", ms/10, func() bool { return len(acquired) > 0 })
		mustBe(t, (<-acquired).err, redlock.ErrHeld)
		if values := m.get("lock"); !slices.Equal(values, []string{"", "", "rival", "rival", "rival"}) || m.clock.Now().Boot < 3*ms {
			t.Errorf("after %v, the masters have %q", m.clock.Now().Boot, values)
		}
	})
}

func TestAcquireTakesAQuorumForOneLock(t *testing.T) {
	m := newMemoryMasters(5)
	m.fault = on(errRequestLost, 0)
	client := m.client(t)
	mustBeOnly(t, second(client.TryAcquire(t.Context(), "lock", redlock.WithQuorum(5))), redlock.ErrNoQuorum)
	mustBeOnly(t, second(client.TryAcquire(t.Context(), "lock", redlock.WithQuorum(2))), redlock.ErrInvalid)
	take(t, client, "lock", redlock.WithQuorum(4))
}
