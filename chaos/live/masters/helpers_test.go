package masters_test

import (
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/chaos/live/masters/kinds/kindstest"
	"github.com/quorumlock/quorumlock/chaos/live/masters/masterstest"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

var (
	bounded    = testenv.Bounded
	eventually = testenv.Eventually
	must       = testenv.NoError
	mustBe     = testenv.ErrorIs
	mustSay    = testenv.ErrorContains

	onEachKind   = kindstest.OnEachKind
	onEachMaster = kindstest.OnEachMaster
	needClock    = masterstest.NeedClock
	start        = masterstest.Start
	newPool      = masterstest.NewPool
)

// onEachClock is onEachMaster for the masters whose clocks this machine can change.
func onEachClock(t *testing.T, test func(t *testing.T, m *masters.Master)) {
	onEachKind(t, func(t *testing.T, c masters.Config) {
		needClock(t, c.Kind)
		test(t, start(t, c)[0])
	})
}

// do sends one command to a master.
func do(t *testing.T, m *masters.Master, command ...any) string {
	t.Helper()
	return masterstest.Do(t, m.Client(), command...)
}

// assertReply checks the reply of a master to a command.
func assertReply(t *testing.T, m *masters.Master, want string, command ...any) {
	t.Helper()
	if got := do(t, m, command...); got != want {
		t.Errorf("master %s: %v returns %q, want %q", m.Name(), command, got, want)
	}
}

// assertTTL checks that a key has a time to live, or up to 100 s less.
func assertTTL(t *testing.T, m *masters.Master, key string, want time.Duration) {
	t.Helper()
	if got, err := m.Client().PTTL(bounded(t), key).Result(); err != nil || got > want || got < want-100*time.Second {
		t.Errorf("the key has %v left, want nearly %v: %v", got, want, err)
	}
}

// assertClockOffset checks how far a master's clock is ahead of this machine's.
func assertClockOffset(t *testing.T, m *masters.Master, want time.Duration) {
	t.Helper()
	if now, err := m.Client().Time(bounded(t)).Result(); err != nil || (time.Until(now)-want).Abs() > 10*time.Second {
		t.Errorf("master %s is %v ahead, want about %v: %v", m.Name(), time.Until(now), want, err)
	}
}

// second returns the error of a fault without its proof.
func errorOf[T any](_ T, err error) error { return err }

// proved fails the test unless a fault took effect, and logs its proof.
func proved(t *testing.T) func(proof string, err error) string {
	return func(proof string, err error) string {
		t.Helper()
		must(t, err)
		t.Log(proof)
		return proof
	}
}
