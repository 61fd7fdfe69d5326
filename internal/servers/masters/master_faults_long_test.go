//go:build long

package masters_test

import (
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/masters/embedded"
	"github.com/quorumlock/quorumlock/internal/testing/kindstest"
	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

func TestPowerLossKeepsWhatWasOnDiskOnEachKind(t *testing.T) {
	tests := []struct {
		name        string
		persistence masters.Persistence
		wantKeys    string // how many of the two keys survive
	}{
		{name: "none", persistence: masters.NoPersistence, wantKeys: "0"},
		{name: "always", persistence: masters.AOFAlways, wantKeys: "2"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			kindstest.OnEachKind(t, func(t *testing.T, c masters.Config) {
				c.Persistence = tt.persistence
				m := masterstest.Start(t, c)[0]
				do(t, m, "SET", "old", "1")
				do(t, m, "SET", "new", "1")

				proof, err := m.PowerLoss(testenv.Bounded(t))

				require.NoError(t, err)
				t.Log(proof)
				assertReply(t, m, tt.wantKeys, "EXISTS", "old", "new")
			})
		})
	}
}

// Both keys reach the append-only file, but the test syncs only "old" to disk.
func TestPowerLossLosesWritesSinceTheLastFsyncOnEachKind(t *testing.T) {
	kindstest.OnEachKind(t, func(t *testing.T, c masters.Config) {
		c.Persistence = masters.AOFEverysec
		m := masterstest.Start(t, c)[0]
		ctx := testenv.Bounded(t)
		do(t, m, "SET", "old", "1")
		if c.Kind == embedded.Kind {
			_, err := m.PowerLoss(ctx)
			require.ErrorIs(t, err, masters.ErrUnsupported)
			do(t, m, "PING") // the refused fault has left the master running
			return
		}

		require.NoError(t, m.SyncAOF())
		do(t, m, "SET", "new", "1")
		// The server delays the write while an fsync runs.
		testenv.Eventually(t, "the write is in the file", func() bool {
			return strings.Contains(do(t, m, "INFO", "persistence"), "aof_buffer_length:0\r")
		})

		proof, err := m.PowerLoss(ctx)

		require.NoError(t, err)
		t.Log(proof)
		assertReply(t, m, "1", "EXISTS", "old")
		assertReply(t, m, "0", "EXISTS", "new")
		assertEmulated(t, true, proof)
	})
}

// While an fsync runs, the server acknowledges a write but keeps it in a buffer, so the append-only
// file has nothing to truncate.
func TestPowerLossLosesAWriteThatASlowFsyncPostponed(t *testing.T) {
	masterstest.NeedClock(t, masters.Process) // shows that the server loads a preloaded library
	library := filepath.Join(t.TempDir(), "stalled_fsync.so")
	testenv.DependsOnFiles(t, "testdata/stalled_fsync.c")
	out, err := exec.Command(testenv.Compiler(t), "-shared", "-fPIC", "-o", library, "testdata/stalled_fsync.c").CombinedOutput()
	require.NoError(t, err, "%s", out)
	m := masterstest.Start(t, masters.Config{Kind: masters.Process, N: 1, Dir: t.TempDir(), Persistence: masters.AOFEverysec})[0]
	m.Preload(library)
	require.NoError(t, m.Kill(testenv.Bounded(t)))
	require.NoError(t, m.Restart(testenv.Bounded(t)))

	do(t, m, "SET", "old", "1")
	require.NoError(t, m.SyncAOF())
	testenv.Eventually(t, "the server has started an fsync", func() bool {
		return strings.Contains(do(t, m, "INFO", "persistence"), "aof_pending_bio_fsync:1\r")
	})
	do(t, m, "SET", "new", "1")

	mustInject(t, m.PowerLoss)

	assertReply(t, m, "1", "EXISTS", "old")
	assertReply(t, m, "0", "EXISTS", "new")
}

func TestPowerLossWithoutRecentWritesHasNoEffectOnEachKind(t *testing.T) {
	kindstest.OnEachKind(t, func(t *testing.T, c masters.Config) {
		if c.Kind == embedded.Kind {
			return // embedded masters have no append-only file
		}
		c.Persistence = masters.AOFEverysec
		m := masterstest.Start(t, c)[0]
		do(t, m, "SET", "old", "1")
		require.NoError(t, m.SyncAOF())

		_, err := m.PowerLoss(testenv.Bounded(t))

		assert.ErrorIs(t, err, masters.ErrNoEffect)
	})
}

func TestEvictRemovesKeysAsThePolicyDoesOnEachKind(t *testing.T) {
	for _, policy := range []string{"allkeys-lru", "volatile-lru"} {
		t.Run(policy, func(t *testing.T) {
			kindstest.OnEachKind(t, func(t *testing.T, c masters.Config) {
				m := masterstest.Start(t, c)[0]
				do(t, m, "SET", "lock", "1", "PX", "600000")
				do(t, m, "SET", "without-ttl", "1")

				proof, err := m.Evict(testenv.Bounded(t), policy, "lock")

				require.NoError(t, err)
				t.Log(proof)
				assertEmulated(t, c.Kind == embedded.Kind, proof)
				assertReply(t, m, "0", "EXISTS", "lock")
				if policy == "volatile-lru" {
					assertReply(t, m, "1", "DBSIZE") // this policy spares the key without a TTL
				}

				// Evict fills the memory to force the eviction. A large write shows that there is room again.
				do(t, m, "SET", "lock", strings.Repeat("x", masters.Headroom/2))
			})
		})
	}
}

func TestEvictNeedsAKeyThatThePolicyMayEvictOnEachKind(t *testing.T) {
	kindstest.OnEachMaster(t, func(t *testing.T, m *masters.Master) {
		ctx := testenv.Bounded(t)

		_, err := m.Evict(ctx, "allkeys-lru", "lock")
		require.ErrorIs(t, err, masters.ErrNoEffect, "the key does not exist")

		do(t, m, "SET", "lock", "1")
		_, err = m.Evict(ctx, "volatile-lru", "lock")
		require.ErrorIs(t, err, masters.ErrNoEffect, "the key has no TTL")

		do(t, m, "SET", "another", "1") // the master still accepts writes
	})
}
