package redlock_test

import (
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
)

// lockByName calls Lock. Meanwhile time passes, because a process that has had the lock for long lets others go first.
func lockByName(t testing.TB, m *memoryMasters, names *redlock.Names, name string) *redlock.Lock {
	t.Helper()
	locked := make(chan result, 1)
	go func() {
		l, err := names.Lock(bounded(t), name)
		locked <- result{l, err}
	}()
	m.passUntil(t, "Lock returns", time.Millisecond, func() bool { return len(locked) > 0 })
	return granted(t, locked)
}

// loseByName acquires a lock by its name and loses it. Then it is free.
func loseByName(t testing.TB, m *memoryMasters, names *redlock.Names, name string) {
	t.Helper()
	l := lockByName(t, m, names, name)
	m.clock.Advance(redlock.DefaultTTL + time.Millisecond)
	mustBe(t, l.Err(), redlock.ErrExpired)
}

// A name alone does not say which caller comes first.
func TestUnlockKeepsTheLockUntilTheLastCallerUnlocks(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemoryMasters(5)
		names := m.client(t).Names()
		for range 3 {
			loseByName(t, m, names, "lock")
		}
		last := lockByName(t, m, names, "lock")
		for range 3 {
			err := names.Unlock(t.Context(), "lock")
			mustBe(t, err, redlock.ErrLost)
			if text := err.Error(); strings.Contains(text, "another client") || !strings.Contains(text, "without an Unlock") {
				t.Errorf("the error hides the cause: %v", err)
			}
			must(t, last.Err())
			m.mustHave(t, "lock", 5)
		}
		must(t, names.Unlock(t.Context(), "lock"))
		mustBe(t, last.Err(), redlock.ErrReleased)
		m.mustHave(t, "lock", 0)
	})
}

func TestUnlockReleasesOnlyLocksOfItsOwnNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, client := clientInMemory(t)
		names, others := client.Names(), client.Names()
		l := lockByName(t, m, names, "lock")
		for _, err := range []error{others.Unlock(t.Context(), "lock"), names.Unlock(t.Context(), "another lock")} {
			mustBeOnly(t, err, redlock.ErrReleased)
		}
		must(t, l.Err())
		must(t, names.Unlock(t.Context(), "lock"))
		mustBeOnly(t, names.Unlock(t.Context(), "lock"), redlock.ErrReleased)
	})
}

func TestNamesExcludeCallersOfOneProcess(t *testing.T) {
	m := newMemoryMasters(3)
	names := m.client(t).Names()
	var section criticalSection
	var callers sync.WaitGroup
	for range 16 {
		callers.Go(func() {
			for range 50 {
				l, err := names.Lock(t.Context(), "lock")
				must(t, err)
				section.enter(t, l)
				must(t, names.Unlock(t.Context(), "lock"))
			}
		})
	}
	callers.Wait()
}
