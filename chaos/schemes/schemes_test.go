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

// each runs a claim on every scheme that is an exclusive lock.
func each(t *testing.T, claim func(s *setup)) {
	for _, scheme := range All() {
		if scheme.Name == noLock.Name || scheme.SeveralHolders {
			continue
		}
		t.Run(scheme.Name, func(t *testing.T) { claim(newSetup(t, scheme)) })
	}
}

func excludes(s chaos.Scheme) bool { return s.Name != localMutex.Name }
func expires(s chaos.Scheme) bool  { return excludes(s) && s.Name != setnx.Name }
func hasTokens(s chaos.Scheme) bool {
	return strings.HasPrefix(s.Name, "single") || s.Validity != nil
}

// mustFail checks why a client does not get the lock.
func (s *setup) mustFail(c chaos.Locker, want error) {
	s.Helper()
	if _, err := c.Acquire(s.Context(), lock); !errors.Is(err, want) {
		s.Errorf("the error is %v, want %v", err, want)
	}
}

func TestSchemesAcquireAndRelease(t *testing.T) {
	each(t, func(s *setup) {
		one, two := s.client(), s.client()
		first := s.acquire(one)
		if left := first.Remaining(); left <= 0 || expires(s.scheme) && left > ttl || !expires(s.scheme) && left != forever {
			s.Errorf("%v are left at first", left)
		}
		s.mustFail(one, redlock.ErrHeld)
		if excludes(s.scheme) {
			s.mustFail(two, redlock.ErrHeld)
		}
		s.release(first)
		second := s.acquire(two)
		if hasTokens(s.scheme) && first.Token() >= second.Token() || !hasTokens(s.scheme) && second.Token() != 0 {
			s.Errorf("the tokens are %d, then %d", first.Token(), second.Token())
		}
		s.release(second)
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
	each(t, func(s *setup) {
		one, two := s.client(), s.client()
		h := s.acquire(one)
		s.clock.Advance(ttl * 2 / 3)
		if err := h.Extend(s.Context()); err != nil {
			s.Fatal(err)
		}
		s.clock.Advance(ttl * 2 / 3)
		if h.Remaining() <= 0 {
			s.Error("nothing is left after an extension")
		}
		if excludes(s.scheme) {
			s.mustFail(two, redlock.ErrHeld)
		}
		s.release(h)
	})
}

func TestAcquireSucceedsOneLeaseAfterADeath(t *testing.T) {
	each(t, func(s *setup) {
		s.acquire(s.clientBy(newClock()))
		if !expires(s.scheme) {
			return
		}
		s.clock.Advance(ttl + time.Millisecond)
		s.release(s.acquire(s.client()))
	})
}

func TestLostReleaseLetsTheLockExpire(t *testing.T) {
	each(t, func(s *setup) {
		h := s.acquire(s.client())
		s.masters.before = func(int, string) error { return errLost }
		if err := h.Release(s.Context()); excludes(s.scheme) && err == nil {
			s.Error("a release that reaches no master returns no error")
		}
		s.masters.before = nil
		if !expires(s.scheme) {
			return
		}
		s.clock.Advance(ttl + time.Millisecond)
		s.release(s.acquire(s.client()))
	})
}

func TestAcquireNeedsRandomBytes(t *testing.T) {
	each(t, func(s *setup) {
		if !excludes(s.scheme) {
			return
		}
		s.mustFail(s.clientWith(func(env *chaos.Env) { env.Random = iotest.ErrReader(errLost) }), errLost)
	})
}

func TestLocalMutexExcludesOneProcessOnly(t *testing.T) {
	s := newSetup(t, localMutex)
	one, two := s.client(), s.client()
	s.acquire(one)
	s.mustFail(one, redlock.ErrHeld)
	s.acquire(two)
}

func TestNoLockGrantsEveryAttempt(t *testing.T) {
	s := newSetup(t, noLock)
	one, two := s.acquire(s.client()), s.acquire(s.client())
	s.release(one)
	if two.Remaining() <= 0 || two.Extend(t.Context()) != nil || two.Token() != 0 {
		t.Errorf("%v left, token %d", two.Remaining(), two.Token())
	}
}

// "Distributed locks with Redis", "Safety and Liveness Guarantees": deadlock free.
func TestSetnxStaysLockedAfterADeath(t *testing.T) {
	s := newSetup(t, setnx)
	s.acquire(s.client())
	s.clock.Advance(year)
	s.mustFail(s.client(), redlock.ErrHeld)
}

func TestSetnxStaysLockedAfterALostReply(t *testing.T) {
	s := newSetup(t, setnx)
	s.masters.after = on(0, "SETNX", func() error { return errLost })
	s.mustFail(s.client(), errLost)
	s.clock.Advance(year)
	s.mustFail(s.client(), redlock.ErrHeld)
}

func TestSetnxExpireStaysLockedWithoutAnExpiry(t *testing.T) {
	s := newSetup(t, setnxExpire)
	s.masters.before = on(0, "PEXPIRE", func() error { return errLost })
	s.mustFail(s.client(), errLost)
	s.clock.Advance(year)
	s.mustFail(s.client(), redlock.ErrHeld)
}

// lateRelease has client 1 release the lock after client 2 has got it, and returns the error.
func lateRelease(s *setup) error {
	s.Helper()
	one := s.acquire(s.clientBy(newClock()))
	s.clock.Advance(expiry)
	s.acquire(s.client())
	return one.Release(s.Context())
}

// "Distributed locks with Redis", "Correct Implementation with a Single Instance": just DEL is not safe.
func TestBlindDelDeletesAnotherClientsLock(t *testing.T) {
	s := newSetup(t, blindDel)
	if err := lateRelease(s); err != nil {
		t.Error(err)
	}
	s.acquire(s.client()) // client 3 also gets the lock
}

func TestGetThenDelDeletesAnotherClientsLockAfterAPause(t *testing.T) {
	s := newSetup(t, getThenDel)
	one := s.acquire(s.client())
	s.masters.before = on(0, "DEL", func() error {
		s.clock.Advance(expiry)
		s.acquire(s.client())
		return nil
	})
	s.release(one)
	s.acquire(s.client()) // client 3 also gets the lock
}

func TestGetThenDelExtendsAnotherClientsLockAfterAPause(t *testing.T) {
	s := newSetup(t, getThenDel)
	one := s.acquire(s.client())
	s.masters.before = on(0, "PEXPIRE", func() error {
		s.clock.Advance(expiry)
		s.acquire(s.client())
		return nil
	})
	if err := one.Extend(t.Context()); err != nil || one.Remaining() != ttl {
		t.Errorf("want a successful extension: %v, %v left", err, one.Remaining())
	}
}

func TestGetThenDelChecksTheOwner(t *testing.T) {
	s := newSetup(t, getThenDel)
	if err := lateRelease(s); !errors.Is(err, redlock.ErrLost) {
		t.Errorf("the error is %v", err)
	}
	s.mustFail(s.client(), redlock.ErrHeld)

	s = newSetup(t, getThenDel)
	one := s.acquire(s.client())
	s.clock.Advance(expiry)
	if err := one.Extend(t.Context()); !errors.Is(err, redlock.ErrExpired) {
		t.Errorf("the error of a late extension is %v", err)
	}
}

func TestReleaseByScriptKeepsAnotherClientsLock(t *testing.T) {
	for _, scheme := range []chaos.Scheme{single, singleWatchdog, singleFailover, redlockNaive, redlockFive, redlockWatchdog} {
		t.Run(scheme.Name, func(t *testing.T) {
			s := newSetup(t, scheme)
			if err := lateRelease(s); err == nil {
				t.Error("a release that deletes nothing returns no error")
			}
			s.mustFail(s.client(), redlock.ErrHeld)
		})
	}
}

// "Distributed locks with Redis", "Why Failover-based Implementations Are Not Enough".
func TestFailoverRepeatsATokenOfSingle(t *testing.T) {
	s := newSetup(t, singleFailover)
	one := s.acquire(s.client())
	s.masters.fakes[0].Clear() // the replica has no copy of the lock
	two := s.acquire(s.client())
	if one.Remaining() <= 0 || one.Token() != two.Token() {
		t.Errorf("want two holders of one token: %v are left of 1, tokens %d and %d", one.Remaining(), one.Token(), two.Token())
	}
}

func TestAcquireFailsIfTheMasterIsSilent(t *testing.T) {
	s := newSetup(t, single)
	s.masters.before = func(int, string) error { return errLost }
	if h, err := s.client().Acquire(t.Context(), lock); err == nil {
		t.Errorf("it has %v", h)
	}
}

func TestRemainingUsesTheClientsClock(t *testing.T) {
	each(t, func(s *setup) {
		if !expires(s.scheme) || s.scheme.Name == singleWatchdog.Name || s.scheme.Name == redlockWatchdog.Name {
			return
		}
		own := clock.NewSkewed(s.clock)
		if err := own.SetRate(0.5); err != nil {
			s.Fatal(err)
		}
		h := s.acquire(s.clientBy(own))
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
