//go:build long

package masters

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// foreignEngine runs local processes, but with the limitations of a Docker engine in a virtual machine.
type foreignEngine struct {
	Runner
	gateways       []string // addresses at which a container might reach this machine
	ignoresLibrary bool     // the image does not load the clock library
	hasQueue       bool     // a start waits for its turn, so it must not have a deadline
}

func (e foreignEngine) Gateways() []string { return e.gateways }

func (e foreignEngine) Run(ctx context.Context, l Launch) (ServerProcess, error) {
	if _, ok := ctx.Deadline(); ok && e.hasQueue {
		return nil, errors.New("the wait for a turn counts against a timeout")
	}
	if e.ignoresLibrary {
		l.Env = nil
	}
	return e.Runner.Run(ctx, l)
}

// unusableGateway is reserved for documentation, so this machine cannot listen on it.
const unusableGateway = "192.0.2.1"

// startIn starts a master in the given engine, or skips the test if there is no redis-server.
func startIn(t *testing.T, e foreignEngine) *Master {
	t.Helper()
	var err error
	e.Runner, err = findProgram(testenv.Bounded(t))
	if err != nil {
		testenv.Missing(t, err.Error())
	}

	const fixedClock = false
	start, err := PrepareServers(testenv.Bounded(t), t.TempDir(), NoPersistence, e, fixedClock)
	require.NoError(t, err)
	m, err := start(t.Context(), "A")
	require.NoError(t, err)
	t.Cleanup(func() { require.NoError(t, m.Close()) })
	return m
}

// An engine starts only a few containers at a time. The fake engine refuses any start that has a
// deadline, whether of a new master, a restarted one or a Sentinel.
func TestStartWaitsForItsTurnWithoutATimeout(t *testing.T) {
	m := startIn(t, foreignEngine{hasQueue: true})

	require.NoError(t, m.Kill(t.Context()))
	require.NoError(t, m.Restart(t.Context()))

	s, err := m.NewSentinel("S")
	require.NoError(t, err)
	assert.NoError(t, s.Start(t.Context(), ""))
	assert.NoError(t, s.Close())
}

func TestStartReplicaUsesTheGatewayThatWorks(t *testing.T) {
	const loopback = "127.1" // means 127.0.0.1, but this spelling can only come from the list of gateways
	m := startIn(t, foreignEngine{gateways: []string{unusableGateway, loopback}})

	r, err := m.StartReplica(testenv.Bounded(t))
	require.NoError(t, err)

	host, err := info(testenv.Bounded(t), r.client, "replication", "master_host")
	require.NoError(t, err)
	assert.Equal(t, loopback, host)

	keys, err := r.client.Keys(testenv.Bounded(t), "*").Result()
	require.NoError(t, err)
	assert.Empty(t, keys, "StartReplica must leave no key behind")
}

func TestStartReplicaSuggestsProcessesIfNoGatewayWorks(t *testing.T) {
	m := startIn(t, foreignEngine{gateways: []string{unusableGateway}})

	_, err := m.StartReplica(testenv.Bounded(t))

	require.ErrorIs(t, err, ErrKind)
	require.ErrorContains(t, err, "NODES=process")
}

func TestStepClockIsUnsupportedIfTheImageIgnoresTheLibrary(t *testing.T) {
	m := startIn(t, foreignEngine{ignoresLibrary: true})

	_, err := m.StepClock(testenv.Bounded(t), time.Hour)

	require.ErrorIs(t, err, ErrUnsupported)
}

// The clock of an engine's virtual machine can differ from the host's. reset must verify only that the
// steps of StepClock are undone, so it must accept an offset that StepClock did not cause.
func TestResetAcceptsAClockThatDiffersFromThisMachine(t *testing.T) {
	m := startIn(t, foreignEngine{})
	s := m.backend.(*redisServer)
	if s.clockErr != nil {
		testenv.Missing(t, s.clockErr.Error())
	}

	// s.Clock is the path of the file from which the server reads its clock offset. Write an hour into
	// that file, and then point the harness at another one, so that reset cannot undo the offset.
	require.NoError(t, s.Clock.Step(time.Hour))
	s.Clock += "-unread"
	require.NoError(t, s.Clock.Create())

	require.NoError(t, m.reset(testenv.Bounded(t)))
}
