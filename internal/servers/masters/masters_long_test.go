//go:build long

package masters_test

import (
	"context"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/testing/kindstest"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// StepClock verifies a step by reading the master's clock, which is too imprecise for steps below 20 ms.
func TestStepClockProvesSmallStepsAndRefusesSmallerOnEachKind(t *testing.T) {
	onEachClock(t, func(t *testing.T, m *masters.Master) {
		for _, d := range []time.Duration{500 * time.Millisecond, -500 * time.Millisecond} {
			step, err := m.StepClock(testenv.Bounded(t), d)
			require.NoError(t, err)
			deviation := (step.Moved - d).Abs()
			assert.LessOrEqual(t, deviation, d.Abs()/2, "a step of %v: %v", d, step)
		}

		for _, d := range []time.Duration{0, time.Millisecond, -time.Millisecond} {
			_, err := m.StepClock(testenv.Bounded(t), d)
			assert.ErrorIs(t, err, masters.ErrUnsupported, "a step of %v", d)
		}
	})
}

func TestRestartWaitsForItsPortOnEachKind(t *testing.T) {
	kindstest.OnEachMaster(t, func(t *testing.T, m *masters.Master) {
		ctx := testenv.Bounded(t)
		require.NoError(t, m.Kill(ctx))
		other, err := net.Listen("tcp", m.Addr())
		require.NoError(t, err)
		defer other.Close()

		// Restart gives up if the port stays taken.
		short, cancel := context.WithTimeout(ctx, 200*time.Millisecond)
		defer cancel()
		require.ErrorIs(t, m.Restart(short), masters.ErrPortTaken)

		// It succeeds if the port becomes free.
		restarted := make(chan error)
		go func() { restarted <- m.Restart(ctx) }()
		other.Close()
		require.NoError(t, <-restarted)
		do(t, m, "PING")
	})
}
