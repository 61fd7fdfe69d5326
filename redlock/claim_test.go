package redlock_test

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
	"weak"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
)

// These tests cover how a client maintains a lock's keys in the background. It retries a release that
// a master has missed, repairs a master by setting the holder's key where it is missing, and rolls a
// failed attempt back by deleting its keys. By default, the TTL is 10 s and the master timeout 500 ms.

// releasesOn returns how many releases a master has received for the named lock.
func (m *memoryMasters) releasesOn(master int, name string) (n int) {
	for _, r := range m.requests(transport.OpRelease) {
		if slices.Contains(r.Masters, master) && r.Name == name {
			n++
		}
	}
	return n
}

// releaseRetryLimit is the number of releases that a client queues for an unreachable master.
const releaseRetryLimit = 1024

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
		assert.Equal(t, len(locks), client.MissedReleases(1))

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

// A request may arrive long after it has timed out, and even after the release that should have
// deleted its key.
func TestReleaseIsRetriedAfterARequestThatArrivesLate(t *testing.T) {
	t.Run("failed acquisition", inBubble(func(t *testing.T) {
		m, client := clientInMemory(t)
		m.fault = onlyForOp(transport.OpAcquire, failOn(errRequestLost, 0, 1, 2))

		_, err := client.TryAcquire(t.Context(), "lock")

		require.ErrorIs(t, err, redlock.ErrNoQuorum)
		assertRetryUndoesLateRequest(t, m, transport.OpAcquire, 0, 1, 2)
	}))

	t.Run("granted acquisition", inBubble(func(t *testing.T) {
		m, client := clientInMemory(t)
		m.fault = onlyForOp(transport.OpAcquire, failOn(errRequestLost, 3, 4))
		l := mustTryAcquire(t, t.Context(), client, "lock")

		mustRelease(t, l)

		assertRetryUndoesLateRequest(t, m, transport.OpAcquire, 3, 4)
	}))

	t.Run("repair", inBubble(func(t *testing.T) {
		m, client := clientInMemory(t)
		m.fault = onlyForOp(transport.OpRepair, failOn(errRequestLost, 0, 1))
		l := mustTryAcquire(t, t.Context(), client, "lock")
		m.deleteKey("lock", 0, 1)
		m.clock.Advance(time.Second)
		require.NoError(t, l.Extend(t.Context()))
		eventually(t, "the repair is sent", func() bool { return len(m.requests(transport.OpRepair)) > 0 })

		mustRelease(t, l)

		assertRetryUndoesLateRequest(t, m, transport.OpRepair, 0, 1)
	}))
}

// assertRetryUndoesLateRequest delivers the first request of an operation to the given masters. The
// key that it sets must be gone before it could have expired.
func assertRetryUndoesLateRequest(t *testing.T, m *memoryMasters, op transport.Op, masters ...int) {
	t.Helper()
	eventually(t, "the client waits to retry the release", func() bool { return m.clock.Waiters() > 0 })

	m.deliver(m.requests(op)[0], masters...)

	m.advanceUntil(t, "the key is deleted", 10*time.Millisecond, func() bool { return m.held("lock") == 0 })
	assert.LessOrEqual(t, m.clock.Now().Boot, redlock.DefaultTTL/2, "time until the key is deleted")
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

// A repair that followed the release would bring the key back. Automatic extensions, the caller's
// extensions and their repairs are in flight when the release begins.
func TestReleaseIsSentAfterEveryRepair(t *testing.T) {
	const rounds = 90
	releaseDuringRepairs(t, rounds)
}

// releaseDuringRepairs races a release against a repair in each round, and checks that no key is left.
func releaseDuringRepairs(t *testing.T, rounds int) {
	c := startMasters(t, 5)
	clientClock := clock.NewVirtual(time.Now())
	checker := &repairOrderChecker{t: t}
	client := observedClient(t, c.warm(c.clients()), checker.onSend, checker.onReply,
		redlock.WithClock(clientClock), redlock.WithAutoExtend(12*long))

	for round := range rounds {
		name := fmt.Sprint("lock-", round)
		withoutKey := round % len(c.masters)
		extendsAutomatically := round%2 == 0
		extendsAgain := round%3 > 0

		l := mustAcquire(t, client, name)
		c.awaitAcquire(name, withoutKey)
		c.withoutSettling().run("DEL "+name, withoutKey) // so that the next extension sends a repair

		// An extension may lose the race with the release, so its error is ignored.
		var extending sync.WaitGroup
		if extendsAutomatically {
			extending.Go(func() { clientClock.Advance(long / 3) }) // a third of the TTL
		} else {
			clientClock.Advance(time.Second)
			l.Extend(context.Background()) // usually returns before the master without the key has replied
		}
		if round == 1 { // in the other rounds, the release may come first
			eventually(t, "the key is repaired", func() bool { return checker.repairs.Load() > 0 })
		}
		if extendsAgain {
			extending.Go(func() { l.Extend(context.Background()) })
		}
		mustRelease(t, l)
		extending.Wait()

		// The next round moves the clock, which must not time out this release.
		eventually(t, "all masters have replied to the release", func() bool {
			return int(checker.releaseReplies.Load()) == (round+1)*len(c.masters)
		})
	}

	require.NoError(t, client.Close())
	c.assertNoLockKeys()
}

// A repairOrderChecker fails the test if a master is sent a lock's repair after its release.
type repairOrderChecker struct {
	t                       *testing.T
	released                sync.Map
	repairs, releaseReplies atomic.Int32
}

func (c *repairOrderChecker) onSend(master int, call *transport.Call) {
	key := fmt.Sprintf("%q on master %d", call.Name, master)
	switch call.Op {
	case transport.OpRelease:
		c.released.Store(key, true)
	case transport.OpRepair:
		c.repairs.Add(1)
		_, tooLate := c.released.Load(key)
		assert.False(c.t, tooLate, "%s is repaired after its release", key)
	}
}

func (c *repairOrderChecker) onReply(_ int, call *transport.Call) {
	if call.Op == transport.OpRelease {
		c.releaseReplies.Add(1)
	}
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
