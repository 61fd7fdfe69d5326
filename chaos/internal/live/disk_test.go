//go:build long

package live_test

import (
	"context"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"github.com/quorumlock/quorumlock/chaos/internal/live"
	"github.com/quorumlock/quorumlock/chaos/internal/schemes"
	"github.com/quorumlock/quorumlock/internal/servers/masters"
	"github.com/quorumlock/quorumlock/internal/servers/masters/embedded"
	"github.com/quorumlock/quorumlock/internal/testing/masterstest"
	"github.com/quorumlock/quorumlock/internal/testing/testenv"
)

// recordingKind records the persistence of the masters that it prepares.
type recordingKind struct {
	masters.Kind
	prepared []masters.Persistence
}

func (k *recordingKind) Prepare(ctx context.Context, dir string, p masters.Persistence) (masters.StartFunc, error) {
	k.prepared = append(k.prepared, p)
	return k.Kind.Prepare(ctx, dir, p)
}

func TestMeasureDiskUsesMastersWithAndWithoutFsync(t *testing.T) {
	scheme, err := schemes.ByName("setnx")
	require.NoError(t, err)
	kind := &recordingKind{Kind: embedded.Kind}

	costs, err := live.MeasureDisk(testenv.Bounded(t), live.Run{Pool: masterstest.NewPool(t, kind), Scheme: scheme})

	require.NoError(t, err)
	assert.Equal(t, []masters.Persistence{masters.NoPersistence, masters.AOFAlways}, kind.prepared)
	oneCaller, manyCallers := costs[0], costs[1]
	assert.Positive(t, oneCaller.Memory.Median, "throughput without persistence")
	assert.Positive(t, manyCallers.Fsync.Median, "throughput with fsync")
}
