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
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/masters/proxy"
	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
)

// A lock that is stored on more than a bare quorum survives the loss of more masters.
func TestAcquireReachesTheMastersThatItDoesNotWaitFor(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const slowMaster, delay = 4, 100 * time.Millisecond
		m := newMemoryMasters(5)
		m.delays = []time.Duration{slowMaster: delay}
		client := m.client(t)
		mustAcquire(t, client, "first") // keeps the slow master busy

		mustAcquire(t, client, "lock")
		m.assertKeyCount(t, "lock", 4)

		m.clock.Advance(delay)
		m.assertKeyCount(t, "lock", 5)
	})
}

// A resent request finds the key that its first copy has set. The master must grant it again without
// raising its token counter a second time.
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
		for master, counter := range c.counters(name) {
			assert.Equal(t, l.Token(), counter, "counter of master %d after %d lost replies", master, lost)
		}

		mustRelease(t, l)
		c.awaitFree()
	}
}

// A resendingClient is a go-redis client of a type that package redlock does not know, so its
// options stay unchanged: it ignores contexts, and resends a command if the reply is lost.
type resendingClient struct{ redis.UniversalClient }

// resending wraps each client in a resendingClient.
func resending(clients []redis.UniversalClient) (wrapped []redis.UniversalClient) {
	for _, client := range clients {
		wrapped = append(wrapped, resendingClient{client})
	}
	return wrapped
}

// Masters 0 to 2 reply at once, but the leftover keys keep them from forming a quorum. The client
// must therefore wait for masters 3 and 4, which reply within the master timeout.
func TestTryAcquireGetsAFreeLockThoughAFastMasterHasALeftoverKey(t *testing.T) {
	const shortDelay, longDelay = 30 * time.Millisecond, defaultMasterTimeout * 9 / 10
	tests := map[string]struct {
		leftoverOn []int
		delay      time.Duration
	}{
		"one key, short delay":  {leftoverOn: []int{0}, delay: shortDelay},
		"two keys, short delay": {leftoverOn: []int{0, 1}, delay: shortDelay},
		"one key, long delay":   {leftoverOn: []int{0}, delay: longDelay},
		"two keys, long delay":  {leftoverOn: []int{0, 1}, delay: longDelay},
	}
	for name, test := range tests {
		t.Run(name, inBubble(func(t *testing.T) {
			m := newMemoryMasters(5)
			m.delays = []time.Duration{3: test.delay, 4: test.delay}
			client := m.client(t)
			// By the second lock, the client has learned how slow the masters are.
			for _, lock := range []string{"first", "second"} {
				m.put(lock, "leftover", test.leftoverOn...)

				acquired := acquireAsync(bounded(t), client.TryAcquire, lock)
				m.advanceUntil(t, "TryAcquire returns", 5*time.Millisecond, func() bool { return len(acquired) > 0 })

				assert.NoError(t, (<-acquired).err, "%s lock", lock)
			}
		}))
	}
}

// A rival has masters 0 and 1, and the client gets 2 and 3. Master 4 sets the client's key too, but
// never replies, so neither side sees a quorum. The client must give up its two masters long before
// the master timeout.
func TestTryAcquireSoonReleasesTheMastersThatARivalNeeds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemoryMasters(5)
		m.delays = []time.Duration{4: clock.Forever}
		m.put("lock", "rival", 0, 1)

		acquired := acquireAsync(bounded(t), m.client(t).TryAcquire, "lock")
		eventually(t, "the attempt waits for the silent master", func() bool {
			return m.held("lock") == 5 && m.clock.Waiters() > 0
		})
		m.advanceUntil(t, "the attempt rolls back", time.Millisecond, func() bool { return m.held("lock") <= 3 })
		assert.LessOrEqual(t, m.clock.Now().Boot, defaultMasterTimeout/5, "time until the rollback")

		// The call has not failed yet, and gets the lock once the rival withdraws.
		m.deleteKey("lock", 0, 1)
		m.advanceUntil(t, "TryAcquire returns", 5*time.Millisecond, func() bool { return len(acquired) > 0 })
		awaitGrant(t, acquired)
	})
}

// Each client may get two of the four masters that reply. A client that then waited for the fifth
// would block the other client for the master timeout, which is an hour here. The test passes if both
// get the lock, in either order.
func TestAcquireDoesNotBlockAnotherClientWhileAMasterIsStopped(t *testing.T) {
	c := startMasters(t, 5)
	one, other := newClient(t, c.warm(c.clients())), newClient(t, c.warm(c.clients()))
	c.pause(4)

	for i := range 20 {
		name := fmt.Sprint("lock ", i)
		first := acquireAsync(bounded(t), one.Acquire, name)
		second := acquireAsync(bounded(t), other.Acquire, name)

		select {
		case r := <-first:
			require.NoError(t, r.err)
			mustRelease(t, r.lock)
			mustRelease(t, awaitGrant(t, second))
		case r := <-second:
			require.NoError(t, r.err)
			mustRelease(t, r.lock)
			mustRelease(t, awaitGrant(t, first))
		}
	}

	c.resume(4)
}

// The replies arrive a millisecond apart, first for the acquisition and then for its confirmation.
// The test cancels in each of the gaps.
func TestAcquireLeavesNoKeyWheneverItIsCanceled(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		granted, canceled := 0, 0
		for at := 500 * time.Microsecond; at < 12*time.Millisecond; at += time.Millisecond {
			m := newMemoryMasters(5)
			for i := range m.masters {
				m.delays = append(m.delays, time.Duration(i+1)*time.Millisecond)
			}
			m.put("{lock}:fence", highCounter, 0) // adds a confirmation round
			client := m.client(t)
			ctx, cancel := context.WithCancel(bounded(t))
			m.clock.AfterFunc(at, cancel)

			acquired := acquireAsync(ctx, client.TryAcquire, "lock")
			m.advanceUntil(t, "TryAcquire returns", 500*time.Microsecond, func() bool { return len(acquired) > 0 })

			if r := <-acquired; r.err == nil {
				granted++
				cancel()
				require.ErrorIs(t, r.lock.Release(ctx), context.Canceled) // sends the release without waiting
			} else {
				canceled++
				require.ErrorIs(t, r.err, context.Canceled)
			}
			m.close(t, client)
			m.assertKeyCount(t, "lock", 0)
		}

		assert.Positive(t, granted, "the test needs granted attempts")
		assert.Positive(t, canceled, "the test needs canceled attempts")
	})
}

func TestCanceledAcquireLeavesNoKeyOnASlowNetwork(t *testing.T) {
	c := startMasters(t, 5)
	proxies, clients := c.proxied()
	majority := proxies[:3]
	faults := map[string]struct {
		begin     func(*proxy.Proxy, proxy.Direction)
		direction proxy.Direction
	}{
		"slow requests": {begin: (*proxy.Proxy).Hold, direction: proxy.Requests},
		"slow replies":  {begin: (*proxy.Proxy).Hold, direction: proxy.Replies},
		"lost replies":  {begin: (*proxy.Proxy).Drop, direction: proxy.Replies},
	}
	for name, fault := range faults {
		t.Run(name, func(t *testing.T) {
			c, client := c.forTest(t), newClient(t, clients)
			for _, p := range majority {
				fault.begin(p, fault.direction)
			}

			// Start an attempt, and wait until it is stuck on all three masters.
			ctx, cancel := context.WithCancel(bounded(t))
			acquired := acquireAsync(ctx, client.TryAcquire, name)
			for i, p := range majority {
				if fault.direction == proxy.Replies {
					c.awaitAcquire(name, i)
					continue
				}
				_, err := p.Await(bounded(t), func(s proxy.Stats) bool { return s.Requests.Held > 0 })
				require.NoError(t, err)
			}

			cancel()
			require.ErrorIs(t, (<-acquired).err, context.Canceled)

			for _, p := range majority {
				p.Release(fault.direction)
			}
			c.awaitAcquire(name) // every master has set the key, so only the rollback can free it
			c.awaitFree()
		})
	}
}

func TestAcquireAcceptsAQuorumPerLock(t *testing.T) {
	m := newMemoryMasters(5)
	m.fault = failOn(errRequestLost, 0)
	client := m.client(t)

	_, err := client.TryAcquire(t.Context(), "lock", redlock.WithQuorum(5)) // includes the silent master
	requireOnlyError(t, err, redlock.ErrNoQuorum)

	_, err = client.TryAcquire(t.Context(), "lock", redlock.WithQuorum(2)) // less than a majority
	requireOnlyError(t, err, redlock.ErrInvalid)

	mustAcquire(t, client, "lock", redlock.WithQuorum(4))
}

func TestAcquireServesEveryWaiterOfEveryClient(t *testing.T) {
	c := startMasters(t, 5)
	var waiters sync.WaitGroup
	var section criticalSection

	const clients, waitersPerClient = 4, 25
	for range clients {
		client := c.client()
		for range waitersPerClient {
			waiters.Go(func() {
				err := client.Do(bounded(t), "lock", func(_ context.Context, l *redlock.Lock) error {
					section.enter(t, l) // fails on a second holder, or on a token that does not increase
					return nil
				})
				assert.NoError(t, err)
			})
		}
	}
	waiters.Wait()

	assert.Equal(t, int32(clients*waitersPerClient), section.entered.Load())
}

func TestAcquireExcludesOthersWhileMastersFail(t *testing.T) { acquireWhileMastersFail(t, time.Second) }

// acquireWhileMastersFail lets 1000 callers compete for 100 locks, while masters are paused, killed,
// and restarted with their data.
func acquireWhileMastersFail(t *testing.T, duration time.Duration) {
	const names, callers = 100, 1000
	c := startCluster(t, masterstest.ProcessOrEmbedded(t), 5, masters.AOFAlways)
	c.locks() // opens the test's own connections before the goroutines are counted
	goroutinesBefore := testenv.ClientGoroutines()
	var clients []*redlock.Client
	for range 4 {
		// The client does not retry every release that a master has missed, so some keys must expire.
		client := c.connect(redlock.WithTTL(redlock.DefaultTTL), redlock.WithMasterTimeout(redlock.DefaultTTL/2))
		clients = append(clients, client)
	}

	// Compete for the locks while the masters fail.
	busy, stop := context.WithTimeout(t.Context(), duration)
	defer stop()
	load := &competingCallers{clients: clients, sections: make([]criticalSection, names)}
	var running sync.WaitGroup
	running.Go(func() { assert.NoError(t, c.failUntil(busy, &load.releasing)) })
	for caller := range callers {
		running.Go(func() {
			random := rand.New(rand.NewPCG(uint64(caller), 7))
			for busy.Err() == nil {
				load.useRandomLock(t, random)
			}
		})
	}
	running.Wait()

	t.Logf("%d locks were granted, %d callers gave up", load.granted.Load(), load.gaveUp.Load())
	assert.Positive(t, load.granted.Load(), "granted locks")

	// No key, queue or goroutine may be left.
	c.awaitFree()
	for _, client := range clients {
		eventually(t, "all queues are deleted", func() bool { return client.Queues() == 0 })
		require.NoError(t, client.Close())
	}
	testenv.NoMoreClientGoroutines(t, goroutinesBefore)
}

// competingCallers is the state that the callers of acquireWhileMastersFail share.
type competingCallers struct {
	clients         []*redlock.Client
	sections        []criticalSection // one for each lock
	releasing       sync.RWMutex      // read-locked during each release; see failUntil
	granted, gaveUp atomic.Int32
}

// useRandomLock acquires and releases a random lock through a random client. Most calls give up within a
// second, and no call may fail for another reason.
func (c *competingCallers) useRandomLock(t *testing.T, random *rand.Rand) {
	wait := time.Duration(random.Int64N(int64(time.Second)))
	if random.IntN(4) == 0 {
		wait = time.Minute
	}
	number := random.IntN(len(c.sections))
	client := c.clients[random.IntN(len(c.clients))]
	ctx, cancel := context.WithTimeout(context.Background(), wait)
	defer cancel()

	l, err := client.Acquire(ctx, fmt.Sprint("lock ", number))
	if err != nil {
		c.gaveUp.Add(1)
		assert.Error(t, ctx.Err(), "Acquire failed before its deadline: %v", err)
		assert.ErrorIs(t, err, ctx.Err())
		return
	}

	c.sections[number].enter(t, l)
	c.granted.Add(1)
	releaseUntilConfirmed(t, l, &c.releasing)
}

// releaseUntilConfirmed retries a release until a quorum replies. The quorum may be missing
// briefly, if one master was killed and two others are paused in succession.
func releaseUntilConfirmed(t *testing.T, l *redlock.Lock, releasing *sync.RWMutex) {
	for {
		releasing.RLock()
		err := l.Release(context.Background())
		releasing.RUnlock()
		if !errors.Is(err, redlock.ErrNoQuorum) {
			assert.NoError(t, err)
			return
		}
	}
}

// failUntil repeatedly pauses one master and kills another until ctx is done. All masters are
// running when it returns nil. Any goroutine may call it.
//
// A master restarts only when the releases that its crash has interrupted have returned. Otherwise
// a client could resend a release that has already deleted the key, and would have to report that
// the restart may have lost the lock.
func (c *cluster) failUntil(ctx context.Context, releasing *sync.RWMutex) error {
	random := rand.New(rand.NewPCG(9, 9))
	tick := time.NewTicker(50 * time.Millisecond)
	defer tick.Stop()
	for ctx.Err() == nil {
		order := random.Perm(len(c.masters))
		paused, killed := c.masters[order[0]], c.masters[order[1]]
		if _, err := paused.Pause(bounded(c.t)); err != nil {
			return err
		}
		if err := killed.Kill(bounded(c.t)); err != nil {
			return err
		}
		<-tick.C

		if err := paused.Resume(bounded(c.t)); err != nil {
			return err
		}
		releasing.Lock()
		//lint:ignore SA2001 Lock only waits for the releases that are under way.
		releasing.Unlock()
		if err := killed.Restart(bounded(c.t)); err != nil {
			return err
		}
		<-tick.C
	}
	return nil
}

func TestAcquireNeedsOnlyOneGoroutinePerWaiter(t *testing.T) { countGoroutinesOfWaiters(t, 1000) }

// countGoroutinesOfWaiters checks that a client's own goroutines and connections do not grow with
// the number of waiters.
func countGoroutinesOfWaiters(t *testing.T, waiters int) {
	c := startMasters(t, 5)
	clients := c.warm(c.clients())
	connectionsBefore := c.connections()
	client := newClient(t, clients)
	holder := mustAcquire(t, newClient(t, c.warm(c.clients())), "lock")
	goroutinesBefore := testenv.ClientGoroutines()

	ctx, cancel := context.WithCancel(bounded(t))
	var running sync.WaitGroup
	for range waiters {
		running.Go(func() {
			_, err := client.Acquire(ctx, "lock")
			assert.ErrorIs(t, err, context.Canceled)
		})
	}

	// Queued does not count the caller at the front of the queue.
	eventually(t, "all callers are waiting", func() bool { return client.Queued("lock") == waiters-1 })
	// The limits allow for a sender and a subscription per master, and for go-redis itself.
	const maxOtherGoroutines, maxConnectionsPerMaster = 100, 6
	newGoroutines := testenv.ClientGoroutines() - goroutinesBefore
	assert.LessOrEqual(t, newGoroutines, waiters+maxOtherGoroutines, "new goroutines")
	newConnections := c.withoutSettling().connections() - connectionsBefore
	assert.LessOrEqual(t, newConnections, maxConnectionsPerMaster*len(c.masters), "new connections")

	cancel()
	running.Wait()
	mustRelease(t, holder)
	eventually(t, "all queues are deleted", func() bool { return client.Queues() == 0 })
	require.NoError(t, client.Close())
	testenv.NoMoreClientGoroutines(t, goroutinesBefore)
}

// A waiter may give up just as its turn comes. If it did not pass the turn on, the callers behind it
// would never finish.
func TestAcquireServesWaitersWhileOthersGiveUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, client := clientInMemory(t)
		var callers sync.WaitGroup
		var section criticalSection

		for seed := range 20 {
			random := rand.New(rand.NewPCG(7, uint64(seed)))
			callers.Go(func() {
				for range 200 {
					acquireOrGiveUpAtRandom(t, client, &section, random)
				}
			})
		}

		var done atomic.Bool
		go func() {
			callers.Wait()
			done.Store(true)
		}()
		// A waiter may back off after colliding with a TryAcquire or missing a release, so time
		// must pass.
		m.advanceUntil(t, "all callers are done", time.Millisecond, done.Load)

		assertNoQueues(t, client)
	})
}

// acquireOrGiveUpAtRandom makes one call for "lock". Half of the calls race with their own cancellation,
// and a tenth do not wait.
func acquireOrGiveUpAtRandom(t *testing.T, client *redlock.Client, section *criticalSection, random *rand.Rand) {
	ctx, cancel := context.WithCancel(bounded(t))
	defer cancel()
	if random.IntN(2) == 0 {
		go cancel()
	}
	acquire := client.Acquire
	if random.IntN(10) == 0 {
		acquire = client.TryAcquire
	}

	l, err := acquire(ctx, "lock")
	if err == nil {
		section.enter(t, l)
		_ = l.Release(ctx) // may report the cancellation, but still sends the release
	} else if !errors.Is(err, context.Canceled) {
		assert.ErrorIs(t, err, redlock.ErrHeld)
	}
}

// Concurrent requests share one script call, but each has its own TTL, retention and outcome. The
// masters refuse three names: "list" has a key of the wrong type, "text" has an invalid counter,
// and the ACL denies "forbidden".
func TestTryAcquireFailsOnlyForTheRefusedNamesOfABatch(t *testing.T) {
	const names, rounds = 100, 20
	c := startServers(t, 5)
	const allowedKeys = "~good* ~{good* ~list ~{list}* ~text ~{text}* ~quorumlock:check:fence"
	c.run("ACL SETUSER locks reset on >secret " + allowedKeys + documentedCommands(t))
	c.run("RPUSH list theirs")
	c.set("{text}:fence", "theirs")
	client := c.connectAs("locks:secret")

	const forever = 0
	ttls := []time.Duration{long, 2 * long, 3 * long}
	retentions := []time.Duration{forever, 8 * long, 16 * long, 24 * long}
	type goodLock struct {
		name           string
		ttl, retention time.Duration
	}
	var goodLocks []goodLock
	for i := range names {
		goodLocks = append(goodLocks,
			goodLock{name: fmt.Sprint("good", i), ttl: ttls[i%len(ttls)], retention: retentions[i%len(retentions)]})
	}

	var callers sync.WaitGroup
	for _, good := range goodLocks {
		callers.Go(func() {
			var section criticalSection
			for round := range rounds {
				l, err := client.TryAcquire(bounded(t), good.name,
					redlock.WithTTL(good.ttl), redlock.WithFenceRetention(good.retention))
				if !assert.NoError(t, err) {
					return
				}
				section.enter(t, l)
				if round < rounds-1 { // the last lock stays, so that its TTL can be checked
					assert.NoError(t, l.Release(bounded(t)))
				}
			}
		})
	}
	for _, name := range []string{"list", "text", "forbidden"} {
		callers.Go(func() {
			for range rounds {
				_, err := client.TryAcquire(bounded(t), name)
				assert.ErrorIs(t, err, redlock.ErrNoQuorum, "lock %q", name)
			}
		})
	}
	callers.Wait()
	require.NoError(t, client.Close()) // waits for every master to reply

	c.each(func(ctx context.Context, master *redis.Client) error {
		for _, good := range goodLocks {
			assertKeyExpiresIn(t, ctx, master, good.name, good.ttl)
			assertKeyExpiresIn(t, ctx, master, transport.CounterKey(good.name), good.retention)
		}
		return nil
	})
}

// pttlWithoutExpiry is the result of PTTL for a key that never expires.
const pttlWithoutExpiry = time.Duration(-1)

// assertKeyExpiresIn checks a key's TTL, of which up to a quarter may have passed. If want is zero,
// the key must never expire.
func assertKeyExpiresIn(t *testing.T, ctx context.Context, master *redis.Client, key string, want time.Duration) {
	t.Helper()
	left := master.PTTL(ctx, key).Val()
	if want == 0 {
		assert.Equal(t, pttlWithoutExpiry, left, "TTL of %q", key)
		return
	}
	assert.Greater(t, left, want*3/4, "TTL of %q", key)
	assert.LessOrEqual(t, left, want, "TTL of %q", key)
}
