//go:build long

package masterstest

import (
	"net"
	"os"
	"testing"
	"time"

	"github.com/quorumlock/quorumlock/chaos/live/masters"
	"github.com/quorumlock/quorumlock/internal/testenv"
)

func TestMain(m *testing.M) { os.Exit(Main(m)) }

type use func(t *testing.T, m *masters.Master)

func sends(command string) use {
	return func(t *testing.T, m *masters.Master) { Do(t, m.Client(), Words(command)...) }
}

// lend gives a master to a subtest, and returns it. It returns nil if the subtest was skipped.
func lend(t *testing.T, name string, do use) (used *masters.Master) {
	t.Run(name, func(t *testing.T) {
		m := Take(t, masters.Process, 1, masters.NoPersistence)[0]
		do(t, m)
		used = m
	})
	return used
}

func TestTakeReusesAMasterWithoutItsKeys(t *testing.T) {
	Need(t, masters.Process)
	isEmpty := func(t *testing.T, m *masters.Master) {
		if keys := Do(t, m.Client(), "KEYS", "*"); keys != "" {
			t.Errorf("the master has the keys %s", keys)
		}
	}
	testenv.Eventually(t, "a master is reused", func() bool { return lend(t, "first", sends("SET k v")) == lend(t, "next", isEmpty) })
}

func TestTakeNeverReusesAChangedMaster(t *testing.T) {
	Need(t, masters.Process)
	afterAll := t.Cleanup
	for name, change := range map[string]use{
		"a setting":     sends("CONFIG SET maxclients 100"),
		"a password":    sends("CONFIG SET requirepass secret"),
		"a user":        sends("ACL SETUSER other on"),
		"a replica":     sends("REPLICAOF 127.0.0.1 0"),
		"paused writes": sends("CLIENT PAUSE 100000000 WRITE"),
		"a restart": func(t *testing.T, m *masters.Master) {
			testenv.NoError(t, m.Kill(t.Context()))
			testenv.NoError(t, m.Restart(t.Context()))
		},
		"a pause": func(t *testing.T, m *masters.Master) {
			_, err := m.Pause(t.Context())
			testenv.NoError(t, err)
			testenv.NoError(t, m.Resume(t.Context()))
		},
		"a stepped clock": func(t *testing.T, m *masters.Master) {
			NeedClock(t, masters.Process)
			_, err := m.StepClock(t.Context(), time.Hour)
			testenv.NoError(t, err)
		},
		"a client that stays": func(t *testing.T, m *masters.Master) {
			conn, err := net.Dial("tcp", m.Addr())
			testenv.NoError(t, err)
			afterAll(func() { conn.Close() })
		},
	} {
		if lend(t, name, change) == lend(t, "next", sends("SET k v")) {
			t.Errorf("a master is reused after %s", name)
		}
	}
}
