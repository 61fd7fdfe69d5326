package masters_test

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/masters/embedded"
)

// Otherwise the next run's clients would give the master that an earlier run restarted no vote.
func TestTakeReplacesAnOldMasterBesideARestartedOne(t *testing.T) {
	pool := masters.NewPool(embedded.KindWithUptime(time.Hour), t.TempDir())
	defer pool.Close()
	before, err := pool.Take(t.Context(), 2, masters.NoPersistence)
	require.NoError(t, err)
	require.NoError(t, before[0].Kill(t.Context()))
	require.NoError(t, before[0].Restart(t.Context()))
	require.NoError(t, pool.Return(before))

	after, err := pool.Take(t.Context(), 2, masters.NoPersistence)

	require.NoError(t, err)
	assert.NotSame(t, before[1], after[1])
}
