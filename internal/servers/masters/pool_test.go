//go:build long

package masters_test

import (
	"context"
	"io"
	"net"
	"os"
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

// mustTake takes n masters from the pool.
func mustTake(t *testing.T, p *masters.Pool, n int, persistence masters.Persistence) []*masters.Master {
	t.Helper()
	all, err := p.Take(testenv.Bounded(t), n, persistence)
	require.NoError(t, err)
	return all
}

// requireMasterClosed checks that m has been closed for good, so that it cannot be restarted.
func requireMasterClosed(t *testing.T, m *masters.Master) {
	t.Helper()
	require.ErrorContains(t, m.Restart(testenv.Bounded(t)), "is closed")
}

func TestReturnMakesMastersAsGoodAsNewOnEachKind(t *testing.T) {
	kindstest.OnEachKind(t, func(t *testing.T, c masters.Config) {
		p := masterstest.NewPool(t, c.Kind)
		ctx := testenv.Bounded(t)
		all := mustTake(t, p, 3, masters.AOFAlways)
		stepped, paused, restarted := all[0], all[1], all[2]

		// Leave keys, a script and a different fault on each master. The clock jump is a subtest so
		// that a machine that cannot inject it skips only that step.
		t.Run("with a stepped clock", func(t *testing.T) {
			masterstest.NeedClock(t, c.Kind)
			mustStepClock(t, stepped, time.Hour)
		})
		for _, m := range all {
			do(t, m, "SET", "lock", "1")
		}
		sha := do(t, stepped, "SCRIPT", "LOAD", "return 1")
		mustInject(t, paused.Pause)
		require.NoError(t, restarted.Kill(ctx))
		require.NoError(t, restarted.Restart(ctx))

		require.NoError(t, p.Return(all))
		again := mustTake(t, p, 5, masters.AOFAlways)

		for i, m := range all {
			assert.Same(t, m, again[i], "master %s must be reused", m.Name())
		}
		for _, m := range again { // the three reused masters, and two new ones
			assertReply(t, m, "0", "DBSIZE")
			assertClockOffset(t, m, 0)
		}
		assertReply(t, stepped, "0", "SCRIPT", "EXISTS", sha)
	})
}

func TestReturnDiscardsAMasterThatIsDownOnEachKind(t *testing.T) {
	kindstest.OnEachKind(t, func(t *testing.T, c masters.Config) {
		p := masterstest.NewPool(t, c.Kind)
		all := mustTake(t, p, 2, masters.NoPersistence)
		killed, healthy := all[0], all[1]
		require.NoError(t, killed.Kill(testenv.Bounded(t)))

		require.NoError(t, p.Return(all))
		again := mustTake(t, p, 2, masters.NoPersistence)

		replacement, reused := again[0], again[1]
		assert.NotSame(t, killed, replacement)
		assert.Same(t, healthy, reused)
		do(t, replacement, "PING")
		requireMasterClosed(t, killed)
	})
}

func TestReturnDiscardsAMasterWhoseClockStaysWrong(t *testing.T) {
	masterstest.NeedClock(t, masters.Process)
	p := masterstest.NewPool(t, masters.Process)
	all := mustTake(t, p, 1, masters.NoPersistence)
	stepped := all[0]
	mustStepClock(t, stepped, time.Hour)
	require.NoError(t, stepped.ReplaceClockFile()) // so that Return cannot reset the clock

	require.NoError(t, p.Return(all))

	requireMasterClosed(t, stepped)
	replacement := mustTake(t, p, 1, masters.NoPersistence)[0]
	assertClockOffset(t, replacement, 0)
}

func TestTakeReturnsNoMasterTwice(t *testing.T) {
	p := masterstest.NewPool(t, embedded.Kind)
	var inUse []string

	// The second request asks for the same masters as the first, which are still in use.
	requests := []masters.Persistence{masters.NoPersistence, masters.NoPersistence, masters.AOFAlways}
	for _, persistence := range requests {
		for _, m := range mustTake(t, p, 2, persistence) {
			assert.NotContains(t, inUse, m.Addr(), "master %s", m.Name())
			inUse = append(inUse, m.Addr())
		}
	}
}

// Return must sync its deletions to disk, or a power loss would bring back the previous run's keys.
func TestPowerLossAfterReturnKeepsOldKeysDeletedOnEachKind(t *testing.T) {
	kindstest.OnEachKind(t, func(t *testing.T, c masters.Config) {
		if c.Kind == embedded.Kind {
			return // embedded masters have no append-only file
		}
		p := masterstest.NewPool(t, c.Kind)
		all := mustTake(t, p, 1, masters.AOFEverysec)
		do(t, all[0], "SET", "of-the-previous-run", "1")
		require.NoError(t, all[0].SyncAOF()) // or the power loss would drop this key too
		require.NoError(t, p.Return(all))
		m := mustTake(t, p, 1, masters.AOFEverysec)[0]
		do(t, m, "SET", "lock", "1") // PowerLoss fails unless there is an unsynced write to lose

		mustInject(t, m.PowerLoss)

		assertReply(t, m, "0", "DBSIZE")
	})
}

func TestReturnClosesConnectionsOnEachKind(t *testing.T) {
	kindstest.OnEachKind(t, func(t *testing.T, c masters.Config) {
		p := masterstest.NewPool(t, c.Kind)
		all := mustTake(t, p, 1, masters.NoPersistence)
		conn, err := net.Dial("tcp", all[0].Addr())
		require.NoError(t, err)
		defer conn.Close()
		_, err = io.WriteString(conn, masterstest.Encode("PING"))
		require.NoError(t, err)
		_, err = io.ReadFull(conn, make([]byte, len("+PONG\r\n"))) // now the master has accepted the connection
		require.NoError(t, err)

		require.NoError(t, p.Return(all))

		// The check is that Copy returns. If the connection stays open, the test hangs.
		io.Copy(io.Discard, conn)
	})
}

func TestClosingAPoolClosesAllMastersOnEachKind(t *testing.T) {
	kindstest.OnEachKind(t, func(t *testing.T, c masters.Config) {
		p := masters.NewPool(c.Kind, c.Dir)
		idle := mustTake(t, p, 2, masters.NoPersistence)
		inUse := mustTake(t, p, 2, masters.AOFAlways)
		require.NoError(t, p.Return(idle))

		require.NoError(t, p.Close())

		for _, m := range append(idle, inUse...) {
			require.NoError(t, masters.ProbePort(m.Addr()), "the port must be free")
		}
		left, err := os.ReadDir(c.Dir)
		require.NoError(t, err)
		for _, entry := range left {
			assert.False(t, entry.IsDir(), "the folder %s is left behind", entry.Name())
		}

		// A closed pool still takes masters back, but hands out no more.
		require.NoError(t, p.Return(inUse))
		_, err = p.Take(testenv.Bounded(t), 1, masters.NoPersistence)
		require.ErrorContains(t, err, "the pool is closed")
	})
}

// Both masters have only just started, so TakeAged has to wait until the older one is old enough.
func TestTakeAgedPrefersTheOldestAndWaits(t *testing.T) {
	p := masterstest.NewPool(t, embedded.Kind)
	older := mustTake(t, p, 1, masters.NoPersistence)
	younger := mustTake(t, p, 1, masters.NoPersistence)
	require.NoError(t, p.Return(older))
	require.NoError(t, p.Return(younger))

	const minUptime = time.Second
	all, err := p.TakeAged(testenv.Bounded(t), minUptime, masters.NoPersistence)

	require.NoError(t, err)
	assert.Same(t, older[0], all[0])
	uptime, err := all[0].Uptime(testenv.Bounded(t))
	require.NoError(t, err)
	assert.GreaterOrEqual(t, uptime, minUptime)

	next := mustTake(t, p, 1, masters.NoPersistence)
	assert.Same(t, younger[0], next[0], "the pool must not start a third master")
}

// Runs do not share masters, so the pool needs one master A for each of the two runs.
func TestStartEarlyPutsTheMastersIntoThePool(t *testing.T) {
	p := masterstest.NewPool(t, embedded.Kind)
	runs := [][]masters.Persistence{
		{masters.NoPersistence, masters.NoPersistence}, // masters A and B
		{masters.NoPersistence},                        // only master A
	}

	wait := p.StartEarly(testenv.Bounded(t), runs)
	require.NoError(t, wait())

	assert.Equal(t, 2, p.Idle("A"))
	assert.Equal(t, 1, p.Idle("B"))
}

func TestReturnDiscardsAMasterWithAChangedSetting(t *testing.T) {
	masterstest.Need(t, masters.Process)
	p := masterstest.NewPool(t, masters.Process)
	all := mustTake(t, p, 1, masters.NoPersistence)
	do(t, all[0], "CONFIG", "SET", "min-replicas-max-lag", "7")

	require.NoError(t, p.Return(all))

	next := mustTake(t, p, 1, masters.NoPersistence)[0]
	assertReply(t, next, "min-replicas-max-lag 10", "CONFIG", "GET", "min-replicas-max-lag") // the default
}

func TestWithPolicyRestoresThePolicyAfterAnInterrupt(t *testing.T) {
	masterstest.Need(t, masters.Process)
	m := mustTake(t, masterstest.NewPool(t, masters.Process), 1, masters.NoPersistence)[0]
	ctx, interrupt := context.WithCancel(testenv.Bounded(t))

	checkPolicyAndInterrupt := func() (string, error) {
		assertReply(t, m, "maxmemory-policy volatile-ttl", "CONFIG", "GET", "maxmemory-policy")
		interrupt()
		return "", ctx.Err()
	}

	_, err := m.WithPolicy(ctx, "volatile-ttl", checkPolicyAndInterrupt)

	require.ErrorIs(t, err, context.Canceled)
	assertReply(t, m, "maxmemory-policy noeviction", "CONFIG", "GET", "maxmemory-policy")
}
