package redlock_test

import (
	"context"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
)

// If the masters' counters differ, an attempt needs a second round, in which a quorum confirms its
// token.

// mastersWithOneCounterAhead returns five masters that make their client confirm its token.
func mastersWithOneCounterAhead(t *testing.T, opts ...redlock.Option) (*memoryMasters, *redlock.Client) {
	m, client := clientInMemory(t, opts...)
	m.put(transport.CounterKey("lock"), highCounter, 0)
	return m, client
}

func TestTryAcquireFailsUnlessAQuorumConfirmsItsTokenInTime(t *testing.T) {
	tests := map[string]struct {
		injectFault func(*memoryMasters)
		want        error
	}{
		"a majority is silent": {
			injectFault: func(m *memoryMasters) { m.setFault(failOn(errRequestLost, 0, 1, 2)) },
			want:        redlock.ErrNoQuorum,
		},
		"a rival has taken a majority": {
			injectFault: func(m *memoryMasters) { m.put("lock", "rival", 0, 1, 2) },
			want:        redlock.ErrHeld,
		},
		"the lease expires and a rival takes over": {
			injectFault: func(m *memoryMasters) {
				m.clock.Advance(defaultLease)
				m.putOnAll("lock", "rival")
			},
			want: redlock.ErrExpired,
		},
	}
	for name, test := range tests {
		t.Run(name, inBubble(func(t *testing.T) {
			m, client := mastersWithOneCounterAhead(t)
			m.before = beforeOp(transport.OpConfirm, func() { test.injectFault(m) })

			_, err := m.timeTryAcquire(t, client)

			requireOnlyError(t, err, test.want)
			assert.Len(t, m.requests(transport.OpConfirm), 1)
		}))
	}
}

// The failed attempt had a quorum for a moment, so its rivals may have given up. Unless it retries, no
// client gets the free lock.
func TestTryAcquireRetriesIfFailedMastersPreventedTheConfirmation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, client := mastersWithOneCounterAhead(t)
		m.fault = failOn(errRequestLost, 3, 4)
		m.before = beforeOp(transport.OpConfirm, sync.OnceFunc(func() { m.deleteKey("lock", 2) }))

		_, err := m.timeTryAcquire(t, client)

		require.NoError(t, err)
		assert.Len(t, m.requests(transport.OpAcquire), 2)
	})
}

func TestTryAcquireConfirmsALargerCounterUnlessItIsCanceled(t *testing.T) {
	const larger redlock.Token = 5000000000000000
	for _, canceled := range []bool{false, true} {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		m, client := mastersWithOneCounterAhead(t)
		m.before = beforeOp(transport.OpConfirm, func() {
			m.put(transport.CounterKey("lock"), fmt.Sprint(larger), 1, 2, 3)
			if canceled {
				cancel()
			}
		})

		l, err := client.TryAcquire(ctx, "lock")

		if canceled {
			assert.Error(t, err)
			assert.Len(t, m.requests(transport.OpConfirm), 1)
		} else if assert.NoError(t, err) {
			assert.Equal(t, larger, l.Token())
		}
	}
}

// A master may have missed this reader's request, and have the entry only from an earlier reader.
func TestReaderRenewsItsEntryWhenItConfirmsItsToken(t *testing.T) {
	m, client := mastersWithOneCounterAhead(t, redlock.WithShared())
	m.fault = failOn(errRequestLost, 3, 4)

	mustAcquire(t, client, "lock")

	confirmations := m.requests(transport.OpConfirm)
	require.NotEmpty(t, confirmations)
	assert.Equal(t, redlock.DefaultTTL, confirmations[0].TTL)
}

func TestTryAcquireReturnsNoLockIfTheClientIsClosedMeanwhile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, client := clientInMemory(t)
		m.before = beforeOp(transport.OpAcquire, func() {
			go client.Close()
			synctest.Wait()
		})

		_, err := client.TryAcquire(t.Context(), "lock")

		assert.ErrorIs(t, err, redlock.ErrClosed)
		m.assertKeyCount(t, "lock", 0)
	})
}

// The waiter's first attempt after the release sets all keys, but loses three replies. Other waiters may
// have seen those keys and gone to sleep.
func TestRollbackWakesAWaiterAndKeepsTheCallersPlaceInLine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, holder := lockInMemory(t)
		client := m.clientWithSubscriptions(t)
		defer client.Close()
		waiter := acquireAsync(t.Context(), client.Acquire, "lock")
		m.advanceInSteps(t, time.Second)
		m.setFault(onlyForOp(transport.OpAcquire, failOn(errReplyLost, 0, 1, 2)))

		mustRelease(t, holder)
		synctest.Wait()

		rollback := m.requests(transport.OpRelease)[1]
		assert.True(t, rollback.Wake)
		assert.Empty(t, rollback.Ticket, "the masters would remove a ticket from their wait lists")

		m.setFault(nil)
		m.advanceUntilAcquireReturns(t, waiter, time.Millisecond)
		mustRelease(t, awaitGrant(t, waiter))
		assert.NotEmpty(t, m.last(transport.OpRelease).Ticket, "a holder's release removes its ticket")
	})
}

// Only master 0 grants the lock, and it then becomes slow. A caller that exits right after the refusal
// must not leave that key behind.
func TestTryAcquireWaitsForTheRollbackOfItsKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, client := clientInMemory(t)
		m.put("lock", "rival", 1, 2, 3, 4)
		m.after = func(request) { m.delayAll(300 * time.Millisecond) }

		took, err := m.timeTryAcquire(t, client)

		requireOnlyError(t, err, redlock.ErrHeld)
		assert.Equal(t, 300*time.Millisecond, took)
	})
}

// The first caller is still backing off when TryAcquire shows that the outage is over.
func TestGrantReplacesAnOutageAsTheReasonOfQueuedCallers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, client := clientInMemory(t)
		m.clock.Advance(time.Hour)
		m.fault = failOn(errRequestLost, 0, 1, 2)
		acquireAsync(t.Context(), client.Acquire, "lock", redlock.WithRetry(time.Hour, time.Hour), withSeed())
		synctest.Wait()
		second := acquireAsync(t.Context(), client.Acquire, "lock", redlock.WithMaxWait(5*time.Second))
		synctest.Wait()

		m.setFault(nil)
		mustTryAcquire(t, t.Context(), client, "lock")
		m.advanceUntilAcquireReturns(t, second, time.Second)

		requireOnlyError(t, (<-second).err, redlock.ErrHeld)
	})
}

func TestAcquireLetsASingleMasterChooseTheToken(t *testing.T) {
	m := newMemoryMasters(1)
	client := m.client(t)
	mustAcquire(t, client, "another lock") // the client learns the master's time

	mustAcquire(t, client, "lock")

	assert.Equal(t, transport.OwnTime, m.last(transport.OpAcquire).Token)
}
