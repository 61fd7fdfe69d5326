//go:build long

package masterstest

import (
	"net"
	"os"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

func TestMain(m *testing.M) { os.Exit(Main(m)) }

// A use is what a test does with a master that it has borrowed.
type use func(t *testing.T, m *masters.Master)

// sends returns a use that sends one command.
func sends(command string) use {
	return func(t *testing.T, m *masters.Master) { Do(t, m.Client(), Words(command)...) }
}

// lend runs do in a subtest, because a master returns to the pool when its test ends. It returns the
// master that the subtest borrowed, or nil if the subtest was skipped.
func lend(t *testing.T, name string, do use) (used *masters.Master) {
	t.Run(name, func(t *testing.T) {
		m := Take(t, masters.Process, 1, masters.NoPersistence)[0]
		do(t, m)
		used = m
	})
	return used
}

func TestDoOutlastsTheClientsReadTimeout(t *testing.T) {
	client := Take(t, masters.Process, 1, masters.NoPersistence)[0].Client().WithTimeout(time.Millisecond)
	const blocksFor100ms = "WAIT 1 100" // for a replica that does not exist

	assert.Equal(t, "0", Do(t, client, Words(blocksFor100ms)...))
}

func TestTakeReusesAMasterWithoutItsKeys(t *testing.T) {
	Need(t, masters.Process)
	assertEmpty := func(t *testing.T, m *masters.Master) {
		assert.Empty(t, Do(t, m.Client(), "KEYS", "*"))
	}

	// The pool replaces a master that replies too slowly, so a busy machine may need several tries.
	testenv.Eventually(t, "a master is reused", func() bool {
		first := lend(t, "first", sends("SET k v"))
		next := lend(t, "next", assertEmpty)
		return first == next
	})
}

// Tests share their masters, so a change that outlives one test could break an unrelated one.
func TestTakeNeverReusesAChangedMaster(t *testing.T) {
	Need(t, masters.Process)
	afterAll := t.Cleanup // outlives the subtests, unlike their own t.Cleanup

	tests := []struct {
		name   string
		change use
	}{
		{name: "a setting", change: sends("CONFIG SET maxclients 100")},
		{name: "a password", change: sends("CONFIG SET requirepass secret")},
		{name: "a user", change: sends("ACL SETUSER other on")},
		{name: "a replica", change: sends("REPLICAOF 127.0.0.1 0")},
		{name: "paused writes", change: sends("CLIENT PAUSE 100000000 WRITE")},
		{name: "a restart", change: func(t *testing.T, m *masters.Master) {
			require.NoError(t, m.Kill(t.Context()))
			require.NoError(t, m.Restart(t.Context()))
		}},
		{name: "a pause", change: func(t *testing.T, m *masters.Master) {
			_, err := m.Pause(t.Context())
			require.NoError(t, err)
			require.NoError(t, m.Resume(t.Context()))
		}},
		{name: "a stepped clock", change: func(t *testing.T, m *masters.Master) {
			NeedClock(t, masters.Process)
			_, err := m.StepClock(t.Context(), time.Hour)
			require.NoError(t, err)
		}},
		{name: "an open connection", change: func(t *testing.T, m *masters.Master) {
			conn, err := net.Dial("tcp", m.Addr())
			require.NoError(t, err)
			afterAll(func() { conn.Close() })
		}},
	}
	for _, tt := range tests {
		changed := lend(t, tt.name, tt.change)
		next := lend(t, "next", sends("SET k v"))

		assert.NotSame(t, changed, next, "after %s", tt.name)
	}
}
