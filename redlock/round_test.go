package redlock_test

import (
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/transport"
	"github.com/quorumlock/quorumlock/redlock"
)

// A call must recognize that its round has timed out, even if a clock jump hides some of the elapsed time.
func TestRoundTimesOutEvenIfTheClockGoesBack(t *testing.T) {
	t.Run("acquire", inBubble(func(t *testing.T) {
		m, client := clientInMemory(t)

		err := m.callDuringClockJump(t, transport.OpAcquire, func() error {
			return errorOf(client.TryAcquire(t.Context(), "lock"))
		})

		requireOnlyError(t, err, redlock.ErrNoQuorum)
		require.ErrorIs(t, err, os.ErrDeadlineExceeded)
	}))

	t.Run("release", inBubble(func(t *testing.T) {
		m, l := lockInMemory(t)

		err := m.callDuringClockJump(t, transport.OpRelease, func() error { return l.Release(t.Context()) })

		requireOnlyError(t, err, redlock.ErrNoQuorum)
		require.ErrorIs(t, err, os.ErrDeadlineExceeded)
	}))

	// Extend reacts to a timeout by retrying with a longer one, whereas it would return any other failure. So here
	// it is success that shows that the timeout was recognized.
	t.Run("extend retries after the timeout", inBubble(func(t *testing.T) {
		m, l := lockInMemory(t)
		m.clock.Advance(time.Second)

		err := m.callDuringClockJump(t, transport.OpExtend, func() error { return l.Extend(t.Context()) })

		assert.NoError(t, err)
	}))
}

// callDuringClockJump makes a call whose masters miss their timeout of 500 ms. The wall clock steps forward by
// 300 ms after the round has begun, so the client waits only for the other 200 ms. During that wait, the clock steps
// back. So when the wait ends, the client's clock shows that only 200 ms have passed.
func (m *memoryMasters) callDuringClockJump(t *testing.T, op transport.Op, call func() error) error {
	const step = 300 * time.Millisecond
	m.delayAll(2 * defaultMasterTimeout)
	m.before = beforeOp(op, func() { m.clock.StepWall(step) })

	ended := make(chan error, 1)
	go func() { ended <- call() }()
	synctest.Wait()

	m.before = nil
	m.clock.StepWall(-step)
	m.advanceUntil(t, "the call returns", time.Millisecond, func() bool { return len(ended) > 0 })
	return <-ended
}

// timeTryAcquire calls TryAcquire for "lock", and returns its duration and its error.
func (m *memoryMasters) timeTryAcquire(t *testing.T, client *redlock.Client) (time.Duration, error) {
	return m.measure(t, time.Millisecond, func() error { return errorOf(client.TryAcquire(t.Context(), "lock")) })
}

// Masters 0 to 2 reply at once. The client knows that the other two need 300 ms.
func TestTryAcquireWaitsForSlowMastersOnlyIfItNeedsThem(t *testing.T) {
	const slow = 300 * time.Millisecond
	raiseOneCounter := func(m *memoryMasters) { m.put(transport.CounterKey("lock"), highCounter, 0) }
	tests := map[string]struct {
		opts     []redlock.Option
		prepare  func(*memoryMasters)
		want     error
		wantTime time.Duration
	}{
		"the fast masters fail": {
			prepare: func(m *memoryMasters) { m.setFault(failOn(wrongType, 0, 1, 2)) },
			want:    redlock.ErrNoQuorum,
		},
		"a rival has a fast master": {
			prepare:  func(m *memoryMasters) { m.put("lock", "rival", 0) },
			wantTime: slow,
		},
		"the fast masters give a reader different tokens": {
			opts:     []redlock.Option{redlock.WithShared()},
			prepare:  raiseOneCounter,
			wantTime: 5 * time.Millisecond, // the shortest wait for slow masters
		},
		// The confirmation is queued behind the first request, so it needs more than one master timeout.
		"a fast master does not confirm the token": {
			prepare: func(m *memoryMasters) {
				raiseOneCounter(m)
				m.before = beforeOp(transport.OpConfirm, func() { m.deleteKey("lock", 2) })
			},
			wantTime: 2 * slow,
		},
	}
	for name, test := range tests {
		t.Run(name, inBubble(func(t *testing.T) {
			m, client := clientInMemory(t, test.opts...)
			m.delays = []time.Duration{0, 0, 0, slow, slow}
			mustAcquire(t, client, "another lock") // the client measures the round trips
			m.clock.Advance(time.Second)
			test.prepare(m)

			took, err := m.timeTryAcquire(t, client)

			assert.ErrorIs(t, err, test.want)
			assert.Equal(t, test.wantTime, took)
		}))
	}
}

func TestSlowCallbackDoesNotUseUpTheTimeoutOfAConfirmationOrRelease(t *testing.T) {
	for _, kind := range []redlock.Option{redlock.WithExclusive(), redlock.WithShared()} {
		synctest.Test(t, func(t *testing.T) {
			m, client := mastersWithOneCounterAhead(t, kind)
			m.fault = failOn(errRequestLost, 3, 4)
			m.delayAll(10 * time.Millisecond)
			trace := &redlock.Trace{RoundStarted: func(op redlock.Op, _ string) {
				if op != transport.OpAcquire {
					m.clock.Advance(2 * defaultMasterTimeout)
				}
			}}

			acquired := acquireAsync(t.Context(), client.TryAcquire, "lock", redlock.WithTrace(trace))
			m.advanceUntilAcquireReturns(t, acquired, time.Millisecond)
			l := awaitGrant(t, acquired)
			err := m.advanceDuringCall(t, time.Millisecond, func() error { return l.Release(t.Context()) })

			assert.NoError(t, err)
		})
	}
}
