package schemes

import (
	"errors"
	"strings"
	"testing"
	"testing/iotest"
	"time"

	"github.com/quorumlock/quorumlock/chaos"
	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/redlock"
)

const year = 365 * 24 * time.Hour

var errLost = errors.New("lost on the way")

// forEachExclusiveLock runs a claim on every scheme that is an exclusive lock.
func forEachExclusiveLock(t *testing.T, claim func(s *setup)) {
	for _, scheme := range All() {
		if scheme.Name == noLock.Name || scheme.SeveralHolders {
			continue
		}
		t.Run(scheme.Name, func(t *testing.T) { claim(newSetup(t, scheme)) })
	}
}

func isDistributed(s chaos.Scheme) bool { return s.Name != localMutex.Name }
func expires(s chaos.Scheme) bool       { return isDistributed(s) && s.Name != setnx.Name }
func hasTokens(s chaos.Scheme) bool {
	return strings.HasPrefix(s.Name, "single") || s.Validity != nil
}

// assertAcquireFails checks why a client does not get the lock.
func (s *setup) assertAcquireFails(c chaos.Locker, want error) {
	s.Helper()
	if _, err := c.Acquire(s.Context(), lock); !errors.Is(err, want) {
		s.Errorf("the error is %v, want %v", err, want)
	}
}

func TestSchemesAcquireAndRelease(t *testing.T) {
	forEachExclusiveLock(t, func(s *setup) {
		one, two := s.newClient(), s.newClient()
		first := s.mustAcquire(one)
		if left := first.Remaining(); left <= 0 || expires(s.scheme) && left > ttl || !expires(s.scheme) && left != forever {
			s.Errorf("%v are left at first", left)
		}
		s.assertAcquireFails(one, redlock.ErrHeld)
		if isDistributed(s.scheme) {
			s.assertAcquireFails(two, redlock.ErrHeld)
		}
		s.assertReleases(first)
		second := s.mustAcquire(two)
		if hasTokens(s.scheme) && first.Token() >= second.Token() || !hasTokens(s.scheme) && second.Token() != 0 {
			s.Errorf("the tokens are %d, then %d", first.Token(), second.Token())
		}
		s.assertReleases(second)
		if err := second.Release(s.Context()); err == nil {
			s.Error("a lock can be released twice")
		}
		for i := range s.masters.fakes {
			if left := s.masters.value(i); left != "" {
				s.Errorf("master %d still has %q", i, left)
			}
		}
	})
}

func TestExtendKeepsTheLock(t *testing.T) {
	forEachExclusiveLock(t, func(s *setup) {
		one, two := s.newClient(), s.newClient()
		h := s.mustAcquire(one)
		s.clock.Advance(ttl * 2 / 3)
		if err := h.Extend(s.Context()); err != nil {
			s.Fatal(err)
		}
		s.clock.Advance(ttl * 2 / 3)
		if h.Remaining() <= 0 {
			s.Error("nothing is left after an extension")
		}
		if isDistributed(s.scheme) {
			s.assertAcquireFails(two, redlock.ErrHeld)
		}
		s.assertReleases(h)
	})
}

func TestAcquireSucceedsOneLeaseAfterADeath(t *testing.T) {
	forEachExclusiveLock(t, func(s *setup) {
		s.mustAcquire(s.newClientWithClock(newClock()))
		if !expires(s.scheme) {
			return
		}
		s.clock.Advance(ttl + time.Millisecond)
		s.assertReleases(s.mustAcquire(s.newClient()))
	})
}

func TestLostReleaseLetsTheLockExpire(t *testing.T) {
	forEachExclusiveLock(t, func(s *setup) {
		h := s.mustAcquire(s.newClient())
		s.masters.before = func(int, string) error { return errLost }
		if err := h.Release(s.Context()); isDistributed(s.scheme) && err == nil {
			s.Error("a release that reaches no master returns no error")
		}
		s.masters.before = nil
		if !expires(s.scheme) {
			return
		}
		s.clock.Advance(ttl + time.Millisecond)
		s.assertReleases(s.mustAcquire(s.newClient()))
	})
}

func TestAcquireNeedsRandomBytes(t *testing.T) {
	forEachExclusiveLock(t, func(s *setup) {
		if !isDistributed(s.scheme) {
			return
		}
		s.assertAcquireFails(s.newClientWithEnv(func(env *chaos.Env) { env.Random = iotest.ErrReader(errLost) }), errLost)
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
	if two.Remaining() <= 0 || two.Extend(t.Context()) != nil || two.Token() != 0 {
		t.Errorf("%v left, token %d", two.Remaining(), two.Token())
	}
}

// "Distributed locks with Redis", "Safety and Liveness Guarantees": deadlock free.
func TestSetnxStaysLockedAfterADeath(t *testing.T) {
	s := newSetup(t, setnx)
	s.mustAcquire(s.newClient())
	s.clock.Advance(year)
	s.assertAcquireFails(s.newClient(), redlock.ErrHeld)
}

func TestSetnxStaysLockedAfterALostReply(t *testing.T) {
	s := newSetup(t, setnx)
	s.masters.after = onFirst(0, "SETNX", func() error { return errLost })
	s.assertAcquireFails(s.newClient(), errLost)
	s.clock.Advance(year)
	s.assertAcquireFails(s.newClient(), redlock.ErrHeld)
}

func TestSetnxExpireStaysLockedWithoutAnExpiry(t *testing.T) {
	s := newSetup(t, setnxExpire)
	s.masters.before = onFirst(0, "PEXPIRE", func() error { return errLost })
	s.assertAcquireFails(s.newClient(), errLost)
	s.clock.Advance(year)
	s.assertAcquireFails(s.newClient(), redlock.ErrHeld)
}

// releaseAfterTakeover has client 1 release the lock after client 2 has got it, and returns the error.
func releaseAfterTakeover(s *setup) error {
	s.Helper()
	one := s.mustAcquire(s.newClientWithClock(newClock()))
	s.clock.Advance(expiry)
	s.mustAcquire(s.newClient())
	return one.Release(s.Context())
}

// "Distributed locks with Redis", "Correct Implementation with a Single Instance": just DEL is not safe.
func TestBlindDelDeletesAnotherClientsLock(t *testing.T) {
	s := newSetup(t, blindDel)
	if err := releaseAfterTakeover(s); err != nil {
		t.Error(err)
	}
	s.mustAcquire(s.newClient()) // client 3 also gets the lock
}

func TestGetThenDelDeletesAnotherClientsLockAfterAPause(t *testing.T) {
	s := newSetup(t, getThenDel)
	one := s.mustAcquire(s.newClient())
	s.masters.before = onFirst(0, "DEL", func() error {
		s.clock.Advance(expiry)
		s.mustAcquire(s.newClient())
		return nil
	})
	s.assertReleases(one)
	s.mustAcquire(s.newClient()) // client 3 also gets the lock
}

func TestGetThenDelExtendsAnotherClientsLockAfterAPause(t *testing.T) {
	s := newSetup(t, getThenDel)
	one := s.mustAcquire(s.newClient())
	s.masters.before = onFirst(0, "PEXPIRE", func() error {
		s.clock.Advance(expiry)
		s.mustAcquire(s.newClient())
		return nil
	})
	if err := one.Extend(t.Context()); err != nil || one.Remaining() != ttl {
		t.Errorf("want a successful extension: %v, %v left", err, one.Remaining())
	}
}

func TestGetThenDelChecksTheOwnerBeforeItReleases(t *testing.T) {
	s := newSetup(t, getThenDel)
	if err := releaseAfterTakeover(s); !errors.Is(err, redlock.ErrLost) {
		t.Errorf("the error is %v", err)
	}
	s.assertAcquireFails(s.newClient(), redlock.ErrHeld)

	s = newSetup(t, getThenDel)
	one := s.mustAcquire(s.newClient())
	s.clock.Advance(expiry)
	if err := one.Extend(t.Context()); !errors.Is(err, redlock.ErrExpired) {
		t.Errorf("the error of a late extension is %v", err)
	}
}

func TestReleaseByScriptKeepsAnotherClientsLock(t *testing.T) {
	for _, scheme := range []chaos.Scheme{single, singleWatchdog, singleFailover, redlockNaive, redlockFive, redlockWatchdog} {
		t.Run(scheme.Name, func(t *testing.T) {
			s := newSetup(t, scheme)
			if err := releaseAfterTakeover(s); err == nil {
				t.Error("a release that deletes nothing returns no error")
			}
			s.assertAcquireFails(s.newClient(), redlock.ErrHeld)
		})
	}
}

// "Distributed locks with Redis", "Why Failover-based Implementations Are Not Enough".
func TestFailoverRepeatsATokenOfSingle(t *testing.T) {
	s := newSetup(t, singleFailover)
	one := s.mustAcquire(s.newClient())
	s.masters.fakes[0].Clear() // the replica has no copy of the lock
	two := s.mustAcquire(s.newClient())
	if one.Remaining() <= 0 || one.Token() != two.Token() {
		t.Errorf("want two holders of one token: %v are left of 1, tokens %d and %d", one.Remaining(), one.Token(), two.Token())
	}
}

func TestAcquireFailsIfTheMasterIsSilent(t *testing.T) {
	s := newSetup(t, single)
	s.masters.before = func(int, string) error { return errLost }
	if h, err := s.newClient().Acquire(t.Context(), lock); err == nil {
		t.Errorf("it has %v", h)
	}
}

func TestRemainingUsesTheClientsClock(t *testing.T) {
	forEachExclusiveLock(t, func(s *setup) {
		if !expires(s.scheme) || s.scheme.Name == singleWatchdog.Name || s.scheme.Name == redlockWatchdog.Name {
			return
		}
		own := clock.NewSkewed(s.clock)
		if err := own.SetRate(0.5); err != nil {
			s.Fatal(err)
		}
		h := s.mustAcquire(s.newClientWithClock(own))
		s.clock.Advance(ttl)
		if h.Remaining() <= 0 {
			s.Error("a client with a slow clock must overestimate its lease")
		}
		s.clock.Advance(2 * ttl)
		if h.Remaining() != 0 {
			s.Errorf("%v are left in the end", h.Remaining())
		}
	})
}
