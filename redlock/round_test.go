package redlock_test

import (
	"os"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/redlock"
	"github.com/quorumlock/quorumlock/redlock/transport"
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
