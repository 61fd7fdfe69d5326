package redlock_test

import (
	"context"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// lockByName calls Lock. It advances the clock meanwhile, because a client yields to others after a long hold.
func lockByName(t testing.TB, m *memoryMasters, names *redlock.Names, name string) *redlock.Lock {
	t.Helper()
	locked := make(chan result, 1)
	go func() {
		l, err := names.Lock(bounded(t), name)
		locked <- result{l, err}
	}()
	m.advanceUntil(t, "Lock returns", time.Millisecond, func() bool { return len(locked) > 0 })
	return awaitGrant(t, locked)
}

// loseByName acquires a lock by its name, and lets its lease expire.
func loseByName(t testing.TB, m *memoryMasters, names *redlock.Names, name string) {
	t.Helper()
	l := lockByName(t, m, names, name)
	m.clock.Advance(redlock.DefaultTTL + time.Millisecond)
	require.ErrorIs(t, l.Err(), redlock.ErrExpired)
}

// Unlock gets only a name, so it cannot tell the current holder from the three callers whose leases have expired.
// It therefore releases the oldest lock first: three calls report a lost lock, and only the fourth frees the key.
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

			require.ErrorIs(t, err, redlock.ErrLost)
			assert.ErrorContains(t, err, "without an Unlock")
			assert.NotContains(t, err.Error(), "another client")
			require.NoError(t, last.Err())
			m.assertKeyCount(t, "lock", 5)
		}

		require.NoError(t, names.Unlock(t.Context(), "lock"))
		require.ErrorIs(t, last.Err(), redlock.ErrReleased)
		m.assertKeyCount(t, "lock", 0)
	})
}

// Unlock returns ErrReleased if its Names has no such lock, whether it never had one or has already released it.
func TestUnlockReleasesOnlyLocksOfItsOwnNames(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, client := clientInMemory(t)
		names, others := client.Names(), client.Names()
		l := lockByName(t, m, names, "lock")

		requireOnlyError(t, others.Unlock(t.Context(), "lock"), redlock.ErrReleased)
		requireOnlyError(t, names.Unlock(t.Context(), "another lock"), redlock.ErrReleased)
		require.NoError(t, l.Err())

		require.NoError(t, names.Unlock(t.Context(), "lock"))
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
				if !assert.NoError(t, err) {
					return
				}
				section.enter(t, l) // fails the test if another caller is inside
				if !assert.NoError(t, names.Unlock(t.Context(), "lock")) {
					return
				}
			}
		})
	}
	callers.Wait()
}

// Names pairs each Unlock with one Lock. Only one Lock of "b" succeeds here, so exactly one Unlock of "b" may
// reach the masters, and the next must return ErrReleased.
func TestNamesCountsOnlySuccessfulLocksAndEveryUnlock(t *testing.T) {
	m, client := clientInMemory(t)
	opts := []redlock.Option{redlock.WithMaxWait(0)}
	names := client.Names(opts...)
	clear(opts) // Names must have copied them
	_, err := names.Lock(t.Context(), "a")
	require.NoError(t, err)
	_, err = names.Lock(t.Context(), "b")
	require.NoError(t, err)

	// Neither a failed Lock nor an invalid Unlock counts.
	_, err = names.Lock(t.Context(), "b")
	requireOnlyError(t, err, redlock.ErrHeld)
	var nilContext context.Context
	requireInvalid(t, names.Unlock(nilContext, "b"), "context is nil")

	// An Unlock counts even if it finds no quorum.
	m.setFault(forLock("b", failOn(errReplyLost, 0, 1, 2)))
	requireOnlyError(t, names.Unlock(t.Context(), "b"), redlock.ErrNoQuorum)
	requireOnlyError(t, names.Unlock(t.Context(), "b"), redlock.ErrReleased)
	require.NoError(t, names.Unlock(t.Context(), "a"))
}

// The first caller is paused after its grant, so the second caller's Lock returns first. Unlock must go by the
// order of the grants, and pick the first caller's expired lock instead of the current one.
func TestUnlockReleasesTheOldestGrantFirst(t *testing.T) {
	const (
		secondLocksAt  = redlock.DefaultTTL + 2*time.Second
		firstResumesAt = secondLocksAt + 3*time.Second
		unlockAt       = firstResumesAt + time.Second
	)
	synctest.Test(t, func(t *testing.T) {
		var grants atomic.Int32
		locks := redlocktest.New(t)
		pauseFirstCaller := func(redlock.Token, error) {
			if grants.Add(1) == 1 {
				time.Sleep(firstResumesAt)
			}
		}
		names := locks.Names(redlock.WithTrace(&redlock.Trace{
			Acquiring: func(context.Context, string) func(redlock.Token, error) { return pauseFirstCaller },
		}))

		go names.Lock(t.Context(), "lock")
		time.Sleep(secondLocksAt)
		current, err := names.Lock(t.Context(), "lock")
		require.NoError(t, err)
		time.Sleep(unlockAt - secondLocksAt)

		require.ErrorIs(t, names.Unlock(t.Context(), "lock"), redlock.ErrLost)
		require.NoError(t, current.Err())
	})
}
