package redlock_test

import (
	"context"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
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
	return awaitGrant(t, locked)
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
			requireOnlyError(t, err, redlock.ErrReleased)
		}
		must(t, l.Err())
		must(t, names.Unlock(t.Context(), "lock"))
		requireOnlyError(t, names.Unlock(t.Context(), "lock"), redlock.ErrReleased)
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

func TestNamesCountsOnlySuccessfulLocksAndEveryUnlock(t *testing.T) {
	m, client := clientInMemory(t)
	opts := []redlock.Option{redlock.WithMaxWait(0)}
	names := client.Names(opts...)
	clear(opts) // Names must have copied them
	must(t, second(names.Lock(t.Context(), "a")))
	must(t, second(names.Lock(t.Context(), "b")))
	requireOnlyError(t, second(names.Lock(t.Context(), "b")), redlock.ErrHeld)
	var none context.Context
	mustRefuse(t, names.Unlock(none, "b"), "context is nil")
	m.setFault(forLock("b", failOn(errReplyLost, 0, 1, 2)))
	requireOnlyError(t, names.Unlock(t.Context(), "b"), redlock.ErrNoQuorum)
	requireOnlyError(t, names.Unlock(t.Context(), "b"), redlock.ErrReleased)
	must(t, names.Unlock(t.Context(), "a"))
}

// The first caller is paused after its grant, so the second caller's Lock returns first.
func TestUnlockReleasesTheOldestGrantFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var grants atomic.Int32
		locks := redlocktest.New(t)
		names := locks.Names(redlock.WithTrace(&redlock.Trace{Acquiring: func(context.Context, string) func(redlock.Token, error) {
			return func(redlock.Token, error) {
				if grants.Add(1) == 1 {
					time.Sleep(15 * time.Second)
				}
			}
		}}))
		go names.Lock(t.Context(), "lock")
		time.Sleep(12 * time.Second)
		current, err := names.Lock(t.Context(), "lock")
		must(t, err)
		time.Sleep(4 * time.Second)
		mustBe(t, names.Unlock(t.Context(), "lock"), redlock.ErrLost)
		must(t, current.Err())
	})
}
