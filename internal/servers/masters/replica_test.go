//go:build long

package masters_test

import (
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/masters/embedded"
	"github.com/quorumlock/quorumlock/internal/testing/kindstest"
	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

func TestReplicaHasOnlyTheKeysFromBeforeItsPartitionOnEachKind(t *testing.T) {
	kindstest.OnEachKind(t, func(t *testing.T, c masters.Config) {
		m := masterstest.Start(t, c)[0]
		ctx := testenv.Bounded(t)
		do(t, m, "SET", "before", "1")
		r, err := m.StartReplica(ctx)
		if c.Kind == embedded.Kind {
			require.ErrorIs(t, err, masters.ErrUnsupported)
			return
		}
		require.NoError(t, err)

		do(t, m, "SET", "copied", "1")
		mustInject(t, r.Cut)
		do(t, m, "SET", "late", "1")
		require.NoError(t, m.Kill(ctx))
		mustInject(t, r.Promote)

		assertReply(t, r.Master, "2", "EXISTS", "before", "copied")
		assertReply(t, r.Master, "0", "EXISTS", "late")
		do(t, r.Master, "SET", "late", "2") // the promoted replica accepts writes

		require.NoError(t, m.Close())
		assert.NoError(t, masters.ProbePort(r.Addr()), "closing the master must free the replica's port")
	})
}

func TestReturnClosesReplicas(t *testing.T) {
	masterstest.Need(t, masters.Process)
	p := masterstest.NewPool(t, masters.Process)
	all := mustTake(t, p, 1, masters.NoPersistence)
	r, err := all[0].StartReplica(testenv.Bounded(t))
	require.NoError(t, err)

	require.NoError(t, p.Return(all))

	assert.NoError(t, masters.ProbePort(r.Addr()), "the replica's port must be free")
	again := mustTake(t, p, 1, masters.NoPersistence)
	assert.Same(t, all[0], again[0], "the master must be reused")
}
