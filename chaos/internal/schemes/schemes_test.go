package schemes

import (
	"errors"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock"
)

// Many schemes are flawed on purpose, so that the harness can show how they fail. The tests of those
// schemes assert that the flaw is present.

const year = 365 * 24 * time.Hour

// onlyMaster is the index of the master of a lock on one Redis.
const onlyMaster = 0

var errLost = errors.New("lost in the network")

func TestSchemesAcquireAndRelease(t *testing.T) {
	forEachExclusiveLock(t, func(t *testing.T, s *setup) {
		one, two := s.newClient(), s.newClient()

		// While client 1 holds the lock, further attempts fail.
		first := s.mustAcquire(one)
		s.assertAcquireFails(one, redlock.ErrHeld)
		if isDistributed(s.scheme) {
			s.assertAcquireFails(two, redlock.ErrHeld)
		}

		// After the release, client 2 gets the lock.
		s.assertReleases(first)
		second := s.mustAcquire(two)

		// The last release leaves no key behind.
		s.assertReleases(second)
		assert.Error(t, second.Release(t.Context()), "a second release must fail")
		for master := range s.masters.fakes {
			assert.Empty(t, s.masters.value(master), "key on master %d", master)
		}
	})
}

func TestRemainingStartsWithinTheLease(t *testing.T) {
	forEachExclusiveLock(t, func(t *testing.T, s *setup) {
		hold := s.mustAcquire(s.newClient())

		if expires(s.scheme) {
			assert.Positive(t, hold.Remaining())
			assert.LessOrEqual(t, hold.Remaining(), ttl)
		} else {
			assert.Equal(t, forever, hold.Remaining())
		}
	})
}

// The refused attempts between the two grants must not disturb the order of the tokens.
func TestNextHolderGetsALargerTokenOrNone(t *testing.T) {
	forEachExclusiveLock(t, func(t *testing.T, s *setup) {
		one, two := s.newClient(), s.newClient()
		first := s.mustAcquire(one)
		s.assertAcquireFails(one, redlock.ErrHeld)
		if isDistributed(s.scheme) {
			s.assertAcquireFails(two, redlock.ErrHeld)
		}
		s.assertReleases(first)

		second := s.mustAcquire(two)

		if hasTokens(s.scheme) {
			assert.Greater(t, second.Token(), first.Token())
		} else {
			assert.Zero(t, second.Token())
		}
	})
}

func TestExtendKeepsTheLock(t *testing.T) {
	forEachExclusiveLock(t, func(t *testing.T, s *setup) {
		one, two := s.newClient(), s.newClient()
		hold := s.mustAcquire(one)
		s.clock.Advance(ttl * 2 / 3)

		require.NoError(t, hold.Extend(t.Context()))
		s.clock.Advance(ttl * 2 / 3) // past the original lease

		assert.Positive(t, hold.Remaining())
		if isDistributed(s.scheme) {
			s.assertAcquireFails(two, redlock.ErrHeld)
		}
		s.assertReleases(hold)
	})
}

func TestAcquireSucceedsOneLeaseAfterADeath(t *testing.T) {
	forEachLockThat(t, expires, func(t *testing.T, s *setup) {
		s.mustAcquire(s.newPausedClient()) // never resumes, as if it had died

		s.clock.Advance(expiry)

		next := s.mustAcquire(s.newClient())
		s.assertReleases(next)
	})
}

func TestLostReleaseReturnsAnError(t *testing.T) {
	forEachLockThat(t, isDistributed, func(t *testing.T, s *setup) {
		hold := s.mustAcquire(s.newClient())
		s.masters.loseAllRequests()

		assert.Error(t, hold.Release(t.Context()))
	})
}

func TestLostReleaseLetsTheLockExpire(t *testing.T) {
	forEachLockThat(t, expires, func(t *testing.T, s *setup) {
		hold := s.mustAcquire(s.newClient())
		heal := s.masters.loseAllRequests()
		assert.Error(t, hold.Release(t.Context()), "the release reached no master")
		heal()

		s.clock.Advance(expiry)

		next := s.mustAcquire(s.newClient())
		s.assertReleases(next)
	})
}

func TestAcquireNeedsRandomBytes(t *testing.T) {
	forEachLockThat(t, isDistributed, func(t *testing.T, s *setup) {
		client := s.newClientWithEnv(func(env *chaos.Env) { env.Random = iotest.ErrReader(errLost) })

		s.assertAcquireFails(client, errLost)
	})
}

func TestLocalMutexExcludesOneProcessOnly(t *testing.T) {
	s := newSetup(t, localMutex)
	one, two := s.newClient(), s.newClient()

	s.mustAcquire(one)

	s.assertAcquireFails(one, redlock.ErrHeld)
	s.mustAcquire(two)
}

func TestNoLockGrantsEveryAttempt(t *testing.T) {
	s := newSetup(t, noLock)
	one, two := s.mustAcquire(s.newClient()), s.mustAcquire(s.newClient())

	s.assertReleases(one)

	assert.Positive(t, two.Remaining())
	assert.NoError(t, two.Extend(t.Context()))
	assert.Zero(t, two.Token())
}

// This violates the freedom from deadlock that "Distributed locks with Redis" requires.
func TestSetnxStaysLockedAfterADeath(t *testing.T) {
	s := newSetup(t, setnx)
	s.mustAcquire(s.newClient())

	s.clock.Advance(year)

	s.assertAcquireFails(s.newClient(), redlock.ErrHeld)
}

func TestSetnxStaysLockedAfterALostReply(t *testing.T) {
	s := newSetup(t, setnx)
	s.masters.loseFirstReply(onlyMaster, "SETNX")
	s.assertAcquireFails(s.newClient(), errLost)

	s.clock.Advance(year)

	s.assertAcquireFails(s.newClient(), redlock.ErrHeld)
}

func TestSetnxExpireStaysLockedWithoutAnExpiry(t *testing.T) {
	s := newSetup(t, setnxExpire)
	s.masters.loseFirstRequest(onlyMaster, "PEXPIRE")
	s.assertAcquireFails(s.newClient(), errLost)

	s.clock.Advance(year)

	s.assertAcquireFails(s.newClient(), redlock.ErrHeld)
}

// releaseAfterTakeover pauses client 1 until client 2 has acquired the lock, and then returns the
// result of client 1's release.
func releaseAfterTakeover(s *setup) error {
	s.t.Helper()
	one := s.mustAcquire(s.newPausedClient())
	s.clock.Advance(expiry)
	s.mustAcquire(s.newClient())
	return one.Release(s.t.Context())
}

// "Distributed locks with Redis" warns of a plain DEL in "Correct Implementation with a Single Instance".
func TestBlindDelDeletesAnotherClientsLock(t *testing.T) {
	s := newSetup(t, blindDel)

	err := releaseAfterTakeover(s)

	assert.NoError(t, err)
	s.mustAcquire(s.newClient()) // client 3 also gets the lock
}

// takeOverBefore pauses client 1 between its GET, which checks the owner, and the given command.
// During the pause, its lease expires and client 2 acquires the lock.
func takeOverBefore(s *setup, command string) {
	s.masters.before = onFirst(onlyMaster, command, func() error {
		s.clock.Advance(expiry)
		s.mustAcquire(s.newClient())
		return nil
	})
}

func TestGetThenDelDeletesAnotherClientsLockAfterAPause(t *testing.T) {
	s := newSetup(t, getThenDel)
	one := s.mustAcquire(s.newClient())
	takeOverBefore(s, "DEL")

	s.assertReleases(one)

	s.mustAcquire(s.newClient()) // client 3 also gets the lock
}

func TestGetThenDelExtendsAnotherClientsLockAfterAPause(t *testing.T) {
	s := newSetup(t, getThenDel)
	one := s.mustAcquire(s.newClient())
	takeOverBefore(s, "PEXPIRE")

	err := one.Extend(t.Context())

	assert.NoError(t, err)
	assert.Equal(t, ttl, one.Remaining(), "client 1 must mistake client 2's lease for its own")
}

func TestGetThenDelChecksTheOwnerBeforeItReleases(t *testing.T) {
	s := newSetup(t, getThenDel)

	err := releaseAfterTakeover(s)

	assert.ErrorIs(t, err, redlock.ErrLost)
	s.assertAcquireFails(s.newClient(), redlock.ErrHeld)
}

func TestGetThenDelDoesNotExtendAnExpiredLock(t *testing.T) {
	s := newSetup(t, getThenDel)
	hold := s.mustAcquire(s.newClient())
	s.clock.Advance(expiry)

	err := hold.Extend(t.Context())

	assert.ErrorIs(t, err, redlock.ErrExpired)
}

func TestReleaseByScriptKeepsAnotherClientsLock(t *testing.T) {
	withScript := []chaos.Scheme{single, singleWatchdog, singleFailover, redlockNaive, redlockPublished, redlockFive, redlockWatchdog}
	for _, scheme := range withScript {
		t.Run(scheme.Name, func(t *testing.T) {
			s := newSetup(t, scheme)

			err := releaseAfterTakeover(s)

			assert.Error(t, err, "the release deleted nothing")
			s.assertAcquireFails(s.newClient(), redlock.ErrHeld)
		})
	}
}

// See "Why Failover-based Implementations Are Not Enough" in "Distributed locks with Redis".
func TestFailoverRepeatsATokenOfSingle(t *testing.T) {
	s := newSetup(t, singleFailover)
	one := s.mustAcquire(s.newClient())

	s.masters.fakes[onlyMaster].Clear() // the replica has no copy of the lock
	two := s.mustAcquire(s.newClient())

	assert.Positive(t, one.Remaining(), "client 1 must still consider its lock valid")
	assert.Equal(t, one.Token(), two.Token())
}

func TestAcquireFailsIfTheMasterIsSilent(t *testing.T) {
	s := newSetup(t, single)
	s.masters.loseAllRequests()

	_, err := s.newClient().Acquire(t.Context(), lock)

	assert.Error(t, err)
}

func TestRemainingUsesTheClientsClock(t *testing.T) {
	forEachLockThat(t, expiresWhileHeld, func(t *testing.T, s *setup) {
		slowClock := clock.NewSkewed(s.clock)
		require.NoError(t, slowClock.SetRate(0.5))
		hold := s.mustAcquire(s.newClientWithClock(slowClock))

		s.clock.Advance(ttl)
		assert.Positive(t, hold.Remaining(), "a client with a slow clock must overestimate its lease")

		s.clock.Advance(2 * ttl) // 1.5 leases in total on the slow clock
		assert.Zero(t, hold.Remaining())
	})
}

// forEachExclusiveLock runs a subtest for every scheme that is an exclusive lock.
func forEachExclusiveLock(t *testing.T, test func(t *testing.T, s *setup)) {
	forEachLockThat(t, isExclusive, test)
}

// forEachLockThat runs a subtest for every exclusive lock with the given property.
func forEachLockThat(t *testing.T, has func(chaos.Scheme) bool, test func(t *testing.T, s *setup)) {
	for _, scheme := range All() {
		if isExclusive(scheme) && has(scheme) {
			t.Run(scheme.Name, func(t *testing.T) { test(t, newSetup(t, scheme)) })
		}
	}
}

func isExclusive(s chaos.Scheme) bool { return s.Name != noLock.Name && !s.SeveralHolders }

// isDistributed reports whether the lock excludes clients in other processes.
func isDistributed(s chaos.Scheme) bool { return s.Name != localMutex.Name }

// expires reports whether the lock has a lease.
func expires(s chaos.Scheme) bool { return isDistributed(s) && s.Name != setnx.Name }

// expiresWhileHeld reports whether the lock has a lease, but no watchdog that extends it.
func expiresWhileHeld(s chaos.Scheme) bool {
	return expires(s) && s.Name != singleWatchdog.Name && s.Name != redlockWatchdog.Name
}

// hasTokens reports whether the lock issues fencing tokens.
func hasTokens(s chaos.Scheme) bool {
	usesPackageRedlock := s.Validity != nil
	return usesPackageRedlock || strings.HasPrefix(s.Name, "single")
}

// A holder would give another lock a protection that its users do not have.
func TestOnlyThisProjectsLockSendsHolders(t *testing.T) {
	var senders []string
	for _, scheme := range All() {
		s := newSetup(t, scheme)
		hold := s.mustAcquire(s.newClient())

		sends := chaos.HolderOf(hold) != ""
		assert.Equal(t, scheme.HasHolders, sends, scheme.Name)
		if sends {
			senders = append(senders, scheme.Name)
		}
		s.assertReleases(hold)
	}

	assert.Equal(t, []string{
		"redlock-one", "redlock", "redlock-six", "redlock-four-of-five",
		"redlock-watchdog", "redlock-rejoin", "redlock-drift", "redlock-slots",
	}, senders)
}

func TestWriterSendsAHolderButAReaderDoesNot(t *testing.T) {
	s := newSetup(t, redlockShared)
	holderOf := func(client string) string {
		hold := s.mustAcquire(s.newClientWithEnv(func(env *chaos.Env) { env.Client = client }))
		defer s.assertReleases(hold)
		return chaos.HolderOf(hold)
	}

	assert.NotEmpty(t, holderOf("1"))
	assert.Empty(t, holderOf("3"))
}
