package masters_test

import (
	"context"
	"fmt"
	"net"
	"os"
	"path/filepath"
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

func TestStartNamesMastersAndKeepsThemApartOnEachKind(t *testing.T) {
	kindstest.OnEachKind(t, func(t *testing.T, c masters.Config) {
		c.N = 5

		all := masterstest.Start(t, c)

		// If two masters shared their data, the later SET would overwrite the earlier one.
		wantNames := []string{"A", "B", "C", "D", "E"}
		for i, m := range all {
			assert.Equal(t, wantNames[i], m.Name())
			do(t, m, "SET", "name", m.Name())
		}
		for _, m := range all {
			assertReply(t, m, m.Name(), "GET", "name")
		}
	})
}

func TestRestartWithoutPersistenceLosesKeysAndScriptsOnEachKind(t *testing.T) {
	kindstest.OnEachMaster(t, func(t *testing.T, m *masters.Master) {
		ctx := testenv.Bounded(t)
		addr := m.Addr()
		do(t, m, "SET", "lock", "1")
		sha := do(t, m, "SCRIPT", "LOAD", "return 1")

		require.NoError(t, m.Kill(ctx))
		assert.Error(t, m.Client().Ping(ctx).Err(), "a killed master must not reply")
		require.NoError(t, m.Restart(ctx))

		assert.Equal(t, addr, m.Addr())
		assertReply(t, m, "0", "DBSIZE")
		assertReply(t, m, "0", "SCRIPT", "EXISTS", sha)
	})
}

func TestRestartWithAOFKeepsKeysAndLosesScriptsOnEachKind(t *testing.T) {
	kindstest.OnEachKind(t, func(t *testing.T, c masters.Config) {
		c.Persistence = masters.AOFAlways
		m := masterstest.Start(t, c)[0]
		ctx := testenv.Bounded(t)

		for restarts := 1; restarts <= 3; restarts++ {
			do(t, m, "INCR", "counter")
			do(t, m, "SET", "lease", "1", "PX", (10 * time.Minute).Milliseconds())
			// Redis 6.2 would persist SCRIPT LOAD, so use EVAL with a script that returns its own hash.
			const script = "return redis.sha1hex(ARGV[1])"
			sha := do(t, m, "EVAL", script, 0, script)
			assertReply(t, m, "1", "SCRIPT", "EXISTS", sha)

			require.NoError(t, m.Kill(ctx))
			require.NoError(t, m.Restart(ctx))

			assertReply(t, m, fmt.Sprint(restarts), "GET", "counter")
			assertReply(t, m, "0", "SCRIPT", "EXISTS", sha)
			assertTTL(t, m, "lease", 10*time.Minute)
		}
	})
}

func TestKeysExpireWhileTheMasterIsUpAndWhileItIsDownOnEachKind(t *testing.T) {
	kindstest.OnEachKind(t, func(t *testing.T, c masters.Config) {
		c.Persistence = masters.AOFAlways
		m := masterstest.Start(t, c)[0]
		ctx := testenv.Bounded(t)

		// One key expires while the master is up.
		do(t, m, "SET", "lock", "1", "PX", "50")
		testenv.Eventually(t, "the key expires", func() bool { return do(t, m, "EXISTS", "lock") == "0" })

		// Another expires while it is down. The key "long" shows that the restart itself loses nothing.
		do(t, m, "SET", "long", "1", "PX", (10 * time.Minute).Milliseconds())
		do(t, m, "SET", "short", "1", "PX", "200")
		require.NoError(t, m.Kill(ctx))
		time.Sleep(200 * time.Millisecond) // the TTL of "short"
		require.NoError(t, m.Restart(ctx))
		assertReply(t, m, "0", "EXISTS", "short")
		assertReply(t, m, "1", "EXISTS", "long")
	})
}

func TestStepClockForwardExpiresKeysOnEachKind(t *testing.T) {
	kindstest.OnEachKind(t, func(t *testing.T, c masters.Config) {
		masterstest.NeedClock(t, c.Kind)
		c.N = 2
		all := masterstest.Start(t, c)
		m, untouched := all[0], all[1]
		do(t, m, "SET", "lock", "1", "PX", (30 * time.Second).Milliseconds())
		do(t, m, "SET", "longer", "1", "PX", time.Hour.Milliseconds())

		step, err := m.StepClock(testenv.Bounded(t), time.Minute)

		require.NoError(t, err)
		t.Log(step)
		assertReply(t, m, "0", "EXISTS", "lock")
		assertReply(t, m, "1", "EXISTS", "longer")
		const tolerance = 10 * time.Millisecond
		assert.GreaterOrEqual(t, step.After.Sub(step.Before), time.Minute-tolerance, "how far TIME moved")
		assertClockOffset(t, m, time.Minute)
		assertClockOffset(t, untouched, 0)
	})
}

func TestStepClockBackMakesKeysLiveLongerOnEachKind(t *testing.T) {
	onEachClock(t, func(t *testing.T, m *masters.Master) {
		do(t, m, "SET", "lock", "1", "PX", (500 * time.Second).Milliseconds())

		mustStepClock(t, m, -300*time.Second)
		assertTTL(t, m, "lock", (500+300)*time.Second)

		mustStepClock(t, m, 600*time.Second)
		assertTTL(t, m, "lock", (500+300-600)*time.Second)
	})
}

// StepClock reads the clock before it steps it. The canceled context makes that read fail.
func TestStepClockHasNoEffectWithoutAReplyOnEachKind(t *testing.T) {
	onEachClock(t, func(t *testing.T, m *masters.Master) {
		canceled, cancel := context.WithCancel(testenv.Bounded(t))
		cancel()

		_, err := m.StepClock(canceled, time.Minute)

		assert.ErrorIs(t, err, masters.ErrNoEffect)
		assertClockOffset(t, m, 0)
	})
}

// Redis computes its uptime from the wall clock, so a step of an hour also adds an hour of uptime.
func TestRestartKeepsTheClockAndResetsTheUptimeOnEachKind(t *testing.T) {
	onEachClock(t, func(t *testing.T, m *masters.Master) {
		ctx := testenv.Bounded(t)
		mustStepClock(t, m, time.Hour)
		uptime, err := m.Uptime(ctx)
		require.NoError(t, err)
		assert.GreaterOrEqual(t, uptime, time.Hour, "uptime after the step")

		require.NoError(t, m.Kill(ctx))
		require.NoError(t, m.Restart(ctx))

		assertClockOffset(t, m, time.Hour)
		uptime, err = m.Uptime(ctx)
		require.NoError(t, err)
		assert.Less(t, uptime, time.Hour, "uptime after the restart")

		// A new key's TTL counts from the stepped clock, so the key does not expire at once.
		do(t, m, "SET", "lock", "1", "PX", (10 * time.Minute).Milliseconds())
		assertReply(t, m, "1", "EXISTS", "lock")
	})
}

func TestFaultsNeedAMasterInTheRightStateOnEachKind(t *testing.T) {
	kindstest.OnEachMaster(t, func(t *testing.T, m *masters.Master) {
		ctx := testenv.Bounded(t)
		require.ErrorContains(t, m.Restart(ctx), "not down")

		require.NoError(t, m.Kill(ctx))
		require.ErrorContains(t, m.Kill(ctx), "is down")
		_, err := m.StepClock(ctx, time.Minute)
		require.ErrorContains(t, err, "is down")
		_, err = m.StartReplica(ctx)
		require.ErrorContains(t, err, "is down")

		require.NoError(t, m.Close())
		require.NoError(t, m.Close(), "Close is idempotent")
		require.ErrorContains(t, m.Restart(ctx), "is closed")
		require.ErrorContains(t, m.Kill(ctx), "is closed")
	})
}

// On macOS, the path of the temporary folder includes a symbolic link.
func TestStartWorksInAFolderBehindALinkOnEachKind(t *testing.T) {
	kindstest.OnEachKind(t, func(t *testing.T, c masters.Config) {
		link := filepath.Join(t.TempDir(), "link")
		require.NoError(t, os.Symlink(c.Dir, link))
		c.Dir = link

		m := masterstest.Start(t, c)[0]

		do(t, m, "PING")
	})
}

func TestStartReturnsAllMastersOrNoneOnEachKind(t *testing.T) {
	kindstest.OnEachKind(t, func(t *testing.T, c masters.Config) {
		testenv.LeavesNoGoroutine(t)
		ctx, cancel := context.WithCancel(t.Context())
		cancel()
		c.N = 3

		all, err := masters.Start(ctx, c)

		require.ErrorIs(t, err, context.Canceled)
		assert.Nil(t, all)
	})
}

func TestStartRefusesInvalidConfigs(t *testing.T) {
	tests := []struct {
		name   string
		config masters.Config
	}{
		{name: "empty", config: masters.Config{}},
		{name: "no masters", config: masters.Config{Kind: embedded.Kind}},
		{name: "negative count", config: masters.Config{Kind: embedded.Kind, N: -1}},
		{name: "more masters than letters", config: masters.Config{Kind: embedded.Kind, N: 27}},
		{name: "unknown persistence", config: masters.Config{Kind: embedded.Kind, N: 1, Persistence: 99}},
		{name: "no kind", config: masters.Config{N: 1}},
		{name: "process without a folder", config: masters.Config{Kind: masters.Process, N: 1}},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			_, err := masters.Start(testenv.Bounded(t), tt.config)

			assert.Error(t, err)
		})
	}
}

// The failed step is "kill A". Reason omits it only for an error from Unsupported, whose message is
// complete without it.
func TestReasonOmitsTheStepThatIsUnsupported(t *testing.T) {
	tests := []struct {
		name string
		err  error
		want string
	}{
		{name: "unsupported", err: masters.Unsupported("no compiler"), want: "no compiler"},
		{name: "wrong kind", err: masters.ErrKind, want: "kill A: " + masters.ErrKind.Error()},
		{name: "no effect", err: masters.NoEffect("none"), want: "kill A: the fault had no effect: none"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			got := masters.Reason(fmt.Errorf("kill A: %w", tt.err))

			assert.Equal(t, tt.want, got)
		})
	}
}

func TestKillKeepsThePortReserved(t *testing.T) {
	m := masterstest.Start(t, masters.Config{Kind: embedded.Kind, N: 1, Dir: t.TempDir()})[0]

	require.NoError(t, m.Kill(t.Context()))

	// A master reserves its TCP port by holding the UDP port with the same number.
	other, err := net.ListenPacket("udp", m.Addr())
	if err == nil {
		other.Close()
	}
	assert.Error(t, err, "another master must not be able to reserve the port")
}
