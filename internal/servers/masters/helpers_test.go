package masters_test

import (
	"context"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/testing/kindstest"
	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// onEachClock is like [kindstest.OnEachMaster], but skips masters whose clocks this machine cannot
// step.
func onEachClock(t *testing.T, test func(t *testing.T, m *masters.Master)) {
	kindstest.OnEachKind(t, func(t *testing.T, c masters.Config) {
		masterstest.NeedClock(t, c.Kind)
		test(t, masterstest.Start(t, c)[0])
	})
}

// do sends a command that must succeed, and returns the reply as text.
func do(t *testing.T, m *masters.Master, command ...any) string {
	t.Helper()
	return masterstest.Do(t, m.Client(), command...)
}

// assertReply checks a master's reply to a command.
func assertReply(t *testing.T, m *masters.Master, want string, command ...any) {
	t.Helper()
	assert.Equal(t, want, do(t, m, command...), "reply of master %s to %v", m.Name(), command)
}

// assertTTL checks a key's TTL. It may be up to 100 s shorter than want, because the machine may be
// slow.
func assertTTL(t *testing.T, m *masters.Master, key string, want time.Duration) {
	t.Helper()
	got, err := m.Client().PTTL(testenv.Bounded(t), key).Result()
	require.NoError(t, err)
	assert.LessOrEqual(t, got, want, "TTL of %q", key)
	assert.GreaterOrEqual(t, got, want-100*time.Second, "TTL of %q", key)
}

// assertClockOffset checks, to within 10 s, how far a master's clock is ahead of this machine's.
func assertClockOffset(t *testing.T, m *masters.Master, want time.Duration) {
	t.Helper()
	now, err := m.Client().Time(testenv.Bounded(t)).Result()
	require.NoError(t, err)
	assert.WithinDuration(t, time.Now().Add(want), now, 10*time.Second, "clock of master %s", m.Name())
}

// errorOf returns the error of a call with two results.
func errorOf[T any](_ T, err error) error { return err }

// mustInject injects a fault, and logs the proof that it took effect.
func mustInject(t *testing.T, fault func(context.Context) (proof string, err error)) {
	t.Helper()
	proof, err := fault(testenv.Bounded(t))
	require.NoError(t, err)
	t.Log(proof)
}

// mustStepClock moves a master's wall clock by d.
func mustStepClock(t *testing.T, m *masters.Master, d time.Duration) {
	t.Helper()
	_, err := m.StepClock(testenv.Bounded(t), d)
	require.NoError(t, err)
}

// assertEmulated checks whether a fault's proof marks it as emulated.
func assertEmulated(t *testing.T, want bool, proof string) {
	t.Helper()
	assert.Equal(t, want, strings.HasPrefix(proof, "emulated:"), "whether %q reports an emulated fault", proof)
}
