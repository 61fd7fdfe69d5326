package redlock_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"runtime"
	"slices"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/redis/go-redis/v9"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/testenv/testnet"
	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// These tests cover how a client maintains a lock's keys in the background. It retries a release that
// a master has missed, repairs a master by setting the holder's key where it is missing, and rolls a
// failed attempt back by deleting its keys. By default, the TTL is 10 s and the master timeout 500 ms.

// A serverError is an error that a Redis server replies with.
type serverError string

func (e serverError) Error() string { return string(e) }
func (serverError) RedisError()     {}

var _ redis.Error = serverError("")

const wrongType = serverError("WRONGTYPE Operation against a key holding the wrong kind of value")

const anyLock = ""

// releasesOn returns how many releases a master has received for the named lock, or for anyLock.
func (m *memoryMasters) releasesOn(master int, name string) (n int) {
	for _, r := range m.requests(transport.OpRelease) {
		if slices.Contains(r.Masters, master) && (name == anyLock || r.Name == name) {
			n++
		}
	}
	return n
}

func TestReleaseAsksASilentMasterForOneLockAtATime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const locks, silentMaster = 100, 4
		m := newMemoryMasters(5)
		m.fault = failOn(errRequestLost, silentMaster)
		client := m.client(t)
		for i := range locks {
			mustRelease(t, mustAcquire(t, client, fmt.Sprint("lock ", i)))
		}

		// The master has missed one release per lock. If the client retried them all together, the next
		// five requests would come at once.
		began := m.clock.Now()
		m.advanceUntil(t, "the silent master is asked again", 10*time.Millisecond, func() bool {
			return m.releasesOn(silentMaster, anyLock) >= locks+5
		})
		assert.GreaterOrEqual(t, m.clock.Now().Since(began), 2*time.Second, "time for five retries, 500 ms apart")

		// Once the master replies, the client sends the whole backlog.
		m.setFault(nil)
		before := m.releasesOn(silentMaster, anyLock)
		m.advanceUntil(t, "all releases are retried", 10*time.Millisecond, func() bool {
			return m.releasesOn(silentMaster, anyLock) >= before+locks
		})
		assert.LessOrEqual(t, m.clock.Now().Boot, redlock.DefaultTTL, "time until all releases are retried")
	})
}

// releaseRetryLimit is the number of releases that a client queues for an unreachable master.
const releaseRetryLimit = 1024

func TestReleaseIsRetriedForABoundedNumberOfLocks(t *testing.T) {
	m := newMemoryMasters(3)
	m.fault = failOn(errRequestLost, 2)
	client := m.client(t)
	for i := range releaseRetryLimit + 100 {
		mustRelease(t, mustAcquire(t, client, fmt.Sprint("lock ", i)))
	}
	eventually(t, "the client waits", func() bool { return m.clock.Waiters() > 0 })

	m.setFault(nil)
	before := len(m.requests(transport.OpRelease))
	m.clock.Advance(defaultMasterTimeout) // the first retry is due
	m.awaitSleepers(t, 1)                 // the client has sent its backlog, and sleeps again

	retried := len(m.requests(transport.OpRelease)) - before
	assert.Equal(t, releaseRetryLimit, retried, "retried releases")
}

// Releases may exceed the limit while the quorum is down. Once it has confirmed them, they must not
// pile up for a master that stays down.
func TestReleaseRetriesAreBoundedOnceAQuorumHasConfirmed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemoryMasters(3)
		m.fault = failOn(errRequestLost, 2)
		client := m.client(t, redlock.WithClock(clock.Runtime()), redlock.WithTTL(time.Hour))
		var locks []*redlock.Lock
		for i := range releaseRetryLimit + 100 {
			locks = append(locks, mustAcquire(t, client, fmt.Sprint("lock ", i)))
		}

		m.setFault(failOn(errRequestLost, 1, 2))
		for _, l := range locks {
			require.ErrorIs(t, l.Release(t.Context()), redlock.ErrNoQuorum)
		}

		// The quorum recovers first, and master 2 ten seconds later.
		m.setFault(failOn(errRequestLost, 2))
		time.Sleep(10 * time.Second)

		retried := map[string]bool{}
		recordRetriesAndFailNothing := func(master int, r request) error {
			if master == 2 && r.Op == transport.OpRelease {
				retried[r.Name] = true
			}
			return nil
		}
		m.setFault(recordRetriesAndFailNothing)
		time.Sleep(10 * time.Second)
		require.NoError(t, client.Close())

		assert.Len(t, retried, releaseRetryLimit, "the locks whose release is retried")
	})
}

// One master refuses the lock "refused" with a permanent error, and never answers for the lock "lost".
// The retries for "lost" show that the client has had time to retry "refused" too.
func TestReleaseIsNotRetriedIfOnlyAnOperatorCanHelp(t *testing.T) {
	const faultyMaster = 4
	refusals := map[string]serverError{
		"wrong type":    wrongType,
		"script denied": "NOPERM this user has no permissions to run the 'evalsha' command",
		"command denied in the script": "ERR The user executing the script can't run this command or subcommand " +
			"script: 62, on @user_script:1.",
		"wrong type in the script": "ERR Error running script (call to f_62): @user_script:43: " +
			"WRONGTYPE Operation against a key",
	}
	for name, refusal := range refusals {
		t.Run(name, inBubble(func(t *testing.T) {
			m := newMemoryMasters(5)
			m.fault = func(master int, r request) error {
				switch {
				case master != faultyMaster:
					return nil
				case r.Name == "refused":
					return refusal
				}
				return errRequestLost
			}
			client := m.client(t)

			mustRelease(t, mustAcquire(t, client, "refused"))
			mustRelease(t, mustAcquire(t, client, "lost"))
			m.advanceUntil(t, "the lost release is retried", 10*time.Millisecond, func() bool {
				return m.releasesOn(faultyMaster, "lost") > 3
			})

			assert.Equal(t, 1, m.releasesOn(faultyMaster, "refused"))
		}))
	}
}

func TestAcquireReturnsIfOnlyAnOperatorCanHelp(t *testing.T) {
	m := newMemoryMasters(5)
	m.fault = failOn(serverError("ERR ACL failure in script: no right"), 0, 1, 2)

	_, err := m.client(t).Acquire(bounded(t), "lock") // the clock stands still, so a retry would hang

	requireOnlyError(t, err, redlock.ErrNoQuorum)
}

func TestAcquireGivesUpOnOtherDataAfterOneTTL(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemoryMasters(5)
		m.fault = failOn(wrongType, 0, 1, 2)

		acquired := acquireAsync(bounded(t), m.client(t).Acquire, "lock")
		m.advanceUntil(t, "Acquire returns", redlock.DefaultRetryMax, func() bool { return len(acquired) > 0 })

		requireOnlyError(t, (<-acquired).err, redlock.ErrNoQuorum)
		assert.GreaterOrEqual(t, m.clock.Now().Boot, redlock.DefaultTTL, "time until Acquire gave up")
	})
}

// A request may arrive long after it has timed out, and even after the release that should have
// deleted its key.
func TestReleaseIsRetriedAfterARequestThatArrivesLate(t *testing.T) {
	tests := map[string]struct {
		op        transport.Op
		delayedOn []int
		wantErr   error
	}{
		"failed acquisition":  {op: transport.OpAcquire, delayedOn: []int{0, 1, 2}, wantErr: redlock.ErrNoQuorum},
		"granted acquisition": {op: transport.OpAcquire, delayedOn: []int{3, 4}},
		"repair":              {op: transport.OpRepair, delayedOn: []int{0, 1}},
	}
	for name, test := range tests {
		t.Run(name, inBubble(func(t *testing.T) {
			m := newMemoryMasters(5)
			m.fault = onlyForOp(test.op, failOn(errRequestLost, test.delayedOn...))
			l, err := m.client(t).TryAcquire(t.Context(), "lock")
			require.ErrorIs(t, err, test.wantErr)
			if test.op == transport.OpRepair { // an extension repairs the masters that lack the key
				m.deleteKey("lock", test.delayedOn...)
				m.clock.Advance(time.Second)
				require.NoError(t, l.Extend(t.Context()))
				eventually(t, "the repair is sent", func() bool { return len(m.requests(test.op)) > 0 })
			}
			if test.wantErr == nil {
				mustRelease(t, l)
			}
			eventually(t, "the client waits to retry the release", func() bool { return m.clock.Waiters() > 0 })

			// The request that seemed lost now sets the key. If the key is gone within half a TTL, it cannot
			// have expired, so a retry has deleted it.
			lateRequest := m.requests(test.op)[0]
			m.deliver(lateRequest, test.delayedOn...)

			m.advanceUntil(t, "the key is deleted", 10*time.Millisecond, func() bool { return m.held("lock") == 0 })
			assert.LessOrEqual(t, m.clock.Now().Boot, redlock.DefaultTTL/2, "time until the key is deleted")
		}))
	}
}

// The lock is acquired, extended, repaired and released. An hour later, when no release is retried
// anymore, the network delivers a duplicate of each of the first three requests.
func TestLateRequestLeavesAKeyForAtMostOneTTL(t *testing.T) {
	m, l := lockInMemory(t)
	m.clock.Advance(time.Second)
	m.deleteKey("lock", 4)
	require.NoError(t, l.Extend(t.Context()))
	eventually(t, "the repair is sent", func() bool { return len(m.requests(transport.OpRepair)) == 1 })
	mustRelease(t, l)
	m.clock.Advance(time.Hour)

	for _, r := range m.requests(transport.OpAcquire, transport.OpExtend, transport.OpRepair) {
		m.deliver(r, r.Masters...)
		if r.Op == transport.OpExtend {
			assert.Zero(t, m.held("lock"), "keys created by a late extension")
		} else {
			assert.Positive(t, m.held("lock"), "keys created by a late %v", r.Op)
		}

		m.clock.Advance(redlock.DefaultTTL + time.Millisecond)
		m.assertKeyCount(t, "lock", 0)
	}
}

// rejections holds what a server, or a load balancer in front of a dead server, may send before it
// closes the connection.
var rejections = map[string]string{
	"closes":        "",
	"password":      "-WRONGPASS invalid username-password pair or user is disabled.\r\n",
	"no password":   "-NOAUTH Authentication required.\r\n",
	"no permission": "-NOPERM this user has no permissions to run the 'hello' command\r\n",
	"loading":       "-LOADING Redis is loading the dataset in memory\r\n",
	"full":          "-ERR max number of clients reached\r\n",
	"not a server":  "HTTP/1.1 400 Bad Request\r\n\r\n",
}

// After an initial burst, the client makes at most ten attempts per second. Requests need more
// connections than subscriptions do, because go-redis retries each attempt.
func TestClientBacksOffFromAMasterThatRejectsItsConnections(t *testing.T) {
	for name, reply := range rejections {
		addr := testnet.Serve(t, func(conn net.Conn) {
			if reply != "" {
				conn.Read(make([]byte, 1024))
				io.WriteString(conn, reply)
			}
		})
		newMaster := func(t *testing.T, n *virtualNetwork) *transport.Redis {
			n.trip = 100 * time.Microsecond // so that time passes even if the client never backs off
			return transport.NewRedis(open(t, redis.Options{
				Addr:                     addr,
				Dialer:                   n.dial,
				PoolSize:                 n.options(addr).PoolSize,
				MaintNotificationsConfig: n.options(addr).MaintNotificationsConfig,
			}), 1)
		}

		t.Run(name+"/requests", func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, n *virtualNetwork) {
				const burst, perSecond = 50, 50
				queue := transport.NewMasters([]transport.Master{newMaster(t, n)}, clock.Runtime())
				defer queue.Close()
				acquire := transport.Request{Name: "lock", Value: "v", TTL: long, Timeout: long}

				start := time.Now()
				for time.Since(start) < time.Second/2 {
					got := queue.Ask(t.Context(), 0, acquire)
					assert.Error(t, got.Err, "reply: %+v", got)
				}

				assert.Positive(t, n.dials.Load())
				assert.LessOrEqual(t, n.dials.Load(), int64(burst+perSecond*time.Since(start).Seconds()))
			})
		})

		t.Run(name+"/subscription", func(t *testing.T) {
			inVirtualTime(t, func(t *testing.T, n *virtualNetwork) {
				const burst, perSecond = 30, 10

				newMaster(t, n).Subscribe(t.Context(), "channel", func(string) { assert.Fail(t, "unexpected wake-up") })
				time.Sleep(time.Second)

				assert.Positive(t, n.dials.Load())
				assert.LessOrEqual(t, n.dials.Load(), int64(burst+perSecond))
			})
		})
	}
}

// However often a master could not be reached, the first request after its return is granted.
func TestTryAcquireUsesAMasterAsSoonAsItIsBack(t *testing.T) {
	c := startMasters(t, 1)
	proxies, _ := c.proxied()
	client := newClient(t, clientsOf(t, proxies[0].Addr()))
	proxies[0].Redirect(testnet.UnusedAddr(t))
	for range 10 {
		mustFailToAcquire(t, client, "lock", redlock.ErrNoQuorum)
	}

	proxies[0].Redirect(c.masters[0].Addr())

	mustRelease(t, mustTryAcquire(t, bounded(t), client, "lock"))
}

func TestRepairIsRetriedWhereARivalHadTheKey(t *testing.T) {
	m := newMemoryMasters(5)
	m.put("lock", "rival", 0, 1)
	mustAcquire(t, m.client(t), "lock")
	m.clock.Advance(time.Second) // the rival's keys block the first repairs

	m.deleteKey("lock", 0, 1)
	m.clock.Advance(time.Second)

	m.assertKeyCount(t, "lock", 5)
}

// The release finds an expired extension in a stalled master's queue. Dropping it completes the
// extension's round, which then asks for a repair of master 0. That must neither deadlock the release
// nor bring the key back.
func TestReleaseReturnsIfItCompletesAnExtensionRound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemoryMasters(5)
		m.delays = make([]time.Duration, 5)
		client := m.client(t)
		l := mustAcquire(t, client, "lock", redlock.WithMasterTimeout(30*time.Millisecond))
		m.deleteKey("lock", 0)

		// The extension times out in master 4's queue, behind a request that is never answered.
		m.delays[4] = clock.Forever
		mustAcquire(t, client, "keeps the master busy")
		m.clock.Advance(time.Millisecond)
		require.NoError(t, l.Extend(bounded(t)))
		m.clock.Advance(100 * time.Millisecond)

		mustRelease(t, l)

		assert.Empty(t, m.get("lock")[0], "the key after the release")
	})
}

func TestReleaseWithdrawsARepairThatItOvertakes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, l := lockInMemory(t)
		m.deleteKey("lock", 0, 1)
		// The release comes when the repair is on its way to master 0, but not yet to master 1.
		m.before = beforeOp(transport.OpRepair, func() { assert.NoError(t, l.Release(bounded(t))) })
		m.delays = []time.Duration{0, time.Nanosecond, 0, 0, 0} // master 1 completes the extension's round
		m.clock.Advance(time.Second)

		require.NoError(t, l.Extend(bounded(t)))
		m.clock.Advance(time.Millisecond)

		require.ErrorIs(t, l.Err(), redlock.ErrReleased)
		m.assertKeyCount(t, "lock", 0)
	})
}

func TestRollbackDeletesAKeyThatArrivesAfterARivalsRelease(t *testing.T) {
	for _, lateness := range []time.Duration{0, time.Second, 5 * time.Second} {
		t.Run(lateness.String(), func(t *testing.T) {
			m := newMemoryMasters(5)
			m.putOnAll("lock", "rival")
			m.fault = onlyForOp(transport.OpAcquire, failOn(errRequestLost, 0, 1, 2))
			_, err := m.client(t).TryAcquire(t.Context(), "lock")
			require.ErrorIs(t, err, redlock.ErrNoQuorum)

			// advanceWithRetries advances the clock by d. After each master timeout, it lets the client retry
			// its rollback on the three silent masters.
			advanceWithRetries := func(d time.Duration) {
				end := m.clock.Now().Boot + d
				for m.clock.Now().Boot < end {
					m.clock.Advance(defaultMasterTimeout)
					m.awaitSleepers(t, 3)
				}
			}

			advanceWithRetries(lateness)
			m.deleteOnAll("lock") // the rival releases its lock
			lateRequest := m.requests(transport.OpAcquire)[0]
			m.deliver(lateRequest, 0, 1, 2)
			advanceWithRetries(2 * time.Second) // too short for the late keys to expire

			m.assertKeyCount(t, "lock", 0)
		})
	}
}

func TestLockThatIsNeverReleasedFreesItsMemory(t *testing.T) {
	m, client := clientInMemory(t)
	mustAcquire(t, client, "used").Context() // a lock whose context was used must leave no queue either
	locks := map[string]weak.Pointer[redlock.Lock]{
		"acquired": weak.Make(mustAcquire(t, client, "acquired")),
		"tried":    weak.Make(mustTryAcquire(t, t.Context(), client, "tried")),
		"extended": weak.Make(mustAcquire(t, client, "extended", redlock.WithAutoExtend(time.Minute))),
	}

	m.clock.Advance(2 * time.Minute) // every lease expires, even the extended one
	assertNoQueues(t, client)
	clear(m.records) // the test's own pointers to the requests
	runtime.GC()

	for name, l := range locks {
		assert.Nil(t, l.Value(), "lock %q is still in memory", name)
	}
}

// The context descends from that of "lock", so each call would wait for its own caller.
func TestAcquireRefusesToWaitForTheLockOfItsContext(t *testing.T) {
	client := newMemoryMasters(5).client(t)
	outer := mustAcquire(t, client, "lock")
	inner := mustTryAcquire(t, outer.Context(), client, "another lock")
	ctx := context.WithoutCancel(inner.Context())

	errs := map[string]error{
		"Acquire":    errorOf(client.Acquire(ctx, "lock")),
		"AcquireAll": errorOf(client.AcquireAll(ctx, []string{"a", "lock"})),
		"Names.Lock": errorOf(client.Names().Lock(ctx, "lock")),
		"Do":         client.Do(ctx, "lock", doNothing),
		"Lead":       client.Lead(ctx, "lock", doNothing),
	}

	for call, err := range errs {
		require.ErrorIs(t, err, redlock.ErrInvalid, call)
		require.ErrorIs(t, err, redlock.ErrHeld, call)
		require.ErrorContains(t, err, "WithReentrant, which does not exclude the holder's own goroutines", call)
	}

	mustRelease(t, outer)
	require.NoError(t, client.Do(ctx, "lock", doNothing))
}

// Acquire returns without the reply of master 4, which takes a millisecond. Every Close waits for it.
func TestConcurrentCloseCallsReturnOnceRequestsFinish(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemoryMasters(5)
		m.delays = []time.Duration{4: time.Millisecond}
		client := m.client(t)
		mustAcquire(t, client, "lock")

		const callers = 3
		closed := make(chan error, callers)
		for range callers {
			go func() { closed <- client.Close() }()
		}
		m.awaitSleepers(t, callers)
		m.clock.Advance(time.Millisecond)

		eventually(t, "all calls return", func() bool { return len(closed) == callers })
	})
}
