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

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
)

// If the masters' counters differ, an attempt needs a second round, in which a quorum confirms its
// token.

// withOneCounterAhead returns five masters that make their client confirm its token.
func withOneCounterAhead(t *testing.T, opts ...redlock.Option) (*memoryMasters, *redlock.Client) {
	m, client := clientInMemory(t, opts...)
	m.put(transport.CounterKey("lock"), "4000000000000000", 0)
	return m, client
}

func TestAcquireFailsUnlessAQuorumConfirmsItsTokenInTime(t *testing.T) {
	tests := map[string]struct {
		spoil func(*memoryMasters)
		want  error
	}{
		"a majority is silent": {
			spoil: func(m *memoryMasters) { m.setFault(failOn(errRequestLost, 0, 1, 2)) },
			want:  redlock.ErrNoQuorum,
		},
		"a rival has taken a majority": {
			spoil: func(m *memoryMasters) { m.put("lock", "rival", 0, 1, 2) },
			want:  redlock.ErrHeld,
		},
		"the lease expires and a rival takes over": {
			spoil: func(m *memoryMasters) {
				m.clock.Advance(defaultLease)
				m.putOnAll("lock", "rival")
			},
			want: redlock.ErrExpired,
		},
	}
	for name, test := range tests {
		t.Run(name, inBubble(func(t *testing.T) {
			m, client := withOneCounterAhead(t)
			m.before = beforeOp(transport.OpConfirm, func() { test.spoil(m) })

			err := m.advanceDuringCall(t, time.Millisecond, func() error { return errorOf(client.TryAcquire(t.Context(), "lock")) })

			requireOnlyError(t, err, test.want)
			assert.Len(t, m.requests(transport.OpConfirm), 1)
		}))
	}
}

// The failed attempt had a quorum for a moment, so its rivals may have given up. Unless it retries, no
// client gets the free lock.
func TestTryAcquireRetriesIfFailedMastersPreventedTheConfirmation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, client := withOneCounterAhead(t)
		m.fault = failOn(errRequestLost, 3, 4)
		m.before = beforeOp(transport.OpConfirm, sync.OnceFunc(func() { m.deleteKey("lock", 2) }))

		err := m.advanceDuringCall(t, time.Millisecond, func() error { return errorOf(client.TryAcquire(t.Context(), "lock")) })

		require.NoError(t, err)
		assert.Len(t, m.requests(transport.OpAcquire), 2)
	})
}

func TestAcquireConfirmsALargerCounterUnlessItIsCanceled(t *testing.T) {
	const larger redlock.Token = 5000000000000000
	for _, canceled := range []bool{false, true} {
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		m, client := withOneCounterAhead(t)
		m.before = beforeOp(transport.OpConfirm, func() {
			m.put(transport.CounterKey("lock"), fmt.Sprint(larger), 1, 2, 3)
			if canceled {
				cancel()
			}
		})

		l, err := client.TryAcquire(ctx, "lock")

		if canceled {
			assert.Error(t, err)
		} else if assert.NoError(t, err) {
			assert.Equal(t, larger, l.Token())
		}
	}
}

// A master may have missed this reader's request, and have the entry only from an earlier reader.
func TestReaderRenewsItsEntryWhenItConfirmsItsToken(t *testing.T) {
	m, client := withOneCounterAhead(t, redlock.WithShared())
	m.fault = failOn(errRequestLost, 3, 4)

	mustAcquire(t, client, "lock")

	confirmations := m.requests(transport.OpConfirm)
	require.NotEmpty(t, confirmations)
	assert.Equal(t, redlock.DefaultTTL, confirmations[0].TTL)
}

func TestAcquireReturnsNoLockIfTheClientIsClosedMeanwhile(t *testing.T) {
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

// The waiter's first attempt after the release sets all keys, but loses the replies. Other waiters may
// have seen those keys and gone to sleep.
func TestRollbackWakesAWaiterAndKeepsItsPlaceInLine(t *testing.T) {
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
		assert.Empty(t, rollback.Ticket)

		m.setFault(nil)
		m.advanceUntilAcquireReturns(t, waiter, time.Millisecond)
		mustRelease(t, awaitGrant(t, waiter))
		assert.NotEmpty(t, m.last(transport.OpRelease).Ticket, "a holder's release removes its ticket")
	})
}
