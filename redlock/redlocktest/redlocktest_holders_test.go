package redlocktest_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/redlocktest"
)

// kinds has the kinds of lock that three holders can hold at once.
var kinds = map[string]redlock.Option{"slots": redlock.WithSlots(3), "shared": redlock.WithShared()}

// requireHolders checks the number of holders of the lock "a".
func requireHolders(t *testing.T, locks *redlocktest.Locks, want int) {
	t.Helper()
	require.Equal(t, want, locks.Holders("a"), "holders")
	require.Equal(t, want > 0, locks.Held("a"), "whether the lock is held")
}

// acquireThreeTimes acquires the lock "a" twice with one client, and once with another. It
// checks that each acquisition adds a holder.
func acquireThreeTimes(t *testing.T, locks *redlocktest.Locks, kind redlock.Option) (all []*redlock.Lock) {
	t.Helper()
	for _, c := range []*redlock.Client{locks.Client, locks.Client, locks.NewClient()} {
		all = append(all, mustAcquire(t, c, "a", kind))
		requireHolders(t, locks, len(all))
	}
	return all
}

func TestExpireAndStealAffectEveryHolder(t *testing.T) {
	for name, kind := range kinds {
		t.Run(name, func(t *testing.T) {
			inRealAndVirtualTime(t, func(t *testing.T, locks *redlocktest.Locks) {
				// Expire frees the lock.
				all := acquireThreeTimes(t, locks, kind)
				locks.Expire("a")
				requireHolders(t, locks, 0)
				for _, l := range all {
					require.ErrorIs(t, context.Cause(l.Context()), redlock.ErrExpired)
				}

				// Steal replaces all holders, and admits no others.
				all = acquireThreeTimes(t, locks, kind)
				token := locks.Steal("a")
				for _, l := range all {
					require.ErrorIs(t, context.Cause(l.Context()), redlock.ErrLost)
					assert.Greater(t, token, l.Token())
				}
				requireAcquireFails(t, locks.Client, "a", redlock.ErrHeld, kind)

				// Once the stolen lock expires, a bare quorum can grant it to three holders again.
				locks.Expire("a")
				locks.Stop(0, 1, 2) // three of the five masters
				requireAcquireFails(t, locks.Client, "a", redlock.ErrNoQuorum, kind)
				locks.Start(0)
				acquireThreeTimes(t, locks, kind)
			})
		})
	}
}

func TestExpireAdmitsSeveralWaitersToAStolenLock(t *testing.T) {
	for name, kind := range kinds {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				locks := redlocktest.New(t)
				locks.Steal("a") // the masters do not know the number of slots yet
				const waiters = 3
				returned := make(chan error, waiters)
				for range waiters {
					client := locks.NewClient()
					go func() {
						_, err := client.Acquire(t.Context(), "a", kind)
						returned <- err
					}()
				}
				time.Sleep(time.Second)
				if len(returned) > 0 {
					require.FailNow(t, "a waiter returned while the lock was stolen", "error: %v", <-returned)
				}

				locks.Expire("a")
				synctest.Wait()

				requireHolders(t, locks, waiters)
			})
		})
	}
}
