package masters_test

import (
	"bufio"
	"context"
	"io"
	"net"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/masters/embedded"
	"github.com/quorumlock/quorumlock/internal/testing/kindstest"
	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

func TestPauseDelaysRequestsUntilResumeOnEachKind(t *testing.T) {
	kindstest.OnEachKind(t, func(t *testing.T, c masters.Config) {
		m := masterstest.Start(t, c)[0]
		ctx := testenv.Bounded(t)
		require.ErrorContains(t, m.Resume(ctx), "not paused")

		proof, err := m.Pause(ctx)
		require.NoError(t, err)
		assertEmulated(t, c.Kind == embedded.Kind, proof)

		// A paused master accepts no further pause or clock jump, and does not reply.
		_, err = m.Pause(ctx)
		require.ErrorContains(t, err, "is paused")
		_, err = m.StepClock(ctx, time.Minute)
		require.ErrorContains(t, err, "is paused")
		short, cancel := context.WithTimeout(ctx, 100*time.Millisecond)
		defer cancel()
		assert.Error(t, m.Client().Ping(short).Err(), "a paused master must not reply")

		// A request that arrives during the pause is answered after Resume.
		conn, err := net.Dial("tcp", m.Addr())
		require.NoError(t, err)
		defer conn.Close()
		_, err = io.WriteString(conn, masterstest.Encode("SET", "lock", "1"))
		require.NoError(t, err)
		require.NoError(t, m.Resume(ctx))

		reply, err := bufio.NewReader(conn).ReadString('\n')
		require.NoError(t, err)
		assert.Equal(t, "+OK\r\n", reply, "the reply to a request that arrived during the pause")
	})
}

// Pause verifies its effect with a PING. If it cannot, it must not leave the master paused.
func TestPauseResumesAMasterIfTheProofFailsOnEachKind(t *testing.T) {
	kindstest.OnEachMaster(t, func(t *testing.T, m *masters.Master) {
		canceled, cancel := context.WithCancel(testenv.Bounded(t))
		cancel()

		_, err := m.Pause(canceled)

		require.Error(t, err, "a PING that was never sent cannot prove a pause")
		assertReply(t, m, "PONG", "PING")
	})
}

func TestKillAndCloseStopAPausedMasterOnEachKind(t *testing.T) {
	kindstest.OnEachMaster(t, func(t *testing.T, m *masters.Master) {
		ctx := testenv.Bounded(t)
		mustInject(t, m.Pause)

		require.NoError(t, m.Kill(ctx))
		require.NoError(t, m.Restart(ctx))
		assertReply(t, m, "PONG", "PING")

		mustInject(t, m.Pause)
		require.NoError(t, m.Close())
	})
}

// go-redis retries some errors until the caller times out, so such an error would look like a hung
// master.
func TestFailWritesGivesAnErrorThatClientsDoNotRetryOnEachKind(t *testing.T) {
	kindstest.OnEachMaster(t, func(t *testing.T, m *masters.Master) {
		ctx := testenv.Bounded(t)

		const fail, accept = true, false
		for range 2 { // the fault can be injected again
			_, err := m.FailWrites(ctx, fail)
			require.NoError(t, err)
			require.ErrorContains(t, m.Client().Eval(ctx, "return redis.call('SET', 'k', 1)", nil).Err(), "MISCONF")

			_, err = m.FailWrites(ctx, accept)
			require.NoError(t, err)
			require.NoError(t, m.Client().Set(ctx, "k", 1, 0).Err())
		}
	})
}
