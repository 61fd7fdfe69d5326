package redlock_test

import (
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/redis/go-redis/v9"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
	"github.com/quorumlock/quorumlock/chaos/live/proxy"
	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/testenv"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// A lock that stands on more than a bare quorum survives the loss of more masters.
func TestAcquireReachesTheMastersThatItDoesNotWaitFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemoryMasters(5)
		m.delays = []time.Duration{4: 100 * time.Millisecond}
		client := m.client(t)
		mustAcquire(t, client, "first") // the slow master is busy with it
		mustAcquire(t, client, "lock")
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
		l := mustTryAcquire(t, bounded(t), client, name)
		c.awaitHeld(name)
		for master, n := range c.counters(name) {
			if n != l.Token() {
				t.Errorf("master %d has the counter %d after the token %d", master, n, l.Token())
			}
		}
		mustRelease(t, l)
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
					acquired := acquireAsync(bounded(t), client.TryAcquire, name)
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
		acquired := acquireAsync(bounded(t), m.client(t).TryAcquire, "lock")
		eventually(t, "it has masters", func() bool { return m.held("lock") == 5 && m.clock.Waiters() > 0 })
		m.passUntil(t, "it releases them", time.Millisecond, func() bool { return m.held("lock") <= 3 })
		if took := m.clock.Now().Boot; took > 100*time.Millisecond {
			t.Errorf("that took %v", took)
		}
		m.put("lock", "", 0, 1)
		m.passUntil(t, "it tries again", 5*time.Millisecond, func() bool { return len(acquired) > 0 })
		awaitGrant(t, acquired)
	})
}

// Each client gets two of the four masters that answer. If it waited for the fifth, it would block the other one.
func TestAcquireDoesNotBlockAnotherClientWhileAMasterIsStopped(t *testing.T) {
	c := startMasters(t, 5)
	one, other := newClient(t, c.warm(c.clients())), newClient(t, c.warm(c.clients()))
	c.pause(4)
	for i := range 20 {
		name := fmt.Sprint("lock ", i)
		first, second := acquireAsync(bounded(t), one.Acquire, name), acquireAsync(bounded(t), other.Acquire, name)
		select {
		case r := <-first:
			must(t, r.err)
			mustRelease(t, r.lock)
			mustRelease(t, awaitGrant(t, second))
		case r := <-second:
			must(t, r.err)
			mustRelease(t, r.lock)
			mustRelease(t, awaitGrant(t, first))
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
			acquired := acquireAsync(ctx, client.TryAcquire, "lock")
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
			acquired := acquireAsync(ctx, client.TryAcquire, what)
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

func TestAcquireAcceptsAQuorumPerLock(t *testing.T) {
	m := newMemoryMasters(5)
	m.fault = failOn(errRequestLost, 0)
	client := m.client(t)
	requireOnlyError(t, second(client.TryAcquire(t.Context(), "lock", redlock.WithQuorum(5))), redlock.ErrNoQuorum)
	requireOnlyError(t, second(client.TryAcquire(t.Context(), "lock", redlock.WithQuorum(2))), redlock.ErrInvalid)
	mustAcquire(t, client, "lock", redlock.WithQuorum(4))
}

func TestAcquireServesEveryWaiterOfEveryClient(t *testing.T) {
	c := startMasters(t, 5)
	var waiters sync.WaitGroup
	var section criticalSection
	for range 4 {
		client := c.client()
		for range 25 {
			waiters.Go(func() {
				if err := client.Do(bounded(t), "lock", func(_ context.Context, l *redlock.Lock) error {
					section.enter(t, l)
					return nil
				}); err != nil {
					t.Error(err)
				}
			})
		}
	}
	waiters.Wait()
	mustEqual(t, "holders", section.entered.Load(), 100)
}

// For some time, a thousand callers want one of a hundred locks, again and again. Most of them wait for less than a second.
// Meanwhile masters hang, are killed, and come back with their data.
func TestAcquireExcludesOthersWhileMastersFail(t *testing.T) { acquireWhileMastersFail(t, time.Second) }

func acquireWhileMastersFail(t *testing.T, duration time.Duration) {
	const names, callers = 100, 1000
	c := start(t, masterstest.ProcessOrEmbedded(t), 5, masters.AOFAlways)
	c.locks() // so that the test has its own connections
	before := testenv.ClientGoroutines()
	var clients []*redlock.Client
	for range 4 {
		// The client does not repeat every release that a master has missed, so some keys must expire.
		clients = append(clients, c.connect(redlock.WithTTL(redlock.DefaultTTL), redlock.WithMasterTimeout(redlock.DefaultTTL/2)))
	}

	busy, stop := context.WithTimeout(t.Context(), duration)
	defer stop()
	var running sync.WaitGroup
	var releasing sync.RWMutex
	running.Go(func() { c.failUntil(busy, &releasing) })
	var sections [names]criticalSection
	var late atomic.Int32
	for caller := range callers {
		running.Go(func() {
			random := rand.New(rand.NewPCG(uint64(caller), 7))
			for busy.Err() == nil {
				wait := time.Duration(random.Int64N(int64(time.Second)))
				if random.IntN(4) == 0 {
					wait = time.Minute
				}
				number := random.IntN(names)
				ctx, cancel := context.WithTimeout(context.Background(), wait)
				l, err := clients[random.IntN(len(clients))].Acquire(ctx, fmt.Sprint("lock ", number))
				if err == nil {
					sections[number].enter(t, l)
					releaseUntilConfirmed(t, l, &releasing)
				} else if late.Add(1); ctx.Err() == nil || !errors.Is(err, ctx.Err()) {
					t.Errorf("%v, and the context's error is %v", err, ctx.Err())
				}
				cancel()
			}
		})
	}
	running.Wait()

	entered := 0
	for i := range sections {
		entered += int(sections[i].entered.Load())
	}
	t.Logf("%d locks were granted, %d callers gave up", entered, late.Load())
	if entered == 0 {
		t.Error("no lock was granted")
	}
	c.awaitFree()
	for _, client := range clients {
		eventually(t, "no queue lingers", func() bool { return client.Queues() == 0 })
		must(t, client.Close())
	}
	testenv.NoMoreClientGoroutines(t, before)
}

// releaseUntilConfirmed releases a lock. A quorum may be missing for a moment: one master was killed, and two hang one after the other.
func releaseUntilConfirmed(t *testing.T, l *redlock.Lock, releasing *sync.RWMutex) {
	for {
		releasing.RLock()
		err := l.Release(context.Background())
		releasing.RUnlock()
		if !errors.Is(err, redlock.ErrNoQuorum) {
			if err != nil {
				t.Error(err)
			}
			return
		}
	}
}

// failUntil makes one master hang and kills another one, again and again, until ctx ends. Then all are back.
//
// A master restarts only when the releases that its crash has interrupted have returned. Otherwise a client could resend a release that
// has already deleted the key, and would have to report that the restart may have lost the lock.
func (c *cluster) failUntil(ctx context.Context, releasing *sync.RWMutex) {
	random := rand.New(rand.NewPCG(9, 9))
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for ctx.Err() == nil {
		two := random.Perm(len(c.masters))
		c.pause(two[0])
		c.kill(two[1])
		<-tick.C
		c.resume(two[0])
		releasing.Lock()
		//lint:ignore SA2001 Lock only waits for the releases that are under way.
		releasing.Unlock()
		c.restart(two[1])
		<-tick.C
	}
}

func TestAcquireNeedsOnlyOneGoroutinePerWaiter(t *testing.T) { countGoroutinesOfWaiters(t, 1000) }

func countGoroutinesOfWaiters(t *testing.T, waiters int) {
	c := startMasters(t, 5)
	clients := c.warm(c.clients())
	connections := c.connections()
	client := newClient(t, clients)
	holder := mustAcquire(t, newClient(t, c.warm(c.clients())), "lock")
	before := testenv.ClientGoroutines()
	ctx, cancel := context.WithCancel(bounded(t))
	var running sync.WaitGroup
	for range waiters {
		running.Go(func() {
			if _, err := client.Acquire(ctx, "lock"); !errors.Is(err, context.Canceled) {
				t.Errorf("got %v", err)
			}
		})
	}
	eventually(t, "all wait", func() bool { return client.Queued("lock") == waiters-1 })
	// Beside the waiters: a sender and a subscription for each master, and what go-redis has.
	if n := testenv.ClientGoroutines() - before - waiters; n > 100 {
		t.Errorf("%d goroutines beside those that wait", n)
	}
	if n := c.meanwhile().connections() - connections; n > 5*6 {
		t.Errorf("%d connections for waiters", n)
	}
	cancel()
	running.Wait()
	mustRelease(t, holder)
	eventually(t, "no queue lingers", func() bool { return client.Queues() == 0 })
	must(t, client.Close())
	testenv.NoMoreClientGoroutines(t, before)
}

// A waiter may give up in the moment in which it could try.
func TestAcquireServesWaitersWhileOthersGiveUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, client := clientInMemory(t)
		var callers sync.WaitGroup
		var section criticalSection
		for seed := range 20 {
			random := rand.New(rand.NewPCG(7, uint64(seed)))
			callers.Go(func() {
				for range 200 {
					ctx, cancel := context.WithCancel(bounded(t))
					if random.IntN(2) == 0 {
						go cancel()
					}
					acquire := client.Acquire
					if random.IntN(10) == 0 {
						acquire = client.TryAcquire
					}
					if l, err := acquire(ctx, "lock"); err == nil {
						section.enter(t, l)
						l.Release(ctx)
					} else if !errors.Is(err, context.Canceled) && !errors.Is(err, redlock.ErrHeld) {
						t.Error(err)
					}
					cancel()
				}
			})
		}
		done := make(chan struct{}, 1)
		go func() { callers.Wait(); done <- struct{}{} }()
		// Attempts that meet a TryAcquire, or a release without a waiter, need time.
		m.passUntil(t, "all callers are done", time.Millisecond, func() bool { return len(done) > 0 })
		mustHaveNoQueue(t, client)
	})
}

// Requests that are sent at the same time share one call of the script. Each has its own TTL, retention and outcome.
func TestTryAcquireFailsOnlyForTheRefusedNamesOfABatch(t *testing.T) {
	const names, rounds = 100, 20
	c := startServers(t, 5)
	c.run("ACL SETUSER locks reset on >secret ~good* ~{good* ~list ~{list}* ~text ~{text}* ~quorumlock:check:fence" + rights(t))
	c.run("RPUSH list theirs")
	c.set("{text}:fence", "theirs")
	client := c.connectAs("locks:secret")

	ttl := func(i int) time.Duration { return long * time.Duration(1+i%3) }
	retention := func(i int) time.Duration { return 8 * long * time.Duration(i%4) }
	var callers sync.WaitGroup
	for i := range names {
		callers.Go(func() {
			var section criticalSection
			for round := range rounds {
				l, err := client.TryAcquire(bounded(t), fmt.Sprint("good", i), redlock.WithTTL(ttl(i)), redlock.WithFenceRetention(retention(i)))
				if err != nil {
					t.Error(err)
					return
				}
				section.enter(t, l)
				if round == rounds-1 {
					return // and keep the lock
				}
				if err := l.Release(bounded(t)); err != nil {
					t.Error(err)
				}
			}
		})
	}
	for _, name := range []string{"list", "text", "forbidden"} {
		callers.Go(func() {
			for range rounds {
				if _, err := client.TryAcquire(bounded(t), name); !errors.Is(err, redlock.ErrNoQuorum) {
					t.Errorf("%q: %v", name, err)
				}
			}
		})
	}
	callers.Wait()
	must(t, client.Close()) // when every master has replied

	c.each(func(ctx context.Context, master *redis.Client) error {
		for i := range names {
			name := fmt.Sprint("good", i)
			for key, want := range map[string]time.Duration{name: ttl(i), transport.CounterKey(name): retention(i)} {
				left := master.PTTL(ctx, key).Val()
				if forever := left == -1; forever != (want == 0) || !forever && (left <= want*3/4 || left > want) {
					t.Errorf("%s has %v left, want %v", key, left, want)
				}
			}
		}
		return nil
	})
}
