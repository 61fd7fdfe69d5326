package redlock_test

import (
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/clock"
	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
)

// These tests follow the steps of the published Redlock algorithm ("Distributed locks with Redis").
// They run the real client against in-memory masters on a virtual clock, so they do not need Redis.

// The unique value. Each attempt stores its own random value in the lock's key, so that a release
// can tell that key from the key of any other attempt.

// Another client holds the lock until the last attempt.
func TestAcquireUsesANewValueForEachAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const attempts = 51
		m := newMemoryMasters(5)
		m.put("lock", "rival", 0, 1, 2)
		m.before = func(request) {
			if len(m.requests(transport.OpAcquire)) == attempts {
				m.deleteKey("lock", 0, 1, 2)
			}
		}

		acquired := acquireAsync(bounded(t), m.client(t).Acquire, "lock")
		m.advanceUntil(t, "Acquire returns", redlock.DefaultRetryMax, func() bool { return len(acquired) > 0 })
		awaitGrant(t, acquired)

		distinct := map[string]bool{}
		for _, r := range m.requests(transport.OpAcquire) {
			distinct[r.Value] = true
			assert.GreaterOrEqual(t, len(r.Value), 20, "length of the value %q", r.Value)
		}
		assert.Len(t, distinct, attempts)
	})
}

// The majority. A lock needs more than half of the masters. Any two majorities share a master, so
// two clients cannot both have one.

// Any two of the five masters may be down.
func TestAcquireNeedsOnlyAMajority(t *testing.T) {
	for a := range 5 {
		for b := range a {
			t.Run(fmt.Sprintf("without masters %d and %d", a, b), func(t *testing.T) {
				m := newMemoryMasters(5)
				m.fault = failOn(errRequestLost, a, b)

				_, err := m.client(t).TryAcquire(t.Context(), "lock")

				assert.NoError(t, err)
			})
		}
	}
}

// Acquiring, extending and releasing succeed with exactly a quorum, and fail with one master fewer.
func TestEveryCallNeedsAQuorum(t *testing.T) {
	tests := []struct{ masters, quorum int }{
		{masters: 1, quorum: 1},
		{masters: 3, quorum: 2},
		{masters: 3, quorum: 3},
		{masters: 26, quorum: 14},
	}
	for _, test := range tests {
		t.Run(fmt.Sprintf("%d of %d", test.quorum, test.masters), func(t *testing.T) {
			m := newMemoryMasters(test.masters)
			client := m.client(t, redlock.WithQuorum(test.quorum))
			var down []int
			for i := range test.masters - test.quorum {
				down = append(down, i)
			}

			m.fault = failOn(errRequestLost, down...)
			acquireExtendRelease(t, client, "lock")
			l := mustAcquire(t, client, "lock")
			m.clock.Advance(time.Second)

			down = append(down, test.masters-1)
			m.setFault(failOn(errRequestLost, down...))
			requireOnlyError(t, l.Extend(t.Context()), redlock.ErrNoQuorum)
			mustFailToAcquire(t, client, "another lock", redlock.ErrNoQuorum)
			requireOnlyError(t, l.Release(t.Context()), redlock.ErrNoQuorum)
		})
	}
}

// The elapsed time. A key starts to expire before the client receives the reply, so the client
// subtracts the duration of the attempt from the lease. If nothing is left, the attempt fails.

func TestTryAcquireAcceptsGrantsThatCameInTime(t *testing.T) {
	tests := map[string]struct {
		slowOp       transport.Op
		took         time.Duration
		wallStep     time.Duration // how far the client's wall clock jumps meanwhile
		counter      string        // the first master's counter; a high one calls for a confirmation round
		wantConfirms int
	}{
		"immediate":      {slowOp: transport.OpAcquire, took: 0},
		"just in time":   {slowOp: transport.OpAcquire, took: defaultLease - time.Nanosecond},
		"clock set back": {slowOp: transport.OpAcquire, wallStep: -time.Hour},
		"confirmed in time": {
			slowOp: transport.OpConfirm, took: defaultLease - time.Nanosecond, counter: highCounter, wantConfirms: 1,
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			m := newMemoryMasters(5)
			m.put("{lock}:fence", test.counter, 0)
			m.after = func(r request) {
				if r.Op == test.slowOp {
					m.clock.Advance(test.took)
					m.clock.StepWall(test.wallStep)
				}
			}

			l, err := m.client(t).TryAcquire(t.Context(), "lock")

			require.NoError(t, err)
			assert.Equal(t, defaultLease-test.took, l.Remaining())
			assert.Len(t, m.requests(transport.OpConfirm), test.wantConfirms)
		})
	}
}

func TestTryAcquireRefusesGrantsThatCameTooLate(t *testing.T) {
	tests := map[string]struct {
		slowOp       transport.Op
		took         time.Duration
		counter      string // the first master's counter; a high one calls for a confirmation round
		wantConfirms int
	}{
		"just too late":       {slowOp: transport.OpAcquire, took: defaultLease},
		"far too late":        {slowOp: transport.OpAcquire, took: time.Hour},
		"too late to confirm": {slowOp: transport.OpAcquire, took: defaultLease, counter: highCounter, wantConfirms: 0},
		"confirmed too late":  {slowOp: transport.OpConfirm, took: defaultLease, counter: highCounter, wantConfirms: 1},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			m := newMemoryMasters(5)
			m.put("{lock}:fence", test.counter, 0)
			m.after = func(r request) {
				if r.Op == test.slowOp {
					m.clock.Advance(test.took)
				}
			}

			_, err := m.client(t).TryAcquire(t.Context(), "lock")

			require.ErrorIs(t, err, redlock.ErrExpired)
			assert.Len(t, m.requests(transport.OpConfirm), test.wantConfirms)

			// The failed attempt rolls back on all five masters.
			releases := m.requests(transport.OpRelease)
			require.Len(t, releases, 1)
			assert.Len(t, releases[0].Masters, 5)
			m.assertKeyCount(t, "lock", 0)
		})
	}
}

// Time spent on earlier, failed attempts does not shorten the lease.
func TestAcquireCountsTheLeaseFromItsLastAttempt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemoryMasters(5)
		m.put("lock", "rival", 0, 1, 2)
		var attempts []clock.Reading
		m.after = func(r request) {
			if r.Op == transport.OpAcquire {
				attempts = append(attempts, m.clock.Now())
				m.clock.Advance(3 * time.Second)
			}
			if len(attempts) == 8 { // by now, more than two TTLs have passed
				m.deleteKey("lock", 0, 1, 2)
			}
		}

		acquired := acquireAsync(bounded(t), m.client(t).Acquire, "lock")
		m.advanceUntil(t, "Acquire returns", redlock.DefaultRetryMax, func() bool { return len(acquired) > 0 })

		lastAttempt := attempts[len(attempts)-1]
		assert.WithinDuration(t, lastAttempt.Wall.Add(defaultLease), awaitGrant(t, acquired).Until(), 0)
	})
}

// The drift. The masters' clocks may run faster than the client's, so the client also subtracts a
// fraction of the TTL from the lease.

func TestLeaseIsTheTTLMinusElapsedTimeAndDrift(t *testing.T) {
	const ms = time.Millisecond
	// By default, the TTL is 10 s, and the drift is 1 % of the TTL plus 2 ms.
	tests := map[string]struct {
		option        redlock.Option
		elapsed, want time.Duration
	}{
		"drift only": {
			option: redlock.WithTTL(10 * time.Second),
			want:   (10_000 - 102) * ms,
		},
		"drift and elapsed time": {
			option:  redlock.WithTTL(time.Second),
			elapsed: 30 * ms,
			want:    (1000 - 30 - 12) * ms,
		},
		"custom drift factor": {
			option:  redlock.WithDriftFactor(0.25),
			elapsed: 30 * ms,
			want:    (10_000 - 30 - 2502) * ms,
		},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			m, client := clientInMemory(t, test.option)
			m.after = func(request) { m.clock.Advance(test.elapsed) }

			l := mustAcquire(t, client, "lock")
			assert.Equal(t, test.want, l.Remaining(), "the first lease")

			m.clock.Advance(100 * ms)
			require.NoError(t, l.Extend(t.Context()))
			assert.Equal(t, test.want, l.Remaining(), "the extended lease")
			assert.Equal(t, test.want, l.Until().Sub(m.now()), "the time until it expires")
		})
	}
}

// In the worst case, chrony slows the client's clock by 1/12 and speeds up the masters' clocks by
// the same amount. If the factor is too small, two clients consider the lock valid.
func TestDriftFactorMustCoverTheSlewOfBothClocks(t *testing.T) {
	const slew = 1.0 / 12
	tests := map[string]struct {
		factor  float64
		wantErr error // of the first lock, once the second has been granted
	}{
		"about one clock's slew": {factor: 0.08, wantErr: nil},
		"just too small":         {factor: 0.15, wantErr: nil},
		"just large enough":      {factor: 0.16, wantErr: redlock.ErrExpired},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			m := newMemoryMasters(5)
			slow := clock.NewSkewed(m.clock)
			require.NoError(t, slow.SetRate((1-slew)/(1+slew))) // 15.4 % slower than the masters
			l := mustAcquire(t, m.client(t, redlock.WithClock(slow), redlock.WithDriftFactor(test.factor)), "lock")

			// The keys expire on the masters, and a second client takes the lock.
			m.clock.Advance(redlock.DefaultTTL + time.Millisecond)
			mustTryAcquire(t, t.Context(), m.client(t), "lock")

			assert.ErrorIs(t, l.Err(), test.wantErr)
		})
	}
}

// The rollback. A failed attempt deletes the keys that it set, so that other clients do not have to
// wait for them to expire.

// The attempt fails after 2 ms, and deleting its two keys takes another millisecond.
func TestFailedTryAcquireWaitsForItsRollback(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m := newMemoryMasters(5)
		m.put("lock", "rival", 2, 3, 4)
		const ms = time.Millisecond
		m.delays = []time.Duration{ms, ms, 2 * ms, 2 * ms, 2 * ms}

		acquired := acquireAsync(bounded(t), m.client(t).TryAcquire, "lock")
		m.advanceUntil(t, "TryAcquire returns", ms/10, func() bool { return len(acquired) > 0 })

		require.ErrorIs(t, (<-acquired).err, redlock.ErrHeld)
		assert.Equal(t, []string{"", "", "rival", "rival", "rival"}, m.get("lock"))
		assert.GreaterOrEqual(t, m.clock.Now().Boot, 3*ms, "duration of TryAcquire")
	})
}

// A master may have set the key even though its reply was lost.
func TestFailedTryAcquireRollsBackOnMastersThatDidNotReply(t *testing.T) {
	m, client := clientInMemory(t)
	m.fault = onlyForOp(transport.OpAcquire, failOn(errReplyLost, 2, 3, 4))

	mustFailToAcquire(t, client, "lock", redlock.ErrNoQuorum)

	m.assertKeyCount(t, "lock", 0)
}

// The release. A master deletes the key only if it still contains the holder's value. If the holder
// crashes instead, the key expires.

func TestReleaseKeepsAnotherClientsKey(t *testing.T) {
	tests := []struct {
		rivalMasters int
		wantErr      error
	}{
		{rivalMasters: 1},
		{rivalMasters: 2},
		{rivalMasters: 3, wantErr: redlock.ErrLost},
		{rivalMasters: 4, wantErr: redlock.ErrLost},
		{rivalMasters: 5, wantErr: redlock.ErrLost},
	}
	for _, test := range tests {
		t.Run(fmt.Sprintf("rival on %d of 5 masters", test.rivalMasters), func(t *testing.T) {
			m, l := lockInMemory(t)
			want := make([]string, 5)
			for i := range test.rivalMasters {
				m.put("lock", "rival", i)
				want[i] = "rival"
			}

			err := l.Release(t.Context())

			require.ErrorIs(t, err, test.wantErr)
			assert.Equal(t, want, m.get("lock"))
		})
	}
}

// The network may delay or duplicate a release.
func TestLateReleaseKeepsTheNextHoldersKey(t *testing.T) {
	m, client := clientInMemory(t)
	l := mustAcquire(t, client, "lock")
	m.fault = failOn(errReplyLost, 0, 1, 2)
	requireOnlyError(t, l.Release(t.Context()), redlock.ErrNoQuorum)
	m.setFault(nil)
	next := mustAcquire(t, m.client(t), "lock")

	mustRelease(t, l) // succeeds, because the first release did free the lock
	// A duplicate of the first release reaches every master.
	m.deliver(m.requests(transport.OpRelease)[0], 0, 1, 2, 3, 4)

	m.assertKeyCount(t, "lock", 5)
	assert.NoError(t, next.Err())
	requireOnlyError(t, l.Release(t.Context()), redlock.ErrReleased)
}

func TestAcquireSucceedsOneTTLAfterTheHolderIsGone(t *testing.T) {
	m := newMemoryMasters(5)
	mustAcquire(t, m.client(t), "lock") // the holder never releases it
	other := m.client(t)

	m.clock.Advance(redlock.DefaultTTL)
	mustFailToAcquire(t, other, "lock", redlock.ErrHeld)

	m.clock.Advance(time.Millisecond) // Redis keeps a key through its last millisecond
	mustAcquire(t, other, "lock")
}
