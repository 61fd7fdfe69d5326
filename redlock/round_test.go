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

	t.Run("an extension continues with a slow round", inBubble(func(t *testing.T) {
		m, l := lockInMemory(t)
		m.clock.Advance(time.Second)

		err := m.callDuringClockJump(t, transport.OpExtend, func() error { return l.Extend(t.Context()) })

		assert.NoError(t, err)
	}))
}

// callDuringClockJump makes a call whose masters miss their timeout. The wall clock steps forward after the
// round has begun, which shortens the wait. During the wait, it steps back. So at the end of the wait, neither
// clock shows the whole timeout.
func (m *memoryMasters) callDuringClockJump(t *testing.T, op transport.Op, call func() error) error {
	const step = 300 * time.Millisecond
	m.delayAll(time.Second)
	m.before = beforeOp(op, func() { m.clock.StepWall(step) })

	ended := make(chan error, 1)
	go func() { ended <- call() }()
	synctest.Wait()

	m.before = nil
	m.clock.StepWall(-step)
	m.advanceUntil(t, "the call returns", time.Millisecond, func() bool { return len(ended) > 0 })
	return <-ended
}
